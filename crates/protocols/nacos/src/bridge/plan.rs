//! The plan for the instances of one service: the lists of both sides and the time go in, and steps come out. Uses no socket, row or clock.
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
//!
//! Nacos applies an operator's edit to each later registration of the address, and its console sends all metadata with an edit.
//! So a step removes the marks from such an edit: a client that moves back would look like a copy.

use std::collections::{BTreeMap, BTreeSet};

use registry::{Address, Instance, Metadata};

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
const INTERVAL_KEY: &str = "preserved.heart.beat.interval";
/// The interval in the copy of an HTTP client. The answer to a beat repeats it, until the client's own registration replaces the copy.
pub(super) const INTERVAL_MILLISECONDS: u64 = 5001;
/// All keys that a copy may add to the metadata of its instance.
pub(crate) const MARKS: [&str; 5] = [ORIGIN, ENSEMBLE, TIMEOUT_KEYS[0], TIMEOUT_KEYS[1], INTERVAL_KEY];
/// Nacos's default limit for all keys and values of an instance, in UTF-16 units.
const METADATA_LENGTH: usize = 1024;

/// The time in which the clients of a switched balancer or a restarted server register again.
pub(super) const LINGER_MILLISECONDS: u64 = 15_000;
/// The time after a change in which the old servers may show their earlier list.
pub(super) const SETTLE_MILLISECONDS: u64 = 3000;
/// A copy that is not listed after this time is registered again. Nacos renews a list about 600 ms after a change.
const REPEAT_MILLISECONDS: u64 = 1000;
/// An HTTP client that registers over its copy has this time to leave the members. Its registration needs no beat for 15 seconds.
const YIELD_MILLISECONDS: u64 = 10_000;
const BEAT_MILLISECONDS: u64 = 4000;
/// The pause between two beats if the old servers honour [`TIMEOUT`].
const RARE_BEAT_MILLISECONDS: u64 = 60_000;
/// A new leader spreads its first rare beats over this time.
const TAKEOVER_MILLISECONDS: u64 = 20_000;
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
        match self.instance.metadata.get(ENSEMBLE) {
            // An operator's edit of a released instance may hide the origin of a later copy.
            Some(keeper) => keeper == ensemble && self.origin().is_some(),
            None => matches!(self.origin(), Some(OF_BEATS | OF_OTHER)),
        }
    }

    /// See [`INTERVAL_MILLISECONDS`].
    pub(super) fn has_interval(&self) -> bool {
        self.instance.metadata.get(INTERVAL_KEY) == Some(&INTERVAL_MILLISECONDS.to_string())
    }

    fn has_timeouts(&self) -> bool {
        TIMEOUT_KEYS.iter().all(|key| self.instance.metadata.get(*key).is_some_and(|value| value == TIMEOUT))
    }

    fn is_serving_client(&self) -> bool {
        is_serving(&self.instance) && self.origin().is_none()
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
pub(super) type Endpoint = (String, u32);

pub(super) fn endpoint(instance: &Instance) -> Endpoint {
    (instance.address.ip.clone(), instance.address.port)
}

#[derive(Clone)]
enum Sent {
    Registered(Box<Kept>),
    Deregistered { time: u64 },
    Released { time: u64 },
}

/// A copy that the old servers should list.
#[derive(Clone)]
struct Kept {
    copy: Old,
    /// The time of its last registration.
    time: u64,
    /// The times at which the next beat is due.
    next_beat: u64,
    next_rare_beat: u64,
    /// The row after an operator's last edit.
    edited: Option<Instance>,
    /// The time of the last list that had it.
    listed_time: Option<u64>,
    /// The time since which the clients of the old servers do not get it.
    missing_since: Option<u64>,
    /// The answer to its last request, if that was a refusal.
    refusal: Option<String>,
}

impl Kept {
    fn new(copy: Old, time: u64) -> Kept {
        Kept {
            copy,
            time,
            next_beat: time,
            next_rare_beat: time,
            edited: None,
            listed_time: None,
            missing_since: None,
            refusal: None,
        }
    }
}

/// The memory of one leader. A new plan reaches the same lists.
#[derive(Clone, Default)]
pub(super) struct Plan {
    /// The value of [`ENSEMBLE`].
    ensemble: String,
    /// Whether the old servers are Nacos itself. `rnacos` ignores [`TIMEOUT`], and a member counts a client with rare beats as silent.
    pub(super) is_nacos: bool,
    /// Any number. It spreads the rare beats of all services over time.
    pub(super) phase: u32,
    /// Set by the caller if the old servers may have restarted unseen. The next step resets it.
    pub(super) expects_loss: bool,
    sent: BTreeMap<Endpoint, Sent>,
    copied: Option<Vec<Instance>>,
    empty_since: Option<u64>,
    last_time: u64,
    /// The length of the last list of the old servers.
    last_length: usize,
    /// Whether that list had a copy.
    had_copy: bool,
    /// The time at which the old servers have lost their instances.
    loss_time: u64,
    /// The copies at the members whose clients have not returned since then.
    awaited: BTreeSet<Address>,
}

/// The registrations of both sides at one endpoint.
#[derive(Default)]
struct Place<'a> {
    own: Option<&'a (Instance, Life)>,
    copy: Option<&'a Old>,
    foreign: Option<&'a Old>,
}

pub(super) fn takes_calls((instance, life): &(Instance, Life)) -> bool {
    instance.enabled && *life != Life::Silent && (instance.healthy || *life == Life::Persistent)
}

fn is_serving(instance: &Instance) -> bool {
    instance.healthy && instance.enabled
}

/// Compares the values that an operator can edit.
fn is_alike(one: &Instance, other: &Instance) -> bool {
    one.address == other.address
        && one.enabled == other.enabled
        && one.metadata == other.metadata
        && (one.weight - other.weight).abs() < 0.001
}

impl Plan {
    pub(super) fn of(ensemble_id: u64) -> Plan {
        Plan { ensemble: ensemble_id.to_string(), ..Plan::default() }
    }

    /// `now` is in milliseconds, and never falls. If the old servers miss a request, the caller uses [`Plan::undo_requests`].
    pub(super) fn step(&mut self, now: u64, here: &Here, old: &[Old]) -> Steps {
        let has_paused = now - std::mem::replace(&mut self.last_time, now) > PAUSE_MILLISECONDS;
        self.sent.retain(|_, sent| !has_paused || !matches!(sent, Sent::Registered(_)));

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

        let is_copied = |row: &Old| {
            here.copies.iter().any(|(copy, is_superseded)| !is_superseded && copy.address == row.instance.address)
        };
        let mut requests = Vec::new();
        for (key, place) in places {
            let before = self.sent.remove(&key);
            let (sent, request) = match place.own.filter(|own| takes_calls(own)) {
                Some(own) => self.keep_copy(now, own, &place, before),
                // An earlier leader has found that this row belongs to a client, whatever its metadata say.
                None if before.is_none() && place.own.is_none() && place.copy.is_some_and(is_copied) => {
                    (Some(Sent::Released { time: now }), None)
                }
                None => end_copy(now, &place, before),
            };
            self.sent.extend(sent.map(|sent| (key, sent)));
            requests.extend(request);
        }

        self.note_loss(now, here, old);
        Steps { copies: self.copies(now, here, old), requests }
    }

    /// A step without requests, while those of the last one are `pending`.
    pub(super) fn step_at_members(&mut self, now: u64, here: &Here, old: &[Old], pending: &[(Verb, Old)]) -> Steps {
        // A copy whose deregistration still waits has not outlasted it.
        for (_, row) in pending {
            if let Some(Sent::Deregistered { time }) = self.sent.get_mut(&endpoint(&row.instance)) {
                *time = now;
            }
        }
        self.note_loss(now, here, old);
        Steps { copies: self.copies(now, here, old), requests: Vec::new() }
    }

    /// Forgets the requests since `before`. The next step decides again.
    pub(super) fn undo_requests(&mut self, before: &Plan) {
        let undone = std::mem::replace(&mut self.sent, before.sent.clone());
        // A registration without an answer may have arrived. Its copy must not count as a row that has outlasted an earlier end.
        self.sent.retain(|key, sent| {
            matches!(sent, Sent::Registered(_)) || !matches!(undone.get(key), Some(Sent::Registered(_)))
        });
        self.last_time = before.last_time;
    }

    /// This copy was not deregistered. The next step decides again.
    pub(super) fn repeat_end(&mut self, instance: &Instance, is_ephemeral: bool) {
        let copy = Old { instance: instance.clone(), is_ephemeral };
        self.sent.insert(endpoint(instance), Sent::Registered(Box::new(Kept::new(copy, 0))));
    }

    /// Notes the answer to a request. The lists of the old servers lag from `now` on, which may be long after the step.
    pub(super) fn note_answer(&mut self, now: u64, verb: Verb, instance: &Instance, refusal: Option<String>) {
        match self.sent.get_mut(&endpoint(instance)) {
            Some(Sent::Registered(kept)) => {
                match verb {
                    Verb::Register => kept.time = now,
                    Verb::Unmark if refusal.is_some() => {
                        kept.edited = None;
                        kept.time = now;
                    }
                    _ => {}
                }
                kept.refusal = refusal;
            }
            Some(Sent::Deregistered { time } | Sent::Released { time }) => *time = now,
            None => {}
        }
    }

    /// The copies that the old servers refuse or hide, each with the cause.
    pub(super) fn refusals(&self) -> impl Iterator<Item = (&Address, &str)> {
        let hidden = "the old servers do not list its copy: enable it there, or disable it at the members too";
        self.sent.values().filter_map(move |sent| {
            let Sent::Registered(kept) = sent else { return None };
            let is_hidden = kept.missing_since.is_some_and(|since| self.last_time - since >= SETTLE_MILLISECONDS);
            Some((&kept.copy.instance.address, kept.refusal.as_deref().or(is_hidden.then_some(hidden))?))
        })
    }

    /// A restarted server has lost the copies too, or all of several instances. Its clients return one by one.
    fn note_loss(&mut self, now: u64, here: &Here, old: &[Old]) {
        let has_copy = old.iter().any(|row| row.is_copy_of(&self.ensemble));
        let count = std::mem::replace(&mut self.last_length, old.len());
        let had_copy = std::mem::replace(&mut self.had_copy, has_copy);
        let wants_copy = self.sent.values().any(|sent| matches!(sent, Sent::Registered(_)));
        if std::mem::take(&mut self.expects_loss)
            || (had_copy && wants_copy && !has_copy)
            || (count >= 3 && old.is_empty())
        {
            self.loss_time = now;
            self.awaited = here.copies.iter().map(|(copy, _)| copy.address.clone()).collect();
        } else if now - self.loss_time >= LINGER_MILLISECONDS {
            self.awaited.clear();
        }
        for row in old {
            self.awaited.remove(&row.instance.address);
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
        let kept =
            here.copies.iter().filter(|(copy, is_superseded)| !is_superseded && self.awaited.contains(&copy.address));
        wanted.extend(kept.map(|(copy, _)| copy.clone()));

        // A disabled copy would hide the registration of a client that has moved.
        wanted.retain(|copy| copy.enabled || !here.own.iter().any(|(own, _)| own.address == copy.address));
        wanted.sort_by_key(|instance| (instance.address.clone(), !instance.enabled, !instance.healthy));
        wanted.dedup_by(|next, kept| next.address == kept.address);

        let would_be_empty = !wanted.iter().any(is_serving) && !here.own.iter().any(takes_calls);
        if !would_be_empty || !here.copies.iter().any(|(copy, is_superseded)| is_serving(copy) && !is_superseded) {
            self.empty_since = None;
        } else if now - *self.empty_since.get_or_insert(now) < LINGER_MILLISECONDS {
            return None;
        }

        let present = here.copies.iter().map(|(copy, is_superseded)| (&copy.address, copy.healthy, *is_superseded));
        let is_listed = present.eq(wanted.iter().map(|instance| (&instance.address, instance.healthy, false)));
        // An operator's values hide the other values of a copy, so those are compared with the last step.
        let copied = self.copied.get_or_insert_with(|| here.copies.iter().map(|(copy, _)| copy.clone()).collect());
        if is_listed && (wanted.is_empty() || *copied == wanted) {
            return None;
        }
        copied.clone_from(&wanted);
        Some(wanted)
    }

    fn keep_copy(
        &self,
        now: u64,
        (instance, life): &(Instance, Life),
        place: &Place<'_>,
        before: Option<Sent>,
    ) -> Decided {
        // An edit of the metadata at `rnacos` removes the mark. A persistent row never expires, so it would outlast its instance.
        let is_edited = *life == Life::Persistent
            && matches!(&before, Some(Sent::Registered(kept)) if !kept.copy.is_ephemeral)
            && place.foreign.is_some_and(|row| {
                !row.is_ephemeral && row.origin().is_none() && row.instance.address == instance.address
            });
        // `rnacos` has one row for an endpoint: a copy would replace the registration of a connection, and later delete it.
        if !is_edited
            && *life != Life::Beats
            && place.copy.is_none()
            && place.foreign.is_some_and(Old::is_serving_client)
        {
            return (None, None);
        }

        let copy = marked(instance, *life, &self.ensemble);
        let phase = u64::from(self.phase);
        let known = match before {
            Some(Sent::Registered(kept)) if kept.copy == copy && !is_edited => Some(*kept),
            // The copy of an earlier leader.
            None if place.copy.is_some_and(|row| is_alike(&row.instance, &copy.instance)) => {
                Some(Kept { next_rare_beat: now + phase % TAKEOVER_MILLISECONDS, ..Kept::new(copy.clone(), now) })
            }
            _ => None,
        };

        let is_known = known.is_some();
        let mut kept = known.unwrap_or_else(|| Kept::new(copy.clone(), now));
        let verb = if is_known { self.tend(now, &mut kept, place) } else { Some(Verb::Register) };
        if verb == Some(Verb::Register) {
            kept.time = now;
        }
        if matches!(verb, Some(Verb::Register | Verb::Beat)) {
            kept.next_beat = now + BEAT_MILLISECONDS;
            kept.next_rare_beat = now + RARE_BEAT_MILLISECONDS - (now + phase) % RARE_BEAT_MILLISECONDS;
        }
        (Some(Sent::Registered(Box::new(kept))), verb.map(|verb| (verb, copy)))
    }

    /// The request that an unchanged copy needs.
    fn tend(&self, now: u64, kept: &mut Kept, place: &Place<'_>) -> Option<Verb> {
        let is_taken = place.foreign.is_some_and(Old::is_serving_client);
        let is_missing = !is_taken && place.copy.is_none_or(|row| !row.instance.enabled);
        kept.missing_since = is_missing.then_some(kept.missing_since.unwrap_or(now));
        let age = now - kept.time;

        let Some(row) = place.copy else {
            let is_yielding =
                self.is_nacos && is_taken && kept.listed_time.is_some_and(|time| now - time < YIELD_MILLISECONDS);
            let is_lasting = kept.missing_since.is_some_and(|since| now - since >= SETTLE_MILLISECONDS);
            let pause = if is_lasting { SETTLE_MILLISECONDS } else { REPEAT_MILLISECONDS };
            return (!is_yielding && age >= pause).then_some(Verb::Register);
        };

        kept.listed_time = Some(now);
        if age >= SETTLE_MILLISECONDS {
            // A server that has just restarted makes an instance of a beat, which lacks most metadata.
            let is_bare = kept.copy.instance.metadata.keys().any(|key| !row.instance.metadata.contains_key(key));
            if kept.refusal.is_some() || (self.is_nacos && is_bare) {
                return Some(Verb::Register);
            }
            if self.is_nacos && !is_alike(&row.instance, kept.edited.as_ref().unwrap_or(&kept.copy.instance)) {
                kept.edited = Some(row.instance.clone());
                return Some(Verb::Unmark);
            }
        }

        let is_rare = self.is_nacos && row.instance.healthy && row.has_timeouts();
        let due = if is_rare { kept.next_rare_beat } else { kept.next_beat };
        (kept.copy.is_ephemeral && now >= due).then_some(Verb::Beat)
    }
}

type Decided = (Option<Sent>, Option<(Verb, Old)>);

fn fits(metadata: &Metadata) -> bool {
    let lengths = metadata.iter().map(|(key, value)| key.encode_utf16().count() + value.encode_utf16().count());
    lengths.sum::<usize>() <= METADATA_LENGTH
}

/// Whether Nacos accepts the copy of an instance with these metadata by default.
pub(crate) fn has_room_for_marks(metadata: &Metadata) -> bool {
    let mut metadata = metadata.clone();
    metadata.insert(ORIGIN.to_owned(), OF_OTHER.to_owned());
    fits(&metadata)
}

/// The copy of an instance, with the marks that fit. If not even its origin fits, only a server without the limit takes it, so it gets all.
fn marked(instance: &Instance, life: Life, ensemble: &str) -> Old {
    let mut copy =
        Old { instance: Instance { healthy: true, ..instance.clone() }, is_ephemeral: life != Life::Persistent };
    let metadata = &mut copy.instance.metadata;
    metadata.insert(ORIGIN.to_owned(), if life == Life::Beats { OF_BEATS } else { OF_OTHER }.to_owned());
    let is_limited = fits(metadata);
    let mut add = |keys: &[&str], value: &str| {
        let mut longer = metadata.clone();
        longer.extend(keys.iter().map(|key| ((*key).to_owned(), value.to_owned())));
        if !is_limited || fits(&longer) {
            *metadata = longer;
        }
    };
    add(&[ENSEMBLE], ensemble);
    if life != Life::Persistent {
        add(&TIMEOUT_KEYS, TIMEOUT);
    }
    if life == Life::Beats && !instance.metadata.contains_key(INTERVAL_KEY) {
        add(&[INTERVAL_KEY], &INTERVAL_MILLISECONDS.to_string());
    }
    copy
}

fn end_copy(now: u64, place: &Place<'_>, before: Option<Sent>) -> Decided {
    let (row, was_seen) = match (before, place.copy) {
        (Some(sent @ (Sent::Deregistered { time } | Sent::Released { time })), copy) => {
            return ((copy.is_some() || now - time < MEMORY_MILLISECONDS).then_some(sent), None);
        }
        (Some(Sent::Registered(kept)), listed) if listed.is_some() || place.foreign.is_none() => (kept.copy, true),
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
        let interval = INTERVAL_MILLISECONDS.to_string();
        instance.metadata.retain(|key, value| key != INTERVAL_KEY || *value != interval);
    }
    instance
}
