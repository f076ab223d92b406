//! One module per command. Each passes validated arguments to the engine and prints the results.

mod bench;
mod bench_checkers;
mod bench_simultaneity;
mod campaign;
mod check;
mod compare;
mod completions;
mod consent;
mod convert;
mod doctor;
mod explain;
mod explore;
mod export;
mod faults;
mod issue;
mod lab;
mod list;
mod manual;
mod points;
mod prune;
mod redact;
mod replay;
mod report;
mod results;
mod run;
mod scenario;
mod selftest;
mod serve;
mod shrink;
mod sweep;
mod system;
mod trace_op;

use harness_core::exit::Exit;
use harness_engine::failure::ClassifiedFailure;

use crate::args::{Cli, Command};

pub fn dispatch(cli: Cli) -> Result<Exit, ClassifiedFailure> {
    let ended = match cli.command {
        // These three have `--bisect`, which asks for the class of a failure.
        Command::Run(args) => return run::run(*args),
        Command::Scenario(args) => return scenario::scenario(*args),
        Command::Survey(args) => return explore::explore(&args.into_exploration()),
        Command::Explore(args) => return explore::explore(&args),
        Command::Check(args) => check::check(args),
        Command::Report(args) => report::report(args),
        Command::List(args) => list::list(args),
        Command::Show(args) => list::show(args),
        Command::Replay(args) => replay::replay(*args),
        Command::Shrink(args) => shrink::shrink(*args),
        Command::Campaign(args) => campaign::campaign(*args),
        Command::Compare(args) => compare::compare(*args),
        Command::Export(args) => export::export(*args),
        Command::Redact(args) => redact::redact(&args),
        Command::Issue(args) => issue::issue(*args),
        Command::Serve(args) => serve::serve(*args),
        Command::Prune(args) => prune::prune(*args),
        Command::Explain(args) => explain::explain(*args),
        Command::System(args) => system::system(args),
        Command::Lab(args) => lab::lab(args),
        Command::Faults(args) => faults::faults(&args),
        Command::Points(args) => points::points(args),
        Command::Trace(args) if args.change.name().is_some() => trace_op::trace_operation(*args),
        Command::Trace(args) => points::trace(*args),
        Command::Sweep(args) => sweep::sweep(*args),
        Command::Doctor(args) => doctor::doctor(args),
        Command::Bench(args) => bench::bench(args),
        Command::Selftest(args) => selftest::selftest(&args),
        Command::Generate(args) => convert::generate(args),
        Command::Convert(args) => convert::convert(args),
        Command::Completions(args) => Ok(completions::completions(&args)),
        Command::Manual(args) => manual::manual(&args),
    };
    Ok(ended?)
}
