//! Single cases of Eureka: the rules of status and timestamps, leases, the delta, and the sight of other protocols.

use frontend::UnknownSubject;
use node::Protocol as _;
use prost::Message as _;
use state::State;

use super::{BEATS, Ensemble, address, disable, name, publish, register};
use crate::command::Command;
use crate::eureka::Status::{Down, OutOfService, Starting, Unknown, Up};
use crate::eureka::mapping::foreign_addresses;
use crate::eureka::rows::REVISION;
use crate::eureka::{
    self, Cancel, Change, Entry, MergeMetadata, Port, RECENT_ROWS, Registration, Renewal, Scope, SetStatus, Status,
    Target, application_name,
};
use crate::prepare::{GRACE_MILLISECONDS, RECENT_MILLISECONDS, Registry, SHARED};
use crate::tables::RECENT;
use crate::{Beat, Counts, Deregister, Limits, Metadata, Publisher, Refusal, SetOverride, beat, counts, instance};

pub(super) fn scope() -> Scope {
    Scope::new("public", "group")
}

pub(super) fn target(application: &str, id: &str) -> Target {
    Target { scope: scope(), application: application.to_owned(), id: id.to_owned() }
}

/// A registration whose virtual address is the application in its given spelling.
pub(super) fn own(application: &str, id: &str, port: u32, status: Status) -> eureka::Register {
    let registration = Registration {
        application: application.to_owned(),
        id: id.to_owned(),
        ip: address(port).ip,
        port: Port { number: port.cast_signed(), enabled: true },
        vip_address: Some(application.to_owned()),
        renewal_interval_seconds: 30,
        duration_seconds: 90,
        ..Registration::default()
    };
    let client = "10.0.0.9".to_owned();
    eureka::Register { scope: scope(), registration, status: status.into(), client, ..eureka::Register::default() }
}

pub(super) fn set(application: &str, id: &str, status: Status, ends_override: bool) -> SetStatus {
    SetStatus { target: target(application, id), status: status.into(), ends_override, ..SetStatus::default() }
}

pub(super) fn cancel(application: &str, id: &str) -> Cancel {
    Cancel { target: target(application, id), client: "10.0.0.9".to_owned(), ..Cancel::default() }
}

pub(super) fn all(state: &State) -> Vec<Entry> {
    let applications = eureka::applications(state, &scope());
    applications.iter().flat_map(|application| eureka::entries(state, application)).collect()
}

pub(super) fn delta(state: &State) -> Vec<Entry> {
    eureka::changed(state, &scope()).0.iter().flat_map(|changed| eureka::changes(state, &scope(), changed)).collect()
}

fn pair(key: &str, value: &str) -> Metadata {
    Metadata::from([(key.to_owned(), value.to_owned())])
}

impl Ensemble {
    fn entry(&self, id: &str) -> Entry {
        eureka::entry(&self.state, &scope(), "a", id).unwrap()
    }

    fn status(&self, id: &str) -> (Status, Option<Status>) {
        let standing = self.entry(id).standing;
        (standing.status(), standing.overridden())
    }

    fn renew(&self, id: &str, dirty_milliseconds: Option<i64>) -> Renewal {
        eureka::renewal(&self.state, &scope(), "a", id, dirty_milliseconds)
    }

    fn ids(&self) -> Vec<String> {
        all(&self.state).into_iter().map(|entry| entry.registration.id).collect()
    }

    fn changes(&self) -> Vec<String> {
        let describe = |entry: &Entry| format!("{} {:?}", entry.registration.id, entry.standing.change());
        delta(&self.state).iter().map(describe).collect()
    }

    fn why_eureka(&self, subject: &str) -> String {
        eureka::explain(&self.state, &scope(), subject).unwrap().answer.join(" ")
    }
}

#[test]
fn the_status_after_a_registration_is_the_first_that_a_rule_gives() {
    let cases = [
        (Up, None, Down, Down),
        (Up, Some(OutOfService), Starting, Starting),
        (Up, Some(OutOfService), Unknown, Unknown),
        (Up, Some(OutOfService), Up, OutOfService),
        (Up, Some(Down), Up, Down),
        (Up, None, OutOfService, Up),
        (OutOfService, None, Up, OutOfService),
        (Down, None, Up, Up),
        (Starting, None, OutOfService, OutOfService),
    ];
    for (first, overridden, sent, expected) in cases {
        let mut ensemble = Ensemble::new();
        ensemble.ask(own("a", "x", 1, first)).unwrap();
        if let Some(status) = overridden {
            ensemble.ask(set("a", "x", status, false)).unwrap();
        }
        ensemble.ask(own("a", "x", 1, sent)).unwrap();
        assert_eq!(ensemble.status("x"), (expected, overridden), "{first}, then {sent}");
    }
}

#[test]
fn an_override_in_a_registration_counts_only_if_none_is_stored() {
    let mut ensemble = Ensemble::new();
    for (sent, expected) in [(Unknown, (Up, None)), (Down, (Down, Some(Down))), (Up, (Down, Some(Down)))] {
        ensemble.ask(eureka::Register { status_override: Some(sent.into()), ..own("a", "x", 1, Up) }).unwrap();
        assert_eq!(ensemble.status("x"), expected);
    }
    ensemble.ask(cancel("A", "x")).unwrap();
    assert_eq!(ensemble.ask(cancel("A", "x")), Err(Refusal::NoInstance));
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    assert_eq!(ensemble.status("x"), (Up, None));
}

#[test]
fn the_end_of_an_override_makes_the_client_register_again() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    for unchanging in [set("a", "x", Up, false), set("a", "x", Down, true)] {
        ensemble.ask(unchanging).unwrap();
        assert_eq!(ensemble.status("x"), (Up, None));
    }
    ensemble.ask(set("a", "x", OutOfService, false)).unwrap();
    assert!(ensemble.why_eureka("a/x").contains("is OUT_OF_SERVICE: an override"));
    assert!(matches!(ensemble.renew("x", None), Renewal::Touch(_)));
    ensemble.ask(set("a", "x", Unknown, true)).unwrap();
    assert_eq!((ensemble.status("x"), ensemble.renew("x", None)), ((Unknown, None), Renewal::Outdated));
    assert_eq!(ensemble.ask(set("a", "X", Up, false)), Err(Refusal::NoInstance));
}

#[test]
fn dirty_timestamps_order_registrations_and_renewals() {
    let mut ensemble = Ensemble::new();
    let at = |dirty, status| eureka::Register { dirty_milliseconds: Some(dirty), ..own("a", "x", 1, status) };
    for (dirty, sent, expected) in [(100, Up, Up), (99, Down, Up), (100, Down, Down)] {
        ensemble.ask(at(dirty, sent)).unwrap();
        assert_eq!(ensemble.status("x").0, expected);
    }
    assert!(matches!(ensemble.renew("x", Some(100)), Renewal::Touch(_)));
    assert_eq!((ensemble.renew("x", Some(101)), ensemble.renew("y", None)), (Renewal::Outdated, Renewal::Unknown));
    ensemble.ask(SetStatus { dirty_milliseconds: Some(200), ..set("a", "x", Up, false) }).unwrap();
    assert_eq!(ensemble.entry("x").standing.dirty_milliseconds, 200);
    ensemble.now = 5000;
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    assert_eq!(ensemble.entry("x").standing.dirty_milliseconds, 5000);
}

#[test]
fn merged_metadata_last_until_the_next_registration_and_have_a_limit() {
    let mut ensemble = Ensemble::new();
    let merge = |metadata| MergeMetadata { target: target("a", "x"), metadata, client: String::new() };
    assert_eq!(ensemble.ask(merge(pair("k", "v"))), Err(Refusal::NoInstance));
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    ensemble.ask(merge(pair("k", "v"))).unwrap();
    ensemble.ask(merge(pair("l", "w"))).unwrap();
    assert_eq!(ensemble.entry("x").registration.metadata.len(), 2);
    assert!(matches!(ensemble.ask(merge(pair("m", &"w".repeat(1 << 18)))), Err(Refusal::Invalid(_))));
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    assert!(ensemble.entry("x").registration.metadata.is_empty());
}

#[test]
fn an_instance_ends_with_a_lease_of_at_least_two_intervals_and_leaves_nothing() {
    let mut ensemble = Ensemble::new();
    let mut brief = own("a", "x", 1, Up);
    brief.registration.renewal_interval_seconds = 10;
    brief.registration.duration_seconds = 10;
    ensemble.ask(brief).unwrap();
    ensemble.now = 7;
    assert_eq!((ensemble.expire_after(20_000), ensemble.renew("x", None)), (1, Renewal::Unknown));
    let gone = delta(&ensemble.state).remove(0);
    assert_eq!((gone.standing.change(), gone.standing.removed_milliseconds), (Change::Deleted, 7));
    assert_eq!(gone.registration.port.number, 1);
    for why in
        [ensemble.why_eureka("A"), ensemble.why_eureka("a/x"), ensemble.why("instance/public/group/a/10.0.0.1:1")]
    {
        assert!(why.contains("is gone") && why.contains("no renewal for 20 s"), "{why}");
    }
    assert!(matches!(eureka::explain(&ensemble.state, &scope(), "a/y"), Err(UnknownSubject::NotFound(_))));
    assert_eq!(eureka::last_scope(&ensemble.state), Some(scope()));
    ensemble.expire_after(GRACE_MILLISECONDS);
    ensemble.expire_after(RECENT_MILLISECONDS);
    assert_eq!((counts(&ensemble.state), ensemble.state.lease_count()), (Counts::default(), 0));
    assert!(ensemble.changes().is_empty());
}

#[test]
fn two_ids_at_one_address_stay_two_and_an_id_can_move() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    ensemble.ask(own("a", "y", 1, Down)).unwrap();
    assert_eq!((ensemble.ids().len(), ensemble.ports("a")), (2, vec![1]));
    assert!(instance(&ensemble.state, &name("a"), &address(1)).unwrap().instance.healthy);
    ensemble.limits = Limits { services: 1, service_instances: 2, ..Limits::default() };
    ensemble.ask(own("a", "y", 2, Up)).unwrap();
    assert_eq!((ensemble.ports("a"), eureka::registered_count(&ensemble.state, &scope())), (vec![1, 2], 2));
    assert_eq!(ensemble.ask(own("a", "z", 3, Up)), Err(Refusal::TooManyServiceInstances { limit: 2 }));
    assert_eq!(ensemble.ask(own("b", "z", 3, Up)), Err(Refusal::TooManyServices { limit: 1 }));
    for id in [String::new(), "i".repeat(5000)] {
        assert!(matches!(ensemble.ask(own("a", &id, 1, Up)), Err(Refusal::Invalid(_))));
    }
}

#[test]
fn other_protocols_see_an_instance_of_eureka_but_do_not_hold_it() {
    let mut ensemble = Ensemble::new();
    let mut secure = own("orderService", "x", 1, Up);
    secure.registration.secure_port = Port { number: 443, enabled: true };
    ensemble.ask(secure).unwrap();
    let listed = instance(&ensemble.state, &name("orderService"), &address(443)).unwrap();
    assert_eq!((listed.publisher, listed.instance.metadata), (Publisher::Renewals, pair("secure", "true")));
    assert!(all(&ensemble.state)[0].registration.metadata.is_empty());

    let mut other = own("A", "x", 1, Up);
    other.registration.vip_address = Some("other".to_owned());
    ensemble.ask(other).unwrap();
    ensemble.ask(Deregister { service: name("a"), address: address(1), client: String::new() }).unwrap();
    assert_eq!((ensemble.ports("a"), beat(&ensemble.state, &name("a"), &address(1))), (vec![1], Beat::Unknown));
    ensemble.ask(disable("a", 1)).unwrap();
    assert_eq!(ensemble.status("x"), (OutOfService, Some(OutOfService)));
    ensemble.ask(set("a", "x", Unknown, true)).unwrap();
    assert_eq!(ensemble.status("x"), (Up, None));
    ensemble.ask(SetOverride { enabled: Some(true), ..disable("a", 1) }).unwrap();
    ensemble.ask(set("a", "x", OutOfService, false)).unwrap();
    assert!(!instance(&ensemble.state, &name("a"), &address(1)).unwrap().instance.enabled);
}

#[test]
fn the_kind_of_a_service_neither_refuses_nor_follows_an_instance_of_eureka() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    ensemble.ask(register("a", 2, None)).unwrap();
    ensemble.ask(own("a", "y", 3, Up)).unwrap();
    assert_eq!(ensemble.ports("a"), [1, 2, 3]);
    assert_eq!(ensemble.ask(register("a", 4, BEATS)), Err(Refusal::WrongKind { persistent: true }));
}

#[test]
fn eureka_sees_and_disables_a_foreign_instance_but_does_not_hold_it() {
    const ID: &str = "10.0.0.1:a:1";
    let mut ensemble = Ensemble::new();
    let mut other = register("A", 2, None);
    other.instance.address.ip = "::1".to_owned();
    other.instance.address.cluster = "west".to_owned();
    other.instance.weight = 0.0;
    other.instance.metadata = pair("secure", "true");
    ensemble.ask(other).unwrap();
    ensemble.ask(register("a", 1, BEATS)).unwrap();
    assert_eq!(ensemble.ids(), [ID, "::1:A:2:west"]);
    let secure = eureka::entry_by_id(&ensemble.state, &scope(), "::1:A:2:west").unwrap();
    assert_eq!(secure.registration.secure_port, Port { number: 2, enabled: true });
    assert_eq!((secure.standing.status(), secure.registration.port.enabled), (OutOfService, false));
    assert_eq!((ensemble.renew(ID, None), ensemble.ask(cancel("a", ID))), (Renewal::Unknown, Err(Refusal::NoInstance)));
    for ending in [set("a", ID, Up, false), set("a", ID, Unknown, true)] {
        ensemble.ask(set("a", ID, OutOfService, false)).unwrap();
        assert!(!instance(&ensemble.state, &name("a"), &address(1)).unwrap().instance.enabled);
        ensemble.ask(ending).unwrap();
        assert_eq!(ensemble.status(ID), (Up, None));
    }
    ensemble.expire_after(15_000);
    let why = ensemble.why_eureka(&format!("a/{ID}"));
    assert!(why.contains("is DOWN") && why.contains("no beat for 15000 ms"), "{why}");
}

#[test]
fn an_application_that_registers_with_both_is_listed_once_on_each_side() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(publish("a", 1, &[1])).unwrap();
    assert_eq!(ensemble.changes(), ["10.0.0.1:a:1 Added"]);
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    ensemble.ask(publish("a", 2, &[1])).unwrap();
    assert_eq!(ensemble.ids(), ["x"]);
    assert_eq!(ensemble.changes(), ["10.0.0.1:a:1 Deleted", "x Added"]);
    let listed = crate::instances(&ensemble.state, &name("a"));
    assert!(matches!(listed.as_slice(), [only] if matches!(only.publisher, Publisher::Session(_))));
    ensemble.ask(cancel("a", "x")).unwrap();
    assert_eq!(ensemble.changes(), ["x Deleted", "10.0.0.1:a:1 Modified"]);
}

#[test]
fn the_marks_of_one_minute_share_a_lease() {
    let mut ensemble = Ensemble::new();
    for (now, id) in [(0, "x"), (59_999, "y"), (60_000, "z"), (60_001, "x")] {
        ensemble.now = now;
        ensemble.ask(own("a", id, 1, Up)).unwrap();
    }
    let of_marks = ensemble.state.leases().filter(|(_, lease)| lease.ttl_milliseconds == RECENT_MILLISECONDS);
    let leases: Vec<_> = of_marks.map(|(id, _)| id).collect();
    assert_eq!(leases.len(), 2);
    ensemble.expire(leases[0]);
    assert_eq!(ensemble.changes(), ["x Added", "z Added"]);
}

#[test]
fn a_delta_without_room_is_incomplete_until_its_marks_end() {
    let mut ensemble = Ensemble::new();
    let ports: Vec<u32> = (1..).take(RECENT_ROWS).collect();
    ensemble.ask(publish("a", 1, &ports)).unwrap();
    assert!(eureka::changed(&ensemble.state, &scope()).1);
    ensemble.ask(own("b", "x", 1, Up)).unwrap();
    let (changed, is_complete) = eureka::changed(&ensemble.state, &scope());
    assert_eq!((changed.len(), changed[0].count, is_complete), (1, RECENT_ROWS, false));
    ensemble.expire_after(RECENT_MILLISECONDS);
    assert_eq!(eureka::changed(&ensemble.state, &scope()), (vec![], true));
}

#[test]
fn neither_an_import_nor_an_expiry_is_the_first_to_use_the_table_of_marks() {
    let mut ensemble = Ensemble::new();
    crate::decide(&mut ensemble.state, 0, register("a", 1, BEATS)).unwrap();
    ensemble.follower = ensemble.state.clone();
    let before = eureka::revision(&ensemble.state, &scope());
    assert_eq!(ensemble.expire_after(15_000), 1);
    assert!(ensemble.state.is_empty(RECENT) && eureka::revision(&ensemble.state, &scope()) > before);
}

#[test]
fn a_letter_without_a_reversible_upper_case_stays() {
    assert_eq!(application_name("straße-é"), "STRAßE-É");
}

#[test]
fn a_removal_comes_before_the_successor_at_its_address() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(own("a", "old", 1, Up)).unwrap();
    ensemble.ask(cancel("a", "old")).unwrap();
    ensemble.ask(own("a", "new", 1, Up)).unwrap();
    assert_eq!(ensemble.changes(), ["old Deleted", "new Added"]);
}

#[test]
fn each_call_that_changes_an_instance_renews_its_lease() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(own("a", "x", 1, Up)).unwrap();
    let Renewal::Touch(lease) = ensemble.renew("x", None) else { panic!("the instance has no lease") };
    let calls: [crate::Action; 5] = [
        set("a", "x", Up, false).into(),
        set("a", "x", Down, false).into(),
        set("a", "x", Up, true).into(),
        MergeMetadata { target: target("a", "x"), metadata: pair("k", "v"), client: String::new() }.into(),
        eureka::Register { dirty_milliseconds: Some(-1), ..own("a", "x", 1, Up) }.into(),
    ];
    for (place, call) in calls.into_iter().enumerate() {
        assert!(ensemble.run(|_, transaction| transaction.checkpoint(lease, 1)));
        ensemble.ask(call).unwrap();
        assert_eq!(ensemble.state.lease(lease).unwrap().remaining_milliseconds, 90_000, "call {place}");
    }
}

#[test]
fn only_a_registration_that_needs_no_more_room_passes_a_full_quota() {
    let is_essential = |register: eureka::Register| {
        Registry.is_essential(&Command { limits: Limits::default(), action: Some(register.into()) }.encode_to_vec())
    };
    let replacing = |application, id| eureka::Register { only_replaces: true, ..own(application, id, 1, Up) };
    assert!(is_essential(replacing("a", "x")) && !is_essential(own("a", "x", 1, Up)));
    let mut ensemble = Ensemble::new();
    let mut larger = replacing("a", "x");
    larger.registration.metadata = pair("k", "v");
    ensemble.ask(own("a", "x", 1, Starting)).unwrap();
    for growing in [larger, replacing("a", "y"), replacing("A", "x")] {
        assert_eq!(ensemble.ask(growing), Err(Refusal::NoInstance));
    }
    ensemble.ask(replacing("a", "x")).unwrap();
    assert_eq!(ensemble.status("x"), (Up, None));
}

#[test]
fn an_id_that_repeats_the_name_of_a_service_is_read_in_few_ways() {
    assert!(foreign_addresses("a", &"1:a:".repeat(4000)).len() <= 16);
    let mut ensemble = Ensemble::new();
    let mut repeating = register("1", 1, None);
    repeating.instance.address.ip = "1:1:1:1:1:1:1:1".to_owned();
    ensemble.ask(repeating).unwrap();
    assert!(eureka::entry_by_id(&ensemble.state, &scope(), "1:1:1:1:1:1:1:1:1:1").is_some());
}

#[test]
fn the_delta_after_a_load_is_incomplete_for_a_while_and_its_version_does_not_fall() {
    let mut ensemble = Ensemble::new();
    let rules = SHARED.load_rules;
    rules.adapt(&mut ensemble.state);
    assert!(ensemble.state.is_empty(RECENT));
    ensemble.ask(register("a", 1, None)).unwrap();
    ensemble.expire_after(RECENT_MILLISECONDS);
    rules.adapt(&mut ensemble.state);
    ensemble.follower = ensemble.state.clone();
    let before = eureka::revision(&ensemble.state, &scope());
    assert_eq!(eureka::changed(&ensemble.state, &scope()), (vec![], false));
    assert_eq!(ensemble.expire_after(RECENT_MILLISECONDS), 1);
    assert!(eureka::changed(&ensemble.state, &scope()).1 && eureka::revision(&ensemble.state, &scope()) > before);

    let number = |number: u64| number.encode_to_vec();
    for (loaded, expected) in [(None, 6), (Some(number(3)), 6), (Some(number(9)), 10)] {
        assert_eq!(rules.merge(RECENT, REVISION, &number(5), loaded.as_deref()), Some(number(expected)));
    }
}

#[test]
fn an_override_through_eureka_holds_for_all_registrations_of_its_address() {
    let mut west = publish("a", 1, &[1]);
    west.instances[0].address.cluster = "west".to_owned();
    let others: [crate::Action; 4] =
        [register("a", 1, BEATS).into(), west.into(), publish("A", 1, &[1]).into(), own("a", "dead", 1, Up).into()];
    for other in others {
        let mut ensemble = Ensemble::new();
        ensemble.ask(other).unwrap();
        ensemble.ask(own("a", "x", 1, Up)).unwrap();
        let offered = |state: &State| ["a", "A"].map(|one| crate::select(state, &name(one), &[], true).instances.len());
        let before = offered(&ensemble.state);
        for (status, ends_override) in [(OutOfService, true), (Down, false)] {
            ensemble.ask(set("a", "x", status, false)).unwrap();
            assert_eq!(offered(&ensemble.state), [0, 0]);
            ensemble.ask(set("a", "x", Up, ends_override)).unwrap();
            assert_eq!(offered(&ensemble.state), before);
        }
        ensemble.ask(set("a", "x", OutOfService, false)).unwrap();
        ensemble.ask(own("a", "successor", 1, Up)).unwrap();
        assert_eq!(offered(&ensemble.state)[0], 1);
        ensemble.ask(set("a", "x", Down, false)).unwrap();
        assert_eq!(offered(&ensemble.state)[0], 1);
    }
}

#[test]
fn a_foreign_name_with_a_comma_gets_no_virtual_address() {
    let mut ensemble = Ensemble::new();
    for (service, expected) in [("team-a", Some("team-a")), ("team-a,billing", None)] {
        ensemble.ask(register(service, 1, BEATS)).unwrap();
        let entry = eureka::entry(&ensemble.state, &scope(), service, &format!("10.0.0.1:{service}:1")).unwrap();
        let addresses = [entry.registration.vip_address, entry.registration.secure_vip_address];
        assert_eq!(addresses.each_ref().map(Option::as_deref), [expected; 2]);
    }
}
