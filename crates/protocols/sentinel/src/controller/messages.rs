//! Inputs and actions of a controller: all that passes between it and its driver. Uses no socket and no wire format.

use std::net::IpAddr;
use std::time::Duration;

use super::topology::{Address, Change, Topology};

/// The options of a set, and the member's settings for all sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    /// `down-after-milliseconds`.
    pub(crate) down_after: Duration,
    /// `failover-timeout`: the longest time for which one replica's full copy delays the next, an idle master that only replicas reach
    /// stays, or empty and outdated replicas wait for their master.
    pub(crate) failover_timeout: Duration,
    /// `master-reboot-down-after-period`: the time that a restarted master has to load its data. `None` is no limit.
    pub(crate) load_timeout: Option<Duration>,
    /// `parallel-syncs`.
    pub(crate) parallel_syncs: usize,
    /// `fence`: the master takes writes only while a replica acknowledges them.
    pub(crate) fence: bool,
    /// A replica in step replaces a stopped master at once.
    pub(crate) fast_failover: bool,
    /// The most replicas of a set.
    pub(crate) replicas_max: usize,
    /// How long a planned failover waits for its target, in each phase. Writes wait meanwhile.
    pub(crate) catch_up_timeout: Duration,
    /// A replica that is down for this time leaves the set.
    pub(crate) forget_after: Duration,
}

impl Options {
    /// The time between two polls of a healthy server.
    pub(super) fn interval(&self) -> Duration {
        (self.down_after / 2).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// The time between two polls while something is wrong.
    pub(super) fn fast_interval(&self) -> Duration {
        (self.down_after / 4).clamp(Duration::from_millis(10), Duration::from_millis(100))
    }

    /// After this silence, the last answer of a server no longer shows that it runs.
    pub(super) fn suspect_after(&self) -> Duration {
        (self.down_after / 4).clamp(Duration::from_millis(10), Duration::from_millis(250))
    }

    /// How long a decision waits for the answer of one slow server.
    pub(super) fn answer_wait(&self) -> Duration {
        self.down_after.min(Duration::from_secs(2))
    }

    /// The time that a replica has to link again. Before Redis 6.2, it can wait a second before it connects.
    pub(super) fn relink_wait(&self) -> Duration {
        (self.down_after / 4).clamp(Duration::from_millis(250), Duration::from_millis(1250))
    }

    /// A replica without a link for this time is not promoted. Sentinel allows ten times `down_after`, but counts its wait too.
    pub(super) fn stale_after(&self) -> Duration {
        self.down_after.saturating_mul(9)
    }

    /// The timeout on an open connection. A firewall may have dropped only that one, so a new one is tried within `down_after`.
    pub(super) fn connection_timeout(&self) -> Duration {
        (self.down_after / 2).clamp(Duration::from_millis(100), self.request_timeout())
    }

    /// The timeout of other requests. A new connection after it finds a healed network sooner than TCP's retransmissions.
    pub(super) fn request_timeout(&self) -> Duration {
        self.down_after.clamp(Duration::from_secs(3), Duration::from_secs(10))
    }
}

/// The answer of a server to `INFO`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Info {
    /// `run_id`. Never empty.
    pub(crate) run_id: String,
    /// `uptime_in_seconds`. It includes the load of the data.
    pub(crate) uptime: Duration,
    /// `master_replid` and `master_replid2`.
    pub(crate) replication_id: String,
    pub(crate) previous_replication_id: String,
    /// `master_repl_offset`.
    pub(crate) offset: u64,
    /// `None` for `role:master`.
    pub(crate) upstream: Option<Upstream>,
    /// The lines `slave0`, `slave1` and so on.
    pub(crate) replicas: Vec<ListedReplica>,
    /// `loading:1` or `async_loading:1`.
    pub(crate) is_loading: bool,
    /// There is a line `min_slaves_good_slaves`.
    pub(crate) is_fenced: bool,
    /// The keys of all databases.
    pub(crate) keys: u64,
    /// The offset at which `master_replid2` ended.
    pub(crate) previous_offset: u64,
    pub(crate) loaded: Loaded,
    /// The reply to `PING`, if it is `MISCONF`: the server refuses writes, because its disk fails.
    pub(crate) write_error: Option<String>,
    /// The result of `CONFIG REWRITE`, if that came right before.
    pub(crate) rewrite: Option<Result<(), String>>,
    /// The address from which the answer came, if the server's host is a name.
    pub(crate) ip: Option<IpAddr>,
    /// The reason why that name does not resolve at present.
    pub(crate) lookup_error: Option<String>,
}

/// The source of a process's first data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Loaded {
    /// No append-only file, and no RDB file with keys.
    Nothing,
    /// An RDB file.
    Snapshot,
    AppendOnlyFile,
    /// Before Redis 7, a server tells nothing of its RDB file. An append-only file without a base may be new.
    #[default]
    Unknown,
}

impl Info {
    pub(crate) fn has_keys(&self) -> bool {
        self.keys > 0
    }

    /// The offset up to which the server has the writes with this replication ID.
    pub(super) fn offset_in(&self, id: &str) -> Option<u64> {
        match id {
            "" => None,
            id if id == self.replication_id => Some(self.applied_offset()),
            id => (id == self.previous_replication_id).then_some(self.previous_offset),
        }
    }

    /// The offset that a promotion keeps. A replica that has no offset reports 1, and 0 after its promotion.
    pub(super) fn reached_offset(&self) -> u64 {
        self.applied_offset().min(self.offset)
    }

    /// Whether it has had no link since it read its keys from a file without an offset, such as an append-only file.
    pub(super) fn has_keys_without_offset(&self) -> bool {
        let was_linked = self.upstream.as_ref().is_some_and(|upstream| upstream.link != Link::NeverUp);
        self.has_keys() && !was_linked && self.applied_offset() <= 1
    }

    /// Whether it has dropped its data for a full copy that has not ended. It keeps their replication ID.
    pub(super) fn has_dropped_data(&self) -> bool {
        self.has_forgotten_offset() && !self.has_keys()
    }

    /// A replica forgets `slave_repl_offset` when it drops its data for a full copy. Before Redis 7, it does so when the copy begins.
    fn has_forgotten_offset(&self) -> bool {
        self.link_down().is_some()
            && self.upstream.as_ref().is_some_and(|upstream| upstream.offset <= 1)
            && self.offset > 1
    }

    /// Whether it has read an RDB file with an offset, and has taken no write since.
    pub(super) fn has_only_its_snapshot(&self) -> bool {
        self.loaded == Loaded::Snapshot
            && !self.previous_replication_id.is_empty()
            && self.offset == self.previous_offset
    }

    /// Whether it is a replica that loads its own file, and not a copy of its master.
    pub(super) fn loads_own_file(&self) -> bool {
        self.is_loading && self.upstream.as_ref().is_some_and(|upstream| !upstream.is_syncing)
    }

    /// The time since a replica has lost its link. `None` if it has one, or never had one.
    pub(super) fn link_down(&self) -> Option<Duration> {
        match self.upstream.as_ref()?.link {
            Link::DownFor(time) => Some(time),
            Link::Up | Link::NeverUp => None,
        }
    }

    pub(super) fn is_master(&self) -> bool {
        self.upstream.is_none()
    }

    /// Whether the server is a replica of nothing, as after [`Command::Demote`].
    pub(crate) fn is_detached(&self) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.master.port == 0)
    }

    pub(super) fn follows(&self, master: &Address) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.master == *master)
    }

    pub(crate) fn is_linked(&self) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.link == Link::Up)
    }

    /// The offset up to which the server has applied writes.
    pub(crate) fn applied_offset(&self) -> u64 {
        if self.has_forgotten_offset() && self.has_keys() {
            return self.offset;
        }
        self.upstream.as_ref().map_or(self.offset, |upstream| upstream.offset)
    }
}

/// The part of [`Info`] that only replicas have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Upstream {
    /// `master_host` and `master_port`.
    pub(crate) master: Address,
    pub(crate) link: Link,
    /// `master_sync_in_progress:1`.
    pub(crate) is_syncing: bool,
    /// `slave_repl_offset`.
    pub(crate) offset: u64,
    /// `slave_priority`.
    pub(crate) priority: u32,
    /// `slave_read_only:0`.
    pub(crate) is_writable: bool,
    /// `replica_announced:0`.
    pub(crate) is_hidden: bool,
}

/// `master_link_status` and `master_link_down_since_seconds`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Link {
    Up,
    DownFor(Duration),
    /// -1 seconds: there was no link since the process started or was a master.
    #[default]
    NeverUp,
}

/// A replica as its master lists it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ListedReplica {
    pub(crate) address: Address,
    /// `state=online`.
    pub(crate) is_online: bool,
    pub(crate) lag_seconds: u64,
}

/// A message on `__sentinel__:hello`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    /// The address of the Sentinel, for the evidence.
    pub(crate) sentinel: Address,
    pub(crate) master: Address,
    /// The last field.
    pub(crate) master_epoch: u64,
}

/// The result of [`Action::Poll`] or [`Action::Send`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The server answered `INFO`.
    Answered {
        /// Names the connection. The driver never uses a number twice for one controller.
        connection: u64,
        info: Box<Info>,
        /// The error of the command before `INFO`, if there was one.
        error: Option<String>,
        /// The row of another set has this run ID.
        is_foreign: bool,
    },
    /// The server runs, but refuses `AUTH`, `INFO`, the TLS handshake or one more client. This is never a cause for a failover.
    Denied(String),
    /// The host refused the connection.
    Refused,
    /// The server's name has no known address. The other servers tell whether it runs.
    Unresolved(String),
    /// Anything else: a timeout, a closed connection, `-BUSY`. A command may have run, or may still run.
    Failed(String),
}

/// An event for the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// The time of [`Output::wake_at`] has come.
    Tick,
    /// The committed row has changed.
    Row(Box<Topology>, Options),
    /// Exactly one for each [`Action::Poll`] and each [`Action::Send`].
    Reply(Address, Reply),
    /// The idle connection to a server closed. The controller polls it at once.
    Closed(Address),
    /// The failure detector's verdict `Refused`, with its evidence. Other verdicts leave the decision to `down_after`.
    Dead(Address, String),
    /// Exactly one for each [`Action::Prove`] and each [`Action::Commit`].
    Decided {
        is_success: bool,
    },
    /// Exactly one for each [`Action::Confirm`].
    Testimony {
        /// A majority of the members sees the same.
        is_confirmed: bool,
        /// A member sees something else.
        is_disputed: bool,
        /// Their names, for the evidence.
        members: String,
    },
    Hello(Hello),
    /// Whether the driver is subscribed to `__sentinel__:hello` on a server of the set. A server's refusal of that counts as yes.
    Listening(bool),
}

/// A command that changes a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Holds back writes for this time.
    Pause(Duration),
    Unpause,
    /// Makes a master a replica of nothing. Its clients, its replicas and its pause stay.
    Demote,
    /// Makes the server a replica of nothing, also in its file, and closes its other connections. It keeps its data.
    Hold,
    /// Makes the server a master, and closes its other connections.
    Promote {
        lifts_fence: bool,
    },
    /// Makes the server a replica of this master, and closes its other connections.
    Repoint(Address),
    /// Sets `min-replicas-to-write`.
    Fence(bool),
    /// Makes a replica close its link, and connect to its master again.
    Relink,
    /// Closes the connections of clients, but not of subscribers.
    CloseClients,
    /// Only `CONFIG REWRITE`.
    Rewrite,
}

/// The words of one request to a server.
pub(crate) type Words = Vec<String>;

fn words(line: &str) -> Words {
    line.split(' ').map(str::to_owned).collect()
}

impl Command {
    /// The requests that go between `MULTI` and `EXEC`. An error of any of them is the error of the command.
    ///
    /// A change of role needs only the rights of Redis's documented user for Sentinels, without `CONFIG`.
    pub(crate) fn transaction(&self) -> Vec<Words> {
        let with_kills = |role| vec![role, words("CLIENT KILL TYPE normal"), words("CLIENT KILL TYPE pubsub")];
        match self {
            Command::Pause(time) => vec![words(&format!("CLIENT PAUSE {} WRITE", time.as_millis()))],
            Command::Unpause => vec![words("CLIENT UNPAUSE")],
            // No client has this address. A user without the right to `CLIENT KILL` could demote the master, and never promote one.
            Command::Demote => vec![words("SLAVEOF 127.0.0.1 0"), words("CLIENT KILL ADDR 0.0.0.0:0")],
            Command::Hold => with_kills(words("SLAVEOF 127.0.0.1 0")),
            Command::Promote { .. } => with_kills(words("SLAVEOF NO ONE")),
            Command::Repoint(Address { host, port }) => {
                with_kills(vec!["SLAVEOF".to_owned(), host.clone(), port.to_string()])
            }
            Command::Fence(true) => {
                vec![words("CONFIG SET min-slaves-max-lag 1"), words("CONFIG SET min-slaves-to-write 1")]
            }
            Command::Fence(false) => vec![words("CONFIG SET min-slaves-to-write 0")],
            Command::Relink => vec![words("CLIENT KILL TYPE master")],
            Command::CloseClients => vec![words("CLIENT KILL TYPE normal")],
            Command::Rewrite => Vec::new(),
        }
    }

    /// Whether `info` shows the effect of the command.
    pub(super) fn shows_in(&self, info: &Info) -> bool {
        match self {
            Command::Pause(_) | Command::Unpause | Command::Relink | Command::CloseClients | Command::Rewrite => true,
            Command::Demote | Command::Hold => info.is_detached(),
            Command::Promote { .. } => info.is_master(),
            Command::Repoint(master) => info.follows(master),
            Command::Fence(is_on) => info.is_fenced == *is_on,
        }
    }

    /// The requests behind `EXEC`, whose errors do not count. Inside the transaction, a forbidden one would discard it.
    pub(crate) fn afterwards(&self) -> Vec<Words> {
        let lines: &[&str] = match self {
            // A demoted master that restarts must not read "replica of nothing" in its file.
            Command::Pause(_) | Command::Unpause | Command::Demote | Command::Relink | Command::CloseClients => &[],
            Command::Promote { lifts_fence: true } => {
                &["CONFIG SET min-slaves-to-write 0", "CLIENT UNPAUSE", "CONFIG REWRITE"]
            }
            Command::Promote { lifts_fence: false } | Command::Repoint(_) | Command::Hold => {
                &["CLIENT UNPAUSE", "CONFIG REWRITE"]
            }
            Command::Fence(_) | Command::Rewrite => &["CONFIG REWRITE"],
        };
        lines.iter().copied().map(words).collect()
    }
}

/// A job for the driver. At most one `Poll` or `Send` is under way for each server, and one `Prove` or `Commit` for the set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Sends `INFO`, and connects first if there is no connection. After `timeout`, the driver closes the connection.
    Poll { server: Address, timeout: Duration },
    /// Sends the command and then `INFO`, on exactly this connection. If that is closed, the reply is [`Reply::Failed`].
    Send { server: Address, connection: u64, command: Command, timeout: Duration },
    /// Closes the connection to a server that is no longer watched. Nothing is under way for it.
    Release(Address),
    /// Asks whether the server refuses the other members too, or whether it gives them no answer. One is under way at a time.
    Confirm { server: Address, is_refused: bool },
    /// Proves that this member leads in the controller's term, by a barrier that begins now.
    Prove,
    /// Submits the change. It succeeds only if `prepare` took it and it is committed.
    Commit(Box<Change>),
}

/// The result of an [`Input`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Output {
    pub(crate) actions: Vec<Action>,
    /// The time for the next [`Input::Tick`]. It replaces the one before.
    pub(crate) wake_at: Duration,
}
