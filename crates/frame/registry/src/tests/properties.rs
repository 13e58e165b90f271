//! Random sequences of requests and expiries, which must keep the invariants of the decisions.

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use state::{LeaseId, State};

use super::{BEATS, Ensemble, address, disable, name, publish, register};
use crate::tables::{count_publications, key_of};
use crate::{
    Action, Confirm, DeleteService, Deregister, EndHold, EndSession, INSTANCES, Limits, OVERRIDES, Publisher, Revive,
    SERVICES, ServiceName, SetPresence, UpdateService, instance, instances, publications, services, version,
};

pub(super) const SERVICE_NAMES: [&str; 4] = ["a", "A", "ab", "a\0"];

#[derive(Clone, Debug)]
enum Event {
    Request(Box<Action>),
    /// The lease at this place expires.
    Expiry(usize),
}

pub(super) fn action() -> impl Strategy<Value = Action> {
    (0..12, 0..SERVICE_NAMES.len(), 1..4_u64, 1..4_u32, vec(1..4_u32, 0..3)).prop_map(
        |(kind, place, session, port, ports)| -> Action {
            let service = SERVICE_NAMES[place];
            let client = String::new();
            match kind {
                0 => publish(service, session, &ports).into(),
                1 => EndSession { session, cause: client, is_silent: port > 1 }.into(),
                2 => register(service, port, BEATS).into(),
                3 => register(service, port, None).into(),
                4 => Deregister { service: name(service), address: address(port), client }.into(),
                5 => Revive { service: name(service), address: address(port) }.into(),
                6 => disable(service, port).into(),
                7 => UpdateService { service: name(service), ..UpdateService::default() }.into(),
                8 => Confirm { service: name(service), session }.into(),
                9 => SetPresence { session, ttl_milliseconds: 20_000, is_silent: port > 1 }.into(),
                10 => EndHold { clients: port.cast_signed() - 1 }.into(),
                _ => DeleteService { service: name(service), client }.into(),
            }
        },
    )
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => action().prop_map(|action| Event::Request(Box::new(action))),
        1 => (0..8_usize).prop_map(Event::Expiry),
    ]
}

pub(super) fn check_invariants(state: &State) {
    let mut in_services = 0;
    for (name, service) in services(state, None, None) {
        let published = publications(state, &name);
        in_services += published.len();
        let mut of_a_kind = published.iter().filter(|listed| listed.publisher != Publisher::Renewals);
        assert!(of_a_kind.all(|listed| listed.is_ephemeral() != service.persistent));
        let has_lease = state.get(SERVICES, &name.key()).unwrap().lease() != LeaseId::NONE;
        assert_eq!(has_lease, published.is_empty() && !service.configured);
        let mut addresses: Vec<_> = published
            .into_iter()
            .filter(|listed| !listed.is_superseded)
            .map(|listed| listed.instance.address)
            .collect();
        addresses.dedup();
        let each: Vec<_> = addresses.iter().map(|address| instance(state, &name, address).unwrap()).collect();
        assert_eq!(instances(state, &name), each);
    }
    assert_eq!(in_services, state.len(INSTANCES), "each instance has its service");
    let mut overrides = state.prefix(OVERRIDES, &[]);
    while let Some((key, row)) = overrides.next() {
        assert_eq!(row.lease() == LeaseId::NONE, count_publications(state, key) > 0);
    }
}

proptest! {
    #[test]
    fn any_sequence_keeps_the_invariants_and_leaves_nothing_ephemeral(
        events in vec(event(), 0..60),
        in_steps in any::<bool>(),
        hold_milliseconds in 0..2_u64,
    ) {
        let mut ensemble = Ensemble::new();
        ensemble.limits = Limits { services: 2, service_instances: 4, session_instances: 3, hold_milliseconds, ..Limits::default() };
        ensemble.budget = if in_steps { 1 } else { u64::MAX };
        let lease_at = |state: &State, place: usize| state.leases().nth(place).map(|(id, _)| id);
        let read = |state: &State| (version(state, &name("a")), publications(state, &name("a")));
        let mut seen = vec![read(&ensemble.state)];
        for event in events {
            match event {
                // The ensemble checks that a refusal writes nothing.
                Event::Request(action) => drop(ensemble.ask(*action)),
                Event::Expiry(place) => {
                    if let Some(lease) = lease_at(&ensemble.state, place) {
                        ensemble.expire(lease);
                    }
                }
            }
            check_invariants(&ensemble.state);
            let now = read(&ensemble.follower);
            assert!(seen.iter().all(|earlier| earlier.0 != now.0 || earlier.1 == now.1), "a version has one list");
            seen.push(now);
        }
        for turn in 0..1000 {
            let Some(lease) = lease_at(&ensemble.state, turn % ensemble.state.leases().count().max(1)) else { break };
            ensemble.expire(lease);
        }
        check_invariants(&ensemble.state);
        assert_eq!(ensemble.state.lease_count(), 0);
        for service in SERVICE_NAMES {
            assert!(publications(&ensemble.state, &name(service)).iter().all(|listed| !listed.is_ephemeral()));
        }
    }

    #[test]
    fn any_name_comes_back_from_its_key(parts in any::<[String; 3]>(), rest in any::<Vec<u8>>()) {
        let key = [key_of(&[&parts[0], &parts[1], &parts[2]]), rest].concat();
        assert_eq!(ServiceName::of_key(&key), Some(ServiceName::new(&parts[0], &parts[1], &parts[2])));
    }

    #[test]
    fn any_bytes_keep_the_invariants(request in any::<Vec<u8>>()) {
        let mut ensemble = Ensemble::new();
        drop(ensemble.send(&request));
        check_invariants(&ensemble.state);
    }
}
