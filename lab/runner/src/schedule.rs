//! The order of the tests, and how many run at once.
//!
//! The images and the tests without a lab come first: both keep the processors busy, and the network of a test's lab
//! reaches no mirror. Live tests mostly wait for the systems' timers, so there are more of them at once than
//! processors. Only free processors count: a starved cluster misses its deadlines, and fails its test. Measurements come last.

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use rustix::time::{ClockId, clock_gettime};

use crate::{Options, discover::Test, execute::TestExecutor, needs::Need, report::TestReport};

const LABS_PER_PROCESSOR: usize = 3;
const LABS_MAX: usize = 12;
const PROBE_TIME: Duration = Duration::from_secs(2);
/// Options of `harness lab image build`, the slowest first.
const IMAGES: [&str; 6] = [
    "--suite trixie --with microcluster@v2.2.4",
    "--suite forky --with dqlite@app",
    "--suite trixie --with dqlite,incus --packages sudo",
    "--suite bookworm --with dqlite,lxd",
    "--suite trixie --with etcd,nats,ovsdb",
    "--suite bookworm --with dqlite",
];
const FULL_IMAGES: [&str; 8] = [
    "--suite forky --with incus",
    "--suite trixie --with valkey",
    "--suite forky --with rabbitmq",
    "--suite bookworm --with dqlite --bootable",
    "--suite trixie --with dqlite,incus",
    "--suite trixie --with dqlite,lxd",
    "--suite trixie --with dqlite",
    "--suite forky --with dqlite",
];

pub fn run(
    tests: &[Test],
    options: &Options,
    executor: &TestExecutor,
    report: &TestReport,
) -> Result<()> {
    let (mut offline, mut live, mut alone) = (Vec::new(), Vec::new(), Vec::new());
    for test in tests {
        let unmet = test.needs.iter().find_map(|need| need.unmet(options));
        match test.ignored.as_deref().or(unmet) {
            Some(reason) => report.skipped(test, reason),
            None if test.has(Need::IdleMachine) => alone.push(test),
            None if test.has(Need::Lab) => live.push(test),
            None => offline.push(test),
        }
    }
    let processors = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let run = |test: &&Test| {
        report.ended(test, &executor.run(test)?);
        Ok(())
    };
    let needs_images = live.iter().chain(&alone).any(|test| test.has(Need::Lab));
    let has_images = thread::scope(|scope| {
        // Many of these wait too, for a simulated run.
        let computing = scope.spawn(|| each(&offline, 2 * processors, run));
        let built = match needs_images {
            true => build_images(options, processors, executor, report),
            false => Ok(true),
        };
        joined(computing).and(built)
    })?;
    if !has_images {
        let with_lab = alone.extract_if(.., |test| test.has(Need::Lab));
        for test in live.drain(..).chain(with_lab) {
            report.skipped(test, "an image could not be built");
        }
    }
    let labs = match options.labs {
        Some(given) => given.get(),
        None if live.len() > 1 => labs_that_fit(processors, report)?,
        None => 1,
    };
    each(&interleaved(&live), labs, run)?;
    each(&alone, 1, run)
}

/// Measures how much processor time busy threads get. The load average would not show a share of a control group.
fn labs_that_fit(processors: usize, report: &TestReport) -> Result<usize> {
    let usual = (LABS_PER_PROCESSOR * processors).min(LABS_MAX);
    let threads = usual.div_ceil(LABS_PER_PROCESSOR);
    let used = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let (began, used_before) = (Instant::now(), used()?);
    each(&vec![(); threads], threads, |()| {
        while began.elapsed() < PROBE_TIME {}
        Ok(())
    })?;
    let free = (used()? - used_before).div_duration_f64(began.elapsed());
    let labs = ((free * LABS_PER_PROCESSOR as f64).round() as usize).clamp(1, usual);
    if labs < usual {
        report.print(&format!("{labs} labs at once instead of {usual}: other work leaves {free:.1} of {threads} processors"));
    }
    Ok(labs)
}

/// Returns whether all were built.
fn build_images(
    options: &Options,
    workers: usize,
    executor: &TestExecutor,
    report: &TestReport,
) -> Result<bool> {
    let further = FULL_IMAGES.iter().filter(|_| options.full);
    let images: Vec<&str> = IMAGES.iter().chain(further).copied().collect();
    let all_built = AtomicBool::new(true);
    each(&images, workers, |image| {
        let outcome = executor.build_image(image)?;
        all_built.fetch_and(outcome.failure.is_none(), Ordering::Relaxed);
        report.image_ended(image, &outcome);
        Ok(())
    })?;
    let all_built = all_built.into_inner();
    if all_built {
        report.images_built(images.len());
    }
    Ok(all_built)
}

/// The first test of each module, then the second ones, and so on. This mixes heavy systems with light ones.
fn interleaved<'a>(tests: &[&'a Test]) -> Vec<&'a Test> {
    let mut seen: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for &test in tests {
        // Modules below those of a program's `live` count as their parent.
        let end = test.name.match_indices("::").take(3).last();
        let module = &test.name[..end.map_or(0, |(at, _)| at)];
        let rank = seen.entry((&test.package, module)).or_default();
        ranked.push((*rank, test));
        *rank += 1;
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, test)| test).collect()
}

/// Calls `work` for each item, in their order, on that many threads.
fn each<T: Sync>(
    items: &[T],
    workers: usize,
    work: impl Fn(&T) -> Result<()> + Sync,
) -> Result<()> {
    let next = AtomicUsize::new(0);
    let worker = || {
        std::iter::from_fn(|| items.get(next.fetch_add(1, Ordering::Relaxed))).try_for_each(&work)
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..workers).map(|_| scope.spawn(worker)).collect();
        threads.into_iter().try_for_each(joined)
    })
}

fn joined<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
