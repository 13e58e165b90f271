//! Fuzz tests: no message in any state makes the receiver panic or violate its own invariants. The safety of the whole
//! ensemble is not checked here.

use proptest::prelude::*;

use crate::interface::input::Input;
use crate::raft::Raft;
use crate::testing::Cluster;
use crate::types::basic::{Body, Entry, Index, LogId, SnapshotMeta, Tag, Term};
use crate::types::membership::{Learner, Membership};
use crate::types::message::{Envelope, Message, VoteRefusal};
use crate::types::node_id::NodeId;

/// Mostly small numbers, which pass validation, and sometimes numbers near `u64::MAX`.
fn numbers() -> impl Strategy<Value = u64> {
    prop_oneof![12 => 0u64..7, 1 => Just(u64::MAX), 1 => Just(u64::MAX - 1)]
}

fn ids() -> impl Strategy<Value = LogId> {
    (numbers(), numbers()).prop_map(|(term, index)| LogId::new(Term(term), Index(index)))
}

fn memberships() -> impl Strategy<Value = Membership> {
    let set = || prop::collection::btree_set((0u64..5).prop_map(NodeId), 0..4);
    (set(), set(), set()).prop_map(|(voters, outgoing, learners)| {
        let learners = learners.into_iter().map(|id| (id, Learner { promote: true })).collect();
        Membership { voters, outgoing, learners, ..Membership::default() }
    })
}

fn entries() -> impl Strategy<Value = Vec<Entry<u8>>> {
    let boxed = |membership| Body::Membership(Box::new(membership));
    let body = prop_oneof![Just(Body::Noop), any::<u8>().prop_map(Body::Command), memberships().prop_map(boxed)];
    prop::collection::vec((numbers(), body).prop_map(|(term, body)| Entry { term: Term(term), body }), 0..4)
}

fn refusals() -> impl Strategy<Value = Option<VoteRefusal>> {
    prop_oneof![3 => Just(None), 1 => Just(Some(VoteRefusal::LeaderAlive(None)))]
}

fn messages() -> impl Strategy<Value = Message<u8>> {
    prop_oneof![
        ids().prop_map(|last| Message::PreVote { last }),
        (numbers(), refusals()).prop_map(|(asked, refusal)| Message::PreVoteResponse { asked: Term(asked), refusal }),
        (ids(), any::<bool>()).prop_map(|(last, transfer)| Message::RequestVote { last, transfer }),
        (numbers(), refusals())
            .prop_map(|(asked, refusal)| Message::RequestVoteResponse { asked: Term(asked), refusal }),
        (ids(), entries(), numbers()).prop_map(|(previous, entries, commit)| Message::AppendEntries {
            previous,
            entries: entries.into(),
            commit: Index(commit)
        }),
        numbers().prop_map(|matched| Message::AppendAccepted { matched: Index(matched) }),
        (numbers(), ids()).prop_map(|(previous, hint)| Message::AppendRejected { previous: Index(previous), hint }),
        (ids(), numbers()).prop_map(|(commit, round)| Message::Heartbeat { commit, round }),
        numbers().prop_map(|round| Message::HeartbeatResponse { round }),
        ids().prop_map(|commit| Message::Commit { commit }),
        prop::sample::select(vec![Message::StaleTerm, Message::TimeoutNow]),
    ]
}

fn inputs() -> impl Strategy<Value = Input<u8>> {
    let received = (0u64..6, 1u64..4, numbers(), messages()).prop_map(|(from, to, term, message)| {
        Input::Received(Envelope { from: NodeId(from), to: NodeId(to), term: Term(term), message })
    });
    // A driver verifies snapshots, so their numbers are never near `u64::MAX`.
    let install = (0u64..7, 0u64..7, memberships()).prop_map(|(term, index, membership)| {
        Input::InstallSnapshot(SnapshotMeta { last: LogId::new(Term(term), Index(index)), membership })
    });
    prop_oneof![
        30 => received,
        2 => Just(Input::ElectionTimeout),
        2 => Just(Input::LeaderSilent),
        1 => Just(Input::HeartbeatTimeout),
        1 => (0u64..5).prop_map(|id| Input::ConnectionLost(NodeId(id))),
        1 => (0u64..5).prop_map(|id| Input::Connected(NodeId(id))),
        2 => any::<u8>().prop_map(|payload| Input::Propose(Tag(1), payload)),
        1 => memberships().prop_map(|target| Input::Reconfigure(Tag(2), target)),
        1 => Just(Input::ReadIndex(Tag(3))),
        1 => prop::option::of((0u64..5).prop_map(NodeId)).prop_map(|to| Input::TransferLeader(Tag(4), to)),
        1 => Just(Input::ReplicationStalled),
        1 => Just(Input::DiskStalled),
        1 => any::<bool>().prop_map(Input::Unfinished),
        1 => (0u64..5, any::<bool>()).prop_map(|(id, is_unfit)| Input::Unfit { peer: NodeId(id), is_unfit }),
        1 => (ids(), memberships()).prop_map(|(last, membership)| Input::Compact(SnapshotMeta { last, membership })),
        1 => numbers().prop_map(|index| Input::Evict(Index(index))),
        1 => install,
        1 => (0u64..5, ids(), any::<bool>())
            .prop_map(|(to, at, delivered)| Input::SnapshotSent { to: NodeId(to), at, delivered }),
    ]
}

/// One of three voters. `which` selects a newly started member (0), or a leader (1) or follower (2) with a short log.
fn some_member(which: u64) -> Raft<u8> {
    let mut cluster = Cluster::of_voters(3);
    if which > 0 {
        cluster.input(NodeId(2), Input::LeaderSilent);
        cluster.input(NodeId(1), Input::ElectionTimeout);
        for tag in 0..40 {
            cluster.deliver(0);
            for id in 1..=3 {
                cluster.write(NodeId(id));
            }
            if tag % 20 == 19 {
                cluster.input(NodeId(1), Input::Propose(Tag(tag), 1));
            }
        }
    }
    cluster.raft(NodeId(which.max(1))).clone()
}

/// An input, whether a drain follows, and whether the writes so far are then reported as durable.
type Step = (Input<u8>, bool, bool);

/// Asserts the member's invariants after every step.
fn check(which: u64, steps: Vec<Step>) {
    let mut raft = some_member(which);
    let mut written = None;
    for (mut input, drains, writes) in steps {
        if let Input::Received(envelope) = &mut input {
            envelope.to = raft.status().id;
        }
        raft.step(input);
        raft.check();
        if drains {
            written = raft.drain().write.map(|write| write.ticket).or(written);
            raft.check();
        }
        if let Some(ticket) = written.filter(|_| writes) {
            raft.step(Input::Written(ticket));
            raft.check();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, ..ProptestConfig::default() })]

    #[test]
    fn no_message_makes_a_member_panic(
        which in 0u64..3,
        steps in prop::collection::vec((inputs(), any::<bool>(), any::<bool>()), 1..40),
    ) {
        check(which, steps);
    }
}

#[test]
fn a_leader_takes_no_snapshot_that_names_other_members_than_its_log() {
    let membership = Membership { voters: [NodeId(1)].into(), ..Membership::default() };
    let lie = SnapshotMeta { last: LogId::new(Term(1), Index(3)), membership };
    check(
        1,
        vec![
            (Input::Propose(Tag(1), 0), false, false),
            (Input::ElectionTimeout, true, true),
            (Input::InstallSnapshot(lie), false, false),
        ],
    );
}
