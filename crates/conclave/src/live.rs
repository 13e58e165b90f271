//! `conclave import follow` and `conclave import open`: data of another system come to the members while it still runs. A protocol reads
//! the other system; this brings what it read to any member. Knows no row.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Error, bail, ensure};
use clap::{ArgMatches, FromArgMatches as _};
use hyper::body::Bytes;
use node::Encryption;
use server::live::{self, Target};
use server::{FollowData, Work};

use crate::admin::ImportLine;
use crate::ask::{ask, exchange};
use crate::config::{self, Configuration};
use crate::protocols::FRONT_ENDS;
use crate::why::sources::{self, Source};
use crate::{late, screen};

// What the program adds to each command of `conclave import follow`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct Members {
    /// Admin address of a member of this cluster (repeatable). The other members are found through it
    #[arg(long, value_name = "HOST:PORT")]
    admin: Vec<String>,
    /// Configuration file of a member. Required with peers.tls_certificate, for the client certificate
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Folder of `conclave dev` [default: conclave-data, without --admin and --config]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

/// Opens the ports of a protocol.
#[derive(clap::Args)]
pub(crate) struct OpenArguments {
    /// The protocol, as in `conclave import follow`
    protocol: String,
    /// Open although the last changes may be missing, for instance because the source is lost. Revisions jump ahead by 1,000,000,000,
    /// so that clients read everything again
    #[arg(long)]
    new_history: bool,
    #[command(flatten)]
    members: Members,
}

/// Copies until both sides are equal, and returns a report.
pub(crate) fn follow(name: &str, follow: &FollowData, arguments: &ArgMatches) -> anyhow::Result<String> {
    let members = Members::from_arg_matches(arguments)?;
    crate::runtime()?.block_on(async {
        let (reached, sources) = reach(&members).await?;
        closed_everywhere(name, &sources).await?;
        follow(arguments, Arc::new(reached)).await.map_err(Error::msg)
    })
}

/// Has the members serve the clients of a protocol.
pub(crate) async fn open(arguments: &OpenArguments) -> anyhow::Result<()> {
    let name = &arguments.protocol;
    let front_end = FRONT_ENDS.iter().find(|front_end| front_end.name() == name);
    let front_end = front_end.with_context(|| format!("unknown protocol {name}"))?;
    let (reached, _) = reach(&arguments.members).await?;
    let has_copied_all = |position: &[u8]| front_end.has_copied_all(position);
    let opened = live::open(&reached, late::number(*front_end), arguments.new_history, has_copied_all);
    let revision = opened.await.map_err(Error::msg)?;
    screen::print_line(&format!(
        "{name} clients are served from revision {revision} on. Each member opens its port as soon as the address is free"
    ));
    Ok(())
}

/// Refuses to copy to members that would serve a part of the data.
async fn closed_everywhere(name: &str, sources: &[Source]) -> anyhow::Result<()> {
    let mut silent = Vec::new();
    let mut is_begun = false;
    for Source { name: member, admin, .. } in sources {
        let lines: Vec<ImportLine> = match ask(admin, "/import").await {
            Ok(lines) => lines,
            Err(error) => {
                silent.push(format!("{error:#}"));
                continue;
            }
        };
        let line = lines.into_iter().find(|line| line.protocol == name);
        let line = line.with_context(|| format!("{member} does not have the protocol {name}"))?;
        ensure!(
            line.awaits_import || line.stage == "open",
            "{member} serves {name} clients: set {name}.awaits_import = true on all members, and restart them"
        );
        is_begun |= line.stage != "none";
    }
    if !silent.is_empty() && !is_begun {
        bail!("start all members before the import begins: {}", silent.join("; "));
    }
    Ok(())
}

/// The members that take the data.
struct Reached {
    admin: Vec<String>,
    encryption: Option<Encryption>,
    /// Which of them answered last.
    place: AtomicUsize,
}

async fn reach(members: &Members) -> anyhow::Result<(Reached, Vec<Source>)> {
    let sources = sources::find(&members.admin, members.config.as_deref(), members.data.as_deref()).await?;
    let loaded = members.config.as_deref().map(config::load).transpose()?;
    let encryption = loaded.as_ref().map(|loaded| Configuration::encryption(&loaded.configuration));
    let encryption = encryption.transpose().context("peers.tls_*")?.flatten();
    let admin = sources.iter().map(|source| source.admin.clone()).collect();
    Ok((Reached { admin, encryption, place: AtomicUsize::new(0) }, sources))
}

impl Target for Reached {
    /// Asks one member after another until one answers.
    fn order(&self, order: Bytes) -> Work<'_, Result<Bytes, String>> {
        let certified = self.encryption.as_ref().map(|encryption| &*encryption.mutual);
        Box::pin(async move {
            let mut reasons = Vec::new();
            for _ in &self.admin {
                let place = self.place.load(Ordering::Relaxed) % self.admin.len();
                match exchange(&self.admin[place], certified, "/import", order.clone()).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => reasons.push(format!("{error:#}")),
                }
                self.place.store(place + 1, Ordering::Relaxed);
            }
            Err(reasons.join("; "))
        })
    }

    fn say(&self, line: &str) {
        screen::print_line(line);
    }
}
