//! Writer of the diary. Raft reports events and their causes. This file adds names, times, and the latencies of the
//! disk and the peers. No decision depends on the diary.

mod raft_events;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::{Cause, NodeId, SoftState, Ticket, TransferCause, Trigger};

use super::gauges::{Disk, RoundTrips};
use super::sampling::DiarySampler;
use super::text::{Names, transfer};
use crate::clock::{Duration, Monotonic};
use crate::diary::{Facts, PeerFacts};
use crate::{DiaryEntry, DiaryKind, Histogram, MemberRole, Now, PeerMessage, RoleChange};

/// The number of role changes that the status keeps.
const CHANGES_MAX: usize = 64;
/// A turn that is late by this time counts as a pause of the process.
const PAUSE_MIN: Duration = Duration::from_millis(250);
/// The number of lease expiries within [`STORM_SPAN`] that gets a diary entry.
const STORM_MIN: u64 = 16;
const STORM_SPAN: Duration = Duration::from_secs(1);

/// Collects the member's observations, and turns events into diary entries.
#[derive(Clone, Debug)]
pub(in crate::member) struct DiaryWriter {
    own: NodeId,
    names: Names,
    /// The IDs of the members. `names` also has the member that the last change removed.
    members: BTreeSet<NodeId>,
    is_shutting_down: bool,
    now: Now,
    term: u64,
    role: raft::Role,
    leader: Option<NodeId>,
    /// The last entry of the log at the member's start.
    log_end: raft::LogId,
    changes: VecDeque<RoleChange>,
    /// When each peer's last message arrived.
    heard: BTreeMap<NodeId, Monotonic>,
    /// When the connection to each peer last broke.
    lost: BTreeMap<NodeId, Monotonic>,
    /// The peers whose lost connection has no diary entry yet.
    unreported_losses: BTreeSet<NodeId>,
    connected: BTreeSet<NodeId>,
    /// When this member began to campaign, if it does.
    campaign: Option<Monotonic>,
    /// The votes of this member's last pre-vote or election.
    tally: Option<Facts>,
    leader_changes: u64,
    /// The last known leader. Unlike `leader`, it stays set during an election.
    last_leader: Option<NodeId>,
    /// The number of recently expired leases, and the time of the first of these expiries.
    expired: (u64, Monotonic),
    disk: Disk,
    round_trips: RoundTrips,
    repeats: DiarySampler,
    entries: Vec<DiaryEntry>,
}

impl DiaryWriter {
    pub(in crate::member) fn new(
        own: NodeId,
        names: BTreeMap<NodeId, String>,
        log_end: raft::LogId,
        now: Now,
    ) -> DiaryWriter {
        DiaryWriter {
            own,
            members: names.keys().copied().collect(),
            names: Names::new(names),
            is_shutting_down: false,
            now,
            term: 0,
            role: raft::Role::Follower,
            leader: None,
            log_end,
            changes: VecDeque::new(),
            heard: BTreeMap::new(),
            lost: BTreeMap::new(),
            unreported_losses: BTreeSet::new(),
            connected: BTreeSet::new(),
            campaign: None,
            tally: None,
            leader_changes: 0,
            last_leader: None,
            expired: (0, Monotonic::START),
            disk: Disk::default(),
            round_trips: RoundTrips::default(),
            repeats: DiarySampler::default(),
            entries: Vec::new(),
        }
    }

    /// Updates the members and their names.
    pub(in crate::member) fn set_members(&mut self, members: BTreeSet<NodeId>, names: BTreeMap<NodeId, String>) {
        if !members.is_empty() {
            self.members = members;
        }
        self.names.learn(names);
    }

    /// Notes that the member's shutdown has begun, which is the cause of its further transfers.
    pub(in crate::member) fn begin_shutdown(&mut self) {
        self.is_shutting_down = true;
    }

    fn transfer_reason(&self, cause: TransferCause) -> &'static str {
        if self.is_shutting_down && cause == TransferCause::Asked {
            "the old leader shuts down"
        } else {
            transfer(cause)
        }
    }

    /// Starts a turn. Records a pause if the turn begins long after its `deadline`.
    pub(in crate::member) fn turn(&mut self, now: Now, deadline: Monotonic) {
        let before = std::mem::replace(&mut self.now, now).monotonic();
        if now.monotonic().since(deadline.max(before)) < PAUSE_MIN {
            return;
        }
        let paused = milliseconds(now.monotonic().since(before));
        let facts = Facts { took_milliseconds: Some(paused), ..Facts::default() };
        let reason = "no CPU time, or the process was stopped";
        self.write(DiaryKind::Paused, format!("paused for {paused} ms: {reason}"), facts);
    }

    /// A message of this peer arrived.
    pub(in crate::member) fn heard(&mut self, peer: NodeId) {
        self.heard.insert(peer, self.now.monotonic());
    }

    /// Records a new connection to this peer.
    pub(in crate::member) fn connected(&mut self, peer: NodeId) {
        self.connected.insert(peer);
        self.round_trips.ping_soon();
        let facts = Facts { peer: Some(self.name(peer)), ..Facts::default() };
        self.write(DiaryKind::Connected, format!("is connected to {}", self.name(peer)), facts);
    }

    /// The connection to this peer broke.
    pub(in crate::member) fn lost(&mut self, peer: NodeId) {
        self.lost.insert(peer, self.now.monotonic());
        self.connected.remove(&peer);
        self.round_trips.lost(peer);
        // The entry waits until `take`, because Raft may report the more specific loss of the leader.
        self.unreported_losses.insert(peer);
    }

    /// Records the start of a write to the log.
    pub(in crate::member) fn began_to_write(&mut self, ticket: Ticket) {
        self.disk.began(ticket, self.now);
    }

    /// This write and all before it are durable.
    pub(in crate::member) fn written(&mut self, ticket: Ticket) {
        self.disk.ended(ticket);
    }

    /// Records the duration of the newest write, and of the slowest write since the last report.
    pub(in crate::member) fn synced(&mut self, newest: u64, worst: u64) {
        self.disk.synced(Duration::from_nanos(newest), Duration::from_nanos(worst), self.now);
    }

    /// Returns the pings that are due. Regular pings ensure that an entry about a fault has recent round trips.
    pub(in crate::member) fn pings(&mut self) -> Vec<(NodeId, PeerMessage)> {
        let Some(number) = self.round_trips.due(self.now) else { return Vec::new() };
        let connected = self.connected.iter().copied();
        let pinged = connected.filter(|&peer| self.round_trips.start_ping(peer, number, self.now));
        pinged.map(|peer| (peer, PeerMessage::Ping { number })).collect()
    }

    /// A peer answered a ping.
    pub(in crate::member) fn answered(&mut self, peer: NodeId, number: u64) {
        self.round_trips.answered(peer, number, self.now);
    }

    /// All round-trip times of pings to a peer.
    pub(in crate::member) fn round_trips(&self, peer: NodeId) -> Histogram {
        self.round_trips.all(peer)
    }

    /// Counts expired leases, and writes one entry for a burst of them.
    pub(in crate::member) fn expired(&mut self, count: u64) {
        if count > 0 {
            if self.expired.0 == 0 {
                self.expired.1 = self.now.monotonic();
            }
            self.expired.0 += count;
        }
        let (count, since) = self.expired;
        if count > 0 && self.now.monotonic().since(since) >= STORM_SPAN {
            self.expired.0 = 0;
            if count >= STORM_MIN {
                let facts = Facts { count: Some(count), ..Facts::default() };
                self.write(
                    DiaryKind::ExpiryStorm,
                    format!("{count} leases or sessions expired within one second"),
                    facts,
                );
            }
        }
    }

    /// Writes an entry that consists only of text.
    pub(in crate::member) fn note(&mut self, kind: DiaryKind, text: String) {
        self.write(kind, text, Facts::default());
    }

    /// Returns the entries since the last call.
    pub(in crate::member) fn take(&mut self) -> Vec<DiaryEntry> {
        for peer in std::mem::take(&mut self.unreported_losses) {
            self.connection_lost(peer, format!("lost the connection to {}", self.name(peer)));
        }
        // The entry about the start goes first, even if other events preceded the first turn.
        if let Some(start) = self.entries.iter().position(|entry| entry.kind == DiaryKind::Started) {
            self.entries[..=start].rotate_right(1);
        }
        std::mem::take(&mut self.entries)
    }

    pub(in crate::member) fn changes(&self) -> Vec<RoleChange> {
        self.changes.iter().cloned().collect()
    }

    pub(in crate::member) fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    pub(in crate::member) fn name(&self, id: NodeId) -> String {
        self.names.of(id)
    }

    fn connection_lost(&mut self, peer: NodeId, text: String) {
        let facts =
            Facts { peer: Some(self.name(peer)), silent_milliseconds: self.silence_of(peer), ..Facts::default() };
        self.write(DiaryKind::ConnectionLost, text, facts);
    }

    fn write(&mut self, kind: DiaryKind, mut text: String, mut facts: Facts) {
        if is_sampled(kind) {
            match self.repeats.count(kind, &text, self.now) {
                None => return,
                Some(1) => {}
                Some(times) => {
                    facts.times = Some(times);
                    text += &format!("; repeated {times} times");
                }
            }
        }
        if includes_latencies(kind) {
            facts.disk = self.disk.facts(self.now);
            facts.peers = self.peers();
        }
        self.entries.push(DiaryEntry {
            unix_milliseconds: self.now.unix_milliseconds,
            member: self.name(self.own),
            term: self.term,
            kind,
            text,
            facts,
        });
    }

    fn peers(&self) -> BTreeMap<String, PeerFacts> {
        let others = self.members.iter().copied().filter(|&id| id != self.own);
        let facts = others.map(|id| {
            let facts = PeerFacts {
                connected: self.connected.contains(&id),
                heard_milliseconds_ago: self.silence_of(id),
                round_trip_microseconds: self.round_trips.newest(id, self.now),
                unanswered_microseconds: self.round_trips.unanswered(id, self.now),
            };
            (self.name(id), facts)
        });
        facts.collect()
    }

    fn silence_of(&self, peer: NodeId) -> Option<u64> {
        self.heard.get(&peer).map(|&heard| milliseconds(self.now.monotonic().since(heard)))
    }

    fn lost_ago(&self, peer: NodeId) -> Option<u64> {
        self.lost.get(&peer).map(|&lost| milliseconds(self.now.monotonic().since(lost)))
    }

    /// How long this member has been campaigning, in milliseconds.
    fn campaigning(&self) -> Option<u64> {
        self.campaign.map(|since| milliseconds(self.now.monotonic().since(since)))
    }

    fn cause(&self, cause: &Cause) -> String {
        match cause {
            Cause::Started => "just started".into(),
            Cause::Campaigns(trigger) => self.trigger(*trigger),
            Cause::Elected { trigger, votes, voters } => {
                let trigger = self.trigger(*trigger);
                match self.campaigning() {
                    Some(took) => format!("{trigger}; elected in {took} ms by {votes} of {voters}"),
                    None => format!("{trigger}; elected by {votes} of {voters}"),
                }
            }
            Cause::HeardLeader(leader) => format!("heard from the leader {}", self.name(*leader)),
            Cause::HigherTerm { from, term } => format!("{} has the later term {}", self.name(*from), term.0),
            Cause::SnapshotOfLaterTerm(term) => format!("a snapshot has the later term {}", term.0),
            Cause::LostMajority { heard, voters } => {
                format!("lost the quorum: contact to {heard} of {voters} voters")
            }
            Cause::ReplicationStalled => "its entries reach no quorum".into(),
            Cause::HandedOver { to, why } => {
                format!("transferred leadership to {}: {}", self.name(*to), self.transfer_reason(*why))
            }
            Cause::Removed => "removed from the cluster".into(),
            Cause::PreVoteFailed => "lost the pre-vote".into(),
            Cause::ElectionLost => "lost the election".into(),
            Cause::Voted { to } => format!("voted for {}", self.name(*to)),
            Cause::MembershipChanged => "the membership changed".into(),
        }
    }

    fn trigger(&self, trigger: Trigger) -> String {
        match trigger {
            Trigger::TimedOut { leader: Some(leader) } => match self.silence_of(leader) {
                Some(silent) => format!("{} was silent for {silent} ms", self.name(leader)),
                None => format!("no contact to {} yet", self.name(leader)),
            },
            Trigger::TimedOut { leader: None } => "there was no leader".into(),
            Trigger::ConnectionLost { leader } => match self.lost_ago(leader) {
                Some(ago) => format!("{}'s connection was lost {ago} ms ago", self.name(leader)),
                None => format!("{}'s connection was lost", self.name(leader)),
            },
            Trigger::Transfer { from } => format!("{} transferred leadership", self.name(from)),
            Trigger::Deposed => "it lost leadership, and there is no other leader".into(),
            Trigger::Alone => "it is the only voter".into(),
        }
    }

    /// The structured data of a cause.
    fn facts_of(&self, cause: &Cause) -> Facts {
        let of_trigger = |trigger: &Trigger| match *trigger {
            Trigger::TimedOut { leader: Some(leader) } => Facts {
                peer: Some(self.name(leader)),
                silent_milliseconds: self.silence_of(leader),
                ..Facts::default()
            },
            Trigger::ConnectionLost { leader } => Facts {
                peer: Some(self.name(leader)),
                silent_milliseconds: self.silence_of(leader),
                lost_milliseconds_ago: self.lost_ago(leader),
                ..Facts::default()
            },
            Trigger::Transfer { from } => Facts { peer: Some(self.name(from)), ..Facts::default() },
            Trigger::TimedOut { leader: None } | Trigger::Deposed | Trigger::Alone => Facts::default(),
        };

        match cause {
            Cause::Campaigns(trigger) => of_trigger(trigger),
            Cause::Elected { trigger, .. } => {
                let tally = self.tally.clone().unwrap_or_default();
                let Facts { peer, silent_milliseconds, lost_milliseconds_ago, .. } = of_trigger(trigger);
                let took_milliseconds = self.campaigning();
                Facts { peer, silent_milliseconds, lost_milliseconds_ago, took_milliseconds, ..tally }
            }
            Cause::HeardLeader(peer)
            | Cause::HigherTerm { from: peer, .. }
            | Cause::HandedOver { to: peer, .. }
            | Cause::Voted { to: peer } => Facts { peer: Some(self.name(*peer)), ..Facts::default() },
            Cause::LostMajority { heard, .. } => Facts { count: Some(*heard as u64), ..Facts::default() },
            Cause::Started
            | Cause::SnapshotOfLaterTerm(_)
            | Cause::ReplicationStalled
            | Cause::Removed
            | Cause::PreVoteFailed
            | Cause::ElectionLost
            | Cause::MembershipChanged => Facts::default(),
        }
    }

    /// Remembers a change of role, term or leader for the member's status.
    fn remember(&mut self, soft_state: &SoftState, cause: String) {
        if soft_state.leader.is_some() && soft_state.leader != self.last_leader {
            self.leader_changes += 1;
            self.last_leader = soft_state.leader;
        }
        if self.changes.len() == CHANGES_MAX {
            self.changes.pop_front();
        }
        self.changes.push_back(RoleChange {
            unix_milliseconds: self.now.unix_milliseconds,
            role: role_of(soft_state.role),
            term: soft_state.term.0,
            leader: soft_state.leader,
            cause,
        });
    }
}

/// Whether entries of this kind can repeat for hours, and are therefore sampled: see [`DiarySampler`].
fn is_sampled(kind: DiaryKind) -> bool {
    use DiaryKind as Kind;
    is_election_kind(kind)
        || matches!(kind, Kind::Connected | Kind::ConnectionLost | Kind::Disk | Kind::Snapshot | Kind::Unsound)
        || matches!(kind, Kind::ExpiryStorm | Kind::Transfer | Kind::TransferFailed)
}

/// Whether this kind belongs to an election. A new leader restarts the sampling of these kinds.
fn is_election_kind(kind: DiaryKind) -> bool {
    use DiaryKind as Kind;
    matches!(kind, Kind::Campaign | Kind::Tally | Kind::PreVoteFailed | Kind::ElectionFailed | Kind::Follower)
        || matches!(kind, Kind::Vote | Kind::Refusal)
}

/// Whether entries of this kind include the latencies of the disk and the peers.
fn includes_latencies(kind: DiaryKind) -> bool {
    use DiaryKind as Kind;
    matches!(kind, Kind::Campaign | Kind::PreVoteFailed | Kind::ElectionFailed | Kind::Leader | Kind::StepDown)
        || matches!(kind, Kind::Transfer | Kind::TransferFailed | Kind::Disk | Kind::Paused)
}

/// Converts to the nearest millisecond.
fn milliseconds(time: Duration) -> u64 {
    (time + Duration::from_millis(1) / 2).as_millis()
}

pub(in crate::member) fn role_of(role: raft::Role) -> MemberRole {
    match role {
        raft::Role::Learner => MemberRole::Learner,
        raft::Role::Follower => MemberRole::Follower,
        raft::Role::PreCandidate => MemberRole::PreCandidate,
        raft::Role::Candidate => MemberRole::Candidate,
        raft::Role::Leader => MemberRole::Leader,
    }
}
