//! A member's status as JSON: what `/status` and `/health` answer, and what `dev` reads back.

use std::collections::BTreeMap;

use node::{DiskUsage, Finding, FindingKind, NodeId, SnapshotTransferStatus, Status};
use serde::{Deserialize, Serialize};

use crate::problems::findings;
use crate::{FindingReport, HostReport, MemoryReport, Stop};

/// The answer of `/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The ensemble's name.
    pub ensemble: String,
    /// The member's name.
    pub name: String,
    /// The member's ID.
    pub id: u64,
    /// The operating system's number of the process.
    pub pid: u32,
    /// The version of the program.
    pub version: String,
    /// `leader`, `follower`, `learner`, `candidate` or `pre-candidate`.
    pub role: String,
    /// The term.
    pub term: u64,
    /// The leader's name, if one is known.
    pub leader: Option<String>,
    /// Reads are answered here.
    pub can_read: bool,
    /// Writes through this member reach a quorum.
    pub can_commit: bool,
    /// The last committed entry.
    pub commit: u64,
    /// The last applied entry.
    pub applied: u64,
    /// The revision after that entry.
    pub revision: u64,
    /// The highest compacted revision.
    pub compacted: u64,
    /// The running hash over all rows, and the index at which it holds.
    pub hash: String,
    /// The entry at which `hash` holds.
    pub hash_at: u64,
    /// Bytes of all data.
    pub state_bytes: u64,
    /// Its rows were found not to be the leader's: it serves nobody until it has got others.
    pub diverged: bool,
    /// The acknowledged writes that the cluster may lack, and the next step.
    pub data_loss: Option<String>,
    /// The reason why it cannot join the other members, if it knows one.
    pub obstacle: Option<String>,
    /// The faults that it sees in itself, and as leader in its followers.
    pub findings: Vec<FindingReport>,
    /// Snapshots on their way from and to this member.
    pub transfers: Vec<TransferReport>,
    /// The results of scrubbing.
    pub scrub: ScrubReport,
    /// How the continuous backup gets on, if this member keeps one.
    pub backup: Option<BackupReport>,
    /// Its disk is full.
    pub shortage: Option<ShortageReport>,
    /// `quota.soft_bytes`.
    pub quota_soft_bytes: u64,
    /// `quota.hard_bytes`.
    pub quota_hard_bytes: u64,
    /// The part of `state_bytes` that each protocol holds.
    pub protocol_bytes: BTreeMap<String, u64>,
    /// The history of each protocol.
    pub protocol_history_bytes: BTreeMap<String, u64>,
    /// The holders of its memory, beside `state_bytes`. `/status/follow` leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemoryReport>,
    /// The sizes of its files, and the free space.
    pub disk: Option<DiskUsage>,
    /// `NAME.quota_bytes` of the protocols that have one.
    pub protocol_quota_bytes: BTreeMap<String, u64>,
    /// When this member, as leader, finishes an upgrade by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade_finishes_unix_milliseconds: Option<u64>,
    /// All members.
    pub members: Vec<MemberReport>,
    /// Changes of role, term or leader; the newest last.
    pub changes: Vec<ChangeReport>,
    /// The member's start, disk, round trips and certificates. `/status/follow` leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<HostReport>,
    /// The member was asked to stop. `/status/follow` leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop: Option<Stop>,
}

/// One member as seen from the one that answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The member's ID.
    pub id: u64,
    /// The member's name.
    pub name: String,
    /// Its address for the other members.
    pub peer: String,
    /// Its other addresses, by the name of the port.
    pub client: BTreeMap<String, String>,
    /// It has a vote.
    pub voter: bool,
    /// Leader preference; higher wins.
    pub priority: u8,
    /// The member that answers has a connection to it.
    pub connected: bool,
    /// The last entry it is known to hold; only a leader knows.
    pub matched: Option<u64>,
    /// Its disk is full.
    pub disk_full: bool,
}

/// A full disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortageReport {
    /// The time at which the disk became full.
    pub since_unix_milliseconds: u64,
    /// Bytes of the log's reserve that are left.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up: it acknowledges nothing until there is room.
    pub waits: bool,
    /// What the system said.
    pub why: String,
}

/// A snapshot on its way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferReport {
    /// From or to whom.
    pub peer: String,
    /// It is sent from the member that answers.
    pub sending: bool,
    /// Bytes so far.
    pub bytes: u64,
    /// Bytes in all.
    pub total: u64,
    /// How often it went on after its connection had broken.
    pub resumed: u64,
}

/// What was read again of what lies on the disk, since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// Completed checks of all files.
    pub rounds: u64,
    /// Bytes so far.
    pub bytes: u64,
    /// Files that were read in the last round.
    pub files: u64,
    /// The end of the last round.
    pub last_unix_milliseconds: u64,
    /// Files that were found damaged.
    pub found: u64,
    /// Damaged segments that were let go since.
    pub healed: u64,
    /// Segments that are damaged at present, with file and offset.
    pub damaged: Vec<String>,
}

/// How a continuous backup gets on, since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupReport {
    /// It reaches up to this entry, since this moment.
    pub reached: u64,
    /// The time of it.
    pub unix_milliseconds: u64,
    /// Whole states that were put there.
    pub snapshots: u64,
    /// Bytes so far.
    pub bytes: u64,
    /// Attempts that failed.
    pub failures: u64,
    /// Why the last attempt failed, if it did.
    pub failing: Option<String>,
    /// The age of the oldest applied entry that it lacks; 0 if it lacks none.
    pub lag_milliseconds: u64,
    /// A longer lag is a problem. `None`: the lag is unknown, as in the stream of changes.
    pub lag_limit_milliseconds: Option<u64>,
}

impl BackupReport {
    /// A backup that works lags by at most two intervals.
    pub(crate) fn set_lag(&mut self, since_unix_milliseconds: Option<u64>, flush_interval: std::time::Duration) {
        const PATIENCE: std::time::Duration = std::time::Duration::from_secs(300);
        self.lag_milliseconds =
            since_unix_milliseconds.map_or(0, |since| crate::text::time_format::now().saturating_sub(since));
        self.lag_limit_milliseconds = u64::try_from((PATIENCE + flush_interval * 3).as_millis()).ok();
    }

    pub(crate) fn lags(&self) -> bool {
        self.lag_limit_milliseconds.is_some_and(|limit| self.lag_milliseconds > limit)
    }
}

/// A change of role, term or leader, with its cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeReport {
    /// The time of it.
    pub unix_milliseconds: u64,
    /// `leader`, `follower`, `learner`, `candidate` or `pre-candidate`.
    pub role: String,
    /// The term.
    pub term: u64,
    /// The leader's name, if one is known.
    pub leader: Option<String>,
    /// The cause, in words.
    pub cause: String,
}

impl Report {
    pub(crate) fn of(status: &Status) -> Report {
        let named = |id: Option<NodeId>| id.map(|id| name_of(status, id));
        Report {
            ensemble: status.ensemble.clone(),
            name: status.name.clone(),
            id: node::id_of(status.id),
            pid: std::process::id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            role: status.role.name().to_owned(),
            term: status.term,
            leader: named(status.leader),
            can_read: status.can_read,
            can_commit: status.can_commit,
            commit: status.commit,
            applied: status.applied,
            revision: status.revision,
            compacted: status.compacted,
            hash: format!("{:032x}", status.hash_at.1),
            hash_at: status.hash_at.0,
            state_bytes: status.state_bytes,
            diverged: status.diverged,
            data_loss: status.loss.map(|loss| loss.to_string()),
            obstacle: status.obstacle.clone(),
            findings: findings::reports(status),
            transfers: transfers(status),
            scrub: scrub(&status.scrub),
            backup: status.backup.as_ref().map(backup),
            shortage: status.shortage.as_ref().map(shortage),
            quota_soft_bytes: status.quota.soft_bytes,
            quota_hard_bytes: status.quota.hard_bytes,
            protocol_bytes: by_protocol(status, |usage| Some(usage.bytes)),
            protocol_history_bytes: by_protocol(status, |usage| Some(usage.history_bytes)),
            memory: None,
            disk: status.disk,
            protocol_quota_bytes: by_protocol(status, |usage| usage.quota_bytes),
            upgrade_finishes_unix_milliseconds: status.upgrade.finishes_unix_milliseconds(),
            members: status
                .members
                .iter()
                .map(|member| MemberReport {
                    id: node::id_of(member.id),
                    name: member.name.clone(),
                    peer: member.peer.clone(),
                    client: member.client.clone(),
                    voter: member.voter,
                    priority: member.priority,
                    connected: member.connected,
                    matched: member.matched,
                    disk_full: member.disk_full,
                })
                .collect(),
            changes: status
                .changes
                .iter()
                .map(|change| ChangeReport {
                    unix_milliseconds: change.unix_milliseconds,
                    role: change.role.name().to_owned(),
                    term: change.term,
                    leader: named(change.leader),
                    cause: change.cause.clone(),
                })
                .collect(),
            host: None,
            stop: None,
        }
    }
}

fn by_protocol(status: &Status, bytes: fn(&node::ProtocolUsage) -> Option<u64>) -> BTreeMap<String, u64> {
    status.usage.0.iter().filter_map(|usage| Some((usage.name.to_owned(), bytes(usage)?))).collect()
}

fn transfers(status: &Status) -> Vec<TransferReport> {
    let report = |transfer: &SnapshotTransferStatus| TransferReport {
        peer: name_of(status, transfer.peer),
        sending: transfer.sending,
        bytes: transfer.bytes,
        total: transfer.total,
        resumed: transfer.resumed,
    };
    status.transfers.iter().map(report).collect()
}

fn scrub(status: &node::ScrubStatus) -> ScrubReport {
    let node::ScrubStatus { rounds, bytes, files, last_unix_milliseconds, found, healed, damaged } = status.clone();
    ScrubReport { rounds, bytes, files, last_unix_milliseconds, found, healed, damaged }
}

fn backup(status: &node::BackupStatus) -> BackupReport {
    let node::BackupStatus { reached, unix_milliseconds, snapshots, bytes, failures, failing } = status.clone();
    BackupReport { reached, unix_milliseconds, snapshots, bytes, failures, failing, ..BackupReport::default() }
}

fn shortage(status: &node::ShortageStatus) -> ShortageReport {
    let node::ShortageStatus { since_unix_milliseconds, bytes_left, reserve_bytes, waits, why } = status.clone();
    ShortageReport { since_unix_milliseconds, bytes_left, reserve_bytes, waits, why }
}

fn name_of(status: &Status, id: NodeId) -> String {
    status.member(id).map_or_else(|| format!("member {}", id.0), |member| member.name.clone())
}

/// The answer of `/health`: three different questions, three answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Health {
    /// The process answers. Restarting it helps only if this is false.
    pub(crate) alive: bool,
    /// Reads are answered here.
    pub(crate) can_read: bool,
    /// Writes through this member reach a majority.
    pub(crate) can_commit: bool,
    /// In words, what holds it up.
    pub(crate) reason: String,
}

impl Health {
    /// What a member with this status believes; without one it is still recovering its log.
    pub(crate) fn of(status: Option<&Status>) -> Health {
        let Some(status) = status else {
            return Health {
                alive: true,
                can_read: false,
                can_commit: false,
                reason: "starting: reading the log and catching up".to_owned(),
            };
        };
        Health { alive: true, can_read: status.can_read, can_commit: status.can_commit, reason: reason(status) }
    }

    /// What a read came to that was just asked of a member with this status, be it a moment newer or older.
    pub(crate) fn proven(status: &Status, answer: &Result<(), String>) -> Health {
        match answer {
            Ok(()) => Health { can_read: true, can_commit: !disks_stand_against(status), ..Health::of(Some(status)) },
            Err(why) => {
                let reason = if status.can_read { behind(status, why) } else { reason(status) };
                Health { alive: true, can_read: false, can_commit: false, reason }
            }
        }
    }
}

/// A leader that is reached commits, unless too many disks are full or stalled.
fn disks_stand_against(status: &Status) -> bool {
    status.can_read && !status.can_commit
}

/// Why a member does not answer that reaches its leader.
fn behind(status: &Status, why: &str) -> String {
    let snapshot = receiving(status).map_or_else(String::new, |snapshot| format!("; {snapshot}"));
    format!("{}, but {why}{snapshot}", reason(status))
}

/// How far the snapshot is that the member receives.
fn receiving(status: &Status) -> Option<String> {
    let SnapshotTransferStatus { bytes, total, .. } = status.transfers.iter().find(|transfer| !transfer.sending)?;
    Some(format!("receiving a snapshot: {bytes} of {total} bytes"))
}

fn reason(status: &Status) -> String {
    if let Some(loss) = status.loss {
        return loss.to_string();
    }
    if status.diverged {
        return "this member's state diverged and is being repaired".to_owned();
    }

    let named = |chosen: &dyn Fn(&&node::MemberStatus) -> bool| {
        let names: Vec<&str> = status.members.iter().filter(chosen).map(|member| member.name.as_str()).collect();
        names.join(", ")
    };
    if let Some(obstacle) = &status.obstacle {
        return obstacle.clone();
    }
    if let Some(stall) = &status.stall {
        return receiving(status).map_or_else(|| stall.clone(), |snapshot| format!("{stall}; {snapshot}"));
    }

    let Some(leader) = status.leader else {
        let unreached = named(&|member| !member.connected);
        return if unreached.is_empty() {
            format!("no leader in term {}; election pending", status.term)
        } else {
            format!("no leader in term {}; not connected: {unreached}", status.term)
        };
    };

    let leader = format!("{} leads in term {}", name_of(status, leader), status.term);
    if disks_stand_against(status) {
        let full = named(&|member| member.disk_full);
        let is_stalled = |member| status.findings.contains(&Finding { member, kind: FindingKind::DiskStalled });
        let stalled = named(&|member| !member.disk_full && is_stalled(member.id));
        let causes = [("full", full), ("stalled", stalled)].into_iter().filter(|(_, names)| !names.is_empty());
        let causes: Vec<String> = causes.map(|(state, names)| format!("disks {state} on {names}")).collect();
        format!("{leader}, but no quorum for writes: {}", causes.join("; "))
    } else if status.can_read {
        leader
    } else if let Some(snapshot) = receiving(status) {
        format!("{leader}, but this member is far behind; {snapshot}")
    } else {
        format!("{leader}, but it is not reachable")
    }
}
