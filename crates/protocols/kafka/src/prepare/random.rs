//! Random numbers and IDs for decisions.

use uuid::Uuid;

/// Numbers that follow from the one that the leader drew for the request (SplitMix64).
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(seed)
    }

    /// The seed with which a new generator continues this sequence.
    pub(super) fn seed(&self) -> u64 {
        self.0
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `limit`, which is above 0.
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit as u64).expect("below a usize")
    }

    /// An ID as Kafka draws them: version 4, and none that begins with `-` as text, which commands take for an option.
    pub(super) fn uuid(&mut self) -> Uuid {
        loop {
            let bytes = (u128::from(self.next()) << 64 | u128::from(self.next())).to_be_bytes();
            let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
            if id.as_bytes()[0] >> 2 != 62 {
                return id;
            }
        }
    }
}
