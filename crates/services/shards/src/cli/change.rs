//! Waiting for the effect of a written spec: first for the leader's verdict, and with `--wait` for the end of the moves.

use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use plumbing::duration::go_milliseconds;
use plumbing::human::printable;

use super::remote::Remote;
use super::text;
use crate::driver::unix_milliseconds;
use crate::group::ShardView;
use crate::keys::Key;
use crate::values::{Health, Shard, Status};

/// The pause between two reads of the status.
const POLL: Duration = Duration::from_millis(100);
/// The pause before a new connection.
const RECONNECT: Duration = Duration::from_secs(1);
/// The time for the leader's verdict, and for members that do not answer. It covers an election.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The flags of a command that can wait.
#[derive(clap::Args, Clone, Copy, Default)]
pub(super) struct Patience {
    /// Wait until the change is complete, and print the progress to standard error
    #[arg(long)]
    wait: bool,
    /// Stop waiting after this time, with exit code 1. The moves go on
    #[arg(long, value_name = "TIME", requires = "wait", value_parser = whole_seconds)]
    timeout: Option<u64>,
}

/// A time such as `2m`, or a number of seconds.
fn whole_seconds(text: &str) -> Result<u64, &'static str> {
    let of_time = || go_milliseconds(text).map(|milliseconds| milliseconds.div_ceil(1000));
    text.parse().ok().or_else(of_time).ok_or("use a time such as 90s or 2m")
}

/// The meaning of a new spec.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change {
    /// Sentences for the user.
    pub(super) notes: Vec<String>,
    pub(super) goal: Goal,
}

/// The end of `--wait`.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Goal {
    /// The group is green and settled.
    Green,
    /// This worker has no assignment.
    Empty(String),
    /// This shard has these replicas, all in sync, and the first is its primary.
    Pinned(String, Vec<String>),
}

/// The state of a goal at one look.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Look {
    Reached,
    /// A line of progress.
    UnderWay(String),
    /// The goal is not reached, and no step can start.
    Stuck,
}

impl Look {
    /// A group that lacks workers is settled too. They may be about to start, so this goal is never stuck.
    pub(super) fn at_green(group: &str, status: &Status) -> Look {
        if status.settled && status.health == Health::Green {
            Look::Reached
        } else {
            Look::UnderWay(text::headline(group, status))
        }
    }

    pub(super) fn at_drain(worker: &str, assignments: u64, status: &Status) -> Look {
        match assignments {
            0 => Look::Reached,
            _ if status.settled => Look::Stuck,
            _ => Look::UnderWay(format!("{worker} has {} left.", text::counted(assignments, "replica", "replicas"))),
        }
    }

    pub(super) fn at_pin(name: &str, shard: &Shard, pin: &[String], status: &Status) -> Look {
        let has_pin =
            |workers: &[String]| workers.len() == pin.len() && pin.iter().all(|worker| workers.contains(worker));
        if shard.primary.as_ref() == pin.first() && has_pin(&shard.replicas) && has_pin(&shard.in_sync) {
            Look::Reached
        } else if status.settled {
            Look::Stuck
        } else {
            Look::UnderWay(format!(
                "{name} is on {}. In sync: {}.",
                shard.replicas.join(", "),
                shard.in_sync.join(", ")
            ))
        }
    }
}

/// The status, and the state of the goal at the same revision.
async fn look(remote: &Remote<'_>, group: &str, goal: &Goal) -> anyhow::Result<(Status, Look, u64)> {
    let (mut status, revision) = remote.status(group).await?;
    // A worker that the leader has not considered yet may be the one that the change needs.
    status.settled = status.settled && !remote.has_new_worker(group, status.revision, revision).await?;
    let look = match goal {
        Goal::Green => Look::at_green(group, &status),
        Goal::Empty(worker) => Look::at_drain(worker, remote.assignments(group, worker, revision).await?, &status),
        Goal::Pinned(name, pin) => {
            let shard = remote.value(group, Key::Shard(name), revision).await?.unwrap_or_default();
            Look::at_pin(name, &shard, pin, &status)
        }
    };
    Ok((status, look, revision))
}

/// Waits for the leader's verdict on the spec of this revision, and then for the goal if the user asks for that.
#[allow(clippy::print_stderr, reason = "progress is for the user, and standard output has the result")]
pub(super) async fn follow(
    remote: &mut Remote<'_>,
    group: &str,
    spec_revision: u64,
    goal: &Goal,
    patience: Patience,
) -> anyhow::Result<Status> {
    let written = format!("The spec is written at revision {spec_revision}");
    let start = Instant::now();
    let mut last_sign = Instant::now();
    let mut last_line = String::new();
    loop {
        let mut pause = POLL;
        let line = match look(remote, group, goal).await {
            Ok((status, ..)) if status.spec_revision < spec_revision => {
                if last_sign.elapsed() > SILENCE_MAX {
                    bail!(
                        "the leader has not examined the spec within {SILENCE_MAX:?}: see `conclave status`. {written}"
                    );
                }
                None
            }
            Ok((Status { error: Some(error), spec_revision: examined, .. }, ..)) if examined == spec_revision => {
                bail!("the leader refuses the spec: {error}. {written}, and the last good one stays in force")
            }
            Ok((status, look, _)) if !patience.wait || look == Look::Reached => return Ok(status),
            Ok((_, Look::UnderWay(line), _)) => {
                last_sign = Instant::now();
                Some(line)
            }
            Ok((.., revision)) => return Err(obstacle(remote, group, goal, revision).await?),
            Err(error) if last_sign.elapsed() > SILENCE_MAX => bail!("{error:#}. {written}"),
            Err(error) => {
                pause = RECONNECT;
                // A failure leaves the old connection, and the next look reports that.
                let _ = remote.reconnect().await;
                Some(format!("{error:#}. Trying again."))
            }
        };

        if let Some(line) = line.filter(|line| *line != last_line) {
            eprintln!("{}", printable(&line));
            last_line = line;
        }

        if let Some(seconds) = patience.timeout.filter(|seconds| start.elapsed().as_secs() >= *seconds) {
            bail!("the change is not complete after {seconds} s (--timeout). {written}, and the moves go on");
        }
        tokio::time::sleep(pause).await;
    }
}

/// The error for a goal that is stuck, with the deciders' answer for its first shard.
async fn obstacle(remote: &Remote<'_>, name: &str, goal: &Goal, revision: u64) -> anyhow::Result<anyhow::Error> {
    let group = remote.load(name, revision).await?;
    let now = unix_milliseconds();
    let is_stuck = |shard: &ShardView| match goal {
        Goal::Green => shard.health != Health::Green,
        Goal::Empty(worker) => shard.value.replicas.contains(worker),
        Goal::Pinned(pinned, _) => shard.name == *pinned,
    };
    let reason = group.shards().find(is_stuck).and_then(|shard| {
        let summary = group.explain(&shard.name, now)?.summary;
        Some(format!(
            " {}: {} (see `conclave why placement/{name}/{}`).",
            shard.name,
            summary.trim_end_matches('.'),
            shard.name
        ))
    });
    Ok(anyhow!(
        "the change is not complete, and no step can start.{} It goes on by itself once one can",
        reason.unwrap_or_default()
    ))
}
