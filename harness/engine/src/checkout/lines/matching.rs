//! Finds the lines that two versions of a file share. The result depends on the two texts alone, never on a clock.
//!
//! The library's time can grow with the square of the number of lines. So a long file is first cut at lines that each
//! version has exactly once, as in patience diff, and the library gets the pieces.

use std::{collections::HashMap, hash::Hash, ops::Range};

use similar::{Algorithm, DiffTag, capture_diff_slices};

/// The most lines of both versions together that the library gets at once. A longer piece that has no line to be cut
/// at counts as changed, from its first difference to its last.
const MAX_PIECE_LINES: usize = 10_000;

/// The index of a line in the change, and on the base.
type LinePair = (usize, usize);

/// The lines that both versions of a file have, as pairs of indices that ascend in both.
pub(super) fn unchanged_lines<Line: Ord + Hash>(base: &[Line], change: &[Line]) -> Vec<LinePair> {
    let cuts = match base.len() + change.len() <= MAX_PIECE_LINES {
        true => Vec::new(),
        false => longest_ascending(&unique_lines(base, change)),
    };
    let mut unchanged = Vec::new();
    let mut add_piece = |of_change: Range<usize>, of_base: Range<usize>| {
        let pairs = of_piece(&base[of_base.clone()], &change[of_change.clone()]);
        for (on_change, on_base) in pairs {
            unchanged.push((of_change.start + on_change, of_base.start + on_base));
        }
    };
    // Each piece but the last ends with the line at which it was cut.
    let mut start = (0, 0);
    for (on_change, on_base) in cuts {
        add_piece(start.0..on_change + 1, start.1..on_base + 1);
        start = (on_change + 1, on_base + 1);
    }
    add_piece(start.0..change.len(), start.1..base.len());
    unchanged
}

fn of_piece<Line: Ord + Hash>(base: &[Line], change: &[Line]) -> Vec<LinePair> {
    if base.len() + change.len() > MAX_PIECE_LINES {
        return common_ends(base, change);
    }
    let mut unchanged = Vec::new();
    // The library's own indices can be wrong on the side on which a step is empty, so only its lengths are used.
    let (mut on_change, mut on_base) = (0, 0);
    for step in capture_diff_slices(Algorithm::Patience, base, change) {
        let (tag, old, new) = step.as_tag_tuple();
        if tag == DiffTag::Equal {
            unchanged.extend((on_change..on_change + new.len()).zip(on_base..));
        }
        on_change += new.len();
        on_base += old.len();
    }
    unchanged
}

/// The lines before the first difference, and those after the last.
fn common_ends<Line: Eq>(base: &[Line], change: &[Line]) -> Vec<LinePair> {
    let is_equal = |(old, new): &(&Line, &Line)| old == new;
    let leading = base.iter().zip(change).take_while(is_equal).count();
    let from_ends = base[leading..]
        .iter()
        .rev()
        .zip(change[leading..].iter().rev());
    let trailing = from_ends.take_while(is_equal).count();
    let last = (change.len() - trailing..change.len()).zip(base.len() - trailing..);
    (0..leading).zip(0..).chain(last).collect()
}

/// The lines that each version has exactly once, in the order of the change.
fn unique_lines<Line: Eq + Hash>(base: &[Line], change: &[Line]) -> Vec<LinePair> {
    let (of_base, of_change) = (only_indices(base), only_indices(change));
    change
        .iter()
        .filter_map(|line| Some((of_change[line]?, (*of_base.get(line)?)?)))
        .collect()
}

/// The index of each line, or `None` for one that is repeated.
fn only_indices<Line: Eq + Hash>(lines: &[Line]) -> HashMap<&Line, Option<usize>> {
    let mut indices = HashMap::new();
    for (index, line) in lines.iter().enumerate() {
        indices
            .entry(line)
            .and_modify(|only| *only = None)
            .or_insert(Some(index));
    }
    indices
}

/// The most pairs that ascend on the base too. The others are lines that were moved.
fn longest_ascending(pairs: &[LinePair]) -> Vec<LinePair> {
    // For each length, the pair that ends a sequence of that length earliest on the base.
    let mut ends: Vec<usize> = Vec::new();
    let mut previous = Vec::with_capacity(pairs.len());
    for (index, (_, on_base)) in pairs.iter().enumerate() {
        let shorter = ends.partition_point(|end| pairs[*end].1 < *on_base);
        previous.push(ends[..shorter].last().copied());
        match ends.get_mut(shorter) {
            Some(end) => *end = index,
            None => ends.push(index),
        }
    }
    let backwards = std::iter::successors(ends.last().copied(), |index| previous[*index]);
    let mut longest = Vec::from_iter(backwards.map(|index| pairs[index]));
    longest.reverse();
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn count_unchanged(base: &[usize], change: &[usize]) -> usize {
        let pairs = unchanged_lines(base, change);
        assert!(pairs.iter().all(|(new, old)| change[*new] == base[*old]));
        assert!(pairs.is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1));
        pairs.len()
    }

    #[test]
    fn the_count_is_exact_however_long_the_file_is() {
        for length in [3000, 60_000] {
            // Every third line is the same, as closing brackets are.
            let base = Vec::from_iter((0..length).map(|at| if at % 3 == 0 { 0 } else { at }));
            let mut change = base.clone();
            for at in (1..length).step_by(3) {
                change[at] += length;
            }
            assert_eq!(count_unchanged(&base, &change), length - length / 3);
        }
    }

    #[test]
    fn a_block_that_was_moved_through_a_long_file_is_its_only_change() {
        let base = Vec::from_iter(0..MAX_PIECE_LINES);
        let mut change = base.clone();
        change.rotate_left(100);
        assert_eq!(count_unchanged(&base, &change), base.len() - 100);
    }

    #[test]
    fn a_long_table_without_a_unique_line_is_changed_between_its_outermost_differences() {
        let base = vec![0; MAX_PIECE_LINES];
        let mut change = base.clone();
        (change[10], change[29]) = (1, 1);
        assert_eq!(count_unchanged(&base, &change), base.len() - 20);
        assert_eq!(count_unchanged(&base, &base[1..].repeat(2)), base.len());
    }
}
