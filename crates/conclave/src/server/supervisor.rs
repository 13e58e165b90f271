//! Serves one protocol or service on a runtime of its own, and starts it again if it fails or a load replaces its data.
//!
//! A protocol that blocks its threads delays no other protocol, no peer and no probe. Each start has a new runtime, so no task or
//! connection of the last one remains.

use std::sync::Arc;
use std::time::{Duration, Instant};

use admin::{Admin, Registration};
use anyhow::{Context as _, Error};
use frontend::isolation::scoped_runtime::ScopedRuntime;
use frontend::migration::live::load;
use frontend::security::access::Surroundings;
use frontend::{
    Component, ListenError, OpenContext, OpenedFrontEnd, Scope, Service, ServiceContext, Serving, is_stopping,
    wait_for_shutdown,
};
use node::{Handle, ProtocolId};
use tokio::sync::watch::Receiver;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::deferred_start;
use crate::config::{Configuration, Port};
use crate::protocols::{datasets, protocol_id};

/// The pause before a start after a failure, and between attempts to open the ports.
const PAUSE: Duration = Duration::from_millis(100);

/// The longest pause, for a server that fails again and again.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Runs one protocol that this member serves, or one service.
pub(crate) struct Supervisor {
    pub(crate) component: Component,
    pub(crate) scope: Arc<Scope>,
    pub(crate) configuration: Arc<Configuration>,
    pub(crate) admin: Arc<Admin>,
    pub(crate) stop: Receiver<bool>,
}

/// A protocol whose ports are bound.
pub(crate) struct Opened {
    threads: ScopedRuntime,
    front_end: Box<dyn OpenedFrontEnd>,
}

/// A service has no port and no file to open.
struct OpenedService {
    service: &'static Service,
    configuration: Arc<Configuration>,
    admin: Arc<Admin>,
}

impl OpenedFrontEnd for OpenedService {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        let OpenedService { service, configuration, admin } = *self;
        Ok((service.start)(ServiceContext {
            settings: configuration.protocols.of_service(service),
            base_settings: configuration.protocols.of(service.base),
            base_browser: Arc::new(move || admin.browser(service.base.name).ok().flatten()),
            member,
            shutdown,
        }))
    }
}

/// A protocol that serves clients.
pub(crate) struct Server {
    /// It ends before the threads, which the admin address calls.
    _registration: Registration,
    _threads: ScopedRuntime,
    task: JoinHandle<()>,
    /// It is cut off when a load closes the protocol, or the member drops its state.
    member: Handle,
}

impl Supervisor {
    /// Starts the protocol's threads, and binds its ports.
    pub(crate) async fn open(&self) -> anyhow::Result<Opened> {
        let workers = match self.component {
            Component::Protocol(front_end) => self.configuration.protocols.of(front_end).threads(),
            Component::Service(_) => Some(1),
        };
        let workers = workers.or_else(|| Some(self.configuration.clients.workers()));
        let threads = ScopedRuntime::start(&self.scope, workers)
            .with_context(|| format!("cannot start the threads for {}", self.scope.name))?;

        let configuration = Arc::clone(&self.configuration);
        let front_end = match self.component {
            Component::Protocol(front_end) => front_end,
            Component::Service(service) => {
                let opened = OpenedService { service, configuration, admin: Arc::clone(&self.admin) };
                return Ok(Opened { threads, front_end: Box::new(opened) });
            }
        };

        let opening = threads.handle().spawn(async move {
            let opening = OpenContext {
                settings: configuration.protocols.of(front_end),
                base: &configuration.base,
                data: &configuration.data_folder(),
                ports: configuration.bind_ports(Port::of(front_end)).await?,
                encrypted_peers: configuration.peers_tls.certificate.is_some(),
                surroundings: Surroundings {
                    open_peer_port: configuration.open_peer_port(),
                    has_other_login: configuration.logins(None).iter().any(|name| *name != front_end.name),
                },
                console: configuration.console.secure_addresses(),
            };
            (front_end.open)(opening).await.map_err(Error::from_boxed)
        });
        let front_end = opening.await.with_context(|| format!("cannot open {}", self.scope.name))??;
        Ok(Opened { threads, front_end })
    }

    /// Serves the protocol's ports, and its view on the admin address. `None`: a load or an import has closed the protocol.
    pub(crate) async fn listen(&self, opened: Opened, member: &Handle) -> anyhow::Result<Option<Server>> {
        let Opened { threads, front_end } = opened;
        let protocol = protocol_id(self.component.base());
        let view = member.view();
        let component = self.component;

        // A new import may have begun while the old servers held the ports.
        if self.awaits_import() && deferred_start::is_open(&view, protocol) != Some(true) {
            return Ok(None);
        }

        let served = self.protocols().into_iter().map(|id| Some((id, component.generation(&view, id)?)));
        let Some(served) = served.collect::<Option<Vec<_>>>() else { return Ok(None) };
        drop(view);
        let cut = member
            .until(move |state| served.iter().any(|(id, served)| component.generation(state, *id) != Some(*served)));
        let Some(member) = cut else { return Ok(None) };
        let connection = member.connection(protocol);
        let stop = self.stop.clone();
        // A socket belongs to the runtime on which it begins to listen.
        let listening = threads.handle().spawn(async move { front_end.serve(connection, stop) });
        let Serving { work, view, pages } =
            listening.await.with_context(|| format!("cannot serve {}", self.scope.name))??;
        let registration = self.admin.register(self.scope.name, view, pages, threads.handle());
        #[cfg(debug_assertions)]
        let work = frontend::isolation::faults::with_serving_fault(work, Arc::clone(&self.scope));
        Ok(Some(Server { task: threads.handle().spawn(work), _registration: registration, _threads: threads, member }))
    }

    /// Keeps the protocol served until the member stops. Without `first`, it opens the ports when the protocol's data are ready.
    pub(crate) async fn run(self, member: Handle, mut first: Option<Server>) {
        let mut pause = Duration::ZERO;
        loop {
            let serving = match first.take() {
                Some(serving) => serving,
                None => {
                    let next = async {
                        sleep(pause).await;
                        self.until_ready(&member).await;
                        self.start(&member).await
                    };
                    tokio::select! {
                        serving = next => serving,
                        () = wait_for_shutdown(self.stop.clone()) => return,
                    }
                }
            };

            let started = Instant::now();
            let has_failed = self.until_ended(serving).await;
            if is_stopping(&self.stop) {
                return;
            }

            if !has_failed {
                pause = PAUSE;
                match self.component {
                    _ if member.view().is_dropped() => {
                        info!("{} is not served until the member has read a snapshot", self.scope.name);
                    }
                    Component::Protocol(_) => {
                        info!("a load replaces the data of {}: its ports are closed", self.scope.name);
                    }
                    Component::Service(service) => {
                        info!(
                            "{} is paused while the data of {} are replaced",
                            service.description.name, service.base.name
                        );
                    }
                }
                continue;
            }

            pause = if started.elapsed() > PAUSE_MAX { PAUSE } else { (2 * pause).clamp(PAUSE, PAUSE_MAX) };
            error!("the server for {} failed: starting it again in {pause:?}", self.scope.name);
        }
    }

    /// Waits until clients may see the protocol's data.
    async fn until_ready(&self, member: &Handle) {
        if self.awaits_import() {
            deferred_start::until_imported(self.component.base(), member).await;
        }
        let protocols = self.protocols();
        let component = self.component;
        member.wait_for_state(move |state| protocols.iter().all(|id| component.generation(state, *id).is_some())).await;
    }

    fn awaits_import(&self) -> bool {
        self.component.front_end().is_some_and(|front_end| deferred_start::awaits(&self.configuration, front_end))
    }

    /// The protocols whose tables the server reads.
    fn protocols(&self) -> Vec<ProtocolId> {
        frontend::datasets(&[self.component.base()]).iter().map(|data| data.protocol.id()).collect()
    }

    /// Waits until the server ends or must start again, and says whether it has failed. Its connections close then.
    async fn until_ended(&self, mut serving: Server) -> bool {
        tokio::select! {
            biased;
            () = serving.member.cut_off() => false,
            // The panic hook has reported a panic.
            _ = &mut serving.task => true,
            () = self.scope.broken.notified() => true,
        }
    }

    /// Tries until the protocol is served. The system that it replaces may still hold the ports, and so may its own last threads.
    async fn start(&self, member: &Handle) -> Server {
        let mut is_logged = false;
        loop {
            match async { self.listen(self.open().await?, member).await }.await {
                Ok(None) => self.until_ready(member).await,
                Ok(Some(serving)) => {
                    match self.component {
                        Component::Protocol(front_end) => info!("serving {} clients", front_end.title),
                        Component::Service(service) => info!("{} runs again", service.description.name),
                    }
                    return serving;
                }
                Err(error) if !std::mem::replace(&mut is_logged, true) => {
                    warn!("{error:#}. Trying again until it works");
                }
                Err(_) => {}
            }
            sleep(PAUSE).await;
        }
    }
}

/// Finishes loads whenever this member leads, until it is told to stop.
pub(crate) async fn finish_loads(member: Handle, stop: Receiver<bool>) {
    let protocols: Vec<_> = datasets().iter().map(|data| data.protocol.id()).collect();
    tokio::select! {
        () = load::finish_loads(&member, &protocols) => {}
        () = wait_for_shutdown(stop) => {}
    }
}
