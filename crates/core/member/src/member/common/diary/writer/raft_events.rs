//! Diary entries for the events of Raft.

use raft::{Cause, ElectionKind, Index, NodeId, RaftEvent, SoftState, TallyEnd, TransferCause, Trigger, VoteRefusal};

use super::{DiaryWriter, is_election_kind, role_of};
use crate::DiaryKind;
use crate::diary::{DiaryCause, Facts};
use crate::member::common::diary::text::{describe_log_id, election_kind, tally_end};

impl DiaryWriter {
    /// Records an event of Raft.
    pub(in crate::member) fn record_raft_event(&mut self, event: &RaftEvent) {
        match event {
            RaftEvent::RoleChanged(soft_state) => self.role_changed(soft_state),
            RaftEvent::Granted { kind, to, term } => {
                let text = format!("grants {} its {} for term {}", self.name(*to), election_kind(*kind), term.0);
                self.write_about_peer(DiaryKind::Vote, *to, text);
            }
            RaftEvent::Refused { kind, to, term, why } => self.refused(*kind, *to, term.0, *why),
            RaftEvent::Tallied { kind, term, end, granted, refused, silent } => {
                let facts = self.votes(granted, refused, silent);
                let text =
                    format!("{}; {}", tally_end(*end, *kind, term.0), self.describe_votes(granted, refused, silent));
                self.tally = Some(facts.clone());
                self.write(kind_of_tally(*end, *kind), text, facts);
            }
            RaftEvent::LostLeader(leader) => {
                self.unreported_losses.remove(leader);
                self.connection_lost(*leader, format!("lost the connection to the leader {}", self.name(*leader)));
            }
            RaftEvent::TransferStarted { to, why } => {
                let text = format!("transfers leadership to {}: {}", self.name(*to), self.transfer_reason(*why));
                let peer = Some(self.name(*to));
                let because = Some(self.transfer_reason(*why).to_owned());
                let cause = Some(transfer_cause(*why));
                self.write(DiaryKind::Transfer, text, Facts { because, cause, peer, ..Facts::default() });
            }
            RaftEvent::TransferFailed { to, why, because } => {
                let to_name = self.name(*to);
                let because = self.names.refusal(*because);
                let text =
                    format!("leadership transfer to {to_name} failed ({}): {because}", self.transfer_reason(*why));
                let facts = Facts { peer: Some(to_name), because: Some(because), ..Facts::default() };
                self.write(DiaryKind::TransferFailed, text, facts);
            }
            RaftEvent::DiskStalled => {
                let text = "slow disk: the log finishes no write. The leader stays, because no other voter can \
                            take over";
                self.note(DiaryKind::Disk, text.into());
            }
            RaftEvent::MembershipAppended { index, membership } => {
                let text = format!("membership changed by entry {}: {}", index.0, self.names.membership(membership));
                self.note(DiaryKind::Membership, text);
            }
            RaftEvent::MembershipReverted { membership } => {
                let membership = self.names.membership(membership);
                self.note(DiaryKind::Membership, format!("membership change rolled back: {membership}"));
            }
            RaftEvent::Promoting(learners) => {
                let text = format!("promotes learners to voters: {}", self.names.listed(learners));
                self.note(DiaryKind::Membership, text);
            }
            RaftEvent::SnapshotNeeded { by, matched } => {
                let needs = "which is too far behind for the log";
                let text =
                    format!("sends a snapshot to {}, {needs}: its log ends with entry {}", self.name(*by), matched.0);
                self.write_about_peer(DiaryKind::Snapshot, *by, text);
            }
            RaftEvent::SnapshotInstalled(last) => {
                self.note(DiaryKind::Snapshot, format!("installed a snapshot of {}", describe_log_id(*last)));
            }
            RaftEvent::InvalidMessage { from } => {
                let text = format!("ignored an invalid message of {}", self.name(*from));
                self.write_about_peer(DiaryKind::Unsound, *from, text);
            }
            RaftEvent::Repaired(lost) => {
                let text = format!("recovered the lost entries up to {}", describe_log_id(*lost));
                self.note(DiaryKind::Repaired, text);
            }
        }
    }

    fn write_about_peer(&mut self, kind: DiaryKind, peer: NodeId, text: String) {
        let facts = Facts { peer: Some(self.name(peer)), ..Facts::default() };
        self.write(kind, text, facts);
    }

    /// Records a change of role, term or leader.
    fn role_changed(&mut self, soft_state: &SoftState) {
        let campaigns = matches!(soft_state.role, raft::Role::PreCandidate | raft::Role::Candidate);
        if campaigns {
            self.campaign.get_or_insert(self.now.monotonic());
        }

        let because = self.cause(&soft_state.cause);
        let mut facts = self.facts_of(&soft_state.cause);
        facts.because = Some(because.clone());
        facts.cause = Some(typed_cause(&soft_state.cause));
        facts.role = Some(role_of(soft_state.role).name().to_owned());
        facts.leader = soft_state.leader.map(|leader| self.name(leader));

        let was_leader = std::mem::replace(&mut self.role, soft_state.role) == raft::Role::Leader;
        self.term = soft_state.term.0;
        if self.leader != soft_state.leader && soft_state.leader.is_some() {
            self.repeats.forget(is_election_kind);
        }
        self.leader = soft_state.leader;
        self.remember(soft_state, because.clone());

        let (kind, text) = self.describe_role(soft_state, was_leader, &because);
        // The entry about the failed vote already covers this change, in more detail.
        let is_reported =
            matches!(soft_state.cause, Cause::PreVoteFailed | Cause::ElectionLost) && self.tally.is_some();
        if !is_reported {
            self.write(kind, text, facts);
        }

        if !campaigns {
            self.campaign = None;
            self.tally = None;
        }
    }

    fn describe_role(&self, soft_state: &SoftState, was_leader: bool, because: &str) -> (DiaryKind, String) {
        let term = soft_state.term.0;
        let role = role_of(soft_state.role).name();
        match (soft_state.role, soft_state.leader) {
            _ if soft_state.cause == Cause::Started => {
                let log = match self.log_end.index {
                    Index::ZERO => "its log is empty".to_owned(),
                    _ => format!("its log ends with {}", describe_log_id(self.log_end)),
                };
                let text = format!("started as a {role} in term {term}; {log}");
                (DiaryKind::Started, text)
            }
            (raft::Role::Leader, _) => (DiaryKind::Leader, format!("leads term {term}: {because}")),
            (raft::Role::PreCandidate, _) => (DiaryKind::Campaign, format!("starts a pre-vote: {because}")),
            (raft::Role::Candidate, _) => {
                (DiaryKind::Campaign, format!("starts an election in term {term}: {because}"))
            }
            _ if was_leader => (DiaryKind::StepDown, format!("lost leadership, term {term}: {because}")),
            (_, Some(leader)) => {
                let follows = format!("follows {} in term {term}", self.name(leader));
                match soft_state.cause {
                    Cause::HandedOver { why, .. } => (
                        DiaryKind::Follower,
                        format!("{follows} after a leadership transfer: {}", self.transfer_reason(why)),
                    ),
                    _ => (DiaryKind::Follower, follows),
                }
            }
            (_, None) => (DiaryKind::Follower, format!("waits for a leader in term {term}: {because}")),
        }
    }

    fn refused(&mut self, kind: ElectionKind, to: NodeId, term: u64, reason: VoteRefusal) {
        let silent_milliseconds = match reason {
            VoteRefusal::LeaderAlive(Some(leader)) => self.silence_of(leader),
            _ => None,
        };
        let reason = self.names.vote_refusal(reason);
        let text = format!("refuses {} its {} for term {term}: {reason}", self.name(to), election_kind(kind));
        let facts = Facts { peer: Some(self.name(to)), because: Some(reason), silent_milliseconds, ..Facts::default() };
        self.write(DiaryKind::Refusal, text, facts);
    }

    fn votes(&self, granted: &[NodeId], refused: &[(NodeId, VoteRefusal)], silent: &[NodeId]) -> Facts {
        let no = refused.iter().map(|&(id, reason)| (self.name(id), self.names.vote_refusal(reason)));
        Facts {
            yes: self.names.all_of(granted),
            no: no.collect(),
            silent: self.names.all_of(silent),
            ..Facts::default()
        }
    }

    fn describe_votes(&self, granted: &[NodeId], refused: &[(NodeId, VoteRefusal)], silent: &[NodeId]) -> String {
        let mut description = format!("votes: {}", self.names.listed(granted));
        for &(id, reason) in refused {
            description += &format!("; refused: {} ({})", self.name(id), self.names.vote_refusal(reason));
        }
        if !silent.is_empty() {
            description += &format!("; no answer: {}", self.names.listed(silent));
        }
        description
    }
}

fn typed_cause(cause: &Cause) -> DiaryCause {
    match cause {
        Cause::Started => DiaryCause::Started,
        Cause::Campaigns(trigger) | Cause::Elected { trigger, .. } => match trigger {
            Trigger::TimedOut { leader: Some(_) } => DiaryCause::LeaderSilent,
            Trigger::TimedOut { leader: None } => DiaryCause::NoLeader,
            Trigger::ConnectionLost { .. } => DiaryCause::ConnectionLost,
            Trigger::Transfer { .. } => DiaryCause::AskedToLead,
            Trigger::Deposed => DiaryCause::Deposed,
            Trigger::Alone => DiaryCause::OnlyVoter,
        },
        Cause::HeardLeader(_) => DiaryCause::HeardLeader,
        Cause::HigherTerm { .. } | Cause::SnapshotOfLaterTerm(_) => DiaryCause::LaterTerm,
        Cause::LostMajority { .. } | Cause::ReplicationStalled => DiaryCause::LostQuorum,
        Cause::HandedOver { why, .. } => transfer_cause(*why),
        Cause::Removed => DiaryCause::Removed,
        Cause::PreVoteFailed | Cause::ElectionLost => DiaryCause::NotElected,
        Cause::Voted { .. } => DiaryCause::Voted,
        Cause::MembershipChanged => DiaryCause::MembershipChanged,
    }
}

fn transfer_cause(reason: TransferCause) -> DiaryCause {
    match reason {
        TransferCause::Asked => DiaryCause::TransferRequested,
        TransferCause::DiskStalled => DiaryCause::SlowDisk,
        TransferCause::Preferred => DiaryCause::HigherPriority,
        TransferCause::Removed => DiaryCause::NoLongerVoter,
    }
}

fn kind_of_tally(end: TallyEnd, kind: ElectionKind) -> DiaryKind {
    match (end, kind) {
        (TallyEnd::Won | TallyEnd::Overtaken, _) => DiaryKind::Tally,
        (TallyEnd::Lost | TallyEnd::TimedOut, ElectionKind::PreVote) => DiaryKind::PreVoteFailed,
        (TallyEnd::Lost | TallyEnd::TimedOut, ElectionKind::Vote) => DiaryKind::ElectionFailed,
    }
}
