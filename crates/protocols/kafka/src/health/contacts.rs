//! Fetches and heartbeats of brokers at this member, as a plain value.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::tables::Tables;

/// A broker fetches every 500 ms. After this time without an answer it asks other controllers.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);

/// A broker without an active controller asks each member within this time.
const SEARCH_ROUND: Duration = Duration::from_secs(10);

/// A broker is behind if its heartbeats show no progress for this time, while records wait for it.
const STANDSTILL: Duration = Duration::from_secs(8);

/// A broker waits 30 seconds for the answer to a forwarded request, also if it knows a newer controller.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(35);

/// After a hand-over no broker has a reason to come back. So the path counts as broken for this time, unless one does.
const DISTRUST: Duration = Duration::from_secs(600);

/// After a silent controller, a broker's heartbeats follow its fetches by up to 6 seconds. In this part of an epoch, fetches stand in
/// for them. It begins late, so that a restarted broker registers first, and does not prolong the session of its dead predecessor.
const LATE_HEARTBEATS: Range<Duration> = Duration::from_secs(6)..Duration::from_secs(12);

/// The contacts of registered brokers in one epoch of the controllers.
#[derive(Debug, Default)]
pub(crate) struct Contacts {
    epoch: i32,
    brokers: BTreeMap<i32, Contact>,
    /// The last fetches that ended a search here. Other members still remember that search, which must cause no hand-over.
    searches: BTreeMap<i32, Instant>,
    took_over_at: Option<Instant>,
    resigned_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Contact {
    last_fetch: Option<Instant>,
    last_heartbeat: Option<Instant>,
    /// Set while records wait for it.
    waiting: Option<Standstill>,
    is_behind: bool,
    /// It has sent a heartbeat or a registration.
    has_reported: bool,
}

/// The metadata offset of a broker's heartbeats, and the first heartbeat with that offset.
#[derive(Clone, Copy, Debug)]
struct Standstill {
    offset: i64,
    since: Instant,
}

impl Contacts {
    /// This member begins an epoch. Brokers that have asked here for the last controller need a moment to come back.
    pub(crate) fn take_over(&mut self, now: Instant) {
        self.took_over_at = Some(now);
        let fetches = self.brokers.iter().filter_map(|(&broker, contact)| Some((broker, contact.last_fetch?)));
        self.searches = fetches.collect();
        self.resigned_at = None;
    }

    /// This member is no longer the active controller.
    pub(crate) fn resign(&mut self, now: Instant) {
        self.resigned_at = Some(now);
    }

    /// Whether requests of brokers can still wait for this member as their former controller.
    pub(crate) fn is_awaited(&self, now: Instant) -> bool {
        self.resigned_at.is_some_and(|at| now.duration_since(at) < FORWARDING_TIMEOUT)
    }

    /// Whether this member still trusts its observations as the active controller.
    pub(crate) fn has_led_lately(&self, now: Instant) -> bool {
        self.resigned_at.is_some_and(|at| now.duration_since(at) < DISTRUST)
    }

    /// Notes a fetch that names `epoch`. A broker that names another epoch has not tried the active controller yet.
    pub(crate) fn fetched(&mut self, tables: Tables<'_>, broker: i32, epoch: i32, now: Instant) {
        if tables.quorum().is_some_and(|quorum| quorum.epoch == epoch)
            && let Some(contact) = self.entry(tables, broker)
            && contact.last_fetch.replace(now).is_some_and(|last| now.duration_since(last) >= FETCH_TIMEOUT)
        {
            self.searches.insert(broker, now);
        }
    }

    /// Notes a heartbeat of a broker that has applied the record at `offset`.
    pub(crate) fn heartbeat(&mut self, tables: Tables<'_>, broker: i32, offset: i64, now: Instant) {
        let Some(contact) = self.entry(tables, broker) else { return };
        contact.has_reported = true;
        contact.last_heartbeat = Some(now);
        let since = contact.waiting.filter(|before| before.offset == offset).map_or(now, |before| before.since);
        let has_work = tables.quorum().is_some_and(|quorum| offset < quorum.end_offset - 1);
        contact.waiting = has_work.then_some(Standstill { offset, since });
        contact.is_behind = has_work && now.duration_since(since) >= STANDSTILL;
    }

    /// Notes a registration, also a refused one.
    pub(crate) fn registered(&mut self, tables: Tables<'_>, broker: i32) {
        if let Some(contact) = self.entry(tables, broker) {
            contact.has_reported = true;
        }
    }

    /// Whether a fetch renews the session, because the broker's heartbeats have yet to find this new controller.
    pub(crate) fn awaits_heartbeat(&self, tables: Tables<'_>, broker: i32, now: Instant) -> bool {
        self.took_over_at.is_some_and(|at| LATE_HEARTBEATS.contains(&now.duration_since(at)))
            && self.get(tables, broker).is_some_and(|contact| !contact.has_reported)
    }

    /// The brokers that have sent a fetch or a heartbeat after this time.
    pub(crate) fn heard_since(&self, time: Instant) -> BTreeSet<i32> {
        let heard =
            self.brokers.iter().filter(|(_, contact)| contact.last_fetch.max(contact.last_heartbeat) > Some(time));
        heard.map(|(&broker, _)| broker).collect()
    }

    /// Whether a broker sends heartbeats, and does not apply the metadata log.
    pub(crate) fn is_behind(&self, tables: Tables<'_>, broker: i32) -> bool {
        self.get(tables, broker).is_some_and(|contact| contact.is_behind) && tables.session(broker).is_some()
    }

    /// On the active controller: whether a broker follows its log, or is about to.
    pub(crate) fn is_following(&self, tables: Tables<'_>, broker: i32, now: Instant) -> bool {
        let is_expected = self.searches.get(&broker).is_some_and(|at| now.duration_since(*at) < SEARCH_ROUND);
        (is_expected || self.has_fetched(tables, broker, FETCH_TIMEOUT, now)) && !self.is_behind(tables, broker)
    }

    /// On another member: whether a broker knows the active controller, and yet asks here.
    pub(crate) fn is_searching(&self, tables: Tables<'_>, broker: i32, now: Instant) -> bool {
        self.has_fetched(tables, broker, SEARCH_ROUND, now)
    }

    fn has_fetched(&self, tables: Tables<'_>, broker: i32, within: Duration, now: Instant) -> bool {
        let last = self.get(tables, broker).and_then(|contact| contact.last_fetch);
        last.is_some_and(|last| now.duration_since(last) < within)
    }

    fn get(&self, tables: Tables<'_>, broker: i32) -> Option<&Contact> {
        if tables.quorum()?.epoch != self.epoch {
            return None;
        }
        self.brokers.get(&broker)
    }

    fn entry(&mut self, tables: Tables<'_>, broker: i32) -> Option<&mut Contact> {
        let epoch = tables.quorum()?.epoch;
        if epoch != self.epoch {
            self.epoch = epoch;
            self.brokers = BTreeMap::new();
        }
        if !self.brokers.contains_key(&broker) {
            tables.broker(broker)?;
            self.searches.retain(|&other, _| tables.broker(other).is_some());
            self.brokers.retain(|&other, _| tables.broker(other).is_some());
        }
        Some(self.brokers.entry(broker).or_default())
    }
}
