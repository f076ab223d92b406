//! The tests of the interpreter, as one program. `signals` needs a process of its own.
#![expect(clippy::unwrap_used, reason = "a panic in a helper fails its test")]

mod heartbeat;
mod interpreter;
mod sampler;
mod store;
