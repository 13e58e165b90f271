//! Plays steps on one side, and follows its records with tables of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::Instant;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::*;
use state::State;
use uuid::Uuid;

use super::case::{Step, topic_name};
use super::clients::answer_to_client;
use super::compare::{Effect, records_of, text};
use super::side::{ANONYMOUS, Side, ask};
use super::steps::{alter_partition, assign_directory, directories, registration_of};
use super::{CONTROLLER_TIMEOUT, KEEPS_REMOVED, OracleResult, POLL, RESIGNED, UNEXPECTED};
use crate::prepare::replay;
use crate::records::Record;
use crate::tables::{ELIGIBLE_REPLICAS, SPECS, Tables};
use crate::testing::{heartbeat, invariants};

/// Steps before a broker that went can start again. Its session ends meanwhile.
const RESTART_DELAY_STEPS: usize = 150;

pub(super) struct Player<S> {
    pub(super) side: S,
    /// The tables that follow from the records.
    tables: State,
    /// Brokers that run: their epochs, and whether they want to be fenced.
    living: BTreeMap<i32, (i64, bool)>,
    /// The steps at which brokers went.
    gone: BTreeMap<i32, usize>,
    /// Topics that went without an in-sync replica. Kafka's controller forgets to take them from the lists of its directories, and
    /// fails when one of these is lost.
    has_stale_directories: bool,
    /// Brokers that were eligible as leaders when `min.insync.replicas` changed. Kafka's controller keeps them in its lists.
    stale_eligible: BTreeSet<i32>,
}

impl<S: Side> Player<S> {
    pub(super) fn new(side: S) -> Player<S> {
        let living = BTreeMap::new();
        let gone = BTreeMap::new();
        let stale_eligible = BTreeSet::new();
        Player { side, tables: State::new(&SPECS), living, gone, has_stale_directories: false, stale_eligible }
    }

    pub(super) fn tables(&self) -> Tables<'_> {
        Tables(&self.tables)
    }

    /// The effect of a step, once its records can be read.
    pub(super) fn play(&mut self, number: usize, step: &Step) -> OracleResult<Effect> {
        let answer = self.answer(number, step)?;
        if answer.contains(&format!("error {UNEXPECTED} ")) {
            return Err(RESIGNED.to_owned());
        }
        let mut records = Vec::new();
        let before = self.tables.clone();
        for record in records_of(self.side.batches()?.into_iter())? {
            records.extend(text(record.clone(), self.tables()));
            if matches!(record, Record::ClearElr(_)) {
                let partitions = Tables(&self.tables).partitions_under(&[]);
                let eligible = partitions.filter_map(|partition| partition.eligible_leader_replicas);
                self.stale_eligible.extend(eligible.flatten());
            }
            let mut transaction = self.tables.begin(0);
            let replayed = replay(&mut transaction, record);
            transaction.finish();
            replayed.map_err(|missing| format!("a record changes {missing}, which does not exist"))?;
        }
        let keeps_removed = self.tables().partitions_under(&[]).any(|partition| {
            partition.eligible_leader_replicas.iter().flatten().any(|broker| !partition.replicas.contains(broker))
        });
        if keeps_removed {
            return Err(KEEPS_REMOVED.to_owned());
        }
        // Kafka forgets to take replicas from its lists when `min.insync.replicas` changes, and then changes partitions twice.
        records.sort();
        records.dedup();
        let may_be_unclean = matches!(step, Step::Elect { unclean: true, .. });
        invariants::check(Tables(&before), self.tables(), may_be_unclean)?;
        if matches!(step, Step::CreateAcl { .. } | Step::DeleteAcls { .. }) {
            let count = self.tables().access_entries().len();
            self.side.apply_acls(count)?;
        }
        self.note_lost_topics(Tables(&before));
        Ok(Effect { answer, records })
    }

    /// Whether Kafka's controller may look for leaders of partitions in which the step's broker is no longer eligible.
    pub(super) fn meets_stale_eligible(&self, step: &Step) -> bool {
        matches!(step, Step::Start { broker, .. } | Step::Unregister { broker } if self.stale_eligible.contains(broker))
    }

    fn note_lost_topics(&mut self, before: Tables<'_>) {
        let left: BTreeSet<Uuid> = self.tables().topics().into_iter().map(|(_, id)| id).collect();
        let gone = before.topics().into_iter().filter(|(_, id)| !left.contains(id));
        let partitions: Vec<_> = gone.flat_map(|(_, id)| before.partitions(id)).collect();
        self.has_stale_directories |= partitions.iter().any(|partition| partition.isr.is_empty());
    }

    fn live(&mut self, broker: i32, life: Option<(i64, bool)>) {
        match life {
            Some(life) => self.living.insert(broker, life),
            None => self.living.remove(&broker),
        };
        self.side.live(broker, life);
    }

    fn epoch(&self, broker: i32) -> i64 {
        self.tables().broker(broker).map_or(-1, |broker| broker.broker_epoch)
    }

    fn ask<M: kafka_protocol::protocol::Request>(&mut self, message: &M) -> OracleResult<M::Response> {
        ask(&mut self.side, ANONYMOUS, message)
    }

    fn answer(&mut self, number: usize, step: &Step) -> OracleResult<String> {
        match step {
            Step::Start { broker, clean } => self.start(number, *broker, *clean),
            Step::Register { broker, mistake } => self.register_again(*broker, *mistake),
            Step::Beat { broker, want_fence, want_shut_down: false } => self.beat(*broker, *want_fence),
            Step::Beat { broker, want_fence, want_shut_down: true } => self.stop(number, *broker, *want_fence),
            Step::Die { broker } => self.die(number, *broker),
            Step::Unregister { broker } => {
                self.live(*broker, None);
                let answer = self.ask(&UnregisterBrokerRequest::default().with_broker_id((*broker).into()))?;
                Ok(format!("error {} ", answer.error_code))
            }
            Step::LoseDirectory { broker, directory } => self.lose_directory(*broker, *directory),
            Step::Cordon { broker, directories } => self.cordon(*broker, *directories),
            Step::Assign { topic, .. } => {
                let Some(request) = assign_directory(self.tables(), step) else {
                    return Ok(format!("no partition of {}", topic_name(*topic)));
                };
                let answer = self.ask(&request)?;
                let topics = answer.directories.iter().flat_map(|directory| &directory.topics);
                let codes = topics.flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
                Ok(format!("error {} {:?}", answer.error_code, codes.collect::<Vec<_>>()))
            }
            Step::ProducerIds { broker } => {
                let request = AllocateProducerIdsRequest::default()
                    .with_broker_id((*broker).into())
                    .with_broker_epoch(self.epoch(*broker));
                let answer = self.ask(&request)?;
                Ok(format!("error {} {:?}", answer.error_code, answer.producer_id_start))
            }
            Step::AlterPartition { topic, .. } => {
                let Some(request) = alter_partition(self.tables(), step) else {
                    return Ok(format!("no partition of {}", topic_name(*topic)));
                };
                let answer = self.ask(&request)?;
                // Kafka's epoch is higher where it wrote a record twice.
                let partitions = answer.topics.into_iter().flat_map(|topic| topic.partitions);
                let partitions = partitions.map(|partition| partition.with_partition_epoch(0));
                Ok(format!("error {} {:?}", answer.error_code, partitions.collect::<Vec<_>>()))
            }
            Step::ByAlice(step) => answer_to_client(&mut self.side, Tables(&self.tables), "alice", step),
            _ => answer_to_client(&mut self.side, Tables(&self.tables), ANONYMOUS, step),
        }
    }

    /// A broker starts and serves. If its last incarnation lives, nothing happens.
    fn start(&mut self, number: usize, broker: i32, clean: bool) -> OracleResult<String> {
        if self.living.contains_key(&broker) {
            return Ok("alive".to_owned());
        }
        if self.gone.get(&broker).is_some_and(|gone| number < gone + RESTART_DELAY_STEPS) {
            return Ok("at rest".to_owned());
        }
        let previous = if clean { self.epoch(broker) } else { -1 };
        let request = registration_of(broker, 1 + number as u128, previous, None);
        let begin = Instant::now();
        let registered = loop {
            let answer = self.ask(&request)?;
            // Kafka makes a broker wait for the end of its last session.
            if answer.error_code != ResponseError::DuplicateBrokerRegistration.code()
                || begin.elapsed() > CONTROLLER_TIMEOUT
            {
                break answer;
            }
            sleep(POLL);
        };
        if registered.error_code != 0 {
            return Ok(format!("error {} ", registered.error_code));
        }
        let epoch = registered.broker_epoch;
        let answer = self.ask(&heartbeat(broker, epoch, false, false))?;
        self.live(broker, Some((epoch, false)));
        Ok(format!("error {} {}", answer.error_code, answer.is_fenced))
    }

    fn register_again(&mut self, broker: i32, mistake: Option<usize>) -> OracleResult<String> {
        let known = self.tables().broker(broker).filter(|_| self.living.contains_key(&broker));
        let Some(known) = known else { return Ok("dead".to_owned()) };
        let incarnation = known.incarnation_id.as_u128();
        let registered = self.ask(&registration_of(broker, incarnation, -1, mistake))?;
        Ok(format!("error {} {}", registered.error_code, registered.broker_epoch == known.broker_epoch))
    }

    fn beat(&mut self, broker: i32, want_fence: bool) -> OracleResult<String> {
        let Some(&(epoch, _)) = self.living.get(&broker) else { return Ok("dead".to_owned()) };
        self.live(broker, None);
        let answer = self.ask(&heartbeat(broker, epoch, want_fence, false))?;
        self.live(broker, Some((epoch, want_fence)));
        Ok(format!("error {} {}", answer.error_code, answer.is_fenced))
    }

    fn cordon(&mut self, broker: i32, bits: usize) -> OracleResult<String> {
        let Some(&(epoch, want_fence)) = self.living.get(&broker) else { return Ok("dead".to_owned()) };
        let known = self.tables().broker(broker).ok_or("a living broker is not registered")?;

        // Kafka also stores directories that have failed, which has no effect.
        if known.log_dirs.len() < directories(broker).len() {
            return Ok("a directory has failed".to_owned());
        }
        let cordoned = known.log_dirs.iter().enumerate().filter(|(place, _)| bits & 1 << place != 0);
        let cordoned = cordoned.map(|(_, directory)| *directory).collect();
        let answer = self.ask(&heartbeat(broker, epoch, want_fence, false).with_cordoned_log_dirs(Some(cordoned)))?;
        Ok(format!("error {} {}", answer.error_code, answer.is_fenced))
    }

    /// An orderly stop. A broker whose partitions no other can lead goes without the controller's consent.
    fn stop(&mut self, number: usize, broker: i32, want_fence: bool) -> OracleResult<String> {
        let Some(&(epoch, _)) = self.living.get(&broker) else { return Ok("dead".to_owned()) };
        self.live(broker, None);
        // The controller waits for the others to read on. They have, but it may not have heard of it.
        for (other, (epoch, want_fence)) in self.living.clone() {
            self.ask(&heartbeat(other, epoch, want_fence, false))?;
        }
        let mut answer = self.ask(&heartbeat(broker, epoch, want_fence, true))?;
        if !answer.should_shut_down {
            answer = self.ask(&heartbeat(broker, epoch, want_fence, true))?;
        }
        self.end_session(number, broker, answer.should_shut_down)?;
        Ok(format!("error {} {} {}", answer.error_code, answer.is_fenced, answer.should_shut_down))
    }

    fn die(&mut self, number: usize, broker: i32) -> OracleResult<String> {
        let Some(&(epoch, _)) = self.living.get(&broker) else { return Ok("dead".to_owned()) };
        self.live(broker, None);
        let is_fenced = !number.is_multiple_of(8);
        if is_fenced {
            self.ask(&heartbeat(broker, epoch, true, false))?;
        }
        self.end_session(number, broker, is_fenced)?;
        Ok("gone".to_owned())
    }

    /// The end of a fenced broker's session changes partitions only if the last in-sync replica stays in its set. That must not happen
    /// at any moment.
    fn end_session(&mut self, number: usize, broker: i32, is_fenced: bool) -> OracleResult<()> {
        self.gone.insert(broker, number);
        let tables = self.tables();
        // It was fenced before the feature was switched on.
        let is_left = || {
            tables.broker(broker).is_some_and(|known| known.fenced)
                && tables.partitions_under(&[]).any(|partition| partition.isr.contains(&broker))
        };
        let waits = !is_fenced || tables.feature(ELIGIBLE_REPLICAS) == 0 || is_left();
        self.side.end_session(broker, waits)
    }

    fn lose_directory(&mut self, broker: i32, directory: usize) -> OracleResult<String> {
        let Some(&(epoch, want_fence)) = self.living.get(&broker).filter(|_| !self.has_stale_directories) else {
            return Ok("dead".to_owned());
        };
        let directories = directories(broker);
        let lost = directories[directory % directories.len()];
        let answer = self.ask(&heartbeat(broker, epoch, want_fence, false).with_offline_log_dirs(vec![lost]))?;
        Ok(format!("error {} {}", answer.error_code, answer.is_fenced))
    }
}
