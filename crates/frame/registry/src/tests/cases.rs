//! Single cases: the lives of instances, overrides and services, and the refusals.

use frontend::UnknownSubject;
use state::LeaseId;

use super::{BEATS, Ensemble, address, disable, name, publish, register};
use crate::prepare::{GRACE_MILLISECONDS, RECENT_MILLISECONDS};
use crate::tables::instance_key;
use crate::{
    Beat, Confirm, Counts, CreateService, DeleteService, Deregister, EndSession, Limits, Metadata, Publish, Refusal,
    Register, Revive, ServiceName, SessionId, SetHealth, SetOverride, UpdateService, all_superseded, beat, counts,
    explain, has_session, instance, reply, select, services, session_instances,
};

const FIRST: &str = "instance/public/group/a/10.0.0.1:1";

fn end(session: u64) -> EndSession {
    EndSession { session, cause: "the client closed its connection".to_owned(), is_silent: false }
}

fn health(port: u32, healthy: bool) -> SetHealth {
    let cause = "3 TCP checks".to_owned();
    let evidence = "connection refused".to_owned();
    SetHealth { service: name("a"), address: address(port), healthy, cause, evidence }
}

#[test]
fn the_formats_of_keys_stay() {
    let key = instance_key(&ServiceName::new("n", "g\0", "s"), &address(258), SessionId(7));
    assert_eq!(key, b"n\0g\xff\0s\x0010.0.0.1\0\0\0\x01\x02DEFAULT\0\0\0\0\0\0\0\0\x07");
    assert_eq!(ServiceName::of_key(&key), Some(ServiceName::new("n", "g\0", "s")));
}

#[test]
fn an_instance_is_listed_once_and_without_a_gap_while_its_client_moves() {
    let mut ensemble = Ensemble::new();
    assert!(ensemble.ask(publish("a", 1, &[1])).unwrap().opened_session);
    let mut moved = publish("a", 2, &[1]);
    moved.instances[0].weight = 5.0;
    ensemble.ask(moved).unwrap();
    assert_eq!(ensemble.ports("a"), [1]);
    assert_eq!(select(&ensemble.state, &name("a"), &[], false).instances[0].instance.weight, 5.0);
    ensemble.expire(SessionId(1).lease());
    assert_eq!(ensemble.ports("a"), [1]);
    assert!(ensemble.why(FIRST).contains("stays listed"));
    ensemble.ask(end(2)).unwrap();
    let why = ensemble.why(FIRST);
    assert!(why.contains("is gone") && why.contains("the client closed its connection"), "{why}");
}

#[test]
fn a_client_that_has_moved_leaves_no_instance_behind() {
    let moves = || publish("a", 2, &[1]).into();
    let endings: [Vec<crate::Action>; 4] = [
        vec![moves(), publish("a", 2, &[]).into()],
        vec![moves(), end(2).into()],
        vec![moves(), publish("a", 3, &[1]).into(), end(3).into()],
        vec![Publish { deregistered: Some(address(1)), ..publish("a", 2, &[]) }.into()],
    ];
    for ending in endings {
        let mut ensemble = Ensemble::new();
        ensemble.ask(publish("a", 1, &[1])).unwrap();
        for action in ending {
            assert_eq!(ensemble.ports("a"), [1]);
            ensemble.ask(action).unwrap();
        }
        assert!(ensemble.ports("a").is_empty());
        ensemble.expire_after(20_000);
        let why = ensemble.why(FIRST);
        assert!(why.contains("is gone") && !why.contains("no sign of life"), "{why}");
    }
}

#[test]
fn a_confirmed_publication_outlives_a_later_one_but_does_not_win_over_it() {
    let mut ensemble = Ensemble::new();
    let weight = |ensemble: &Ensemble| instance(&ensemble.state, &name("a"), &address(1)).unwrap().instance.weight;
    let mut later = publish("a", 2, &[1]);
    later.instances[0].weight = 5.0;
    ensemble.ask(publish("a", 1, &[1])).unwrap();
    ensemble.ask(later).unwrap();
    assert_eq!(all_superseded(&ensemble.state), [(SessionId(1), name("a"))]);
    ensemble.ask(Confirm { service: name("a"), session: 1 }).unwrap();
    assert_eq!((all_superseded(&ensemble.state), weight(&ensemble)), (vec![], 5.0));
    for _ in 0..2 {
        ensemble.ask(Publish { deregistered: Some(address(1)), ..publish("a", 2, &[]) }).unwrap();
        assert_eq!((ensemble.ports("a"), weight(&ensemble)), (vec![1], 1.0));
    }
}

#[test]
fn the_clients_of_a_full_service_can_move_but_not_without_a_limit() {
    let mut ensemble = Ensemble::new();
    ensemble.limits.service_instances = 2;
    for session in 1..=4 {
        ensemble.ask(publish("a", session, &[1, 2])).unwrap();
    }
    assert_eq!(ensemble.ask(publish("a", 5, &[1])), Err(Refusal::TooManyServiceInstances { limit: 2 }));
}

#[test]
fn an_instance_that_has_moved_counts_once_against_the_limit() {
    let mut ensemble = Ensemble::new();
    ensemble.limits.service_instances = 4;
    for session in 1..=3 {
        ensemble.ask(publish("a", session, &[1, 2])).unwrap();
    }
    ensemble.ask(publish("a", 4, &[3])).unwrap();
    ensemble.ask(register("a", 4, BEATS)).unwrap();
    ensemble.ask(register("a", 1, BEATS)).unwrap();
    assert_eq!(ensemble.ask(publish("a", 5, &[5])), Err(Refusal::TooManyServiceInstances { limit: 4 }));
    assert_eq!(ensemble.ask(register("a", 5, BEATS)), Err(Refusal::TooManyServiceInstances { limit: 4 }));
}

#[test]
fn a_beat_does_not_rely_on_the_publication_of_a_session() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1])).unwrap();
    assert_eq!(beat(&ensemble.state, &name("a"), &address(1)), Beat::Unknown);
}

#[test]
fn a_second_instance_of_a_session_replaces_the_first_and_is_recorded() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1])).unwrap();
    ensemble.ask(publish("ab", 1, &[1])).unwrap();
    let outcome = ensemble.ask(publish("a", 1, &[2])).unwrap();
    assert_eq!((outcome.affected, outcome.opened_session), (vec![address(1)], false));
    assert_eq!((ensemble.ports("a"), ensemble.ports("ab")), (vec![2], vec![1]));
    assert!(ensemble.why(FIRST).contains("one list for each service"));
    assert_eq!(session_instances(&ensemble.state, SessionId(1)).len(), 2);
}

#[test]
fn a_repeated_publication_writes_nothing() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1, 2])).unwrap();
    let before = ensemble.state.hash();
    ensemble.ask(publish("a", 1, &[2, 1])).unwrap();
    assert_eq!(ensemble.state.hash(), before);
}

#[test]
fn an_instance_without_beats_becomes_unhealthy_and_is_then_removed() {
    let mut ensemble = Ensemble::new();
    let beaten = |ensemble: &Ensemble| beat(&ensemble.state, &name("a"), &address(1));
    ensemble.ask(register("a", 1, BEATS)).unwrap();
    let Beat::Touch(lease, 4000) = beaten(&ensemble) else { panic!("the beat of a healthy instance is a touch") };
    assert_eq!((ensemble.expire_after(15_000), beaten(&ensemble)), (1, Beat::Revive(4000)));
    assert!(ensemble.why(FIRST).contains("no beat for 15000 ms"));
    ensemble.ask(Revive { service: name("a"), address: address(1) }).unwrap();
    assert_eq!(beaten(&ensemble), Beat::Touch(lease, 4000));
    assert_eq!((ensemble.expire_after(15_000), ensemble.expire_after(25_000)), (1, 1));
    assert_eq!(beaten(&ensemble), Beat::Unknown);
    assert!(ensemble.why(FIRST).contains("no beat for 40000 ms"));
    assert_eq!(ensemble.ask(Revive { service: name("a"), address: address(1) }), Err(Refusal::NoInstance));
}

#[test]
fn an_override_outlives_a_restart_of_its_instance_and_stays_in_its_service() {
    let mut ensemble = Ensemble::new();
    let offered =
        |ensemble: &Ensemble, service: &str| select(&ensemble.state, &name(service), &[], false).instances.len();
    ensemble.ask(publish("a", 1, &[1])).unwrap();
    ensemble.ask(publish("b", 1, &[1])).unwrap();
    ensemble.ask(disable("a", 1)).unwrap();
    assert_eq!((offered(&ensemble, "a"), offered(&ensemble, "b")), (0, 1));
    ensemble.ask(end(1)).unwrap();
    ensemble.ask(publish("a", 2, &[1])).unwrap();
    ensemble.expire_after(GRACE_MILLISECONDS);
    assert_eq!((ensemble.ports("a"), offered(&ensemble, "a")), (vec![1], 0));
    assert!(ensemble.why(FIRST).contains("override sets enabled = false"));
    ensemble.ask(end(2)).unwrap();
    ensemble.expire_after(GRACE_MILLISECONDS);
    ensemble.expire_after(RECENT_MILLISECONDS);
    assert_eq!((counts(&ensemble.state), ensemble.state.lease_count()), (Counts::default(), 0));
}

#[test]
fn the_metadata_of_an_override_are_merged_over_those_of_the_registration() {
    let pairs = |pairs: &[(&str, &str)]| -> Metadata {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    let mut ensemble = Ensemble::new();
    let mut first = register("a", 1, None);
    first.instance.metadata = pairs(&[("zone", "a"), ("version", "1")]);
    ensemble.ask(first).unwrap();
    let both = SetOverride { addresses: vec![address(1), address(2)], listed_only: true, ..disable("a", 1) };
    let added = SetOverride { metadata: pairs(&[("zone", "b"), ("version", "2")]), ..both.clone() };
    assert_eq!(ensemble.ask(added).unwrap().affected, [address(1)]);
    ensemble.ask(SetOverride { remove_keys: vec!["version".to_owned()], ..both }).unwrap();
    let listed = instance(&ensemble.state, &name("a"), &address(1)).unwrap();
    assert_eq!(listed.instance.metadata, pairs(&[("zone", "b"), ("version", "1")]));
    assert!(ensemble.why(FIRST).contains("metadata keys: 1 (zone)"));
}

#[test]
fn an_override_outlasts_its_instance_for_the_stated_time() {
    for is_deregistered in [true, false] {
        let mut ensemble = Ensemble::new();
        ensemble.ask(register("a", 1, BEATS)).unwrap();
        // A deregistration has the present setting. An expiry has none, so it takes that of the override.
        ensemble.limits.override_milliseconds = Some(if is_deregistered { 60_000 } else { 5000 });
        ensemble.ask(disable("a", 1)).unwrap();
        ensemble.limits.override_milliseconds = Some(5000);
        if is_deregistered {
            ensemble.ask(crate::Deregister { service: name("a"), address: address(1), ..Default::default() }).unwrap();
        } else {
            assert_eq!([15_000, 25_000].map(|ttl| ensemble.expire_after(ttl)), [1, 1]);
        }

        assert_eq!(ensemble.expire_after(5000), 1);
        ensemble.ask(register("a", 1, BEATS)).unwrap();
        assert!(instance(&ensemble.state, &name("a"), &address(1)).unwrap().instance.enabled);
    }
}

#[test]
fn the_refusal_of_another_kind_names_the_kind_of_the_service() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(register("a", 1, None)).unwrap();
    ensemble.ask(register("b", 1, BEATS)).unwrap();
    let refusal = ensemble.ask(publish("a", 1, &[2])).unwrap_err();
    assert!(refusal.to_string().starts_with("the service is persistent"), "{refusal}");
    assert_eq!(ensemble.ask(register("b", 2, None)), Err(Refusal::WrongKind { persistent: false }));
}

#[test]
fn a_configured_service_shows_all_instances_as_healthy_at_its_threshold() {
    let mut ensemble = Ensemble::new();
    let shown = |ensemble: &Ensemble| {
        let selection = select(&ensemble.state, &name("a"), &["DEFAULT"], false);
        (selection.is_protected, selection.instances.iter().filter(|listed| listed.instance.healthy).count())
    };
    for port in [1, 2] {
        ensemble.ask(register("a", port, None)).unwrap();
        ensemble.ask(health(port, false)).unwrap();
    }
    assert_eq!(shown(&ensemble), (false, 0));
    ensemble.ask(health(2, true)).unwrap();
    for (protect_threshold, expected) in [(0.4, (false, 1)), (0.5, (true, 2))] {
        ensemble.ask(UpdateService { service: name("a"), protect_threshold, ..UpdateService::default() }).unwrap();
        assert_eq!(shown(&ensemble), expected);
    }
    let why = ensemble.why(FIRST);
    assert!(why.contains("connection refused") && why.contains("protection threshold is reached"), "{why}");
    assert!(select(&ensemble.state, &name("a"), &["other"], false).instances.is_empty());
}

#[test]
fn a_created_service_stays_until_it_is_empty_and_deleted() {
    let mut ensemble = Ensemble::new();
    let create = CreateService { service: name("a"), persistent: true, ..CreateService::default() };
    let delete = DeleteService { service: name("a"), client: String::new() };
    ensemble.ask(create.clone()).unwrap();
    assert_eq!(ensemble.ask(create), Err(Refusal::ServiceExists));
    ensemble.ask(register("a", 1, None)).unwrap();
    ensemble.ask(disable("a", 1)).unwrap();
    assert_eq!(ensemble.ask(delete.clone()), Err(Refusal::ServiceNotEmpty));
    ensemble.ask(Deregister { service: name("a"), address: address(1), client: String::new() }).unwrap();
    assert_eq!(services(&ensemble.state, Some("public"), Some("group")).count(), 1);
    assert_eq!(services(&ensemble.state, Some("pub"), None).count(), 0);
    ensemble.ask(delete.clone()).unwrap();
    assert_eq!((counts(&ensemble.state), ensemble.ask(delete)), (Counts::default(), Err(Refusal::NoService)));
    assert!(ensemble.why("service/public/group/a").contains("was deleted"));
}

#[test]
fn a_large_session_ends_in_steps_and_takes_no_instance_meanwhile() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1, 2, 3])).unwrap();
    ensemble.budget = 1;
    ensemble.ask(end(1)).unwrap();
    assert_eq!((ensemble.ports("a"), has_session(&ensemble.state, SessionId(1))), (vec![2, 3], false));
    assert!(matches!(ensemble.ask(publish("b", 1, &[1])), Err(Refusal::Unavailable(_))));
    assert_eq!([ensemble.expire_after(0), ensemble.expire_after(0), ensemble.expire_after(0)], [1, 1, 0]);
    assert!(ensemble.ports("a").is_empty());
}

#[test]
fn limits_refuse_only_growth() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1, 2, 3])).unwrap();
    ensemble.limits =
        Limits { services: 1, service_instances: 2, session_instances: 2, hold_milliseconds: 1, ..Limits::default() };
    assert_eq!(ensemble.ask(register("b", 1, None)), Err(Refusal::TooManyServices { limit: 1 }));
    assert_eq!(ensemble.ask(publish("a", 2, &[4])), Err(Refusal::TooManyServiceInstances { limit: 2 }));
    assert_eq!(ensemble.ask(publish("a", 1, &[1, 2, 3, 4])), Err(Refusal::TooManyServiceInstances { limit: 2 }));
    ensemble.ask(publish("a", 1, &[4, 5, 6])).unwrap();
    ensemble.limits.service_instances = 4;
    assert_eq!(ensemble.ask(publish("a", 1, &[1, 2, 3, 4])), Err(Refusal::TooManySessionInstances { limit: 2 }));
}

#[test]
fn the_lease_of_another_protocol_is_no_session() {
    let mut ensemble = Ensemble::new();
    ensemble.run(|_, transaction| transaction.grant(LeaseId(1), 5000, 1));
    assert!(ensemble.ask(publish("a", 1, &[1])).is_err());
    ensemble.ask(end(1)).unwrap();
    assert_eq!(ensemble.state.lease(LeaseId(1)).map(|lease| lease.owner), Some(1));
}

#[test]
fn bad_requests_are_refused() {
    let mut ensemble = Ensemble::new();
    let mut heavy = register("a", 1, BEATS);
    let mut large = register("a", 1, BEATS);
    heavy.instance.weight = f64::NAN;
    large.instance.id = "i".repeat(1 << 20);
    for request in [heavy, large, Register { service: name(&"n".repeat(5000)), ..register("a", 1, None) }] {
        assert!(matches!(ensemble.ask(request), Err(Refusal::Invalid(_))));
    }
    assert!(ensemble.ask(publish("a", 0, &[1])).is_err());
    assert!(ensemble.send(b"").is_err() && ensemble.send(b"garbage").is_err());
    assert!(matches!(reply::decode(b""), Err(Refusal::Unavailable(_))), "the reply during a load is empty");
    assert_eq!(explain(&ensemble.state, "service/a"), Err(UnknownSubject::Invalid));
    assert!(matches!(explain(&ensemble.state, FIRST), Err(UnknownSubject::NotFound(_))));
}
