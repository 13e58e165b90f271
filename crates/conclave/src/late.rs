//! Protocols that get their data by a live import. Their ports are closed until it is over, and then open while the member runs: clients
//! never see a part of the data, and the system that is replaced can keep its addresses until the end. Knows no protocol by name.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Error, bail};
use node::{Handle, ProtocolId, View};
use server::live::{Stage, standing};
use server::{FrontEnd, ListenError, OpenedFrontEnd, Opening, bind_each, told_to_stop};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::admin::Admin;
use crate::config::Configuration;
use crate::protocols::FRONT_ENDS;
use crate::reopening;

/// How often a member looks whether an import is over, and then whether its ports are free.
const LOOK: Duration = Duration::from_millis(100);

/// Whether this protocol's ports open only after an import.
pub(crate) fn awaits(configuration: &Configuration, front_end: &dyn FrontEnd) -> bool {
    front_end.awaits_import(configuration.protocols.of(front_end))
}

/// The number by which members know a protocol.
pub(crate) fn number(front_end: &dyn FrontEnd) -> ProtocolId {
    front_end.protocol(&front_end.settings()).id()
}

/// Has each protocol that awaits its import served from then on.
pub(crate) fn start(
    configuration: &Configuration,
    member: &Handle,
    admin: &Arc<Admin>,
    stop: &Receiver<bool>,
    front_ends: &mut JoinSet<()>,
) {
    for front_end in served(configuration).filter(|front_end| awaits(configuration, *front_end)) {
        if is_open(&member.view(), number(front_end)) != Some(true) {
            let name = front_end.name();
            info!("the port for {name} stays closed until `conclave import open {name}`");
        }
        front_ends.spawn(serve(front_end, configuration.clone(), member.clone(), Arc::clone(admin), stop.clone()));
    }
}

/// Checks the other protocols, if the member has caught up: before that, its state tells of the past.
///
/// # Errors
/// One of them is served although its import is not over.
pub(crate) fn check(configuration: &Configuration, member: &Handle) -> anyhow::Result<()> {
    for front_end in served(configuration).filter(|front_end| !awaits(configuration, *front_end)) {
        if member.has_caught_up() && is_open(&member.view(), number(front_end)) == Some(false) {
            let name = front_end.name();
            bail!("the live import of {name} is not over: set {name}.awaits_import = true");
        }
    }
    Ok(())
}

/// Resolves if [`check`] fails once the member has caught up.
pub(crate) async fn until_refused(configuration: &Configuration, member: Handle) -> Error {
    member.clone().until_caught_up().await;
    match check(configuration, &member) {
        Ok(()) => std::future::pending().await,
        Err(error) => error,
    }
}

fn served(configuration: &Configuration) -> impl Iterator<Item = &'static dyn FrontEnd> {
    FRONT_ENDS.iter().copied().filter(|front_end| configuration.listen_on(front_end.name()).is_some())
}

/// Whether the import of a protocol's data is over. `None`: there was none.
fn is_open(view: &View, protocol: ProtocolId) -> Option<bool> {
    standing(view, protocol).map(|standing| standing.stage == Stage::Open)
}

async fn serve(
    front_end: &'static dyn FrontEnd,
    configuration: Configuration,
    member: Handle,
    admin: Arc<Admin>,
    stop: Receiver<bool>,
) {
    #[expect(clippy::async_yields_async, reason = "a stop must not cancel the work that serves clients")]
    let opened = async {
        let protocol = number(front_end);
        while is_open(&member.view(), protocol) != Some(true) {
            sleep(LOOK).await;
        }
        let serve = |opened| {
            reopening::after_loads(front_end, opened, &configuration, &admin).serve(member.clone(), stop.clone())
        };
        open_when_free(front_end, &configuration, serve).await
    };
    tokio::select! {
        () = told_to_stop(stop.clone()) => {}
        serving = opened => {
            info!("the import is over: serving {} clients", front_end.title());
            serving.await;
        }
    }
}

/// Opens a protocol while the member runs, and has `listen` listen on its ports. Tries until both work.
pub(crate) async fn open_when_free<T>(
    front_end: &dyn FrontEnd,
    configuration: &Configuration,
    listen: impl Fn(Box<dyn OpenedFrontEnd>) -> Result<T, ListenError>,
) -> T {
    let mut is_told = false;
    loop {
        match open(front_end, configuration).await.and_then(|opened| Ok(listen(opened)?)) {
            Ok(listening) => return listening,
            // The system that was replaced may still have to be stopped.
            Err(error) if !is_told => {
                warn!("{error:#}. Trying again until it works");
                is_told = true;
            }
            Err(_) => {}
        }
        sleep(LOOK).await;
    }
}

async fn open(front_end: &dyn FrontEnd, configuration: &Configuration) -> anyhow::Result<Box<dyn OpenedFrontEnd>> {
    let listen = configuration.listen_on(front_end.name()).context("a protocol without an address is not served")?;
    let opening = Opening {
        settings: configuration.protocols.of(front_end),
        base: &configuration.base,
        data: &configuration.data_folder(),
        ports: bind_each(&listen).await?,
        encrypted_peers: configuration.peers_tls.certificate.is_some(),
    };
    front_end.open(opening).await.map_err(Error::from_boxed)
}
