//! A new procedure is one value and one entry in a list. This file adds some, and runs them on the simulation.

use harness::{model::verdict::Unlimited, prelude::*};
use harness_run::{load::LoadedRun, store::RunFolder};

static ROLL_CALL: ProcedureDescriptor =
    ProcedureDescriptor::new("roll-call", "lists the members through one", |work| {
        Box::pin(roll_call(work))
    });
static SILENT: ProcedureDescriptor =
    ProcedureDescriptor::new("silent", "", |work| Box::pin(async { Ok(work.seen("")) }));
static STUCK: ProcedureDescriptor = ProcedureDescriptor::new("stuck", "", |_| {
    Box::pin(async { Err(Completion::info("busy", "never")) })
});
static FOREIGN: ProcedureDescriptor = {
    let mut procedure = ProcedureDescriptor::new("foreign", "", |_| unreachable!());
    procedure.lacks = |_| Some("it has no such command".to_owned());
    procedure
};

/// A program that is older than the built-in procedure of this name has it too.
static OWN_RESTORE: ProcedureDescriptor = ProcedureDescriptor::new("restore", "", |work| {
    Box::pin(async { Ok(work.seen("restored")) })
});

/// Its first attempt fails.
async fn roll_call(work: &Work<'_>) -> ProcedureResult {
    #[derive(Default)]
    struct WasTried(bool);
    if !std::mem::replace(&mut work.state::<WasTried>().lock().unwrap().0, true) {
        return Err(Completion::info("busy", "not yet"));
    }
    let membership = work.capabilities.membership.as_ref().unwrap();
    let listed = membership.list(work.require_member()?, work.limit).await;
    Ok(work.seen(&listed.unwrap().join(" ")))
}

/// The verdict of the run, and the result of the checker `procedures`.
fn run(option: &str, value: &str) -> Result<(Verdict, CheckResult), Failure> {
    let results = tempfile::tempdir().unwrap();
    let request = RunRequest::default()
        .with("system", "sim")
        .with("time-limit", "5s")
        .with("results", results.path().to_str())
        .with(option, value);
    let registry = [&ROLL_CALL, &SILENT, &STUCK, &FOREIGN, &OWN_RESTORE]
        .into_iter()
        .fold(Registry::default(), Registry::procedure);
    let end = registry.run(&request)?;
    let stored = LoadedRun::load(RunFolder::at(&results.path().join("runs/latest"))).unwrap();
    let checker = harness::checkers::registry::checker("procedures", &serde_json::Value::Null);
    let result = checker.unwrap().check(&stored.input(&[]), &Unlimited);
    Ok((end.verdict(), result))
}

#[test]
fn it_may_take_the_name_of_a_procedure_about_holdings() {
    let (_, result) = run("only", "restore").unwrap();
    assert_eq!(
        (result.verdict, &*result.summary),
        (Verdict::Valid, "1 × restore")
    );
}

#[test]
fn it_is_done_and_repeated_in_a_load_alone_and_as_a_step() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scenario.yaml");
    let text = "title: t\nsteps: [{procedure: 'roll-call:sim2', expect: info}]\nreproduced: [{checker: procedures}]";
    std::fs::write(&file, text).unwrap();
    for (option, value) in [
        ("changes", "roll-call"),
        ("only", "roll-call"),
        ("scenario", file.to_str().unwrap()),
    ] {
        let (verdict, result) = run(option, value).unwrap();
        assert_eq!(
            (result.verdict, &*result.summary),
            (Verdict::Valid, "2 × roll-call"),
            "{option}"
        );
        assert_ne!(verdict, Verdict::Invalid, "{option}");
    }
}

#[test]
fn without_evidence_the_run_is_unknown() {
    let (verdict, result) = run("only", "silent").unwrap();
    assert!(result.summary.contains("without evidence"), "{result:?}");
    assert_eq!(verdict, Verdict::Unknown);
}

#[test]
fn one_that_cannot_be_finished_makes_the_run_invalid() {
    let (verdict, result) = run("only", "stuck").unwrap();
    assert_eq!(result.witnesses[0].kind, "unfinished");
    assert_eq!(verdict, Verdict::Invalid);
}

#[test]
fn a_change_that_only_a_built_in_procedure_can_make_is_refused() {
    static SPLIT: ProcedureDescriptor = {
        let mut procedure = ProcedureDescriptor::new("split", "", |_| unreachable!());
        procedure.changes = &[ClusterChange::DropsOthers];
        procedure
    };
    let refusal = Registry::default().procedure(&SPLIT).install().unwrap_err();
    assert!(
        refusal.message.contains("only a built-in procedure can"),
        "{}",
        refusal.message
    );
}

#[test]
fn a_system_that_lacks_it_and_a_taken_name_are_refused() {
    let refusal = run("changes", "foreign").unwrap_err().message;
    assert!(
        refusal.contains("sim offers no foreign: it has no such command"),
        "{refusal}"
    );
    for name in ["recover", "read", "retry-join", "inspect", "force", "none"] {
        let taken = Box::leak(Box::new(ProcedureDescriptor::new(
            name,
            "",
            |_| unreachable!(),
        )));
        let refusal = Registry::default().procedure(taken).install().unwrap_err();
        assert!(refusal.message.contains("another name"), "{name}");
    }
}
