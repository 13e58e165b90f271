//! The passwords of ZooKeeper's sessions. Its servers do not store them: they draw each from a generator that begins with the session's ID.
//! With the same password, a client comes back to its session.

use crate::wire::Password;

/// What servers mix into the ID, to begin with.
const SECRET: i64 = 0xb341_5c00;

/// The multiplier of Java's `Random`, which keeps 48 bits.
const MULTIPLIER: u64 = 0x5_deec_e66d;
const MASK: u64 = (1 << 48) - 1;

/// The password that every ZooKeeper server gives to the session with this ID.
pub(super) fn of_session(id: i64) -> Password {
    let mut seed = ((id ^ SECRET).cast_unsigned() ^ MULTIPLIER) & MASK;
    let mut password = Password::default();
    for four in password.chunks_exact_mut(4) {
        seed = seed.wrapping_mul(MULTIPLIER).wrapping_add(0xb) & MASK;
        four.copy_from_slice(&(seed >> 16).to_le_bytes()[..4]);
    }
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_numbers_of_javas_generator() {
        // `new Random(42)` gives these.
        let numbers = [-1_170_105_035_i32, 234_785_527, -1_360_544_799, 205_897_768];
        assert_eq!(of_session(42 ^ SECRET).to_vec(), numbers.map(i32::to_le_bytes).concat());
    }
}
