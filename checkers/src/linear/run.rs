//! One pass of the [search](super::search): the frontier, step by step.

use harness_core::verdict::{Budget, Exhausted};

use super::{
    configs::{ConfigSet, FastMap, SearchConfig, Uses},
    problem::{KeyProblem, SearchEntry, SearchOutcome, SearchStats, SearchStep, Stuck},
    spec::SequentialSpec,
};

/// In a pass with a beam, one completion may explore this many times the beam.
const BEAM_EXPLORES: usize = 32;
/// Explored configurations between two budget checks.
const SPEND_EVERY: u64 = 1_024;
/// States that may be remembered beyond four times those of the frontier.
const STATES_SLACK: usize = 4_096;
/// Possible states that are shown.
const STATES_SHOWN: usize = 5;
/// The longest trail that is recorded for a witness, in operations taken by all configurations together.
const TRAIL_LIMIT: usize = 8_000_000;

pub(super) struct SearchPass<'a, S: SequentialSpec, const W: usize> {
    problem: &'a KeyProblem<S>,
    budget: &'a dyn Budget,
    beam: Option<usize>,
    /// Whether the beam dropped configurations, which makes a failure inconclusive.
    pub dropped: bool,
    figures: SearchStats,
    states: Vec<S::State>,
    state_ids: FastMap<S::State, u32>,
    remembered: FastMap<(u32, u32), Option<u32>>,
    heap_bytes: usize,
    uses: Uses,
    frontier: ConfigSet<W>,
    next: ConfigSet<W>,
    seen: ConfigSet<W>,
    /// In-flight entries that may change the state.
    open_writes: Vec<u32>,
    open_reads: Vec<u32>,
    /// Pending classes and how many of each.
    pending: Vec<(u32, u32)>,
    /// Back pointers: the previous trail index, and the linearized entry or (with `PENDING_BIT`) pending
    /// class.
    trail: Option<Vec<(u32, u32)>>,
}

const PENDING_BIT: u32 = 1 << 31;
const NO_TRAIL: u32 = u32::MAX;

impl<'a, S: SequentialSpec, const W: usize> SearchPass<'a, S, W> {
    pub fn new(
        problem: &'a KeyProblem<S>,
        budget: &'a dyn Budget,
        beam: Option<usize>,
        record: bool,
    ) -> Self {
        let initial = problem.spec.initial();
        let mut run = Self {
            problem,
            budget,
            beam,
            dropped: false,
            figures: SearchStats::default(),
            heap_bytes: 0,
            states: Vec::new(),
            state_ids: FastMap::default(),
            remembered: FastMap::default(),
            uses: Uses::new(),
            frontier: ConfigSet::default(),
            next: ConfigSet::default(),
            seen: ConfigSet::default(),
            open_writes: Vec::new(),
            open_reads: Vec::new(),
            pending: Vec::new(),
            trail: record.then(Vec::new),
        };
        let state = run.intern(initial);
        run.frontier.insert(
            SearchConfig {
                state,
                uses: 0,
                mask: [0; W],
            },
            NO_TRAIL,
            &run.uses,
        );
        run
    }

    pub fn add_to(&self, figures: &mut SearchStats) {
        figures.steps += self.figures.steps;
        figures.explored += self.figures.explored;
        figures.frontier_max = figures.frontier_max.max(self.figures.frontier_max);
        figures.bytes_max = figures.bytes_max.max(self.figures.bytes_max);
    }

    /// Processes the first `until` steps.
    pub fn run(&mut self, until: usize) -> SearchOutcome {
        let mut placed = 0;
        for (number, step) in self.problem.steps[..until].iter().enumerate() {
            self.figures.steps += 1;
            match *step {
                SearchStep::Call(entry) => self.call(entry),
                SearchStep::Pending(entry) => {
                    let class = self.problem.entries[entry as usize].class;
                    match self.pending.iter_mut().find(|known| known.0 == class) {
                        Some(known) => known.1 += 1,
                        None => self.pending.push((class, 1)),
                    }
                }
                SearchStep::Return(entry) => {
                    if let Err(limit) = self.complete(entry) {
                        return SearchOutcome::Exhausted { limit, placed };
                    }
                    if self.next.is_empty() {
                        return SearchOutcome::Stuck(self.stuck(number));
                    }
                    std::mem::swap(&mut self.frontier, &mut self.next);
                    placed += 1;
                    if let Err(limit) = self.prune() {
                        return SearchOutcome::Exhausted { limit, placed };
                    }
                }
            }
        }
        SearchOutcome::Linearizable
    }

    fn call(&mut self, entry: u32) {
        let SearchEntry { class, slot, .. } = self.problem.entries[entry as usize];
        let op = &self.problem.classes[class as usize];
        if !self.problem.spec.is_read(op) {
            self.open_writes.push(entry);
            return;
        }
        self.open_reads.push(entry);
        let (problem, states, trail) = (self.problem, &self.states, &mut self.trail);
        self.frontier.each_mut(|config, trail_index| {
            if problem
                .spec
                .step(&states[config.state as usize], op)
                .is_some()
            {
                config.set(slot);
                *trail_index = extend(trail, *trail_index, entry);
            }
        });
    }

    /// Extends each frontier configuration until `target` is linearized. The results go to `next`.
    fn complete(&mut self, target: u32) -> Result<(), Exhausted> {
        let slot = self.problem.entries[target as usize].slot;
        self.next.clear();
        let mut missing = Vec::new();
        for (config, trail_index) in self.frontier.iter() {
            if config.has(slot) {
                let mut done = config;
                done.clear(slot);
                self.next.insert(done, trail_index, &self.uses);
            } else {
                missing.push((config, trail_index));
            }
        }
        if !missing.is_empty() {
            self.explore(target, &missing)?;
        }
        self.open_writes.retain(|open| *open != target);
        self.open_reads.retain(|open| *open != target);
        Ok(())
    }

    /// Searches breadth first by the number of pending operations used, so dominating configurations come
    /// first.
    fn explore(
        &mut self,
        target: u32,
        missing: &[(SearchConfig<W>, u32)],
    ) -> Result<(), Exhausted> {
        let SearchEntry {
            class: target_class,
            slot,
            ..
        } = self.problem.entries[target as usize];
        self.seen.clear();
        let mut layer: Vec<(u32, bool)> = Vec::new();
        let mut later: Vec<(u32, bool)> = Vec::new();
        for (config, trail_index) in missing {
            let number = self.seen.inserted() as u32;
            if self.seen.insert(*config, *trail_index, &self.uses) {
                layer.push((number, false));
            }
        }
        let explore_limit = self.beam.map(|beam| beam * BEAM_EXPLORES);
        loop {
            let Some((number, fresh)) = layer.pop() else {
                if later.is_empty() {
                    return Ok(());
                }
                std::mem::swap(&mut layer, &mut later);
                continue;
            };
            if !self.seen.is_alive(number as usize) {
                continue;
            }
            if explore_limit.is_some_and(|limit| self.seen.inserted() > limit) {
                self.dropped = true;
                return Ok(());
            }
            self.figures.explored += 1;
            if self.figures.explored.is_multiple_of(SPEND_EVERY) {
                self.spend()?;
            }
            let (config, trail_index) = self.seen.get(number as usize);
            let blind = |class: u32| {
                self.problem
                    .spec
                    .is_blind(&self.problem.classes[class as usize])
            };
            if !(fresh && blind(target_class))
                && let Some(state) = self.step(config.state, target_class)
            {
                let trail_index = extend(&mut self.trail, trail_index, target);
                let (mut done, trail_index, _) = self.take_reads(
                    SearchConfig { state, ..config },
                    trail_index,
                    config.state != state,
                );
                done.clear(slot);
                self.next.insert(done, trail_index, &self.uses);
            }
            for index in 0..self.open_writes.len() {
                let entry = self.open_writes[index];
                let SearchEntry {
                    class, slot: bit, ..
                } = self.problem.entries[entry as usize];
                let useless = fresh
                    && self
                        .problem
                        .spec
                        .is_blind(&self.problem.classes[class as usize]);
                if entry == target || config.has(bit) || useless {
                    continue;
                }
                let Some(state) = self.step(config.state, class) else {
                    continue;
                };
                let mut taken = SearchConfig { state, ..config };
                taken.set(bit);
                let trail_index = extend(&mut self.trail, trail_index, entry);
                self.reach(
                    taken,
                    trail_index,
                    (target, slot),
                    config.state != state,
                    false,
                    &mut layer,
                );
            }
            for index in 0..self.pending.len() {
                let (class, number) = self.pending[index];
                let useless = fresh
                    && self
                        .problem
                        .spec
                        .is_blind(&self.problem.classes[class as usize]);
                if useless || self.uses.of(config.uses, class) >= number {
                    continue;
                }
                let Some(state) = self
                    .step(config.state, class)
                    .filter(|state| *state != config.state)
                else {
                    continue;
                };
                let uses = self.uses.plus(config.uses, class);
                let trail_index = extend(&mut self.trail, trail_index, class | PENDING_BIT);
                self.reach(
                    SearchConfig {
                        state,
                        uses,
                        ..config
                    },
                    trail_index,
                    (target, slot),
                    true,
                    true,
                    &mut later,
                );
            }
        }
    }

    /// Linearizes matching reads. The configuration goes to `next` if the target was one of them, else to
    /// `into`.
    fn reach(
        &mut self,
        config: SearchConfig<W>,
        trail_index: u32,
        (_, target_slot): (u32, usize),
        changed: bool,
        pending: bool,
        into: &mut Vec<(u32, bool)>,
    ) {
        let (mut config, trail_index, took) = self.take_reads(config, trail_index, changed);
        if config.has(target_slot) {
            config.clear(target_slot);
            self.next.insert(config, trail_index, &self.uses);
            return;
        }
        let number = self.seen.inserted() as u32;
        if self.seen.insert(config, trail_index, &self.uses) {
            into.push((number, pending && !took));
        }
    }

    fn take_reads(
        &mut self,
        mut config: SearchConfig<W>,
        mut trail_index: u32,
        changed: bool,
    ) -> (SearchConfig<W>, u32, bool) {
        let mut took = false;
        if changed {
            for entry in &self.open_reads {
                let SearchEntry { class, slot, .. } = self.problem.entries[*entry as usize];
                let op = &self.problem.classes[class as usize];
                if !config.has(slot)
                    && self
                        .problem
                        .spec
                        .step(&self.states[config.state as usize], op)
                        .is_some()
                {
                    config.set(slot);
                    trail_index = extend(&mut self.trail, trail_index, *entry);
                    took = true;
                }
            }
        }
        (config, trail_index, took)
    }

    fn step(&mut self, state: u32, class: u32) -> Option<u32> {
        if S::REMEMBER_STEPS
            && let Some(known) = self.remembered.get(&(state, class))
        {
            return *known;
        }
        let after = self
            .problem
            .spec
            .step(
                &self.states[state as usize],
                &self.problem.classes[class as usize],
            )
            .map(|after| self.intern(after));
        if S::REMEMBER_STEPS {
            self.remembered.insert((state, class), after);
        }
        after
    }

    fn intern(&mut self, state: S::State) -> u32 {
        if let Some(known) = self.state_ids.get(&state) {
            return *known;
        }
        let id = u32::try_from(self.states.len()).unwrap_or(u32::MAX);
        self.heap_bytes += self.problem.spec.heap_bytes(&state);
        self.states.push(state.clone());
        self.state_ids.insert(state, id);
        id
    }

    /// Truncates the frontier to the beam and frees unreferenced states and use counts.
    fn prune(&mut self) -> Result<(), Exhausted> {
        self.figures.frontier_max = self.figures.frontier_max.max(self.frontier.len());
        if let Some(beam) = self.beam
            && self.frontier.len() > beam
        {
            self.dropped = true;
            let uses = &self.uses;
            self.frontier
                .truncate_by(beam, uses, |config| uses.total(config.uses));
        }
        let live = self.frontier.len();
        let quiet = self.open_writes.is_empty() && self.open_reads.is_empty();
        let slack = if quiet {
            STATES_SLACK / 16
        } else {
            STATES_SLACK
        };
        if self.states.len() > 4 * live + slack {
            self.forget_states();
        }
        if self.uses.len() > 4 * live + STATES_SLACK {
            let mut kept = Vec::new();
            self.frontier.each_mut(|config, _| kept.push(config.uses));
            self.uses.keep(kept.iter_mut());
            let mut renumbered = kept.into_iter();
            self.frontier
                .each_mut(|config, _| config.uses = renumbered.next().unwrap_or(0));
        }
        if self.figures.steps.is_multiple_of(SPEND_EVERY) {
            self.spend()?;
        }
        Ok(())
    }

    fn forget_states(&mut self) {
        let old = std::mem::take(&mut self.states);
        self.state_ids.clear();
        self.remembered.clear();
        self.heap_bytes = 0;
        let mut numbers: FastMap<u32, u32> = FastMap::default();
        let mut frontier = std::mem::take(&mut self.frontier);
        frontier.each_mut(|config, _| {
            let state = config.state;
            config.state = *numbers
                .entry(state)
                .or_insert_with(|| self.intern(old[state as usize].clone()));
        });
        self.frontier = frontier;
    }

    fn spend(&mut self) -> Result<(), Exhausted> {
        // A state is held in a list and in a table; steps remembered take about 32 bytes each.
        let bytes = self.states.len() * (2 * size_of::<S::State>() + 16)
            + 2 * self.heap_bytes
            + self.remembered.len() * 32
            + self.uses.bytes()
            + self.frontier.bytes()
            + self.next.bytes()
            + self.seen.bytes()
            + self.trail.as_ref().map_or(0, |trail| trail.capacity() * 8);
        self.figures.bytes_max = self.figures.bytes_max.max(bytes as u64);
        self.budget.spend(bytes as u64)
    }

    fn stuck(&self, step: usize) -> Stuck {
        let mut states: Vec<String> = Vec::new();
        let mut longest: Vec<u32> = Vec::new();
        for (config, trail_index) in self.frontier.iter() {
            let shown = self.problem.spec.show(&self.states[config.state as usize]);
            if states.len() < STATES_SHOWN && !states.contains(&shown) {
                states.push(shown);
            }
            if longest.is_empty() {
                longest = self.order(trail_index);
            }
        }
        Stuck {
            step,
            states,
            order: longest,
            because: None,
        }
    }

    fn order(&self, mut trail_index: u32) -> Vec<u32> {
        let mut order = Vec::new();
        let Some(trail) = &self.trail else {
            return order;
        };
        while let Some((before, taken)) = trail.get(trail_index as usize) {
            if taken & PENDING_BIT == 0 {
                order.push(*taken);
            } else {
                // Any pending operation of that class will do: the first one stands for it.
                let class = taken & !PENDING_BIT;
                let entry = self.problem.steps.iter().find_map(|step| match *step {
                    SearchStep::Pending(entry)
                        if self.problem.entries[entry as usize].class == class =>
                    {
                        Some(entry)
                    }
                    _ => None,
                });
                order.extend(entry);
            }
            trail_index = *before;
        }
        order.reverse();
        order
    }
}

fn extend(trail: &mut Option<Vec<(u32, u32)>>, trail_index: u32, taken: u32) -> u32 {
    let Some(trail) = trail else { return NO_TRAIL };
    if trail.len() >= TRAIL_LIMIT {
        return trail_index;
    }
    trail.push((trail_index, taken));
    u32::try_from(trail.len() - 1).unwrap_or(NO_TRAIL)
}
