//! The terminal's last lines.
//!
//! ```text
//! invalid  dqlite 1.16.0 · register · partition · 5 nodes · 60 s · seed 0x5eed42
//!   ✗ A read went back in time.
//!       10.180 s  Fault: partition leader: n2 | n1 n3 n4 n5, until 20.20 s.
//!       12.400 s  Process 107 read key 9 = 3; process 102 had read 5.
//!     violated  linearizable: 2 of 12 keys: a read went back in time
//!     signature 874419b3  linearizable: stale-read
//!   ✓ 3 checkers · ? 1 unknown (logs: no log was collected)
//!   operations 8,412 ok · 31 fail · 7 info      faults 3 of 3 observed, 3 healed
//!   report   results/runs/latest/report.html
//!   repeat   harness run --seed 0x5eed42
//! ```
//!
//! Steps, warnings and reasons are wrapped, and each other fact has one line, cut to the given width. Paths and commands are never cut, so that they can be
//! copied. The caller decides on width and colour (`NO_COLOR`, no terminal). The text is the same without
//! colour.

use harness_core::verdict::Verdict;

use crate::{
    model::{
        Model,
        block::{self, CheckLine},
        finding::{FULL_LIMIT, Finding},
        warning,
    },
    number, text,
};

/// Lines about single checkers, at most.
const CHECK_LINES: usize = 12;
/// The reason of an unknown in the line of numbers, in characters.
const REASON_CHARS: usize = 64;
/// Smaller widths are treated as this one.
const NARROWEST: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Whether to use ANSI colours.
    pub colour: bool,
    /// Columns of the terminal; 0 for no limit.
    pub width: usize,
}

impl Style {
    fn width(self) -> usize {
        if self.width == 0 {
            usize::MAX
        } else {
            self.width.max(NARROWEST)
        }
    }

    fn paint(self, verdict: Verdict, words: &str) -> String {
        if !self.colour {
            return words.to_owned();
        }
        let code = match verdict {
            Verdict::Valid => "32",
            Verdict::Invalid => "1;31",
            Verdict::Unknown => "33",
            Verdict::NotApplicable => "2",
        };
        format!("\x1b[{code}m{words}\x1b[0m")
    }

    fn loud(self, words: &str) -> String {
        if self.colour {
            format!("\x1b[1;7m{words}\x1b[0m")
        } else {
            words.to_owned()
        }
    }
}

/// The lines, each ended by a newline.
pub fn render(model: &Model, style: Style) -> String {
    let mut out = String::new();
    let width = style.width();
    for alarm in &model.alarms {
        let room = width.saturating_sub(alarm.word.chars().count() + 2);
        line(
            &mut out,
            &format!(
                "{}  {}",
                style.loud(alarm.word),
                text::clip(&alarm.text, room)
            ),
        );
    }
    let word = model.headline.word;
    let room = width.saturating_sub(word.len() + 2);
    let headline = text::clip(&model.headline_line(), room);
    line(
        &mut out,
        &format!("{}  {headline}", style.paint(model.verdict, word)),
    );
    for finding in model.findings.iter().take(FULL_LIMIT) {
        finding_lines(&mut out, finding, style);
    }
    if let more @ 1.. = model.findings.len().saturating_sub(FULL_LIMIT) {
        line(&mut out, &format!("  … {more} more; --json has all"));
    }
    // List unknown checkers individually only if none is invalid.
    let listed = match model.verdict {
        Verdict::Unknown => Verdict::Unknown,
        _ => Verdict::Invalid,
    };
    if listed == Verdict::Unknown {
        unknown_lines(&mut out, &block::lines(&model.checks, listed), style);
    }
    for warning in model.warnings() {
        let mark = format!("  {} ", style.paint(Verdict::Unknown, "!"));
        hanging(&mut out, &mark, 4, &warning.to_string(), style);
    }
    if let Some(forced) = model.forced() {
        let mark = format!("  {} ", forced.verdict.glyph());
        let words = format!("{} {}", forced.lead, forced.text);
        hanging(&mut out, &mark, 4, &words, style);
    }
    line(&mut out, &format!("  {}", counts(model, listed, style)));
    line(
        &mut out,
        &format!("  {}", operations(model, width.saturating_sub(2))),
    );
    if let Some(generation) = &model.headline.generation {
        let words = format!("generation {generation}");
        line(&mut out, &format!("  {}", text::clip(&words, width - 2)));
    }
    if let Some(page) = &model.page {
        line(&mut out, &format!("  report   {page}"));
    }
    for command in &model.commands {
        line(&mut out, &format!("  {:<8} {}", command.verb, command.line));
    }
    out
}

fn line(out: &mut String, words: &str) {
    out.push_str(words.trim_end());
    out.push('\n');
}

/// Wraps `words` beside `head`, which is `indent` columns wide.
fn hanging(out: &mut String, head: &str, indent: usize, words: &str, style: Style) {
    let mut head = head.to_owned();
    for part in wrapped(
        words,
        style.width().saturating_sub(indent).max(NARROWEST / 4),
    ) {
        line(out, &format!("{head}{part}"));
        head = " ".repeat(indent);
    }
}

fn finding_lines(out: &mut String, finding: &Finding, style: Style) {
    let width = style.width();
    let glyph = style.paint(Verdict::Invalid, Verdict::Invalid.glyph());
    let more = finding.more.as_deref().unwrap_or_default();
    let title = text::one_line(&format!("{} {more}", finding.title));
    hanging(out, &format!("  {glyph} "), 4, title.trim_end(), style);
    let times = finding.steps.iter().map(|step| step.at.len()).max();
    let times = times.unwrap_or_default();
    let room = width.saturating_sub(times + 8);
    for step in &finding.steps {
        let table = step.table.iter().flat_map(|table| table.lines());
        let table = table.map(|row| format!("  {}", text::clip(&row, room.saturating_sub(2))));
        let mut at = step.at.as_str();
        for words in wrapped(&step.text, room).into_iter().chain(table) {
            line(out, &format!("      {at:>times$}  {words}"));
            at = "";
        }
    }
    let violated = match finding.violated.as_slice() {
        [one] => format!("{}: {}", one.checker, one.summary),
        all => Vec::from_iter(all.iter().map(|it| &*it.checker)).join(", "),
    };
    let mut facts = vec![format!("violated  {violated}")];
    for (position, one) in finding.signatures.iter().enumerate() {
        facts.push(format!(
            "signature {}  {}",
            one.signature.id, one.signature.words
        ));
        // The signatures of one known defect share its title.
        let next = finding.signatures.get(position + 1);
        if let Some(novelty) = &one.novelty
            && (novelty.known.is_none() || next.is_none_or(|next| next.novelty != one.novelty))
        {
            facts.extend(wrapped(&novelty.words(), width - 4));
        }
    }
    for fact in facts {
        line(out, &format!("    {}", text::clip(&fact, width - 4)));
    }
}

/// Breaks at spaces. A word that is longer than a line is cut.
fn wrapped(words: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words.split(' ') {
        match lines.last_mut() {
            Some(last) if last.chars().count() + 1 + word.chars().count() <= width => {
                last.extend([" ", word]);
            }
            _ => lines.push(text::clip(word, width)),
        }
    }
    lines
}

fn unknown_lines(out: &mut String, listed: &[CheckLine], style: Style) {
    let verdict = Verdict::Unknown;
    let shown = &listed[..listed.len().min(CHECK_LINES)];
    let names = shown
        .iter()
        .map(|listed| listed.name.chars().count())
        .max()
        .unwrap_or_default();
    for listed in shown {
        let glyph = style.paint(verdict, verdict.glyph());
        let head = format!("  {glyph} {:<names$}   ", listed.name);
        hanging(out, &head, names + 7, &listed.found, style);
    }
    if listed.len() > shown.len() {
        let more: usize = listed[shown.len()..]
            .iter()
            .map(|listed| listed.count)
            .sum();
        line(out, &format!("  … {more} more"));
    }
}

/// `✓ 19 invariants, 4 checkers · ? 2 unknown (…) · – 4 not applicable`; the reason takes what room is left.
fn counts(model: &Model, listed: Verdict, style: Style) -> String {
    let number_of = |verdict| model.with_verdict(verdict).count() as u64;
    let mut parts = Vec::new();
    if let Some(valid) = block::counted(&model.checks, Verdict::Valid) {
        let warned = warning::counted(&model.warnings()).map(|count| format!(", with {count}"));
        let warned = warned
            .filter(|_| model.verdict == Verdict::Valid)
            .unwrap_or_default();
        parts.push((Verdict::Valid, format!("✓ {valid}{warned}")));
    }
    let unknown = number_of(Verdict::Unknown);
    if unknown > 0 && listed != Verdict::Unknown {
        parts.push((
            Verdict::Unknown,
            format!("? {} unknown", number::count(unknown)),
        ));
    }
    let idle = number_of(Verdict::NotApplicable);
    if idle > 0 {
        let words = format!("– {} not applicable", number::count(idle));
        parts.push((Verdict::NotApplicable, words));
    }
    if model.checks.is_empty() {
        parts.push((Verdict::Unknown, "? nothing was judged".to_owned()));
    }
    if parts.is_empty() {
        parts.push((Verdict::NotApplicable, "no other checker".to_owned()));
    }
    let taken: usize = parts
        .iter()
        .map(|(_, words)| words.chars().count() + 3)
        .sum();
    // Two columns for the margin, three for the parentheses and a space.
    let room = style.width().saturating_sub(taken + 5).min(REASON_CHARS);
    let unknown = parts
        .iter_mut()
        .find(|(verdict, _)| *verdict == Verdict::Unknown);
    if let (Some((_, words)), Some(check)) = (unknown, model.with_verdict(Verdict::Unknown).next())
        && room >= REASON_CHARS / 4
    {
        let why = format!("{}: {}", check.name, check.reason());
        words.push_str(&format!(" ({})", text::clip(&why, room)));
    }
    let painted: Vec<_> = parts
        .iter()
        .map(|(verdict, words)| style.paint(*verdict, words))
        .collect();
    painted.join(" · ")
}

fn operations(model: &Model, room: usize) -> String {
    let operations = format!("operations {}", model.outcomes(" · "));
    let faults = format!("faults {}", model.faults.line());
    if operations.chars().count() + 6 + faults.chars().count() <= room {
        format!("{operations}      {faults}")
    } else {
        format!("{operations}\n  {faults}")
    }
}
