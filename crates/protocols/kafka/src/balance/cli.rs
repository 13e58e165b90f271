//! The commands `conclave kafka …`: their arguments, and their requests to the admin addresses. Decides nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, Subcommand};
use frontend::{AdminClient, AdminError, CommandError, CommandResult, ProtocolCommand};
use plumbing::human::printable;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::json::{
    BrokerChoice, DRAIN_PATH, NewBroker, PLAN_PATH, PlanRequest, RUN_PATH, SETTINGS_PATH, STATUS_PATH, STOP_PATH,
    Status, UNDRAIN_PATH,
};
use super::text;

/// The time between two requests of `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The further wait for the active controller, once another member has answered.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(5);

/// `--wait` outlasts elections, and gives up when no member has answered for this long.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Balance the partitions of Kafka's brokers, and drain brokers
#[derive(Parser)]
#[command(name = "kafka")]
struct Arguments {
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: KafkaCommand,
}

#[derive(Subcommand)]
enum KafkaCommand {
    /// Show, plan, start and stop the moves of replicas between brokers
    #[command(subcommand)]
    Balance(BalanceAction),
    /// Move all replicas off a broker. It gets no new ones
    Drain {
        /// The broker's node.id
        #[arg(value_name = "ID")]
        broker: i32,
        /// Wait until the broker is empty. Fails if no broker can take its replicas
        #[arg(long)]
        wait: bool,
    },
    /// Let a drained broker take replicas again
    Undrain {
        /// The broker's node.id
        #[arg(value_name = "ID")]
        broker: i32,
    },
}

#[derive(Subcommand)]
enum BalanceAction {
    /// Show the settings, the load of each broker, and the moves under way
    Status,
    /// Change settings. They are stored in the cluster. A new throttle applies to moves under way
    #[command(after_help = SETTINGS_HELP)]
    Set {
        /// A setting and its value, such as rebalance=new_brokers
        #[arg(value_name = "KEY=VALUE", required = true, value_parser = assignment)]
        settings: Vec<(String, String)>,
    },
    /// Show the moves that `run` would make, and change nothing
    Plan {
        /// Assume a further, empty broker (repeatable)
        #[arg(long, value_name = "ID[:RACK]", value_parser = new_broker)]
        add: Vec<NewBroker>,
        /// Assume that this broker is drained (repeatable)
        #[arg(long, value_name = "ID")]
        remove: Vec<i32>,
    },
    /// Balance once: replicas, racks, disks, bytes and preferred leaders
    Run {
        /// Wait until all moves have ended
        #[arg(long)]
        wait: bool,
    },
    /// Cancel the moves that Conclave started. None starts until `run`, `drain`, or a `set` that turns rebalance or heal on
    Stop,
}

const SETTINGS_HELP: &str = "\
Keys:
  rebalance         off, new_brokers (an empty broker gets its share) or always
  heal              on: replace the replicas of a fenced broker or a failed log directory
  heal_delay        time for which a fenced broker keeps its replicas, such as 30m
  throttle          bytes a second for each broker and direction, such as 50MiB
  moves_per_broker  moves from and to one broker at a time
  concurrent_moves  moves in the cluster at a time
  exclude_topics    topics that never move: names or prefixes like logs.*, separated by commas, or none
  disk_low          percent of its disk above which a broker takes no replica
  disk_high         percent of its disk above which replicas leave a broker
  threshold         percent by which the bytes of a broker may differ from its share";

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE without spaces, such as heal=on")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

fn new_broker(text: &str) -> Result<NewBroker, &'static str> {
    let (id, rack) = text.split_once(':').unwrap_or((text, ""));
    let broker = id.trim().parse().map_err(|_| "use the broker's node.id and its rack, such as 4:eu-1a")?;
    Ok(NewBroker { broker, rack: Some(rack.trim().to_owned()).filter(|rack| !rack.is_empty()) })
}

pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::admin(|arguments, members| Box::pin(run(arguments, members)))
}

async fn run(Arguments { json, command }: Arguments, members: Arc<dyn AdminClient>) -> CommandResult {
    let (mut controller, found) = Controller::find(members).await?;
    let status = match command {
        KafkaCommand::Balance(BalanceAction::Status) => found,
        KafkaCommand::Balance(BalanceAction::Set { settings }) => {
            controller.post(SETTINGS_PATH, &settings.into_iter().collect::<BTreeMap<_, _>>()).await?
        }
        KafkaCommand::Balance(BalanceAction::Plan { add, remove }) => {
            let plan = controller.post(PLAN_PATH, &PlanRequest { add, remove }).await?;
            return Ok(if json { as_json(&plan) } else { text::plan(&plan) });
        }
        KafkaCommand::Balance(BalanceAction::Run { .. }) if found.brokers.is_empty() => {
            return Err(CommandError::Remote("there is nothing to balance: no broker has connected yet".to_owned()));
        }
        KafkaCommand::Balance(BalanceAction::Run { wait }) => {
            let status = controller.post(RUN_PATH, &json!({})).await?;
            if wait { controller.wait(status, has_run_ended).await? } else { status }
        }
        KafkaCommand::Balance(BalanceAction::Stop) => controller.post(STOP_PATH, &json!({})).await?,
        KafkaCommand::Drain { broker, wait } => {
            let status = controller.post(DRAIN_PATH, &BrokerChoice { broker }).await?;
            if wait { controller.wait(status, |status| is_drained(status, broker)).await? } else { status }
        }
        KafkaCommand::Undrain { broker } => controller.post(UNDRAIN_PATH, &BrokerChoice { broker }).await?,
    };

    Ok(if json { as_json(&status) } else { text::status(&status) })
}

fn as_json(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("all keys are strings") + "\n"
}

fn has_run_ended(status: &Status) -> Result<bool, String> {
    if status.is_stopped {
        return Err("the run was ended by `conclave kafka balance stop`".to_owned());
    }
    Ok(!status.is_running)
}

fn is_drained(status: &Status, id: i32) -> Result<bool, String> {
    let Some(broker) = status.brokers.iter().find(|broker| broker.broker == id && broker.replicas > 0) else {
        return Ok(true);
    };
    let left = format!("broker {id} still has {}", text::counted(broker.replicas, "replica"));
    if status.is_stopped || !broker.is_draining {
        return Err(format!("{left}: the drain was ended by `balance stop` or `undrain`"));
    }
    if status.settled {
        let reasons = text::waiting(&status.waiting).join("\n");
        return Err(format!("{left}, and none can move. The drain goes on when one can.\n{reasons}"));
    }
    Ok(false)
}

/// The active controller, or another member while there is none.
struct Controller {
    members: Arc<dyn AdminClient>,
    name: String,
}

impl Controller {
    /// Asks all members at once, so that one that hangs does not hold up the command.
    async fn find(members: Arc<dyn AdminClient>) -> Result<(Controller, Status), CommandError> {
        let mut requests = JoinSet::new();
        for name in members.members() {
            let controller = Controller { members: Arc::clone(&members), name };
            requests.spawn(async move { (controller.request::<Status>(STATUS_PATH, None).await, controller) });
        }
        let mut other: Option<(Controller, Status)> = None;
        let mut errors = Vec::new();
        loop {
            let patience = if other.is_some() { CONTROLLER_TIMEOUT } else { Duration::MAX };
            let Ok(Some(answered)) = timeout(patience, requests.join_next()).await else { break };
            match answered.expect("a request does not panic and is not cancelled") {
                (Ok(status), controller) if status.is_active_controller => return Ok((controller, status)),
                (Ok(status), controller) => other = other.or(Some((controller, status))),
                (Err(AdminError { status: Some(404), .. }), Controller { name, .. }) => {
                    errors.push(format!("{name}: it has no address for Kafka"));
                }
                (Err(error), Controller { name, .. }) => errors.push(format!("{name}: {error}")),
            }
        }
        errors.sort();
        other.ok_or_else(|| CommandError::Remote(format!("no member answers for Kafka:\n{}", errors.join("\n"))))
    }

    async fn request<T: DeserializeOwned>(&self, path: &str, body: Option<String>) -> Result<T, AdminError> {
        let answer = self.members.request(&self.name, path, body).await?;
        let unexpected =
            |error| AdminError { status: None, message: format!("unexpected response to {path}: {error}") };
        serde_json::from_str(&answer).map_err(unexpected)
    }

    async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, CommandError> {
        self.request(path, Some(as_json(body))).await.map_err(|error| match error.status {
            None if path != PLAN_PATH => {
                CommandError::Remote(format!("{error}. The outcome is unknown: see `conclave kafka balance status`"))
            }
            _ => CommandError::Remote(error.message),
        })
    }

    /// Prints the progress whenever it changes, until the active controller's status meets the condition.
    async fn wait(
        &mut self,
        mut status: Status,
        is_done: impl Fn(&Status) -> Result<bool, String>,
    ) -> Result<Status, CommandError> {
        let mut told = Vec::new();
        let mut answered = Instant::now();
        // Another member may have a state from before the order.
        while !(status.is_active_controller && is_done(&status).map_err(CommandError::Remote)?) {
            let lines: Vec<String> =
                [text::progress(&status)].into_iter().chain(status.notes.iter().cloned()).collect();
            for line in lines.iter().filter(|line| !told.contains(*line)) {
                self.members.progress(&printable(line));
            }
            told = lines;
            sleep(POLL_INTERVAL).await;
            match self.next_status().await {
                Ok(next) => (status, answered) = (next, Instant::now()),
                Err(error) if answered.elapsed() >= SILENCE_TIMEOUT => return Err(error),
                Err(_) => {}
            }
        }
        Ok(status)
    }

    /// The status of the active controller, which may be another member by now.
    async fn next_status(&mut self) -> Result<Status, CommandError> {
        if let Ok(status @ Status { is_active_controller: true, .. }) = self.request(STATUS_PATH, None).await {
            return Ok(status);
        }
        let (controller, status) = Controller::find(Arc::clone(&self.members)).await?;
        if !status.is_active_controller {
            let reason = "Kafka has no active controller: no broker has connected yet, or the cluster has no leader";
            return Err(CommandError::Remote(reason.to_owned()));
        }
        *self = controller;
        Ok(status)
    }
}

#[cfg(test)]
mod tests {
    use super::super::json::{BrokerStatus, Waiting};
    use super::*;
    use crate::tables::balance::BalanceSettings;

    #[test]
    fn the_help_names_all_settings_and_arguments_may_have_spaces() {
        for setting in BalanceSettings::default().assignments() {
            assert!(SETTINGS_HELP.contains(&format!("\n  {} ", setting.key)), "{}", setting.key);
        }
        assert_eq!(assignment(" heal = on"), Ok(("heal".to_owned(), "on".to_owned())));
        assert_eq!(new_broker("4: eu:a "), Ok(NewBroker { broker: 4, rack: Some("eu:a".to_owned()) }));
        assert_eq!(new_broker("4"), Ok(NewBroker { broker: 4, rack: None }));
        assert!(assignment("heal").is_err() && new_broker("a:4").is_err());
    }

    #[test]
    fn the_wait_for_a_drain_fails_when_no_replica_can_move() {
        let brokers = vec![BrokerStatus { broker: 1, is_draining: true, replicas: 2, ..BrokerStatus::default() }];
        let waiting = vec![Waiting { partition: "orders-0".to_owned(), reason: "No broker can take it.".to_owned() }];
        let status = Status { brokers, waiting, ..Status::default() };
        assert_eq!((is_drained(&status, 1), is_drained(&status, 2)), (Ok(false), Ok(true)));
        let error = is_drained(&Status { settled: true, ..status.clone() }, 1).unwrap_err();
        assert!(
            error.starts_with("broker 1 still has 2 replicas") && error.ends_with("orders-0: No broker can take it.")
        );
        assert!(is_drained(&Status { is_stopped: true, ..status }, 1).is_err());
    }
}
