//! Progress on stderr: a live line on a terminal, or in a pipe a plain line when something has changed.

mod screen;

use std::{
    io::IsTerminal,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

use harness_core::{sync::Lock, text::escape_controls};
use harness_engine::observer::Observer;
use harness_lab::{image, provider::LabProgress};
use harness_run::live::{LiveProgress, ProgressSnapshot};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use tokio::task::JoinHandle;

use crate::terminal;

/// The least time between two lines of one phase where there is no terminal.
const PLAIN_INTERVAL: Duration = Duration::from_secs(5);
/// How often the live line changes on a terminal.
const TICK: Duration = Duration::from_millis(120);

/// A bar takes an eighth of the terminal's width, up to this many cells.
const BAR_CELLS_MAX: usize = 20;
/// Maximum redraws per second.
const REDRAW_HZ: u8 = 20;
/// How often a run's state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Window over which rates are averaged.
const RATE_WINDOW: Duration = Duration::from_secs(3);

/// The display of the task that is going on. It exists from the first status until it is cleared.
static DISPLAY: Mutex<Option<Arc<ProgressDisplay>>> = Mutex::new(None);

fn current() -> MutexGuard<'static, Option<Arc<ProgressDisplay>>> {
    DISPLAY.locked()
}

fn display() -> Arc<ProgressDisplay> {
    Arc::clone(current().get_or_insert_with(|| Arc::new(ProgressDisplay::new())))
}

/// Removes the live line while `print` runs.
pub fn above_status(print: impl FnOnce()) {
    let bar = current().as_ref().and_then(|display| display.bar.clone());
    match bar {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

/// Shows the engine's messages and progress on standard error.
pub struct OnStderr;

impl Observer for OnStderr {
    fn note(&self, text: &str) {
        above_status(|| terminal::eprint(text));
    }

    fn status(&self, text: &str) {
        display().set_status(text);
    }

    fn lab_step(&self, step: &LabProgress) {
        match step {
            LabProgress::Image(step) => show_image_step(step),
            LabProgress::Node { node, step } => self.status(&format!("lab: {node} {step}")),
        }
    }

    fn watch_run(&self, live: Arc<LiveProgress>, time_limit: Duration) -> Option<JoinHandle<()>> {
        Some(watch_run(live, time_limit))
    }

    fn clear(&self) {
        if let Some(bar) = current().take().and_then(|display| display.bar.clone()) {
            bar.finish_and_clear();
        }
    }
}

struct ProgressDisplay {
    bar: Option<ProgressBar>,
    last: Mutex<Option<(Instant, String)>>,
}

impl ProgressDisplay {
    /// A live line if standard error is a terminal.
    fn new() -> Self {
        let is_dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
        let bar = (std::io::stderr().is_terminal() && !is_dumb).then(|| {
            let row = Box::new(screen::StatusRow::default());
            let bar = ProgressBar::with_draw_target(
                None,
                ProgressDrawTarget::term_like_with_hz(row, REDRAW_HZ),
            );
            let template = if terminal::colour_on_stderr() {
                "{spinner:.cyan} {wide_msg}"
            } else {
                "{spinner} {wide_msg}"
            };
            if let Ok(style) = ProgressStyle::with_template(template) {
                bar.set_style(style);
            }
            bar.enable_steady_tick(TICK);
            bar
        });
        Self {
            bar,
            last: Mutex::new(None),
        }
    }

    /// Sets the status. In a pipe it is printed when its first word changes, or another one after `PLAIN_INTERVAL`.
    fn set_status(&self, text: &str) {
        if let Some(bar) = &self.bar {
            bar.set_message(escape_controls(text).into_owned());
            return;
        }
        let mut last = self.last.locked();
        let word = |text: &str| text.split_whitespace().next().map(ToOwned::to_owned);
        let due = last.as_ref().is_none_or(|(when, before)| {
            (when.elapsed() >= PLAIN_INTERVAL && before != text) || word(before) != word(text)
        });
        if due {
            terminal::eprint(text);
            *last = Some((Instant::now(), text.to_owned()));
        }
    }

    /// The width of a bar; 0 in a pipe.
    fn bar_cells(&self) -> usize {
        match self.bar {
            Some(_) => usize::from(terminal::stderr_columns() / 8).min(BAR_CELLS_MAX),
            None => 0,
        }
    }
}

/// Shows a step of an image build, with a bar if the number of steps is known.
pub fn show_image_step(step: &image::BuildProgress) {
    let (display, phase) = (display(), format!("{:?}", step.phase).to_lowercase());
    let total = step.total.filter(|total| *total > 0);
    let count = total.map_or_else(String::new, |total| {
        gauge(step.done as u64, total as u64, display.bar_cells())
    });
    display.set_status(&format!("image: {phase}{count}  {}", step.detail));
}

/// Formats progress as ` [##------] 15/60`, without the bar if `cells` is 0.
fn gauge(done: u64, total: u64, cells: usize) -> String {
    if cells == 0 {
        return format!(" {done}/{total}");
    }
    let filled = "#".repeat((done.min(total) * cells as u64 / total.max(1)) as usize);
    format!(" [{filled:-<cells$}] {done}/{total}")
}

/// Updates the live line and prints a line for each finished phase, until the handle is aborted.
fn watch_run(live: Arc<LiveProgress>, time_limit: Duration) -> JoinHandle<()> {
    let display = display();
    tokio::spawn(async move {
        let mut last = live.snapshot();
        let mut window = (Instant::now(), last.clone());
        let mut phase_started = Instant::now();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let now = live.snapshot();
            for line in reachability_changes(&last, &now) {
                OnStderr.note(&line);
            }
            if now.phase != last.phase {
                print_phase_summary(&last, phase_started);
                phase_started = Instant::now();
                window = (Instant::now(), now.clone());
            }
            display.set_status(&line(&window, &now, time_limit, display.bar_cells()));
            if window.0.elapsed() >= RATE_WINDOW {
                window = (Instant::now(), now.clone());
            }
            last = now;
        }
    })
}

/// Messages about nodes that stopped or resumed answering.
fn reachability_changes(last: &ProgressSnapshot, now: &ProgressSnapshot) -> Vec<String> {
    let is_in =
        |moment: &ProgressSnapshot, node: &str| moment.silent.iter().any(|(name, _)| name == node);
    let new = now.silent.iter().filter(|(node, _)| !is_in(last, node));
    let back = last.silent.iter().filter(|(node, _)| !is_in(now, node));
    let silent = new.map(|(node, silence)| {
        let seconds = silence.as_secs();
        format!("{node} has not answered for {seconds} s, and no injected fault explains it")
    });
    silent
        .chain(back.map(|(node, _)| format!("{node} answers again")))
        .collect()
}

/// Prints the summary of a finished phase.
fn print_phase_summary(moment: &ProgressSnapshot, started: Instant) {
    if !moment.phase.is_empty() {
        OnStderr.note(&format!(
            "{} done in {:.1} s{}",
            moment.phase,
            started.elapsed().as_secs_f64(),
            counts(moment)
        ));
    }
}

fn counts(moment: &ProgressSnapshot) -> String {
    let total = moment.operations.total;
    if total.invoked == 0 || ["form", "heal", "settle", "collect"].contains(&moment.phase.as_str())
    {
        return String::new();
    }
    format!(
        "  {} ok, {} fail, {} info",
        total.ok, total.fail, total.info
    )
}

/// Member count per source, as a range if the nodes disagree.
fn members(now: &ProgressSnapshot) -> String {
    let describe = |(source, least, most): &(&str, usize, usize)| {
        if least == most {
            format!("{source} {most}")
        } else {
            format!("{source} {least}-{most}")
        }
    };
    now.members
        .iter()
        .map(describe)
        .collect::<Vec<_>>()
        .join(", ")
}

/// The status, most important parts first, because a narrow terminal cuts off the end.
fn line(
    before: &(Instant, ProgressSnapshot),
    now: &ProgressSnapshot,
    time_limit: Duration,
    bar_cells: usize,
) -> String {
    let mut line = now.phase.clone();
    if let (Some(left), "load") = (now.left, now.phase.as_str()) {
        let done_s = time_limit.saturating_sub(left).as_secs();
        let total_s = time_limit.as_secs_f64().ceil() as u64;
        line.push_str(&format!("{} s", gauge(done_s, total_s, bar_cells)));
    } else if let Some(left) = now.left.filter(|_| bar_cells > 0) {
        line.push_str(&format!("  {:.0} s left", left.as_secs_f64()));
    }
    let (then, total) = (before.1.operations.total, now.operations.total);
    if total.invoked > 0 && !["settle", "collect"].contains(&now.phase.as_str()) {
        let seconds = before.0.elapsed().as_secs_f64().max(0.1);
        let rate = |now: u64, then: u64| now.saturating_sub(then) as f64 / seconds;
        line.push_str(&format!(
            "  {:.0}/{:.0}/{:.0} ok/fail/info per s",
            rate(total.ok, then.ok),
            rate(total.fail, then.fail),
            rate(total.info, then.info)
        ));
    }
    if now.phase == "load" {
        line.push_str(&format!(
            "  leader {}",
            now.leader.as_deref().unwrap_or("unknown")
        ));
    }
    if !now.members.is_empty() && now.phase != "collect" {
        line.push_str(&format!("  members {}", members(now)));
    }
    if !now.silent.is_empty() {
        let silent = now.silent.iter();
        let silent = silent.map(|(node, silence)| format!("{node} ({} s)", silence.as_secs()));
        let silent: Vec<String> = silent.collect();
        line.push_str(&format!("  no answer from {}", silent.join(", ")));
    }
    if !now.faults.is_empty() {
        line.push_str(&format!("  active: {}", now.faults.join("; ")));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_live_line_shows_members_by_source() {
        let now = ProgressSnapshot {
            phase: "settle".to_owned(),
            members: vec![("database", 4, 4), ("raft", 3, 4)],
            ..ProgressSnapshot::default()
        };
        let before = (Instant::now(), ProgressSnapshot::default());
        assert_eq!(
            line(&before, &now, Duration::ZERO, 0),
            "settle  members database 4, raft 3-4"
        );
    }

    #[test]
    fn nodes_that_stop_answering_get_a_line_of_their_own_once() {
        let of = |silent: &[(&str, u64)]| ProgressSnapshot {
            phase: "load".to_owned(),
            silent: silent
                .iter()
                .map(|(node, seconds)| ((*node).to_owned(), Duration::from_secs(*seconds)))
                .collect(),
            ..ProgressSnapshot::default()
        };
        let (all, one, same) = (of(&[]), of(&[("n2", 7)]), of(&[("n2", 8)]));
        let expected = "n2 has not answered for 7 s, and no injected fault explains it";
        assert_eq!(reachability_changes(&all, &one), [expected]);
        assert!(reachability_changes(&one, &same).is_empty());
        assert_eq!(reachability_changes(&same, &all), ["n2 answers again"]);
        let before = (Instant::now(), all);
        let shown = line(&before, &same, Duration::ZERO, 0);
        assert!(shown.ends_with("  no answer from n2 (8 s)"), "{shown}");
    }
}
