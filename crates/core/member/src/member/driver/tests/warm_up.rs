//! Tests of the time between an election and the first decision, while much of the log is still to be applied.

use bytes::Bytes;

use super::MILLISECOND;
use super::{Answer, Ask, DiaryKind, Ensemble, Event, Limits, NodeId, RequestTag, SHELF, STREAM, TABLE};

const PUTS: u64 = 3_000;

/// Three restarted members, whose logs take about a hundred turns to apply.
fn restarted() -> Ensemble {
    let limits = Limits { entry_bytes: 8_000, ..Limits::default() };
    let mut ensemble = Ensemble::new(3, limits);
    let leader = ensemble.leader();
    for number in 0..PUTS {
        ensemble.done(leader, &Ask::Put(&(number % 100).to_le_bytes(), 200));
    }
    ensemble.restart();
    ensemble
}

/// Advances the clock by 10 ms, and runs one turn of each member.
pub(super) fn turn(ensemble: &mut Ensemble) {
    ensemble.now.nanoseconds += 10 * MILLISECOND;
    ensemble.now.unix_milliseconds += 10;
    for seat in ensemble.seats.values_mut() {
        if seat.member.deadline() <= ensemble.now.nanoseconds {
            seat.member.step(ensemble.now, Event::Tick);
        }
    }
    ensemble.take_turns();
}

fn elected(ensemble: &Ensemble) -> Vec<NodeId> {
    let led = |id: NodeId| ensemble.diary_lines(id, DiaryKind::Leader).into_iter().map(move |_| id);
    ensemble.seats.keys().flat_map(|&id| led(id)).collect()
}

fn leads(ensemble: &Ensemble) -> bool {
    ensemble.seats.values().any(|seat| seat.member.leader.is_active())
}

#[test]
fn a_leader_with_a_long_log_to_apply_sends_heartbeats_and_stays_elected() {
    let mut ensemble = restarted();
    let mut elections = 0;
    let mut turns = 0;
    while !leads(&ensemble) {
        turn(&mut ensemble);
        let won = elected(&ensemble).len();
        turns = if won == elections { turns + 1 } else { 0 };
        elections = won;
        assert!(turns < 1_000, "no leader becomes active");
    }
    assert!(turns > 80, "{turns} turns do not exceed the election timeout");
    let leader = ensemble.leader();
    let diary_lines = ensemble.diary_lines(leader, DiaryKind::Readiness);
    assert!(diary_lines[diary_lines.len() - 2].contains("applying log entries 1 to 30"), "{diary_lines:?}");
    ensemble.done(leader, &Ask::Put(b"after", 10));
    assert_eq!(ensemble.seat(leader).member.machine.state().len(TABLE), 101);
}

#[test]
fn requests_during_the_warm_up_are_decided_later_in_order() {
    let mut ensemble = restarted();
    let mut asked = 0;
    while !leads(&ensemble) || asked < 10 {
        turn(&mut ensemble);
        let Some(&leader) = elected(&ensemble).first() else { continue };
        let through = ensemble.seats.keys().copied().find(|id| *id != leader).expect("there are three");
        asked += 1;
        let request = Ask::Put(b"last", asked).encode();
        let tag = RequestTag(1_000_000 + asked as u64);
        let event = Event::Submit { tag, protocol: SHELF, client: 0, stream: STREAM, request };
        ensemble.seats.get_mut(&through).expect("the member exists").member.step(ensemble.now, event);
    }
    ensemble.pass(std::time::Duration::from_secs(1));
    for number in 1..=asked as u64 {
        let answer = ensemble.answers.remove(&(1_000_000 + number));
        assert_eq!(answer, Some(Ok(Answer::Decided(Bytes::from_static(b"done")))), "request {number} of {asked}");
    }
    let leader = ensemble.leader();
    let row = ensemble.seat(leader).member.machine.state().get(TABLE, b"last").expect("the row exists");
    assert_eq!(row.value().len(), asked);
}
