//! Runs the real scheduler and the real decision on simulated tries. The table of `harness/manual/evidence.md` comes from here.

use std::{collections::BTreeSet, fs, path::Path};

use harness_core::{campaign::comparison::Answer, seed::Seed};
use harness_run::shrink::search::Recurrence;
use rand::{Rng, seq::SliceRandom as _};

use super::{
    Case,
    schedule::{MAX_VARIANTS, Scheduler, Try},
    share::{Claim, SearchTime},
    tests::{case, ended, finding, label_of, trial},
};
use crate::{
    explore::finding::SearchFinding,
    paired::{PairedTries, Side},
};

const LABS: usize = 5;
const TRY_MS: u64 = 30_000;
const MINUTE_MS: u64 = 60_000;
const FOUND_MS: u64 = 2 * MINUTE_MS;
const SEARCHES: u64 = 100;

/// How often the trial with this label fails on this side.
type Rates<'a> = &'a dyn Fn(&str, Side) -> f64;

struct Simulation<'a> {
    findings: Vec<SearchFinding>,
    rates: Rates<'a>,
    is_touched: bool,
    time: SearchTime,
    overtime_ms: u64,
    /// All tries so far.
    tries: Vec<Try>,
}

impl<'a> Simulation<'a> {
    /// A search with a budget of ten minutes and the default overtime. A finding's id is the label of its first case.
    fn new(findings: Vec<SearchFinding>, rates: Rates<'a>) -> Self {
        Self {
            findings,
            rates,
            is_touched: false,
            time: SearchTime {
                labs: LABS,
                budget_ms: 10 * MINUTE_MS,
                spent_ms: FOUND_MS,
                usual_try_ms: TRY_MS,
                ..SearchTime::default()
            },
            overtime_ms: 5 * MINUTE_MS,
            tries: Vec::new(),
        }
    }

    /// All labs start together, and their tries end in any order. It stops at the first blame.
    fn run(mut self, seed: u64) -> Self {
        let mut rng = Seed(seed).stream("simulation").draw(0);
        let end_ms = self.time.budget_ms + self.overtime_ms;
        while self.time.spent_ms + TRY_MS <= end_ms && !self.is_blamed() {
            self.time.is_overtime = self.time.spent_ms >= self.time.budget_ms;
            let mut running = self.fill_labs();
            running.shuffle(&mut rng);
            for one in running {
                self.end(&one, &mut rng);
                self.tries.push(one);
            }
            self.time.spent_ms += TRY_MS;
        }
        self
    }

    fn fill_labs(&mut self) -> Vec<Try> {
        let mut running = Vec::new();
        while running.len() < LABS {
            let scheduler = Scheduler {
                running: &running,
                time: self.time,
                shards: 1,
                is_touched: &|_| self.is_touched,
                variant_of: &|case| {
                    let label = format!("{}/{}", label_of(&case.trial), case.variants_tried);
                    Some(trial(&label))
                },
            };
            match scheduler.start_next(&mut self.findings) {
                Some(next) => running.push(next),
                None => break,
            }
        }
        running
    }

    fn end(&mut self, one: &Try, rng: &mut impl Rng) {
        let label = label_of(&one.trial);
        let side = one.turn.map_or(Side::Change, Side::of_turn);
        let has_failed = rng.random_bool((self.rates)(label, side));
        let is_own = |finding: &&mut SearchFinding| label.starts_with(&finding.signature.id);
        let finding = self.findings.iter_mut().find(is_own).unwrap();
        let signature = finding.signature.clone();
        match one.turn {
            Some(turn) => {
                let ended = ended(has_failed.then_some(&signature));
                finding.record_turn(&one.trial, turn, &ended);
            }
            None if has_failed => {
                finding.add_cases(vec![Case::new(
                    one.trial.clone(),
                    signature,
                    BTreeSet::new(),
                )]);
            }
            None => {}
        }
        self.time.tries_ms += TRY_MS;
        if one.claim == Claim::Old {
            self.time.old_tries_ms += TRY_MS;
        }
    }

    fn is_blamed(&self) -> bool {
        self.findings.iter().any(SearchFinding::is_introduced)
    }

    fn answer(&self) -> Option<Answer> {
        Some(self.findings[0].comparison()?.answer)
    }
}

fn only_with_change(rate: f64) -> impl Fn(&str, Side) -> f64 {
    move |_, side| if side == Side::Change { rate } else { 0.0 }
}

fn new_finding() -> Vec<SearchFinding> {
    vec![finding("a", false)]
}

#[test]
fn a_failure_that_always_comes_gets_all_labs_and_is_decided_by_ten_tries() {
    let rates = only_with_change(1.0);
    let mut findings = vec![finding("b", true), finding("c", true)];
    findings.insert(0, finding("a", false));
    let rates = |label: &str, side| {
        if label == "a" {
            rates(label, side)
        } else {
            1.0
        }
    };
    let search = Simulation::new(findings, &rates).run(1);
    let comparison = search.findings[0].comparison().unwrap();
    assert_eq!(comparison.answer, Answer::Introduced);
    assert_eq!(search.time.spent_ms - FOUND_MS, 3 * TRY_MS);

    let mut tries = PairedTries::default();
    let level = search.findings[0].cases[0].level.unwrap();
    for turn in 0..10 {
        assert!(!tries.blames(Side::Change, level));
        let outcomes = [Recurrence::Missed, Recurrence::Reproduced];
        tries.record(turn, outcomes[turn % 2]);
    }
    assert!(tries.blames(Side::Change, level));
}

#[test]
fn old_failures_take_a_tenth_of_the_labs_unless_the_change_touches_them() {
    let old = || Vec::from_iter(('a'..='t').map(|id| finding(&id.to_string(), true)));
    let search = Simulation::new(old(), &|_, _| 0.0).run(1);
    let of_labs_ms = search.time.budget_ms * LABS as u64;
    assert!((of_labs_ms / 12..=of_labs_ms / 10).contains(&search.time.tries_ms));
    let untried = search
        .findings
        .iter()
        .filter(|one| one.comparison().is_none());
    assert!(untried.count() >= 10);

    let mut touched = Simulation::new(old(), &|_, _| 0.0);
    touched.is_touched = true;
    let tries_ms = touched.run(1).time.tries_ms;
    assert!((of_labs_ms / 4..=of_labs_ms / 3).contains(&tries_ms));
}

#[test]
fn an_old_defect_does_not_hide_a_new_cause_of_its_signature() {
    let mut known = finding("a", true);
    known.add_cases(vec![case("a, in a new way")]);
    let rates = |label: &str, side| f64::from(label == "a" || side == Side::Change);
    let search = Simulation::new(vec![known], &rates).run(1);
    assert_eq!(search.answer(), Some(Answer::Introduced));
    assert_eq!(label_of(&search.findings[0].trial), "a, in a new way");
}

#[test]
fn a_case_that_often_misses_gives_way_to_one_that_always_fails() {
    let rates = |label: &str, side| match (label, side) {
        (_, Side::Base) => 0.0,
        ("a", _) => 0.35,
        _ => 1.0,
    };
    let tries = (0..SEARCHES).map(|seed| {
        let mut short_and_whole = finding("a", false);
        short_and_whole.add_cases(vec![case("a, whole")]);
        let search = Simulation::new(vec![short_and_whole], &rates).run(seed);
        assert!(search.is_blamed(), "{seed}");
        search.tries.len() as u64
    });
    let mean = tries.sum::<u64>() / SEARCHES;
    assert!(mean <= 30, "{mean}");
}

#[test]
fn a_failure_that_does_not_recur_is_varied_and_the_variant_gets_fresh_tries() {
    let rates = |label: &str, side| f64::from(label == "a/7" && side == Side::Change);
    let search = Simulation::new(new_finding(), &rates).run(1);
    let comparison = search.findings[0].comparison().unwrap();
    assert_eq!(comparison.answer, Answer::Introduced);
    assert_eq!(label_of(&search.findings[0].trial), "a/7");
    let of_variant = search
        .tries
        .iter()
        .filter(|one| label_of(&one.trial) == "a/7");
    let on_change = of_variant.filter(|one| one.turn.map(Side::of_turn) != Some(Side::Base));
    assert_eq!(on_change.count(), comparison.change.tries + 1);

    let never = Simulation::new(new_finding(), &|_, _| 0.0).run(1);
    assert_eq!(never.answer(), Some(Answer::Undecided));
    assert_eq!(never.tries.len(), 4 + MAX_VARIANTS);
}

#[test]
fn overtime_decides_a_late_new_failure_and_is_not_for_old_ones() {
    let rates = only_with_change(1.0);
    let found_late = |is_known, overtime_ms| {
        let mut search = Simulation::new(vec![finding("a", is_known)], &rates);
        search.time.spent_ms = search.time.budget_ms;
        (search.overtime_ms, search.is_touched) = (overtime_ms, true);
        search.run(1)
    };
    assert!(found_late(false, 5 * MINUTE_MS).is_blamed());
    assert!(found_late(false, 0).tries.is_empty());
    assert!(found_late(true, 5 * MINUTE_MS).tries.is_empty());
}

/// Each search has eight races that both sides have, at the rates that deceive most, and varies them.
#[test]
fn a_harmless_change_is_blamed_in_at_most_one_of_a_hundred_searches() {
    let rates =
        |label: &str, _| [0.1, 0.2, 0.35, 0.5][label.bytes().map(usize::from).sum::<usize>() % 4];
    let races = || Vec::from_iter(('a'..='h').map(|id| finding(&id.to_string(), id > 'f')));
    let is_blamed = |seed: &u64| Simulation::new(races(), &rates).run(*seed).is_blamed();
    let blamed = (0..SEARCHES).filter(is_blamed).count() as u64;
    assert!(100 * blamed <= SEARCHES, "{blamed}");
}

/// Whether `scenario run --base` blames a change if the base and the change fail at these rates.
fn is_blamed_by_scenario(rates: [f64; 2], seed: u64) -> bool {
    let mut rng = Seed(seed).stream("simulation").draw(0);
    let mut tries = PairedTries::default();
    loop {
        let (answer, turn) = (tries.compare_scenario().answer, tries.next_turn(&[]));
        if answer != Answer::Undecided || turn >= tries.turns() {
            return answer == Answer::Introduced;
        }
        let has_failed = rng.random_bool(rates[turn % 2]);
        let outcomes = [Recurrence::Missed, Recurrence::Reproduced];
        tries.record(turn, outcomes[usize::from(has_failed)]);
    }
}

#[test]
fn a_scenario_seldom_blames_a_change_for_an_old_race() {
    for rate in [0.2, 0.3, 0.4, 0.5] {
        let blamed = (0..2000).filter(|seed| is_blamed_by_scenario([rate; 2], *seed));
        assert!(blamed.count() <= 20, "{rate}");
    }
}

fn row_of_power(percent: u32) -> String {
    let rate = f64::from(percent) / 100.0;
    let rates = only_with_change(rate);
    let power = |is_blamed: &dyn Fn(u64) -> bool| {
        100 * (0..SEARCHES).filter(|seed| is_blamed(*seed)).count() as u64 / SEARCHES
    };
    let new = power(&|seed| Simulation::new(new_finding(), &rates).run(seed).is_blamed());
    let known = power(&|seed| {
        let mut search = Simulation::new(vec![finding("a", true)], &rates);
        search.is_touched = true;
        search.run(seed).is_blamed()
    });
    let of_scenario = power(&|seed| is_blamed_by_scenario([0.0, rate], seed));
    format!("| {percent} % | {new} % | {known} % | {of_scenario} % |\n")
}

#[test]
fn the_manual_states_the_power_of_the_comparison() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manual/evidence.md");
    let table = String::from_iter([100, 50, 30, 20].map(row_of_power));
    assert!(
        fs::read_to_string(page).unwrap().contains(&table),
        "copy these rows into harness/manual/evidence.md:\n{table}"
    );
}
