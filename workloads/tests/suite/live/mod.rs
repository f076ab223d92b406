//! The drivers of the systems, on real nodes.

mod dqlite;
mod lxd;
mod reading_cost;
