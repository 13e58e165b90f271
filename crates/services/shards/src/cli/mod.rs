//! `conclave placement`: applies a spec, shows a group and its plan, drains a worker, and moves or promotes a replica.
//!
//! It is an ordinary client of etcd, and writes only `spec`, except in `retry` and `evict`. So etcd's users and roles decide what it may do.
//!
//! | module | job |
//! |---|---|
//! | `edit` | the changes of a spec, as plain values |
//! | `remote` | the keys of a group at a member |
//! | `change` | writing a spec, and waiting for its effect |
//! | `evict` | ending the lease of a worker that hangs |
//! | `text` | the output for a terminal |

mod change;
mod edit;
mod evict;
mod remote;
#[cfg(test)]
mod tests;
mod text;

use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use etcd::Access;
use frontend::{BoxFuture, CommandError, CommandResult, ProtocolCommand};
use plumbing::human::printable;
use serde::Serialize;

use self::change::{Change, Goal, Patience};
use self::edit::Draft;
pub(crate) use self::edit::with_drain;
use self::remote::Remote;
use crate::driver::unix_milliseconds;
use crate::group::{Group, ShardView, WhatIf, WorkerView};
use crate::keys::{self, NAME_RULE};
use crate::spec::Spec;
use crate::survey::Survey;
use crate::values::{Status, Worker};

/// The largest file of a spec. etcd's own limit on a request is lower by default.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Place the shards of your application on its workers
#[derive(clap::Parser)]
#[command(name = "placement")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    access: Access,
}

#[derive(clap::Subcommand)]
enum Task {
    /// Create a group, or replace its spec
    Apply {
        #[command(flatten)]
        target: Target,
        /// The spec as JSON, or - for standard input
        file: PathBuf,
        /// Print the plan for this spec, and write nothing
        #[arg(long, conflicts_with = "wait")]
        dry_run: bool,
        /// Confirm that a spec without `replicas` drops the secondaries of a stateful group
        #[arg(long)]
        drop_replicas: bool,
        #[command(flatten)]
        patience: Patience,
    },
    /// Show all groups, or the workers and the unsettled shards of one
    Status {
        /// The group
        #[arg(value_parser = name)]
        group: Option<String>,
    },
    /// Print the moves that are still to come, or those after a change of the workers
    Plan {
        #[command(flatten)]
        target: Target,
        /// Assume a further worker
        #[arg(long, value_name = "WORKER[:ZONE]", value_delimiter = ',', value_parser = new_worker)]
        add: Vec<(String, Worker)>,
        /// Assume that a worker is gone
        #[arg(long, value_name = "WORKER", value_delimiter = ',', value_parser = name)]
        remove: Vec<String>,
    },
    /// Move all replicas off a worker, by adding it to `drain` in the spec
    Drain {
        #[command(flatten)]
        target: Target,
        /// The worker
        #[arg(value_parser = name)]
        worker: String,
        #[command(flatten)]
        patience: Patience,
    },
    /// Let a drained worker take replicas again
    Undrain {
        #[command(flatten)]
        target: Target,
        /// The worker
        #[arg(value_parser = name)]
        worker: String,
    },
    /// Move a replica, or the primary's role, and pin the shard there
    Move {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        shard: ShardName,
        /// The worker that has the replica
        #[arg(value_parser = name)]
        from: String,
        /// The worker that gets it. If it is a secondary and FROM the primary, they swap roles
        #[arg(value_parser = name)]
        to: String,
        #[command(flatten)]
        patience: Patience,
    },
    /// Let the balancer move a pinned shard again
    Unpin {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        shard: ShardName,
    },
    /// Make a replica that is not in sync the primary of a shard that has none
    Promote {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        shard: ShardName,
        /// The worker that has the replica
        #[arg(value_parser = name)]
        worker: String,
        /// Confirm that the writes which this replica lacks are lost
        #[arg(long)]
        accept_data_loss: bool,
    },
    /// Forget the failures of all replicas, and try them again
    Retry {
        #[command(flatten)]
        target: Target,
    },
    /// End the lease of a worker that hangs. Its shards fail over after the lease's TTL
    Evict {
        #[command(flatten)]
        target: Target,
        /// The worker
        #[arg(value_parser = name)]
        worker: String,
    },
}

#[derive(clap::Args)]
struct Target {
    /// The group
    #[arg(value_parser = name)]
    group: String,
}

#[derive(clap::Args)]
struct ShardName {
    /// The shard, such as orders-7
    #[arg(value_parser = shard_name)]
    shard: String,
}

fn name(text: &str) -> Result<String, &'static str> {
    Some(text.trim()).filter(|name| keys::is_name(name)).map(str::to_owned).ok_or(NAME_RULE)
}

fn shard_name(text: &str) -> Result<String, &'static str> {
    let name = Some(text.trim()).filter(|name| keys::split_shard(name).is_some());
    name.map(str::to_owned).ok_or("a shard is named SET-NUMBER, such as orders-7")
}

fn new_worker(text: &str) -> Result<(String, Worker), &'static str> {
    let (worker, zone) = text.split_once(':').unwrap_or((text, ""));
    Ok((name(worker)?, Worker { zone: zone.trim().to_owned(), ..Worker::default() }))
}

/// The command, for the program's list.
pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::new(run)
}

fn run(arguments: Arguments) -> BoxFuture<'static, CommandResult> {
    Box::pin(async move {
        let Arguments { task, json, access } = arguments;
        let command = Command { access: access.or_environment(), json };
        command.run(task).await.map_err(|error| CommandError::Remote(printable(&format!("{error:#}"))))
    })
}

/// A group in the JSON of `status`, and of each command that changes a spec.
#[derive(Serialize)]
struct GroupStatus {
    group: String,
    #[serde(flatten)]
    status: Status,
}

/// The JSON of `status GROUP`.
#[derive(Serialize)]
struct GroupReport<'a> {
    #[serde(flatten)]
    head: GroupStatus,
    workers: Vec<&'a WorkerView>,
    shards: Vec<ShardView>,
}

/// The flags that all tasks share.
struct Command {
    access: Access,
    json: bool,
}

impl Command {
    async fn run(&self, task: Task) -> anyhow::Result<String> {
        let unhurried = Patience::default();
        match task {
            Task::Apply { target, file, dry_run, drop_replicas, patience } => {
                self.apply(&target.group, &file, dry_run, drop_replicas, patience).await
            }
            Task::Status { group: None } => {
                let groups = Remote::reach(&self.access).await?.groups().await?;
                self.print(&serde_json::json!({ "groups": groups }), || text::groups(&groups))
            }
            Task::Status { group: Some(group) } => self.status(&group).await,
            Task::Plan { target, add, remove } => {
                let group = Remote::reach(&self.access).await?.existing(&target.group).await?.0;
                self.plan(&group, &WhatIf { spec: None, add, remove })
            }
            Task::Drain { target, worker, patience } => {
                self.edit(&target.group, patience, |draft, survey| edit::drain(draft, survey, &worker)).await
            }
            Task::Undrain { target, worker } => {
                self.edit(&target.group, unhurried, |draft, _| Ok(edit::undrain(draft, &worker))).await
            }
            Task::Move { target, shard: ShardName { shard }, from, to, patience } => {
                self.edit(&target.group, patience, |draft, survey| edit::pin(draft, survey, &shard, &from, &to)).await
            }
            Task::Unpin { target, shard: ShardName { shard } } => {
                self.edit(&target.group, unhurried, |draft, _| Ok(edit::unpin(draft, &shard))).await
            }
            Task::Promote { target, shard: ShardName { shard }, worker, accept_data_loss } => {
                let promote = |draft: &mut Draft, survey: &Survey<'_>| {
                    edit::promote(draft, survey, &shard, &worker, accept_data_loss)
                };
                self.edit(&target.group, unhurried, promote).await
            }
            Task::Retry { target: Target { group } } => {
                let mut remote = Remote::reach(&self.access).await?;
                let failed = remote.existing(&group).await?.0.counts().failed_replicas;
                remote.retry(&group).await?;
                let text =
                    || format!("{group} tries {} again.\n", text::counted(failed, "failed replica", "failed replicas"));
                self.print(&serde_json::json!({ "group": group, "failed_replicas": failed }), text)
            }
            Task::Evict { target: Target { group }, worker } => {
                let seconds = evict::evict(&mut Remote::reach(&self.access).await?, &group, &worker).await?;
                let text = || {
                    format!("{worker} is evicted. Its key ends within {seconds} s, and then its shards fail over.\n")
                };
                self.print(&serde_json::json!({ "group": group, "worker": worker, "ttl_seconds": seconds }), text)
            }
        }
    }

    fn print(&self, value: &impl Serialize, text: impl FnOnce() -> String) -> anyhow::Result<String> {
        Ok(if self.json { serde_json::to_string_pretty(value)? + "\n" } else { text() })
    }

    async fn status(&self, name: &str) -> anyhow::Result<String> {
        let group = Remote::reach(&self.access).await?.existing(name).await?.0;
        let survey = Survey::of(&group, unix_milliseconds());
        let head = GroupStatus { group: name.to_owned(), status: group.status().cloned().unwrap_or_default() };
        let shards = if self.json { group.shards().collect() } else { Vec::new() };
        let report = GroupReport { head, workers: survey.workers.values().collect(), shards };
        self.print(&report, || text::status(&report.head, &survey))
    }

    fn plan(&self, group: &Group, what_if: &WhatIf) -> anyhow::Result<String> {
        let plan = group.dry_run(what_if, unix_milliseconds()).map_err(|error| anyhow!(error))?;
        self.print(&plan, || text::plan(&plan))
    }

    async fn apply(
        &self,
        name: &str,
        file: &Path,
        is_dry_run: bool,
        drops_replicas: bool,
        patience: Patience,
    ) -> anyhow::Result<String> {
        let value = read_file(file).with_context(|| format!("cannot read {}", file.display()))?;
        let refused = |error| anyhow!("invalid spec {}: {error}. Nothing was written", file.display());
        let spec = Spec::parse(&value).map_err(refused)?;

        let remote = Remote::reach(&self.access).await?;
        let stored = remote.specs(name).await?;
        let accepted = stored.accepted.as_deref().and_then(|accepted| Spec::parse(accepted).ok());
        accepted.iter().try_for_each(|accepted| spec.check_change(accepted)).map_err(refused)?;
        let has_consent = drops_replicas || is_dry_run || edit::names_replicas(&value);
        let dropped = accepted.as_ref().map(|accepted| edit::dropped_copies(accepted, &spec, has_consent));
        let dropped = dropped.transpose().map_err(|error| anyhow!("{error}. Nothing was written"))?.flatten();

        if is_dry_run {
            let group = remote.load(name, stored.revision).await?;
            let note = match dropped {
                Some(note) if !self.json => note + "\n",
                _ => String::new(),
            };
            return Ok(note + self.plan(&group, &WhatIf { spec: Some(spec), ..WhatIf::default() })?.as_str());
        }

        let mut notes = accepted.map(|accepted| edit::ended_orders(&accepted, &spec)).unwrap_or_default();
        notes.extend(dropped);
        let change = Change { notes, goal: Goal::Green };
        self.write(remote, name, &stored, value, &change, patience).await
    }

    /// Changes the present spec. The write fails if another client has changed the spec since it was read.
    async fn edit(
        &self,
        name: &str,
        patience: Patience,
        edit: impl FnOnce(&mut Draft, &Survey<'_>) -> anyhow::Result<Change>,
    ) -> anyhow::Result<String> {
        let remote = Remote::reach(&self.access).await?;
        let (group, stored) = remote.existing(name).await?;
        let mut draft = Draft::of(stored.newest(), &group)?;
        let change = edit(&mut draft, &Survey::of(&group, unix_milliseconds()));
        let (change, value) = change
            .and_then(|change| Ok((change, draft.finish()?)))
            .map_err(|error| anyhow!("{error:#}. Nothing was written"))?;
        self.write(remote, name, &stored, value, &change, patience).await
    }

    async fn write(
        &self,
        mut remote: Remote<'_>,
        name: &str,
        stored: &remote::Specs,
        value: Vec<u8>,
        change: &Change,
        patience: Patience,
    ) -> anyhow::Result<String> {
        let revision = remote.write_spec(name, stored, value).await?;
        let status = change::follow(&mut remote, name, revision, &change.goal, patience).await?;
        let head = GroupStatus { group: name.to_owned(), status };
        self.print(&head, || text::change(&head, revision == stored.spec_revision, &change.notes))
    }
}

fn read_file(file: &Path) -> anyhow::Result<Vec<u8>> {
    let source: Box<dyn std::io::Read> =
        if file == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(file)?) };
    let mut bytes = Vec::new();
    source.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= FILE_BYTES_MAX, "it is larger than {FILE_BYTES_MAX} bytes");
    Ok(settings::text::decode(&bytes).map_err(|error| anyhow!(error))?.into_bytes())
}
