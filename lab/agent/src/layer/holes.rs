//! Reads backing files without reading their holes.
//!
//! Raft allocates segments of 8 MiB and fills little of them. Reading that space makes the kernel fill its page cache
//! with zeros, which cost more than all other work of the layer. Source: lseek(2), on `SEEK_DATA` and `SEEK_HOLE`.

use std::os::fd::OwnedFd;

use rustix::{
    fs::{SeekFrom, fstat, seek},
    io::{Errno, pread},
};

/// In a shorter range, looking for holes costs more than reading them.
const SEARCHED_MIN_BYTES: u64 = 64 * 1024;

/// The parts of `from..to` that may hold other bytes than zeros, in order.
pub fn data_within(fd: &OwnedFd, from: u64, to: u64) -> Vec<(u64, u64)> {
    if to - from < SEARCHED_MIN_BYTES {
        return vec![(from, to)];
    }
    let (mut parts, mut next) = (Vec::new(), from);
    while next < to {
        let start = match seek(fd, SeekFrom::Data(next)) {
            Ok(start) if start < to => start,
            Ok(_) | Err(Errno::NXIO) => break,
            // The file system knows no holes.
            Err(_) => next,
        };
        let hole = seek(fd, SeekFrom::Hole(start)).ok();
        next = hole
            .filter(|hole| (start + 1..to).contains(hole))
            .unwrap_or(to);
        parts.push((start, next));
    }
    parts
}

/// The bytes from `from` on. They are fewer than `count` only at the end of the file.
pub fn read(fd: &OwnedFd, from: u64, count: usize) -> Result<Vec<u8>, Errno> {
    let length = fstat(fd)?.st_size.cast_unsigned();
    let to = from.saturating_add(count as u64).min(length).max(from);
    // No offset within the range exceeds `count`, so each fits in `usize`.
    let position = |offset: u64| (offset - from) as usize;
    let mut bytes = vec![0; position(to)];
    for (start, end) in data_within(fd, from, to) {
        let filled = fill(fd, &mut bytes[position(start)..position(end)], start)?;
        if start + (filled as u64) < end {
            bytes.truncate(position(start) + filled);
            break;
        }
    }
    Ok(bytes)
}

/// Reads until the buffer is full or the file ends, and returns the number of bytes.
pub fn fill(fd: &OwnedFd, buffer: &mut [u8], at: u64) -> Result<usize, Errno> {
    let mut count = 0;
    while count < buffer.len() {
        match pread(fd, &mut buffer[count..], at + count as u64) {
            Ok(0) => break,
            Ok(more) => count += more,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn a_file_with_holes_reads_as_it_does_with_plain_reads() {
        let file = tempfile::tempfile().unwrap();
        let mut whole = vec![0; 3 * MIB];
        file.set_len(whole.len() as u64).unwrap();
        for (at, length) in [(0, 10), (MIB - 5, 9000), (2 * MIB, 1)] {
            whole[at..at + length].fill(7);
            file.write_all_at(&whole[at..at + length], at as u64)
                .unwrap();
        }
        let fd = OwnedFd::from(file);
        for (from, count) in [
            (0, 4 * MIB),
            (3, 100),
            (MIB / 4, MIB / 2),
            (MIB, MIB + 1),
            (5 * MIB / 2, MIB),
            (3 * MIB, MIB),
            (4 * MIB, MIB),
        ] {
            let expected = &whole[from.min(whole.len())..(from + count).min(whole.len())];
            let bytes = read(&fd, from as u64, count).unwrap();
            assert!(bytes == expected, "{count} bytes from {from}");
        }
    }
}
