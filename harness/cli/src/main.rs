//! The command line, with the built-in systems, workloads, faults and checkers.

fn main() -> std::process::ExitCode {
    harness::main(&harness::Registry::default())
}
