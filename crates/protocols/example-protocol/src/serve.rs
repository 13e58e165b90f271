//! The connections of clients: lines in, lines out. Decides nothing: additions go to the leader, wherever it is.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use frontend::{
    AcceptOptions, BoxFuture, Connection, ConnectionLimiter, ConnectionLimits, Incoming, ListenError, OpenedFrontEnd,
    Port, listen_on, serve_connections, wait_for_shutdown, wait_until_caught_up,
};
use node::{Charge, Delivery, Failure, Handle, Interest, Mailbox, StreamId, View};
use tokio::io::{AsyncWriteExt as _, ReadHalf, WriteHalf, split};
use tokio::sync::watch::Receiver;
use tokio_stream::StreamExt as _;
use tokio_util::codec::{FramedRead, LinesCodec, LinesCodecError};

use crate::front_end::Settings;
use crate::prepare::{PROTOCOL, TOTALS, addition, decode, total};

/// The copies of a line that a connection holds at most: as read, as words, as request and as answer.
const LINE_COPIES: usize = 4;
/// What a watch takes besides two copies of its name.
const WATCH_BYTES: usize = 256;

/// The protocol with its ports open.
pub(crate) struct Service {
    pub(crate) ports: Vec<Port>,
    pub(crate) settings: Settings,
}

impl OpenedFrontEnd for Service {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<BoxFuture<'static, ()>, ListenError> {
        let Service { ports, settings } = *self;
        let limits = ConnectionLimits { connections: settings.connections, ..ConnectionLimits::default() };
        let options = AcceptOptions { limiter: ConnectionLimiter::new(limits), ..AcceptOptions::default() };
        let stopping = shutdown.clone();
        Ok(Box::pin(serve_connections(Incoming::new(listen_on(ports)?, options), shutdown, move |connection| {
            // Each connection has its own share of the memory, and its own turns at the leader.
            let (settings, member, stopping) = (settings.clone(), member.connection(PROTOCOL), stopping.clone());
            async move {
                if wait_until_caught_up(connection.client, &member, &stopping).await {
                    // An error is a lost connection, which the client notices.
                    let _ = Client::run(connection, settings, member, stopping).await;
                }
            }
        })))
    }
}

/// One connection.
struct Client {
    input: FramedRead<ReadHalf<Connection>, LinesCodec>,
    output: WriteHalf<Connection>,
    settings: Settings,
    member: Handle,
    /// Changes of the counters that this client watches.
    mailbox: Mailbox,
    /// Names of these counters, each with its memory. The place of a name is the token of its watch.
    watched: Vec<(String, Charge)>,
}

impl Client {
    /// Charges the memory for one line before it reads any. A protocol with large requests charges each one once it knows the length.
    async fn run(
        connection: Connection,
        settings: Settings,
        member: Handle,
        shutdown: Receiver<bool>,
    ) -> io::Result<()> {
        let (input, mut output) = split(connection);
        let _lines = match member.share().try_reserve(LINE_COPIES * settings.line_bytes) {
            Ok(charge) => charge,
            Err(reason) => return output.write_all(format!("error: {reason}\n").as_bytes()).await,
        };
        let codec = LinesCodec::new_with_max_length(settings.line_bytes);
        let input = FramedRead::with_capacity(input, codec, settings.line_bytes);
        Client { input, output, settings, mailbox: member.mailbox(), member, watched: Vec::new() }.serve(shutdown).await
    }

    /// Answers one line after the other until the client or the member stops. A request under way is answered first.
    async fn serve(mut self, shutdown: Receiver<bool>) -> io::Result<()> {
        loop {
            tokio::select! {
                line = self.input.next() => {
                    let answer = match line {
                        Some(Ok(line)) => self.answer(&line).await?,
                        Some(Err(LinesCodecError::MaxLineLengthExceeded)) => {
                            format!("error: line too long: the limit is counter.line_bytes = {}", self.settings.line_bytes)
                        }
                        Some(Err(LinesCodecError::Io(error))) => return Err(error),
                        None => return Ok(()),
                    };
                    self.say(answer).await?;
                }
                delivery = self.mailbox.recv() => self.notify(delivery).await?,
                () = wait_for_shutdown(shutdown.clone()) => return Ok(()),
            }
        }
    }

    async fn say(&mut self, mut line: String) -> io::Result<()> {
        line.push('\n');
        self.output.write_all(line.as_bytes()).await
    }

    async fn answer(&mut self, line: &str) -> io::Result<String> {
        let words: Vec<&str> = line.split_whitespace().take(4).collect();
        let answered = match words[..] {
            ["add", name, number] => match number.parse() {
                Ok(number) => self.add(name, number).await,
                Err(_) => return Ok(format!("error: invalid number {number}: use a whole number of 64 bits")),
            },
            ["get", name] => self.member.barrier().await.map(|view| (total(&view, name).to_string(), view)),
            ["watch", name] => return Ok(self.watch(name)),
            _ => return Ok("error: invalid command: use add NAME NUMBER, get NAME or watch NAME".to_owned()),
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
    async fn add(&self, name: &str, number: i64) -> Result<(String, Arc<View>), Failure> {
        let reply = self.member.submit(PROTOCOL, StreamId::NONE, addition(name, number)).await?;
        Ok((String::from_utf8_lossy(&reply.bytes).into_owned(), reply.view))
    }

    fn watch(&mut self, name: &str) -> String {
        if !self.watched.iter().any(|(watched, _)| watched == name) {
            let limit = self.settings.watches;
            if self.watched.len() == limit {
                return format!("error: too many watches on this connection: the limit is counter.watches = {limit}");
            }
            // This task holds a charge already, so it must not wait for another one.
            match self.member.share().try_reserve(WATCH_BYTES + 2 * name.len()) {
                Ok(charge) => self.watched.push((name.to_owned(), charge)),
                Err(reason) => return format!("error: {reason}"),
            }
            self.listen(self.watched.len() - 1);
        }
        format!("watching {name}")
    }

    fn listen(&self, place: usize) {
        let name = Bytes::copy_from_slice(self.watched[place].0.as_bytes());
        self.mailbox.watch(TOTALS, Interest::Exact(name), place as u64);
    }

    async fn notify(&mut self, delivery: Delivery) -> io::Result<()> {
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
                let total = total(&self.member.view(), name);
                self.say(format!("changed {name} {total}")).await?;
            }
        }
        Ok(())
    }
}
