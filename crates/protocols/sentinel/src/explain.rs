//! Answers to `conclave why sentinel/NAME`, from the state and the record of decisions. Shows no password, and changes nothing.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::State;

use crate::controller::{Failover, Mode, Phase, Reason, Server, Topology};
use crate::driver::SetObservations;
use crate::prepare::check_name;
use crate::tables::{self, DECISIONS};
use crate::view::promotable;

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] =
    &[SubjectForm { form: "NAME", meaning: "a Redis master with its replicas" }];

/// The most servers that get a sentence or a place in a list.
const LISTED_MAX: usize = 8;

/// Explains a replica set.
pub(crate) fn explain(state: &State, name: &str) -> Result<Explanation, UnknownSubject> {
    check_name(name.as_bytes()).map_err(|_| UnknownSubject::Invalid)?;
    let decisions = DECISIONS.about(state, name);
    let Some(set) = tables::replica_set(state, name.as_bytes()) else {
        if decisions.is_empty() {
            return Err(UnknownSubject::NotFound(format!("Sentinel set {name}")));
        }
        return Ok(Explanation::new(format!("Set {name} is removed."), decisions));
    };
    let topology = &set.topology;
    let condition = match &topology.master {
        Server { is_down: true, .. } => " It is down.",
        Server { run_id, .. } if run_id.is_empty() => " It has not answered yet.",
        _ => "",
    };
    let summary =
        format!("Set {name} has the master {} in epoch {}.{condition}", topology.master.address, topology.epoch);
    let mut explanation = Explanation::new(summary, decisions);
    let present =
        [topology.failover.as_ref().map(failover), last_change(topology), mode(topology), Some(replicas(topology))];
    explanation.answer.splice(1..1, present.into_iter().flatten().chain(held(name, topology)));
    Ok(explanation)
}

fn cause(reason: Reason) -> &'static str {
    match reason {
        Reason::Planned => "a client sent SENTINEL FAILOVER",
        Reason::Refused => "the master's port refused connections",
        Reason::Silent => "the master did not answer",
        Reason::Restarted => "the master restarted",
        Reason::Demoted => "the master reported the role of a replica",
        Reason::Unwritable => "the master refused writes after an error of its disk",
    }
}

fn failover(failover: &Failover) -> String {
    let target = failover.target.as_ref().map_or_else(|| "a replica".to_owned(), ToString::to_string);
    let step = match failover.phase() {
        Phase::Pausing => "Writes wait until a replica has caught up".to_owned(),
        Phase::Demoting => format!("The master steps down for {target}"),
        Phase::Promoting => format!("The leader promotes {target}"),
        Phase::Reverting => "It is aborted, and the leader promotes the old master again".to_owned(),
    };
    format!("A failover is under way, because {}. {step}.", cause(failover.reason()))
}

/// The row keeps this cause after its record is evicted.
fn last_change(topology: &Topology) -> Option<String> {
    topology.last_reason.map(|_| format!("The last failover began because {}.", cause(topology.last_reason())))
}

/// The held servers with the commands that decide.
fn held(name: &str, topology: &Topology) -> Vec<String> {
    let keep = |Server { address, .. }: &Server| format!("SENTINEL KEEP {name} {} {}", address.host, address.port);
    let mut sentences = Vec::new();
    for (server, data) in topology.held().take(LISTED_MAX) {
        sentences.push(format!("{} is held, and refuses writes. When it was held, {data}.", server.address));
        sentences.push(format!("To make it the master and erase the data of the others, send {}.", keep(server)));
    }
    if !sentences.is_empty() {
        sentences.push(format!("To keep the master and erase the held data, send {}.", keep(&topology.master)));
    }
    sentences
}

fn mode(topology: &Topology) -> Option<String> {
    let sentence = match topology.mode() {
        Mode::Active => return None,
        Mode::Listening => "The set is new: the leader listens for Redis's Sentinels, and changes no server yet.",
        Mode::Following => {
            "Redis's Sentinels manage the set, and the leader changes no server. Stop them to end the move."
        }
    };
    Some(sentence.to_owned())
}

fn replicas(topology: &Topology) -> String {
    let describe = |replica: &Server| format!("{} ({})", replica.address, condition(replica));
    let first: Vec<String> = topology.replicas.iter().take(LISTED_MAX).map(describe).collect();
    let list = match topology.replicas.len() - first.len() {
        _ if first.is_empty() => "none".to_owned(),
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    };
    let warning = if promotable(topology).next().is_none() { " No replica can replace the master." } else { "" };
    format!("Replicas: {list}.{warning}")
}

/// The most urgent fact about a replica.
fn condition(replica: &Server) -> &'static str {
    match replica {
        Server { is_down: true, .. } => "down",
        Server { run_id, .. } if run_id.is_empty() => "no answer yet",
        Server { held: Some(_), .. } => "held",
        Server { needs_repoint: true, .. } => "not linked to the new master yet",
        Server { is_stale: true, .. } | Server { has_missed_restart: true, .. } => {
            "too long without a link to the master"
        }
        Server { priority: Some(0), .. } => "priority 0",
        Server { is_unlinked: true, .. } => "no link to the master",
        Server { is_lagging: true, .. } => "behind the master",
        _ => "promotable",
    }
}

/// The facts that only the leader has.
pub(crate) fn observed(observed: &SetObservations) -> Vec<String> {
    let obstacle = observed.obstacle.iter().map(|obstacle| format!("The leader waits: {obstacle}."));
    let heard = observed.foreign_sentinel_heard.iter();
    let heard =
        heard.map(|time| format!("The last hello of a Redis Sentinel came {} s ago.", time.elapsed().as_secs()));
    let unheard = observed
        .hello_error
        .iter()
        .map(|error| format!("The leader cannot subscribe to __sentinel__:hello at {}.", error.trim_end_matches('.')));
    let errors = observed.servers.iter().filter_map(|(address, server)| {
        Some(format!(
            "The leader's last request to {address} failed: {}.",
            server.error.as_ref()?.trim_end_matches('.')
        ))
    });
    let second =
        observed.second_master.iter().map(|address| format!("{address} rejects SLAVEOF, and still takes writes."));

    obstacle
        .chain(present_keys(observed))
        .chain(second)
        .chain(heard)
        .chain(unheard)
        .chain(errors.take(LISTED_MAX))
        .collect()
}

/// The keys of the master and of the held servers at the last poll. An operator chooses between them.
fn present_keys(observed: &SetObservations) -> Option<String> {
    let infos = || observed.servers.iter().filter_map(|(address, server)| Some((address, server.info.as_ref()?)));
    let chosen = infos().filter(|(_, info)| info.is_detached() || info.upstream.is_none()).take(LISTED_MAX);
    let keys: Vec<String> = chosen.map(|(address, info)| format!("{address} had {} keys", info.keys)).collect();
    infos().any(|(_, info)| info.is_detached()).then(|| format!("At their last polls, {}.", keys.join(", and ")))
}
