//! Silent clients on a simulated clock: single deaths, failed paths, and the ends of holds.

use std::collections::BTreeMap;
use std::ops::Range;

use state::LeaseId;

use super::eureka::{cancel, own, scope, set, target};
use super::{BEATS, Ensemble, address, disable, name, publish, register};
use crate::eureka::{self, Renew, Renewal, Status};
use crate::{Beat, Clients, EndHold, EndSession, Revive, SessionId, SetPresence, held_count, is_prompt, select};

const HOLD_SECONDS: u64 = 900;
const ALL: Range<u32> = 1..21;
const NONE: Range<u32> = 0..0;

/// 20 clients, whose signs of life are spread over their interval.
struct Fleet {
    ensemble: Ensemble,
    clients: Clients,
    /// The metadata `zone` of Eureka's instances.
    zone: Option<&'static str>,
    /// The leader's memory: the last touch of each lease.
    touched: BTreeMap<LeaseId, u64>,
}

impl Fleet {
    fn new(clients: Clients) -> Fleet {
        Fleet::in_zone(clients, None)
    }

    fn in_zone(clients: Clients, zone: Option<&'static str>) -> Fleet {
        let mut fleet = Fleet { ensemble: Ensemble::new(), clients, zone, touched: BTreeMap::new() };
        fleet.ensemble.now = 120_000;
        // They register before an upgrade, and gain their protection by a sign of life.
        ALL.for_each(|port| fleet.register(port));
        fleet.ensemble.limits.hold_milliseconds = HOLD_SECONDS * 1000;
        fleet.pass(60, ALL);
        fleet
    }

    fn register(&mut self, port: u32) {
        let done = match self.clients {
            Clients::Renewals => {
                let mut request = own("a", &port.to_string(), port, Status::Up);
                request.registration.metadata.extend(self.zone.map(|zone| ("zone".to_owned(), zone.to_owned())));
                self.ensemble.ask(request)
            }
            Clients::Beats => self.ensemble.ask(register("a", port, BEATS)),
            Clients::Sessions => self.ensemble.ask(publish("a", port.into(), &[port])),
        };
        done.unwrap();
    }

    /// The interval, and the time for which consumers get a silent instance, in seconds.
    fn times(&self) -> (u64, u64) {
        match self.clients {
            Clients::Renewals => (30, 90),
            Clients::Beats => (4, 15),
            Clients::Sessions => (2, 20),
        }
    }

    fn renew(&mut self, port: u32) {
        let state = &self.ensemble.state;
        let id = port.to_string();
        let session = u64::from(port);
        let (lease, action): (_, crate::Action) = match self.clients {
            Clients::Renewals => {
                let Renewal::Touch(lease) = eureka::renewal(state, &scope(), "a", &id, None) else {
                    panic!("{id} is gone")
                };
                (lease, Renew { target: target("a", &id), is_replica: None }.into())
            }
            Clients::Beats => {
                let Beat::Touch(lease, _) = crate::beat(state, &name("a"), &address(port)) else {
                    panic!("{id} is down")
                };
                (lease, Revive { service: name("a"), address: address(port) }.into())
            }
            Clients::Sessions => {
                (SessionId(session).lease(), SetPresence { session, ttl_milliseconds: 20_000, is_silent: false }.into())
            }
        };
        self.touched.insert(lease, self.ensemble.now);
        if !is_prompt(state, self.clients, lease, self.ensemble.limits.hold_milliseconds) {
            self.ensemble.ask(action).unwrap();
        }
    }

    /// Lets time pass while the `heard` clients renew. Returns the number of instances that consumers get then.
    fn pass(&mut self, seconds: u64, heard: Range<u32>) -> usize {
        let interval = self.times().0 * 2;
        for _ in 0..seconds * 2 {
            self.ensemble.now += 500;
            let now = self.ensemble.now;
            for port in heard.clone().filter(|port| u64::from(*port) * 3 % interval == now / 500 % interval) {
                self.renew(port);
            }
            while let Some((deadline, lease)) = self.due() {
                self.ensemble.now = deadline;
                self.ensemble.expire(lease);
                self.ensemble.now = now;
            }
        }
        select(&self.ensemble.follower, &name("a"), &[], true).instances.len()
    }

    fn due(&self) -> Option<(u64, LeaseId)> {
        let start = |id: &LeaseId| self.ensemble.granted[id].max(self.touched.get(id).copied().unwrap_or(0));
        let deadlines = self.ensemble.state.leases().map(|(id, lease)| (start(&id) + lease.ttl_milliseconds, id));
        deadlines.min().filter(|(deadline, _)| *deadline <= self.ensemble.now)
    }

    fn held(&self) -> u64 {
        held_count(&self.ensemble.follower, &Clients::ALL)
    }
}

#[test]
fn a_single_dead_instance_ends_exactly_with_its_lease() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        fleet.renew(1);
        assert_eq!((fleet.pass(fleet.times().1 - 1, 2..21), fleet.held()), (20, 0));
        assert_eq!(fleet.pass(1, 2..21), 19);
    }
}

#[test]
fn a_failed_path_drops_neither_the_first_instance_to_expire_nor_the_last_to_return() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        let (interval, ttl) = fleet.times();
        for outage in [ttl - interval, ttl - interval / 2, ttl + 10, 400] {
            assert_eq!((fleet.pass(outage, NONE), fleet.held()), (20, 20));
            assert_eq!((fleet.pass(interval, ALL), fleet.held()), (20, 0));
        }
        assert!(fleet.ensemble.why("instance/public/group/a/10.0.0.1:1").contains("20 of 20 clients are silent"));
        assert_eq!(fleet.pass(ttl, 2..21), 19, "the hold is over");
    }
}

#[test]
fn a_failed_path_is_reported_within_12_seconds() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        fleet.pass(12, NONE);
        assert!(fleet.held() > 0);
    }
}

#[test]
fn a_third_of_the_clients_is_held_only_for_eureka() {
    assert_eq!(Clients::ALL.map(|clients| Fleet::new(clients).pass(100, 8..21)), [20, 13, 13]);
}

#[test]
fn each_new_instance_of_eureka_replaces_one_silent_instance_of_its_application() {
    // The successors come at once, while the dead ones are late, or when they are held.
    for delay in [0, 50, 200] {
        let mut fleet = Fleet::in_zone(Clients::Renewals, Some("a"));
        (1..8).for_each(|port| fleet.renew(port));
        fleet.pass(delay, 8..21);
        fleet.ensemble.ask(own("other", "1", 99, Status::Up)).unwrap();
        fleet.ensemble.ask(own("a", "21", 21, Status::Starting)).unwrap();
        for port in [21, 22, 23, 23, 8] {
            fleet.register(port);
        }
        assert_eq!(fleet.pass(100, 8..24), 20, "three of the seven have left after {delay} s");

        (24..28).for_each(|port| fleet.register(port));
        assert_eq!(fleet.pass(1, 8..28), 20);
        assert_eq!(fleet.ensemble.ports("a").iter().min(), Some(&8));
    }
}

#[test]
fn a_cut_zone_of_eureka_stays_while_other_instances_restart_or_another_zone_grows() {
    for delay in [0, 50, 200] {
        let mut fleet = Fleet::in_zone(Clients::Renewals, Some("a"));
        (1..8).for_each(|port| fleet.renew(port));
        fleet.pass(delay, 8..21);
        let mut elsewhere = own("a", "21", 21, Status::Up);
        elsewhere.registration.metadata.insert("zone".to_owned(), "b".to_owned());
        fleet.ensemble.ask(elsewhere).unwrap();
        for (old, new) in [(20, 20), (20, 20), (20, 22), (22, 20)] {
            fleet.ensemble.ask(cancel("a", &old.to_string())).unwrap();
            fleet.register(new);
        }
        assert_eq!(fleet.pass(100, 8..22), 21, "after {delay} s");
    }
}

#[test]
fn without_zones_new_instances_of_eureka_replace_a_fifth_but_not_a_cut_third() {
    for delay in [0, 50, 200] {
        for (silent, listed) in [(4, 20), (7, 27)] {
            let mut fleet = Fleet::new(Clients::Renewals);
            (1..=silent).for_each(|port| fleet.renew(port));
            fleet.pass(delay, silent + 1..21);
            (21..21 + silent).for_each(|port| fleet.register(port));
            assert_eq!(fleet.pass(100, silent + 1..21 + silent), listed, "{silent} after {delay} s");
        }
    }
}

#[test]
fn without_zones_two_of_four_instances_of_eureka_are_replaced() {
    let mut fleet = Fleet::new(Clients::Renewals);
    for port in 5..21 {
        fleet.ensemble.ask(cancel("a", &port.to_string())).unwrap();
    }
    // The delta forgets the cancellations.
    fleet.pass(600, 1..5);
    assert_eq!(fleet.pass(200, 3..5), 4);

    (5..7).for_each(|port| fleet.register(port));
    assert_eq!(fleet.pass(1, 3..7), 4);
}

#[test]
fn an_instance_that_died_during_a_hold_ends_after_the_others_have_returned() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        let review = fleet.clients.review_milliseconds() / 1000;
        fleet.pass(100, NONE);
        assert_eq!(fleet.pass(review, 2..21), 20);
        assert_eq!((fleet.pass(review + fleet.times().0 + 1, 2..21), fleet.held()), (19, 0));
    }
}

#[test]
fn a_hold_is_bounded_and_overrides_outlast_it() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        let id = if fleet.clients == Clients::Renewals { "2" } else { "10.0.0.1:a:2" };
        fleet.ensemble.ask(disable("a", 1)).unwrap();
        fleet.ensemble.ask(set("a", id, Status::OutOfService, false)).unwrap();
        assert_eq!(fleet.pass(HOLD_SECONDS, NONE), 18);
        assert_eq!((fleet.pass(fleet.times().1, NONE), fleet.held()), (0, 0));
        fleet.pass(3000, NONE);
        ALL.for_each(|port| fleet.register(port));
        assert_eq!(fleet.pass(1, ALL), 18);
        fleet.pass(5000, NONE);
        assert_eq!((fleet.ensemble.state.lease_count(), fleet.ensemble.state.len(crate::tables::IDS)), (0, 0));
    }
}

#[test]
fn an_operator_ends_a_hold_in_steps_and_no_lease_ends_early() {
    let mut fleet = Fleet::new(Clients::Renewals);
    fleet.pass(75, NONE);
    fleet.ensemble.ask(cancel("a", "1")).unwrap();
    assert_eq!(fleet.pass(0, NONE), 19, "a deregistration waits for no hold");
    fleet.ensemble.budget = 1;
    fleet.ensemble.ask(EndHold { clients: Clients::Renewals.into() }).unwrap();
    assert_eq!((fleet.pass(1, NONE), fleet.held()), (10, 0));
    assert_eq!(fleet.pass(14, NONE), 0);
}

#[test]
fn a_hold_time_of_zero_holds_nothing() {
    for mut fleet in Clients::ALL.map(Fleet::new) {
        fleet.ensemble.limits.hold_milliseconds = 0;
        assert_eq!((fleet.pass(100, ALL), fleet.pass(fleet.times().1, NONE)), (20, 0));
    }
}

#[test]
fn silent_connections_are_held_until_their_clients_have_new_ones() {
    let mut fleet = Fleet::new(Clients::Sessions);
    let end = |session, is_silent| EndSession { session, cause: String::new(), is_silent };
    fleet.ensemble.ask(end(1, true)).unwrap();
    for session in 2..21 {
        fleet.ensemble.ask(SetPresence { session, ttl_milliseconds: 20_000, is_silent: true }).unwrap();
    }
    // A member repeats the request during an election.
    for session in (2..21).chain(2..21) {
        fleet.ensemble.ask(end(session, session > 2)).unwrap();
    }
    assert_eq!((fleet.pass(100, NONE), fleet.held()), (18, 18));
    for port in 3..21 {
        fleet.ensemble.ask(publish("a", u64::from(port) + 100, &[port])).unwrap();
    }
    assert_eq!((fleet.held(), fleet.pass(20, 103..121), crate::counts(&fleet.ensemble.state).instances), (0, 18, 18));
}

#[test]
fn a_status_override_outlasts_a_single_expiry_for_minutes_and_no_cancellation() {
    let mut fleet = Fleet::new(Clients::Renewals);
    fleet.ensemble.ask(set("a", "1", Status::OutOfService, false)).unwrap();
    for (silence, listed) in [(200, 19), (300, 20)] {
        fleet.pass(silence, 2..21);
        fleet.register(1);
        assert_eq!(fleet.pass(0, ALL), listed);
    }
    fleet.ensemble.ask(set("a", "1", Status::OutOfService, false)).unwrap();
    fleet.ensemble.ask(cancel("a", "1")).unwrap();
    fleet.register(1);
    assert_eq!(fleet.pass(0, ALL), 20);
}

#[test]
fn an_operator_ends_the_override_of_an_expired_instance() {
    let endings: [crate::Action; 2] = [cancel("a", "1").into(), set("a", "1", Status::Unknown, true).into()];
    for ending in endings {
        let mut fleet = Fleet::new(Clients::Renewals);
        fleet.ensemble.ask(set("a", "1", Status::OutOfService, false)).unwrap();
        fleet.pass(100, 2..21);
        fleet.ensemble.ask(ending).unwrap();
        fleet.register(1);
        assert_eq!(fleet.pass(0, ALL), 20);
    }
}

#[test]
fn a_hold_whose_instances_were_cancelled_keeps_no_later_one() {
    let mut fleet = Fleet::new(Clients::Renewals);
    assert_eq!(fleet.pass(100, 4..21), 20);
    for id in ["1", "2", "3"] {
        fleet.ensemble.ask(cancel("a", id)).unwrap();
    }
    assert_eq!((fleet.pass(90, 5..21), fleet.held()), (16, 0));
}
