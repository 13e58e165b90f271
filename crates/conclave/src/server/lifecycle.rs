//! Start and stop of a member. It opens the ports, starts the crates below, waits for a signal, and stops them in order.

use std::sync::Arc;
use std::time::Duration;

use admin::{Admin, Mount};
use anyhow::Context as _;
use frontend::{Component, Listen, ListenError, Scope, bind};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{info, warn};

use super::admin_options::admin_options;
use super::logging::{self, Logging};
use super::open_files::{self, OpenFiles};
use super::scopes::Scopes;
use super::supervisor::{Supervisor, finish_loads};
use super::{auto_join, deferred_start, fence, file_owner, keep_quorum, loopback, panics, systemd};
use crate::config::{self, ADMIN, Configuration, PEER, ports};
use crate::protocols::{FRONT_ENDS, protocol_id, with_imports};

/// How long a stopping member goes on for the calls of its clients that are under way.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long it waits for connections to the admin address to close after that.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a member that has read its log waits for a leader before it listens for clients without one.
const LEADER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a member with a leader may take to catch up before it listens for clients all the same: probes need the ports.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// What listens, in the order in which it ends.
#[derive(Default)]
struct Servers {
    /// The supervisor of each served protocol, and of each service.
    front_ends: JoinSet<()>,
    admin: JoinSet<()>,
    /// The state of the admin address, once the member runs.
    attached: Option<Arc<Admin>>,
    /// The admin address shows it in `/status`.
    stop: admin::StopState,
}

/// Runs the member until it is told to stop or must stop by itself.
pub(crate) async fn run(loaded: config::Loaded, log_format: logging::Format) -> anyhow::Result<()> {
    // Hooks of certificate renewal and log rotation send SIGHUP. The member needs no signal for either, and must not die of it.
    let _hangup = signal(SignalKind::hangup()).context("cannot handle SIGHUP")?;
    let _first_user = signal(SignalKind::user_defined1()).context("cannot handle SIGUSR1")?;
    let _second_user = signal(SignalKind::user_defined2()).context("cannot handle SIGUSR2")?;
    let logging = Arc::new(logging::start(log_format)?);
    open_files::raise_limit();
    for warning in loaded.warnings.iter().chain(&OpenFiles::now().advice()) {
        warn!("{warning}");
    }
    let configuration = Arc::new(loaded.configuration);
    fence::check(&configuration.data_folder())?;
    info!("{}", configuration.sizing());
    let _audit = frontend::security::audit::start(&configuration.audit, &configuration.base, &configuration.member)
        .map_err(anyhow::Error::msg)?;
    let scopes = Arc::new(Scopes::new(&configuration));
    panics::contain(Arc::clone(&scopes));
    let mut interrupted = signal(SignalKind::interrupt()).context("cannot handle SIGINT")?;
    let mut terminated = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    // A write beyond the limit on the size of files fails then, and the member says which; it would be killed without a word.
    let beyond_a_limit = SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw());
    let _beyond_a_limit = signal(beyond_a_limit).context("cannot handle SIGXFSZ")?;

    // The member number that the cluster has assigned. The member restarts to take it.
    let mut number = None;
    loop {
        let (shutdown, told_to_stop) = watch::channel(false);
        let mut servers = Servers::default();
        let impatient = tokio::spawn(end_at_a_signal(Arc::clone(&logging)));
        let started = match number.take().map_or(Ok(()), |number| configuration.node_options().take_number(number)) {
            Ok(()) => start(&configuration, &scopes, &mut servers, &told_to_stop).await,
            Err(error) => Err(error.into()),
        };
        // A signal from here on is for the streams above, which have heard every one so far.
        impatient.abort();
        // It holds the log, whose last lines are written when nobody does.
        let _ = impatient.await;
        let mut member = started?;

        let admin = servers.attached.take().expect("the member has started");
        let mut is_terminated = false;
        let may_terminate = async {
            terminated.recv().await;
            is_terminated = true;
            keep_quorum::until_not_needed(&admin, &servers.stop).await;
        };
        let signal = tokio::select! {
            _ = interrupted.recv() => "SIGINT",
            () = may_terminate => "SIGTERM",
            error = deferred_start::until_refused(&configuration, member.handle()) => return Err(error),
            never = systemd::report_start(member.handle()) => match never {},
            error = fence::until_fenced(Arc::clone(&admin)) => return Err(error),
            reason = member.failed() => match reason {
                node::Fatal::Numbered(given) => {
                    number = Some(given);
                    "new member ID"
                }
                reason => return Err(reason.into()),
            },
        };
        drop(admin);
        info!("{signal}: shutting down");
        systemd::note_stop(&member.handle());
        // Brokers and Redis servers need a leader whose front ends still run.
        member.hand_over().await;
        shutdown.send_replace(true);
        stop(member, servers).await;
        info!("stopped");
        if number.is_none() || is_terminated {
            return Ok(());
        }
    }
}

/// Ends the process at the first signal, for as long as the member starts.
///
/// Reading a long log takes the main thread for seconds. To break it off is safe: a crash at that moment leaves the same files.
async fn end_at_a_signal(logging: Arc<Logging>) {
    let (Ok(mut interrupted), Ok(mut terminated)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return;
    };
    let signal = tokio::select! {
        _ = interrupted.recv() => "SIGINT",
        _ = terminated.recv() => "SIGTERM",
    };
    info!("{signal}: stopped during the start");
    logging.settle();
    std::process::exit(0);
}

/// Binds every port, then starts the member and all that listens.
///
/// Ports come first: a member that cannot be reached must not touch its data folder or stand for election. The admin
/// address answers from the start, so that a probe can tell a long recovery from death. The other ports refuse connections until
/// the member can serve, so that clients go to another member.
async fn start(
    configuration: &Arc<Configuration>,
    scopes: &Arc<Scopes>,
    servers: &mut Servers,
    told_to_stop: &watch::Receiver<bool>,
) -> anyhow::Result<node::Running> {
    let admin_listener = bind(&configuration.listen_on(ADMIN).expect(REQUIRED)).await?.listen()?;
    loopback::refuse_loopback_name(configuration).await?;
    let encryption = configuration.encryption().context("peers.tls_*")?;
    let access = configuration.access_options()?;
    let admin = Arc::new(Admin::new(admin_options(configuration, scopes, encryption.clone(), access, &servers.stop)));
    let mut served = Vec::new();
    let supervisor = |component: Component, scope: &Arc<Scope>| Supervisor {
        component,
        scope: Arc::clone(scope),
        configuration: Arc::clone(configuration),
        admin: Arc::clone(&admin),
        stop: told_to_stop.clone(),
    };
    for front_end in configuration.served() {
        let supervisor = supervisor(front_end.into(), scopes.of(protocol_id(front_end)));
        let opened =
            if deferred_start::awaits(configuration, front_end) { None } else { Some(supervisor.open().await?) };
        served.push((supervisor, opened));
    }
    for (service, scope) in &scopes.services {
        let supervisor = supervisor((*service).into(), scope);
        let opened = supervisor.open().await?;
        served.push((supervisor, Some(opened)));
    }
    let console = start_console(configuration, &admin, servers, told_to_stop).await?;
    servers.admin.spawn(admin::serve(admin_listener, Arc::clone(&admin), console, told_to_stop.clone()));

    let protocols = FRONT_ENDS.iter().map(|front_end| (front_end.protocol)(configuration.protocols.of(front_end)));
    let protocols = with_imports(protocols.collect());
    frontend::definition::register::check(&protocols).context("the protocols of this program do not fit together")?;
    #[cfg(debug_assertions)]
    let protocols: Vec<_> = protocols
        .iter()
        .map(|one| frontend::isolation::faults::with_decision_fault(one, scopes.of(one.id())))
        .collect();
    let options = node::Options { encryption, ..configuration.node_options() };
    backup::begin_at(configuration.first_revision, &options, &protocols)
        .with_context(|| format!("cannot apply first_revision to data folder {}", options.data.display()))?;
    let data = options.data.clone();
    let mut member =
        backup::start(options, protocols, configuration.backup_options()).await.map_err(|error| match error {
            node::StartError::Listen { source, .. } => {
                anyhow::Error::new(ListenError::new(&configuration.listen_on(PEER).expect(REQUIRED), source))
            }
            other => file_owner::explain_denial(other.into(), &data),
        })?;
    let handle = member.handle();
    scopes.connections.draw_on(handle.memory());
    tokio::select! {
        () = until_ready(&handle) => {}
        // The caller hears of it again.
        _ = member.failed() => {}
    }
    let serving = async {
        deferred_start::check(configuration, &handle)?;
        for (supervisor, opened) in served {
            let serving = match opened {
                Some(opened) => supervisor.listen(opened, &handle).await?,
                None => None,
            };
            servers.front_ends.spawn(supervisor.run(handle.clone(), serving));
        }
        Ok(())
    };
    if let Err(error) = serving.await {
        member.stop().await;
        return Err(error);
    }
    servers.admin.spawn(finish_loads(handle.clone(), told_to_stop.clone()));
    servers.admin.spawn(Arc::clone(scopes).watch_clients(handle.clone(), told_to_stop.clone()));
    servers.admin.spawn(auto_join::run(Arc::clone(configuration), handle.clone(), told_to_stop.clone()));
    admin.attach(&member);
    servers.attached = Some(Arc::clone(&admin));
    log_start(configuration);
    Ok(member)
}

/// Starts the console, unless it is off, and listens at its own addresses.
async fn start_console(
    configuration: &Configuration,
    admin: &Arc<Admin>,
    servers: &mut Servers,
    told_to_stop: &watch::Receiver<bool>,
) -> anyhow::Result<Option<Arc<dyn Mount>>> {
    let settings = &configuration.console;
    if settings.mode == console::Mode::Off {
        return Ok(None);
    }
    let mount = console::start(Arc::clone(admin), settings.clone(), told_to_stop.clone())?;
    for address in settings.addresses() {
        let acceptor = settings.tls.settings(&configuration.base).map(tls::Acceptor::new);
        let acceptor = acceptor.transpose().context("console.tls_*")?;
        let listener = bind(&Listen { address, key: "console.listen".to_owned() }).await?.listen()?;
        let admin = Arc::clone(admin);
        let mount = Arc::clone(&mount);
        servers.admin.spawn(admin::serve_mount(listener, acceptor, admin, mount, told_to_stop.clone()));
    }
    Ok(Some(mount))
}

fn log_start(configuration: &Configuration) {
    let ports = ports()
        .flat_map(|port| configuration.bindings(port))
        .map(|port| format!("{} {}", port.full_name, port.address))
        .chain(configuration.console.addresses().iter().map(|address| format!("console {address}")));
    info!(
        member = configuration.member,
        ensemble = configuration.ensemble,
        ports = ports.collect::<Vec<_>>().join(", "),
        "started"
    );
}

/// Waits until the member has caught up with its leader, unless that takes long.
async fn until_ready(member: &node::Handle) {
    let mut status = member.status_changes();
    if timeout(LEADER_TIMEOUT, status.wait_for(|status| status.can_read)).await.is_ok() {
        // The protocols refuse their clients for as long as it has not.
        let _ = timeout(CATCH_UP_TIMEOUT, member.caught_up()).await;
    }
}

/// Why a member has a port for peers, and an admin address.
const REQUIRED: &str = "a configuration without this address is refused";

/// Stops the member once its front ends, which take no new calls by now, have answered those under way: they can only while it
/// runs.
async fn stop(member: node::Running, servers: Servers) {
    if !ended_within(DRAIN_TIMEOUT, servers.front_ends).await {
        warn!("calls in progress after {DRAIN_TIMEOUT:?} are cancelled");
    }
    member.stop().await;
    if !ended_within(CLOSE_TIMEOUT, servers.admin).await {
        warn!("connections to the admin address open after {CLOSE_TIMEOUT:?} are closed");
    }
}

/// Waits for listeners to end by themselves. False if they take longer; then they are given up.
async fn ended_within(limit: Duration, mut listeners: JoinSet<()>) -> bool {
    let ended = async { while listeners.join_next().await.is_some() {} };
    timeout(limit, ended).await.is_ok()
}
