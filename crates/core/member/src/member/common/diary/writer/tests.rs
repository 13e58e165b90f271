//! Tests of the diary: the text of each Raft event and cause, the added measurements, and the sampling.

use std::collections::BTreeSet;

use raft::{
    ElectionKind, Index, InvalidMembership, Learner, LogId, Membership, RaftEvent, RaftRefusal, TallyEnd, Term,
    TransferCause, VoteRefusal,
};

use super::*;

const M1: NodeId = NodeId(1);
const M2: NodeId = NodeId(2);
const M3: NodeId = NodeId(3);

fn at(milliseconds: u64) -> Now {
    Now { nanoseconds: milliseconds * 1_000_000, unix_milliseconds: 1_700_000_000_000 + milliseconds, microseconds: 0 }
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(Term(term), Index(index))
}

/// The diary of m1 at 1012 ms. The last message of m2 arrived at 900 ms, and its connection was lost at 1000 ms.
fn diary() -> DiaryWriter {
    let names = [M1, M2, M3].map(|id| (id, format!("m{}", id.0))).into();
    let mut diary = DiaryWriter::new(M1, names, id(3, 9), at(0));
    diary.turn(at(900), Monotonic::from_millis(900));
    diary.heard(M2);
    diary.turn(at(1000), Monotonic::from_millis(1000));
    diary.lost(M2);
    diary.take();
    diary.turn(at(1012), Monotonic::from_millis(1012));
    diary
}

fn role_changed(role: raft::Role, leader: Option<NodeId>, cause: Cause) -> RaftEvent {
    RaftEvent::RoleChanged(SoftState { role, term: Term(5), leader, cause })
}

fn written(event: &RaftEvent) -> DiaryEntry {
    let mut diary = diary();
    diary.record_raft_event(event);
    let mut entries = diary.take();
    assert_eq!(entries.len(), 1, "{event:?}");
    entries.remove(0)
}

/// Numbers the variants. A new variant fails to compile here, as a reminder to add it to `samples`.
fn variant_of(event: &RaftEvent) -> usize {
    match event {
        RaftEvent::RoleChanged(_) => 0,
        RaftEvent::Granted { .. } => 1,
        RaftEvent::Refused { .. } => 2,
        RaftEvent::Tallied { .. } => 3,
        RaftEvent::LostLeader(_) => 4,
        RaftEvent::TransferStarted { .. } => 5,
        RaftEvent::TransferFailed { .. } => 6,
        RaftEvent::DiskStalled => 7,
        RaftEvent::MembershipAppended { .. } => 8,
        RaftEvent::MembershipReverted { .. } => 9,
        RaftEvent::Promoting(_) => 10,
        RaftEvent::SnapshotNeeded { .. } => 11,
        RaftEvent::SnapshotInstalled(_) => 12,
        RaftEvent::InvalidMessage { .. } => 13,
        RaftEvent::Repaired(_) => 14,
    }
}
const VARIANTS: usize = 15;

fn membership() -> Membership {
    Membership {
        voters: [M1, M2].into(),
        outgoing: [M1, M2, M3].into(),
        learners: [(NodeId(4), Learner { promote: true })].into(),
        priorities: [(M2, 7)].into(),
        ..Membership::default()
    }
}

fn samples() -> Vec<(RaftEvent, DiaryKind, &'static str)> {
    use DiaryKind as Kind;
    let term = Term(5);
    let pre_vote = ElectionKind::PreVote;
    let vote = ElectionKind::Vote;
    let tallied = |kind, end| RaftEvent::Tallied {
        kind,
        term,
        end,
        granted: vec![M1],
        refused: vec![(M2, VoteRefusal::VotedFor(M3))],
        silent: vec![M3],
    };
    vec![
        (
            role_changed(raft::Role::Follower, None, Cause::Started),
            Kind::Started,
            "started as a follower in term 5; its log ends with entry 9 of term 3",
        ),
        (
            role_changed(raft::Role::Follower, Some(M2), Cause::HandedOver { to: M2, why: TransferCause::Asked }),
            Kind::Follower,
            "follows m2 in term 5 after a leadership transfer: requested",
        ),
        (RaftEvent::Granted { kind: vote, to: M2, term }, Kind::Vote, "grants m2 its vote for term 5"),
        (
            RaftEvent::Refused { kind: pre_vote, to: M3, term, why: VoteRefusal::LeaderAlive(Some(M2)) },
            Kind::Refusal,
            "refuses m3 its pre-vote for term 5: it has a live leader, m2",
        ),
        (
            tallied(vote, TallyEnd::Won),
            Kind::Tally,
            "won the vote for term 5; votes: m1; refused: m2 (it voted for m3 in that term); no answer: m3",
        ),
        (
            tallied(pre_vote, TallyEnd::Lost),
            Kind::PreVoteFailed,
            "lost the pre-vote for term 5; votes: m1; refused: m2 (it voted for m3 in that term); no answer: m3",
        ),
        (
            tallied(vote, TallyEnd::TimedOut),
            Kind::ElectionFailed,
            "timed out in the vote for term 5; votes: m1; refused: m2 (it voted for m3 in that term); no answer: m3",
        ),
        (
            tallied(pre_vote, TallyEnd::Overtaken),
            Kind::Tally,
            "stopped the pre-vote for term 5: there is a leader or a later term; votes: m1; refused: m2 (it voted for m3 in \
             that term); no answer: m3",
        ),
        (RaftEvent::LostLeader(M2), Kind::ConnectionLost, "lost the connection to the leader m2"),
        (
            RaftEvent::TransferStarted { to: M2, why: TransferCause::Asked },
            Kind::Transfer,
            "transfers leadership to m2: requested",
        ),
        (
            RaftEvent::TransferFailed {
                to: M2,
                why: TransferCause::Preferred,
                because: RaftRefusal::TransferTimedOut { to: M2 },
            },
            Kind::TransferFailed,
            "leadership transfer to m2 failed (the new leader has a higher priority): m2 did not take over within an \
             election timeout",
        ),
        (
            RaftEvent::DiskStalled,
            Kind::Disk,
            "slow disk: the log finishes no write. The leader stays, because no other voter can take over",
        ),
        (
            RaftEvent::MembershipAppended { index: Index(8), membership: membership() },
            Kind::Membership,
            "membership changed by entry 8: voters m1 and m2 together with the majority of m1, m2 and m3; learner \
             member 4, to become a voter; m2 has priority 7",
        ),
        (
            RaftEvent::MembershipReverted { membership: Membership::of_voters([M1]) },
            Kind::Membership,
            "membership change rolled back: voters m1",
        ),
        (RaftEvent::Promoting(vec![M2, M3]), Kind::Membership, "promotes learners to voters: m2 and m3"),
        (
            RaftEvent::SnapshotNeeded { by: M3, matched: Index(4) },
            Kind::Snapshot,
            "sends a snapshot to m3, which is too far behind for the log: its log ends with entry 4",
        ),
        (RaftEvent::SnapshotInstalled(id(2, 7)), Kind::Snapshot, "installed a snapshot of entry 7 of term 2"),
        (RaftEvent::InvalidMessage { from: M3 }, Kind::Unsound, "ignored an invalid message of m3"),
        (RaftEvent::Repaired(id(2, 7)), Kind::Repaired, "recovered the lost entries up to entry 7 of term 2"),
    ]
}

#[test]
fn every_event_has_a_text() {
    let samples = samples();
    let variants: BTreeSet<usize> = samples.iter().map(|(event, ..)| variant_of(event)).collect();
    assert_eq!(variants, (0..VARIANTS).collect(), "a sample of each");
    for (event, kind, text) in samples {
        let entry = written(&event);
        assert_eq!((entry.kind, entry.text.as_str()), (kind, text));
        assert_eq!((entry.member.as_str(), entry.unix_milliseconds), ("m1", 1_700_000_001_012));
    }
}

fn number_of(cause: &Cause) -> usize {
    match cause {
        Cause::Started => 0,
        Cause::Campaigns(_) => 1,
        Cause::Elected { .. } => 2,
        Cause::HeardLeader(_) => 3,
        Cause::HigherTerm { .. } => 4,
        Cause::SnapshotOfLaterTerm(_) => 5,
        Cause::LostMajority { .. } => 6,
        Cause::HandedOver { .. } => 7,
        Cause::Removed => 8,
        Cause::PreVoteFailed => 9,
        Cause::ElectionLost => 10,
        Cause::Voted { .. } => 11,
        Cause::MembershipChanged => 12,
        Cause::ReplicationStalled => 13,
    }
}
const CAUSES: usize = 14;

#[test]
fn every_cause_has_a_text() {
    let handed_over = |why| Cause::HandedOver { to: M2, why };
    let samples = [
        (Cause::Started, "just started"),
        (Cause::Campaigns(Trigger::TimedOut { leader: Some(M2) }), "m2 was silent for 112 ms"),
        (Cause::Campaigns(Trigger::TimedOut { leader: Some(M3) }), "no contact to m3 yet"),
        (Cause::Campaigns(Trigger::TimedOut { leader: None }), "there was no leader"),
        (Cause::Campaigns(Trigger::ConnectionLost { leader: M2 }), "m2's connection was lost 12 ms ago"),
        (Cause::Campaigns(Trigger::ConnectionLost { leader: M3 }), "m3's connection was lost"),
        (Cause::Campaigns(Trigger::Transfer { from: M2 }), "m2 transferred leadership"),
        (Cause::Campaigns(Trigger::Deposed), "it lost leadership, and there is no other leader"),
        (Cause::Elected { trigger: Trigger::Alone, votes: 1, voters: 1 }, "it is the only voter; elected by 1 of 1"),
        (Cause::HeardLeader(M2), "heard from the leader m2"),
        (Cause::HigherTerm { from: M3, term: Term(7) }, "m3 has the later term 7"),
        (Cause::SnapshotOfLaterTerm(Term(7)), "a snapshot has the later term 7"),
        (Cause::LostMajority { heard: 1, voters: 3 }, "lost the quorum: contact to 1 of 3 voters"),
        (handed_over(TransferCause::Asked), "transferred leadership to m2: requested"),
        (handed_over(TransferCause::DiskStalled), "transferred leadership to m2: slow disk: the log finishes no write"),
        (handed_over(TransferCause::Preferred), "transferred leadership to m2: the new leader has a higher priority"),
        (handed_over(TransferCause::Removed), "transferred leadership to m2: the old leader is no longer a voter"),
        (Cause::ReplicationStalled, "its entries reach no quorum"),
        (Cause::Removed, "removed from the cluster"),
        (Cause::PreVoteFailed, "lost the pre-vote"),
        (Cause::ElectionLost, "lost the election"),
        (Cause::Voted { to: M2 }, "voted for m2"),
        (Cause::MembershipChanged, "the membership changed"),
    ];
    let causes: BTreeSet<usize> = samples.iter().map(|(cause, _)| number_of(cause)).collect();
    assert_eq!(causes, (0..CAUSES).collect(), "a sample of each");
    for (cause, description) in samples {
        let entry = written(&role_changed(raft::Role::Follower, None, cause));
        assert_eq!(entry.facts.because.as_deref(), Some(description));
    }
}

#[test]
fn a_cause_is_also_written_as_a_type() {
    use crate::DiaryCause as Typed;
    let facts = |cause| written(&role_changed(raft::Role::Follower, None, cause)).facts;
    let lost = Cause::Elected { trigger: Trigger::ConnectionLost { leader: M2 }, votes: 2, voters: 3 };
    assert_eq!(facts(lost).cause, Some(Typed::ConnectionLost));
    let alone = facts(Cause::LostMajority { heard: 1, voters: 3 });
    assert_eq!((alone.cause, alone.count), (Some(Typed::LostQuorum), Some(1)));
    let transfer = written(&RaftEvent::TransferStarted { to: M2, why: TransferCause::DiskStalled });
    assert_eq!(transfer.facts.cause, Some(Typed::SlowDisk));
}

#[test]
fn every_refusal_has_a_text_that_uses_member_names() {
    let names = Names::new([M1, M2, M3].map(|id| (id, format!("m{}", id.0))).into());
    let votes = [
        VoteRefusal::TermPassed(Term(8)),
        VoteRefusal::LeaderAlive(None),
        VoteRefusal::LogBehind { candidate: id(3, 7), own: id(3, 9) },
        VoteRefusal::VotedFor(M3),
        VoteRefusal::Repairing(id(3, 9)),
    ];
    let mut texts: Vec<String> = votes.map(|reason| names.vote_refusal(reason)).into();
    assert_eq!(texts[2], "its log ends with entry 9 of term 3, the candidate's with entry 7 of term 3");
    let invalid = [
        InvalidMembership::NoVoters,
        InvalidMembership::VoterAndLearner(M1),
        InvalidMembership::PriorityOfStranger(M1),
        InvalidMembership::ZeroPriority(M1),
        InvalidMembership::Joint,
    ];
    let requests = [
        RaftRefusal::NotLeader { hint: Some(M2) },
        RaftRefusal::NotLeader { hint: None },
        RaftRefusal::Overwritten,
        RaftRefusal::Covered,
        RaftRefusal::Busy { waiting: 3, limit: 3 },
        RaftRefusal::Transferring { to: M2 },
        RaftRefusal::NotReady,
        RaftRefusal::ChangeInFlight,
        RaftRefusal::NotCaughtUp(M2),
        RaftRefusal::WouldLoseQuorum { healthy: 1, needed: 2 },
        RaftRefusal::NoSuccessor(Some(M2)),
        RaftRefusal::NoSuccessor(None),
        RaftRefusal::TransferTimedOut { to: M2 },
    ];
    texts.extend(requests.into_iter().chain(invalid.map(RaftRefusal::Invalid)).map(|reason| names.refusal(reason)));
    texts.extend(samples().iter().map(|(event, ..)| written(event).text));
    for text in texts {
        let numbered =
            |word: &str| word.strip_prefix('n').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
        assert!(!text.split(|c: char| !c.is_alphanumeric()).any(numbered), "{text}");
    }
}

#[test]
fn an_election_entry_has_cause_votes_and_latencies() {
    let mut diary = diary();
    diary.connected(M3);
    diary.synced(2_000_000, 9_000_000);
    diary.began_to_write(Ticket(4));
    let pings = diary.pings();
    assert_eq!(pings, [(M3, PeerMessage::Ping { number: 1 })], "only connected peers are pinged");
    diary.turn(at(1015), Monotonic::from_millis(1015));
    diary.answered(M3, 1);
    let trigger = Trigger::ConnectionLost { leader: M2 };
    diary.record_raft_event(&role_changed(raft::Role::Candidate, None, Cause::Campaigns(trigger)));
    diary.turn(at(1020), Monotonic::from_millis(1020));
    diary.record_raft_event(&RaftEvent::Tallied {
        kind: ElectionKind::Vote,
        term: Term(5),
        end: TallyEnd::Won,
        granted: vec![M1, M3],
        refused: Vec::new(),
        silent: vec![M2],
    });
    diary.record_raft_event(&role_changed(
        raft::Role::Leader,
        Some(M1),
        Cause::Elected { trigger, votes: 2, voters: 3 },
    ));
    let leader = diary.take().pop().expect("the election has an entry");
    assert_eq!(leader.kind, DiaryKind::Leader);
    assert_eq!(leader.text, "leads term 5: m2's connection was lost 20 ms ago; elected in 5 ms by 2 of 3");
    let facts = leader.facts;
    assert_eq!((facts.yes, facts.silent), (vec!["m1".to_owned(), "m3".to_owned()], vec!["m2".to_owned()]));
    assert_eq!((facts.took_milliseconds, facts.lost_milliseconds_ago), (Some(5), Some(20)));
    let disk = facts.disk.expect("the disk was measured");
    assert_eq!((disk.newest_microseconds, disk.worst_microseconds), (2_000, 9_000));
    assert_eq!(disk.waiting_microseconds, Some(8_000));
    assert_eq!(facts.peers["m3"].round_trip_microseconds, Some(3_000));
    assert!(!facts.peers["m2"].connected);
    assert_eq!(facts.peers["m2"].heard_milliseconds_ago, Some(120));
}

#[test]
fn stepping_down_and_following_have_different_kinds() {
    let mut diary = diary();
    let elected = Cause::Elected { trigger: Trigger::Alone, votes: 2, voters: 3 };
    diary.record_raft_event(&role_changed(raft::Role::Leader, Some(M1), elected));
    diary.record_raft_event(&role_changed(raft::Role::Follower, None, Cause::LostMajority { heard: 1, voters: 3 }));
    diary.record_raft_event(&role_changed(raft::Role::Follower, Some(M3), Cause::HeardLeader(M3)));
    let entries: Vec<(DiaryKind, String)> = diary.take().into_iter().map(|entry| (entry.kind, entry.text)).collect();
    let cause = "lost the quorum: contact to 1 of 3 voters";
    assert_eq!(entries[1], (DiaryKind::StepDown, format!("lost leadership, term 5: {cause}")));
    assert_eq!(entries[2], (DiaryKind::Follower, "follows m3 in term 5".into()));
    assert_eq!(diary.changes().len(), 3);
    assert_eq!(diary.leader_changes(), 2);
}

#[test]
fn repeated_events_are_sampled() {
    let mut diary = diary();
    let refused = RaftEvent::Refused {
        kind: ElectionKind::PreVote,
        to: M3,
        term: Term(6),
        why: VoteRefusal::LeaderAlive(Some(M2)),
    };
    for second in 2..2002 {
        diary.turn(at(second * 1000), Monotonic::from_millis(second * 1000));
        diary.record_raft_event(&refused);
    }
    let times: Vec<Option<u64>> = diary.take().iter().map(|entry| entry.facts.times).collect();
    let powers = (1..11).map(|power| Some(1 << power));
    assert_eq!(times, std::iter::once(None).chain(powers).collect::<Vec<_>>());
    diary.turn(at(2_100_000), Monotonic::from_millis(2_100_000));
    diary.record_raft_event(&refused);
    assert_eq!(diary.take().len(), 1, "a pause restarts the series");
}

#[test]
fn a_late_turn_is_recorded_as_a_pause() {
    let mut diary = diary();
    diary.turn(at(1300), Monotonic::from_millis(1300));
    assert_eq!(diary.take(), [], "woken when it was due");
    diary.turn(at(6300), Monotonic::from_millis(1350));
    let entry = diary.take().remove(0);
    assert_eq!(entry.kind, DiaryKind::Paused);
    assert!(entry.text.starts_with("paused for 5000 ms"), "{}", entry.text);
}

#[test]
fn a_storm_of_expiries_is_one_entry() {
    let mut diary = diary();
    for (time, count) in [(2000, 10), (2500, 7), (2900, 0), (3100, 0), (4000, 3), (9000, 0)] {
        diary.turn(at(time), Monotonic::from_millis(time));
        diary.expired(count);
    }
    let texts: Vec<String> = diary.take().into_iter().map(|entry| entry.text).collect();
    assert_eq!(texts, ["17 leases or sessions expired within one second"]);
}

#[test]
fn the_longest_sync_is_forgotten_after_a_while() {
    let mut diary = diary();
    let worst_after = |diary: &mut DiaryWriter, time: u64, took: u64| {
        diary.turn(at(time), Monotonic::from_millis(time));
        diary.synced(took, took);
        diary.disk.facts(diary.now).expect("the disk was measured").worst_microseconds
    };
    assert_eq!(worst_after(&mut diary, 2_000, 5_000_000), 5_000);
    assert_eq!(worst_after(&mut diary, 31_000, 1_000_000), 5_000);
    assert_eq!(worst_after(&mut diary, 62_000, 1_000_000), 1_000);
}

#[test]
fn a_diary_begins_with_the_start_even_if_peers_were_quicker() {
    let mut diary = DiaryWriter::new(M1, [(M2, "m2".to_owned())].into(), LogId::default(), at(0));
    diary.connected(M2);
    diary.record_raft_event(&role_changed(raft::Role::Follower, None, Cause::Started));
    let texts: Vec<String> = diary.take().into_iter().map(|entry| entry.text).collect();
    assert_eq!(texts, ["started as a follower in term 5; its log is empty", "is connected to m2"]);
}

#[test]
fn a_removed_member_keeps_its_name_and_is_no_peer() {
    let mut diary = diary();
    diary.set_members([M1, M3].into(), [M1, M2, M3].map(|id| (id, format!("m{}", id.0))).into());
    assert_eq!(diary.name(M2), "m2");
    assert_eq!(Vec::from_iter(diary.peers().into_keys()), ["m3"]);
}
