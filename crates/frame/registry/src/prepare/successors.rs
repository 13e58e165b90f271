//! Successors of Eureka's silent instances. Removes no instance.
//!
//! A deployment kills instances and starts new ones, and to a hold that looks like a failed path. So each instance that comes up
//! after a silent one of its application was last heard takes that one's place. A cut zone has no successors, and stays listed.

use state::LeaseId;

use super::eureka::Stored;
use super::{Decider, Reason};
use crate::eureka::{Scope, Status, mapping};
use crate::presence::{Clients, Presence, Stage};
use crate::tables::{IDS, INSTANCES, key_of, service_of};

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
        let successor = renewing.iter().filter_map(|(key, _)| self.stored(key)).find(|Stored { standing, .. }| {
            standing.status() == Status::Up && standing.up_milliseconds >= since && !standing.has_replaced
        });
        let Some(Stored { key, lease, registration, mut standing, client }) = successor else { return false };

        // No client sees this field, so the delta gets no mark.
        standing.has_replaced = true;
        self.put(INSTANCES, &key, &mapping::publication(registration, standing, client), lease).is_ok()
    }

    /// An instance is up for the first time. Says whether that ends the hold of another instance of its application.
    pub(super) fn replace_held(&mut self, scope: &Scope, application: &str) -> bool {
        if self.lease_of_hold(Clients::Renewals).is_none() {
            return false;
        }
        let Some((_, lease)) = self.instances_in_stage(scope, application, Stage::Held).pop() else { return false };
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

    /// The keys in `instances` and the leases.
    fn instances_in_stage(&self, scope: &Scope, application: &str, stage: Stage) -> Vec<(Vec<u8>, LeaseId)> {
        let prefix = key_of(&[&scope.namespace, &scope.group, application]);
        let mut rows = self.state().prefix(IDS, &prefix);
        let all = std::iter::from_fn(|| rows.next().map(|(_, row)| (row.value().to_vec(), row.lease())));
        let is_in_stage = |lease| self.state().get(IDS, &Clients::Renewals.key(stage, lease)).is_some();
        all.take(SEARCHED_INSTANCES).filter(|(_, lease)| is_in_stage(*lease)).collect()
    }
}
