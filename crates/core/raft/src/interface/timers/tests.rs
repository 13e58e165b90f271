//! Tests of the timers: each timeout fires at its time.

use super::{MILLISECOND, TimerEvent, TimerSettings, Timers};
use crate::interface::effects::{Effects, TimerReset};
use crate::interface::events::Cause;
use crate::interface::events::{Role, SoftState};
use crate::types::basic::Term;
use crate::types::node_id::NodeId;

fn ms(milliseconds: u64) -> u64 {
    milliseconds * MILLISECOND
}

fn telling(timer: Option<TimerReset>, role: Option<Role>) -> Effects<u8> {
    let soft_state = |role| SoftState { role, term: Term(1), leader: Some(NodeId(1)), cause: Cause::Started };
    Effects { timer, soft_state: role.map(soft_state), ..Effects::default() }
}

/// Every edge up to `until`, with its time, when the timer is asked exactly when it wants to be.
fn edges(timers: &mut Timers, until: u64) -> Vec<(u64, TimerEvent)> {
    let mut edges = Vec::new();
    while timers.next() <= until {
        let now = timers.next();
        while let Some(edge) = timers.due(now) {
            edges.push((now, edge));
        }
    }
    edges
}

#[test]
fn a_follower_that_hears_nothing_is_silent_first_and_campaigns_later() {
    for seed in 0..200 {
        let mut timers = Timers::new(TimerSettings::default(), seed, 0);
        let edges = edges(&mut timers, ms(600));
        assert_eq!(edges[0], (ms(300), TimerEvent::LeaderSilent), "seed {seed}");
        let (at, edge) = edges[1];
        assert!(edge == TimerEvent::ElectionTimeout && at >= ms(300) && at <= ms(600), "seed {seed}: {edge:?} at {at}");
    }
}

#[test]
fn the_word_of_a_leader_starts_both_timers_anew() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    for beat in 1..100 {
        timers.observe(&telling(Some(TimerReset::Election), None), ms(50 * beat));
        assert!(edges(&mut timers, ms(50 * beat + 49)).is_empty());
    }
}

#[test]
fn evidence_brings_the_election_within_ten_milliseconds_and_leaves_the_silence_alone() {
    for seed in 0..200 {
        let mut timers = Timers::new(TimerSettings::default(), seed, 0);
        timers.observe(&telling(Some(TimerReset::Quick), None), ms(100));
        let edges = edges(&mut timers, ms(110));
        assert!(matches!(edges[..], [(at, TimerEvent::ElectionTimeout)] if at >= ms(100)), "seed {seed}: {edges:?}");
    }
}

#[test]
fn each_split_vote_in_a_row_doubles_the_longest_delay_until_a_leader_is_heard() {
    // The longest of many delays after each of seven split votes, in milliseconds.
    let longest = |pacers: &mut [Timers]| {
        let mut delay = |timers: &mut Timers| {
            timers.observe(&telling(Some(TimerReset::Split), None), ms(100));
            timers.election.at - ms(100)
        };
        [(); 7].map(|()| pacers.iter_mut().map(&mut delay).max().expect("there are many").div_ceil(MILLISECOND))
    };
    let mut pacers: Vec<Timers> = (0..1000).map(|seed| Timers::new(TimerSettings::default(), seed, 0)).collect();
    assert_eq!(longest(&mut pacers), [10, 20, 40, 80, 160, 300, 300]);
    for timers in &mut pacers {
        timers.observe(&telling(None, Some(Role::Follower)), ms(100));
    }
    assert_eq!(longest(&mut pacers)[0], 10);
}

#[test]
fn a_leader_beats_and_asks_itself_for_a_majority_at_fixed_times() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    timers.observe(&telling(Some(TimerReset::Election), Some(Role::Leader)), ms(10));
    let edges = edges(&mut timers, ms(610));
    let beats: Vec<u64> =
        edges.iter().filter(|(_, edge)| *edge == TimerEvent::HeartbeatTimeout).map(|(at, _)| *at).collect();
    let rounds: Vec<u64> =
        edges.iter().filter(|(_, edge)| *edge == TimerEvent::ElectionTimeout).map(|(at, _)| *at).collect();
    assert_eq!(beats, (1..=12).map(|beat| ms(10 + 50 * beat)).collect::<Vec<_>>());
    assert_eq!(rounds, [ms(310), ms(610)]);
    assert!(edges.iter().all(|(_, edge)| *edge != TimerEvent::LeaderSilent));
    timers.observe(&telling(Some(TimerReset::Election), Some(Role::Follower)), ms(620));
    assert!(super::tests::edges(&mut timers, ms(700)).is_empty(), "a follower beats no more");
}

#[test]
fn who_slept_listens_first_and_campaigns_one_heartbeat_later() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    assert_eq!(timers.due(ms(2000)), None);
    assert_eq!(timers.next(), ms(2050));
    assert_eq!(timers.due(ms(2050)), Some(TimerEvent::LeaderSilent));
    assert_eq!(timers.due(ms(2050)), Some(TimerEvent::ElectionTimeout));
    // But if something was heard meanwhile, nothing is due.
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    assert_eq!(timers.due(ms(2000)), None);
    timers.observe(&telling(Some(TimerReset::Election), None), ms(2001));
    assert_eq!(timers.due(ms(2050)), None);
}

#[test]
fn the_same_seed_gives_the_same_edges_and_another_gives_others() {
    let run = |seed| edges(&mut Timers::new(TimerSettings::default(), seed, 0), ms(10_000));
    assert_eq!(run(3), run(3));
    assert_ne!(run(3), run(4));
}

#[test]
fn whatever_the_timing_the_timers_end() {
    let zero = TimerSettings { heartbeat: 0, election_min: 0, election_max: 0, quick_max: 0 };
    let mut timers = Timers::new(zero, 1, 0);
    timers.observe(&telling(None, Some(Role::Leader)), 0);
    assert!(edges(&mut timers, 100).len() < 500);
}
