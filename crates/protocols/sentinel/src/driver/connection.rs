//! One connection to a server: pipelines of requests, the login, and renamed commands. Has no timeout and no retry.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use resp::{ReplyReader, Value, printable, write_command};
use tls::MaybeTls;
use tokio::io::AsyncWriteExt as _;

use super::{encryption, parse};
use crate::controller::{Command, Info};
use crate::tables::SetOptions;

/// The name of the connections in a server's `CLIENT LIST`.
const CLIENT_NAME: &str = "conclave-sentinel";

/// The reason why a server gives no answer. [`crate::controller::Reply`] describes the variants.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LinkError {
    #[error("{0}")]
    Denied(String),
    #[error("connection refused")]
    Refused,
    #[error("{0}")]
    Unresolved(node::LookupError),
    #[error("{0}")]
    Failed(String),
}

impl From<io::Error> for LinkError {
    fn from(error: io::Error) -> LinkError {
        if tls::is_refusal(&error) {
            LinkError::Denied(format!("TLS fails: {}", encryption::describe(&error)))
        } else {
            LinkError::Failed(error.to_string())
        }
    }
}

/// A port with TLS closes at the first request in plain text. So does a proxy of a dead server, so it remains a failure.
fn suggest_tls(error: LinkError) -> LinkError {
    match error {
        LinkError::Failed(cause) => {
            LinkError::Failed(format!("{cause}. If the server has TLS, set sentinel.server_tls_authorities"))
        }
        other => other,
    }
}

/// The options of a set that its connections need. It holds secrets, so it has no `Debug`.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Access {
    user: String,
    password: String,
    renamed_commands: BTreeMap<String, String>,
}

impl Access {
    pub(super) fn of(options: &SetOptions) -> Access {
        let user = options.auth_user.clone();
        let password = options.auth_pass.clone();
        Access { user, password, renamed_commands: options.renamed_commands.clone() }
    }

    /// The text of a server's error, without the secrets that the server repeats in it.
    pub(super) fn shown(&self, error: &str) -> String {
        // The server cuts long arguments, so a search for the whole secret could miss them.
        let text = if error.starts_with("ERR unknown command") { "ERR unknown command" } else { error };
        let secrets = self.renamed_commands.values().chain([&self.password]).filter(|secret| !secret.is_empty());
        printable(secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "***")).as_bytes())
    }
}

/// Requests that leave in one write.
pub(super) struct Pipeline<'a> {
    access: &'a Access,
    bytes: Vec<u8>,
    requests: usize,
}

impl Pipeline<'_> {
    pub(super) fn new(access: &Access) -> Pipeline<'_> {
        Pipeline { access, bytes: Vec::new(), requests: 0 }
    }

    /// Adds a request, whose first word is in upper case.
    pub(super) fn push<T: AsRef<str>>(&mut self, words: &[T]) {
        let mut words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        if let Some(renamed) = self.access.renamed_commands.get(words[0]) {
            words[0] = renamed;
        }
        write_command(&words, &mut self.bytes);
        self.requests += 1;
    }
}

/// DNS has not confirmed the IP address of a connection. Another pod may have it by now, so only this process counts as the server.
pub(super) struct Unconfirmed {
    pub(super) run_id: String,
    pub(super) error: node::LookupError,
}

impl Unconfirmed {
    /// A stranger's refusal must not pass for a sign that the server runs.
    pub(super) fn discount(&self, error: LinkError) -> LinkError {
        if matches!(error, LinkError::Denied(_)) { LinkError::Unresolved(self.error.clone()) } else { error }
    }
}

/// An open connection. After any error it must be dropped.
pub(super) struct Connection {
    pub(super) number: u64,
    stream: MaybeTls,
    replies: ReplyReader,
    /// The error of `AUTH`. It matters only if the server then refuses a command: a server without a password refuses `AUTH` too.
    login_error: Option<String>,
    /// The request of a poll. The first one asks for all sections, and its reply shows whether the server takes a list of them.
    poll: &'static [&'static str],
    /// See [`Info::ip`].
    ip: Option<IpAddr>,
    unconfirmed: Option<Unconfirmed>,
    /// The reason why the server's name did not resolve for this connection, until it resolves again.
    pub(super) lookup_error: Option<String>,
}

impl Connection {
    pub(super) fn new(
        number: u64,
        stream: MaybeTls,
        reply_bytes: usize,
        ip: Option<IpAddr>,
        unconfirmed: Option<Unconfirmed>,
    ) -> Connection {
        Connection {
            number,
            stream,
            replies: ReplyReader::new(reply_bytes),
            login_error: None,
            poll: &["INFO"],
            ip,
            lookup_error: unconfirmed.as_ref().map(|unconfirmed| unconfirmed.error.to_string()),
            unconfirmed,
        }
    }

    /// Makes the connection ready for requests. Without DNS, that includes a check of the server's run ID.
    pub(super) async fn log_in(&mut self, access: &Access) -> Result<(), LinkError> {
        let Some(unconfirmed) = self.unconfirmed.take() else { return self.greet(access).await };
        self.greet(access).await.map_err(|error| unconfirmed.discount(error))?;
        let info = self.info(access).await.map_err(|error| unconfirmed.discount(error))?;
        if info.run_id == unconfirmed.run_id { Ok(()) } else { Err(LinkError::Unresolved(unconfirmed.error)) }
    }

    /// Sends the password if the set has one, and names the connection.
    async fn greet(&mut self, access: &Access) -> Result<(), LinkError> {
        let mut pipeline = Pipeline::new(access);
        match (access.user.as_str(), access.password.as_str()) {
            ("", "") => {}
            ("", password) => pipeline.push(&["AUTH", password]),
            (user, password) => pipeline.push(&["AUTH", user, password]),
        }
        let has_login = pipeline.requests > 0;
        pipeline.push(&["CLIENT", "SETNAME", CLIENT_NAME]);
        let replies = if matches!(self.stream, MaybeTls::Encrypted(_)) {
            self.exchange(&pipeline).await?
        } else if has_login || access.renamed_commands.contains_key("CLIENT") {
            // Invariant: no secret leaves before a reply shows that the port has no TLS. An error such as `NOAUTH` shows that too.
            let no_secrets = Access::default();
            let mut ping = Pipeline::new(&no_secrets);
            ping.push(&["PING"]);
            self.exchange(&ping).await.map_err(suggest_tls)?;
            self.exchange(&pipeline).await?
        } else {
            self.exchange(&pipeline).await.map_err(suggest_tls)?
        };
        self.login_error = match replies[0].as_error() {
            Some(error) if has_login => Some(access.shown(error)),
            _ => None,
        };
        Ok(())
    }

    /// Sends `INFO`.
    pub(super) async fn info(&mut self, access: &Access) -> Result<Info, LinkError> {
        let mut pipeline = Pipeline::new(access);
        pipeline.push(self.poll);
        let replies = self.exchange(&pipeline).await?;
        if self.poll != parse::SHORT_INFO && replies[0].as_str().is_some_and(parse::takes_sections) {
            self.poll = parse::SHORT_INFO;
        }
        self.examine(&replies[0], access).await
    }

    /// Reads `INFO`. After an error of the disk, only `PING` tells whether the server's settings make it refuse writes.
    async fn examine(&mut self, reply: &Value, access: &Access) -> Result<Info, LinkError> {
        let mut info = Info { ip: self.ip, lookup_error: self.lookup_error.clone(), ..self.read_info(reply, access)? };
        if parse::has_disk_error(&String::from_utf8_lossy(reply.as_bytes().unwrap_or_default())) {
            let mut pipeline = Pipeline::new(access);
            pipeline.push(&["PING"]);
            let replies = self.exchange(&pipeline).await?;
            let error = replies[0].as_error().filter(|error| error.starts_with("MISCONF"));
            info.write_error = error.map(|error| access.shown(error));
        }
        Ok(info)
    }

    /// Sends a command, then `INFO`. The second result is the error of the command.
    pub(super) async fn run(
        &mut self,
        command: &Command,
        access: &Access,
    ) -> Result<(Info, Option<String>), LinkError> {
        let (mut info, mut errors) = self.attempt(command, access, true).await?;
        // At `maxmemory`, Redis 7.0 queues no command at all. It checks the rights first, so no request can fail alone for lack of them.
        if matches!(&errors[..], [queued @ .., _] if !queued.is_empty() && queued.iter().all(|error| error.starts_with("OOM ")))
        {
            (info, errors) = self.attempt(command, access, false).await?;
        }
        Ok((info, errors.into_iter().next()))
    }

    /// The reply to `INFO`, and the errors that count.
    async fn attempt(
        &mut self,
        command: &Command,
        access: &Access,
        is_atomic: bool,
    ) -> Result<(Info, Vec<String>), LinkError> {
        let mut requests = command.transaction();
        if is_atomic {
            requests.insert(0, vec!["MULTI".to_owned()]);
            requests.push(vec!["EXEC".to_owned()]);
        }

        let mut pipeline = Pipeline::new(access);
        let afterwards = command.afterwards();
        requests.iter().chain(&afterwards).for_each(|words| pipeline.push(words));
        pipeline.push(&["INFO"]);

        let mut replies = self.exchange(&pipeline).await?;
        let mut info = self.examine(&replies.pop().expect("each request has a reply"), access).await?;
        let rewrite =
            afterwards.iter().zip(&replies[requests.len()..]).find(|(words, _)| **words == ["CONFIG", "REWRITE"]);
        info.rewrite = rewrite.map(|(_, reply)| reply.as_error().map_or(Ok(()), |error| Err(access.shown(error))));

        let counted = &replies[..requests.len()];
        let results = counted.last().and_then(Value::as_array).unwrap_or_default();
        let errors = counted.iter().chain(results).filter_map(Value::as_error).map(|error| access.shown(error));
        Ok((info, errors.collect()))
    }

    /// Writes the requests without reading a reply.
    pub(super) async fn send(&mut self, pipeline: &Pipeline<'_>) -> io::Result<()> {
        self.stream.write_all(&pipeline.bytes).await?;
        self.stream.flush().await
    }

    /// The next reply or message. Cancel safe.
    pub(super) async fn receive(&mut self) -> io::Result<Value> {
        self.replies.read(&mut self.stream).await
    }

    /// One reply for each request.
    async fn exchange(&mut self, pipeline: &Pipeline<'_>) -> Result<Vec<Value>, LinkError> {
        self.send(pipeline).await?;
        let mut replies = Vec::with_capacity(pipeline.requests);
        while replies.len() < pipeline.requests {
            let reply = self.receive().await?;
            // The server closes the connection behind these errors, and the close would hide them.
            let is_final = |error: &&str| error.starts_with("ERR max number of clients") || error.starts_with("DENIED");
            if let Some(error) = reply.as_error().filter(is_final) {
                return Err(LinkError::Denied(pipeline.access.shown(error)));
            }
            replies.push(reply);
        }
        Ok(replies)
    }

    fn read_info(&self, reply: &Value, access: &Access) -> Result<Info, LinkError> {
        let Some(error) = reply.as_error() else {
            let text = String::from_utf8_lossy(reply.as_bytes().unwrap_or_default());
            return parse::info(&text).map_err(|field| LinkError::Failed(format!("INFO has no valid field {field}")));
        };
        let shown = access.shown(error);
        Err(match (error.split(' ').next(), &self.login_error) {
            (Some("BUSY"), _) => LinkError::Failed(shown),
            (_, Some(login)) => LinkError::Denied(format!("AUTH fails ({login}): check auth-user and auth-pass")),
            (Some("NOAUTH"), None) => LinkError::Denied(format!("INFO fails ({shown}): set auth-pass")),
            (_, None) => LinkError::Denied(format!("INFO fails: {shown}")),
        })
    }
}
