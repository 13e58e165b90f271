//! Requests of `conclave data`. They go to one member while it answers. A request that is safe to repeat then goes to the next one.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use admin::Report;
use admin::client::{Credentials, HttpError, get_json_slow, order};
use admin::source::Source;
use anyhow::{Context as _, anyhow, bail, ensure};
use console::data::{Operation, PATH, Page, Request};
use frontend::CommandError;
use frontend::view::Binary;
use frontend::view::browser::restore::{Saved, SavedPage, settle};
use hyper::StatusCode;
use serde::de::DeserializeOwned;
use settings::translation::Address;
use tokio::runtime::Runtime;

use super::{Arguments, shown};
use crate::commands::common::runtime;
use crate::protocols::components;

/// The time for which a command waits for a member with a quorum, once it has had an answer.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// The same before its first answer. It covers an election.
const FIRST_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);
/// The exit code for an item that does not exist.
const NOT_FOUND: u8 = 3;

/// The member refuses a request, or the first item in it, for its size.
#[derive(Debug)]
pub(super) struct TooLarge(String);

impl fmt::Display for TooLarge {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

pub(super) fn not_found(message: String) -> anyhow::Error {
    CommandError::Exit { message, exit_code: NOT_FOUND }.into()
}

/// The protocol and the name in a path.
pub(super) fn split_path(path: &[u8]) -> anyhow::Result<(&'static str, &[u8])> {
    let mut parts = path.splitn(2, |byte| *byte == b'/');
    let typed = parts.next().unwrap_or_default();
    let names: Vec<&str> = components().iter().map(|component| component.name).collect();
    let protocol = names.iter().find(|name| name.as_bytes().eq_ignore_ascii_case(typed)).with_context(|| {
        format!("invalid path {}: start it with a protocol and a slash. They are {}", shown(path), names.join(", "))
    })?;
    Ok((protocol, parts.next().unwrap_or_default()))
}

/// The status of the first member that answers.
pub(super) fn first_report(arguments: &Arguments) -> anyhow::Result<Report> {
    runtime()?.block_on(async {
        let mut problems = Vec::new();
        for source in arguments.cluster.find_own_first().await? {
            match source.status().await {
                Ok(report) => return Ok(report),
                Err(error) => problems.push(format!("{error:#}")),
            }
        }
        bail!("no member can answer:\n{}", problems.join("\n"))
    })
}

/// The items of all pages of a source, and the number of leased ones. `read` gets the start of each page.
pub(super) fn saved_pages(
    mut read: impl FnMut(Binary) -> anyhow::Result<SavedPage>,
) -> anyhow::Result<(Vec<Saved>, u64)> {
    let mut items = Vec::new();
    let mut leased = 0;
    let mut start = Some(Binary::default());
    while let Some(from) = start {
        let page = read(from)?;
        items.extend(page.items);
        leased += page.leased;
        start = page.next;
    }
    Ok((settle(items), leased))
}

pub(super) struct Client {
    runtime: Runtime,
    sources: Vec<Source>,
    credentials: Option<Credentials>,
    /// The member that has answered the last request.
    current: Option<Source>,
    patience: Duration,
    /// All fields of each request but its operation.
    pub(super) request: Request,
}

impl Client {
    pub(super) fn new(arguments: &Arguments, protocol: &str, name: &[u8]) -> anyhow::Result<Client> {
        let request = Request {
            protocol: protocol.to_owned(),
            collection: arguments.collection.clone(),
            login: arguments.user.as_deref().map(login).transpose()?,
            is_stale: arguments.stale,
            name: name.into(),
            operation: Operation::Count,
        };

        let runtime = runtime()?;
        let mut sources = runtime.block_on(arguments.cluster.find_own_first())?;
        sources.sort_by_key(|source| !source.is_named);
        let credentials = arguments.cluster.credentials_or_authority()?;
        Ok(Client { runtime, sources, credentials, current: None, patience: FIRST_TIMEOUT, request })
    }

    pub(super) fn shown_path(&self) -> String {
        format!("{}/{}", self.request.protocol, shown(&self.request.name))
    }

    /// Hands each page of a list to `take`. `operation` gets the start of the page.
    pub(super) fn pages<T: DeserializeOwned>(
        &mut self,
        operation: impl Fn(Binary) -> Operation,
        mut take: impl FnMut(Vec<T>),
    ) -> anyhow::Result<()> {
        let mut start = Some(Binary::default());
        while let Some(from) = start {
            let page: Page<T> = self.ask(operation(from))?;
            take(page.rows);
            start = page.next;
        }
        Ok(())
    }

    pub(super) fn ask<T: DeserializeOwned>(&mut self, operation: Operation) -> anyhow::Result<T> {
        self.ask_about(self.request.name.clone(), operation)
    }

    /// The same for another name than the command's.
    pub(super) fn ask_about<T: DeserializeOwned>(&mut self, name: Binary, operation: Operation) -> anyhow::Result<T> {
        let request = Request { name, operation, ..self.request.clone() };
        let mut deadline = None;
        let mut outdated = Vec::new();
        loop {
            let problem = match self.current.take().map_or_else(|| self.runtime.block_on(self.choose(&outdated)), Ok) {
                Err(problem) if !outdated.is_empty() => return Err(problem),
                Err(problem) => problem,
                Ok(source) => {
                    self.check_encryption(&source)?;
                    let authentication = source.authentication(self.credentials.as_ref());
                    match self.runtime.block_on(order(&source.admin, authentication, PATH, &request)) {
                        Ok(reply) => {
                            self.current = Some(source);
                            self.patience = FAILOVER_TIMEOUT;
                            return Ok(reply);
                        }
                        Err(error) if is_unknown_request(&error) => {
                            outdated.push(source);
                            continue;
                        }
                        Err(error) => {
                            // The next choice tries this member last.
                            self.sources.sort_by_key(|other| *other == source);
                            passing_problem(error, &request, &source)?
                        }
                    }
                }
            };

            if Instant::now() >= *deadline.get_or_insert(Instant::now() + self.patience) {
                return Err(problem);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// The data folder of the member on this machine, if the command line names one.
    pub(super) fn data_folder(&self) -> Option<&Path> {
        self.sources.iter().find_map(|source| source.data.as_deref())
    }

    /// The bytes of the protocol's history, by the member that has answered last.
    pub(super) fn history_bytes(&self) -> Option<u64> {
        let report = self.runtime.block_on(self.current.as_ref()?.status()).ok()?;
        report.protocol_history_bytes.get(&self.request.protocol).copied()
    }

    /// The number and the bytes of the protocol's old versions, by the member that has answered last. `None`: it names none.
    pub(super) fn old_versions(&self) -> Option<(u64, u64)> {
        let source = self.current.as_ref()?;
        let path = format!("/view/{}", self.request.protocol);
        let asked = get_json_slow(&source.admin, source.authentication(self.credentials.as_ref()), &path);
        let view: serde_json::Value = self.runtime.block_on(asked).ok()?;
        let figure = |name: &str| view["figures"][name].as_u64();
        Some((figure("old_versions")?, figure("old_versions_bytes")?))
    }

    /// The first member that serves the protocol and has a quorum.
    async fn choose(&self, outdated: &[Source]) -> anyhow::Result<Source> {
        let name = &self.request.protocol;
        let base = components().into_iter().find(|one| one.name == name).map_or(name.as_str(), |one| one.base().name);
        let mut problems = Vec::new();
        for source in &self.sources {
            match source.status().await {
                Ok(_) if outdated.contains(source) => {
                    problems.push(format!(
                        "{} runs an older version without this command or option: upgrade it",
                        source.name
                    ));
                }
                Ok(report)
                    if report.members.iter().any(|one| one.name == report.name && !one.client.contains_key(base)) =>
                {
                    problems.push(format!("{} does not serve {base}", source.name));
                }
                Ok(report) if report.can_read || self.request.is_stale => return Ok(source.clone()),
                Ok(_) => problems.push(format!("{} has no quorum: --stale reads its own data", source.name)),
                Err(error) => problems.push(format!("{error:#}")),
            }
        }
        bail!("no member can answer:\n{}", problems.join("\n"))
    }

    /// The console takes no password in plain text from another machine, so none is sent.
    fn check_encryption(&self, source: &Source) -> anyhow::Result<()> {
        let has_tls = matches!(
            self.credentials,
            Some(Credentials::Member(_) | Credentials::Account(_, Some(_)) | Credentials::Anonymous(_))
        );
        let is_loopback = Address::read(&source.admin).is_some_and(|address| address.is_loopback());
        ensure!(
            self.request.login.is_none() || has_tls || is_loopback,
            "the password of --user was not sent, because the connection to {} has no TLS: name the members' CA with \
             --admin-ca FILE, or use a loopback address",
            source.admin
        );
        Ok(())
    }
}

fn login(user: &str) -> anyhow::Result<[String; 2]> {
    if let Some((name, password)) = user.split_once(':') {
        return Ok([name.to_owned(), password.to_owned()]);
    }
    let password = std::env::var("CONCLAVE_PASSWORD");
    Ok([
        user.to_owned(),
        password.ok().context("missing password: use --user NAME:PASSWORD, or set CONCLAVE_PASSWORD")?,
    ])
}

/// Older members tell this only by the words of their JSON library.
fn is_unknown_request(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(|HttpError { status, reason, .. }| {
        *status == StatusCode::BAD_REQUEST && reason.starts_with("invalid request: unknown variant")
    })
}

/// The problem of a request that may be sent again. Any other one is the command's error.
fn passing_problem(error: anyhow::Error, request: &Request, source: &Source) -> anyhow::Result<anyhow::Error> {
    let unknown = |error: anyhow::Error| {
        if request.operation.is_repeatable() {
            Ok(error)
        } else {
            Err(error.context("the change may or may not be applied"))
        }
    };
    let Some(HttpError { status, reason, .. }) = error.downcast_ref() else { return unknown(error) };
    let reason = crate::terminal::printable(reason);
    match *status {
        StatusCode::SERVICE_UNAVAILABLE => Ok(anyhow!("{}: {reason}", source.name)),
        StatusCode::GATEWAY_TIMEOUT => unknown(anyhow!("{}: {reason}", source.name)),
        StatusCode::UNAUTHORIZED if request.login.is_none() => {
            let other_way = match request.operation {
                Operation::BeginRestore
                | Operation::Saved { .. }
                | Operation::SavedSelection { .. }
                | Operation::Export { .. }
                | Operation::Deletions { .. }
                | Operation::Compare { .. }
                | Operation::Restore { .. } => {
                    "An operator with --credentials or a member's certificate needs none, unless the member runs an older version"
                }
                _ => "If its users have only certificates, first add one with a password",
            };
            bail!("{reason}. For a login to {}, add --user NAME:PASSWORD. {other_way}", request.protocol)
        }
        StatusCode::PAYLOAD_TOO_LARGE => bail!(TooLarge(reason)),
        StatusCode::NOT_FOUND if reason.is_empty() => {
            bail!("{} cannot serve `conclave data`: its console.mode is \"off\"", source.name)
        }
        StatusCode::NOT_FOUND => Err(not_found(reason)),
        _ => bail!(reason),
    }
}
