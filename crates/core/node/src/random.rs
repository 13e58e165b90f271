//! Random numbers for seeds, salts and IDs.

/// The system's randomness, through the one door to it that the standard library has.
#[must_use]
pub fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0)
}
