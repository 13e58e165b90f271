//! Reads the broker sets of RocketMQ's own controllers (`rocketmq.previous_controllers`), and logs why a set waits. Changes
//! nothing at those controllers, and elects no master.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use state::State;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::Shared;
use super::brokers::exchange;
use super::controller::request::CONTROLLER_GET_SYNC_STATE_DATA;
use super::requests::decide;
use crate::command::{Import, Kind};
use crate::error::code;
use crate::migration;
use crate::tables::{self, is_name};
use crate::wire::{Frame, json};

/// The field by which a member knows the question of a member. Its own list of replicas must not pass for a complete one.
pub(super) const ASKED_BY_MEMBER: &str = "askedByConclave";

/// How often the controllers are asked, and the sets looked at.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a controller may take. A broker waits three seconds for its ID.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The failures of an import, by the name of the refused set. The key is `None` if no controller answers.
type Problems = BTreeMap<Option<String>, String>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sets {
    replicas_info_table: BTreeMap<String, Set>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Set {
    master_broker_id: Option<u64>,
    master_epoch: i32,
    sync_state_set_epoch: i32,
    in_sync_replicas: Vec<Replica>,
    not_in_sync_replicas: Vec<Replica>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Replica {
    broker_id: u64,
    broker_address: String,
}

/// Keeps the sets that have a route or wait up to date with the previous controllers. Runs on the leader.
pub(super) async fn follow(shared: Arc<Shared>) {
    let mut told = Problems::new();
    loop {
        let names = unfinished(&shared.member.view());
        let problems = if names.is_empty() { Problems::new() } else { import(&shared, &names).await };
        for problem in untold(&problems, &told) {
            warn!("{problem}");
        }
        told = problems;
        sleep(PAUSE).await;
    }
}

/// The problems that begin in this round. One that lasts is not logged again, even if its text changes.
fn untold<'a>(problems: &'a Problems, told: &Problems) -> Vec<&'a str> {
    problems.iter().filter(|(set, _)| !told.contains_key(*set)).map(|(_, problem)| problem.as_str()).collect()
}

/// The known sets that have no master from the ensemble yet.
fn unfinished(state: &State) -> Vec<String> {
    let mut names: BTreeSet<String> = tables::sets(state).into_iter().collect();
    for (name, set) in tables::replica_sets(state) {
        if set.is_open() {
            names.insert(name);
        } else {
            names.remove(&name);
        }
    }
    names.into_iter().collect()
}

/// Imports those of these sets that the previous controllers know. Without such controllers, there is nothing to do.
pub(super) async fn import(shared: &Shared, names: &[String]) -> Problems {
    let sets = match ask_all(shared, names).await {
        Ok(Some(sets)) => sets,
        Ok(None) => return Problems::new(),
        Err(problem) => return Problems::from([(None, problem)]),
    };

    let mut problems = Problems::new();
    for (name, set) in sets.replicas_info_table.into_iter().filter(|(name, _)| names.contains(name)) {
        let in_sync: BTreeSet<u64> = set.in_sync_replicas.iter().map(|replica| replica.broker_id).collect();
        let replicas = set.in_sync_replicas.into_iter().chain(set.not_in_sync_replicas);
        let import = Import {
            set: name.clone(),
            replicas: replicas.map(|replica| (replica.broker_id, replica.broker_address)).collect(),
            master: set.master_broker_id,
            master_epoch: set.master_epoch,
            in_sync: in_sync.into_iter().collect(),
            in_sync_epoch: set.sync_state_set_epoch,
        };

        let refusal = if import.replicas.values().all(|address| is_name(address)) {
            decide(&shared.member, Kind::Import(import)).await.0.remark
        } else {
            Some("the address of a replica is empty or too long".to_owned())
        };
        if let Some(refusal) = refusal {
            let problem = format!("cannot import RocketMQ broker set {name}: {refusal}");
            problems.insert(Some(name), problem);
        }
    }
    problems
}

/// The answer of the controller that leads. The others refuse.
async fn ask_all(shared: &Shared, names: &[String]) -> Result<Option<Sets>, String> {
    let mut request = Frame::request(CONTROLLER_GET_SYNC_STATE_DATA);
    request.fields.insert(ASKED_BY_MEMBER.to_owned(), true.to_string());
    request.body = json::write(&names);

    let mut questions = JoinSet::new();
    for address in shared.settings.previous_controllers() {
        let address = address.to_owned();
        let request = request.clone();
        let limit = shared.settings.listener.max_request_bytes;
        questions.spawn(async move {
            let answer = timeout(REQUEST_TIMEOUT, ask(&address, &request, limit)).await;
            let answer = answer.unwrap_or_else(|_| Err("the request timed out".into()));
            answer.map_err(|problem| format!("{address}: {problem}"))
        });
    }

    let mut problems = Vec::new();
    while let Some(Ok(answer)) = questions.join_next().await {
        match answer {
            Ok(sets) => return Ok(Some(sets)),
            Err(problem) => problems.push(problem),
        }
    }

    if problems.is_empty() {
        return Ok(None);
    }
    problems.sort();
    Err(format!(
        "no controller of rocketmq.previous_controllers answers ({}). Start them, or remove the key if all broker sets have moved",
        problems.join("; ")
    ))
}

async fn ask(address: &str, request: &Frame, limit: usize) -> Result<Sets, Box<dyn std::error::Error + Send + Sync>> {
    let answer = exchange(&mut node::connect(address).await?, request, limit).await?;
    if answer.code != code::SUCCESS {
        return Err(format!("refused with code {}", answer.code).into());
    }
    Ok(json::read(&answer.body)?)
}

/// Logs why each set waits and what to do, whenever that changes.
pub(super) async fn log_blocked_sets(shared: &Shared) {
    let mut told: BTreeMap<String, String> = BTreeMap::new();
    loop {
        sleep(PAUSE).await;
        let view = shared.member.view();
        let waiting = tables::replica_sets(&view).into_iter().filter(|(_, set)| set.takeover.is_some());
        let causes = waiting
            .filter_map(|(name, set)| Some((name.clone(), migration::choose_master(&view, &name, &set, None).err()?)));
        let causes: BTreeMap<String, String> = causes.collect();
        for (name, cause) in causes.iter().filter(|(name, cause)| told.get(*name) != Some(cause)) {
            warn!("RocketMQ broker set {name} gets no master yet: {cause}");
        }
        told = causes;
    }
}

#[cfg(test)]
mod tests {
    use super::{Problems, untold};

    #[test]
    fn each_refused_set_is_logged_once_although_another_problem_lasts() {
        let refused = |names: &[&str]| -> Problems {
            names.iter().map(|&name| (Some(name.to_owned()), format!("set {name}"))).collect()
        };
        let silent = Problems::from([(None, "no answer".to_owned())]);
        assert_eq!(untold(&refused(&["a", "b"]), &silent), ["set a", "set b"]);
        assert_eq!(untold(&refused(&["a", "b"]), &refused(&["b"])), ["set a"]);
        assert_eq!(untold(&silent, &refused(&["a"])), ["no answer"]);
    }
}
