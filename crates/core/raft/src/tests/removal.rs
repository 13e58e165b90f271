//! The vote of a removed member whose log is longer than the candidate's.

use std::collections::BTreeMap;

use crate::interface::input::Input;
use crate::testing::Cluster;
use crate::types::basic::Tag;
use crate::types::membership::Membership;
use crate::types::message::{Envelope, Message, VoteRefusal};
use crate::types::node_id::NodeId;
use crate::volatile::roles::RoleState;

const FIRST: NodeId = NodeId(1);

/// Each member's response to a pre-vote. `None` grants it.
type Answers = BTreeMap<u64, Option<VoteRefusal>>;

/// Finishes all writes, and delivers all messages that are not lost.
fn settle(cluster: &mut Cluster<u8>, mut is_lost: impl FnMut(&Cluster<u8>, &Envelope<u8>) -> bool) {
    loop {
        cluster.check();
        if let Some((&id, _)) = cluster.members.iter().find(|(_, member)| member.disk.pending() > 0) {
            cluster.write(id);
            continue;
        }
        let Some(next) = cluster.wire.front() else { return };
        if is_lost(cluster, next) {
            cluster.wire.pop_front();
        } else {
            cluster.deliver(0);
        }
    }
}

/// Lets the leader time out on all members, and makes `candidate` campaign. Returns the responses to its pre-vote.
fn campaign(cluster: &mut Cluster<u8>, candidate: u64) -> Answers {
    for id in cluster.members.keys().copied().collect::<Vec<_>>() {
        cluster.input(id, Input::LeaderSilent);
    }
    cluster.input(NodeId(candidate), Input::ElectionTimeout);
    let mut answers = Answers::new();
    settle(cluster, |_, envelope| {
        if let Message::PreVoteResponse { refusal, .. } = envelope.message {
            answers.insert(envelope.from.0, refusal);
        }
        false
    });
    answers
}

fn leads(cluster: &Cluster<u8>, id: u64) -> bool {
    matches!(cluster.raft(NodeId(id)).role_state(), RoleState::Leader(_))
}

/// The first of `count` voters leads, and removes all except `staying`. The log of `behind` ends in the joint
/// membership. TimeoutNow is lost.
fn after_removal(count: u64, staying: &[u64], behind: u64) -> Cluster<u8> {
    let mut cluster = Cluster::of_voters(count);
    campaign(&mut cluster, FIRST.0);
    cluster.input(FIRST, Input::Reconfigure(Tag(1), Membership::of_voters(staying.iter().copied().map(NodeId))));
    settle(&mut cluster, |cluster, envelope| {
        let is_settled = !cluster.raft(FIRST).storage().log().membership().is_joint();
        is_settled && (envelope.to == NodeId(behind) || envelope.message == Message::TimeoutNow)
    });
    assert!(cluster.raft(NodeId(behind)).storage().log().membership().is_joint());
    assert!(!cluster.raft(FIRST).storage().log().membership().is_voter(FIRST));
    cluster
}

#[test]
fn a_removed_leader_votes_for_a_candidate_whose_log_ends_in_the_joint_membership() {
    let mut cluster = after_removal(2, &[2], 2);
    cluster.crash(FIRST, 0);
    cluster.restart(FIRST);
    assert_eq!(campaign(&mut cluster, 2), Answers::from([(1, None)]));
    assert!(leads(&cluster, 2));
    assert_eq!(cluster.raft(NodeId(2)).storage().log().membership(), &Membership::of_voters([NodeId(2)]));
}

#[test]
fn removed_members_elect_no_candidate_that_lacks_what_the_new_voters_committed() {
    let mut cluster = after_removal(5, &[3, 4, 5], 3);
    assert!(cluster.is_acknowledged(Tag(1)));
    let answers = campaign(&mut cluster, 3);
    // With its own vote, n3 has a majority of the old voters.
    assert_eq!((answers[&1], answers[&2]), (None, None));
    assert!([4, 5].iter().all(|id| matches!(answers[id], Some(VoteRefusal::LogBehind { .. }))), "{answers:?}");
    assert!(!leads(&cluster, 3));
}

#[test]
fn a_removed_leader_whose_disk_lost_entries_makes_no_exception() {
    let mut cluster = after_removal(2, &[2], 2);
    cluster.input(FIRST, Input::Propose(Tag(2), 7));
    settle(&mut cluster, |_, _| true);
    let lost = cluster.raft(FIRST).storage().log().last();
    cluster.crash(FIRST, 0);
    cluster.members.get_mut(&FIRST).unwrap().disk.damage(lost.index);
    cluster.restart(FIRST);
    assert!(!cluster.raft(FIRST).storage().log().membership().is_voter(FIRST));
    assert_eq!(campaign(&mut cluster, 2), Answers::from([(1, Some(VoteRefusal::Repairing(lost)))]));
}
