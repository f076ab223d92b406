//! The output: a line for each group as it ends, then the failures in full, what was skipped, and one count.

use std::{
    collections::BTreeMap,
    fmt::{self, Write as _},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use indicatif::ProgressBar;

use crate::{discover::Test, execute::TestOutcome, needs::Need};

pub struct TestReport {
    started: Instant,
    /// Drawn on a terminal only.
    bar: ProgressBar,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    /// The number of each group's tests, and the results so far.
    groups: BTreeMap<String, (usize, TestCounts)>,
    total: TestCounts,
    /// A heading and a log for each.
    failures: Vec<(String, PathBuf)>,
    skips: BTreeMap<String, usize>,
    times: Vec<(Duration, Duration, String)>,
}

#[derive(Clone, Copy, Default)]
struct TestCounts {
    passed: usize,
    failed: usize,
    skipped: usize,
}

impl fmt::Display for TestCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            passed,
            failed,
            skipped,
        } = self;
        write!(f, "{passed} passed, {failed} failed, {skipped} skipped")
    }
}

fn group_of(test: &Test) -> String {
    match test.has(Need::Lab) {
        true => format!("{}, live", test.package),
        false => test.package.clone(),
    }
}

impl TestReport {
    pub fn new(tests: &[Test]) -> Self {
        let mut tally = Tally::default();
        for test in tests {
            tally.groups.entry(group_of(test)).or_default().0 += 1;
        }
        let bar = ProgressBar::new(tests.len() as u64);
        bar.tick();
        Self {
            started: Instant::now(),
            bar,
            tally: Mutex::new(tally),
        }
    }

    pub fn skipped(&self, test: &Test, reason: &str) {
        *self.tally().skips.entry(reason.to_owned()).or_default() += 1;
        self.count(test, |count| count.skipped += 1);
    }

    pub fn ended(&self, test: &Test, outcome: &TestOutcome) {
        self.record(test.title(), outcome);
        match outcome.failure {
            None => self.count(test, |count| count.passed += 1),
            Some(_) => self.count(test, |count| count.failed += 1),
        }
    }

    pub fn image_ended(&self, image: &str, outcome: &TestOutcome) {
        self.record(format!("harness lab image build {image}"), outcome);
        self.tally().total.failed += usize::from(outcome.failure.is_some());
    }

    pub fn images_built(&self, count: usize) {
        self.group_line("ok", "images", &format!("{count} there"));
    }

    /// Also writes the time of each test to `times.tsv` in `logs`.
    pub fn finish(self, logs: &Path) -> Result<ExitCode> {
        self.bar.finish_and_clear();
        let mut tally = self.tally();
        tally.times.sort_by(|a, b| b.cmp(a));
        let mut times = "wall_s\tprocessor_s\ttest\n".to_owned();
        for (took, used, title) in &tally.times {
            let (took, used) = (took.as_secs_f64(), used.as_secs_f64());
            writeln!(times, "{took:.2}\t{used:.2}\t{title}")?;
        }
        let file = logs.join("times.tsv");
        fs::write(&file, times).with_context(|| format!("cannot write {}", file.display()))?;

        for (heading, log) in &tally.failures {
            let output = fs::read(log).with_context(|| format!("cannot read {}", log.display()))?;
            let output = String::from_utf8_lossy(&output);
            self.print(&format!("\n---- {heading}\n{}", output.trim()));
        }
        self.print("");
        for (reason, count) in &tally.skips {
            self.print(&format!("skipped {count}: {reason}"));
        }
        self.print(&format!("{} in {}", tally.total, self.elapsed()));
        Ok(ExitCode::from(u8::from(tally.total.failed > 0)))
    }

    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, title: String, outcome: &TestOutcome) {
        let mut tally = self.tally();
        for log in &outcome.spoiled {
            self.print(&format!("again   {title}, after {}", log.display()));
        }
        if let Some(failure) = &outcome.failure {
            self.print(&format!("FAILED  {title}"));
            let heading = format!("{title} ({failure})");
            tally.failures.push((heading, outcome.log.clone()));
        }
        tally
            .times
            .push((outcome.took, outcome.processor_time, title));
    }

    fn count(&self, test: &Test, add: fn(&mut TestCounts)) {
        let (mut tally, group) = (self.tally(), group_of(test));
        add(&mut tally.total);
        self.bar.inc(1);
        let (size, count) = tally.groups.entry(group.clone()).or_default();
        add(count);
        if count.passed + count.failed + count.skipped == *size {
            let word = match (count.passed, count.failed) {
                (0, 0) => "skipped",
                (_, 0) => "ok",
                _ => "FAILED",
            };
            self.group_line(word, &group, &count.to_string());
        }
    }

    fn group_line(&self, word: &str, group: &str, count: &str) {
        let elapsed = self.elapsed();
        self.print(&format!("{word:<7} {group:<24} {count:<35} {elapsed}"));
    }

    fn elapsed(&self) -> String {
        let seconds = self.started.elapsed().as_secs();
        format!("{} min {:02} s", seconds / 60, seconds % 60)
    }

    /// A closed pipe does not end the tests.
    pub fn print(&self, line: &str) {
        let _ = self.bar.suspend(|| writeln!(io::stdout(), "{line}"));
    }
}
