//! The checksum of raft's files: CRC-32 with the polynomial 0x04c11db7, most significant bit first,
//! starting from zero, without a final inversion.
//!
//! It is incremental: `crc(crc(0, a), b) == crc(0, a ++ b)`. Raft uses this for non-contiguous data.
//!
//! This is neither the CRC-32 of zip (reflected, inverted) nor that of POSIX `cksum` (which adds the
//! length). Checked against files that raft wrote.

/// The generator polynomial, its highest power left out.
const POLYNOMIAL: u32 = 0x04c1_1db7;

/// The remainder for each value of a byte that is followed by 0 to 7 others.
static TABLES: [[u32; 256]; 8] = [
    table(1),
    table(2),
    table(3),
    table(4),
    table(5),
    table(6),
    table(7),
    table(8),
];

const fn table(bytes: u32) -> [u32; 256] {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < table.len() {
        let mut remainder = (byte as u32) << 24;
        let mut bit = 0;
        while bit < u8::BITS * bytes {
            let carries = remainder >> 31 == 1;
            remainder <<= 1;
            if carries {
                remainder ^= POLYNOMIAL;
            }
            bit += 1;
        }
        table[byte] = remainder;
        byte += 1;
    }
    table
}

/// Continues `crc` over `bytes`.
pub(super) fn continued(crc: u32, bytes: impl IntoIterator<Item = u8>) -> u32 {
    bytes.into_iter().fold(crc, |crc, byte| {
        (crc << 8) ^ TABLES[0][((crc >> 24) as u8 ^ byte) as usize]
    })
}

/// As [`continued`], a word at a time: a run checks every entry of every node.
pub(super) fn continued_by_words(mut crc: u32, mut bytes: &[u8]) -> u32 {
    while let [a, b, c, d, e, f, g, h, rest @ ..] = bytes {
        crc = TABLES[7][((crc >> 24) as u8 ^ *a) as usize]
            ^ TABLES[6][((crc >> 16) as u8 ^ *b) as usize]
            ^ TABLES[5][((crc >> 8) as u8 ^ *c) as usize]
            ^ TABLES[4][(crc as u8 ^ *d) as usize]
            ^ TABLES[3][*e as usize]
            ^ TABLES[2][*f as usize]
            ^ TABLES[1][*g as usize]
            ^ TABLES[0][*h as usize];
        bytes = rest;
    }
    continued(crc, bytes.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agrees_with_division_by_hand() {
        // One byte 1 leaves the polynomial itself.
        assert_eq!(continued(0, [1]), POLYNOMIAL);
        // The published check value of CRC-32/MPEG-2, which differs only in its initial value.
        assert_eq!(continued(u32::MAX, *b"123456789"), 0x0376_e6e7);
        assert_eq!(continued_by_words(u32::MAX, b"123456789"), 0x0376_e6e7);
        assert_eq!(continued(0, [0; 9]), 0);
    }

    #[test]
    fn can_be_continued() {
        let whole = continued(0, *b"raft's files");
        assert_eq!(continued(continued(0, *b"raft's "), *b"files"), whole);
    }
}
