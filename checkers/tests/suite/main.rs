//! The tests of the checkers, as one program.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod common;
mod corpora;
mod described;
mod initial;
mod keyed;
mod last_reads;
mod left_out;
mod losses;
mod marked_reads;
mod membership;
mod nothing;
mod objects;
mod planted_replicas;
mod processor;
mod properties;
mod queues;
mod rest;
mod rows;
mod selftest;
mod service;
mod tables;
mod txn_bytes;
mod txn_corpora;
mod txn_ordered;
mod txn_properties;
mod txn_sight;
mod txn_tables;
mod txn_versions;
mod verify;
mod verify_classics;
mod verify_membership;
mod verify_models;
mod verify_nodes;
mod verify_txn;
mod weak;
