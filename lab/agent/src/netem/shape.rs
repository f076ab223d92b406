//! Decides whether to delay, duplicate or corrupt each packet. No I/O.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// Delays every packet, uniformly within `delay` ± `jitter`.
    Slow { delay: Duration, jitter: Duration },
    /// Sends `share` percent of the packets twice.
    Duplicate { share: u64 },
    /// Delays all packets except `share` percent, which overtake the others.
    Reorder { share: u64, delay: Duration },
    /// Flips one bit of the IP payload in `share` percent of the packets.
    Corrupt { share: u64 },
}

/// The decision for one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PacketAction {
    pub delay: Duration,
    pub copies: u8,
    /// Whether the packet was selected for the fault. Always true for `Slow`.
    pub touched: bool,
}

impl Impairment {
    /// Reads `slow 100 20`, `duplicate 10`, `reorder 25 50` or `corrupt 10`: milliseconds and percent.
    pub fn parse(words: &[&str]) -> Option<Self> {
        let ms = |word: &str| word.parse().ok().map(Duration::from_millis);
        let percent = |word: &str| word.parse().ok().filter(|share| (1..=100).contains(share));
        match words {
            ["slow", delay, jitter] => Some(Self::Slow {
                delay: ms(delay)?,
                jitter: ms(jitter)?,
            }),
            ["duplicate", share] => percent(share).map(|share| Self::Duplicate { share }),
            ["reorder", share, delay] => Some(Self::Reorder {
                share: percent(share)?,
                delay: ms(delay)?,
            }),
            ["corrupt", share] => percent(share).map(|share| Self::Corrupt { share }),
            _ => None,
        }
    }

    /// Decides how to send an IPv4 packet. May corrupt it in place.
    pub fn treat(&self, packet: &mut [u8], mut draw: impl FnMut() -> u64) -> PacketAction {
        let mut fate = PacketAction {
            delay: Duration::ZERO,
            copies: 1,
            touched: true,
        };
        match *self {
            Self::Slow { delay, jitter } => {
                let spread = jitter.saturating_mul(2).as_nanos();
                let more = u128::from(draw()).checked_rem(spread + 1).unwrap_or(0);
                let more = Duration::from_nanos(u64::try_from(more).unwrap_or(u64::MAX));
                fate.delay = (delay + more).saturating_sub(jitter);
            }
            Self::Duplicate { share } => {
                fate.touched = draw() % 100 < share;
                fate.copies += u8::from(fate.touched);
            }
            Self::Reorder { share, delay } => {
                fate.touched = draw() % 100 < share;
                fate.delay = if fate.touched { Duration::ZERO } else { delay };
            }
            Self::Corrupt { share } => {
                fate.touched = draw() % 100 < share && flip(packet, draw());
            }
        }
        fate
    }
}

/// Flips one payload bit, since the kernel recomputes the header checksum. False if there is no payload.
fn flip(packet: &mut [u8], draw: u64) -> bool {
    let header = packet
        .first()
        .map_or(0, |first| usize::from(first & 0x0f) * 4);
    let Some(body) = packet.get_mut(header..).filter(|body| !body.is_empty()) else {
        return false;
    };
    let bits = body.len() as u64 * 8;
    let bit = draw % bits;
    if let Some(byte) = usize::try_from(bit / 8)
        .ok()
        .and_then(|at| body.get_mut(at))
    {
        *byte ^= 1 << (bit % 8);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::mix;

    /// A header without options, and ten bytes.
    fn packet() -> Vec<u8> {
        let mut packet = vec![0; 30];
        packet[0] = 0x45;
        packet
    }

    fn fates(shape: Impairment) -> Vec<(PacketAction, Vec<u8>)> {
        let mut count = 0;
        let mut draw = || {
            count += 1;
            mix(count)
        };
        (0..10_000)
            .map(|_| {
                let mut packet = packet();
                (shape.treat(&mut packet, &mut draw), packet)
            })
            .collect()
    }

    fn shape(text: &str) -> Impairment {
        Impairment::parse(&text.split(' ').collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for bad in [
            "",
            "slow",
            "slow 1",
            "slow x 1",
            "duplicate 0",
            "corrupt 101",
            "reorder 5",
        ] {
            let words: Vec<&str> = bad.split(' ').collect();
            assert_eq!(Impairment::parse(&words), None, "{bad}");
        }
    }

    #[test]
    fn delays_are_uniform_around_the_requested_value() {
        let fates = fates(shape("slow 100 20"));
        let late: Vec<u128> = fates
            .iter()
            .map(|(fate, _)| fate.delay.as_micros())
            .collect();
        let (least, most) = (late.iter().min().unwrap(), late.iter().max().unwrap());
        assert!((80_000..80_200).contains(least) && (119_800..=120_000).contains(most));
        let mean = late.iter().sum::<u128>() / 10_000;
        assert!((99_500..100_500).contains(&mean), "{mean}");
        assert!(
            fates
                .iter()
                .all(|(fate, after)| fate.copies == 1 && *after == packet())
        );
        // With more jitter than delay, the delay is clamped to zero.
        let fates = self::fates(shape("slow 1 20"));
        assert!(fates.iter().any(|(fate, _)| fate.delay.is_zero()));
    }

    #[test]
    fn a_share_goes_twice_overtakes_or_is_damaged() {
        for (text, share) in [
            ("duplicate 10", 10),
            ("reorder 25 50", 25),
            ("corrupt 40", 40),
        ] {
            let shape = shape(text);
            let fates = fates(shape);
            let touched = fates.iter().filter(|(fate, _)| fate.touched).count();
            assert!(
                (share * 90..share * 110).contains(&touched),
                "{text}: {touched}"
            );
            for (fate, after) in fates {
                let before = packet();
                let flipped: u32 = (before.iter().zip(&after))
                    .map(|(a, b)| (a ^ b).count_ones())
                    .sum();
                assert_eq!(after[..20], before[..20], "the header stays");
                let is = |asked: bool| asked && fate.touched;
                assert_eq!(
                    fate.copies == 2,
                    is(matches!(shape, Impairment::Duplicate { .. }))
                );
                assert_eq!(
                    flipped == 1,
                    is(matches!(shape, Impairment::Corrupt { .. }))
                );
                let waits = matches!(shape, Impairment::Reorder { .. }) && !fate.touched;
                assert_eq!(
                    fate.delay,
                    Duration::from_millis(if waits { 50 } else { 0 })
                );
            }
        }
    }

    #[test]
    fn packets_without_payload_are_not_corrupted() {
        for mut bare in [Vec::new(), packet()[..20].to_vec(), vec![0x4f; 20]] {
            let before = bare.clone();
            let fate = shape("corrupt 100").treat(&mut bare, || 7);
            assert_eq!((fate.touched, bare), (false, before));
        }
    }
}
