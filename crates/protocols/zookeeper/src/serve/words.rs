//! Four-letter words: reports in plain text, in the layouts that people's scripts and exporters parse.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use node::{MemberRole, Meter};
use plumbing::address::port_part;

use super::disk::{Sizes, sizes};
use super::shared::{ClientInfo, Shared};
use crate::metrics::monitor;
use crate::metrics::stats::Latency;
use crate::prepare::PROTOCOL;
use crate::settings::ZooKeeperOptions;
use crate::tables::{NODES, Tree, keeper};

/// Every word there is a report for.
pub const WORDS: [&str; 20] = [
    "apiv", "conf", "cons", "crst", "dirs", "dump", "envi", "ftfl", "gtmk", "hash", "isro", "mntr", "ruok", "srst",
    "srvr", "stat", "stmk", "wchc", "wchp", "wchs",
];

/// The words that show paths or sessions, or change something. No client can authenticate before a word.
const PRIVATE_WORDS: [&str; 7] = ["cons", "crst", "dump", "srst", "stmk", "wchc", "wchp"];

/// In `zookeeper.words`: all words but the private ones.
pub(crate) const AUTO: &str = "auto";

/// What `zookeeper.words` may list.
pub(crate) const WORD_CHOICES: [&str; WORDS.len() + 1] = {
    let mut choices = [AUTO; WORDS.len() + 1];
    choices.split_at_mut(1).1.copy_from_slice(&WORDS);
    choices
};

/// The word that eight more bytes follow: a mask.
pub(super) const SET_MASK: [u8; 4] = *b"stmk";

/// The release of the real server whose behaviour clients may expect, and ours.
pub(crate) const VERSION: &str =
    concat!("3.9.0-conclave-", env!("CARGO_PKG_VERSION"), ", built on ", env!("CONCLAVE_BUILT"));

/// What the real server says where it cannot serve.
pub(super) const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// Nodes that are there before the first session brings them, and the second name of the root, which the real
/// server counts.
const NODES_FROM_THE_BEGINNING: usize = 4;
const SECOND_ROOT: usize = 1;

/// Whether the first bytes of a connection are one of the words.
pub(super) fn is_word(word: [u8; 4]) -> bool {
    WORDS.iter().any(|known| known.as_bytes() == word)
}

/// Whether the report of a word, or of the command with this short name, grows with the nodes or the watches.
pub(super) fn is_large(word: impl AsRef<[u8]>) -> bool {
    matches!(word.as_ref(), b"dump" | b"wchc" | b"wchp" | b"wchs")
}

/// Whether a word is answered here. As with the real server, two are answered on any whitelist: `zkServer.sh status` asks for
/// `srvr`, and clients that allow a server which can only be read look for one that is more by `isro`.
pub(crate) fn is_allowed(options: &ZooKeeperOptions, word: &str) -> bool {
    let is_automatic = options.words.contains(AUTO) && !PRIVATE_WORDS.contains(&word);
    word == "srvr" || (word == "isro" && options.read_only_mode) || is_automatic || options.words.contains(word)
}

/// The report for a word. `mask` is what followed [`SET_MASK`].
pub(super) fn report(shared: &Shared, meter: &Meter, word: [u8; 4], mask: u64) -> String {
    let word = String::from_utf8_lossy(&word);
    if !is_allowed(&shared.options, &word) {
        return format!("{word} is not executed because it is not in the whitelist.\n");
    }

    let is_serving = shared.is_serving();
    match word.as_ref() {
        "ruok" => "imok".to_owned(),
        "envi" => environment(),
        "apiv" => keeper::API_VERSION.to_owned(),
        "ftfl" => keeper::FEATURES.iter().map(|(name, is_here)| format!("{name}\t{}\n", u8::from(*is_here))).collect(),
        "conf" => configuration(shared),
        "isro" => match (is_serving, shared.is_read_only()) {
            (_, true) => "ro".to_owned(),
            (true, false) => "rw".to_owned(),
            (false, false) => "null".to_owned(),
        },
        _ if !is_serving => format!("{NOT_SERVING}\n"),
        "gtmk" => shared.counters.trace_mask.load(Ordering::Relaxed).to_string(),
        "stmk" => {
            shared.counters.trace_mask.store(mask, Ordering::Relaxed);
            mask.to_string()
        }
        "srvr" => server(shared, false),
        "stat" => server(shared, true),
        "cons" => connections(shared, false),
        "crst" => {
            reset_connections(shared);
            "Connection stats reset.\n".to_owned()
        }
        "srst" => {
            shared.counters.stats.reset();
            "Server stats reset.\n".to_owned()
        }
        "dirs" => directories(shared),
        "dump" => dump(shared, meter),
        "hash" => {
            let (_, hash) = shared.handle.status().hash_at;
            format!("{:x}: {hash:032x}\n", shared.handle.view().revision())
        }
        "mntr" => monitor(shared),
        "wchc" => watched(shared, &by_session(shared), |session| format!("{session:#x}"), ToString::to_string),
        "wchp" => watched(shared, &by_path(shared), ToString::to_string, |session| format!("{session:#x}")),
        "wchs" => {
            let WatchSummary { connections, paths, watches } = watching(shared);
            format!("{connections} connections watching {paths} paths\nTotal watches:{watches}\n")
        }
        _ => unreachable!("only the known words come here"),
    }
}

/// How the real server names what a member is.
pub(crate) fn mode(shared: &Shared) -> &'static str {
    let status = shared.handle.status();
    if shared.is_read_only() {
        return "read-only";
    }
    match status.role {
        MemberRole::Leader if status.members.len() == 1 => "standalone",
        MemberRole::Leader => "leader",
        MemberRole::Learner => "observer",
        MemberRole::Follower | MemberRole::PreCandidate | MemberRole::Candidate => "follower",
    }
}

pub(crate) fn node_count(shared: &Shared) -> usize {
    shared.handle.view().len(NODES).max(NODES_FROM_THE_BEGINNING) + SECOND_ROOT
}

/// Begins to count anew, connection by connection.
pub(super) fn reset_connections(shared: &Shared) {
    for client_info in shared.connected() {
        client_info.stats.reset();
    }
}

fn server(shared: &Shared, with_clients: bool) -> String {
    let mut text = format!("Zookeeper version: {VERSION}\n");
    if shared.is_read_only() {
        text += "READ-ONLY mode; serving only read-only clients\n";
    }
    if with_clients {
        text += "Clients:\n";
        text += &connections(shared, true);
    }

    let Latency { min, average, max, .. } = shared.counters.stats.latency();
    let counters = &shared.counters;
    let mode = mode(shared);
    text += &format!(
        "Latency min/avg/max: {min}/{average:?}/{max}\nReceived: {}\nSent: {}\nConnections: {}\nOutstanding: {}\n\
         Zxid: {:#x}\nMode: {mode}\nNode count: {}\n",
        counters.stats.received.load(Ordering::Relaxed),
        counters.stats.sent.load(Ordering::Relaxed),
        shared.connected().len(),
        counters.outstanding.load(Ordering::Relaxed).max(0),
        shared.handle.view().revision(),
        node_count(shared),
    );
    if mode == "leader" {
        // Proposals of the real server's kind do not exist here; -1 is what it says before its first one.
        text += "Proposal sizes last/min/max: -1/-1/-1\n";
    }
    text
}

fn connections(shared: &Shared, is_brief: bool) -> String {
    let mut text = String::new();
    for client_info in shared.connected() {
        let session = client_info.session.load(Ordering::Relaxed);
        // 1: the connection is read from; 0: it is one that asks for a report.
        let reads = u8::from(session != 0);
        let queued = client_info.queued.load(Ordering::Relaxed);
        let received = client_info.stats.received.load(Ordering::Relaxed);
        let sent = client_info.stats.sent.load(Ordering::Relaxed);
        text += &format!(" /{}[{reads}](queued={queued},recved={received},sent={sent}", client_info.peer);
        if !is_brief && session != 0 {
            text += &details(&client_info, session);
        }
        text += ")\n";
    }
    text + "\n"
}

/// What is told of a connection that has a session.
fn details(client_info: &ClientInfo, session: i64) -> String {
    let Latency { min, average, max, last } = client_info.stats.latency();
    format!(
        ",sid={session:#x},lop={},est={},to={},lcxid={:#x},lzxid={:#x},lresp={},llat={last},minlat={min},\
         avglat={average:.0},maxlat={max}",
        operation_name(client_info.last_opcode.load(Ordering::Relaxed)),
        client_info.established,
        client_info.timeout.load(Ordering::Relaxed),
        client_info.last_xid.load(Ordering::Relaxed),
        client_info.stats.last_zxid.load(Ordering::Relaxed),
        client_info.last_answer.load(Ordering::Relaxed),
    )
}

/// The four letters by which the real server names an operation in reports.
pub(super) fn operation_name(opcode: i64) -> &'static str {
    match opcode {
        1 => "CREA",
        2 => "DELE",
        3 => "EXIS",
        4 => "GETD",
        5 => "SETD",
        6 => "GETA",
        7 => "SETA",
        8 | 12 => "GETC",
        9 => "SYNC",
        11 => "PING",
        13 => "CHCK",
        14 => "MULT",
        15 => "CRE2",
        16 => "RECO",
        19 => "CREC",
        21 => "CRET",
        22 => "MULR",
        100 => "AUTH",
        101 | 105 => "SETW",
        102 => "SASL",
        106 => "ADDW",
        107 => "WHOA",
        -11 => "CLOS",
        _ => "NA",
    }
}

/// Sessions that watch, each with the paths it watches.
pub(super) fn by_session(shared: &Shared) -> BTreeMap<i64, BTreeSet<String>> {
    let mut by_session: BTreeMap<i64, BTreeSet<String>> = BTreeMap::new();
    for client_info in shared.connected() {
        let paths: BTreeSet<String> = client_info.watches().paths().map(str::to_owned).collect();
        if !paths.is_empty() {
            by_session.entry(client_info.session.load(Ordering::Relaxed)).or_default().extend(paths);
        }
    }
    by_session
}

/// Paths that are watched, each with the sessions that watch it.
pub(super) fn by_path(shared: &Shared) -> BTreeMap<String, BTreeSet<i64>> {
    let mut by_path: BTreeMap<String, BTreeSet<i64>> = BTreeMap::new();
    for (session, paths) in by_session(shared) {
        for path in paths {
            by_path.entry(path).or_default().insert(session);
        }
    }
    by_path
}

/// How much is watched.
pub(super) struct WatchSummary {
    pub(super) connections: usize,
    pub(super) paths: usize,
    pub(super) watches: usize,
}

pub(super) fn watching(shared: &Shared) -> WatchSummary {
    let mut connections = 0;
    let mut digests = Vec::new();
    for client_info in shared.connected() {
        let watches = client_info.watches();
        connections += usize::from(!watches.is_empty());
        digests.extend(watches.digests());
    }
    let watches = digests.len();
    digests.sort_unstable();
    digests.dedup();
    WatchSummary { connections, paths: digests.len(), watches }
}

/// How many watches the lists of paths omit.
pub(super) fn omitted_watches(shared: &Shared) -> usize {
    let mut omitted = 0;
    for client_info in shared.connected() {
        omitted += client_info.watches().omitted();
    }
    omitted
}

fn watched<K, V>(
    shared: &Shared,
    lists: &BTreeMap<K, BTreeSet<V>>,
    head: impl Fn(&K) -> String,
    line: impl Fn(&V) -> String,
) -> String {
    let mut text = String::new();
    for (key, values) in lists {
        text += &head(key);
        for value in values {
            text += &format!("\n\t{}", line(value));
        }
        text += "\n";
    }
    let omitted = omitted_watches(shared);
    if omitted > 0 {
        text += &format!(
            "{omitted} more watches are not listed: raise zookeeper.watch_bytes and zookeeper.total_watch_bytes\n"
        );
    }
    text + "\n"
}

/// Sessions of the whole ensemble, with their timeouts, and the ephemeral nodes of each.
pub(super) struct SessionDump {
    pub(super) timeouts: BTreeMap<i64, u64>,
    pub(super) ephemerals: BTreeMap<i64, Vec<String>>,
}

/// The error says that they are too many to be shown.
pub(super) fn session_dump(shared: &Shared) -> Result<SessionDump, String> {
    /// What a path takes in a report beside its bytes.
    const PATH_BYTES: usize = 32;
    let limit = shared.options.keeper_answer_bytes;
    let mut bytes = 0;

    let view = shared.handle.view();
    let mut timeouts = BTreeMap::new();
    let mut ephemerals = BTreeMap::new();
    for (id, lease) in view.leases().filter(|(_, lease)| lease.owner == PROTOCOL.0 && lease.ttl_milliseconds > 0) {
        timeouts.insert(id.0, lease.ttl_milliseconds);
        let mut rows = view.lease_rows(id);
        let mut paths = Vec::new();
        while let Some((_, key)) = rows.next() {
            bytes += PATH_BYTES + key.len();
            if bytes > limit {
                return Err(format!("too many ephemeral nodes to show: zookeeper.keeper_answer_bytes = {limit}"));
            }
            paths.push(crate::tables::path::from_node_key(key));
        }
        if !paths.is_empty() {
            ephemerals.insert(id.0, paths);
        }
    }
    Ok(SessionDump { timeouts, ephemerals })
}

/// Deadlines are in the leader's memory alone, so sessions stand here by their timeouts.
fn dump(shared: &Shared, meter: &Meter) -> String {
    let SessionDump { timeouts, ephemerals } = match session_dump(shared) {
        Ok(session_dump) => session_dump,
        Err(error) => {
            meter.note_limit("zookeeper.keeper_answer_bytes");
            return error + "\n";
        }
    };

    let mut text = format!("SessionTracker dump:\nGlobal Sessions({}):\n", timeouts.len());
    for (session, timeout) in &timeouts {
        text += &format!("{session:#x}\t{timeout}ms\n");
    }

    text += &format!("ephemeral nodes dump:\nSessions with Ephemerals ({}):\n", ephemerals.len());
    for (session, paths) in &ephemerals {
        text += &format!("{session:#x}:\n");
        for path in paths {
            text += &format!("\t{path}\n");
        }
    }

    let connected = shared.connected();
    text += &format!("Connections dump:\nConnections ({}):\n", connected.len());
    for client_info in connected {
        text += &format!("\tip: /{} sessionId: {:#x}\n", client_info.peer, client_info.session.load(Ordering::Relaxed));
    }
    text
}

fn directories(shared: &Shared) -> String {
    let Sizes { snapshots, log } = sizes(shared);
    format!("datadir_size: {snapshots}\nlogdir_size: {log}\n")
}

fn configuration(shared: &Shared) -> String {
    let options = &shared.options;
    let (shortest, longest) = options.session_bounds();
    let view = shared.handle.view();
    let folder = &options.data_folder;
    let Sizes { snapshots, log } = sizes(shared);
    let mut text = format!(
        "clientPort={}\nsecureClientPort={}\ndataDir={folder}\ndataDirSize={snapshots}\ndataLogDir={folder}\n\
         dataLogSize={log}\ntickTime={}\nmaxClientCnxns={}\nminSessionTimeout={shortest}\n\
         maxSessionTimeout={longest}\nclientPortListenBacklog=-1\nserverId={}\n",
        shared.address.port(),
        shared.secure_port.load(Ordering::Relaxed),
        options.tick.as_millis(),
        options.listener.connections_per_address,
        node::id_of(shared.handle.status().id),
    );
    for (name, value) in ensemble_settings(shared) {
        text += &format!("{name}={value}\n");
    }

    let members = crate::tables::members::lines(&view.members, &shared.advertised);
    if !members.is_empty() {
        let version = Tree(&view.state).node(crate::tables::path::CONFIG).map_or(0, |node| node.modified());
        text += &format!("membership: \n{}", crate::tables::members::text(&members, version));
    }
    text
}

/// What the real server tells of its part in an ensemble. Its limits count ticks; here elections and members that fall behind
/// have their own keys, and the two limits are those of the usual example.
pub(super) fn ensemble_settings(shared: &Shared) -> Vec<(&'static str, u64)> {
    let status = shared.handle.status();
    let own = status.member(status.id);
    let port = own.and_then(|own| port_part(&own.peer)).map_or(0, u64::from);
    let peer_type = u64::from(own.is_some_and(|own| !own.voter));
    vec![
        ("initLimit", 10),
        ("syncLimit", 5),
        ("electionAlg", 3),
        ("electionPort", port),
        ("quorumPort", port),
        ("peerType", peer_type),
    ]
}

fn environment() -> String {
    let host = std::env::var("HOSTNAME").unwrap_or_else(|_| "localhost".to_owned());
    let system = std::env::consts::OS;
    let machine = std::env::consts::ARCH;
    format!("Environment:\nzookeeper.version={VERSION}\nhost.name={host}\nos.name={system}\nos.arch={machine}\n")
}
