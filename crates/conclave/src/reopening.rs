//! Serves a protocol afresh after each `conclave snapshot load` of it. Its front end stops when the load closes the protocol, and a new
//! one starts at the end, so no connection or cache outlives the old data. Knows no protocol by name.

use std::sync::Arc;
use std::time::Duration;

use node::{Handle, ProtocolId};
use server::live::load::{self, generation};
use server::{FrontEnd, ListenError, OpenedFrontEnd, Pages, Work, is_stopping, told_to_stop};
use tokio::sync::watch::{self, Receiver, Sender};
use tokio::time::timeout;
use tracing::info;

use crate::admin::Admin;
use crate::config::Configuration;
use crate::late;
use crate::protocols::FRONT_ENDS;

/// How long a front end may take to close its connections before it is dropped.
const DRAIN: Duration = Duration::from_secs(2);

/// Wraps a protocol that was just opened, so that its work goes on across loads. Its pages are on the admin address from now on.
pub(crate) fn after_loads(
    front_end: &'static dyn FrontEnd,
    first: Box<dyn OpenedFrontEnd>,
    configuration: &Configuration,
    admin: &Arc<Admin>,
) -> Box<dyn OpenedFrontEnd> {
    admin.set_pages(front_end.name(), first.pages());
    let protocol = late::number(front_end);
    let reopener = Reopener { front_end, protocol, configuration: configuration.clone(), admin: Arc::clone(admin) };
    Box::new(Opened { first, reopener })
}

/// Finishes loads whenever this member leads, until it is told to stop.
pub(crate) async fn finish_loads(member: Handle, stop: Receiver<bool>) {
    let protocols: Vec<_> = FRONT_ENDS.iter().map(|front_end| late::number(*front_end)).collect();
    tokio::select! {
        () = load::finish_loads(&member, &protocols) => {}
        () = told_to_stop(stop) => {}
    }
}

struct Opened {
    first: Box<dyn OpenedFrontEnd>,
    reopener: Reopener,
}

struct Reopener {
    front_end: &'static dyn FrontEnd,
    protocol: ProtocolId,
    configuration: Configuration,
    admin: Arc<Admin>,
}

/// A front end that serves one generation of the protocol's data.
struct Serving {
    work: Work<'static, ()>,
    /// It is cut off when the generation ends.
    member: Handle,
    shutdown: Sender<bool>,
}

impl OpenedFrontEnd for Opened {
    fn serve(self: Box<Self>, member: Handle, stop: Receiver<bool>) -> Result<Work<'static, ()>, ListenError> {
        let Opened { first, reopener } = *self;
        let mut next = reopener.listen(first, &member)?;
        Ok(Box::pin(async move {
            loop {
                if let Some(serving) = next
                    && !serving.run(&stop).await
                {
                    return;
                }
                tokio::select! {
                    reopened = reopener.reopen(&member) => next = reopened,
                    () = told_to_stop(stop.clone()) => return,
                }
            }
        }))
    }
}

impl Reopener {
    /// Listens for the clients of the present generation. `None`: a load has closed the protocol.
    fn listen(&self, opened: Box<dyn OpenedFrontEnd>, member: &Handle) -> Result<Option<Serving>, ListenError> {
        let protocol = self.protocol;
        let Some(served) = generation(&member.view(), protocol) else { return Ok(None) };
        let Some(member) = member.until(move |state| generation(state, protocol) != Some(served)) else {
            return Ok(None);
        };
        let (shutdown, stop) = watch::channel(false);
        Ok(Some(Serving { work: opened.serve(member.clone(), stop)?, member, shutdown }))
    }

    /// Waits for the end of the load, and starts a new front end.
    async fn reopen(&self, member: &Handle) -> Option<Serving> {
        let (name, protocol) = (self.front_end.name(), self.protocol);
        info!("a load replaces the data of {name}: its ports are closed");
        self.admin.set_pages(name, Pages::default());
        member.wait_for_state(move |state| generation(state, protocol).is_some()).await;
        let listen = |opened: Box<dyn OpenedFrontEnd>| {
            self.admin.set_pages(name, opened.pages());
            self.listen(opened, member)
        };
        let serving = late::open_when_free(self.front_end, &self.configuration, listen).await?;
        info!("the load is over: serving {} clients", self.front_end.title());
        Some(serving)
    }
}

impl Serving {
    /// Serves clients, and says whether a load has ended that.
    async fn run(mut self, stop: &Receiver<bool>) -> bool {
        tokio::select! {
            () = &mut self.work => return false,
            () = self.member.cut_off() => {}
            () = told_to_stop(stop.clone()) => {}
        }
        self.shutdown.send_replace(true);
        if is_stopping(stop) {
            self.work.await;
            return false;
        }
        // Connections that are left see nothing of the new data.
        let _ = timeout(DRAIN, self.work).await;
        true
    }
}
