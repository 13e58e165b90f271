//! The quota during an unfinished upgrade. Members before peer protocol 12 reserve memory for two copies of the data, and
//! for the maxima of all limits. They do not report their quota, so this file estimates it.

use settings::MIB;

use super::HISTORY_BYTES;
use crate::config::Configuration;

/// Their quota with the default limits, by their memory. Both are in MiB, and it grows evenly in between.
const USUAL_MEBIBYTES: [(u64, u64); 7] =
    [(256, 21), (1024, 132), (2048, 305), (4096, 760), (16_384, 4124), (65_536, 18_740), (1_048_576, 315_187)];
/// The memory that they reserve for each byte of the quota. It is rounded down, so that the estimate is not too high.
const MEMORY_PER_QUOTA_BYTE: u64 = 3;

impl Configuration {
    /// Their quota with this file. Raised limits take their memory from it, but at most half of it.
    pub(super) fn two_copies_quota(&self, memory: u64) -> Option<u64> {
        let usual = usual_quota(memory)?;
        let mut plain = Configuration::default();
        plain.scale_to(memory);

        let raised = self.reserved_bytes().saturating_sub(plain.reserved_bytes());
        Some(usual - (raised / MEMORY_PER_QUOTA_BYTE).min(usual / 2))
    }

    /// The memory that they reserve for the limits.
    fn reserved_bytes(&self) -> u64 {
        let histories = if self.states(HISTORY_BYTES) { self.served_datasets() } else { 1 };
        let history = self.limits.history_bytes.saturating_mul(2 * histories);
        // Open streams and waiting events count on top of the budget of clients.
        let clients = self.limits.client_memory_bytes as u64 / 8 * 13;
        let keys = self.memory_keys();
        let costs = keys.iter().map(|key| key.unit_bytes.saturating_mul(self.number(key.name).unwrap_or(0)));
        costs.fold(history.saturating_add(clients), u64::saturating_add)
    }
}

fn usual_quota(memory: u64) -> Option<u64> {
    let mebibytes = memory / MIB;
    let around = USUAL_MEBIBYTES.windows(2).find(|pair| mebibytes <= pair[1].0)?;
    let (low, low_quota) = around[0];
    let (high, high_quota) = around[1];
    Some((low_quota + mebibytes.saturating_sub(low) * (high_quota - low_quota) / (high - low)) * MIB)
}
