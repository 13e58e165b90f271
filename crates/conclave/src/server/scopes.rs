//! The scope of each protocol in this process, with the limits that the configuration and the open files give it.

use std::sync::Arc;

use frontend::security::credentials::LoginLimit;
use frontend::{ConnectionBudget, FrontEnd, Scope, Service, liveness::unreachable_clients, wait_for_shutdown};
use node::{FileBudget, Handle, ProtocolId};
use tokio::sync::watch::Receiver;

use crate::config::{ClientLimits, Configuration};
use crate::protocols::{FRONT_ENDS, SERVICES, protocol_id};

/// The scopes of all protocols and services. Protocols that this member does not serve have one too, because it decides for them as leader.
pub(crate) struct Scopes {
    front_ends: Vec<(ProtocolId, Arc<Scope>)>,
    pub(crate) services: Vec<(&'static Service, Arc<Scope>)>,
    /// For decisions that belong to no front end.
    pub(crate) import: Arc<Scope>,
    /// The connections of all protocols.
    pub(crate) connections: ConnectionBudget,
}

impl Scopes {
    pub(crate) fn new(configuration: &Configuration) -> Scopes {
        let ClientLimits { connections, first_byte_timeout, login_attempts, .. } = configuration.clients;
        let served = configuration.served().count();
        let files = FileBudget::of_process().clients;
        let budget = if files < connections {
            ConnectionBudget::new(files, served, "Allow more open files: LimitNOFILE= (systemd) or `ulimit -n`")
        } else if configuration.memory_bytes.is_some() && !configuration.states("limits.client_connections") {
            ConnectionBudget::new(connections, served, "Raise limits.memory_bytes, or set limits.client_connections")
        } else {
            ConnectionBudget::new(connections, served, "Raise limits.client_connections")
        };
        let scope =
            |name| Scope::with_logins(name, budget.share(), first_byte_timeout, LoginLimit::new(login_attempts));
        Scopes {
            front_ends: FRONT_ENDS.iter().map(|protocol| (protocol_id(protocol), scope(protocol.name))).collect(),
            services: SERVICES.iter().map(|service| (*service, scope(service.description.name))).collect(),
            import: scope("import"),
            connections: budget,
        }
    }

    /// The scope in which the decisions of this protocol count. A shared protocol counts for its first front end.
    pub(crate) fn of(&self, protocol: ProtocolId) -> &Arc<Scope> {
        let shares = |front_end: &FrontEnd| front_end.shared.is_some_and(|shared| (shared.protocol)().id() == protocol);
        let mut all = self.front_ends().zip(FRONT_ENDS);
        let found = all.find(|((id, _), front_end)| *id == protocol || shares(front_end));
        found.map_or(&self.import, |((_, scope), _)| scope)
    }

    /// Looks for clients that are cut off, until the member is told to stop.
    pub(crate) async fn watch_clients(self: Arc<Self>, member: Handle, stop: Receiver<bool>) {
        tokio::select! {
            () = unreachable_clients::watch(member, self.front_ends.clone()) => {}
            () = wait_for_shutdown(stop) => {}
        }
    }

    pub(crate) fn front_ends(&self) -> impl Iterator<Item = &(ProtocolId, Arc<Scope>)> {
        self.front_ends.iter()
    }
}
