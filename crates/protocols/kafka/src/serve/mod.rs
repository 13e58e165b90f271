//! Connections of brokers and tools, and the work of the active controller. Decides nothing: the leader decides.

mod audit;
mod connection;
mod counters;
mod epoch;
mod fast_fencing;
mod fencing_log;
mod fetch;
mod followers;
mod heartbeat;
mod login;
mod memory;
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
    AcceptOptions, Incoming, ListenError, OpenedFrontEnd, Port, Serving, listen_on, serve_connections, while_leading,
};
use node::Handle;
use tokio::sync::watch::Receiver;

use crate::auth::AuthConfig;
use crate::balance::{self, Balancing};
use crate::browser::KafkaBrowser;
use crate::health::check_replicas;
use crate::ids::cluster_id;
use crate::pages::pages;
use crate::settings::Settings;
use crate::tables::PROTOCOL;
use crate::view::KafkaView;
pub(crate) use shared::{Shared, SubmitError};

/// The protocol's name in the configuration and in the list of members.
pub(crate) const PROTOCOL_NAME: &str = "kafka";

/// The protocol with its ports open.
pub(crate) struct Service {
    ports: Vec<Port>,
    options: AcceptOptions,
    settings: Settings,
    auth: AuthConfig,
    balance: Balancing,
}

impl Service {
    pub(crate) fn new(
        ports: Vec<Port>,
        options: AcceptOptions,
        settings: Settings,
        auth: AuthConfig,
        balance: Balancing,
    ) -> Service {
        Service { ports, options, settings, auth, balance }
    }
}

impl OpenedFrontEnd for Service {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let Service { ports, options, settings, auth, balance } = *self;
        let listeners = listen_on(ports)?;
        let shared = Arc::new(Shared::new(member.connection(PROTOCOL), settings, auth, balance));

        let pages = pages(&shared, cluster_id(&shared.settings, &member.status().ensemble));
        let active = shared.active.subscribe();
        let browser = Arc::new(KafkaBrowser(Arc::clone(&shared)));
        let view = KafkaView { shared: Arc::clone(&shared), active, browser };

        let connected = Arc::clone(&shared);
        let stopping = shutdown.clone();
        let served = serve_connections(Incoming::new(listeners, options), shutdown, move |connection| {
            connection::serve(Arc::clone(&connected), connection, stopping.clone())
        });

        let work = async move {
            let leading = while_leading(&shared.member, PROTOCOL_NAME, || async {
                tokio::join!(
                    epoch::lead(&shared),
                    epoch::append_no_ops(&shared),
                    shared.detector.run(Arc::clone(&shared)),
                    fencing_log::log_fencing(&shared),
                    check_replicas(&shared),
                    balance::lead(&shared)
                );
            });
            tokio::select! {
                () = served => {}
                () = leading => {}
                () = counters::count(&shared) => {}
                () = shared.witnesses.run(Arc::clone(&shared)) => {}
            }
        };

        Ok(Serving { pages, ..Serving::new(work, Arc::new(view)) })
    }
}
