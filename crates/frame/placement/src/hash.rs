//! Hashes that break ties. They are the same in every process, and do not resist attacks.

/// The FNV-1a hash of a name.
pub(crate) fn of_name(name: &str) -> u64 {
    name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Combines two numbers, with the finaliser of SplitMix64.
pub(crate) fn mix(first: u64, second: u64) -> u64 {
    let mut value = first.wrapping_add(second.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}
