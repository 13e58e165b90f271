//! The plan for the instances of one service: the lists of both sides and the time go in, and steps come out. Knows no socket, row or clock.
//!
//! Invariants:
//!
//! - A copy at the old servers has the metadata [`ORIGIN`], and is never copied back.
//! - The copy of another ensemble counts as an instance of the old servers.
//! - No step deregisters a client's own registration at the old servers. A persistent row that replaces a persistent copy counts as an edit of it.
//! - A list of the members becomes empty only [`LINGER_MILLISECONDS`] after that of the old servers.
//! - For the same time, no copy at the members ends after the old servers have lost their instances, as by a restart.
//!
//! An HTTP client that moves back finds its copy by its beats, and never registers. So the copy of a silent HTTP client is
//! *released*: it becomes an instance of the old servers, which expires there unless the client sends its beats to them.

use std::collections::BTreeMap;

use registry::Instance;

use crate::migration::source::Verb;

/// The key in the metadata of a copy at the old servers.
pub(crate) const ORIGIN: &str = "conclave.origin";
/// The key for the ID of the ensemble that keeps a copy.
pub(crate) const ENSEMBLE: &str = "conclave.ensemble";
/// The values of [`ORIGIN`]: the copy of an instance with beats, that of any other instance, and a released one.
const OF_BEATS: &str = "beats";
const OF_OTHER: &str = "member";
const RELEASED: &str = "released";

/// A copy outlasts a broken bridge by these times. Nacos 2 drops a client after three minutes anyway.
const TIMEOUT_KEYS: [&str; 2] = ["preserved.heart.beat.timeout", "preserved.ip.delete.timeout"];
const TIMEOUT: &str = "180000";

/// The time in which the clients of a switched balancer or a restarted server register again.
pub(super) const LINGER_MILLISECONDS: u64 = 15_000;
/// The time after a change in which the old servers may show their earlier list.
const SETTLE_MILLISECONDS: u64 = 3000;
const BEAT_MILLISECONDS: u64 = 4000;
/// After a longer pause, a client may have fallen silent and expired unseen.
const PAUSE_MILLISECONDS: u64 = 10_000;
/// The time for which an ended copy is remembered. `rnacos` gives its metadata to the next registration for a minute.
const MEMORY_MILLISECONDS: u64 = 120_000;

/// The source of life of an instance at the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Connection,
    Beats,
    /// Its beats are late.
    Silent,
    Persistent,
}

/// A service at the members.
#[derive(Default)]
pub(super) struct Here {
    /// The registrations of their clients.
    pub(super) own: Vec<(Instance, Life)>,
    /// The copies of the old servers' ephemeral instances, sorted by address, and whether a client has superseded them.
    pub(super) copies: Vec<(Instance, bool)>,
}

/// An instance at the old servers.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Old {
    pub(super) instance: Instance,
    pub(super) is_ephemeral: bool,
}

impl Old {
    fn origin(&self) -> Option<&str> {
        self.instance.metadata.get(ORIGIN).map(String::as_str)
    }

    fn is_copy_of(&self, ensemble: &str) -> bool {
        matches!(self.origin(), Some(OF_BEATS | OF_OTHER))
            && self.instance.metadata.get(ENSEMBLE).is_none_or(|keeper| keeper == ensemble)
    }
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Steps {
    /// The new copies at the members.
    pub(super) copies: Option<Vec<Instance>>,
    /// Requests to the old servers.
    pub(super) requests: Vec<(Verb, Old)>,
}

/// The old servers keep one HTTP instance for an IP address and a port, whatever its cluster is.
type Endpoint = (String, u32);

fn endpoint(instance: &Instance) -> Endpoint {
    (instance.address.ip.clone(), instance.address.port)
}

#[derive(Clone)]
enum Sent {
    Registered { copy: Old, time: u64, beat_time: u64 },
    Deregistered { time: u64 },
    Released { time: u64 },
}

/// The memory of one leader. A new plan reaches the same lists.
#[derive(Clone, Default)]
pub(super) struct Plan {
    /// The value of [`ENSEMBLE`].
    ensemble: String,
    sent: BTreeMap<Endpoint, Sent>,
    copied: Option<Vec<Instance>>,
    empty_since: Option<u64>,
    last_time: u64,
    /// The last list of the old servers: its length, and whether it had a copy.
    last_list: (usize, bool),
    /// The time at which the old servers have lost their instances.
    loss_time: Option<u64>,
}

/// The registrations of both sides at one endpoint.
#[derive(Default)]
struct Place<'a> {
    own: Option<&'a (Instance, Life)>,
    copy: Option<&'a Old>,
    foreign: Option<&'a Old>,
}

fn takes_calls((instance, life): &(Instance, Life)) -> bool {
    instance.enabled && *life != Life::Silent && (instance.healthy || *life == Life::Persistent)
}

impl Plan {
    pub(super) fn of(ensemble_id: u64) -> Plan {
        Plan { ensemble: ensemble_id.to_string(), ..Plan::default() }
    }

    /// `now` is in milliseconds, and never falls. If the old servers miss a request, the caller goes on with the plan from before.
    pub(super) fn step(&mut self, now: u64, here: &Here, old: &[Old]) -> Steps {
        let has_paused = now - std::mem::replace(&mut self.last_time, now) > PAUSE_MILLISECONDS;
        self.sent.retain(|_, sent| !has_paused || !matches!(sent, Sent::Registered { .. }));
        let mut places: BTreeMap<Endpoint, Place<'_>> =
            self.sent.keys().map(|key| (key.clone(), Place::default())).collect();
        for own in &here.own {
            let place = places.entry(endpoint(&own.0)).or_default();
            place.own = place.own.filter(|first| takes_calls(first)).or(Some(own));
        }
        for row in old {
            let place = places.entry(endpoint(&row.instance)).or_default();
            *(if row.is_copy_of(&self.ensemble) { &mut place.copy } else { &mut place.foreign }) = Some(row);
        }
        let mut requests = Vec::new();
        for (key, place) in places {
            let before = self.sent.remove(&key);
            let (sent, request) = match place.own.filter(|own| takes_calls(own)) {
                Some(own) => keep_copy(now, &self.ensemble, own, &place, before),
                None => end_copy(now, &place, before),
            };
            self.sent.extend(sent.map(|sent| (key, sent)));
            requests.extend(request);
        }
        self.note_loss(now, old);
        Steps { copies: self.copies(now, here, old), requests }
    }

    /// The old servers have refused to deregister this copy. The next step asks again.
    pub(super) fn repeat_end(&mut self, instance: &Instance, is_ephemeral: bool) {
        let copy = Old { instance: instance.clone(), is_ephemeral };
        self.sent.insert(endpoint(instance), Sent::Registered { copy, time: 0, beat_time: 0 });
    }

    /// A restarted server has lost the copies too, or all of several instances. Its clients return one by one.
    fn note_loss(&mut self, now: u64, old: &[Old]) {
        let has_copy = old.iter().any(|row| row.is_copy_of(&self.ensemble));
        let (count, had_copy) = std::mem::replace(&mut self.last_list, (old.len(), has_copy));
        let wants_copy = self.sent.values().any(|sent| matches!(sent, Sent::Registered { .. }));
        if (had_copy && wants_copy && !has_copy) || (count >= 3 && old.is_empty()) {
            self.loss_time = Some(now);
        }
    }

    fn copies(&mut self, now: u64, here: &Here, old: &[Old]) -> Option<Vec<Instance>> {
        // A row that outlasts its deregistration belongs to a client, whatever its metadata say.
        let is_foreign = |row: &&Old| match self.sent.get(&endpoint(&row.instance)) {
            Some(Sent::Released { .. }) => true,
            Some(Sent::Deregistered { time }) => !row.is_copy_of(&self.ensemble) || now - time >= SETTLE_MILLISECONDS,
            _ => !row.is_copy_of(&self.ensemble),
        };
        let foreign = old.iter().filter(|row| row.is_ephemeral).filter(is_foreign);
        let mut wanted: Vec<Instance> = foreign.map(|row| unmarked(&row.instance)).collect();
        if self.loss_time.is_some_and(|time| now - time < LINGER_MILLISECONDS) {
            let kept = here.copies.iter().filter(|(_, is_superseded)| !is_superseded);
            let is_listed = |copy: &Instance| old.iter().any(|row| row.instance.address == copy.address);
            wanted.extend(kept.map(|(copy, _)| copy.clone()).filter(|copy| !is_listed(copy)));
        }
        wanted.sort_by_key(|instance| (instance.address.clone(), !instance.healthy));
        wanted.dedup_by(|next, kept| next.address == kept.address);
        let would_be_empty = !wanted.iter().any(|instance| instance.healthy) && !here.own.iter().any(takes_calls);
        if !would_be_empty || !here.copies.iter().any(|(copy, is_superseded)| copy.healthy && !is_superseded) {
            self.empty_since = None;
        } else if now - *self.empty_since.get_or_insert(now) < LINGER_MILLISECONDS {
            return None;
        }
        let present = here.copies.iter().map(|(copy, is_superseded)| (&copy.address, copy.healthy, *is_superseded));
        let is_listed = present.eq(wanted.iter().map(|instance| (&instance.address, instance.healthy, false)));
        // An operator's values hide the other values of a copy, so those are compared with the last step.
        if is_listed && (wanted.is_empty() || self.copied.as_ref() == Some(&wanted)) {
            return None;
        }
        Some(self.copied.insert(wanted).clone())
    }
}

type Decided = (Option<Sent>, Option<(Verb, Old)>);

fn keep_copy(
    now: u64,
    ensemble: &str,
    (instance, life): &(Instance, Life),
    place: &Place<'_>,
    before: Option<Sent>,
) -> Decided {
    // `rnacos` has one row for an endpoint: a copy would replace the registration of a connection, and later delete it.
    let is_taken = |row: &Old| *life != Life::Beats && row.instance.healthy && row.origin().is_none();
    // An edit of the metadata at `rnacos` removes the mark. A persistent row never expires, so it would outlast its instance.
    let is_edited = *life == Life::Persistent
        && matches!(&before, Some(Sent::Registered { copy, .. }) if !copy.is_ephemeral)
        && place
            .foreign
            .is_some_and(|row| !row.is_ephemeral && row.origin().is_none() && row.instance.address == instance.address);
    if !is_edited && place.copy.is_none() && place.foreign.is_some_and(is_taken) {
        return (None, None);
    }
    let mut copy =
        Old { instance: Instance { healthy: true, ..instance.clone() }, is_ephemeral: *life != Life::Persistent };
    let metadata = &mut copy.instance.metadata;
    metadata.insert(ORIGIN.to_owned(), if *life == Life::Beats { OF_BEATS } else { OF_OTHER }.to_owned());
    metadata.insert(ENSEMBLE.to_owned(), ensemble.to_owned());
    if copy.is_ephemeral {
        metadata.extend(TIMEOUT_KEYS.map(|key| (key.to_owned(), TIMEOUT.to_owned())));
    }
    let is_equal = |row: &Old| {
        let (found, wanted) = (&row.instance, &copy.instance);
        found.address == wanted.address
            && found.metadata == wanted.metadata
            && (found.weight - wanted.weight).abs() < 0.001
    };
    let (verb, time, beat_time) = match before {
        Some(Sent::Registered { copy: sent, time, beat_time }) if sent == copy => match place.copy {
            Some(_) if copy.is_ephemeral && now - beat_time >= BEAT_MILLISECONDS => (Some(Verb::Beat), time, now),
            None if is_edited || now - time >= SETTLE_MILLISECONDS => (Some(Verb::Register), now, now),
            _ => (None, time, beat_time),
        },
        // The copy of an earlier leader.
        None if place.copy.is_some_and(is_equal) => (copy.is_ephemeral.then_some(Verb::Beat), now, now),
        _ => (Some(Verb::Register), now, now),
    };
    (Some(Sent::Registered { copy: copy.clone(), time, beat_time }), verb.map(|verb| (verb, copy)))
}

fn end_copy(now: u64, place: &Place<'_>, before: Option<Sent>) -> Decided {
    let (row, was_seen) = match (before, place.copy) {
        (Some(sent @ (Sent::Deregistered { time } | Sent::Released { time })), copy) => {
            return ((copy.is_some() || now - time < MEMORY_MILLISECONDS).then_some(sent), None);
        }
        (Some(Sent::Registered { copy, .. }), listed) if listed.is_some() || place.foreign.is_none() => (copy, true),
        (None, Some(row)) => (row.clone(), false),
        _ => return (None, None),
    };
    let is_silent = place.own.map_or(!was_seen, |(instance, life)| instance.enabled && *life == Life::Silent);
    if !is_silent || row.origin() != Some(OF_BEATS) {
        return (Some(Sent::Deregistered { time: now }), Some((Verb::Deregister, row)));
    }
    let mut instance = place.own.map_or_else(|| unmarked(&row.instance), |(instance, _)| instance.clone());
    instance.metadata.insert(ORIGIN.to_owned(), RELEASED.to_owned());
    (Some(Sent::Released { time: now }), Some((Verb::Register, Old { instance, ..row })))
}

/// An instance without the metadata of a copy.
fn unmarked(instance: &Instance) -> Instance {
    let mut instance = instance.clone();
    if instance.metadata.remove(ORIGIN).is_some() {
        instance.metadata.remove(ENSEMBLE);
        instance.metadata.retain(|key, value| !TIMEOUT_KEYS.contains(&key.as_str()) || value != TIMEOUT);
    }
    instance
}
