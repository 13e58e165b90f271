//! The connections of clients. Decides nothing: changes go to the leader, and reads pass a barrier.

mod census;
mod commands;
mod messages;
mod presence;
mod transaction;

use std::sync::{Arc, Mutex};

use frontend::{AcceptOptions, Incoming, ListenError, OpenedFrontEnd, Port, Serving, listen_on, serve_connections};
use node::Handle;
use resp::{Password, Server, ServerOptions};
use tokio::sync::watch::Receiver;

use self::messages::Messages;
use self::presence::Presence;
use crate::settings::Settings;
use crate::tables::PROTOCOL;

/// The protocol's name in configuration keys.
pub(crate) const NAME: &str = "redis";

/// The ports, before clients are served.
pub(crate) struct OpenPorts {
    pub(crate) ports: Vec<Port>,
    pub(crate) settings: Settings,
    pub(crate) options: AcceptOptions,
    pub(crate) password: Password,
}

/// The state that all connections and the view share.
pub(crate) struct Shared {
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) server: Arc<Server>,
    messages: Messages,
    presence: Mutex<Presence>,
}

impl OpenedFrontEnd for OpenPorts {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let OpenPorts { ports, settings, options, password } = *self;
        let incoming = Incoming::new(listen_on(ports)?, options);
        let server = Server::new(ServerOptions {
            name: NAME,
            protocol: PROTOCOL,
            settings: settings.port.clone(),
            max_request_bytes: settings.listener.max_request_bytes,
            password,
            member: member.clone(),
            shutdown: shutdown.clone(),
        });
        let messages = Messages::new(&member, Arc::clone(&server));
        let (member, presence) = (member.connection(PROTOCOL), Mutex::default());
        let shared = Arc::new(Shared { member, settings, server, messages, presence });
        let census = Arc::clone(&shared).answer_census();
        let view = Arc::clone(&shared);
        let work = async move {
            let serve = |connection| Arc::clone(&shared.server).serve(Arc::clone(&shared), connection);
            tokio::select! {
                () = serve_connections(incoming, shutdown, serve) => {}
                () = shared.messages.follow() => {}
                () = shared.watch_presence() => {}
                () = census => {}
            }
        };
        Ok(Serving::new(work, view))
    }
}
