//! The commands of the real server's AdminServer: the reports of the four-letter words and some more, as JSON. Which
//! address they are asked at is not known here.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::MemberRole;
use plumbing::address::host_part;
use serde_json::{Map, Value, json};

use super::disk::{Sizes, sizes};
use super::shared::{ClientInfo, Shared, unix_milliseconds};
use super::words::{self, SessionDump, WatchSummary};
use crate::metrics;
use crate::metrics::stats::Latency;

/// What a front end tells of itself, for tools.
#[derive(Clone)]
pub struct Reports {
    shared: Arc<Shared>,
}

/// The effect of a command, which decides the role that it needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exposure {
    /// It shows no path and no session.
    Public,
    /// It shows paths or sessions.
    Private,
    /// It resets counters.
    Changing,
}

/// A command: its names, the first of which it calls itself by, and what it answers.
struct Command {
    names: &'static [&'static str],
    /// Whether it has an answer only while clients are served. Probes go by the error that there is otherwise.
    needs_service: bool,
    exposure: Exposure,
    answer: fn(&Shared) -> Value,
}

const fn command(names: &'static [&'static str], answer: fn(&Shared) -> Value) -> Command {
    Command { names, needs_service: true, exposure: Exposure::Public, answer }
}

/// A command that changes something.
const fn changing(names: &'static [&'static str], answer: fn(&Shared) -> Value) -> Command {
    Command { names, needs_service: true, exposure: Exposure::Changing, answer }
}

/// A command that shows paths or sessions.
const fn private(names: &'static [&'static str], answer: fn(&Shared) -> Value) -> Command {
    Command { names, needs_service: true, exposure: Exposure::Private, answer }
}

/// A command that has an answer always.
const fn steady(names: &'static [&'static str], answer: fn(&Shared) -> Value) -> Command {
    Command { names, needs_service: false, exposure: Exposure::Public, answer }
}

const COMMANDS: &[Command] = &[
    command(&["configuration", "conf", "config"], configuration),
    changing(&["connection_stat_reset", "crst"], |shared| {
        words::reset_connections(shared);
        json!({})
    }),
    private(&["connections", "cons"], connections),
    command(&["dirs"], |shared| {
        let Sizes { snapshots, log } = sizes(shared);
        json!({"datadir_size": snapshots, "logdir_size": log})
    }),
    private(&["dump"], dump),
    steady(&["environment", "env", "envi"], |_| {
        json!({
            "zookeeper.version": words::VERSION,
            "os.name": std::env::consts::OS,
            "os.arch": std::env::consts::ARCH,
        })
    }),
    steady(
        &["get_trace_mask", "gtmk"],
        |shared| json!({"tracemask": shared.counters.trace_mask.load(Ordering::Relaxed)}),
    ),
    command(&["hash"], |shared| {
        let (index, hash) = shared.handle.status().hash_at;
        json!({"digests": [{"index": index, "digest": format!("{hash:032x}")}]})
    }),
    command(
        &["initial_configuration", "icfg"],
        |shared| json!({"initial_configuration": crate::tables::members::lines(&shared.handle.view().members, &shared.advertised)}),
    ),
    command(&["is_read_only", "isro"], |shared| json!({"read_only": shared.is_read_only()})),
    command(&["last_snapshot", "lsnp"], |shared| {
        // What is committed by now is what a restart comes back with: the log replays up to there.
        json!({"zxid": format!("{:x}", shared.handle.view().revision()), "timestamp": unix_milliseconds() / 1000})
    }),
    command(&["leader", "lead"], leader),
    steady(&["monitor", "mntr"], monitor),
    changing(&["observer_connection_stat_reset", "orst"], |_| json!({})),
    command(&["observers", "obsr"], |shared| {
        let status = shared.handle.status();
        let observers = || status.members.iter().filter(|member| !member.voter);
        let names: Vec<&str> = observers().map(|member| member.name.as_str()).collect();
        json!({"synced_observers": observers().filter(|member| member.connected).count(), "observers": names})
    }),
    command(&["ruok"], |_| json!({})),
    command(&["server_stats", "srvr"], server_stats),
    steady(
        &["set_trace_mask", "stmk"],
        |shared| json!({"tracemask": shared.counters.trace_mask.load(Ordering::Relaxed)}),
    ),
    changing(&["stat_reset", "srst"], |shared| {
        shared.counters.stats.reset();
        json!({})
    }),
    private(&["stats", "stat"], |shared| {
        let mut answer = server_stats(shared);
        let mut connected = connections(shared);
        for kind in ["connections", "secure_connections"] {
            answer[kind] = connected[kind].take();
        }
        answer
    }),
    steady(&["system_properties", "sysp"], |_| json!({})),
    command(&["voting_view"], voting_view),
    command(&["watch_summary", "wchs"], |shared| {
        let WatchSummary { connections, paths, watches } = words::watching(shared);
        json!({"num_connections": connections, "num_paths": paths, "num_total_watches": watches})
    }),
    private(&["watches", "wchc"], |shared| {
        with_omitted(shared, json!({"session_id_to_watched_paths": words::by_session(shared)}))
    }),
    private(&["watches_by_path", "wchp"], |shared| {
        with_omitted(shared, json!({"path_to_session_ids": words::by_path(shared)}))
    }),
    steady(&["zabstate"], |shared| {
        let status = shared.handle.status();
        let own = status.member(status.id);
        json!({
            "myid": node::id_of(status.id),
            "is_leader": status.role == MemberRole::Leader,
            "voting": own.is_some_and(|own| own.voter),
            "last_zxid": format!("{:#x}", shared.handle.view().revision()),
            "zabstate": if status.can_commit { "broadcast" } else { "election" },
        })
    }),
];

/// Marks an incomplete list of watches. A complete one has only ZooKeeper's fields.
fn with_omitted(shared: &Shared, mut list: Value) -> Value {
    let omitted = words::omitted_watches(shared);
    if omitted > 0 {
        list["omitted_watches"] = omitted.into();
    }
    list
}

impl Reports {
    pub(super) fn new(shared: Arc<Shared>) -> Reports {
        Reports { shared }
    }

    /// The first name of every command.
    pub fn commands(&self) -> impl Iterator<Item = &'static str> {
        COMMANDS.iter().map(|command| command.names[0])
    }

    /// All names of the commands with this exposure.
    pub(crate) fn names(exposure: Exposure) -> impl Iterator<Item = &'static str> {
        COMMANDS.iter().filter(move |command| command.exposure == exposure).flat_map(|command| command.names).copied()
    }

    /// What a command answers; `None` if there is no such command.
    #[must_use]
    pub fn answer(&self, name: &str) -> Option<Value> {
        let command = COMMANDS.iter().find(|command| command.names.contains(&name))?;
        let is_answered = !command.needs_service || self.shared.is_serving();
        let mut answer = if is_answered { (command.answer)(&self.shared) } else { json!({}) };
        let fields = answer.as_object_mut()?;
        fields.insert("command".to_owned(), command.names[0].into());
        fields.entry("error").or_insert(if is_answered { Value::Null } else { words::NOT_SERVING.into() });
        Some(answer)
    }

    /// What a command answers as JSON text, which is charged to the budget of memory. `None` if making it panics.
    pub(crate) async fn page(&self, name: String) -> Option<bytes::Bytes> {
        let command = COMMANDS.iter().find(|command| command.names.contains(&name.as_str()));
        let is_large = command.is_some_and(|command| command.names.iter().any(words::is_large));
        let reports = self.clone();
        let make = move |_: &Shared| {
            let unknown = || json!({"command": &name, "error": format!("Unknown command: {name}")});
            reports.answer(&name).unwrap_or_else(unknown).to_string()
        };
        super::large::report(&self.shared, is_large, make).await
    }
}

fn configuration(shared: &Shared) -> Value {
    let options = &shared.options;
    let (shortest, longest) = options.session_bounds();
    let Sizes { snapshots, log } = sizes(shared);
    let mut answer = json!({
        "client_port": shared.address.port(),
        "secure_client_port": shared.secure_port.load(Ordering::Relaxed),
        "data_dir": options.data_folder,
        "data_log_dir": options.data_folder,
        "tick_time": u64::try_from(options.tick.as_millis()).unwrap_or(u64::MAX),
        "max_client_cnxns": options.listener.connections_per_address,
        "min_session_timeout": shortest,
        "max_session_timeout": longest,
        "server_id": node::id_of(shared.handle.status().id),
        "client_port_listen_backlog": -1,
        // By the names that the word `conf` has for them.
        "dataDirSize": snapshots,
        "dataLogSize": log,
    });
    for (name, value) in words::ensemble_settings(shared) {
        answer[name] = value.into();
    }
    answer
}

fn connections(shared: &Shared) -> Value {
    let (secure, plain): (Vec<_>, Vec<_>) =
        shared.connected().into_iter().partition(|client_info| client_info.is_secure);
    let shown = |clients: Vec<Arc<ClientInfo>>| {
        clients.iter().map(|client_info| connection(client_info)).collect::<Vec<Value>>()
    };
    json!({"connections": shown(plain), "secure_connections": shown(secure)})
}

fn connection(client_info: &ClientInfo) -> Value {
    let Latency { min, average, max, last } = client_info.stats.latency();
    json!({
        "remote_socket_address": client_info.peer.to_string(),
        "interest_ops": 1,
        "outstanding_requests": client_info.queued.load(Ordering::Relaxed),
        "packets_received": client_info.stats.received.load(Ordering::Relaxed),
        "packets_sent": client_info.stats.sent.load(Ordering::Relaxed),
        "session_id": client_info.session.load(Ordering::Relaxed),
        "last_operation": words::operation_name(client_info.last_opcode.load(Ordering::Relaxed)),
        "established": client_info.established,
        "session_timeout": client_info.timeout.load(Ordering::Relaxed),
        "last_cxid": client_info.last_xid.load(Ordering::Relaxed),
        "last_zxid": client_info.stats.last_zxid.load(Ordering::Relaxed),
        "last_response_time": client_info.last_answer.load(Ordering::Relaxed),
        "last_latency": last,
        "min_latency": min,
        "avg_latency": average,
        "max_latency": max,
    })
}

fn dump(shared: &Shared) -> Value {
    match words::session_dump(shared) {
        Ok(SessionDump { timeouts, ephemerals }) => {
            let mut answer = json!({"session_id_to_timeout": timeouts});
            // Moved, not copied.
            let paths = ephemerals.into_iter().map(|(session, paths)| (session.to_string(), Value::from(paths)));
            answer["session_id_to_ephemeral_paths"] = paths.collect::<Map<_, _>>().into();
            answer
        }
        Err(error) => json!({"error": error}),
    }
}

fn leader(shared: &Shared) -> Value {
    let status = shared.handle.status();
    let leader = status.leader.and_then(|leader| status.member(leader));
    let address = leader.map(|leader| host_part(&leader.peer));
    json!({
        "is_leader": status.role == MemberRole::Leader,
        "leader_id": status.leader.map(|leader| leader.0),
        "leader_ip": address,
    })
}

fn monitor(shared: &Shared) -> Value {
    let typed = |value: String| match (value.parse::<i64>(), value.parse::<f64>()) {
        (Ok(whole), _) => whole.into(),
        (_, Ok(real)) => real.into(),
        _ => Value::String(value),
    };
    metrics::monitor_lines(shared).map(|(name, value)| (name, typed(value))).collect::<Map<_, _>>().into()
}

fn server_stats(shared: &Shared) -> Value {
    let counters = &shared.counters;
    let Latency { min, average, max, .. } = counters.stats.latency();
    let answers = counters.stats.sizes();
    let answers =
        json!({"last_buffer_size": answers.last, "min_buffer_size": answers.min, "max_buffer_size": answers.max});
    let Sizes { snapshots, log } = sizes(shared);

    json!({
        "version": words::VERSION,
        "read_only": shared.is_read_only(),
        "server_stats": {
            "packets_sent": counters.stats.sent.load(Ordering::Relaxed),
            "packets_received": counters.stats.received.load(Ordering::Relaxed),
            "fsync_threshold_exceed_count": 0,
            "client_response_stats": answers,
            "data_dir_size": snapshots,
            "log_dir_size": log,
            "auth_failed_count": counters.auth_failed.load(Ordering::Relaxed),
            "last_processed_zxid": shared.handle.view().revision(),
            "outstanding_requests": counters.outstanding.load(Ordering::Relaxed).max(0),
            "server_state": words::mode(shared),
            "avg_latency": average,
            "max_latency": max,
            "min_latency": min,
            "num_alive_client_connections": shared.connected().len(),
            "provider_null": false,
            "uptime": shared.uptime_milliseconds(),
        },
        "client_response": answers,
        "node_count": words::node_count(shared),
    })
}

fn voting_view(shared: &Shared) -> Value {
    let view = shared.handle.view();
    let voters: Map<String, Value> = view
        .members
        .list
        .iter()
        .filter(|member| member.voter)
        .map(|member| {
            let client = shared.advertised.of(member).map_or("", String::as_str);
            let entry = json!({
                "server_addresses": [member.address.peer],
                "election_addresses": [member.address.peer],
                "client_address": client,
                "learner_type": "participant",
            });
            (node::id_of(member.address.id).to_string(), entry)
        })
        .collect();
    json!({"current_config": voters})
}
