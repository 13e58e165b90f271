//! Counts of the requests that limits have refused, for `conclave status`. Some client libraries hide these errors.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::{Meter, lock};
use crate::{Failure, Handle, ProtocolId, Reason};

/// The status reports a limit for this time after its last refusal.
const RECENT: Duration = Duration::from_secs(3600);
/// The maximum number of distinct limits that are recorded for a protocol. The program defines fewer than this.
const LIMITS_MAX: usize = 128;
/// The most clients that are kept for one limit.
const CLIENTS_MAX: usize = 3;

/// The refusals by one limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitRefusal {
    /// The configuration key, or a phrase with spaces for a limit without a key.
    pub limit: String,
    /// The recent refusals. The count restarts after an hour without a refusal.
    pub count: u64,
    /// The refusals since the member's start.
    pub total: u64,
    /// The time of the last one.
    pub last: Instant,
    /// The address and the user of the last few clients, the newest first.
    pub clients: Vec<(IpAddr, Option<String>)>,
}

impl LimitRefusal {
    /// Whether the last refusal is less than an hour old.
    #[must_use]
    pub fn is_recent(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) < RECENT
    }

    fn add(&mut self, now: Instant, address: IpAddr, user: Option<&str>) {
        if !self.is_recent(now) {
            self.count = 0;
            self.clients.clear();
        }
        self.count += 1;
        self.total += 1;
        self.last = now;
        if let Some(position) = self.clients.iter().position(|known| known.0 == address && known.1.as_deref() == user) {
            self.clients[..=position].rotate_right(1);
        } else {
            self.clients.truncate(CLIENTS_MAX - 1);
            self.clients.insert(0, (address, user.map(str::to_owned)));
        }
    }
}

/// A bounded record of one protocol's refusals. A further refusal of a listed client allocates nothing.
#[derive(Debug, Default)]
pub struct LimitRefusals(Mutex<BTreeMap<String, LimitRefusal>>);

impl LimitRefusals {
    /// Counts one refusal. See [`Meter::note_limit`] for `limit`.
    pub fn note(&self, now: Instant, limit: &str, address: IpAddr, user: Option<&str>) {
        let mut limits = lock(&self.0);
        if let Some(known) = limits.get_mut(limit) {
            known.add(now, address, user);
        } else if limits.len() < LIMITS_MAX {
            let clients = vec![(address, user.map(str::to_owned))];
            let first = LimitRefusal { limit: limit.to_owned(), count: 1, total: 1, last: now, clients };
            limits.insert(limit.to_owned(), first);
        }
    }

    /// All limits that have refused a client, in the order of their names.
    #[must_use]
    pub fn read(&self) -> Vec<LimitRefusal> {
        lock(&self.0).values().cloned().collect()
    }
}

impl Meter {
    /// Records that a limit has refused this client. `limit` is the configuration key, or a phrase with spaces such as
    /// "the fixed limit of 128 keys". It never holds a client's text. Do not call this for a client that only speaks
    /// the wrong protocol.
    ///
    /// The call has no effect before [`Handle::track`].
    pub fn note_limit(&self, limit: &str) {
        if let Some((protocol, activity)) = self.member.get() {
            let now = Instant::now();
            lock(&activity.refusals).entry(*protocol).or_default().note(now, limit, self.address.ip(), self.user());
        }
    }

    /// Notes the limit that caused a failure, if there is one.
    pub(crate) fn note_failure(&self, failure: &Failure) {
        match failure.reason() {
            Reason::Overloaded { limit, .. } => self.note_limit(limit),
            Reason::TooLarge { .. } => self.note_limit("limits.request_bytes"),
            Reason::ChangesTooMuch { .. } => self.note_limit("limits.change_bytes"),
            Reason::OverQuota { details, .. } => self.note_limit(&details.key()),
            _ => {}
        }
    }
}

impl Handle {
    /// [`Meter::note_limit`] for this handle's client. [`Handle::submit`] notes its own failures.
    pub fn note_limit(&self, limit: &str) {
        if let Some(meter) = self.meter() {
            meter.note_limit(limit);
        }
    }

    /// The limits that have refused this member's clients since its start, by protocol and name.
    #[must_use]
    pub fn limit_refusals(&self) -> Vec<LimitRefusal> {
        lock(&self.shared().activity.refusals).values().flat_map(LimitRefusals::read).collect()
    }

    /// [`Handle::limit_refusals`] for one protocol.
    #[must_use]
    pub fn limit_refusals_of(&self, protocol: ProtocolId) -> Vec<LimitRefusal> {
        lock(&self.shared().activity.refusals).get(&protocol).map(LimitRefusals::read).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, host])
    }

    #[test]
    fn a_limit_keeps_its_last_clients_until_an_hour_passes_without_a_refusal() {
        let refusals = LimitRefusals::default();
        let mut now = Instant::now();
        for host in [1, 2, 3, 4, 3, 3] {
            now += RECENT / 2;
            refusals.note(now, "a.key", address(host), None);
        }
        let found = refusals.read().remove(0);
        assert_eq!(found.count, 6);
        assert_eq!(found.clients, [3, 4, 2].map(|host| (address(host), None)));
        assert!(found.is_recent(now + RECENT / 2) && !found.is_recent(now + RECENT));

        refusals.note(now + RECENT, "a.key", address(3), Some("app"));
        let found = refusals.read().remove(0);
        assert_eq!((found.count, found.total), (1, 7));
        assert_eq!(found.clients, [(address(3), Some("app".to_owned()))]);
    }

    #[test]
    fn the_number_of_limits_is_bounded() {
        let refusals = LimitRefusals::default();
        for number in 0..=LIMITS_MAX {
            refusals.note(Instant::now(), &number.to_string(), address(1), None);
        }
        assert_eq!(refusals.read().len(), LIMITS_MAX);
    }
}
