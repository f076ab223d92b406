//! Conformance suite for the contract of [`harness_lab::transport`].
//!
//! The same suite runs against a loopback sshd, against containers of each provider, and against
//! existing machines. Nodes need only `/bin/sh` and coreutils: the agent is the echo server
//! (`selftest-echo`, run as `/proc/self/exe`).
//!
//! Contract:
//! - a case checks the node's state rather than trusting the transport's result;
//! - a case has a time limit of its own, so that a transport that hangs is a failed case, not a hung suite;
//! - it leaves nothing: its folder under `/tmp` and its processes are gone afterwards.

mod connections;
mod daemons;
mod execs;
mod files;
mod support;

use std::{
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};

use harness_lab::transport::{Exec, Transport};
use support::TestNode;

/// Only ends a case that hangs. A case that is about time has a limit of its own.
const CASE_LIMIT: Duration = Duration::from_secs(300);

pub type CaseError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Debug)]
pub struct CaseResult {
    /// The case's name, such as `exec_exit_codes`.
    pub name: &'static str,
    pub outcome: Result<(), String>,
    pub duration: Duration,
}

/// Runs every case, one after the other.
pub async fn run(transport: Arc<dyn Transport>) -> Vec<CaseResult> {
    run_matching(transport, "").await
}

/// Runs the cases whose name contains `part`, one after the other.
pub async fn run_matching(transport: Arc<dyn Transport>, part: &str) -> Vec<CaseResult> {
    let node = TestNode::new(transport);
    let mut results = Vec::new();
    macro_rules! cases {
        ($($module:ident :: $name:ident),+ $(,)?) => {
            $(if stringify!($name).contains(part) {
                results.push(case(stringify!($name), $module::$name(&node)).await);
            })+
        };
    }
    cases![
        execs::exec_exit_codes,
        execs::exec_signals,
        execs::exec_programs_that_cannot_run,
        execs::exec_environment,
        execs::exec_mixed_output,
        execs::exec_output_limit,
        execs::exec_stdin,
        execs::exec_time_out,
        execs::exec_time_out_leaves_nothing,
        execs::exec_end_leaves_nothing,
        execs::exec_given_up_leaves_nothing,
        execs::exec_many_at_once,
        files::file_write_and_read,
        files::file_refusals,
        files::file_of_proc,
        files::file_upload_and_download,
        files::file_download_limit,
        connections::connect_tcp,
        connections::connect_unix,
        connections::connect_abstract,
        connections::connect_refusals,
        connections::connect_peer_that_dies,
        connections::connect_slow_stream_blocks_nobody,
        connections::connect_small_messages_never_wait,
        connections::connect_many_at_once,
        connections::clock_offset_is_sane,
        daemons::daemon_pid_log_and_exit_files,
        daemons::daemon_killed_by_a_signal,
        daemons::daemon_that_cannot_run,
        daemons::daemon_survives_a_lost_session,
        daemons::session_close_and_come_back,
    ];
    node.clean_up().await;
    results
}

async fn case(name: &'static str, body: impl Future<Output = Result<(), CaseError>>) -> CaseResult {
    let started_at = Instant::now();
    let outcome = match tokio::time::timeout(CASE_LIMIT, body).await {
        Ok(result) => result.map_err(|error| harness_lab::remedy::chain(error.as_ref())),
        Err(_) => Err(format!("it hung for {} s", CASE_LIMIT.as_secs())),
    };
    CaseResult {
        name,
        outcome,
        duration: started_at.elapsed(),
    }
}

/// Fails the case with a message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($sentence:tt)+) => {
        if !$condition {
            return Err(format!($($sentence)+).into());
        }
    };
}
use ensure;

/// A script, with a timeout that no case should need, even on a busy machine.
fn script(text: impl Into<String>) -> Exec {
    Exec::shell(text).timeout(Duration::from_secs(120))
}
