//! The connections of clients: lines in, lines out. Decides nothing: changes go to the leader, wherever it is.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use frontend::security::audit::{self, Audit};
use frontend::security::credentials::Password;
use frontend::{
    CLIENT_PORT, Closed, Connection, FramedConnection, Incoming, Serving, serve_connections, wait_for_shutdown,
    wait_until_caught_up,
};
use node::{Charge, Delivery, Failure, Handle, Interest, Mailbox, StreamId, View};
use tokio::sync::watch::Receiver;

use crate::command::Kind;
use crate::settings::Settings;
use crate::tables::{PROTOCOL, TOTALS, counter, decode};

/// The copies of a line that a connection holds at most: as read, as words, as request and as answer.
const LINE_COPIES: usize = 4;
/// What a watch takes besides two copies of its name.
const WATCH_BYTES: usize = 256;

const USAGE: &str = "use add NAME NUMBER, expire NAME MILLISECONDS, renew NAME, get NAME, watch NAME or info";

/// The state that all connections and the view share.
pub(crate) struct Shared {
    /// The view hands it out as its browser.
    pub(crate) this: Weak<Shared>,
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) password: Password,
    pub(crate) requests: AtomicU64,
    shutdown: Receiver<bool>,
}

/// Serves the connections of the ports until the member stops.
pub(crate) fn start(
    settings: Settings,
    password: Password,
    incoming: Incoming,
    member: Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let shared = Arc::new_cyclic(|this| Shared {
        this: this.clone(),
        member,
        settings,
        password,
        requests: AtomicU64::new(0),
        shutdown: shutdown.clone(),
    });
    let view = Arc::clone(&shared);
    let work = serve_connections(incoming, shutdown, move |connection| Arc::clone(&shared).serve(connection));
    Serving::new(work, view)
}

impl Shared {
    async fn serve(self: Arc<Self>, connection: Connection) {
        if wait_until_caught_up(connection.client, &self.member, &self.shutdown).await {
            // An error is a lost connection, which the client notices.
            let _ = Client::run(self, connection).await;
        }
    }
}

/// One connection.
struct Client {
    framed: FramedConnection,
    shared: Arc<Shared>,
    /// Has the connection's share of the memory, and its turns at the leader.
    member: Handle,
    /// Changes of the counters that this client watches.
    mailbox: Mailbox,
    /// Names of these counters, each with its memory. The place of a name is the token of its watch.
    watched: Vec<(String, Charge)>,
}

impl Client {
    /// Charges the memory for one line before it reads any. A protocol with large requests charges each one once it knows the length.
    async fn run(shared: Arc<Shared>, connection: Connection) -> Result<(), Closed> {
        let member = shared.member.client(PROTOCOL, &connection.meter);
        let line_bytes = shared.settings.listener.max_request_bytes;
        let framed =
            FramedConnection::new(connection, member.share().clone(), "counter", shared.settings.receive_timeout);
        let mut client = Client { framed, shared, mailbox: member.mailbox(), member, watched: Vec::new() };
        match client.member.share().try_reserve(LINE_COPIES * line_bytes) {
            Ok(_lines) => client.serve(line_bytes).await,
            Err(reason) => {
                client.member.note_limit("limits.client_memory_bytes");
                client.say(format!("error: {reason}")).await
            }
        }
    }

    /// Answers one line after the other until the client or the member stops. A request under way is answered first.
    async fn serve(&mut self, limit: usize) -> Result<(), Closed> {
        loop {
            let end = self.framed.input().iter().position(|byte| *byte == b'\n');
            if end.unwrap_or(self.framed.input().len()) > limit {
                self.member.note_limit("counter.max_request_bytes");
                self.framed.connection.meter.count_requests(1);
                return self
                    .say(format!("error: line too long: the limit is counter.max_request_bytes = {limit}"))
                    .await;
            } else if let Some((line, _)) = end.and_then(|end| self.framed.take(end + 1)) {
                self.framed.connection.meter.count_requests(1);
                let answer = self.answer(&String::from_utf8_lossy(&line)).await?;
                self.say(answer).await?;
                if !self.member.may_serve_next_request() {
                    return Ok(());
                }
                continue;
            }
            tokio::select! {
                read = self.framed.read() => read?,
                delivery = self.mailbox.recv() => self.notify(delivery).await?,
                () = wait_for_shutdown(self.shared.shutdown.clone()) => return Ok(()),
            }
        }
    }

    /// The charge for the lines covers an answer that the client does not read.
    async fn say(&mut self, line: String) -> Result<(), Closed> {
        if line.starts_with("error:") {
            self.member.count_refusal();
        }
        self.framed.send(format!("{line}\n").as_bytes(), |_| Ok(())).await
    }

    async fn answer(&mut self, line: &str) -> Result<String, Closed> {
        self.shared.requests.fetch_add(1, Ordering::Relaxed);
        let words: Vec<&str> = line.split_whitespace().take(4).collect();
        let invalid = |number: &str| Ok(format!("error: invalid number {number}: use a whole number of 64 bits"));
        let Connection { id, port, .. } = self.framed.connection;
        let password = &self.shared.password;
        let meter = &self.framed.connection.meter;
        let answered = match words[..] {
            ["auth", user, sent] if password.log_in(meter, user.as_bytes(), sent.as_bytes()).await => {
                return Ok("ok".to_owned());
            }
            _ if password.is_required() && meter.user().is_none() => {
                return Ok("error: use auth USER PASSWORD".to_owned());
            }
            ["get", name] => self.member.barrier().await.map(|view| (counter(&view, name).0.to_string(), view)),
            ["watch", name] => return Ok(self.watch(name)),
            ["info"] => return Ok(format!("connection {id} on port {port}")),
            _ if port != CLIENT_PORT => {
                return Ok("error: this port is read-only: use get, watch or info".to_owned());
            }
            ["add", name, number] => match number.parse() {
                Ok(number) => self.submit(Kind::Add(number), name).await,
                Err(_) => return invalid(number),
            },
            ["expire", name, number] => match number.parse() {
                Ok(ttl_milliseconds) => self.submit(Kind::Expire(ttl_milliseconds), name).await,
                Err(_) => return invalid(number),
            },
            ["renew", name] => self.renew(name).await,
            _ => return Ok(format!("error: invalid command: {USAGE}")),
        };
        match answered {
            Ok((answer, view)) => {
                // A client hears of a change before it gets an answer that knows the change.
                self.mailbox.settled(view.revision()).await;
                while let Some(delivery) = self.mailbox.try_recv() {
                    self.notify(delivery).await?;
                }
                Ok(answer)
            }
            Err(failure) => Ok(format!("error: {failure}")),
        }
    }

    /// A client has one request under way, so there is no order to keep. If clients send ahead, use [`Handle::stream`].
    async fn submit(&mut self, kind: Kind, name: &str) -> Result<(String, Arc<View>), Failure> {
        let operation = node::Operation::new("change").on(name);
        let audit = Audit::of(audit::Kind::Write, &self.member).named(&operation);
        let pending = pin!(self.member.submit(PROTOCOL, StreamId::NONE, kind.request(name)).named(operation));
        // If the client gives up, its change must not wait for the next leader.
        let reply = self.framed.connection.watch_during(pending, &self.member).await;
        audit.decided(&reply, |reply| !reply.bytes.starts_with(b"error:"));
        reply.map(|reply| (String::from_utf8_lossy(&reply.bytes).into_owned(), reply.view))
    }

    /// The leader keeps the time of a lease in memory, so a renewal writes nothing to the log.
    async fn renew(&mut self, name: &str) -> Result<(String, Arc<View>), Failure> {
        let view = self.member.barrier().await?;
        let answer = match self.member.renew(counter(&view, name).1).await? {
            Some(_) => "ok".to_owned(),
            None => format!("error: counter {name} has no TTL, or has expired"),
        };
        Ok((answer, view))
    }

    fn watch(&mut self, name: &str) -> String {
        if !self.watched.iter().any(|(watched, _)| watched == name) {
            let limit = self.shared.settings.watches;
            if self.watched.len() == limit {
                return format!("error: too many watches on this connection: the limit is counter.watches = {limit}");
            }
            // This task holds a charge already, so it must not wait for another one.
            match self.member.share().try_reserve(WATCH_BYTES + 2 * name.len()) {
                Ok(charge) => self.watched.push((name.to_owned(), charge)),
                Err(reason) => return format!("error: {reason}"),
            }
            self.framed.connection.meter.change_watches(self.watched.len() - 1, self.watched.len());
            self.listen(self.watched.len() - 1);
        }
        format!("watching {name}")
    }

    fn listen(&self, place: usize) {
        let name = Bytes::copy_from_slice(self.watched[place].0.as_bytes());
        self.mailbox.watch(TOTALS, Interest::Exact(name), place as u64);
    }

    async fn notify(&mut self, delivery: Delivery) -> Result<(), Closed> {
        match delivery {
            Delivery::Changes { changes, .. } => {
                for (_, change) in changes {
                    let total = change.after.as_ref().map_or(0, |row| decode(row.value()));
                    self.say(format!("changed {} {total}", String::from_utf8_lossy(&change.key))).await?;
                }
            }
            // The client reads too slowly: it gets the newest total in place of each one.
            Delivery::Lost { token, .. } => {
                let place = usize::try_from(token).expect("a token is a place in `watched`");
                self.listen(place);
                let (name, _) = &self.watched[place];
                let total = counter(&self.member.view(), name).0;
                self.say(format!("changed {name} {total}")).await?;
            }
        }
        Ok(())
    }
}
