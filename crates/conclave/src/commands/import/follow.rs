//! `conclave import follow`: copies the data of another system to the members while it still runs. A protocol reads that system,
//! and this command brings the data to any member.

use std::sync::Arc;

use admin::ImportLine;
use admin::client::get_json;
use admin::source::Source;
use anyhow::{Context as _, Error, bail, ensure};
use clap::{ArgMatches, FromArgMatches as _};
use frontend::migration::live::{self, NoAnswer, Stage, Target, load};
use frontend::migration::survey::fewer_members;
use frontend::{BoxFuture, FollowData};
use hyper::body::Bytes;

use crate::commands::common::cluster::Cluster;
use crate::commands::common::cluster_client::{ClusterClient, amount, connect_cluster, look};
use crate::commands::common::runtime;
use crate::{protocols, terminal};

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

/// Copies until both sides are equal, and returns a report.
pub(crate) fn run(name: &str, follow: &FollowData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let members = Members::from_arg_matches(arguments)?;
    runtime()?.block_on(async {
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
        if self.flags.fewer_members {
            return Ok(());
        }
        fewer_members(self.cluster.members.len(), old_servers).map_or(Ok(()), Err)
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
    let protocol = protocols::protocol_id(protocols::named(name)?);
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
        terminal::confirm()?;
    }
    load::reset(reached, protocol).await.map_err(Error::msg)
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
