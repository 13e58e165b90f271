//! Successors of Eureka's silent instances. Removes no instance.
//!
//! A deployment kills instances and starts new ones, and to a hold that looks like a failed path. So each instance that comes up
//! after a silent one of its application was last heard takes that one's place.
//!
//! The instances of a cut zone must stay listed while the others restart or grow. So a successor has the same metadata `zone`, and is
//! no successor if an instance of its application has just cancelled its registration. By default, clients send no zone.
//! Such instances have successors only while too few are silent for a cut zone.

use state::LeaseId;

use super::eureka::Stored;
use super::{Decider, Reason};
use crate::eureka::rows::{OWN, Recent, recent_key};
use crate::eureka::{Registration, Scope, Status, mapping};
use crate::presence::{Census, Clients, Presence, Stage};
use crate::tables::{IDS, INSTANCES, RECENT, decode, key_of, service_of};

/// The most instances of an application that one decision looks at. A deployment of a large one seldom starts a hold.
const SEARCHED_INSTANCES: usize = 64;

/// The tolerance for the time of a last renewal, which no row has. Instances that start this close together replace nobody.
const TOLERANCE_MILLISECONDS: u64 = 1000;

impl Decider<'_, '_> {
    /// A lease of `ttl_milliseconds` has ended. Says whether its instance has a successor, which then counts for no other one.
    pub(super) fn take_successor(&mut self, lease: LeaseId, ttl_milliseconds: u64) -> bool {
        let Some(silent) = self.first_row(lease).and_then(|(_, key)| self.stored(&key)) else { return false };
        let last_heard = self.now().saturating_sub(ttl_milliseconds + TOLERANCE_MILLISECONDS);
        let since = last_heard.max(silent.standing.registered_milliseconds + TOLERANCE_MILLISECONDS);

        let scope = Scope::of(&service_of(&silent.key));
        let renewing = self.instances_in_stage(&scope, &silent.registration.application, Stage::Prompt);
        let successor = renewing.iter().filter_map(|(key, _)| self.stored(key)).find(
            |Stored { registration, standing, .. }| {
                let is_new = standing.status() == Status::Up && standing.up_milliseconds >= since;
                is_new && !standing.has_replaced && self.may_replace(registration, &silent.registration)
            },
        );
        let Some(Stored { key, lease, registration, mut standing, client }) = successor else { return false };

        // No client sees this field, so the delta gets no mark.
        standing.has_replaced = true;
        self.put(INSTANCES, &key, &mapping::publication(registration, standing, client), lease).is_ok()
    }

    /// An instance is up for the first time. Says whether it takes the place of a cancelled or a held one, whose hold then ends.
    pub(super) fn replace_earlier(&mut self, scope: &Scope, new: &Registration) -> bool {
        if self.has_recent_cancellation(scope, &new.application) {
            return true;
        }
        if self.lease_of_hold(Clients::Renewals).is_none() {
            return false;
        }

        let held = self.instances_in_stage(scope, &new.application, Stage::Held);
        let is_near = |key: &[u8]| self.stored(key).is_some_and(|held| self.may_replace(new, &held.registration));
        let Some((_, lease)) = held.into_iter().rfind(|(key, _)| is_near(key)) else { return false };
        let Some(presence) = Presence::of(self.state(), Clients::Renewals, lease) else { return false };

        self.transaction.grant(lease, 1, crate::tables::PROTOCOL.0);
        self.enter(lease, Presence { was_held: false, ..presence }, Stage::Leaving);
        let cause = "its application has a new instance";
        self.record_first_instance(
            lease,
            Reason { action: "is no longer held", cause, evidence: "no sign of life", is_routine: false },
        );
        true
    }

    /// Whether the start of `new` shows that `silent` is dead, and not cut off.
    fn may_replace(&self, new: &Registration, silent: &Registration) -> bool {
        let zone = new.metadata.get(mapping::ZONE);
        if zone != silent.metadata.get(mapping::ZONE) {
            return false;
        }

        // A cut third stays above a quarter until the new instances outnumber it. Two instances are no sign of a zone.
        let census = Census::of(self.state(), Clients::Renewals);
        zone.is_some() || census.silent <= 2 || census.silent * 4 < census.all
    }

    /// Whether the delta lists an instance of this application that its client has cancelled.
    fn has_recent_cancellation(&self, scope: &Scope, application: &str) -> bool {
        let prefix = recent_key(OWN, &key_of(&[&scope.namespace, &scope.group, application]));
        let mut rows = self.state().prefix(RECENT, &prefix);
        let changes = std::iter::from_fn(|| rows.next().map(|(_, row)| decode::<Recent>(row)));
        changes.take(SEARCHED_INSTANCES).filter_map(|recent| recent.last?.standing).any(|last| last.is_cancelled)
    }

    /// The keys in `instances` and the leases.
    fn instances_in_stage(&self, scope: &Scope, application: &str, stage: Stage) -> Vec<(Vec<u8>, LeaseId)> {
        let prefix = key_of(&[&scope.namespace, &scope.group, application]);
        let mut rows = self.state().prefix(IDS, &prefix);
        let all = std::iter::from_fn(|| rows.next().map(|(_, row)| (row.value().to_vec(), row.lease())));
        let is_in_stage = |lease| self.state().get(IDS, &Clients::Renewals.key(stage, lease)).is_some();
        all.take(SEARCHED_INSTANCES).filter(|(_, lease)| is_in_stage(*lease)).collect()
    }
}
