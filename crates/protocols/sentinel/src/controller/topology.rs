//! The topology of a replica set as its row holds it, and the request that replaces it. Tags are in the log, so they never change.

use std::fmt;
use std::iter::once;
use std::mem::replace;

use prost::{Enumeration, Message};

/// The address of a server. The host is a name or an IP address without brackets, as it was given.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Address {
    #[prost(string, tag = "1")]
    pub(crate) host: String,
    /// At most 65,535. No server has port 0.
    #[prost(uint32, tag = "2")]
    pub(crate) port: u32,
}

impl Address {
    pub(crate) fn new(host: &str, port: u16) -> Address {
        Address { host: host.to_owned(), port: port.into() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(formatter, "[{host}]:{port}") } else { write!(formatter, "{host}:{port}") }
    }
}

/// A master or a replica. Earlier versions have used tag 14.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Server {
    #[prost(message, required, tag = "1")]
    pub(crate) address: Address,
    /// The process that belongs to the set. Empty until the server has answered. No other process gets a command.
    #[prost(string, tag = "2")]
    pub(crate) run_id: String,
    /// Sentinel's `s_down`, and for a master also `o_down`.
    #[prost(bool, tag = "3")]
    pub(crate) is_down: bool,
    /// `replica-priority`, once the server has answered as a replica. The lowest wins, and 0 is never promoted.
    #[prost(uint32, optional, tag = "4")]
    pub(crate) priority: Option<u32>,
    /// The replica had no link to its running master for nine times `down-after-milliseconds`. It is not promoted.
    #[prost(bool, tag = "5")]
    pub(crate) is_stale: bool,
    /// A failover concerns the replica, and it is not yet linked to the master. The end of this flag is `+slave-reconf-done`.
    #[prost(bool, tag = "6")]
    pub(crate) needs_repoint: bool,
    /// The process was the master or the target of a failover, and is not yet linked to the master.
    #[prost(bool, tag = "7")]
    pub(crate) was_master: bool,
    /// `replica-announced no`: `SENTINEL REPLICAS` leaves the replica out.
    #[prost(bool, tag = "8")]
    pub(crate) is_hidden: bool,
    /// The replica has no link to its running master.
    #[prost(bool, tag = "9")]
    pub(crate) is_unlinked: bool,
    /// The replica is some seconds behind its running master, or has had no link for as long.
    #[prost(bool, tag = "10")]
    pub(crate) is_lagging: bool,
    /// The process was the master. Its clients are closed once more, some seconds after the switch.
    #[prost(bool, tag = "11")]
    pub(crate) has_late_clients: bool,
    /// `CONFIG REWRITE` failed, so a restart gives the server an earlier role.
    #[prost(bool, tag = "12")]
    pub(crate) has_unsaved_role: bool,
    /// An earlier version has held the server: see `held`. The text names its data and the master's at that time.
    #[prost(string, optional, tag = "13")]
    pub(crate) held: Option<String>,
    /// The master had this address, and no process there has been linked to the master since. It outlasts restarts.
    #[prost(bool, tag = "15")]
    pub(crate) is_former_master: bool,
    /// The IP address at which the process has last answered, if its host is a name. Members use it while DNS fails.
    #[prost(string, tag = "16")]
    pub(crate) last_ip: String,
    /// Like `is_stale`, but the master's downtime and load count too. The replica may replace only a master with provably less.
    #[prost(bool, tag = "17")]
    pub(crate) has_missed_restart: bool,
}

impl Server {
    /// A server that has not answered yet.
    pub(crate) fn at(address: Address) -> Server {
        Server { address, ..Server::default() }
    }

    /// Whether the row allows its promotion. Its own answers may still forbid it.
    pub(crate) fn is_eligible(&self) -> bool {
        !self.run_id.is_empty() && !self.is_stale && self.held.is_none() && self.priority != Some(0)
    }
}

/// The party that changes the servers of a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub(crate) enum Mode {
    /// Nobody yet: the set is new, and the controller listens for Redis's Sentinels.
    Listening = 0,
    /// The controller.
    Active = 1,
    /// Redis's Sentinels. The controller only records their master.
    Following = 2,
}

/// The cause of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub(crate) enum Reason {
    /// `SENTINEL FAILOVER`.
    Planned = 0,
    /// The master's port refuses connections.
    Refused = 1,
    /// The master does not answer.
    Silent = 2,
    /// Another process has the master's address.
    Restarted = 3,
    /// The master reports the role of a replica.
    Demoted = 4,
    /// The master answers `MISCONF`.
    Unwritable = 5,
}

impl Reason {
    /// The cause in a record.
    pub(crate) fn cause(self) -> &'static str {
        match self {
            Reason::Planned => "a client sent SENTINEL FAILOVER",
            Reason::Refused => "the master's port refuses connections, and no replica is linked to it",
            Reason::Silent => "the master did not answer for down-after-milliseconds",
            Reason::Restarted => "the master restarted, and may have lost data",
            Reason::Demoted => "the master reports the role of a replica",
            Reason::Unwritable => "the master refused writes for down-after-milliseconds, because its disk fails",
        }
    }
}

/// The step that a failover takes next. It is committed before the first command of the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub(crate) enum Phase {
    /// Planned only: the master pauses writes, and a replica catches up. No role has changed.
    Pausing = 0,
    /// Planned only: the master becomes a replica of nothing, which makes its offset final.
    Demoting = 1,
    /// The target becomes a master.
    Promoting = 2,
    /// The failover is aborted: the old master becomes a master again.
    Reverting = 3,
}

/// A failover under way. Clients get the old master until it ends.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Failover {
    #[prost(enumeration = "Reason", tag = "1")]
    pub(crate) reason: i32,
    #[prost(enumeration = "Phase", tag = "2")]
    pub(crate) phase: i32,
    /// The chosen replica, from [`Phase::Demoting`] on.
    #[prost(message, optional, tag = "3")]
    pub(crate) target: Option<Address>,
    /// The target's process, replication ID and offset at the choice. A target that has lost one of them is replaced.
    #[prost(string, tag = "4")]
    pub(crate) run_id: String,
    #[prost(string, tag = "5")]
    pub(crate) replication_id: String,
    #[prost(uint64, tag = "6")]
    pub(crate) offset: u64,
    /// The restarted master still loaded at the choice, so its data were not compared. Earlier versions have used tag 7.
    #[prost(bool, tag = "8")]
    pub(crate) was_master_loading: bool,
}

/// The servers of a set, and their roles. Earlier versions have used tag 14.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Topology {
    /// Tells this set from an earlier one of the same name.
    #[prost(fixed64, tag = "1")]
    pub(crate) id: u64,
    /// Rises with each change. It stands for the epoch, the phase and all else that a request expects.
    #[prost(uint64, tag = "2")]
    pub(crate) version: u64,
    /// Sentinel's `config-epoch`. It rises with each change of master.
    #[prost(uint64, tag = "3")]
    pub(crate) epoch: u64,
    #[prost(message, required, tag = "4")]
    pub(crate) master: Server,
    #[prost(message, repeated, tag = "5")]
    pub(crate) replicas: Vec<Server>,
    #[prost(message, optional, tag = "6")]
    pub(crate) failover: Option<Failover>,
    #[prost(enumeration = "Mode", tag = "7")]
    pub(crate) mode: i32,
    /// The master's replication ID, and the one before. They tell which replicas hold the set's data.
    #[prost(string, tag = "8")]
    pub(crate) replication_id: String,
    #[prost(string, tag = "9")]
    pub(crate) previous_replication_id: String,
    /// The cause of the last failover that changed the master.
    #[prost(enumeration = "Reason", optional, tag = "10")]
    pub(crate) last_reason: Option<i32>,
    /// The controller may have set `min-replicas-to-write` on a server. Without this flag, the setting is the operator's.
    #[prost(bool, tag = "11")]
    pub(crate) has_fence: bool,
    /// Replicas that a master has listed, and that could not join the set. A server with such a replica is no stranger.
    #[prost(message, repeated, tag = "12")]
    pub(crate) outside_replicas: Vec<Address>,
    /// A message of earlier versions, which stays while a server is held. Without it, such a leader would erase that server.
    #[prost(bytes = "vec", optional, tag = "13")]
    pub(crate) provisional: Option<Vec<u8>>,
}

/// Why `SENTINEL FAILOVER` is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailoverRefusal {
    /// `-INPROG`.
    InProgress,
    /// `-NOGOODSLAVE`.
    NoGoodReplica,
    /// Redis's Sentinels manage the set.
    Following,
}

impl Topology {
    /// A new set. `id` is a random number.
    pub(crate) fn new(id: u64, master: Address) -> Topology {
        Topology { id, master: Server::at(master), ..Topology::default() }
    }

    /// The master, then the replicas.
    pub(crate) fn servers(&self) -> impl Iterator<Item = &Server> {
        once(&self.master).chain(&self.replicas)
    }

    pub(crate) fn replica(&self, address: &Address) -> Option<&Server> {
        self.replicas.iter().find(|replica| replica.address == *address)
    }

    /// Makes a replica the master. The old master becomes the last replica.
    pub(super) fn switch_to(&mut self, address: &Address) {
        let Some(index) = self.replicas.iter().position(|replica| replica.address == *address) else { return };
        let Server { address, run_id, priority, last_ip, .. } = self.replicas.remove(index);
        let old = replace(&mut self.master, Server { address, run_id, priority, last_ip, ..Server::default() });
        self.replicas.push(Server { was_master: true, is_former_master: true, ..old });
        self.epoch = self.epoch.saturating_add(1);
        self.failover = None;
    }

    /// Takes the master's present replication ID.
    pub(super) fn note_replication_id(&mut self, id: &str) {
        if self.replication_id != id {
            self.previous_replication_id = replace(&mut self.replication_id, id.to_owned());
        }
    }

    /// Whether the master has this replication ID, or had it last.
    pub(super) fn has_replication_id(&self, id: &str) -> bool {
        !id.is_empty() && (id == self.replication_id || id == self.previous_replication_id)
    }

    pub(super) fn contains(&self, address: &Address) -> bool {
        self.servers().any(|server| server.address == *address)
    }

    /// Whether a failover may have changed a role.
    pub(crate) fn is_changing_roles(&self) -> bool {
        self.failover.as_ref().is_some_and(|failover| failover.phase() != Phase::Pausing)
    }

    /// `SENTINEL FAILOVER`.
    pub(crate) fn request_failover(&mut self) -> Result<(), FailoverRefusal> {
        if self.failover.is_some() {
            return Err(FailoverRefusal::InProgress);
        }
        if self.mode() == Mode::Following {
            return Err(FailoverRefusal::Following);
        }
        // Without a master, the operator may prefer old data to none.
        let is_outdated = |replica: &Server| replica.is_stale || replica.held.is_some();
        let may_be_forced =
            |replica: &Server| self.master.is_down && is_outdated(replica) && replica.priority != Some(0);
        if !self.replicas.iter().any(|replica| (replica.is_eligible() || may_be_forced(replica)) && !replica.is_down) {
            return Err(FailoverRefusal::NoGoodReplica);
        }
        self.failover = Some(Failover::default());
        self.version += 1;
        Ok(())
    }

    /// `SENTINEL RESET`. Replicas that a failover still needs stay: the master does not list them, so they would never be found again.
    /// Held servers stay too, because only `SENTINEL KEEP` gives up their data.
    pub(crate) fn forget_replicas(&mut self) {
        if self.failover.is_none() && !self.master.is_down {
            self.replicas.retain(|replica| replica.held.is_some() || (replica.needs_repoint && !replica.is_down));
            self.version += 1;
        }
    }
}

/// A record for `conclave why`.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Record {
    #[prost(string, tag = "1")]
    pub(crate) action: String,
    #[prost(string, tag = "2")]
    pub(crate) cause: String,
    #[prost(string, tag = "3")]
    pub(crate) evidence: String,
    #[prost(bool, tag = "4")]
    pub(crate) is_routine: bool,
}

impl Record {
    pub(super) fn new(action: String, cause: &str, evidence: &str) -> Record {
        Record { action, cause: cause.to_owned(), evidence: evidence.to_owned(), is_routine: false }
    }

    pub(super) fn routine(action: String, cause: &str) -> Record {
        Record { is_routine: true, ..Record::new(action, cause, "") }
    }
}

/// The only request of a controller: it replaces the topology, if that is still the one that the controller saw.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Change {
    /// The term of the controller's leader. Members forward requests, so a deposed leader's request can reach its successor.
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(message, required, tag = "2")]
    pub(crate) topology: Topology,
    #[prost(message, repeated, tag = "3")]
    pub(crate) records: Vec<Record>,
}

impl Change {
    /// Whether the leader of `term` may replace `current`. It takes the whole topology or refuses it.
    pub(crate) fn applies_to(&self, current: &Topology, term: u64) -> bool {
        self.term == term
            && self.topology.id == current.id
            && current.version.checked_add(1) == Some(self.topology.version)
    }
}
