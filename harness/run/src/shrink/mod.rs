//! The pure part of `harness shrink`: [`evidence`] ranks the parts of a failing run, [`candidate`] proposes
//! smaller runs, and [`search`] decides which to try next. The command line runs the tries.

pub mod candidate;
pub mod evidence;
pub mod search;
