//! Quota usage and quota limits of each protocol.

use std::fmt;
use std::sync::Arc;

use state::{History, State, TableSpec};

use crate::{Limits, Protocol, ProtocolId, QuotaSource};

/// Without `limits.memory_bytes`, data and young history take at most the machine's memory divided by this value,
/// because the machine may have other work.
const MACHINE_PART: u64 = 8;

/// The configured quota of one protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtocolQuota {
    /// The protocol.
    pub protocol: ProtocolId,
    /// Its name in keys, metrics and errors.
    pub name: &'static str,
    /// `NAME.quota_bytes`, if it is set.
    pub bytes: Option<u64>,
}

/// The data of one protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtocolUsage {
    /// The protocol.
    pub protocol: ProtocolId,
    /// Its name in [`Limits::protocol_quotas`], or else the name of its first table.
    pub name: &'static str,
    /// Bytes of its live keys, rows and leases.
    pub bytes: u64,
    /// Bytes of its history, which no quota counts.
    pub history_bytes: u64,
    /// `NAME.quota_bytes`, if it is set.
    pub quota_bytes: Option<u64>,
}

/// The data of all protocols. It is displayed as `NAME 4000, NAME 120`: the largest first, and without empty protocols.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Usage(pub Vec<ProtocolUsage>);

/// The details of [`Reason::OverQuota`](crate::Reason::OverQuota), which the client's member fills in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaRefusal {
    /// The protocol of the request.
    pub protocol: Option<ProtocolId>,
    /// The protocol whose `NAME.quota_bytes` is reached. `None`: `quota.hard_bytes` is reached.
    pub limited: Option<&'static str>,
    /// The limit that decides the quota that is reached.
    pub source: QuotaSource,
    /// The committed data of each protocol.
    pub usage: Usage,
}

impl QuotaRefusal {
    /// The configuration key of the limit that is reached.
    #[must_use]
    pub fn key(&self) -> String {
        self.limited.map_or_else(|| "quota.hard_bytes".to_owned(), |name| format!("{name}.quota_bytes"))
    }
}

/// Bytes of the live keys, rows and leases of the protocol with these tables.
#[must_use]
pub fn bytes_used(state: &State, protocol: ProtocolId, tables: &[TableSpec]) -> u64 {
    tables.iter().map(|table| state.table_bytes(table.id)).sum::<u64>() + state.lease_bytes(protocol.0)
}

impl Usage {
    pub(crate) fn of(state: &State, protocols: &[Arc<dyn Protocol>], limits: &Limits) -> Usage {
        let usage = |known: &Arc<dyn Protocol>| {
            let protocol = known.id();
            let tables = known.tables();
            let stated = limits.protocol_quotas.iter().find(|quota| quota.protocol == protocol);
            let name = stated.map(|quota| quota.name).or(tables.first().map(|table| table.name)).unwrap_or("other");
            let quota_bytes = stated.and_then(|quota| quota.bytes);
            let versioned = tables.iter().find(|table| table.history != History::Unversioned);
            let history_bytes = versioned.map_or(0, |table| state.history_bytes_of(table.id));
            ProtocolUsage { protocol, name, bytes: bytes_used(state, protocol, tables), history_bytes, quota_bytes }
        };
        Usage(protocols.iter().map(usage).collect())
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut used: Vec<_> = self.0.iter().filter(|usage| usage.bytes > 0).collect();
        used.sort_by_key(|usage| std::cmp::Reverse(usage.bytes));
        let named: Vec<_> = used.iter().map(|usage| format!("{} {}", usage.name, usage.bytes)).collect();
        if named.is_empty() { formatter.write_str("none") } else { formatter.write_str(&named.join(", ")) }
    }
}

impl Limits {
    /// The history of all protocols that this machine's memory can hold. It is never below the usual limits.
    pub(crate) fn machine_history_bytes(&self, state: &State, protocols: usize) -> u64 {
        if !self.is_memory_found || self.young_history.is_zero() {
            return u64::MAX;
        }
        let machine = self.memory_bytes.unwrap_or(u64::MAX);
        let usual = self.history_bytes + protocols as u64 * self.short_history_bytes;
        usual + (machine / MACHINE_PART).saturating_sub(state.bytes())
    }

    /// `NAME.quota_bytes` of this protocol, if it is set.
    #[must_use]
    pub fn quota_bytes_of(&self, protocol: ProtocolId) -> Option<u64> {
        self.protocol_quotas.iter().find(|quota| quota.protocol == protocol).and_then(|quota| quota.bytes)
    }
}
