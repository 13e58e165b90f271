//! The members' admin addresses for a protocol's command, found by `--admin`, `--config` or `--data`. Knows no command by name.

use std::sync::Arc;

use admin::client::Credentials;
use admin::client::{HttpError, get_json_slow, order};
use admin::source::Source;
use clap::{ArgMatches, FromArgMatches as _};
use frontend::{AdminClient, AdminError, BoxFuture, RunAdminCommand};
use serde_json::Value;

use crate::cluster::Cluster;
use crate::terminal;

/// Finds the members, and runs the command.
pub(crate) async fn run(command: &RunAdminCommand, arguments: &ArgMatches) -> anyhow::Result<String> {
    let cluster = Cluster::from_arg_matches(arguments)?;
    let mut sources = cluster.find().await?;
    let credentials = cluster.credentials()?;
    sources.sort_by_key(|source| (!source.is_named, source.data.is_none()));
    Ok(command(arguments, Arc::new(Members { sources, credentials })).await?)
}

struct Members {
    sources: Vec<Source>,
    credentials: Option<Credentials>,
}

impl Members {
    async fn ask(&self, member: &str, path: &str, json_body: Option<String>) -> anyhow::Result<Value> {
        let source = self.sources.iter().find(|source| source.name == member);
        let source = source.ok_or_else(|| anyhow::anyhow!("unknown member {member:?}"))?;
        let authentication = source.authentication(self.credentials.as_ref());
        match json_body {
            Some(body) => order(&source.admin, authentication, path, &serde_json::from_str::<Value>(&body)?).await,
            None => get_json_slow(&source.admin, authentication, path).await,
        }
    }
}

impl AdminClient for Members {
    fn members(&self) -> Vec<String> {
        self.sources.iter().map(|source| source.name.clone()).collect()
    }

    fn request<'a>(
        &'a self,
        member: &'a str,
        path: &'a str,
        json_body: Option<String>,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        let failed = |error: anyhow::Error| match error.downcast::<HttpError>() {
            Ok(HttpError { status, reason, .. }) => AdminError { status: Some(status.as_u16()), message: reason },
            Err(error) => AdminError { status: None, message: format!("{error:#}") },
        };
        Box::pin(async move { Ok(self.ask(member, path, json_body).await.map_err(failed)?.to_string()) })
    }

    fn progress(&self, line: &str) {
        terminal::print_note(&terminal::printable(line));
    }
}
