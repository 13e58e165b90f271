//! Tests of the timers: each timeout fires at its time.

use super::{MILLISECOND, TimerEvent, TimerSettings, Timers};
use crate::interface::effects::{Effects, TimerReset};
use crate::interface::events::{Cause, Role, SoftState};
use crate::types::basic::Term;
use crate::types::node_id::NodeId;

fn ms(milliseconds: u64) -> u64 {
    milliseconds * MILLISECOND
}

fn effects_with(timer: Option<TimerReset>, role: Option<Role>) -> Effects<u8> {
    let soft_state = |role| SoftState { role, term: Term(1), leader: Some(NodeId(1)), cause: Cause::Started };
    Effects { timer, soft_state: role.map(soft_state), ..Effects::default() }
}

/// All events up to `until` with their times, if the timers are polled exactly when they are due.
fn events(timers: &mut Timers, until: u64) -> Vec<(u64, TimerEvent)> {
    let mut events = Vec::new();
    while timers.next() <= until {
        let now = timers.next();
        while let Some(event) = timers.due(now) {
            events.push((now, event));
        }
    }
    events
}

#[test]
fn the_silence_timer_fires_before_the_election_timer() {
    for seed in 0..200 {
        let mut timers = Timers::new(TimerSettings::default(), seed, 0);
        let events = events(&mut timers, ms(600));
        assert_eq!(events[0], (ms(300), TimerEvent::LeaderSilent), "seed {seed}");
        let (at, event) = events[1];
        assert!(
            event == TimerEvent::ElectionTimeout && at >= ms(300) && at <= ms(600),
            "seed {seed}: {event:?} at {at}"
        );
    }
}

#[test]
fn a_message_from_the_leader_restarts_both_timers() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    for beat in 1..100 {
        timers.observe(&effects_with(Some(TimerReset::Election), None), ms(50 * beat));
        assert!(events(&mut timers, ms(50 * beat + 49)).is_empty());
    }
}

#[test]
fn a_quick_reset_fires_within_ten_milliseconds_and_keeps_the_silence_timer() {
    for seed in 0..200 {
        let mut timers = Timers::new(TimerSettings::default(), seed, 0);
        timers.observe(&effects_with(Some(TimerReset::Quick), None), ms(100));
        let events = events(&mut timers, ms(110));
        assert!(matches!(events[..], [(at, TimerEvent::ElectionTimeout)] if at >= ms(100)), "seed {seed}: {events:?}");
    }
}

#[test]
fn each_split_vote_in_a_row_doubles_the_longest_delay_until_a_leader_is_heard() {
    // The longest of many delays after each of seven split votes, in milliseconds.
    let longest = |all_timers: &mut [Timers]| {
        let mut delay = |timers: &mut Timers| {
            timers.observe(&effects_with(Some(TimerReset::Split), None), ms(100));
            timers.election.at - ms(100)
        };
        [(); 7].map(|()| all_timers.iter_mut().map(&mut delay).max().expect("there are many").div_ceil(MILLISECOND))
    };
    let mut all_timers: Vec<Timers> = (0..1000).map(|seed| Timers::new(TimerSettings::default(), seed, 0)).collect();
    assert_eq!(longest(&mut all_timers), [10, 20, 40, 80, 160, 300, 300]);
    for timers in &mut all_timers {
        timers.observe(&effects_with(None, Some(Role::Follower)), ms(100));
    }
    assert_eq!(longest(&mut all_timers)[0], 10);
}

#[test]
fn heartbeats_and_quorum_checks_have_fixed_intervals() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    timers.observe(&effects_with(Some(TimerReset::Election), Some(Role::Leader)), ms(10));
    let events = events(&mut timers, ms(610));
    let beats: Vec<u64> =
        events.iter().filter(|(_, event)| *event == TimerEvent::HeartbeatTimeout).map(|(at, _)| *at).collect();
    let rounds: Vec<u64> =
        events.iter().filter(|(_, event)| *event == TimerEvent::ElectionTimeout).map(|(at, _)| *at).collect();
    assert_eq!(beats, (1..=12).map(|beat| ms(10 + 50 * beat)).collect::<Vec<_>>());
    assert_eq!(rounds, [ms(310), ms(610)]);
    assert!(events.iter().all(|(_, event)| *event != TimerEvent::LeaderSilent));
    timers.observe(&effects_with(Some(TimerReset::Election), Some(Role::Follower)), ms(620));
    assert!(super::tests::events(&mut timers, ms(700)).is_empty(), "a follower sends no heartbeats");
}

#[test]
fn a_paused_member_postpones_its_campaign_by_one_heartbeat() {
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    assert_eq!(timers.due(ms(2000)), None);
    assert_eq!(timers.next(), ms(2050));
    assert_eq!(timers.due(ms(2050)), Some(TimerEvent::LeaderSilent));
    assert_eq!(timers.due(ms(2050)), Some(TimerEvent::ElectionTimeout));
    // If a leader's message arrived meanwhile, no timer fires.
    let mut timers = Timers::new(TimerSettings::default(), 1, 0);
    assert_eq!(timers.due(ms(2000)), None);
    timers.observe(&effects_with(Some(TimerReset::Election), None), ms(2001));
    assert_eq!(timers.due(ms(2050)), None);
}

#[test]
fn the_seed_determines_the_timer_events() {
    let run = |seed| events(&mut Timers::new(TimerSettings::default(), seed, 0), ms(10_000));
    assert_eq!(run(3), run(3));
    assert_ne!(run(3), run(4));
}

#[test]
fn polling_the_timers_terminates_with_any_settings() {
    let zero = TimerSettings { heartbeat: 0, election_min: 0, election_max: 0, quick_max: 0 };
    let mut timers = Timers::new(zero, 1, 0);
    timers.observe(&effects_with(None, Some(Role::Leader)), 0);
    assert!(events(&mut timers, 100).len() < 500);
}
