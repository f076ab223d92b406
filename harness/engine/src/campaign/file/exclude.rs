//! `exclude` in a campaign's file: the combinations of the matrix that are left out.
//!
//! An entry is written like a block of the matrix, so it stands for several patterns. A pattern has one value for
//! each of some options, and matches the combinations that have all these values.

use std::collections::{BTreeMap, BTreeSet};

use harness_config::yaml::YamlError;

use super::{AxisValues, CampaignFile, Combination, text_bytes};

/// The limit on the patterns of all entries together.
const MAX_PATTERNS: usize = 10_000;

impl CampaignFile {
    /// Refuses an entry that matches nothing, because it is probably mistyped.
    pub(super) fn without_excluded<'a>(
        &self,
        all: Vec<Combination<'a>>,
    ) -> Result<Vec<Combination<'a>>, YamlError> {
        let entries = self.patterns_by_entry()?;
        let index = ValueIndex::new(&all, entries.iter().flatten());
        let mut is_excluded = vec![false; all.len()];
        for (number, patterns) in entries.iter().enumerate() {
            if !index.mark_matches(patterns, &mut is_excluded) {
                return Err(self.error(
                    &["exclude".into(), number.into()],
                    "matches no combination; write the values as the matrix does, or remove it",
                ));
            }
        }
        let kept: Vec<_> = all
            .into_iter()
            .zip(is_excluded)
            .filter_map(|(combination, is_excluded)| (!is_excluded).then_some(combination))
            .collect();
        if kept.is_empty() {
            return Err(self.error(&["exclude".into()], "leaves nothing to run; exclude less"));
        }
        Ok(kept)
    }

    fn patterns_by_entry(&self) -> Result<Vec<Vec<AxisValues<'_>>>, YamlError> {
        let mut all = Vec::new();
        let (mut count, mut bytes) = (0, 0);
        for (number, entry) in self.raw.exclude.iter().enumerate() {
            let field = ["exclude".into(), number.into()];
            let patterns = self.expand(vec![AxisValues::new()], entry.iter().collect(), &field)?;
            count += patterns.len();
            bytes += text_bytes(&patterns);
            self.limit_text(bytes, &field)?;
            if count > MAX_PATTERNS {
                let problem = format!(
                    "exclude names at most {MAX_PATTERNS} combinations; leave options out of its entries, so that each matches more"
                );
                return Err(self.error(&field, problem));
            }
            all.push(patterns);
        }
        Ok(all)
    }
}

/// Finds combinations by their values. At the limits, comparing each pattern with each combination would be too slow.
struct ValueIndex<'a> {
    /// For an option and a value, the indices of the combinations that have that value. `None` is the default value.
    having: BTreeMap<(&'a str, Option<&'a str>), BTreeSet<usize>>,
    /// The indices of all combinations, which a pattern without options matches.
    everything: BTreeSet<usize>,
}

impl<'a> ValueIndex<'a> {
    /// Indexes the options that the patterns name.
    fn new(all: &'a [Combination<'_>], patterns: impl Iterator<Item = &'a AxisValues<'a>>) -> Self {
        let mut having: BTreeMap<_, BTreeSet<usize>> = BTreeMap::new();
        for (name, value) in patterns.flatten() {
            having.entry((*name, value.text.as_deref())).or_default();
        }
        let names: BTreeSet<&str> = having.keys().map(|(name, _)| *name).collect();
        for (at, combination) in all.iter().enumerate() {
            for name in &names {
                let value = combination.values.get(*name);
                let text = value.and_then(|value| value.text.as_deref());
                having.entry((*name, text)).or_default().insert(at);
            }
        }
        Self {
            having,
            everything: (0..all.len()).collect(),
        }
    }

    /// Marks the combinations that one of these patterns matches, and returns whether there are any.
    fn mark_matches(&self, patterns: &'a [AxisValues<'a>], is_excluded: &mut [bool]) -> bool {
        let mut has_matched = false;
        for pattern in patterns {
            let sets: Vec<&BTreeSet<usize>> = pattern
                .iter()
                .map(|(name, value)| &self.having[&(*name, value.text.as_deref())])
                .collect();
            // A match is in every set, so the smallest set has all candidates.
            let smallest = sets.iter().copied().min_by_key(|set| set.len());
            for at in smallest.unwrap_or(&self.everything) {
                let would_change_nothing = has_matched && is_excluded[*at];
                if !would_change_nothing && sets.iter().all(|set| set.contains(at)) {
                    has_matched = true;
                    is_excluded[*at] = true;
                }
            }
        }
        has_matched
    }
}
