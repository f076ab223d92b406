//! A campaign's folder, `RESULTS/campaigns/ID/`: finding, opening and writing it.

pub use crate::{
    failure::unwritable,
    stored_campaign::{SOURCE, StoredCampaign, copy_verdict, find, read_history},
};
