//! Instances that come from Eureka servers, and the fields that Eureka's clients get for an instance of another protocol.

use super::eureka::{all, cancel, delta, own, scope, target};
use super::{Ensemble, register};
use crate::eureka::Status::{OutOfService, Up};
use crate::eureka::{self, Cancel, Register, Renew, Source, Standing, Status};
use crate::{Address, Refusal};

fn from(source: Source, dirty_milliseconds: i64, status: Status) -> Register {
    let mut register = own("a", "x", 1, status);
    register.registration.duration_seconds = 10;
    register.registration.renewal_interval_seconds = 1;
    Register { source: source.into(), dirty_milliseconds: Some(dirty_milliseconds), ..register }
}

fn cancel_by_peer(dirty_milliseconds: i64) -> Cancel {
    Cancel { replica_dirty_milliseconds: Some(dirty_milliseconds), ..cancel("a", "x") }
}

fn stored(ensemble: &Ensemble) -> Option<Standing> {
    eureka::standing(&ensemble.state, &scope(), "A", "x").map(|(standing, _)| standing)
}

#[test]
fn the_cancellation_of_a_peer_removes_no_successor() {
    for successor in [Source::Client, Source::Peer] {
        let mut ensemble = Ensemble::new();
        ensemble.ask(from(Source::Peer, 1, Up)).unwrap();
        ensemble.ask(from(successor, 2, Up)).unwrap();
        assert_eq!(ensemble.ask(cancel_by_peer(1)), Err(Refusal::NoInstance));
        assert_eq!(ensemble.ask(cancel_by_peer(2)).is_ok(), successor == Source::Peer);
    }
}

#[test]
fn a_late_copy_does_not_undo_a_removal() {
    // The peer's cancellation may have been that of a predecessor, so its next registration counts at once.
    for (removal, source, dirty, now, is_back) in [
        (cancel("a", "x"), Source::Peer, 5, 59_999, false),
        (cancel("a", "x"), Source::Peer, 5, 60_000, true),
        (cancel("a", "x"), Source::Peer, 6, 0, true),
        (cancel("a", "x"), Source::Client, 5, 0, true),
        (cancel_by_peer(5), Source::Peer, 5, 0, true),
        (cancel_by_peer(5), Source::PeerList, 5, 60_000, false),
        (cancel_by_peer(5), Source::PeerList, 6, 0, true),
    ] {
        let mut ensemble = Ensemble::new();
        ensemble.ask(from(Source::Peer, 5, Up)).unwrap();
        ensemble.ask(removal).unwrap();
        ensemble.now = now;
        ensemble.ask(from(source, dirty, Up)).unwrap();
        assert_eq!(stored(&ensemble).is_some(), is_back, "{source:?} {dirty} {now}");
    }
}

#[test]
fn the_status_of_a_peer_wins_over_the_stored_one_unless_its_list_is_as_old() {
    for (source, expected) in [(Source::Peer, Up), (Source::PeerList, OutOfService), (Source::Client, OutOfService)] {
        let mut ensemble = Ensemble::new();
        ensemble.ask(from(Source::Client, 1, OutOfService)).unwrap();
        ensemble.ask(from(source, 1, Up)).unwrap();
        assert_eq!(stored(&ensemble).unwrap().status(), expected, "{source:?}");
    }
}

#[test]
fn a_renewal_moves_an_instance_to_its_side_and_a_replica_has_a_long_lease() {
    let mut ensemble = Ensemble::new();
    ensemble.ask(from(Source::Peer, 1, Up)).unwrap();
    let revision = eureka::revision(&ensemble.state, &scope());
    for (sent, is_replica, ttl) in [(None, true, 90_000), (Some(false), false, 10_000), (Some(true), true, 90_000)] {
        ensemble.ask(Renew { target: target("a", "x"), is_replica: sent }).unwrap();
        let (standing, lease) = eureka::standing(&ensemble.state, &scope(), "A", "x").unwrap();
        assert_eq!((standing.is_replica, ensemble.state.lease(lease).unwrap().ttl_milliseconds), (is_replica, ttl));
        let listed: Vec<_> = eureka::standings(&ensemble.state, &scope()).collect();
        assert_eq!(listed, [("A".to_owned(), "x".to_owned(), standing)]);
    }
    assert_eq!(eureka::revision(&ensemble.state, &scope()), revision);
}

#[test]
fn a_foreign_instance_has_a_home_page_a_zone_and_the_time_of_its_first_registration() {
    for (ip, cluster, metadata, url, zone) in [
        ("10.0.0.1", "DEFAULT", ("a", "b"), "http://10.0.0.1:80/", None),
        ("10.0.0.1", "zone-a", ("secure", "true"), "https://10.0.0.1:80/", Some("zone-a")),
        ("fd00::1", "zone-a", ("zone", "own"), "http://[fd00::1]:80/", Some("own")),
    ] {
        let mut ensemble = Ensemble::new();
        let mut request = register("a", 80, None);
        request.instance.address = Address::new(ip, 80, cluster);
        request.instance.metadata.insert(metadata.0.to_owned(), metadata.1.to_owned());
        for now in [7, 8] {
            ensemble.now = now;
            ensemble.ask(request.clone()).unwrap();
        }
        for entry in [all(&ensemble.state).remove(0), delta(&ensemble.state).remove(0)] {
            assert_eq!(entry.registration.home_page_url.as_deref(), Some(url));
            assert_eq!(entry.registration.metadata.get("zone").map(String::as_str), zone);
            assert_eq!((entry.standing.registered_milliseconds, entry.standing.up_milliseconds), (7, 7));
        }
    }
}
