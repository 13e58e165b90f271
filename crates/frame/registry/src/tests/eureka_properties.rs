//! Random requests of Eureka and of other protocols, which a client must be able to follow by deltas alone.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use state::State;

use super::Ensemble;
use super::eureka::{all, cancel, delta, own, scope, set};
use super::properties::{SERVICE_NAMES, action, check_invariants};
use crate::eureka::{self, Change, Entry, Status};
use crate::prepare::RECENT_MILLISECONDS;
use crate::{Action, Version};

/// Two of them are the IDs of foreign instances.
const INSTANCE_IDS: [&str; 4] = ["x", "y", "10.0.0.1:a:1", "10.0.0.1:A:2"];

fn own_action() -> impl Strategy<Value = Action> {
    (0..5, 0..SERVICE_NAMES.len(), 0..INSTANCE_IDS.len(), 1..4_u32, 0..Status::ALL.len()).prop_map(
        |(kind, service, id, port, status)| -> Action {
            let application = SERVICE_NAMES[service];
            let id = INSTANCE_IDS[id];
            let status = Status::ALL[status];
            match kind {
                0 | 1 => own(application, id, port, status).into(),
                2 => cancel(application, id).into(),
                _ => set(application, id, status, kind == 3).into(),
            }
        },
    )
}

/// A client's copy of the registry.
#[derive(Debug, Default, PartialEq)]
struct Replica(BTreeMap<(String, String), Entry>);

impl Replica {
    fn apply(&mut self, entries: Vec<Entry>) {
        for mut entry in entries {
            let key = (entry.registration.application.clone(), entry.registration.id.clone());
            if entry.standing.change() == Change::Deleted {
                self.0.remove(&key);
            } else {
                entry.standing.set_change(Change::Added);
                self.0.insert(key, entry);
            }
        }
    }
}

/// The answers that a cache would hold, each with its key.
#[derive(Default)]
struct Cache {
    parts: Vec<((bool, String, Version), Vec<Entry>)>,
    whole: (u64, Vec<Entry>, Vec<Entry>),
}

impl Cache {
    fn check(&mut self, state: &State) {
        let listed = eureka::applications(state, &scope()).into_iter();
        let listed = listed.map(|one| ((false, one.name.clone(), one.version), eureka::entries(state, &one)));
        let changed = eureka::changed(state, &scope()).0.into_iter();
        let changed =
            changed.map(|one| ((true, one.name.clone(), one.version), eureka::changes(state, &scope(), &one)));
        for (key, entries) in listed.chain(changed) {
            match self.parts.iter().find(|(known, _)| *known == key) {
                Some((_, cached)) => assert_eq!(*cached, entries, "a version has one list"),
                None => self.parts.push((key, entries)),
            }
        }
        let whole = (eureka::revision(state, &scope()), all(state), delta(state));
        assert!(whole.0 > self.whole.0 || whole == self.whole, "each change raises the revision");
        self.whole = whole;
    }
}

fn check_lookups(state: &State) {
    for application in eureka::applications(state, &scope()) {
        assert_eq!(eureka::application(state, &scope(), &application.name), Some(application));
    }
    let all = all(state);
    assert_eq!(all.iter().filter(|entry| !entry.is_foreign).count(), eureka::registered_count(state, &scope()));
    for entry in &all {
        let application = &entry.registration.application;
        let id = &entry.registration.id;
        assert_eq!(eureka::entry(state, &scope(), application, id).as_ref(), Some(entry));
        assert!(eureka::entry_by_id(state, &scope(), id).is_some());
    }
}

proptest! {
    #[test]
    fn deltas_alone_keep_a_copy_equal_to_the_full_list(
        events in vec((prop_oneof![action(), own_action()], 0..24_usize, any::<bool>()), 0..40),
    ) {
        let mut ensemble = Ensemble::new();
        let mut replica = Replica::default();
        let mut cache = Cache::default();
        ensemble.limits.hold_milliseconds = 1;
        for (action, place, is_fetched) in events {
            drop(ensemble.ask(action));
            cache.check(&ensemble.follower);
            let due = ensemble.state.leases().nth(place);
            if let Some((lease, _)) = due.filter(|(_, lease)| lease.ttl_milliseconds != RECENT_MILLISECONDS) {
                ensemble.expire(lease);
            }
            check_invariants(&ensemble.state);
            check_lookups(&ensemble.follower);
            cache.check(&ensemble.follower);
            if is_fetched {
                let mut expected = Replica::default();
                expected.apply(all(&ensemble.follower));
                replica.apply(delta(&ensemble.follower));
                assert_eq!(replica, expected);
                // The next delta must do without the marks of earlier changes.
                ensemble.expire_after(RECENT_MILLISECONDS);
                cache.check(&ensemble.follower);
            }
        }
    }
}
