//! Connections of brokers and tools, and the work of the active controller. Decides nothing: the leader decides.

mod connection;
mod epoch;
mod fast_fencing;
mod fencing_log;
mod fetch;
mod heartbeat;
mod login;
mod memory;
mod presence;
mod quorum;
mod registration;
mod requests;
mod shared;
mod snapshots;
mod throttle;
mod transport;
mod warnings;

use std::sync::Arc;

use frontend::{
    AcceptOptions, BoxFuture, ConnectionLimiter, ConnectionLimits, Incoming, ListenError, OpenedFrontEnd, Pages, Port,
    TlsMode, listen_on, serve_connections, while_leading,
};
use node::Handle;
use tokio::sync::watch::Receiver;

use crate::auth::AuthConfig;
use crate::ids::cluster_id;
use crate::pages::{Reports, Served, pages};
use crate::settings::Settings;
use crate::tables::PROTOCOL;
use shared::Shared;

/// The protocol's name in the configuration and in the list of members.
pub(crate) const PROTOCOL_NAME: &str = "kafka";

/// The protocol with its ports open.
pub(crate) struct Service {
    ports: Vec<Port>,
    tls: TlsMode,
    settings: Settings,
    auth: AuthConfig,
    served: Served,
}

impl Service {
    pub(crate) fn new(ports: Vec<Port>, tls: TlsMode, settings: Settings, auth: AuthConfig) -> Service {
        Service { ports, tls, settings, auth, served: Served::default() }
    }
}

impl OpenedFrontEnd for Service {
    fn pages(&self) -> Pages {
        pages(&self.served)
    }

    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<BoxFuture<'static, ()>, ListenError> {
        let Service { ports, tls, settings, auth, served } = *self;
        let listeners = listen_on(ports)?;
        let limits = ConnectionLimits {
            connections: settings.connections,
            connections_per_address: settings.connections_per_address,
        };
        let options = AcceptOptions { tls, limiter: ConnectionLimiter::new(limits), ..AcceptOptions::default() };
        let cluster_id = cluster_id(&settings, &member.status().ensemble);
        let shared = Arc::new(Shared::new(member.connection(PROTOCOL), settings, auth));
        let reports = Reports { member, cluster_id, active: shared.active.subscribe() };
        assert!(served.set(reports).is_ok(), "a front end is started once");
        let (connected, stopping) = (Arc::clone(&shared), shutdown.clone());
        let served = serve_connections(Incoming::new(listeners, options), shutdown, move |connection| {
            connection::serve(Arc::clone(&connected), connection, stopping.clone())
        });
        Ok(Box::pin(async move {
            let leading = while_leading(&shared.member, PROTOCOL_NAME, || async {
                tokio::join!(
                    epoch::lead(&shared),
                    epoch::append_no_ops(&shared),
                    fast_fencing::fence_the_dead(&shared),
                    fencing_log::log_fencing(&shared)
                );
            });
            tokio::select! {
                () = served => {}
                () = leading => {}
            }
        }))
    }
}
