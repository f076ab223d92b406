//! Data-parallel helpers. Their results do not depend on the number of threads.

use std::{
    collections::BTreeMap,
    num::NonZero,
    ops::Range,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
};

/// Pieces of work smaller than this are not worth a thread.
const WORTH_A_THREAD: u32 = 16_384;

/// Applies `work` to chunks of the range and returns the results in order.
pub(crate) fn pieces<T: Send>(
    threads: usize,
    range: Range<u32>,
    work: impl Fn(Range<u32>) -> T + Sync,
) -> Vec<T> {
    let size = range.end.saturating_sub(range.start);
    let threads = u32::try_from(threads)
        .unwrap_or(u32::MAX)
        .min(size / WORTH_A_THREAD);
    if threads < 2 {
        return vec![work(range)];
    }
    let each = size.div_ceil(threads);
    let ranges = (0..threads).map(|number| {
        let start = range.start + number * each;
        start.min(range.end)..start.saturating_add(each).min(range.end)
    });
    let work = &work;
    std::thread::scope(|scope| {
        let handles: Vec<_> = ranges
            .map(|range| scope.spawn(move || work(range)))
            .collect();
        handles
            .into_iter()
            .map(|handle| match handle.join() {
                Ok(made) => made,
                Err(panic) => std::panic::resume_unwind(panic),
            })
            .collect()
    })
}

/// Limits `threads` to the number that `items` can keep busy.
pub(crate) fn useful_threads(threads: usize, items: usize) -> usize {
    threads.min(items / WORTH_A_THREAD as usize)
}

/// Runs both closures, in parallel if `threads` allows.
pub(crate) fn both<A: Send, B>(
    threads: usize,
    beside: impl FnOnce() -> A + Send,
    here: impl FnOnce() -> B,
) -> (A, B) {
    if threads < 2 {
        return (beside(), here());
    }
    std::thread::scope(|scope| {
        let handle = scope.spawn(beside);
        let made = here();
        match handle.join() {
            Ok(other) => (other, made),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

/// Calls `work` with the offset and the contents of each chunk of the slice.
pub(crate) fn fill<T: Send>(
    threads: usize,
    slice: &mut [T],
    work: impl Fn(usize, &mut [T]) + Sync,
) {
    let threads = useful_threads(threads, slice.len());
    if threads < 2 {
        return work(0, slice);
    }
    let each = slice.len().div_ceil(threads);
    let work = &work;
    std::thread::scope(|scope| {
        for (number, piece) in slice.chunks_mut(each).enumerate() {
            scope.spawn(move || work(number * each, piece));
        }
    });
}

/// Maps `0..count` with `work` on all CPUs. Calls `after` with each result in order, as early as possible.
pub(crate) fn each<T: Send>(
    count: usize,
    work: impl Fn(usize) -> T + Sync,
    mut after: impl FnMut(&T),
) -> Vec<T> {
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    let next = &AtomicUsize::new(0);
    let work = &work;
    let (sender, results) = mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..threads.min(count) {
            let sender = sender.clone();
            scope.spawn(move || {
                let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
                for number in numbers.take_while(|number| *number < count) {
                    if sender.send((number, work(number))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        let (mut early, mut made) = (BTreeMap::new(), Vec::with_capacity(count));
        for (number, result) in results {
            early.insert(number, result);
            while let Some(result) = early.remove(&made.len()) {
                after(&result);
                made.push(result);
            }
        }
        made
    })
}

#[cfg(test)]
mod tests {
    use super::{each, fill, pieces};

    #[test]
    fn each_result_is_reported_once_and_in_order() {
        for count in [0, 1, 2, 1_000] {
            let mut reported = Vec::new();
            let made = each(count, |number| number * 2, |result| reported.push(*result));
            assert!(made.iter().copied().eq((0..count).map(|number| number * 2)));
            assert_eq!(reported, made);
        }
    }

    #[test]
    fn nothing_is_left_out_and_nothing_done_twice() {
        for size in [0, 1, 16_384, 32_767, 32_768, 100_001] {
            for threads in [0, 1, 2, 3, 8] {
                let reported: Vec<u32> =
                    pieces(threads, 5..5 + size, |range| range.collect::<Vec<_>>())
                        .into_iter()
                        .flatten()
                        .collect();
                assert!(reported.into_iter().eq(5..5 + size), "{size} by {threads}");
            }
        }
        for threads in [0, 1, 2, 3, 8] {
            let mut slice = vec![0; 100_001];
            fill(threads, &mut slice, |first, piece| {
                for (index, value) in (first..).zip(piece) {
                    *value += index;
                }
            });
            assert!(slice.into_iter().eq(0..100_001), "{threads}");
        }
        let parts = pieces(3, 0..100_000, |range| range.len());
        assert_eq!(parts.len(), 3);
    }
}
