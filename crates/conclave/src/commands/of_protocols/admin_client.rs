//! The members' admin addresses for a protocol's command, found by `--admin`, `--config` or `--data`.

use std::sync::Arc;

use admin::client::{HttpError, get_json_slow, order};
use clap::{ArgMatches, FromArgMatches as _};
use frontend::migration::live::load;
use frontend::{AdminClient, AdminError, BoxFuture, CommandError, RunAdminCommand};
use serde_json::Value;

use crate::commands::common::cluster::Cluster;
use crate::commands::common::cluster_client::ClusterClient;
use crate::commands::common::cluster_client::look;
use crate::{protocols, terminal};

/// Finds the members, and runs the command.
pub(crate) async fn run(command: &RunAdminCommand, arguments: &ArgMatches) -> anyhow::Result<String> {
    let cluster = Cluster::from_arg_matches(arguments)?;
    let mut sources = cluster.find().await?;
    let credentials = cluster.credentials()?;
    sources.sort_by_key(|source| (!source.is_named, source.data.is_none()));
    Ok(command(arguments, Arc::new(Members(ClusterClient::new(sources, credentials)))).await?)
}

struct Members(ClusterClient);

impl Members {
    async fn ask(&self, member: &str, path: &str, json_body: Option<String>) -> anyhow::Result<Value> {
        let source = self.0.members.iter().find(|source| source.name == member);
        let source = source.ok_or_else(|| anyhow::anyhow!("unknown member {member:?}"))?;
        let authentication = source.authentication(self.0.credentials.as_ref());
        match json_body {
            Some(body) => order(&source.admin, authentication, path, &serde_json::from_str::<Value>(&body)?).await,
            None => get_json_slow(&source.admin, authentication, path).await,
        }
    }

    async fn load_nothing(&self, protocol: &str) -> anyhow::Result<()> {
        let protocol = protocols::dataset(protocol)?.protocol;
        let (_, report) = look(&self.0).await?;
        load::load_nothing(&self.0, &*protocol, report.request_bytes).await.map_err(anyhow::Error::msg)
    }
}

impl AdminClient for Members {
    fn members(&self) -> Vec<String> {
        self.0.members.iter().map(|source| source.name.clone()).collect()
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

    fn confirm(&self) -> Result<(), CommandError> {
        terminal::confirm().map_err(|error| CommandError::Remote(format!("{error:#}")))
    }

    fn delete_data<'a>(&'a self, protocol: &'a str) -> BoxFuture<'a, Result<(), CommandError>> {
        Box::pin(async {
            self.load_nothing(protocol).await.map_err(|error| CommandError::Remote(format!("{error:#}")))
        })
    }
}
