//! Planning, without touching a node. Pure.
//!
//! [`parse::parse`] turns `--nemesis` into [`Lane`]s and [`parse_lanes`] does the same for a file.
//! [`schedule::schedule`] and [`schedule_lanes`] draw a [`Schedule`] from them and the seed.

pub mod lanes;
pub mod parse;
pub mod phase;
mod planned;
pub mod schedule;
pub mod trigger;
pub mod watch;

pub use lanes::{LaneFile, NamedLane, parse_lanes, schedule_lanes};
pub use parse::{Lane, ParseError, check_crash_point, check_nodes, parse, parse_for_change};
pub use phase::PhaseTrigger;
pub use planned::{Planned, Schedule};
pub use schedule::{FaultTiming, ScheduleError, schedule};
pub use trigger::{EntryTrigger, TimeTrigger, TriggerError, TriggerSpec, parse_trigger};
pub use watch::WatchTrigger;
