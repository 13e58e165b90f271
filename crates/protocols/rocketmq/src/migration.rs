//! Broker sets whose messages are newer than the cluster's knowledge of them: after a move from RocketMQ's own controllers, or after
//! the restore of a backup. Tells which replica may be the master, read from a state. Changes nothing.
//!
//! **Invariant.** Such a set gets no master, and no change of its replicas in sync, until all of this holds:
//!
//! 1. The list of its replicas is complete: the previous controllers told it, or an operator chooses the master.
//! 2. Every replica has left the previous controllers. It asked the ensemble for a master, or its time there has run out.
//! 3. No replica has newer messages than the chosen one, by epoch and offset. Where the last known replicas in sync speak against
//!    that choice, an operator decides.
//! 4. No other replica can acknowledge a message. It has no role, or is a slave, or its successor has a newer epoch.
//!
//! So only one group of controllers elects at any time. The previous ones may elect and change the replicas in sync as long as they
//! have a broker: the choice rests on the brokers' own logs. Each master has all acknowledged messages of earlier epochs, so the newest
//! log has them all. The new epochs are [`EPOCH_GAP`] above the known ones, so brokers ignore late orders of the previous controllers.
//!
//! One loss is outside this reach. A master of 5.5.0 drops a slave that disconnects without waiting for its controller. If the previous
//! controllers depose it after it has left them, it acknowledges alone. So the manual moves a running master last.

use std::cmp::Reverse;

use prost::Message;
use state::State;

use crate::command::Candidate;
use crate::tables::{self, Broker, MASTER, Replica, ReplicaSet};

/// Heartbeats tell only epochs in which messages were written. A running broker may know higher ones, and ignores all below those.
pub(crate) const EPOCH_GAP: i32 = 1_000_000;

/// The part of a set's row that says that it waits for its replicas.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Takeover {
    /// The row has all replicas of the set.
    #[prost(bool, tag = "1")]
    pub(crate) is_complete: bool,
    /// The IDs that the previous controllers told. Each is taken once, so a deleted replica stays deleted.
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) imported: Vec<u64>,
    /// The last known master. It is preferred among replicas with the same messages.
    #[prost(uint64, optional, tag = "3")]
    pub(crate) master: Option<u64>,
    /// The last known replicas in sync. They may be out of date, so they only ever make a set wait.
    #[prost(uint64, repeated, tag = "4")]
    pub(crate) in_sync: Vec<u64>,
}

/// What a replica told since its start, while that matters.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct ReportedState {
    /// The end of its log; none before its first heartbeat.
    #[prost(message, optional, tag = "1")]
    pub(crate) position: Option<Position>,
    /// It asked for a master, so it has no role and its log does not change.
    #[prost(bool, tag = "2")]
    pub(crate) has_asked: bool,
    /// Its heartbeats have come here for so long that the previous controllers take it for dead.
    #[prost(bool, tag = "3")]
    pub(crate) is_settled: bool,
}

/// The end of a broker's log. A greater one is newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Position {
    #[prost(sint32, tag = "1")]
    pub(crate) epoch: i32,
    #[prost(sint64, tag = "2")]
    pub(crate) offset: i64,
}

impl Position {
    pub(crate) fn of(heard: &Candidate) -> Position {
        Position { epoch: heard.epoch, offset: heard.max_offset }
    }

    /// Whether the broker has never had a master or a message.
    pub(crate) fn is_empty(self) -> bool {
        self.epoch <= 0 && self.offset <= 0
    }
}

impl Replica {
    /// What it told of its log since its start.
    pub(crate) fn position(&self) -> Option<Position> {
        self.reported?.position
    }

    /// Whether it brought messages that are not compared with the master's yet. As a slave, it might drop them.
    pub(crate) fn is_held_back(&self) -> bool {
        self.is_new && self.position().is_some()
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// It has started, and waits for a master.
    None,
    Master,
    Slave,
    /// It runs, and no route tells as what.
    Unknown,
}

/// A replica that has left the previous controllers.
struct MovedReplica<'a> {
    id: u64,
    address: &'a str,
    position: Position,
    role: Role,
    /// Whether it was last seen in sync; none if it has its ID from the ensemble.
    was_in_sync: Option<bool>,
}

impl<'a> MovedReplica<'a> {
    fn of(id: u64, replica: &'a Replica, route: &[(u64, Broker)], takeover: &Takeover) -> Option<MovedReplica<'a>> {
        let reported = replica.reported.filter(|reported| reported.has_asked || reported.is_settled)?;
        let position = reported.position?;
        // A registration from an earlier epoch tells nothing of the present role.
        let is_own = |broker: &Broker| {
            broker.address == replica.address && broker.version.state_version >= i64::from(position.epoch)
        };
        let role = match route.iter().find(|(_, broker)| is_own(broker)) {
            _ if reported.has_asked => Role::None,
            Some((MASTER, _)) => Role::Master,
            Some(_) => Role::Slave,
            None => Role::Unknown,
        };
        let was_in_sync = replica.check_code.is_empty().then(|| takeover.in_sync.contains(&id));
        Some(MovedReplica { id, address: &replica.address, position, role, was_in_sync })
    }

    /// Whether the other's longer log may be that of a deposed master. A broker notes no new epoch after one without messages, so two
    /// masters can write different messages under one epoch.
    fn may_have_deposed(&self, other: &MovedReplica<'_>) -> bool {
        let own = self.position;
        let theirs = other.position;
        let is_longer = theirs.epoch == own.epoch && theirs.offset > own.offset && own.offset > 0;
        is_longer && other.role != Role::Slave && (self.was_in_sync, other.was_in_sync) == (Some(true), Some(false))
    }

    fn may_write(&self) -> bool {
        matches!(self.role, Role::Master | Role::Unknown)
    }

    /// Why this replica cannot be the master of that one; none if it can.
    fn conflict(&self, other: &MovedReplica<'_>) -> Option<String> {
        let id = self.id;
        let own = self.position;
        let theirs = other.position;
        // A slave's heartbeat may be later than its master's.
        let follows = self.role == Role::Master && other.role == Role::Slave && theirs.epoch <= own.epoch;
        // Epochs and messages are in separate files. After the loss of either, only the lengths of the logs can be compared.
        let lacks_files = own.epoch.min(theirs.epoch) <= 0 || own.offset.min(theirs.offset) <= 0;
        let is_newer = if lacks_files { theirs.offset > own.offset } else { theirs > own };
        if is_newer && !follows && !other.may_write() && !self.may_have_deposed(other) {
            let step =
                if self.may_write() { format!("Restart broker {}", self.address) } else { "Elect that one".into() };
            return Some(format!("replica {} has newer messages than replica {id}. {step}", other.id));
        }
        (other.may_write() && theirs.epoch >= own.epoch).then(|| {
            format!(
                "replica {} may be a running master, so replica {id} is not elected. Restart broker {}, or add the members to \
                 its namesrvAddr",
                other.id, other.address
            )
        })
    }
}

/// The master that ends the wait of a set. `designated` is the choice of an operator, who vouches that no replica is unknown.
///
/// # Errors
/// The cause of the wait and the next step, for people.
pub(crate) fn choose_master(
    state: &State,
    name: &str,
    set: &ReplicaSet,
    designated: Option<u64>,
) -> Result<u64, String> {
    let takeover = set.takeover.as_ref().expect("only a set that waits is asked");
    let route = tables::brokers(state, name);
    let mut moved = Vec::new();
    for (id, replica) in &set.replicas {
        let living =
            tables::replica_lease(state, name, *id).and_then(|_| MovedReplica::of(*id, replica, &route, takeover));
        moved.push(living.ok_or_else(|| missing(state, name, set, *id))?);
    }

    if let Some((_, broker)) = route.iter().find(|(_, broker)| moved.iter().all(|own| own.address != broker.address)) {
        let address = &broker.address;
        return Err(format!(
            "broker {address} has a route but uses other controllers. Set its controllerAddr to the members"
        ));
    }

    let rank = |replica: &&MovedReplica<'_>| {
        let Position { epoch, offset } = replica.position;
        (epoch, replica.may_write(), offset, takeover.master == Some(replica.id), Reverse(replica.id))
    };
    let chosen = moved.iter().filter(|replica| designated.is_none_or(|id| id == replica.id)).max_by_key(rank);
    let chosen = chosen.ok_or("the set has no such replica. `mqadmin getSyncStateSet` lists the IDs")?;

    if designated.is_none()
        && let Some(cause) = ambiguity(&moved, chosen.position.epoch)
    {
        return Err(format!("{cause}: `mqadmin electMaster -a MEMBER -c {} -bn {name} -b ID`", set.cluster));
    }
    if let Some(conflict) = moved.iter().filter(|other| other.id != chosen.id).find_map(|other| chosen.conflict(other))
    {
        return Err(conflict);
    }
    if designated.is_none()
        && let Some(empty) = emptied(takeover, &moved)
    {
        return Err(format!(
            "broker {empty} has no messages, and no broker that has some was last seen in sync. Start it with its former store. If \
             that is lost for good, run `mqadmin electMaster -a MEMBER -c {} -bn {name} -b {}`",
            set.cluster, chosen.id
        ));
    }

    if takeover.is_complete || designated.is_some() {
        return Ok(chosen.id);
    }
    Err(format!(
        "{}, and a broker that has not started may have newer messages. Set rocketmq.previous_controllers, or start all brokers \
         of the set. Of the {} that run, replica {id} has the newest messages: if these are all, run `mqadmin electMaster -a \
         MEMBER -c {} -bn {name} -b {id}`",
        set.cause,
        moved.len(),
        set.cluster,
        id = chosen.id
    ))
}

/// Why the logs of the newest epoch do not tell which has all acknowledged messages; none if they do.
fn ambiguity(moved: &[MovedReplica<'_>], epoch: i32) -> Option<String> {
    let newest = || moved.iter().filter(|replica| replica.position.epoch == epoch);
    let in_sync = newest().filter(|replica| replica.was_in_sync == Some(true));
    let in_sync = in_sync.max_by_key(|replica| replica.position)?;
    let longer = newest().find(|other| in_sync.may_have_deposed(other))?;
    Some(format!(
        "replica {} has the longer log, but replica {} was last seen in sync. Elect the one that was the master last",
        longer.id, in_sync.id
    ))
}

/// The address of a broker without messages that may have been the only one in sync, as after a start without its disk.
fn emptied<'a>(takeover: &Takeover, moved: &[MovedReplica<'a>]) -> Option<&'a str> {
    let (filled, empty): (Vec<_>, Vec<_>) = moved.iter().partition(|replica| replica.position.offset > 0);
    let is_known = !takeover.in_sync.is_empty() && !filled.is_empty();
    let is_behind = is_known && filled.iter().all(|replica| !takeover.in_sync.contains(&replica.id));
    if is_behind { empty.first().map(|replica| replica.address) } else { None }
}

/// Why the set waits for this replica, and the next step.
fn missing(state: &State, name: &str, set: &ReplicaSet, id: u64) -> String {
    let address = &set.replicas[&id].address;
    if tables::replica_lease(state, name, id).is_some() {
        return format!("replica {id} ({address}) has just arrived. Wait for its controllerHeartBeatTimeoutMills");
    }
    let was_in_sync = set.takeover.as_ref().is_some_and(|takeover| takeover.in_sync.contains(&id));
    format!(
        "replica {id} ({address}, last seen {}) sends the members no heartbeats and may have the newest messages. Start it with \
         the members as controllerAddr. If it is gone for good, run `mqadmin cleanBrokerMetadata -a MEMBER -c CLUSTER -bn {name} \
         -b {id}`",
        if was_in_sync { "in sync" } else { "not in sync" }
    )
}
