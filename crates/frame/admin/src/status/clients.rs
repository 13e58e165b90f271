//! Connections, memory and work of each protocol and port, for `/status` and `/metrics`. Nothing is counted here.

use std::collections::BTreeMap;

use node::{Handle, ProtocolId, Slots};
use serde::Serialize;

use crate::{ADMIN, Admin, PEER, ProtocolOptions};

/// The part of `/status` about clients.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ClientsReport {
    /// By protocol, and for `admin`, `peer` and `import`.
    pub(crate) clients: BTreeMap<&'static str, Usage>,
    /// The most connections of all protocols: the configured limit, or what the open files allow.
    pub(crate) client_connections_limit: u64,
    pub(crate) client_memory_limit_bytes: u64,
    /// Refusals since the start, by protocol and limit.
    #[serde(skip)]
    pub(crate) limit_refusals: BTreeMap<(&'static str, String), u64>,
}

/// One protocol or port. Counters run since the start.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Usage {
    pub(crate) connections: u64,
    pub(crate) connections_refused: u64,
    pub(crate) memory_bytes: u64,
    pub(crate) memory_waits: u64,
    pub(crate) panics: u64,
    /// What its decisions cost this member as leader: see [`node::ProtocolWork`].
    pub(crate) work: u64,
    pub(crate) steps: u64,
    pub(crate) background_decisions: u64,
}

impl ClientsReport {
    pub(crate) fn of(admin: &Admin, member: &Handle) -> ClientsReport {
        let uses = member.memory().uses();
        let with_memory = |protocol, usage| match uses.get(&protocol) {
            Some(used) => Usage { memory_bytes: used.bytes as u64, memory_waits: used.waits, ..usage },
            None => usage,
        };
        let status = member.status();
        let with_work = |protocol, usage| match status.work.get(&protocol) {
            Some(work) => Usage { work: work.cost, steps: work.steps, background_decisions: work.background, ..usage },
            None => usage,
        };
        let of_port = |slots: &Slots| Usage {
            connections: slots.taken() as u64,
            connections_refused: slots.evictions(),
            ..Usage::default()
        };

        let mut clients = BTreeMap::new();
        for ProtocolOptions { id: protocol, scope, .. } in admin.all_protocols() {
            let connections = scope.connections.open() as u64;
            let connections_refused = scope.connections.refused();
            let usage = Usage { connections, connections_refused, panics: scope.panic_count(), ..Usage::default() };
            clients.insert(scope.name, with_work(*protocol, with_memory(*protocol, usage)));
        }
        for shared in admin.front_ends().filter_map(|one| one.shared) {
            clients.insert(shared.name, with_work((shared.protocol)().id(), Usage::default()));
        }

        // The requests of a service count for the protocol that holds its data.
        for service in admin.slots.iter().filter(|slot| slot.protocol.is_none()) {
            clients.insert(service.name(), Usage { panics: service.scope.panic_count(), ..Usage::default() });
        }
        let import = &admin.import_scope;
        let usage = Usage { panics: import.panic_count(), ..Usage::default() };
        clients.insert(import.name, with_work(frontend::migration::live::PROTOCOL, usage));

        // The admin address charges the share of the member's first handle, which belongs to no protocol.
        clients.insert(ADMIN, with_memory(ProtocolId(0), of_port(&admin.connections)));
        clients.extend(admin.peer_handshakes.get().map(|slots| (PEER, of_port(slots))));

        let mut limit_refusals = BTreeMap::new();
        for protocol in admin.all_protocols() {
            for refusal in crate::problems::refusals::all(member, protocol) {
                *limit_refusals.entry((protocol.scope.name, refusal.limit)).or_insert(0_u64) += refusal.total;
            }
        }

        ClientsReport {
            clients,
            limit_refusals,
            client_connections_limit: admin.connection_limit as u64,
            client_memory_limit_bytes: member.limits().client_memory_bytes as u64,
        }
    }
}
