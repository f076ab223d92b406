//! Programs written against the libraries of ae00627. **They are never adapted**: if this file does not
//! compile, an item has lost its path, name or signature.

use std::{fs, time::Duration};

use dqlite_wire::{
    DecodeError, Dialect, EncodeError, Frame, FrameDecoder, Request, Response, Version,
    client::{ClientError, Connection},
    outcome::{self, Classification, Sent},
    raft::{Configuration, File, FileFault, Folder, Metadata},
};
use harness_checkers::{
    CHECKERS,
    descriptor::CheckerInfo,
    generate::{self, GenerateError, GeneratedWorkload, Parameters},
    registry::{self, RegistryError},
    verify::Finding,
};
use harness_core::{
    event::{Event, EventType, Process},
    exit::Exit,
    fault::{self, FaultRecord, LedgerError, LedgerLine},
    format::{self, Format, FormatError},
    history::{self, History, HistoryError, Outcome},
    meta::{Meta, Plan},
    verdict::{
        Budget, CheckInput, CheckResult, Checker, LogText, Unlimited, Verdict, VerdictFile, Witness,
    },
    view::{self, View, ViewError},
};
use harness_report::{
    Model, RenderError, ReportInput, RunFile, html,
    json::RunSummary,
    junit,
    signature::{self, Signature},
    summary, terminal,
};
use serde_json::{Value, json};

use super::frozen::folder;

/// Items and the remarks of their reader.
type Decoded<T, E> = Result<(Vec<T>, Vec<String>), E>;
type Found = Result<Box<dyn Checker>, RegistryError>;

const _: fn(&[u8]) -> Format = Format::detect;
const _: fn(&str) -> Option<Format> = Format::from_name;
const _: fn(&[u8], Format) -> Result<History, FormatError> = format::read;
const _: fn(&[u8], Format) -> Decoded<Event, FormatError> = format::read_events;
const _: fn(&Event, Format, &mut Vec<u8>) = format::encode_event;
const _: fn(&[u8]) -> Decoded<Event, HistoryError> = history::decode_events;
const _: fn(Vec<Event>) -> Result<History, HistoryError> = history::pair;
const _: fn(&[u8]) -> Decoded<View, ViewError> = view::decode;
const _: fn(&[u8]) -> Result<Vec<LedgerLine>, LedgerError> = fault::decode;
const _: fn(&[LedgerLine]) -> Vec<FaultRecord> = fault::fold;
const _: fn(Vec<Verdict>) -> Verdict = Verdict::merge;
const _: fn(Exit) -> u8 = Exit::code;

const _: fn() -> Vec<&'static str> = registry::names;
const _: fn(&str) -> Option<&'static CheckerInfo> = registry::info;
const _: fn(&str, &Value) -> Found = registry::checker;
const _: fn(&Value, &CheckInput<'_>, &CheckResult) -> Vec<Finding> = registry::verify;
const _: fn(GeneratedWorkload, u64) -> Parameters = Parameters::new;
const _: fn(&Parameters) -> Result<Vec<Event>, GenerateError> = generate::collect;
const _: fn(&Parameters) -> Value = generate::workload_options;

const _: fn(&ReportInput<'_>) -> Model = Model::new;
const _: fn(&Model) -> Result<String, RenderError> = html::render;
const _: fn(&Model) -> Result<String, RenderError> = junit::render;
const _: fn(&Model) -> String = summary::render;
const _: fn(&Model, terminal::Style) -> String = terminal::render;
const _: fn(&Model) -> RunSummary = RunSummary::new;
const _: fn(&Meta, &VerdictFile, &[FaultRecord]) -> Vec<Signature> = signature::signatures;

const _: fn(&Request) -> Result<Vec<u8>, EncodeError> = Request::encode;
const _: fn(&Response, Version) -> Result<Vec<u8>, EncodeError> = Response::encode;
const _: fn(&Frame, Dialect) -> Result<Response, DecodeError> = Frame::response;
const _: fn(Sent, u64, &str) -> Classification = outcome::classify;
const _: fn(&ClientError, Sent) -> outcome::Outcome = ClientError::outcome;
const _: fn(&[u8]) -> Result<Metadata, FileFault> = Metadata::decode;
const _: fn(&[u8]) -> Result<Configuration, FileFault> = Configuration::decode;
const _: fn(&[File<'_>]) -> Folder = Folder::read;

/// A user's checker: invalid if an operation failed.
struct NoFailures;

impl Checker for NoFailures {
    fn name(&self) -> &str {
        "no-failures"
    }

    fn check(&self, input: &CheckInput<'_>, _: &dyn Budget) -> CheckResult {
        let mut result = CheckResult::new(self.name(), Verdict::Valid, "failed operations");
        for operation in &input.history.operations {
            if operation.outcome == Outcome::Fail {
                result.verdict = Verdict::Invalid;
                result.witnesses.push(Witness {
                    kind: operation.f.to_string(),
                    operations: vec![operation.index],
                    start_ns: operation.invoked_ns,
                    end_ns: operation.completed_ns.unwrap_or(u64::MAX),
                    title: String::new(),
                    story: String::new(),
                    culprits: Vec::new(),
                    edges: Vec::new(),
                    nodes: Vec::new(),
                    explanation: None,
                });
            }
        }
        result
    }
}

#[test]
fn a_program_checks_events_with_its_own_checker() {
    let event = |index, event_type| Event {
        index,
        time_ns: index,
        process: Process::Client(0),
        node: None,
        event_type,
        f: "write".into(),
        value: json!(1),
        error: None,
    };
    let events = [event(0, EventType::Invoke), event(1, EventType::Fail)];
    let (history, meta) = (history::pair(events).expect("a history"), Meta::default());
    let result = NoFailures.check(&CheckInput::of_history(&history, &meta), &Unlimited);
    assert_eq!(result.witnesses[0].operations, [0]);
}

#[test]
fn a_program_checks_a_file_and_renders_the_result() {
    let path = folder().join("inputs/histories/set-lost-element.jsonl");
    let bytes = fs::read(path).expect("a history");
    let history = format::read(&bytes, Format::detect(&bytes)).expect("a history");
    let meta = Meta {
        system: "mine".to_owned(),
        ..Meta::default()
    };
    let logs = [LogText {
        node: "n1",
        path: "out.log",
        bytes: b"started",
    }];
    let input = CheckInput {
        history: &history,
        faults: &[],
        logs: &logs,
        views: &[],
        meta: &meta,
    };
    assert!(CHECKERS.iter().any(|info| info.name == "set-full"));
    let checker = registry::checker("set-full", &json!({})).expect("a checker");
    let result = checker.check(&input, &Unlimited);
    let verdict = VerdictFile {
        format_version: harness_core::verdict::FORMAT_VERSION,
        verdict: result.verdict,
        results: vec![result],
    };
    assert_eq!(Exit::from(verdict.verdict).code(), 1);
    let model = Model::new(&ReportInput {
        meta: &meta,
        plan: &Plan::default(),
        faults: &[],
        history: &history,
        views: &[],
        verdict: &verdict,
        logs: &logs,
        folder: "run",
        files: &[RunFile {
            path: "history.jsonl",
            size_bytes: bytes.len() as u64,
        }],
    });
    let style = terminal::Style {
        colour: false,
        width: 100,
    };
    assert!(terminal::render(&model, style).contains("set-full"));
}

#[tokio::test]
async fn a_program_speaks_to_dqlite() {
    let request = Request::ExecSql {
        db: 0,
        sql: "INSERT INTO t VALUES (?)".to_owned(),
        params: vec![dqlite_wire::Value::Integer(7)],
    };
    let mut decoder = FrameDecoder::new();
    decoder.push(&request.encode().expect("a message"));
    let frame = decoder.next_frame().expect("a frame").expect("a whole one");
    assert_eq!(frame.request().expect("a request"), request);

    let (ours, theirs) = tokio::io::duplex(4096);
    let deadline = Duration::from_secs(60);
    let mut node = Connection::handshake(ours, deadline).await.expect("sent");
    drop(theirs);
    assert!(node.open("demo", deadline).await.is_err());
    assert!(node.exec_sql("DELETE FROM t", &[], deadline).await.is_err());
}
