//! Chooses how many runs a pool makes at once, by the measured load of this machine.
//!
//! A run mostly waits for the product's timers, so one lab leaves a processor idle. Too many labs make the daemons wait
//! for a processor, and then their short timers fire for no reason. So the pool adds a lab while processors are idle, and
//! withholds one while threads queue. No run is ever ended for that.
//!
//! Source: proc_stat(5). The numbers cover the whole machine, so the pool also yields to other programs. It does not
//! yield to those under `nice`: they leave no idle time, and the pool would never take back a lab that it has withheld.

use std::{
    fs,
    ops::RangeInclusive,
    time::{Duration, Instant},
};

use rustix::process::getpriority_process;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// One decision is made from this many samples. Five seconds outlast the burst of work with which a run begins.
const SAMPLES_PER_DECISION: usize = 50;
/// A lab is added if the processors were idle for more than this share of the time.
const IDLE_TO_ADD: f64 = 0.15;
/// A lab is withheld if on average more threads than this were ready to run, for each processor. A thread then waits for
/// a few time slices, some ten milliseconds, which is still far below the product's timers.
const READY_TO_WITHHOLD: f64 = 3.0;
/// A program under `nice` keeps its share if it is in another session or cgroup. With more ready threads, it is not yielding.
const READY_BESIDE_NICE_MAX: f64 = READY_TO_WITHHOLD + 2.0;
/// A lab is added only while this much memory is available, which is several times what five nodes take.
const FREE_TO_ADD_BYTES: u64 = 2 << 30;
/// The positions of `idle` and `iowait` among the times of the line `cpu`.
const IDLE_TIMES: [usize; 2] = [3, 4];
const NICE_TIME: usize = 1;
/// The times after these are those of guests, which the first ones include.
const COUNTED_TIMES: usize = 8;

/// The kernel's counters at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LoadSample {
    pub processors: usize,
    /// The time that the pool could have had.
    idle_ticks: u64,
    all_ticks: u64,
    /// The threads that run or wait for a processor, without the one that asks.
    ready_threads: u64,
}

impl LoadSample {
    pub(super) fn read() -> Option<Self> {
        let is_nice = getpriority_process(None).ok()? > 0;
        Self::parse(&fs::read_to_string("/proc/stat").ok()?, is_nice)
    }

    /// `is_nice` says that the pool itself runs under `nice`.
    fn parse(stat: &str, is_nice: bool) -> Option<Self> {
        let numbers_after = |name: &str| -> Option<Vec<u64>> {
            let rest = stat.lines().find_map(|line| line.strip_prefix(name))?;
            let words = rest.split_whitespace();
            words.map(|word| word.parse().ok()).collect()
        };
        let all_times = numbers_after("cpu ")?;
        let times = all_times.get(..COUNTED_TIMES)?;
        let lines_of_times = stat.lines().filter(|line| line.starts_with("cpu"));
        let idle_ticks: u64 = IDLE_TIMES.iter().map(|position| times[*position]).sum();
        let yielding_ticks = if is_nice { 0 } else { times[NICE_TIME] };
        Some(Self {
            // One of the lines is the sum.
            processors: lines_of_times.count() - 1,
            idle_ticks: idle_ticks + yielding_ticks,
            all_ticks: times.iter().sum(),
            ready_threads: numbers_after("procs_running ")?.first()?.saturating_sub(1),
        })
    }
}

/// The number of runs that a pool may have at once.
#[derive(Debug)]
pub(super) struct JobLimit {
    jobs: usize,
    /// It has only one value if the user has chosen the number.
    range: RangeInclusive<usize>,
    /// The highest value that `jobs` has had.
    peak: usize,
    /// The samples since the last decision.
    samples: Vec<LoadSample>,
    sampled: Instant,
}

impl JobLimit {
    pub(super) fn new(jobs: usize, range: RangeInclusive<usize>) -> Self {
        Self {
            jobs,
            range,
            peak: jobs,
            samples: Vec::new(),
            sampled: Instant::now(),
        }
    }

    pub(super) fn jobs(&self) -> usize {
        self.jobs
    }

    pub(super) fn peak(&self) -> usize {
        self.peak
    }

    /// Measures the load if that is due, while `running` runs go on. Call it several times a second.
    pub(super) fn follow_load(&mut self, running: usize) {
        if self.range.start() < self.range.end() && self.sampled.elapsed() >= SAMPLE_INTERVAL {
            self.sampled = Instant::now();
            if let Some(sample) = LoadSample::read() {
                self.add(sample, running, || {
                    harness_lab::memory_bytes("MemAvailable")
                });
            }
        }
    }

    fn add(&mut self, sample: LoadSample, running: usize, free_bytes: impl Fn() -> Option<u64>) {
        self.samples.push(sample);
        if self.samples.len() < SAMPLES_PER_DECISION {
            return;
        }
        let samples = std::mem::take(&mut self.samples);
        let idle_ticks = sample.idle_ticks.saturating_sub(samples[0].idle_ticks);
        let all_ticks = sample.all_ticks.saturating_sub(samples[0].all_ticks);
        let idle_share = idle_ticks as f64 / all_ticks.max(1) as f64;
        let ready: u64 = samples.iter().map(|sample| sample.ready_threads).sum();
        let ready_each = ready as f64 / (samples.len() * sample.processors.max(1)) as f64;
        let mut wanted = self.jobs;
        if idle_share > IDLE_TO_ADD && ready_each <= READY_BESIDE_NICE_MAX {
            let has_memory = free_bytes().is_some_and(|bytes| bytes >= FREE_TO_ADD_BYTES);
            if running >= self.jobs && has_memory {
                wanted += 1;
            }
        } else if ready_each > READY_TO_WITHHOLD {
            // While more runs go on than the limit allows, the last decision has not taken effect yet.
            if running <= self.jobs {
                wanted -= 1;
            }
        }
        self.jobs = wanted.clamp(*self.range.start(), *self.range.end());
        self.peak = self.peak.max(self.jobs);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds the samples of one decision, on two processors.
    fn decide(
        limit: &mut JobLimit,
        idle_percent: u64,
        ready_threads: u64,
        running: usize,
    ) -> usize {
        for number in 0..SAMPLES_PER_DECISION as u64 {
            let sample = LoadSample {
                processors: 2,
                idle_ticks: number * idle_percent,
                all_ticks: number * 100,
                ready_threads,
            };
            limit.add(sample, running, || Some(FREE_TO_ADD_BYTES));
        }
        limit.jobs()
    }

    #[test]
    fn a_lab_is_added_while_processors_are_idle_and_withheld_while_threads_queue() {
        for (idle_percent, ready_threads, running, expected) in [
            (40, 1, 5, 6),
            // The pool has not used the labs that it may have.
            (40, 1, 4, 5),
            (5, 4, 5, 5),
            (0, 20, 5, 4),
            // The time under `nice` is not to be had.
            (40, 20, 5, 4),
            // A lab is being withheld already.
            (0, 20, 6, 5),
        ] {
            let jobs = decide(
                &mut JobLimit::new(5, 2..=16),
                idle_percent,
                ready_threads,
                running,
            );
            assert_eq!(
                jobs, expected,
                "{idle_percent} % idle, {ready_threads} ready, {running} running"
            );
        }
    }

    #[test]
    fn the_number_stays_within_its_range_and_a_chosen_number_never_changes() {
        for (range, most, fewest) in [(2..=7, 7, 2), (5..=5, 5, 5)] {
            let mut limit = JobLimit::new(5, range);
            for (idle_percent, ready_threads, expected) in [(90, 0, most), (0, 50, fewest)] {
                for _ in 0..10 {
                    let running = limit.jobs();
                    decide(&mut limit, idle_percent, ready_threads, running);
                }
                assert_eq!((limit.jobs(), limit.peak()), (expected, most));
            }
        }
    }

    #[test]
    fn no_lab_is_added_without_free_memory() {
        let mut limit = JobLimit::new(5, 2..=16);
        for ticks in 0..SAMPLES_PER_DECISION as u64 {
            let idle = LoadSample {
                processors: 2,
                idle_ticks: ticks,
                all_ticks: ticks,
                ready_threads: 0,
            };
            limit.add(idle, 5, || Some(FREE_TO_ADD_BYTES - 1));
        }
        assert!(limit.samples.is_empty());
        assert_eq!(limit.jobs(), 5);
    }

    #[test]
    fn the_kernels_counters_are_read() {
        let stat = "cpu  1 2 3 40 5 6 7 8 900 0\ncpu0 1\ncpu1 1\nintr 5 6\nprocs_running 4\n";
        let expected = LoadSample {
            processors: 2,
            idle_ticks: 45,
            all_ticks: 72,
            ready_threads: 3,
        };
        assert_eq!(LoadSample::parse(stat, true), Some(expected));
        assert_eq!(LoadSample::parse(stat, false).unwrap().idle_ticks, 47);
        assert_eq!(
            LoadSample::parse("cpu  1 2 3\nprocs_running 4\n", true),
            None
        );
        assert!(LoadSample::read().is_some());
    }
}
