//! A model of Redis servers: roles, replication, connections and the words of commands.

use std::collections::BTreeSet;
use std::mem::replace;
use std::time::Duration;

use super::{milliseconds, seconds};
use crate::controller::{Address, Command, Info, Input, Link, ListedReplica, Loaded, Upstream, Words};

/// The transfer of a full copy takes this time.
const COPY: Duration = Duration::from_secs(1);

/// This bit marks a write that deletes the key in the other bits. Any other write adds the key with its number.
pub(super) const DELETION: u64 = 1 << 63;

/// The address of the server with this index.
pub(super) fn address(index: usize) -> Address {
    Address { host: "127.0.0.1".to_owned(), port: u32::try_from(index).unwrap() + 1 }
}

pub(super) fn index_of(address: &Address) -> Option<usize> {
    usize::try_from(address.port).unwrap().checked_sub(1)
}

/// How a server treats the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Access {
    #[default]
    Open,
    /// Packets are dropped.
    Cut,
    /// A firewall refuses connections.
    Rejected,
    WrongPassword,
    /// No member can resolve its name.
    Unresolved,
}

/// An RDB file.
#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) data: Vec<u64>,
    /// The replication ID, and the writes that its offset does not count.
    pub(super) history: Option<(String, usize)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) run_id: String,
    pub(super) started_at: Duration,
    pub(super) history: String,
    /// The history before the last promotion, and the offset at its end.
    pub(super) previous: (String, usize),
    /// The keys that this process has deleted, or that have expired in it.
    pub(super) deleted_keys: u64,
    /// The writes.
    pub(super) data: Vec<u64>,
    /// The writes that the offset does not count. Each other one counts as a byte.
    pub(super) uncounted: usize,
    /// The first write in the backlog. `None` without a backlog.
    pub(super) backlog_start: Option<usize>,
    pub(super) loaded: Loaded,
    /// Its RDB file. A full copy leaves one, also without persistence.
    pub(super) snapshot: Option<Snapshot>,
    /// The writes that full copies have erased.
    pub(super) erased: Vec<u64>,
    pub(super) upstream: Option<Address>,
    /// The master in its file.
    pub(super) saved_upstream: Option<Address>,
    /// The wait before the transfer of a full copy.
    pub(super) sync_delay: Duration,
    pub(super) is_linked: bool,
    pub(super) link_lost_at: Option<Duration>,
    pub(super) copy_began: Option<Duration>,
    pub(super) connections: BTreeSet<u64>,
    pub(super) paused_until: Duration,
    pub(super) is_fenced: bool,
    pub(super) priority: u32,
    pub(super) is_dead: bool,
    pub(super) is_hung: bool,
    /// The link stays up, but carries nothing.
    pub(super) is_lagging: bool,
    pub(super) cannot_link: bool,
    /// It links to no master, and no replica links to it.
    pub(super) is_isolated: bool,
    pub(super) is_writable: bool,
    pub(super) is_foreign: bool,
    pub(super) access: Access,
    /// `access` concerns only the leader.
    pub(super) is_open_to_followers: bool,
    pub(super) has_append_only_file: bool,
    /// It answers `INFO`, but takes no write, no link and no `SLAVEOF`.
    pub(super) is_loading: bool,
    /// The time at which the load ends by itself.
    pub(super) loads_until: Option<Duration>,
    /// A full copy has begun, and has not ended. Redis 7 reports no `slave_repl_offset` once it has dropped its data for
    /// the copy, and Redis 6 from the beginning.
    pub(super) has_forgotten_offset: bool,
    pub(super) is_disk_full: bool,
    /// The ACL forbids requests that begin with one of these texts.
    pub(super) forbidden: Vec<&'static str>,
    /// The address in its master's list, if that is not its own.
    pub(super) announced: Option<Address>,
}

impl Model {
    /// A process without data. `name` is unique.
    pub(super) fn new(name: &str, upstream: Option<Address>) -> Model {
        let run_id = format!("run {name}");
        let history = format!("history {name}");
        let saved_upstream = upstream.clone();
        let model = Model { sync_delay: seconds(1), priority: 100, backlog_start: Some(0), ..Model::default() };
        Model { run_id, history, upstream, saved_upstream, ..model }
    }

    /// Runs a write of a client, or of the server itself.
    pub(super) fn write(&mut self, write: u64) {
        self.data.push(write);
        self.uncounted += usize::from(self.backlog_start.is_none());
    }

    /// Notes that this new process has read its data from its disk.
    pub(super) fn note_load(&mut self) {
        self.loaded = match (self.has_append_only_file, self.data.is_empty()) {
            (true, true) => Loaded::Unknown,
            (true, false) => Loaded::AppendOnlyFile,
            (false, true) => Loaded::Nothing,
            (false, false) => Loaded::Snapshot,
        };
    }

    /// Takes the replication ID and the offset from the RDB file of this new process. An append-only file has neither.
    pub(super) fn restore_history(&mut self) {
        self.uncounted = self.data.len();
        self.backlog_start = None;
        if self.has_append_only_file {
            return;
        }
        let Some((history, uncounted)) = self.snapshot.clone().and_then(|snapshot| snapshot.history) else { return };
        self.uncounted = uncounted;
        self.backlog_start = Some(self.data.len());
        if self.upstream.is_some() {
            self.history = history;
        } else {
            self.previous = (history, self.data.len());
        }
    }

    /// Lets the load of this new process take time, unless it has no data.
    pub(super) fn load_for(&mut self, time: Duration) {
        self.is_loading = !self.data.is_empty();
        self.loads_until = Some(self.started_at + time);
    }

    /// Whether the offsets or the keys show that this replica has all writes of a restarted master, and further ones.
    pub(super) fn has_provably_more_than(&self, master: &Model) -> bool {
        let is_provable = match master.loaded {
            Loaded::Nothing => master.data.is_empty() && self.keys() > 0,
            Loaded::Snapshot => master.previous == (self.history.clone(), master.data.len()),
            Loaded::AppendOnlyFile | Loaded::Unknown => false,
        };
        is_provable && self.data.len() > master.data.len()
    }

    fn keys(&self) -> u64 {
        let writes = u64::try_from(self.data.len()).unwrap();
        let deletions = u64::try_from(self.data.iter().filter(|write| **write >= DELETION).count()).unwrap();
        (writes - 2 * deletions).saturating_sub(self.deleted_keys)
    }

    pub(super) fn offset(&self) -> u64 {
        u64::try_from(self.data.len() - self.uncounted).unwrap()
    }

    /// Writes the RDB file. It has a replication ID only if the server has taken part in replication.
    pub(super) fn save(&mut self) {
        let history = self.backlog_start.map(|_| (self.history.clone(), self.uncounted));
        self.snapshot = Some(Snapshot { data: self.data.clone(), history });
    }

    /// The answer of the other members to the leader's question about this server.
    pub(super) fn testimony(&self, is_refused: bool) -> Input {
        let is_confirmed = match if self.is_open_to_followers { Access::Open } else { self.access } {
            Access::Cut | Access::Unresolved => !is_refused,
            Access::Rejected => true,
            Access::Open | Access::WrongPassword => self.is_dead || (self.is_hung && !is_refused),
        };
        Input::Testimony { is_confirmed, is_disputed: !is_confirmed, members: "seen by m1".to_owned() }
    }

    pub(super) fn unlink(&mut self, now: Duration) {
        self.copy_began = None;
        if replace(&mut self.is_linked, false) {
            self.link_lost_at = Some(now);
        }
    }

    pub(super) fn follow(&mut self, master: Address, now: Duration) {
        if self.upstream.as_ref() != Some(&master) {
            self.unlink(now);
            self.upstream = Some(master);
        }
    }

    pub(super) fn promote(&mut self) {
        if self.upstream.take().is_some() {
            let history = format!("{} + {} at {}", self.history, self.run_id, self.data.len());
            self.previous = (replace(&mut self.history, history), self.data.len());
            self.is_linked = false;
            self.link_lost_at = None;
            self.copy_began = None;
        }
    }

    /// Runs a command that came on `connection`. One forbidden request discards the transaction.
    pub(super) fn run(&mut self, command: &Command, connection: u64, now: Duration) -> Option<String> {
        let forbidden = self.forbidden.clone();
        let is_loading = self.is_loading;
        let is_allowed = |words: &Words| {
            let is_forbidden = forbidden.iter().any(|text| words.join(" ").starts_with(text));
            !(is_forbidden || (is_loading && words[0] == "SLAVEOF"))
        };
        let is_discarded = !command.transaction().iter().all(is_allowed);
        let transaction = if is_discarded { Vec::new() } else { command.transaction() };
        for words in transaction.into_iter().chain(command.afterwards()).filter(is_allowed) {
            match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
                ["SLAVEOF", "NO", "ONE"] => self.promote(),
                ["SLAVEOF", host, port] => self.follow(Address::new(host, port.parse().unwrap()), now),
                ["CLIENT", "KILL", "TYPE", "normal"] => self.connections.retain(|other| *other == connection),
                ["CLIENT", "KILL", "TYPE", "master"] => self.unlink(now),
                ["CLIENT", "PAUSE", time, "WRITE"] => self.paused_until = now + milliseconds(time.parse().unwrap()),
                ["CLIENT", "UNPAUSE"] => self.paused_until = now,
                ["CONFIG", "SET", "min-slaves-to-write", count] => self.is_fenced = count != "0",
                ["CLIENT", "KILL", "TYPE", "pubsub"] | ["CLIENT", "KILL", "ADDR", _] => {}
                ["CONFIG", "REWRITE"] => self.saved_upstream.clone_from(&self.upstream),
                ["CONFIG", "SET", "min-slaves-max-lag", "1"] => {}
                _ => panic!("unknown request {words:?}"),
            }
        }
        is_discarded.then(|| "EXECABORT".to_owned())
    }
}

/// The replicas that are connected to a server.
pub(super) fn listed(servers: &[Model], index: usize) -> Vec<ListedReplica> {
    let replicas = servers.iter().enumerate().filter(|(_, server)| {
        server.upstream == Some(address(index)) && !server.is_dead && (server.is_linked || server.copy_began.is_some())
    });
    let line = |(index, server): (usize, &Model)| ListedReplica {
        address: server.announced.clone().unwrap_or_else(|| address(index)),
        is_online: server.is_linked,
        lag_seconds: if server.is_hung { 9 } else { 0 },
    };
    replicas.map(line).collect()
}

/// The answer to `INFO`, behind `command`.
pub(super) fn info(servers: &[Model], index: usize, command: Option<&Command>, now: Duration) -> Info {
    let server = &servers[index];
    let offset = server.offset();
    let down = server.link_lost_at.map_or(Link::NeverUp, |time| Link::DownFor(seconds((now - time).as_secs())));
    let has_offset = server.backlog_start.is_some() && !server.has_forgotten_offset && !server.is_loading;
    let upstream = server.upstream.clone().map(|master| Upstream {
        master,
        link: if server.is_linked { Link::Up } else { down },
        is_syncing: server.copy_began.is_some_and(|time| now >= time + server.sync_delay),
        offset: if has_offset { offset } else { 1 },
        priority: server.priority,
        is_writable: server.is_writable,
        is_hidden: false,
    });
    let rewrites = command.is_some_and(|command| command.afterwards().iter().any(|words| words[1] == "REWRITE"));
    let may_rewrite = !server.forbidden.iter().any(|text| "CONFIG REWRITE".starts_with(text));
    let mut info = Info {
        run_id: server.run_id.clone(),
        uptime: seconds(now.saturating_sub(server.started_at).as_secs()),
        replication_id: server.history.clone(),
        previous_replication_id: server.previous.0.clone(),
        offset,
        upstream,
        replicas: listed(servers, index),
        is_loading: server.is_loading,
        is_fenced: server.is_fenced,
        keys: server.keys(),
        previous_offset: u64::try_from(server.previous.1.saturating_sub(server.uncounted)).unwrap(),
        loaded: server.loaded,
        write_error: server.is_disk_full.then(|| "MISCONF".to_owned()),
        rewrite: rewrites.then(|| if may_rewrite { Ok(()) } else { Err("NOPERM".to_owned()) }),
        ip: None,
        lookup_error: None,
    };

    // The replication ID and the offset of a file count only once all its keys are read.
    if server.is_loading {
        info.replication_id = format!("load of {}", server.run_id);
        info.previous_replication_id.clear();
        info.offset = 0;
        info.previous_offset = 0;
        info.keys /= 2;
    }
    info
}

/// Ends a load that is due, and moves data to the replica `index`. Returns whether it finished a full copy.
pub(super) fn replicate(servers: &mut [Model], index: usize, now: Duration) -> bool {
    if servers[index].loads_until.take_if(|end| now >= *end).is_some() {
        servers[index].is_loading = false;
    }

    let source = servers[index].upstream.as_ref().and_then(index_of);
    let Some([replica, master]) = source.and_then(|source| servers.get_disjoint_mut([index, source]).ok()) else {
        return false;
    };
    if replica.is_dead || replica.is_hung || replica.is_loading {
        return false;
    }
    let is_cut = replica.cannot_link || replica.is_isolated || master.is_isolated;
    if master.is_dead || is_cut || (replica.is_linked && replica.history != master.history) {
        replica.unlink(now);
        return false;
    }
    if master.is_hung || master.is_loading || (!replica.is_linked && master.upstream.is_some() && !master.is_linked) {
        return false;
    }
    let is_related = replica.history == master.history
        || (replica.history == master.previous.0 && replica.data.len() <= master.previous.1);
    let is_in_backlog = master.backlog_start.is_some_and(|start| start <= replica.data.len());
    let is_partial = replica.is_linked || (is_related && is_in_backlog);
    if !is_partial {
        if master.backlog_start.is_none() {
            master.history.push_str(" with a backlog");
            master.previous = Default::default();
            master.backlog_start = Some(master.data.len());
        }
        if now < *replica.copy_began.get_or_insert(now) + replica.sync_delay + COPY {
            return false;
        }
        let shared = replica.data.iter().zip(&master.data).take_while(|(own, other)| own == other).count();
        replica.erased.extend_from_slice(&replica.data[shared..]);
        replica.data = master.data.clone();
        replica.previous = Default::default();
        replica.history.clone_from(&master.history);
        replica.uncounted = master.uncounted;
        replica.backlog_start = Some(master.data.len());
        replica.save();
    } else if replica.history != master.history {
        replica.previous = (replica.history.clone(), replica.data.len());
    }
    replica.history.clone_from(&master.history);
    replica.is_linked = true;
    replica.has_forgotten_offset = false;
    replica.copy_began = None;
    if !replica.is_lagging {
        let missing = master.data.get(replica.data.len()..).unwrap_or_default();
        replica.data.extend_from_slice(missing);
    }
    !is_partial
}
