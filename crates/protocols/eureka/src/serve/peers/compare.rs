//! The comparison of a peer's list with the registry. Changes nothing.
//!
//! Eureka serves its list from caches. A change can take 30 seconds to show in it, and a renewal 3.5 minutes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use registry::eureka::{self, Scope, Status, application_name};
use serde_json::value::RawValue;
use state::State;

use super::{Name, Wanted};
use crate::wire::{self, Limits, peer};

/// A list whose newest renewal is older than this has no living instance, however old the list is.
const LIST_AGE_MILLISECONDS: i64 = 180_000;

/// A difference that lasts this long is no effect of a cache.
const LASTING: Duration = Duration::from_secs(60);

/// As long as the delta has a removed instance.
const REMEMBERED: Duration = Duration::from_secs(240);

/// The instances that the registry had at recent comparisons, with their dirty timestamps. A cached list must not bring them back.
///
/// [`eureka::removed`] knows no instance of another protocol, and no further one while the delta is full.
pub(super) type Seen = BTreeMap<Name, (i64, Instant)>;

/// The result of a comparison.
#[derive(Default)]
pub(super) struct Findings<'a> {
    /// Living instances that the registry lacks, or has in an older form.
    pub(super) copies: Vec<(Name, &'a RawValue)>,
    /// Replicas whose life the list shows.
    pub(super) living: Vec<Name>,
    /// The calls that the peer has missed.
    pub(super) missed: Vec<(Name, Wanted)>,
    /// Instances that the peer lacks, or has with another status.
    pub(super) differing: Vec<Name>,
    /// Instances that cannot be read, and may live. The ID is empty if it cannot be read either.
    pub(super) unreadable: BTreeSet<Name>,
    /// Whether the list shows the life of an instance that has expired in the registry. Its client may have moved back.
    pub(super) lists_expired: bool,
}

struct Listed<'a> {
    text: &'a RawValue,
    status: Status,
    dirty_milliseconds: i64,
    renewed_milliseconds: i64,
    lease_milliseconds: i64,
}

/// `now_milliseconds` counts from 1970, by the peer's clock.
pub(super) fn compare<'a>(
    state: &State,
    scope: &Scope,
    list: &'a [u8],
    limits: Limits,
    now_milliseconds: i64,
    seen: &mut Seen,
) -> Result<Findings<'a>, wire::Error> {
    let mut findings = Findings::default();
    let mut all = BTreeMap::new();
    for application in peer::read_list(list)? {
        let name = application_name(&application.name);
        for text in application.instance {
            let Ok(instance) = peer::read_nested(text, &name, limits) else {
                findings.unreadable.extend(id_unless_dead(text, now_milliseconds).map(|id| (name.clone(), id)));
                continue;
            };
            let lease = instance.lease;
            let listed = Listed {
                text,
                status: instance.status,
                dirty_milliseconds: instance.dirty_milliseconds.unwrap_or(0),
                renewed_milliseconds: lease.renewed_milliseconds,
                lease_milliseconds: lease_milliseconds(lease.duration_seconds, lease.interval_seconds),
            };
            all.insert((name.clone(), instance.id().to_owned()), listed);
        }
    }
    // The list's own clock tells dead instances, which Eureka's self-preservation keeps for ever.
    let newest = all.values().map(|listed| listed.renewed_milliseconds).max().unwrap_or(0);
    let made = newest.min(now_milliseconds).max(now_milliseconds - LIST_AGE_MILLISECONDS);
    let lives = |listed: &Listed<'_>| listed.renewed_milliseconds.saturating_add(listed.lease_milliseconds) >= made;

    let now = Instant::now();
    seen.retain(|_, (_, time)| now.duration_since(*time) < REMEMBERED);
    for (application, id, standing) in eureka::standings(state, scope) {
        let name = (application, id);
        seen.insert(name.clone(), (standing.dirty_milliseconds, now));
        match all.remove(&name) {
            Some(listed) if listed.dirty_milliseconds > standing.dirty_milliseconds => {
                findings.copies.extend(lives(&listed).then_some((name, listed.text)));
            }
            Some(listed) if listed.dirty_milliseconds == standing.dirty_milliseconds => {
                findings.living.extend((standing.is_replica && lives(&listed)).then(|| name.clone()));
                findings.differing.extend((listed.status != standing.status()).then_some(name));
            }
            _ if standing.is_replica => {}
            _ => {
                findings.missed.push((name.clone(), Wanted::RENEWAL));
                findings.differing.push(name);
            }
        }
    }
    for (name, listed) in all.into_iter().filter(|(_, listed)| lives(listed)) {
        match eureka::removed(state, scope, &name.0, &name.1) {
            Some(gone) if gone.dirty_milliseconds >= listed.dirty_milliseconds => {
                findings.lists_expired |= !gone.is_cancelled;
                findings
                    .missed
                    .extend(gone.is_cancelled.then(|| (name, Wanted::cancellation(gone.dirty_milliseconds))));
            }
            // A peer that starts copies the instances of other protocols too.
            _ if eureka::entry(state, scope, &name.0, &name.1).is_some() => {
                seen.insert(name, (listed.dirty_milliseconds, now));
            }
            _ if seen.get(&name).is_some_and(|(dirty, _)| *dirty >= listed.dirty_milliseconds) => {}
            _ => findings.copies.push((name, listed.text)),
        }
    }
    Ok(findings)
}

/// The ID of an instance that cannot be read. A dead one is no difference, although Eureka's self-preservation keeps it in the list.
fn id_unless_dead(text: &RawValue, now_milliseconds: i64) -> Option<String> {
    let outline: peer::Outline = peer::parse(text.get().as_bytes()).unwrap_or_default();
    let may_live = outline.lease_info.as_ref().is_none_or(|lease| {
        let span = lease_milliseconds(lease.duration_seconds, lease.interval_seconds);
        lease.renewed_milliseconds.saturating_add(span) >= now_milliseconds - LIST_AGE_MILLISECONDS
    });
    may_live.then(|| outline.id())
}

fn lease_milliseconds(duration_seconds: u32, interval_seconds: u32) -> i64 {
    1000 * i64::from(duration_seconds).max(2 * i64::from(interval_seconds))
}

/// The differences of the last comparison, each with the time at which it began.
#[derive(Default)]
pub(super) struct Differences(BTreeMap<Name, Instant>);

impl Differences {
    /// Takes those of a new comparison, and returns the lasting ones.
    pub(super) fn update(&mut self, names: Vec<Name>, now: Instant) -> BTreeSet<Name> {
        let old = std::mem::take(&mut self.0);
        self.0.extend(
            names
                .into_iter()
                .map(|name| (old.get(&name).copied().unwrap_or(now), name))
                .map(|(since, name)| (name, since)),
        );
        self.0
            .iter()
            .filter(|(_, since)| now.duration_since(**since) >= LASTING)
            .map(|(name, _)| name.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_difference_without_a_break_lasts() {
        let mut differences = Differences::default();
        let start = Instant::now();
        let names = |ids: &[&str]| ids.iter().map(|id| (String::new(), (*id).to_owned())).collect::<Vec<_>>();
        for (seconds, found, lasting) in [(0, &["a", "b"][..], &[][..]), (59, &["a"], &[]), (60, &["a", "b"], &["a"])] {
            let reported = differences.update(names(found), start + Duration::from_secs(seconds));
            assert_eq!(Vec::from_iter(reported), names(lasting));
        }
    }
}
