//! Raft's data folders: those of real nodes, those that raft refuses, and any bytes at all.

mod faults;
mod files;
mod folders;
mod properties;
