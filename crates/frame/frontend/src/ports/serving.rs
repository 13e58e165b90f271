//! Serving connections until the member stops, and work that belongs to the leader.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use node::{Handle, MemberRole, MemberStatus, Status};
use tokio::sync::watch::Receiver;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::ports::incoming::{Connection, Incoming};

/// How long requests under way may take once the member stops. It is shorter than the member itself waits.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// The pause before work of the leader begins again after a panic.
const PANIC_PAUSE: Duration = Duration::from_millis(250);

/// Waits until the member stops: the value becomes true, or its sender is gone.
pub async fn wait_for_shutdown(mut shutdown: Receiver<bool>) {
    // An error means that the sender is gone.
    let _ = shutdown.wait_for(|stop| *stop).await;
}

/// Whether the member stops.
#[must_use]
pub fn is_stopping(shutdown: &Receiver<bool>) -> bool {
    *shutdown.borrow() || shutdown.has_changed().is_err()
}

/// Serves each connection by `serve`, in a task of its own, until `shutdown` becomes true. Then the ports close. Each connection has
/// [`SHUTDOWN_GRACE`] to answer its requests and to end: `serve` needs a receiver of its own to notice. What is left is closed.
pub async fn serve_connections<F: Future<Output = ()> + Send + 'static>(
    mut incoming: Incoming,
    shutdown: Receiver<bool>,
    serve: impl Fn(Connection) -> F,
) {
    let mut served = JoinSet::new();
    let stopped = wait_for_shutdown(shutdown);
    tokio::pin!(stopped);
    loop {
        tokio::select! {
            () = &mut stopped => break,
            connection = incoming.accept() => {
                // A panic before the task exists ends only this connection too.
                if let Ok(task) = catch_unwind(AssertUnwindSafe(|| serve(connection))) {
                    #[cfg(debug_assertions)]
                    if let Some(panic) = crate::isolation::faults::connection_fault() {
                        served.spawn(async move {
                            let _connection = task;
                            panic();
                        });
                        continue;
                    }
                    served.spawn(task);
                }
            }
            Some(_) = served.join_next() => {}
        }
    }

    drop(incoming);
    let ended = async { while served.join_next().await.is_some() {} };
    if timeout(SHUTDOWN_GRACE, ended).await.is_err() {
        served.shutdown().await;
    }
}

/// Runs `work` while this member leads: from its beginning in each term, and dropped at its next pause once the term is over. If the
/// leader does not serve clients of `protocol`, the first connected member that does takes its place. Ends when the member stops.
/// After a panic, `work` begins again.
pub async fn while_leading<F: Future<Output = ()>>(member: &Handle, protocol: &str, work: impl FnMut() -> F) {
    let led = |status: &Arc<Status>| is_in_charge(status, protocol).then_some(status.term);
    in_each_term(member.leadership_changes(), led, work).await;
}

/// Whether the leader's work for `protocol` is this member's.
fn is_in_charge(status: &Status, protocol: &str) -> bool {
    if status.role == MemberRole::Leader {
        return true;
    }
    let serves = |member: &&MemberStatus| member.client.contains_key(protocol);
    let leader = status.leader.and_then(|leader| status.member(leader));
    let first = status.members.iter().filter(|member| member.connected).find(serves);
    leader.is_some_and(|leader| !serves(&leader)) && first.is_some_and(|first| first.id == status.id)
}

/// `led` tells the term in which the member leads.
async fn in_each_term<T, F: Future<Output = ()>>(
    mut status_changes: Receiver<T>,
    led: impl Fn(&T) -> Option<u64>,
    mut work: impl FnMut() -> F,
) {
    loop {
        let leading = status_changes.wait_for(|status| led(status).is_some()).await;
        let Ok(term) = leading.map(|status| led(&status)) else { return };
        let work = async {
            while has_panicked(async { work().await }).await {
                sleep(PANIC_PAUSE).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = work => {}
            ended = status_changes.wait_for(|status| led(status) != term) => if ended.is_err() { return },
        }
    }
}

/// Runs `work` until it ends or panics.
async fn has_panicked(work: impl Future<Output = ()>) -> bool {
    let mut work = pin!(work);
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
        Ok(polled) => polled.map(|()| false),
        Err(_) => Poll::Ready(true),
    })
    .await
}

/// Waits until a member that starts has caught up, for a protocol whose clients read the member's own state. If it is false, the
/// connection is to be closed: the client then tries another member.
pub async fn wait_until_caught_up(client: SocketAddr, member: &Handle, shutdown: &Receiver<bool>) -> bool {
    tokio::select! {
        biased;
        caught_up = member.caught_up_soon() => caught_up.inspect_err(|why| info!(%client, "connection closed: {why}")).is_ok(),
        () = wait_for_shutdown(shutdown.clone()) => false,
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::ports::incoming::AcceptOptions;

    #[tokio::test]
    async fn a_stopping_member_answers_what_it_took_and_closes_the_rest() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = watch::channel(false);
        let (taken, mut takes) = mpsc::unbounded_channel();
        // Answers each byte, the last one only once the member stops.
        let serve = {
            let stopped = stopped.clone();
            move |mut connection: Connection| {
                let taken = taken.clone();
                let stopped = stopped.clone();
                async move {
                    while let Ok(byte) = connection.read_u8().await {
                        taken.send(byte).unwrap();
                        wait_for_shutdown(stopped.clone()).await;
                        connection.write_u8(byte).await.unwrap();
                    }
                }
            }
        };
        let serving = tokio::spawn(serve_connections(
            Incoming::new(vec![listener.into()], AcceptOptions::default()),
            stopped.clone(),
            serve,
        ));
        let mut busy = TcpStream::connect(address).await.unwrap();
        let mut silent = TcpStream::connect(address).await.unwrap();
        busy.write_u8(7).await.unwrap();
        assert_eq!(takes.recv().await, Some(7));
        assert!(!is_stopping(&stopped));
        stop.send_replace(true);
        assert!(is_stopping(&stopped));
        assert_eq!(busy.read_u8().await.unwrap(), 7);
        serving.await.unwrap();
        assert!(silent.read_u8().await.is_err(), "a silent connection is closed");
        assert!(TcpStream::connect(address).await.is_err(), "the port is closed");
    }

    #[tokio::test]
    async fn work_of_the_leader_begins_again_after_a_panic() {
        let (_status_changes, changes) = watch::channel(Some(3));
        let (events, mut attempts) = mpsc::unbounded_channel();
        let mut count = 0;
        let work = move || {
            count += 1;
            events.send(count).unwrap();
            async move { assert!(count > 1, "the first attempt panics") }
        };
        tokio::spawn(in_each_term(changes, |term| *term, work));
        assert_eq!([attempts.recv().await, attempts.recv().await], [Some(1), Some(2)]);
    }

    #[tokio::test]
    async fn work_of_the_leader_begins_in_each_term_and_ends_with_it() {
        /// Tells when it is dropped.
        struct Begun(mpsc::UnboundedSender<&'static str>);
        impl Drop for Begun {
            fn drop(&mut self) {
                self.0.send("ended").unwrap();
            }
        }
        let (status_changes, changes) = watch::channel(None);
        let (events, mut told) = mpsc::unbounded_channel();
        let work = move || {
            let events = events.clone();
            async move {
                events.send("begun").unwrap();
                let _begun = Begun(events);
                std::future::pending::<()>().await;
            }
        };
        let leading = tokio::spawn(in_each_term(changes, |term| *term, work));
        status_changes.send_replace(Some(3));
        assert_eq!(told.recv().await, Some("begun"));
        // The same term again changes nothing.
        status_changes.send_replace(Some(3));
        status_changes.send_replace(Some(4));
        assert_eq!([told.recv().await, told.recv().await], [Some("ended"), Some("begun")]);
        status_changes.send_replace(None);
        assert_eq!(told.recv().await, Some("ended"));
        drop(status_changes);
        leading.await.unwrap();
        assert_eq!(told.recv().await, None);
    }
}
