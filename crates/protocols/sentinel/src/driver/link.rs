//! The task for one server: it runs the controller's requests on one connection. It never polls or retries by itself.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::{Receiver, Sender};
use tokio::time::timeout;

use super::Dialer;
use super::connection::{Access, Connection, LinkError};
use super::dialer::Slot;
use super::liveness::Watch;
use crate::controller::{Address, Command, Info, Input, Reply};

/// A look-up gets this fraction of a request's timeout. The controller counts the wait as silence until it gets the reply.
const LOOKUP_SHARE: u32 = 12;

/// One request of the controller.
pub(super) struct Job {
    /// The command and the number of its connection. `None`: only `INFO`.
    pub(super) command: Option<(Command, u64)>,
    pub(super) timeout: Duration,
    pub(super) access: Arc<Access>,
}

/// The leader's link to one server.
pub(super) struct ServerLink {
    dialer: Dialer,
    address: Address,
    watch: Watch,
    slot: Slot,
    /// The connection, with the options of its login.
    connection: Option<(Connection, Arc<Access>)>,
}

impl ServerLink {
    pub(super) fn new(dialer: Dialer, address: Address, watch: Watch) -> ServerLink {
        ServerLink { dialer, address, watch, slot: Slot::default(), connection: None }
    }

    /// Answers each job with one [`Input::Reply`], in which `is_foreign` is false. Ends with either queue.
    pub(super) async fn run(mut self, mut jobs: Receiver<Job>, inputs: Sender<Input>) {
        loop {
            let input = tokio::select! {
                biased;
                () = closed(self.connection.as_mut().map(|(connection, _)| connection)) => {
                    self.connection = None;
                    self.watch.closed();
                    Input::Closed(self.address.clone())
                }
                job = jobs.recv() => {
                    let Some(job) = job else { return };
                    let reply = self.answer(&job).await;
                    Input::Reply(self.address.clone(), reply)
                }
            };
            if inputs.send(input).await.is_err() {
                return;
            }
        }
    }

    async fn answer(&mut self, job: &Job) -> Reply {
        let late = |_| Err(LinkError::Failed(format!("no reply within {} ms", job.timeout.as_millis())));
        match timeout(job.timeout, self.request(job)).await.unwrap_or_else(late) {
            Ok((connection, info, error)) => {
                self.watch.answered();
                Reply::Answered { connection, info: Box::new(info), error, is_foreign: false }
            }
            Err(error) => {
                self.connection = None;
                self.watch.failed(error == LinkError::Refused);
                match error {
                    LinkError::Denied(reason) => Reply::Denied(reason),
                    LinkError::Refused => Reply::Refused,
                    LinkError::Unresolved(error) => Reply::Unresolved(error.to_string()),
                    LinkError::Failed(reason) => Reply::Failed(reason),
                }
            }
        }
    }

    /// The number of the connection, the server's `INFO`, and the error of the command.
    async fn request(&mut self, job: &Job) -> Result<(u64, Info, Option<String>), LinkError> {
        if let Some((command, number)) = &job.command {
            // Invariant: a command never moves to a newer connection, because the leader proved its term only for the older one.
            let Some((connection, _)) = self.connection.as_mut().filter(|(open, _)| open.number == *number) else {
                return Err(LinkError::Failed("the connection closed before the command".to_owned()));
            };
            let (info, error) = connection.run(command, &job.access).await?;
            return Ok((*number, info, error));
        }

        let mut connection = if let Some((open, _)) = self.connection.take().filter(|(_, used)| *used == job.access) {
            open
        } else {
            // Few polls connect, so the future of each link stays small.
            let connecting = Box::pin(self.dialer.connect(&self.address, &mut self.slot, job.timeout / LOOKUP_SHARE));
            let mut connection = connecting.await?;
            connection.log_in(&job.access).await?;
            connection
        };
        if connection.lookup_error.is_some() && self.dialer.resolves_again(&self.address).await {
            connection.lookup_error = None;
        }

        let number = connection.number;
        let info = connection.info(&job.access).await?;
        self.connection = Some((connection, Arc::clone(&job.access)));
        Ok((number, info, None))
    }
}

/// Waits until an idle connection closes. A reply without a request makes it useless too.
async fn closed(connection: Option<&mut Connection>) {
    match connection {
        Some(connection) => drop(connection.receive().await),
        None => pending().await,
    }
}
