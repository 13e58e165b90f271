//! A bounded cache of accepted authenticators.

use std::collections::BTreeSet;
use std::time::Duration;

/// The end of a ciphertext belongs to its checksum with each supported encryption type.
const TAG_BYTES: usize = 12;

/// The mark of one authenticator: its time in microseconds (8 bytes, big-endian) and the end of its checksum. So marks sort by time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp(pub [u8; 8 + TAG_BYTES]);

impl Stamp {
    pub(crate) fn new(time: Duration, ciphertext: &[u8]) -> Stamp {
        let mut stamp = Stamp::first_at(time);
        stamp.0[8..].copy_from_slice(
            ciphertext.last_chunk::<TAG_BYTES>().expect("a ciphertext that was decrypted has a checksum"),
        );
        stamp
    }

    /// The least mark of this time since 1970.
    #[must_use]
    pub fn first_at(time: Duration) -> Stamp {
        let mut stamp = Stamp::default();
        stamp.0[..8].copy_from_slice(&u64::try_from(time.as_micros()).unwrap_or(u64::MAX).to_be_bytes());
        stamp
    }
}

/// Invariant: each mark that was admitted is in `seen`, or not above `forgotten`. So none is admitted twice, even if the clock goes back.
#[derive(Debug, Default)]
pub struct Replays {
    seen: BTreeSet<Stamp>,
    forgotten: Stamp,
}

impl Replays {
    /// Whether at least `count` marks are not below `first`.
    #[must_use]
    pub fn has_from(&self, first: Stamp, count: usize) -> bool {
        self.seen.len() >= count && self.seen.range(first..).take(count).count() == count
    }

    /// Says whether a mark is new, and remembers it. Marks below `expired` and the oldest ones beyond `capacity` are forgotten.
    pub fn admit(&mut self, stamp: Stamp, expired: Stamp, capacity: usize) -> bool {
        let is_new = stamp > self.forgotten && self.seen.insert(stamp);
        while let Some(&oldest) = self.seen.first().filter(|oldest| **oldest < expired || self.seen.len() > capacity) {
            self.seen.remove(&oldest);
            self.forgotten = oldest;
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use test_kit::Random;

    use super::*;

    #[test]
    fn no_mark_is_admitted_twice_whatever_the_clock_and_the_capacity() {
        for seed in 0..50 {
            let mut random = Random::new(seed);
            let mut replays = Replays::default();
            let mut admitted = BTreeSet::new();
            let capacity = random.pick(&[1, 5, 1000]);
            for now in 100..400 {
                let stamp = Stamp::first_at(Duration::from_secs(now + random.below(20)));
                let is_newest = admitted.last().is_none_or(|last| stamp > *last);
                let is_new =
                    replays.admit(stamp, Stamp::first_at(Duration::from_secs(now - random.below(20))), capacity);
                assert!(if is_new { admitted.insert(stamp) } else { !is_newest }, "seed {seed}");
                assert!(
                    is_new || capacity < 1000 || admitted.contains(&stamp),
                    "seed {seed}: a cache with room refuses only replays"
                );
                assert!(replays.seen.len() <= capacity.min(40), "seed {seed}");
            }
        }
    }
}
