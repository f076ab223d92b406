//! Splits large input into pieces of whole lines for parallel parsing.
//!
//! A piece consists of the lines that start within a fixed-size byte range. Guarantees:
//! - every line is in exactly one piece, and pieces follow one another in the order of the text;
//! - a piece is touched only when requested, so a mapped file is paged in gradually by the thread that reads
//!   it;
//! - computing all pieces reads each byte at most twice, however long the lines are.

use std::{
    ops::Range,
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc::sync_channel,
    },
};

/// Small enough that the parsed result stays in the CPU cache and is freed without a system call.
pub(crate) const PIECE_BYTES: usize = 64 * 1024;
/// Pieces that a thread may be ahead.
const PIECES_AHEAD: usize = 8;

/// The number of pieces of `size` bytes.
pub(crate) fn count(range: &Range<usize>, size: usize) -> usize {
    range.len().div_ceil(size)
}

/// Returns piece `number` of `range`, which must start at a line. Empty if no line starts in the piece.
pub(crate) fn piece(
    bytes: &[u8],
    range: &Range<usize>,
    number: usize,
    size: usize,
) -> Range<usize> {
    let near = |number: usize| (range.start + number * size).min(range.end);
    let (low, high) = (near(number), near(number + 1));
    let line_end = |from: usize, to: usize| {
        let newline = bytes[from..to].iter().position(|byte| *byte == b'\n');
        newline.map(|index| from + index + 1)
    };
    let first = match number {
        0 => Some(low),
        _ if low == high => None,
        _ => line_end(low - 1, high - 1),
    };
    let Some(first) = first else { return low..low };
    let last = match high == range.end {
        true => high,
        false => line_end(high - 1, range.end).unwrap_or(range.end),
    };
    first..last
}

/// Counts in bytes, a block at a time, because the compiler then compares many bytes with one instruction.
fn newlines(bytes: &[u8]) -> usize {
    /// The count of one block fits in a byte.
    const BLOCK_BYTES: usize = 128;
    let in_block = |block: &[u8]| {
        let ones = block.iter().map(|byte| u8::from(*byte == b'\n'));
        usize::from(ones.sum::<u8>())
    };
    bytes.chunks(BLOCK_BYTES).map(in_block).sum()
}

/// Estimates the line count by sampling, since counting would page in a whole mapped file.
pub fn estimate_lines(bytes: &[u8]) -> usize {
    const SAMPLES: usize = 64;
    const SAMPLE_BYTES: usize = 16 * 1024;
    if bytes.len() <= SAMPLES * SAMPLE_BYTES {
        return newlines(bytes);
    }
    let stride = bytes.len() / SAMPLES;
    let samples = bytes.chunks_exact(stride).take(SAMPLES);
    let found: usize = samples.map(|part| newlines(&part[..SAMPLE_BYTES])).sum();
    found * (stride / SAMPLE_BYTES)
}

/// Runs `make` on the pieces in parallel and passes the results to `take` in order, until it fails.
///
/// # Errors
/// Those of `take`.
pub(crate) fn map_ordered<T: Send, E>(
    pieces: usize,
    threads: usize,
    make: impl Fn(usize) -> T + Sync,
    mut take: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E> {
    let (stop, make) = (&AtomicBool::new(false), &make);
    std::thread::scope(|scope| {
        let receivers: Vec<_> = (0..threads)
            .map(|thread| {
                let (sender, receiver) = sync_channel(PIECES_AHEAD);
                scope.spawn(move || {
                    for number in (thread..pieces).step_by(threads) {
                        let gone =
                            stop.load(Ordering::Relaxed) || sender.send(make(number)).is_err();
                        if gone {
                            return;
                        }
                    }
                });
                receiver
            })
            .collect();
        let taken = (0..pieces).try_for_each(|number| {
            let made = receivers[number % threads].recv();
            // A thread that ended early panicked, which the scope passes on.
            made.map_or(Ok(()), &mut take)
        });
        stop.store(true, Ordering::Relaxed);
        drop(receivers);
        taken
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_arrive_in_order_until_the_consumer_fails() {
        for threads in 1..5 {
            let mut taken = Vec::new();
            let all = map_ordered(
                100,
                threads,
                |number| number,
                |number| {
                    taken.push(number);
                    Ok::<(), ()>(())
                },
            );
            assert_eq!(all, Ok(()));
            assert_eq!(taken, Vec::from_iter(0..100), "{threads} threads");
            let until = |number| if number < 40 { Ok(()) } else { Err(number) };
            assert_eq!(map_ordered(100, threads, |number| number, until), Err(40));
        }
    }

    #[test]
    fn lines_are_counted_about() {
        assert_eq!(estimate_lines(b"a\nb\nc"), 2);
        // Short lines, then long ones.
        let text = "x\n".repeat(2_000_000) + &("y".repeat(999_999) + "\n").repeat(12);
        let about = estimate_lines(text.as_bytes());
        assert!((1_800_000..2_200_000).contains(&about), "{about}");
    }

    #[test]
    fn pieces_are_whole_lines_and_all_of_them() {
        let texts = [
            "a\nbb\nccc\ndddd\n\n\nq\n",
            "a long line and no more",
            "\n\n\n\n\n",
            "x\nno end",
            "short\na line over several pieces of any size here\nb\n",
            "",
        ];
        for text in texts {
            let bytes = text.as_bytes();
            for start in (0..=bytes.len()).filter(|at| *at == 0 || bytes[at - 1] == b'\n') {
                for size in 1..=bytes.len() + 1 {
                    let range = start..bytes.len();
                    let mut at = start;
                    for number in 0..count(&range, size) {
                        let piece = piece(bytes, &range, number, size);
                        let near = start + number * size;
                        if piece.is_empty() {
                            continue;
                        }
                        assert_eq!(piece.start, at, "{text:?} {start} {size} {number}");
                        assert!(piece.start >= near && piece.start < near + size);
                        let whole = piece.end == bytes.len() || bytes[piece.end - 1] == b'\n';
                        assert!(whole, "{text:?} {start} {size} {number}");
                        at = piece.end;
                    }
                    assert_eq!(at, bytes.len(), "{text:?} {start} {size}");
                }
            }
        }
    }
}
