//! Tests of the requests that the quota refuses and admits.

use std::sync::Arc;

use bytes::Bytes;
use state::{LeaseId, TableSpec, Transaction};

use super::{ANNEX, Answer, Ask, DiaryKind, Ensemble, Event, Failure, Limits, NodeId, RequestTag, SHELF, StreamId};
use crate::{Context, Protocol, ProtocolId, ProtocolQuota, Reason};

fn limits() -> Limits {
    Limits { quota_soft_bytes: 2_000, quota_hard_bytes: 4_000, ..Limits::default() }
}

fn refusal(answer: Option<Result<Answer, Failure>>) -> (u64, u64) {
    match answer {
        Some(Err(Failure::NotApplied(Reason::OverQuota { bytes, limit, .. }))) => (bytes, limit),
        other => panic!("expected a refusal by the quota, but got {other:?}"),
    }
}

#[test]
fn growth_is_refused_and_everything_else_goes_on_and_writes_resume_by_themselves() {
    let mut ensemble = Ensemble::new(3, limits());
    let leader = ensemble.leader();
    let through = ensemble.follower();
    ensemble.done(through, &Ask::Put(b"a", 1_500));
    assert!(ensemble.diary_lines(leader, DiaryKind::Quota).is_empty());
    ensemble.done(through, &Ask::Put(b"b", 1_500));
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::Quota).len(), 1, "the soft limit is noted once");
    let (bytes, limit) = refusal(ensemble.ask(through, &Ask::Put(b"c", 1_500)));
    assert!(bytes > limit && limit == 4_000);
    // The stream continues, and can use the rest of the quota.
    ensemble.done(through, &Ask::Put(b"c", 900));
    refusal(ensemble.ask(through, &Ask::Put(b"d", 900)));
    refusal(ensemble.ask(leader, &Ask::Put(b"a", 2_500)));
    // Rewrites that do not grow, essential requests and deletions are accepted.
    ensemble.done(through, &Ask::Put(b"a", 1_500));
    ensemble.done(through, &Ask::Put(b"a", 1_400));
    for name in [b"e1", b"e2", b"e3", b"e4", b"e5", b"e6", b"e7"] {
        ensemble.done(through, &Ask::Essential(name));
    }
    ensemble.done(through, &Ask::Delete(b"b"));
    ensemble.done(through, &Ask::Put(b"d", 900));
    let state = ensemble.seat(leader).member.machine.state();
    assert!(state.bytes() < 4_000 && state.get(super::TABLE, b"b").is_none());
    ensemble.pass(std::time::Duration::from_secs(1));
    let status = ensemble.seat(leader).status.as_ref().expect("a status exists");
    assert_eq!((status.counters.over_quota, status.quota.hard_bytes), (3, 4_000));
    let hashes: Vec<u128> = ensemble.seats.values().map(|seat| seat.member.machine.state().hash()).collect();
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "refused writes leave no trace on any member");
}

#[test]
fn a_state_above_the_mark_shrinks_by_any_request_that_does_not_make_it_grow() {
    let mut ensemble = Ensemble::new(1, Limits { quota_hard_bytes: 2, quota_soft_bytes: 1, ..Limits::default() });
    let own = ensemble.leader();
    refusal(ensemble.ask(own, &Ask::Put(b"a", 10)));
    ensemble.done(own, &Ask::Essential(b"a"));
    for _ in 0..300 {
        ensemble.done(own, &Ask::Put(b"a", 8));
    }
    refusal(ensemble.ask(own, &Ask::Put(b"a", 800)));
    ensemble.done(own, &Ask::Delete(b"a"));
    ensemble.done(own, &Ask::Delete(b"a"));
    refusal(ensemble.ask(own, &Ask::Grant(5, 1_000)));
    assert_eq!(ensemble.seat(own).member.machine.state().bytes(), 0);
}

#[test]
fn leases_count_until_they_end() {
    let mut ensemble = Ensemble::new(1, limits());
    let own = ensemble.leader();
    let granted =
        (1..).take_while(|&lease| ensemble.ask(own, &Ask::Grant(lease, 1_000)).is_some_and(|result| result.is_ok()));
    let granted = granted.count() as u64;
    let bytes = ensemble.seat(own).member.machine.state().bytes();
    assert!(granted > 10 && bytes / granted >= 100 && bytes <= 4_000, "{granted} leases, {bytes} bytes");
    refusal(ensemble.ask(own, &Ask::Put(b"a", 200)));
    ensemble.pass(std::time::Duration::from_secs(2));
    assert_eq!(ensemble.seat(own).member.machine.state().bytes(), 0);
    ensemble.done(own, &Ask::Put(b"a", 200));
}

/// Three members that know that all of them have the second protocol.
fn with_both_protocols(limits: Limits) -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits { upgrade_settle: std::time::Duration::ZERO, ..limits });
    ensemble.pass(std::time::Duration::from_secs(2));
    ensemble
}

/// Puts a key of this length through the second protocol.
fn put_in_annex(ensemble: &mut Ensemble, through: NodeId, length: usize) -> Option<Result<Answer, Failure>> {
    ensemble.asked += 1;
    let tag = RequestTag(ensemble.asked);
    let request = vec![b'k'; length].into();
    ensemble.step(through, Event::Submit { tag, protocol: ANNEX, client: 0, stream: StreamId::NONE, request });
    ensemble.answers.remove(&ensemble.asked)
}

fn text_of(answer: Option<Result<Answer, Failure>>) -> String {
    answer.expect("a reply arrives").expect_err("the request is refused").reason().to_string()
}

#[test]
fn a_small_protocol_writes_up_to_its_reserve_when_another_has_filled_the_quota() {
    let mut ensemble = with_both_protocols(limits());
    let through = ensemble.follower();
    ensemble.done(through, &Ask::Put(b"a", 3_980));
    refusal(ensemble.ask(through, &Ask::Put(b"b", 100)));
    assert!(matches!(put_in_annex(&mut ensemble, through, 200), Some(Ok(_))), "the reserve is 250 bytes");
    let text = text_of(put_in_annex(&mut ensemble, through, 100));
    let state = ensemble.seat(through).member.machine.state();
    let shelf = state.table_bytes(super::TABLE);
    let annex = state.table_bytes(super::ANNEX_TABLE);
    assert!(
        text.contains(&format!("quota.hard_bytes = 4000. Bytes by protocol: shelf {shelf}, annex {annex}.")),
        "{text}"
    );
    // Rewrites lengthen the row's encoded revision and version. The other protocol's reserve must not block them.
    for _ in 0..300 {
        ensemble.done(through, &Ask::Put(b"a", 3_980));
    }
    refusal(put_in_annex(&mut ensemble, through, 100));
    let diary_lines = ensemble.diary_lines(through, DiaryKind::Quota);
    assert_eq!(
        diary_lines.iter().filter(|line| line.starts_with("write of annex refused")).count(),
        1,
        "{diary_lines:?}"
    );
}

#[test]
fn a_protocol_stops_at_its_own_quota_with_its_leases_and_the_others_go_on() {
    const QUOTAS: [ProtocolQuota; 2] = [
        ProtocolQuota { protocol: SHELF, name: "first", bytes: Some(1_000) },
        ProtocolQuota { protocol: ANNEX, name: "second", bytes: Some(1_000) },
    ];
    let mut ensemble = with_both_protocols(Limits { protocol_quotas: &QUOTAS, ..Limits::default() });
    let through = ensemble.follower();
    ensemble.done(through, &Ask::Put(b"a", 800));
    ensemble.done(through, &Ask::Grant(1, 1_000));
    let text = text_of(ensemble.ask(through, &Ask::Grant(2, 1_000)));
    assert!(text.contains("first.quota_bytes = 1000"), "{text}");
    let text = text_of(put_in_annex(&mut ensemble, through, 1_100));
    assert!(text.contains("second.quota_bytes = 1000"), "{text}");
    assert!(matches!(put_in_annex(&mut ensemble, through, 900), Some(Ok(_))));
    let member = &ensemble.seat(through).member;
    assert_eq!(member.status().usage.0.iter().map(|usage| usage.bytes).sum::<u64>(), member.machine.state().bytes());
    ensemble.pass(std::time::Duration::from_secs(2));
    assert_eq!(ensemble.seat(through).member.machine.state().lease_bytes(SHELF.0), 0);
    ensemble.done(through, &Ask::Grant(2, 1_000));
}

/// Writes each request as a key into the table of the first protocol.
struct Import;

impl Protocol for Import {
    fn id(&self) -> ProtocolId {
        ANNEX
    }

    fn tables(&self) -> &'static [TableSpec] {
        &super::SPECS[1..]
    }

    fn writes_other_tables(&self) -> bool {
        true
    }

    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        transaction.put(super::TABLE, request, b"", LeaseId::NONE);
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

#[test]
fn an_import_counts_for_the_protocol_whose_tables_it_writes() {
    const QUOTAS: [ProtocolQuota; 1] = [ProtocolQuota { protocol: SHELF, name: "first", bytes: Some(1_000) }];
    let own_quota = Limits { protocol_quotas: &QUOTAS, ..Limits::default() };
    for (limits, fitting, key) in [(own_quota, 900, "first.quota_bytes"), (limits(), 3_900, "quota.hard_bytes")] {
        let mut ensemble = Ensemble::new(1, limits);
        let own = ensemble.leader();
        let member = &mut ensemble.seats.get_mut(&own).unwrap().member;
        let mut protocols = member.environment.protocols.to_vec();
        protocols[1] = Arc::new(Import);
        member.environment.protocols = crate::Protocols::new(protocols);
        assert!(matches!(put_in_annex(&mut ensemble, own, fitting), Some(Ok(_))));
        let text = text_of(put_in_annex(&mut ensemble, own, 200));
        assert!(text.contains(key), "{text}");
    }
}

#[test]
fn a_quota_that_follows_from_the_memory_counts_tiny_rows_and_names_that_key() {
    let mut ensemble = Ensemble::new(1, Limits { memory_quota_bytes: Some(400), ..limits() });
    let own = ensemble.leader();
    for name in [b"a", b"b", b"c", b"a"] {
        ensemble.done(own, &Ask::Put(name, 8));
    }
    let Some(Err(Failure::NotApplied(reason))) = ensemble.ask(own, &Ask::Put(b"d", 8)) else {
        panic!("a fourth row does not fit");
    };
    assert!(reason.to_string().contains("raise limits.memory_bytes"), "{reason}");
    ensemble.done(own, &Ask::Delete(b"a"));
    ensemble.done(own, &Ask::Put(b"d", 8));
}

#[test]
fn all_rows_of_a_full_quota_can_be_written_again_and_growth_in_small_steps_ends() {
    const QUOTAS: [ProtocolQuota; 1] = [ProtocolQuota { protocol: SHELF, name: "first", bytes: Some(4_000) }];
    for limits in [limits(), Limits { protocol_quotas: &QUOTAS, ..Limits::default() }] {
        let mut ensemble = Ensemble::new(1, limits);
        let own = ensemble.leader();
        ensemble.done(own, &Ask::Fill(100));
        let rest = 3_990 - usize::try_from(ensemble.seat(own).member.machine.state().bytes()).unwrap();
        ensemble.done(own, &Ask::Put(b"a", rest));
        ensemble.done(own, &Ask::Fill(100));
        assert!(ensemble.seat(own).member.machine.state().bytes() > 4_150, "revisions and versions take more bytes");
        refusal(ensemble.ask(own, &Ask::Fill(101)));
        refusal(ensemble.ask(own, &Ask::Put(b"a", rest + 40)));
        for step in 1..200 {
            ensemble.ask(own, &Ask::Put(b"a", rest + 25 * step));
        }
        assert!(ensemble.seat(own).member.machine.state().bytes() <= 4_000 + 4_000 / 64 + 4_000 / 4);
    }
}
