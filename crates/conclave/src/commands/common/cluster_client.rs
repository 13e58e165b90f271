//! The client by which imports and loads send data to a running cluster, through any member that answers.

use std::sync::atomic::{AtomicUsize, Ordering};

use admin::LoadReport;
use admin::client::{Credentials, HttpError, exchange, get_json_slow};
use admin::source::Source;
use anyhow::{Error, bail, ensure};
use frontend::BoxFuture;
use frontend::migration::live::load::DataUsage;
use frontend::migration::live::{NoAnswer, Target};
use hyper::StatusCode;
use hyper::body::Bytes;

use super::cluster::Cluster;
use crate::terminal;

/// The members that take the data.
pub(crate) struct ClusterClient {
    pub(crate) members: Vec<Source>,
    pub(crate) credentials: Option<Credentials>,
    /// Which of them answered last.
    place: AtomicUsize,
}

pub(crate) async fn connect_cluster(cluster: &Cluster) -> anyhow::Result<ClusterClient> {
    let client = ClusterClient::new(cluster.find_own_first().await?, cluster.credentials()?);
    client.check_role().await?;
    Ok(client)
}

impl ClusterClient {
    pub(crate) fn new(members: Vec<Source>, credentials: Option<Credentials>) -> ClusterClient {
        ClusterClient { members, credentials, place: AtomicUsize::new(0) }
    }

    /// Fails if each member refuses the caller. Its requests would otherwise be repeated for minutes, as during an election.
    async fn check_role(&self) -> anyhow::Result<()> {
        let mut refusal = Ok(());
        for member in &self.members {
            let authentication = member.authentication(self.credentials.as_ref());
            let answer = get_json_slow::<serde_json::Value>(&member.admin, authentication, "/accounts").await;
            let status = answer.as_ref().err().and_then(Error::downcast_ref::<HttpError>).map(|error| error.status);
            if !matches!(status, Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)) {
                return Ok(());
            }
            refusal = answer.map(drop);
        }
        refusal
    }
}

impl Target for ClusterClient {
    /// Asks one member after another until one answers.
    fn submit(&self, order: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        Box::pin(async move {
            let mut reasons = Vec::new();
            for _ in &self.members {
                let place = self.place.load(Ordering::Relaxed) % self.members.len();
                let member = &self.members[place];
                match exchange(
                    &member.admin,
                    member.authentication(self.credentials.as_ref()),
                    "/import",
                    order.clone(),
                )
                .await
                {
                    Ok(answer) => return Ok(answer),
                    Err(error) => reasons.push(format!("{error:#}")),
                }
                self.place.store(place + 1, Ordering::Relaxed);
            }
            Err(NoAnswer { reasons })
        })
    }

    fn print(&self, line: &str) {
        terminal::print_line(line);
    }
}

/// The name of the cluster and what it holds, from the first member that has a quorum.
pub(crate) async fn look(reached: &ClusterClient) -> anyhow::Result<(String, LoadReport)> {
    let mut failures = Vec::new();
    for member in &reached.members {
        let asked = async {
            let status = member.status().await?;
            ensure!(status.can_read, "{} has no quorum", member.name);
            Ok((status.ensemble, get_json_slow(&member.admin, None, "/load").await?))
        };
        match asked.await {
            Ok(found) => return Ok(found),
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    bail!("no member can take the load:\n{}", failures.join("\n"))
}

pub(crate) fn amount(holdings: &DataUsage) -> String {
    format!("{} rows ({} bytes)", holdings.rows, holdings.bytes)
}
