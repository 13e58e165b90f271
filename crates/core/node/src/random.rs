//! Random numbers for seeds, salts and IDs.

/// A random number. `RandomState` is the standard library's only stable access to the system's randomness.
#[must_use]
pub fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0)
}
