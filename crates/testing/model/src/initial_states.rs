//! Initial states of the model check: clusters that a short script has brought into a given situation.

use raft::testing::Cluster;
use raft::{Config, Envelope, Input, Membership, Message, NodeId, Role, Tag, Term};

pub(super) const FIRST: NodeId = NodeId(1);
pub(super) const SECOND: NodeId = NodeId(2);
pub(super) const THIRD: NodeId = NodeId(3);

/// Elects n1, and delivers all messages.
#[must_use]
pub fn led(mut cluster: Cluster<u8>) -> Cluster<u8> {
    for id in [SECOND, THIRD] {
        cluster.input(id, Input::LeaderSilent);
    }
    cluster.input(FIRST, Input::ElectionTimeout);
    settle(&mut cluster, &[]);
    cluster
}

/// n3 has an unreplicated entry from its time as leader. n1 now leads, and has committed other entries from that index
/// on.
pub(super) fn diverged() -> Cluster<u8> {
    let mut cluster = Cluster::of_voters(3);
    for id in [FIRST, SECOND] {
        cluster.input(id, Input::LeaderSilent);
    }
    cluster.input(THIRD, Input::ElectionTimeout);
    settle(&mut cluster, &[]);
    cluster.input(THIRD, Input::Propose(Tag(1), 101));
    settle(&mut cluster, &[THIRD]);
    cluster.input(SECOND, Input::LeaderSilent);
    cluster.input(FIRST, Input::ElectionTimeout);
    settle(&mut cluster, &[THIRD]);
    cluster.input(FIRST, Input::Propose(Tag(2), 102));
    settle(&mut cluster, &[THIRD]);
    cluster
}

/// n1 and then n3 each led and appended an unreplicated entry. n2 has elected n1 again, whose appends are still in
/// flight. Each append carries one entry.
pub(super) fn buried() -> Cluster<u8> {
    let initial = Membership::of_voters([FIRST, SECOND, THIRD]);
    let config = |id| Config { max_append_weight: 1, ..Config::new(id, initial.clone()) };
    let mut cluster = led(Cluster::new([FIRST, SECOND, THIRD].map(config)));
    cluster.input(FIRST, Input::Propose(Tag(1), 101));
    settle(&mut cluster, &[FIRST]);
    cluster.input(SECOND, Input::LeaderSilent);
    cluster.input(THIRD, Input::ElectionTimeout);
    settle_but_for_appends(&mut cluster, &[FIRST]);
    cluster.wire.clear();
    // n3 gets no responses, so it steps down.
    cluster.input(THIRD, Input::ElectionTimeout);
    for id in [SECOND, THIRD] {
        cluster.input(id, Input::LeaderSilent);
    }
    // n1 steps down for lack of a quorum, learns of the newer term, and campaigns.
    while cluster.raft(FIRST).status().ballot.term < Term(3) {
        cluster.input(FIRST, Input::ElectionTimeout);
        settle_but_for_appends(&mut cluster, &[]);
    }
    cluster
}

/// n1 led, appended two unreplicated entries, and stepped down. n2 now leads, and its appends are still in flight.
pub(super) fn outlived() -> Cluster<u8> {
    let mut cluster = led(Cluster::of_voters(3));
    cluster.input(FIRST, Input::Propose(Tag(1), 101));
    cluster.input(FIRST, Input::Propose(Tag(2), 102));
    settle(&mut cluster, &[FIRST]);
    while cluster.raft(FIRST).status().role == Role::Leader {
        cluster.input(FIRST, Input::ElectionTimeout);
    }
    cluster.input(THIRD, Input::LeaderSilent);
    cluster.input(SECOND, Input::ElectionTimeout);
    settle_but_for_appends(&mut cluster, &[FIRST]);
    cluster
}

/// Completes all writes and delivers all messages. Messages from or to a member in `cut_off` are dropped.
fn settle(cluster: &mut Cluster<u8>, cut_off: &[NodeId]) {
    settle_matching(cluster, cut_off, |_| true);
}

/// Like [`settle`], but `AppendEntries` messages stay in flight.
fn settle_but_for_appends(cluster: &mut Cluster<u8>, cut_off: &[NodeId]) {
    settle_matching(cluster, cut_off, |message| !matches!(message, Message::AppendEntries { .. }));
}

fn settle_matching(cluster: &mut Cluster<u8>, cut_off: &[NodeId], arrives: fn(&Message<u8>) -> bool) {
    let ids: Vec<NodeId> = cluster.members.keys().copied().collect();
    loop {
        let writing = ids.iter().copied().find(|id| cluster.members[id].disk.pending() > 0);
        if let Some(id) = writing {
            cluster.write(id);
        } else if let Some(next) = cluster.wire.iter().position(|envelope| arrives(&envelope.message)) {
            let Envelope { from, to, .. } = cluster.wire[next];
            if cut_off.contains(&from) || cut_off.contains(&to) {
                cluster.wire.remove(next);
            } else {
                cluster.deliver(next);
            }
        } else {
            return;
        }
    }
}
