//! One connection: commands in, replies out in the same order.
//!
//! Beyond two small buffers, all that a connection holds is charged to its share: the commands under way, replies that the client does
//! not read, subscriptions and their messages.

use std::pin::pin;

use frontend::ports::framed::poll_once;
use frontend::security::audit::{self, Audit};
use frontend::{Connection, is_stopping, wait_for_shutdown};
use node::Charge;
use tracing::info;

use super::handshake::Identity;
use super::input::take_command;
use super::output::Output;
use super::pipeline::Pipeline;
use super::subscribe::Subscriber;
use super::subscriptions::Kind;
use super::{Answer, Client, ClientInfo, Departure, End, Server, Service, command_list, count};
use crate::request::{Scanner, Unreadable};
use crate::{ProtocolError, Request, Value, Version, errors};

/// The size of the largest command of a client that has not authenticated.
const ANONYMOUS_BYTES: usize = 8 << 10;

/// The most words of such a command.
const ANONYMOUS_WORDS: usize = 10;

/// The state of one connection.
pub(super) struct Link<'a, S: Service> {
    pub(super) server: &'a Server,
    pub(super) service: &'a S,
    session: S::Session,
    pub(super) client: Client,
    pub(super) identity: Identity,
    pub(super) subscriber: Subscriber<'a>,
    pub(super) output: Output<'a>,
}

/// Serves a connection to its end.
pub(super) async fn serve<S: Service>(server: &Server, service: &S, connection: Connection) {
    let id = connection.id;
    let address = connection.client;
    let options = &server.options;
    let member = options.member.client(options.protocol, &connection.meter);
    let mut link = Link {
        server,
        service,
        session: S::Session::default(),
        identity: Identity::default(),
        subscriber: Subscriber::new(server, id, member.share()),
        output: Output::new(server, connection, member.share().clone()),
        client: Client {
            id,
            address,
            member,
            version: Version::Resp2,
            is_subscribed: false,
            departure: Departure::default(),
        },
    };
    link.update_list();

    let Err(end) = link.run().await;
    if matches!(end, End::Invalid(_) | End::Limit(_)) {
        info!(client = %address, "connection closed: {end}");
    }

    // The client notices a lost connection by itself.
    let _ = link.finish(end).await;
}

impl<'a, S: Service> Link<'a, S> {
    async fn run(&mut self) -> Result<std::convert::Infallible, End> {
        let mut pipeline = Pipeline::new(&self.client.member, self.service.pipelined_max());
        let end = self.read_commands(&mut pipeline).await?;
        self.output.framed.discard_input();
        // A client may close its side and still read.
        self.drain(&mut pipeline).await?;
        self.output.flush().await?;
        Err(end)
    }

    /// Serves commands until it may take no further one. After an error, no further reply may leave either.
    async fn read_commands(&mut self, pipeline: &mut Pipeline<'a>) -> Result<End, End> {
        let options = &self.server.options;
        let mut scanner = Scanner::default();
        let mut stopped = pin!(wait_for_shutdown(options.shutdown.clone()));
        loop {
            while let Some(taken) = self.take(&mut scanner).transpose() {
                let (request, charge) = match taken {
                    Ok(taken) => taken,
                    Err(error) => return Ok(error.into()),
                };
                if !self.start(pipeline, request, charge).await? {
                    return Ok(End::Finished);
                }
                if is_stopping(&options.shutdown) {
                    return Ok(End::Stopping);
                }
                // A client that sends many commands at once lets other connections run.
                tokio::task::consume_budget().await;
            }

            while let Some(answer) = pipeline.ready().await {
                pipeline.during(self.deliver(answer)).await?;
            }
            // Nothing is read meanwhile, so that a command that the client repeats is not refused again.
            if pipeline.has_refusal() {
                self.drain(pipeline).await?;
                pipeline.start_again();
            }
            pipeline.during(self.output.flush()).await?;

            tokio::select! {
                biased;
                answer = pipeline.next() => pipeline.during(self.deliver(answer)).await?,
                read = self.output.framed.read() => {
                    if let Err(closed) = read {
                        return Ok(closed.into());
                    }
                }
                () = &mut stopped => return Ok(End::Stopping),
                () = self.subscriber.inbox.arrival() => pipeline.during(self.put_messages()).await?,
            }
        }
    }

    /// Adds a command to the pipeline, or else answers it after all earlier ones. False: its client has given up.
    async fn start(
        &mut self,
        pipeline: &mut Pipeline<'a>,
        mut request: Request,
        mut charge: Charge,
    ) -> Result<bool, End> {
        count(&self.server.counters.commands);
        self.output.framed.connection.meter.count_requests(1);
        let name = request.name();
        let is_of_service = self.is_of_service(&name);
        let own_bytes = charge.bytes();
        loop {
            if !self.client.member.may_serve_next_request() {
                return Ok(false);
            }
            if is_of_service && let Some(place) = pipeline.admit(&mut charge) {
                let database = S::database(&self.session);
                request = match self.service.begin(&self.client, &mut self.session, request, place) {
                    Ok(stage) => {
                        pipeline.push(stage, charge);
                        self.note_database(database);
                        return Ok(true);
                    }
                    Err(request) => request,
                };
                charge.resize(own_bytes);
            }
            if pipeline.is_empty() {
                break;
            }
            self.deliver_next(pipeline).await?;
        }

        let reply = self.answer(name, request).await?;
        // An unread reply may need the whole share.
        drop(charge);
        if let Some(reply) = reply {
            pipeline.note(&reply);
            self.deliver(reply).await?;
        }
        Ok(true)
    }

    /// Whether [`Link::answer`] would pass this command to the service.
    fn is_of_service(&self, name: &str) -> bool {
        if matches!(name, "post" | "host:" | "quit" | "reset") {
            return false;
        }
        S::is_queueing(&self.session)
            || (self.is_admitted() && !self.is_restricted() && command_list::own(name).is_none())
    }

    /// Whether the client may send only the commands of subscribers.
    fn is_restricted(&self) -> bool {
        self.client.version == Version::Resp2 && self.client.is_subscribed
    }

    async fn drain(&mut self, pipeline: &mut Pipeline<'a>) -> Result<(), End> {
        while !pipeline.is_empty() {
            self.deliver_next(pipeline).await?;
        }
        Ok(())
    }

    /// Waits for the oldest command. Earlier replies leave meanwhile.
    async fn deliver_next(&mut self, pipeline: &mut Pipeline<'a>) -> Result<(), End> {
        let answer = if let Some(answer) = pipeline.ready().await {
            answer
        } else {
            pipeline.during(self.output.flush()).await?;
            let began = pipeline.began();
            self.output.framed.connection.watch_since(began, pin!(pipeline.next()), &self.client.member).await
        };
        pipeline.during(self.deliver(answer)).await
    }

    async fn finish(&mut self, end: End) -> Result<(), End> {
        self.output.framed.discard_input();
        match end {
            End::Lost(_) | End::Limit(_) | End::Stopping => Ok(()),
            End::Finished => self.output.close().await,
            End::Invalid(error) => {
                count(&self.server.counters.protocol_errors);
                self.put(Value::Error(format!("ERR {error}"))).await?;
                self.output.close().await
            }
        }
    }

    fn take(&mut self, scanner: &mut Scanner) -> Result<Option<(Request, Charge)>, ProtocolError> {
        let options = &self.server.options;
        let is_admitted = self.is_admitted();
        let limit = if is_admitted { options.max_request_bytes } else { ANONYMOUS_BYTES };
        let too_large = |limit: String| ProtocolError::new(format!("the command is too large: the limit is {limit}"));
        let words_max = if is_admitted { usize::MAX } else { ANONYMOUS_WORDS };
        take_command(&mut self.output.framed, scanner, limit, words_max, self.client.member.share()).map_err(|cause| {
            match cause {
                Unreadable::Invalid(error) => error,
                Unreadable::TooLarge if is_admitted => {
                    let key = format!("{}.max_request_bytes", options.name);
                    self.client.member.note_limit(&key);
                    too_large(format!("{key} = {limit}"))
                }
                Unreadable::TooLarge => too_large(format!("{limit} bytes before AUTH")),
            }
        })
    }

    fn note_limit(&self, reply: &Value) {
        if let Value::OverLimit(refusal) = reply {
            self.client.member.note_limit(&refusal.limit);
        }
    }

    /// The reply to a command. `None`: the command has sent its own replies.
    async fn answer(&mut self, name: String, request: Request) -> Result<Option<Answer>, End> {
        let arguments = request.arguments();
        if name == "post" || name == "host:" {
            // A web page can make a browser send a form, whose lines would run as commands.
            return Err(End::Limit("the client sent HTTP, but this port speaks Redis's protocol".to_owned()));
        }

        let own = command_list::own(&name);
        let is_restricted = self.is_restricted();
        let outage = match name.as_str() {
            "ping" | "subscribe" | "psubscribe" => self.service.outage(),
            _ => None,
        };
        let reply = match (name.as_str(), own) {
            ("quit", _) => {
                self.put(Value::ok()).await?;
                return Err(End::Finished);
            }
            ("reset", _) if arguments.is_empty() => self.reset().await?,
            _ if S::is_queueing(&self.session) => return self.execute(request).await,
            (_, Some(own)) if !own.takes(request.words.len()) => errors::wrong_arity(&name),
            ("auth", _) if !is_restricted => Box::pin(self.auth(arguments)).await,
            ("hello", _) if !is_restricted => Box::pin(self.hello(arguments)).await.unwrap_or_else(|refusal| refusal),
            _ if !self.is_admitted() => {
                // Probes send `PING`. Another word may be a password that was typed without `AUTH`.
                if name != "ping" {
                    Audit::of(audit::Kind::Refusal, &self.client.member)
                        .operation("command")
                        .end(audit::Outcome::Denied);
                }
                Value::error("NOAUTH Authentication required.")
            }
            _ if outage.is_some() => return Ok(outage.map(Answer::Reply)),
            ("subscribe", _) => return Ok(self.subscribe(Kind::Channel, arguments).await?.map(Answer::Reply)),
            ("psubscribe", _) => return Ok(self.subscribe(Kind::Pattern, arguments).await?.map(Answer::Reply)),
            ("unsubscribe", _) => return Ok(self.unsubscribe(Kind::Channel, arguments).await?.map(Answer::Reply)),
            ("punsubscribe", _) => return Ok(self.unsubscribe(Kind::Pattern, arguments).await?.map(Answer::Reply)),
            ("ping", _) => match arguments {
                [_, _, ..] => errors::wrong_arity("ping"),
                _ if is_restricted => Value::bulks([&b"pong"[..], arguments.first().map_or(&[][..], |text| text)]),
                [text] => Value::Bulk(text.clone()),
                [] => Value::simple("PONG"),
            },
            _ if is_restricted => Value::Error(format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )),
            ("echo", _) => Value::Bulk(arguments[0].clone()),
            ("client", _) => self.client_command(&arguments[0], &arguments[1..]),
            ("command", _) => command_list::reply(self.service.commands(), S::keys, arguments),
            ("pubsub", _) if !S::ANSWERS_PUBSUB => self.server.pubsub_command(&arguments[0], &arguments[1..]),
            _ if S::blocks(&name) => return Box::pin(self.block(request)).await,
            _ => return self.execute(request).await,
        };
        Ok(Some(reply.into()))
    }

    /// Has the service answer. Earlier replies leave while it waits.
    async fn execute(&mut self, request: Request) -> Result<Option<Answer>, End> {
        let database = S::database(&self.session);
        let answer = {
            let mut answered = pin!(self.service.execute(&self.client, &mut self.session, request));
            match poll_once(answered.as_mut()).await {
                Some(answer) => answer,
                None => self.output.flush_during(answered, &self.client.member).await?,
            }
        };
        self.note_database(database);
        Ok(Some(answer))
    }

    fn note_database(&self, before: u8) {
        if S::database(&self.session) != before {
            self.update_list();
        }
    }

    /// The same for a command that may wait without end. The service learns that the client has left, and still ends its work.
    async fn block(&mut self, request: Request) -> Result<Option<Answer>, End> {
        // A client that does not read its replies takes nothing.
        self.output.flush().await?;
        let answer = {
            let mut answered = pin!(self.service.execute(&self.client, &mut self.session, request));
            tokio::select! {
                biased;
                error = self.output.framed.until_left() => {
                    self.client.departure.announce();
                    answered.await;
                    return Err(error.into());
                }
                answer = &mut answered => answer,
            }
        };
        Ok(Some(answer))
    }

    async fn deliver(&mut self, answer: Answer) -> Result<(), End> {
        match answer {
            Answer::Reply(reply) | Answer::Refused(reply) => {
                self.note_limit(&reply);
                self.put_messages().await?;
                self.put(reply).await
            }
            Answer::Reserved(reply, charge) => {
                self.note_limit(&reply);
                self.put_messages().await?;
                self.output.put_reserved(reply, self.client.version, charge).await
            }
            Answer::Close => Err(End::Finished),
        }
    }

    async fn reset(&mut self) -> Result<Value, End> {
        self.leave_all();
        self.put_messages().await?;
        // The library stays the same.
        (self.session, self.identity.is_authenticated, self.identity.name, self.client.version) = Default::default();
        self.update_list();
        Ok(Value::simple("RESET"))
    }

    pub(super) async fn put(&mut self, value: Value) -> Result<(), End> {
        self.output.put(value, self.client.version).await
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.identity.is_authenticated || !self.server.options.password.is_required()
    }

    /// The connection's line in the list of clients.
    pub(super) fn describe(&self) -> ClientInfo {
        let Identity { name, library, library_version, .. } = &self.identity;
        ClientInfo {
            id: self.client.id,
            address: self.client.address,
            name: name.clone(),
            library: format!("{library} {library_version}").trim_end().to_owned(),
            version: self.client.version,
            database: S::database(&self.session),
            channels: self.subscriber.count_of(Kind::Channel),
            patterns: self.subscriber.count_of(Kind::Pattern),
        }
    }

    pub(super) fn update_list(&self) {
        self.output.framed.connection.meter.set_details(self.describe());
    }
}
