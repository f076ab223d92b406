//! Parses transactions from an in-memory history or directly from bytes.
//!
//! Both give the same columns: the fast path falls back to the general parser for unusual values. Worker
//! threads parse chunks ahead, and one thread fills the columns in file order.

use std::{ops::Range, sync::Arc};

use harness_core::{
    event::{EventType, Process},
    format::{
        Format, FormatError,
        raw::{FastPathLine, Head, Payload, ValueText, each_event_ahead},
        sessions, spend_for_events,
    },
    history::{History, HistoryError, Outcome},
    verdict::{Budget, Exhausted, HistoryBytes},
};
use serde_json::Value;

use super::{
    atoms::{Atoms, ValueAtom},
    builder::{Locate, MemoryCost, TxnBuilder, TxnInvocation},
    input::{DataType, NONE, Transactions},
    steps::{ParsedSteps, StepOutline},
};
use crate::reply;

/// Events between two budget checks.
const SPEND_EVERY: usize = 1 << 12;

/// Parses the operations that are named `txn` or whose value is a list of micro-operations.
pub(super) fn history(history: &History, shape: DataType) -> Transactions {
    let mut builder = TxnBuilder::new(shape);
    for operation in &history.operations {
        let request = operation.input.read();
        let output = (operation.outcome == Outcome::Ok).then(|| operation.output.read());
        let steps = output
            .as_deref()
            .filter(|_| request.is_null())
            .unwrap_or(&request);
        if &*operation.f != "txn" && !reply::is_transaction(steps) {
            builder.skip(&operation.f, operation.outcome);
            continue;
        }
        let txn = builder.begin(&TxnInvocation {
            index: operation.index,
            invoked_ns: operation.invoked_ns,
            process: operation.process,
            node: operation.node.as_ref(),
        });
        builder.end(
            txn,
            operation.outcome,
            operation.completed_index,
            operation.completed_ns,
        );
        add_txn(&mut builder, txn, &request, output.as_deref(), &|| None);
    }
    builder.finish()
}

/// The transactions and the parser's remarks, unless the budget ran out.
pub(super) type ParsedTxns = Result<(Transactions, Vec<String>), Exhausted>;

/// Parses a file, charging `cost` to the budget. `None` leaves it to the general parser, as for a format error.
pub(super) fn source(
    source: &HistoryBytes<'_>,
    shape: DataType,
    cost: MemoryCost,
    budget: &dyn Budget,
) -> Option<ParsedTxns> {
    // Release from offset 0: remarks and error positions read earlier pages again.
    let mut consumed = |until| (source.release)(0..until);
    match bytes(source, shape, (cost, budget), &mut consumed) {
        Ok(taken) => Some(Ok(taken)),
        Err(FormatError::Exhausted(limit)) => Some(Err(limit)),
        Err(_) => None,
    }
}

fn bytes(
    source: &HistoryBytes<'_>,
    shape: DataType,
    (cost, budget): (MemoryCost, &dyn Budget),
    consumed: &mut dyn FnMut(usize),
) -> Result<(Transactions, Vec<String>), FormatError> {
    let HistoryBytes { bytes, format, .. } = *source;
    if let Format::Awdit | Format::Plume = format {
        return by_sessions(source, shape, consumed);
    }
    let mut events = 0_usize;
    let mut stream = TxnStream {
        builder: TxnBuilder::new(shape),
        steps: ParsedSteps::default(),
        open: Vec::new(),
    };
    let prepare =
        |ahead: &mut ParsedTxnChunk, usual: &FastPathLine<'_, '_>| ahead.prepare(usual, shape);
    let mut each = |head: Head, payload, ahead: Option<&mut ParsedTxnChunk>| {
        events += 1;
        if events.is_multiple_of(SPEND_EVERY) {
            let used = stream.builder.judging_bytes(cost);
            spend_for_events(budget, used, events, bytes).map_err(FormatError::Exhausted)?;
        }
        let line = ahead.map(|ahead| ahead.next(&mut stream.builder.atoms));
        stream.event(&head, payload, line)
    };
    let remarks = each_event_ahead(bytes, format, source.threads, &prepare, &mut each, consumed)?;
    for open in std::mem::take(&mut stream.open).into_iter().flatten() {
        match open.other_name {
            Some(f) => stream.builder.skip(&f, Outcome::Info),
            None => stream.add_unanswered(open.txn, &open.input)?,
        }
    }
    Ok((stream.builder.finish(), remarks))
}

/// Parses the session formats (AWDIT, Plume), which contain only register transactions.
fn by_sessions(
    source: &HistoryBytes<'_>,
    shape: DataType,
    consumed: &mut dyn FnMut(usize),
) -> Result<(Transactions, Vec<String>), FormatError> {
    let HistoryBytes { bytes, format, .. } = *source;
    if shape == DataType::Lists {
        let read = harness_core::format::read(bytes, format)?;
        return Ok((history(&read, shape), read.remarks));
    }
    let mut builder = TxnBuilder::new(shape);
    let mut position = 0;
    let mut each = |transaction: sessions::SessionTransaction<'_>| {
        let txn = builder.begin(&TxnInvocation {
            index: position,
            invoked_ns: position,
            process: Process::Client(transaction.session),
            node: None,
        });
        let outcome = match transaction.committed {
            true => Outcome::Ok,
            false => Outcome::Fail,
        };
        builder.end(txn, outcome, Some(position + 1), Some(position + 1));
        position += 2;
        builder.open_steps(txn);
        for access in transaction.accesses {
            let atom = |builder: &mut TxnBuilder, number: u64| {
                match i64::try_from(number) {
                    Ok(number) => ValueAtom::number(number),
                    Err(_) => None,
                }
                .unwrap_or_else(|| builder.atoms.intern(&number.into()))
            };
            let key = atom(&mut builder, access.key);
            let value = access
                .value
                .map_or(ValueAtom::NULL, |value| atom(&mut builder, value));
            if access.write {
                builder.write(key, value);
            } else if transaction.committed {
                builder.read(key, value);
            }
        }
        builder.close_steps(txn);
    };
    let plume = format == Format::Plume;
    let remarks = sessions::each_transaction(bytes, plume, source.threads, &mut each, consumed)?;
    if position == 0 {
        return Err(FormatError::Empty {
            format: format.name(),
        });
    }
    Ok((builder.finish(), remarks))
}

/// Adds what is known of a transaction's steps, and records it if it is malformed or answered wrongly.
fn add_txn(
    builder: &mut TxnBuilder,
    txn: u32,
    request: &Value,
    reply: Option<&Value>,
    locate: Locate<'_>,
) {
    let mismatch = reply.and_then(|reply| reply::compare(request, reply));
    let known = mismatch.as_ref().map(|mismatch| &mismatch.steps);
    let steps = known
        .or(reply.filter(|reply| reply.is_array()))
        .unwrap_or(request);
    builder.open_steps(txn);
    match (parse_steps(builder, steps, reply.is_some()), mismatch) {
        (Err(detail), _) => builder.malformed(txn, detail, locate),
        (Ok(()), Some(mismatch)) => builder.mismatched(txn, mismatch, locate),
        (Ok(()), None) => {}
    }
    builder.close_steps(txn);
}

fn parse_steps(builder: &mut TxnBuilder, value: &Value, answered: bool) -> Result<(), String> {
    let steps = value.as_array().ok_or("its value is not a list of steps")?;
    let shape = builder.shape;
    for step in steps {
        let [Value::String(name), key, value] = step.as_array().map_or(&[][..], Vec::as_slice)
        else {
            return Err(format!("{} is not a step", crate::words::show(step)));
        };
        let write = name == shape.writes();
        let fits = match (write, shape) {
            (true, _) => !value.is_null(),
            (false, DataType::Lists) => name == "r" && (value.is_null() || value.is_array()),
            (false, DataType::Registers) => name == "r",
        };
        if !fits {
            return Err(format!("{} is not a step", crate::words::show(step)));
        }
        if !write && !answered {
            continue;
        }
        let key = builder.atoms.intern(key);
        match (write, shape, value) {
            (true, ..) => {
                let element = builder.atoms.intern(value);
                builder.write(key, element);
            }
            (false, DataType::Lists, Value::Array(items)) => {
                let read: Vec<ValueAtom> = items
                    .iter()
                    .map(|item| builder.atoms.intern(item))
                    .collect();
                builder.read_list(key, Some(&read));
            }
            (false, DataType::Lists, _) => builder.read_list(key, None),
            (false, DataType::Registers, _) => {
                let read = builder.atoms.intern(value);
                builder.read(key, read);
            }
        }
    }
    Ok(())
}

impl DataType {
    /// The name of a step that writes.
    fn writes(self) -> &'static str {
        match self {
            Self::Lists => "append",
            Self::Registers => "w",
        }
    }
}

/// An operation that has not ended.
struct PendingTxn<'a> {
    /// The transaction, or [`NONE`] for another kind of operation.
    txn: u32,
    /// The name of another kind of operation.
    other_name: Option<Arc<str>>,
    input: Payload<'a>,
    /// The request, if the fast path could parse it.
    outline: Option<Vec<StepOutline>>,
}

fn position(payload: &Payload<'_>) -> Option<(usize, usize)> {
    match payload {
        Payload::Text(text) => Some(text.line_and_column()),
        Payload::Value(_, event) => event.as_ref().map(ValueText::line_and_column),
    }
}

/// Pairs up events as [`harness_core::history::pair`] does.
struct TxnStream<'a> {
    builder: TxnBuilder,
    steps: ParsedSteps,
    /// By number of the process.
    open: Vec<Option<PendingTxn<'a>>>,
}

impl<'a> TxnStream<'a> {
    fn event(
        &mut self,
        head: &Head,
        payload: Payload<'a>,
        line: Option<ParsedTxnLine<'_>>,
    ) -> Result<(), FormatError> {
        let read = line.as_ref().is_some_and(|line| line.valid);
        let wrong = |detail| HistoryError::Pairing {
            index: head.index,
            process: head.process,
            detail,
        };
        if head.process == Process::Nemesis {
            return self.validate(&payload, false, read);
        }
        let process = self.builder.process(head.process) as usize;
        if self.open.len() <= process {
            self.open.resize_with(process + 1, || None);
        }
        if head.event_type == EventType::Invoke {
            let parsed = parse(&mut self.steps, &mut self.builder, &payload, line);
            let outline = parsed.map(|(steps, range)| steps.outline(range).collect::<Vec<_>>());
            self.validate(&payload, false, read || outline.is_some())?;
            let is_txn = &*head.f == "txn"
                || match &outline {
                    Some(steps) => !steps.is_empty(),
                    None => reply::is_transaction(&payload.value()?),
                };
            let txn = match is_txn {
                true => self.builder.begin(&TxnInvocation {
                    index: head.index,
                    invoked_ns: head.time_ns,
                    process: head.process,
                    node: head.node.as_ref(),
                }),
                false => NONE,
            };
            let open = PendingTxn {
                txn,
                other_name: (!is_txn).then(|| Arc::clone(&head.f)),
                input: payload,
                outline,
            };
            if self.open[process].replace(open).is_some() {
                let detail = "invokes an operation while another of its operations is open";
                return Err(wrong(detail).into());
            }
            return Ok(());
        }
        let open = self.open[process]
            .take()
            .ok_or_else(|| wrong("completes an operation that it did not invoke"))?;
        let outcome = match head.event_type {
            EventType::Ok => Outcome::Ok,
            EventType::Fail => Outcome::Fail,
            EventType::Info | EventType::Invoke => Outcome::Info,
        };
        if let Some(f) = open.other_name {
            if outcome == Outcome::Ok
                && open.input.value()?.is_null()
                && reply::is_transaction(&payload.value()?)
            {
                // Transactions are numbered at their invocation, so only the general parser can take this one.
                return Err(wrong("lists its steps only in the reply").into());
            }
            self.builder.skip(&f, outcome);
            return self.validate(&payload, false, read);
        }
        let (index, time_ns) = (Some(head.index), Some(head.time_ns));
        self.builder.end(open.txn, outcome, index, time_ns);
        if outcome == Outcome::Ok {
            let parsed = parse(&mut self.steps, &mut self.builder, &payload, line);
            if let Some(((steps, range), outline)) = parsed.zip(open.outline)
                && steps.outline(range.clone()).eq(outline)
            {
                steps.put(range, &mut self.builder, open.txn, true);
                return Ok(());
            }
            let (request, reply) = (open.input.value()?, payload.value()?);
            let locate = || position(&payload);
            add_txn(&mut self.builder, open.txn, &request, Some(&reply), &locate);
            return Ok(());
        }
        self.validate(&payload, true, read)?;
        self.add_unanswered(open.txn, &open.input)
    }

    /// Checks the syntax of an unused value, unless a worker has already parsed it.
    fn validate(
        &mut self,
        payload: &Payload<'a>,
        is_txn: bool,
        read: bool,
    ) -> Result<(), FormatError> {
        if let Payload::Text(text) = payload
            && !read
        {
            let quick =
                is_txn && parse(&mut self.steps, &mut self.builder, payload, None).is_some();
            if !quick {
                text.value()?;
            }
        }
        Ok(())
    }

    fn add_unanswered(&mut self, txn: u32, request: &Payload<'a>) -> Result<(), FormatError> {
        let builder = &mut self.builder;
        match parse(&mut self.steps, builder, request, None) {
            Some((steps, range)) => steps.put(range, builder, txn, false),
            None => add_txn(builder, txn, &request.value()?, None, &|| position(request)),
        }
        Ok(())
    }
}

/// The steps of a value by the fast path: from a worker, or parsed now into `scratch`.
fn parse<'s>(
    scratch: &'s mut ParsedSteps,
    builder: &mut TxnBuilder,
    payload: &Payload<'_>,
    line: Option<ParsedTxnLine<'s>>,
) -> Option<(&'s ParsedSteps, Range<usize>)> {
    if let Some(parsed) = line.and_then(|line| line.steps) {
        return Some(parsed);
    }
    let Payload::Text(text) = payload else {
        return None;
    };
    scratch.clear();
    let range = scratch.read(text, builder.shape, &mut builder.atoms)?;
    Some((scratch, range))
}

/// A chunk of lines parsed ahead by a worker thread.
#[derive(Default)]
struct ParsedTxnChunk {
    steps: ParsedSteps,
    /// The chunk's own intern table; its atoms must be translated.
    atoms: Atoms,
    /// By line: whether its value is well-formed, and the steps of an invocation or an `ok` from the fast path.
    lines: Vec<(bool, Option<Range<usize>>)>,
    /// Lines already consumed.
    past: usize,
}

/// A line that was parsed ahead.
struct ParsedTxnLine<'s> {
    valid: bool,
    steps: Option<(&'s ParsedSteps, Range<usize>)>,
}

impl ParsedTxnChunk {
    fn prepare(&mut self, usual: &FastPathLine<'_, '_>, shape: DataType) {
        let text = usual.text();
        let steps = self.steps.read(text, shape, &mut self.atoms);
        let valid = steps.is_some() || text.value().is_ok();
        let steps = steps.filter(|range| {
            let kept = matches!(usual.event_type(), EventType::Invoke | EventType::Ok);
            if !kept {
                self.steps.cut(range.start);
            }
            kept
        });
        self.lines.push((valid, steps));
    }

    /// The next line, translated to `atoms`.
    fn next(&mut self, atoms: &mut Atoms) -> ParsedTxnLine<'_> {
        if self.past == 0 {
            let known: Vec<ValueAtom> = self
                .atoms
                .others()
                .map(|value| atoms.intern(value))
                .collect();
            if !known.is_empty() {
                self.steps.rename(&known);
            }
        }
        let line = self.lines.get(self.past).cloned();
        self.past += 1;
        let (valid, steps) = line.unwrap_or_default();
        ParsedTxnLine {
            valid,
            steps: steps.map(|range| (&self.steps, range)),
        }
    }
}
