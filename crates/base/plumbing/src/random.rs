//! Seeded random numbers: SplitMix64 (Steele, Lea, Flood 2014). They are good enough for IDs and tests, but not for secrets.
//!
//! The numbers of a seed must never change: recorded seeds replay failed tests and simulations.

/// A generator. Its field is the seed with which a new generator continues the sequence.
#[derive(Clone, Debug)]
pub struct Random(pub u64);

impl Random {
    /// The next number.
    #[inline]
    #[allow(clippy::should_implement_trait, reason = "it never ends, and an iterator would have to say so each time")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// A number in `0..bound`. The bound must be positive.
    #[inline]
    pub fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).expect("it is less than a usize")
    }

    /// True in this share of the calls, on average.
    #[inline]
    pub fn percent(&mut self, percent: u64) -> bool {
        self.next() % 100 < percent
    }
}

/// The finaliser of SplitMix64, which spreads every bit over all others.
#[inline]
#[must_use]
pub fn mix(value: u64) -> u64 {
    let mixed = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_numbers_are_those_of_splitmix64() {
        let mut random = Random(0);
        assert_eq!([random.next(), random.next()], [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4]);
        // The first number ends with the decimal digits 535.
        assert_eq!((Random(0).below(1000), Random(0).percent(35), Random(0).percent(36)), (535, false, true));
    }
}
