//! `conclave import follow` and `conclave import open`: data of another system come to the members while it still runs. A protocol reads
//! the other system; this brings what it read to any member. Knows no row.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use admin::ImportLine;
use admin::client::Credentials;
use admin::client::{HttpError, exchange, get_json, get_json_slow};
use admin::source::Source;
use anyhow::{Context as _, Error, bail, ensure};
use clap::{ArgMatches, FromArgMatches as _};
use frontend::migration::live::{self, Batch, ImportWriter, NoAnswer, Stage, Target, load};
use frontend::migration::survey::fewer_members;
use frontend::{BoxFuture, FollowData, FrontEnd};
use hyper::StatusCode;
use hyper::body::Bytes;

use crate::cluster::Cluster;
use crate::snapshot::load::{amount, look};
use crate::{deferred_start, protocols, terminal};

// What the program adds to each command of `conclave import follow`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct Members {
    #[command(flatten)]
    cluster: Cluster,
    /// Begin although the admin addresses of other members are closed (listen.admin). They must have awaits_import = true
    #[arg(long)]
    skip_unreachable: bool,
    /// Begin although the cluster has fewer members than the old one has servers
    #[arg(long)]
    fewer_members: bool,
    #[command(flatten)]
    replacing: Replacing,
}

#[derive(clap::Args)]
struct Replacing {
    /// Delete the cluster's data of this protocol, such as those of a rehearsal, and begin anew
    #[arg(long)]
    replace: bool,
    /// Do not ask before --replace deletes data
    #[arg(long, requires = "replace")]
    yes: bool,
}

/// Opens the ports of a protocol.
#[derive(clap::Args)]
pub(crate) struct OpenArguments {
    /// The protocol, as in `conclave import follow`
    protocol: String,
    /// Open although the last changes may be missing, for instance because the source is lost. Revisions jump ahead,
    /// so that clients read everything again
    #[arg(long)]
    new_history: bool,
    #[command(flatten)]
    cluster: Cluster,
}

/// Copies until both sides are equal, and returns a report.
pub(crate) fn follow(name: &str, follow: &FollowData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let members = Members::from_arg_matches(arguments)?;
    crate::runtime()?.block_on(async {
        let reached = connect_cluster(&members.cluster).await?;
        closed_everywhere(name, &reached.members, &members).await?;
        let destination = Destination { cluster: reached, protocol: name.to_owned(), flags: members };
        Ok(follow(arguments, Arc::new(destination)).await.map_err(protocols::with_login_hint)?)
    })
}

/// The cluster of `conclave import follow`, with the operator's flags.
struct Destination {
    cluster: ClusterClient,
    protocol: String,
    flags: Members,
}

impl Target for Destination {
    fn submit(&self, order: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>> {
        self.cluster.submit(order)
    }

    fn print(&self, line: &str) {
        self.cluster.print(line);
    }

    fn check_server_count(&self, old_servers: usize) -> Result<(), String> {
        fewer_members(self.cluster.members.len(), old_servers).filter(|_| !self.flags.fewer_members).map_or(Ok(()), Err)
    }

    fn replaces_data(&self) -> bool {
        self.flags.replacing.replace
    }

    fn delete_data(&self) -> BoxFuture<'_, Result<(), String>> {
        let deleted = delete_earlier_data(&self.protocol, &self.cluster, self.flags.replacing.yes);
        Box::pin(async { deleted.await.map_err(|error| format!("{error:#}")) })
    }
}

/// Shows the data that the cluster has of a protocol, asks, and deletes them.
async fn delete_earlier_data(name: &str, reached: &ClusterClient, is_confirmed: bool) -> anyhow::Result<()> {
    let protocol = deferred_start::protocol_id(protocols::named(name)?);
    let import = live::fetch_status(reached, protocol).await.map_err(Error::msg)?;
    let (cluster, report) = look(reached).await?;
    let present =
        report.protocols.get(name).with_context(|| format!("the members do not have {name}: upgrade them"))?;
    if import.is_none() && present.rows == 0 {
        return Ok(());
    }

    terminal::print_line(&format!("delete: {} of {name} in the cluster {cluster}", amount(present)));
    if import.is_some_and(|import| import.stage == Stage::Open) {
        terminal::print_line(&format!(
            "warning: the members serve {name} clients. Their writes since the last import are lost, and their port closes"
        ));
    }
    if !is_confirmed {
        terminal::confirm(false)?;
    }
    load::reset(reached, protocol).await.map_err(Error::msg)
}

/// Has the members serve the clients of a protocol.
pub(crate) async fn open(arguments: &OpenArguments) -> anyhow::Result<()> {
    let name = &arguments.protocol;
    let front_end = protocols::named(name)?;
    let reached = Arc::new(connect_cluster(&arguments.cluster).await?);
    let checked = if arguments.new_history {
        Some("warning: --new-history: the last writes that the source acknowledged may be missing".to_owned())
    } else {
        check_source(front_end, &reached).await?
    };
    let has_copied_all = |position: &[u8]| (front_end.import.has_copied_all)(position);
    let opened = live::open(&*reached, deferred_start::protocol_id(front_end), arguments.new_history, has_copied_all);
    let revision = opened.await.map_err(Error::msg)?;
    terminal::print_line(&format!(
        "{name} clients are served from revision {revision} on. Each member opens its port as soon as the address is free"
    ));
    if let Some(line) = checked {
        terminal::print_line(&line);
    }
    Ok(())
}

/// Refuses a finished import whose source went on. Otherwise returns a line that says how far its data reach.
async fn check_source(front_end: &FrontEnd, reached: &Arc<ClusterClient>) -> anyhow::Result<Option<String>> {
    let protocol = deferred_start::protocol_id(front_end);
    let standing = live::fetch_status(&**reached, protocol).await.map_err(Error::msg)?;
    let Some(finished) = standing.filter(|standing| standing.stage == Stage::Equal) else { return Ok(None) };
    let why = match (front_end.import.check_source)(&finished).await {
        Ok(line) => return Ok(Some(line)),
        Err(why) => {
            format!("{why}. Nothing was opened: run `conclave import follow {} --finish` again", front_end.name)
        }
    };
    // The members note it, because a source that is stopped later cannot tell it again.
    let noted = async {
        let mut import_writer = ImportWriter::begin(reached.clone(), protocol).await?;
        if import_writer.status() == Some(&finished) {
            import_writer.write(&Batch::new(protocol), finished.revision, &finished.position, false).await?;
        }
        Ok::<(), String>(())
    };
    noted.await.map_err(Error::msg).with_context(|| why.clone())?;
    bail!(why)
}

/// Refuses to copy to members that would serve a part of the data.
async fn closed_everywhere(name: &str, sources: &[Source], flags: &Members) -> anyhow::Result<()> {
    let mut silent = Vec::new();
    let mut is_begun = false;
    for Source { name: member, admin, .. } in sources {
        let lines: Vec<ImportLine> = match get_json(admin, "/import").await {
            Ok(lines) => lines,
            Err(error) => {
                silent.push(format!("{error:#}"));
                continue;
            }
        };

        let line = lines.into_iter().find(|line| line.protocol == name);
        let line = line.with_context(|| format!("{member} does not have the protocol {name}"))?;
        ensure!(
            line.awaits_import || (line.stage == "open" && !flags.replacing.replace),
            "{member} serves {name} clients: set {name}.awaits_import = true on all members, and restart them"
        );
        is_begun |= line.stage != "none" && !flags.replacing.replace;
    }

    if silent.len() == sources.len() {
        bail!("no member reachable:\n{}", silent.join("\n"));
    }
    if !silent.is_empty() && !is_begun && !flags.skip_unreachable {
        bail!(
            "cannot check {name}.awaits_import on all members:\n{}\nStart all members before the import begins. If they run, open \
             their listen.admin, or check the key yourself and add --skip-unreachable",
            silent.join("\n")
        );
    }
    Ok(())
}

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

#[cfg(test)]
mod tests {
    use frontend::CommandError;

    use super::*;

    #[test]
    fn only_a_missing_login_gets_the_hint_about_the_user() {
        let shown = |text: &str| protocols::with_login_hint(CommandError::Remote(text.to_owned())).to_string();
        assert!(shown("etcdserver: user name is empty").ends_with("add --user root:PASSWORD"));
        assert!(shown("etcdserver: permission denied").ends_with("--user root:PASSWORD"));
        assert_eq!(shown("connection refused"), "connection refused");
    }
}
