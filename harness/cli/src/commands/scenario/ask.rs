//! `harness scenario ask`: prints what a tour has asked and got.

use harness_core::exit::Exit;
use harness_engine::{
    ask::{self, AskEnd},
    failure::ClassifiedFailure,
};
use harness_report::{number::counted, text::clip};
use harness_workloads::check::tour::TourStop;
use serde_json::json;

use crate::{args::scenario::AskArgs, terminal};

/// How much of an expected answer's line is printed.
const PASSED_CHARS: usize = 160;

pub fn ask(args: &AskArgs, as_json: bool) -> Result<Exit, ClassifiedFailure> {
    let request = args.checks.add_to(args.choice.request(&args.system));
    let request = args.system_options.add_to(request, &args.system)?;
    let print = &mut |end: AskEnd| match as_json {
        true => print_json(&end),
        false => print_lines(args, &end),
    };
    ask::ask(&request, &args.check, args.record, print)
}

fn stop_text(stop: &TourStop) -> String {
    match &stop.reply {
        Ok(reply) => reply.to_string(),
        Err(why) => format!("not asked: {why}"),
    }
}

fn print_lines(args: &AskArgs, end: &AskEnd) {
    for (place, reply) in &end.passed {
        terminal::print(&format!(
            "ok        {place}: {}",
            clip(&reply.to_string(), PASSED_CHARS)
        ));
    }
    for place in &end.recorded {
        terminal::print(&format!("recorded  {place}"));
    }
    let summary = match &end.stop {
        Some(stop) => {
            let text = format!("failed    {}: {}", stop.place, stop_text(stop));
            text.lines().for_each(terminal::print);
            return;
        }
        None if args.record => format!(
            "{} recorded; read them before you commit them",
            counted(end.recorded.len() as u64, "answer")
        ),
        None => format!("{} as expected", counted(end.passed.len() as u64, "answer")),
    };
    terminal::print(&format!("{}: {summary}", args.check));
}

fn print_json(end: &AskEnd) {
    let failed = end.stop.as_ref().map(|stop| {
        let reply = stop.reply.as_ref().ok();
        let difference = reply.and_then(|reply| reply.difference.as_ref());
        json!({
            "place": stop.place,
            "text": stop_text(stop),
            "expected": difference.map(|it| &it.expected),
            "actual": reply.map(|it| it.answer.content()),
        })
    });
    crate::json::print(
        json!({"passed": end.passed.len(), "recorded": end.recorded, "failed": failed}),
    );
}
