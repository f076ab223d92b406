//! `harness-agent` runs on each node and serves the controller over one SSH channel.
//!
//! It is a static binary that uses threads and no async runtime, and needs only the node's kernel. The
//! controller uploads it, starts `harness-agent serve`, and exchanges frames ([`harness_core::frame`]) on its
//! stdin and stdout.
//!
//! Invariants:
//! - it exits when stdin closes or is silent for [`serve::SILENCE_LIMIT`], and kills its running commands.
//!   Supervised daemons, the guard and kept probes survive this, and also the death of sshd;
//! - the thread that reads frames never waits for a command, a file or a socket;
//! - every limit is a named constant, next to what it limits.
//!
//! Each kind of request has a module. Four helpers run as processes that outlive the agent: the watchdog
//! that heals faults without the controller ([`guard`]), the FUSE [`layer`], the packet relay ([`netem`]), and the
//! listener that spares a pool's runs their logins ([`listen`]).

mod clock;
mod connect;
#[cfg(target_arch = "x86_64")]
mod delay;
mod echo;
mod exec;
mod file;
mod guard;
mod image;
mod init;
mod layer;
mod listen;
mod netem;
mod node;
mod on_socket;
mod outbox;
mod output;
mod probe;
mod process;
mod random;
mod realtime;
mod reboot;
mod serve;
mod server;
mod signal;
mod stream;
mod supervise;
mod usage;
mod watch;
mod workers;

use std::process::ExitCode;

use harness_core::frame::{
    FIND_SERVER,
    image::{ENTER, ENTRY_POINT, FIND, TOOL_PREFIX},
};

const EXIT_USAGE: u8 = 64;

const USAGE: &str = "usage: harness-agent serve | --version
       harness-agent supervise --pid-file F --log-file F --exit-file F -- PROGRAM [ARGUMENT...]";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned())
        .collect();
    let rest = arguments.get(1..).unwrap_or_default();
    match arguments.first().map(String::as_str) {
        Some("serve") => serve::main(),
        Some("supervise") => supervise::main_detach(rest),
        Some(supervise::INNER) => supervise::main_supervisor(rest),
        Some(supervise::PROGRAM) => supervise::main_program(rest),
        Some(guard::DETACH) => guard::main_detach(rest),
        Some(guard::WATCH) => guard::main_watch(rest),
        Some(
            command @ (clock::SHIFT | clock::LOOK | clock::RESTORE | clock::CHECK | clock::TRIAL),
        ) => clock::main(command, rest),
        #[cfg(target_arch = "x86_64")]
        Some(delay::COMMAND) => delay::main(rest),
        Some(FIND_SERVER) => server::main(rest),
        Some(FIND) => image::main_find(rest),
        Some(ENTER) => image::main_enter(rest),
        Some(ENTRY_POINT) => image::main_entry_point(rest),
        Some(tool) if tool.starts_with(TOOL_PREFIX) => {
            image::main_tool(&tool[TOOL_PREFIX.len()..], rest)
        }
        Some(layer::MOUNT) => layer::main_mount(rest),
        Some(layer::SERVE) => layer::main_serve(rest),
        Some(layer::TELL) => layer::main_control(rest),
        Some(listen::START) => listen::main_start(rest),
        Some(listen::ACCEPT) => listen::main_accept(),
        Some(netem::CHECK) => netem::main_check(rest),
        Some(netem::START) => netem::main_start(rest),
        Some(netem::SERVE) => netem::main_serve(rest),
        Some(on_socket::COMMAND) => on_socket::main(rest),
        Some(signal::WAIT) => signal::main_wait(rest),
        Some("selftest-echo") => echo::main(rest),
        Some("--version") => {
            println!("harness-agent {}", env!("CARGO_PKG_VERSION"));
            ExitCode::SUCCESS
        }
        None if init::is_init() => init::main(),
        _ => {
            eprintln!("{USAGE}");
            ExitCode::from(EXIT_USAGE)
        }
    }
}
