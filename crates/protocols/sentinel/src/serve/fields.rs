//! The fields of a master, a replica and a Sentinel, with Redis's names and order. All values are strings.
//!
//! Each field by which a client chooses a server comes from the row. Times and offsets come from
//! observations, which only the leader has. Other members show 0.

use std::time::Instant;

use bytes::Bytes;
use resp::Value;

use super::members::Peer;
use crate::controller::{Address, Link, Mode, Phase, Server};
use crate::driver::{Observed, SetObservations};
use crate::tables::ReplicaSet;

/// `replica-priority` of a server that has not told it yet.
const DEFAULT_PRIORITY: u32 = 100;

struct Fields(Vec<(Value, Value)>);

impl Fields {
    /// The fields that all three kinds have.
    fn common(set: &ReplicaSet, name: &[u8], server: &Server, flags: &str, observed: Option<&Observed>) -> Fields {
        let (sent, answered) = observed.map_or((None, None), |observed| (observed.last_sent, observed.last_reply));
        Fields(Vec::with_capacity(24))
            .text("name", name)
            .text("ip", &server.address.host)
            .number("port", server.address.port)
            .text("runid", &server.run_id)
            .text("flags", flags)
            .number("link-pending-commands", sent.is_some())
            .text("link-refcount", "1")
            .age("last-ping-sent", sent)
            .age("last-ok-ping-reply", answered)
            .age("last-ping-reply", answered)
            .number("down-after-milliseconds", set.options.down_after_milliseconds)
    }

    /// The fields of masters and replicas. `role` stands until the server reports one.
    fn reported(self, role: &'static str, observed: Option<&Observed>) -> Fields {
        let info = observed.and_then(|observed| observed.info.as_ref());
        let answered = observed.and_then(|observed| observed.last_reply);
        self.age("info-refresh", answered)
            .text("role-reported", info.map_or(role, |info| if info.upstream.is_some() { "slave" } else { "master" }))
            .age("role-reported-time", answered)
    }

    fn text(mut self, name: &'static str, value: impl AsRef<[u8]>) -> Fields {
        self.0.push((Value::Bulk(Bytes::from_static(name.as_bytes())), Value::bulk(value)));
        self
    }

    fn number(self, name: &'static str, value: impl Into<u128>) -> Fields {
        self.text(name, value.into().to_string())
    }

    /// The milliseconds since an event, or 0.
    fn age(self, name: &'static str, event: Option<Instant>) -> Fields {
        self.number(name, event.map_or(0, |event| event.elapsed().as_millis()))
    }
}

/// The flags that are set, separated by commas.
fn flags<const COUNT: usize>(all: [(&str, bool); COUNT]) -> String {
    all.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect::<Vec<_>>().join(",")
}

fn observed<'a>(observations: Option<&'a SetObservations>, address: &Address) -> Option<&'a Observed> {
    observations?.servers.get(&address.to_string())
}

/// An item of `SENTINEL MASTERS`. The last two fields are Conclave's own.
pub(super) fn master(
    name: &[u8],
    set: &ReplicaSet,
    other_sentinels: usize,
    leads: bool,
    observations: Option<&SetObservations>,
) -> Value {
    let ReplicaSet { topology, options, .. } = set;
    // A leader that reaches no server of the set may be the one that is cut off. redis-py then finds the master at another member.
    let is_doubtful = !leads && topology.servers().all(|server| server.is_down);
    let is_down = topology.master.is_down && !is_doubtful;
    let observed = observed(observations, &topology.master.address);
    let flags = flags([
        ("s_down", is_down),
        ("o_down", is_down),
        ("master", true),
        ("disconnected", is_down),
        ("failover_in_progress", topology.failover.is_some()),
    ]);

    let mut fields = Fields::common(set, name, &topology.master, &flags, observed);
    if let Some(failover) = &topology.failover {
        let state = match failover.phase() {
            Phase::Pausing => "select_slave",
            Phase::Demoting => "send_slaveof_noone",
            Phase::Promoting | Phase::Reverting => "wait_promotion",
        };
        fields = fields.text("failover-state", state);
    }

    let mode = match topology.mode() {
        Mode::Listening => "listening",
        Mode::Active => "active",
        Mode::Following => "following",
    };
    let fields = fields
        .reported("master", observed)
        .number("config-epoch", topology.epoch)
        .number("num-slaves", topology.replicas.len() as u64)
        .number("num-other-sentinels", other_sentinels as u64)
        .number("quorum", options.quorum)
        .number("failover-timeout", options.failover_timeout_milliseconds)
        .number("parallel-syncs", options.parallel_syncs)
        .text("fence", if options.fence { "yes" } else { "no" })
        .text("conclave-mode", mode);
    Value::Map(fields.0)
}

/// An item of `SENTINEL REPLICAS`.
pub(super) fn replica(set: &ReplicaSet, replica: &Server, observations: Option<&SetObservations>) -> Value {
    let master = &set.topology.master;
    let observed = observed(observations, &replica.address);
    let is_disconnected = replica.is_down || replica.run_id.is_empty();
    // Clients must not read the data of a held server.
    let is_down = replica.is_down || replica.held.is_some();
    let flags = flags([("s_down", is_down), ("slave", true), ("disconnected", is_disconnected)]);

    let is_linked =
        !(is_disconnected || replica.is_unlinked || replica.is_stale || replica.needs_repoint || master.is_down);
    let upstream = observed.and_then(|observed| observed.info.as_ref()?.upstream.as_ref());
    let link_down_milliseconds = match upstream.map(|upstream| upstream.link) {
        Some(Link::DownFor(time)) => time.as_millis(),
        _ => 0,
    };

    let fields = Fields::common(set, replica.address.to_string().as_bytes(), replica, &flags, observed)
        .reported("slave", observed)
        .number("master-link-down-time", link_down_milliseconds)
        .text("master-link-status", if is_linked { "ok" } else { "err" })
        .text("master-host", &master.address.host)
        .number("master-port", master.address.port)
        .number("slave-priority", replica.priority.unwrap_or(DEFAULT_PRIORITY))
        .number("slave-repl-offset", upstream.map_or(0, |upstream| upstream.offset))
        .number("replica-announced", !replica.is_hidden);
    Value::Map(fields.0)
}

/// An item of `SENTINEL SENTINELS`. Members send no hello messages, and hold no vote for a failover.
pub(super) fn sentinel(set: &ReplicaSet, peer: &Peer) -> Value {
    let flags = flags([("s_down", !peer.is_connected), ("sentinel", true), ("disconnected", !peer.is_connected)]);
    let server = Server { run_id: peer.run_id.clone(), ..Server::at(peer.address.clone()) };
    let fields = Fields::common(set, peer.run_id.as_bytes(), &server, &flags, None)
        .text("last-hello-message", "0")
        .text("voted-leader", "?")
        .text("voted-leader-epoch", "0");
    Value::Map(fields.0)
}
