//! Partitions with records: brokers in one thread, whose records, crashes and knowledge of the metadata follow from a seed.
//!
//! The brokers replicate as Kafka's do, each by the metadata that it has read so far. They lose what they had not flushed when they
//! crash. Partitions move between them meanwhile. The controller decides by this crate. A record that was acknowledged to a client with
//! `acks=all` must be in the log of each later leader, except after an election that the controller itself marks as unclean.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, CreateTopicsRequest};
use kafka_protocol::protocol::Request as Message;
use uuid::Uuid;

use super::requests::{create_topic, elect, reassign};
use super::{Leader, decoded, encoded, heartbeat, invariants, registration};
use crate::command::{Command, Reply};
use crate::prepare::Random;
use crate::records::PartitionRecord;
use crate::settings::Rules;

const CLUSTER: &str = "cluster";
const TOPIC: &str = "orders";
const BROKERS: i32 = 4;
const PARTITIONS: i32 = 3;
/// Steps before a broken rule that the error tells of.
const TOLD_STEPS: usize = 100;

/// A record: the epoch of the leader that appended it, and its number.
type Entry = (i32, u64);

/// What a broker has of one partition.
#[derive(Clone, Default)]
struct Replica {
    log: Vec<Entry>,
    /// The metadata that it has read.
    view: Option<PartitionRecord>,
    /// As a leader: how far each follower is, and in which incarnation it said so.
    followers: BTreeMap<i32, (usize, i64)>,
    /// As a leader: members of in-sync sets that it asked for without an answer. They count as long as nothing else is known.
    asked: BTreeSet<i32>,
}

#[derive(Default)]
struct Broker {
    /// The epoch of its registration, while it runs.
    epoch: Option<i64>,
    /// The epoch that it remembers from an orderly stop.
    clean_epoch: i64,
    replicas: BTreeMap<i32, Replica>,
}

/// What came of a seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicationOutcome {
    /// Records that clients know to be safe.
    pub acknowledged: usize,
    /// Leaders that began to lead.
    pub elections: usize,
    /// Elections that the controller marked as unclean.
    pub unclean: usize,
    /// Partitions that got other replicas.
    pub moved: usize,
}

struct Simulation {
    controller: Leader,
    topic: Uuid,
    brokers: BTreeMap<i32, Broker>,
    /// Numbers of acknowledged records of each partition.
    acknowledged: BTreeMap<i32, BTreeSet<u64>>,
    /// The epoch of the last unclean election of each partition. What earlier leaders acknowledge may be lost.
    unclean_epochs: BTreeMap<i32, i32>,
    next: u64,
    random: Random,
    min_in_sync: usize,
    outcome: ReplicationOutcome,
}

/// Runs so many steps of a seed.
///
/// # Errors
/// The first rule that is broken, and what happened to the partitions before.
pub fn run(seed: u64, steps: usize) -> Result<ReplicationOutcome, String> {
    let mut world = Simulation::of_seed(seed);
    for step in 0..steps {
        let before = world.controller.state.clone();
        let stepped = world.step();
        let checked =
            stepped.and_then(|()| invariants::check(crate::tables::Tables(&before), world.controller.tables(), false));
        checked.map_err(|broken| format!("step {step}: {broken}\n{}", history(seed, step)))?;
    }
    Ok(world.outcome)
}

/// How the partitions changed in the last steps up to this one. The same seed does the same again.
fn history(seed: u64, end: usize) -> String {
    let mut world = Simulation::of_seed(seed);
    let mut last = BTreeMap::new();
    let mut lines = Vec::new();
    for step in 0..=end {
        // The last step breaks a rule. The caller reports it.
        let _ = world.step();
        for partition in 0..PARTITIONS {
            let now = world.describe(partition);
            if last.get(&partition) != Some(&now) && end - step < TOLD_STEPS {
                lines.push(format!("step {step}, partition {partition}: {now}"));
            }
            last.insert(partition, now);
        }
    }
    lines.join("\n")
}

fn ask<M: Message>(controller: &mut Leader, message: &M) -> M::Response {
    let reply = controller.request("User:ANONYMOUS", M::KEY, M::VERSIONS.max, encoded(message), i64::MAX);
    let Reply::Answer(answer) = reply else { panic!("a request of a broker is answered: {reply:?}") };
    decoded::<M>(answer)
}

impl Simulation {
    fn of_seed(seed: u64) -> Simulation {
        let mut random = Random(seed);
        let min_in_sync = 1 + random.below(2);
        let allows_unclean = random.below(5) == 0;
        Simulation::new(random, min_in_sync, allows_unclean)
    }

    fn new(random: Random, min_in_sync: usize, allows_unclean: bool) -> Simulation {
        let mut controller = Leader::new(Rules::default(), CLUSTER);
        let mut brokers = BTreeMap::new();
        for id in 1..=BROKERS {
            brokers.insert(id, Broker { clean_epoch: -1, ..Broker::default() });
            let registered = ask(&mut controller, &registration(id, CLUSTER, u128::from(id.unsigned_abs()), -1));
            ask(&mut controller, &heartbeat(id, registered.broker_epoch, false, false));
            brokers.get_mut(&id).expect("just inserted").epoch = Some(registered.broker_epoch);
        }
        let placed: Vec<Vec<i32>> =
            (0..PARTITIONS).map(|first| (0..3).map(|next| 1 + (first + next) % BROKERS).collect()).collect();
        let min_in_sync_text = min_in_sync.to_string();
        let mut settings = vec![("min.insync.replicas", &*min_in_sync_text)];
        if allows_unclean {
            settings.push(("unclean.leader.election.enable", "true"));
        }
        let wanted: CreateTopicsRequest = create_topic(TOPIC, &placed, &settings);
        let topic = ask(&mut controller, &wanted).topics[0].topic_id;
        let acknowledged = (0..PARTITIONS).map(|partition| (partition, BTreeSet::new())).collect();
        Simulation {
            controller,
            topic,
            brokers,
            acknowledged,
            unclean_epochs: BTreeMap::new(),
            next: 0,
            random,
            min_in_sync,
            outcome: ReplicationOutcome::default(),
        }
    }

    /// A partition as the controller sees it, and what each broker has of it.
    fn describe(&self, partition: i32) -> String {
        let known = self.controller.tables().partition(self.topic, partition).expect("the topic stays");
        let replicas = self.brokers.iter().filter_map(|(id, broker)| {
            let replica = broker.replicas.get(&partition)?;
            let state = if broker.epoch.is_some() { "runs" } else { "is down" };
            let epoch = replica.view.as_ref().map_or(-1, |view| view.leader_epoch);
            Some(format!("; broker {id} {state} in epoch {epoch} with {} records", replica.log.len()))
        });
        format!(
            "leader {} in epoch {}, replicas {:?} +{:?} -{:?}, in sync {:?}, eligible {:?}, last leader {:?}, recovery {}{}",
            known.leader,
            known.leader_epoch,
            known.replicas,
            known.adding_replicas,
            known.removing_replicas,
            known.isr,
            known.eligible_leader_replicas.unwrap_or_default(),
            known.last_known_elr.unwrap_or_default(),
            known.leader_recovery_state,
            replicas.collect::<String>(),
        )
    }

    fn step(&mut self) -> Result<(), String> {
        let id = 1 + i32::try_from(self.random.below(BROKERS as usize)).expect("few brokers");
        let partition = i32::try_from(self.random.below(PARTITIONS as usize)).expect("few partitions");
        match self.random.below(100) {
            0..25 => self.produce(id, partition),
            25..55 => (0..PARTITIONS).for_each(|partition| self.fetch(id, partition)),
            55..70 => return (0..PARTITIONS).try_for_each(|partition| self.read_metadata(id, partition)),
            70..85 => self.alter_partition(id, partition),
            85 => self.crash(id),
            86 => self.stop(id),
            87..97 => self.start(id),
            97 => self.pause(id),
            98 => self.administer(id, partition),
            _ => {
                // Another member leads the ensemble.
                self.controller.term += 1;
                let leader = 3001 + i32::try_from(self.controller.term % 3).expect("a small number");
                self.controller.begin(leader, CLUSTER);
            }
        }
        Ok(())
    }

    /// What people and timers ask of the controller.
    fn administer(&mut self, id: i32, partition: i32) {
        match self.random.below(5) {
            0 => {
                self.controller.command(&Command::Tick);
            }
            1 => {
                ask(&mut self.controller, &elect(Some((TOPIC.to_owned(), partition)), false));
            }
            2 => {
                ask(&mut self.controller, &reassign(TOPIC, partition, None));
            }
            _ => {
                let few = 2 + i32::try_from(self.random.below(2)).expect("a small number");
                let replicas: Vec<i32> = (0..few).map(|next| 1 + (id + next) % BROKERS).collect();
                ask(&mut self.controller, &reassign(TOPIC, partition, Some(&replicas)));
            }
        }
    }

    /// A replica whose broker runs and takes itself for the leader.
    fn leading(&mut self, id: i32, partition: i32) -> Option<&mut Replica> {
        let broker = self.brokers.get_mut(&id).filter(|broker| broker.epoch.is_some())?;
        let replica = broker.replicas.entry(partition).or_default();
        let leads = replica.view.as_ref().is_some_and(|view| view.leader == id);
        leads.then_some(replica)
    }

    fn produce(&mut self, id: i32, partition: i32) {
        let number = self.next;
        if let Some(replica) = self.leading(id, partition) {
            let epoch = replica.view.as_ref().expect("a leader has read that it leads").leader_epoch;
            replica.log.push((epoch, number));
            self.next += 1;
            self.acknowledge(id, partition);
        }
    }

    /// Records that all in-sync replicas have are acknowledged, if these are enough.
    fn acknowledge(&mut self, id: i32, partition: i32) {
        let min_in_sync = self.min_in_sync;
        let unclean_epoch = self.unclean_epochs.get(&partition).copied();
        let Some(replica) = self.leading(id, partition) else { return };
        let view = replica.view.clone().expect("a leader has read that it leads");
        // A leader that has not read of an unclean election goes on. That election gave its records up.
        let is_given_up = unclean_epoch.is_some_and(|epoch| view.leader_epoch < epoch);
        if view.isr.len() < min_in_sync || is_given_up {
            return;
        }
        let members = view.isr.iter().chain(&replica.asked).filter(|member| **member != id);
        let ends = members.map(|member| replica.followers.get(member).map_or(0, |(end, _)| *end));
        let high_watermark = ends.min().unwrap_or(replica.log.len()).min(replica.log.len());
        let numbers: Vec<u64> = replica.log[..high_watermark].iter().map(|(_, number)| *number).collect();
        let acknowledged = self.acknowledged.get_mut(&partition).expect("each partition has a set");
        acknowledged.extend(numbers);
        self.outcome.acknowledged = self.acknowledged.values().map(BTreeSet::len).sum();
    }

    /// A follower copies what it lacks, after it has dropped what the leader does not have.
    fn fetch(&mut self, id: i32, partition: i32) {
        let Some(follower) = self.brokers.get(&id).filter(|broker| broker.epoch.is_some()) else { return };
        let epoch = follower.epoch.expect("just checked");
        let view = follower.replicas.get(&partition).and_then(|replica| replica.view.clone());
        let Some(view) = view.filter(|view| view.leader != id && view.replicas.contains(&id)) else { return };
        let Some(leader) = self.leading(view.leader, partition) else { return };
        // The leader refuses followers of another epoch.
        if leader.view.as_ref().is_none_or(|known| known.leader_epoch != view.leader_epoch) {
            return;
        }
        let log = leader.log.clone();
        let replica = self.brokers.get_mut(&id).and_then(|broker| broker.replicas.get_mut(&partition));
        let replica = replica.expect("it has a view");
        let common = replica.log.iter().zip(&log).take_while(|(one, other)| one == other).count();
        replica.log.truncate(common);
        // What the follower tells is what it had before this answer.
        let told = replica.log.len();
        let few = 1 + self.random.below(3);
        let replica = self.brokers.get_mut(&id).and_then(|broker| broker.replicas.get_mut(&partition));
        replica.expect("it has a view").log.extend(log.iter().skip(common).take(few));
        let leader = self.leading(view.leader, partition).expect("it led before");
        leader.followers.insert(id, (told, epoch));
        self.acknowledge(view.leader, partition);
    }

    /// A broker reads on in the metadata log. A new leader must have all acknowledged records.
    fn read_metadata(&mut self, id: i32, partition: i32) -> Result<(), String> {
        let newest = self.controller.tables().partition(self.topic, partition).expect("the topic stays");
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.epoch.is_some()) else { return Ok(()) };
        let replica = broker.replicas.entry(partition).or_default();
        let epoch = replica.view.as_ref().map_or(-1, |view| view.leader_epoch);
        if newest.leader_epoch != epoch {
            replica.followers.clear();
        }
        replica.asked.clear();
        if !newest.replicas.contains(&id) {
            // The partition has moved away, and its records are deleted here.
            self.outcome.moved += usize::from(!replica.log.is_empty());
            *replica = Replica::default();
        }
        replica.view = Some(newest.clone());
        if newest.leader != id || newest.leader_epoch == epoch {
            return Ok(());
        }
        self.outcome.elections += 1;
        let present: BTreeSet<u64> = replica.log.iter().map(|(_, number)| *number).collect();
        let acknowledged = self.acknowledged.get_mut(&partition).expect("each partition has a set");
        if newest.leader_recovery_state != 0 {
            self.outcome.unclean += 1;
            acknowledged.retain(|number| present.contains(number));
            self.unclean_epochs.insert(partition, newest.leader_epoch);
            return Ok(());
        }
        match acknowledged.iter().find(|number| !present.contains(number)) {
            Some(lost) => Err(format!("broker {id} leads partition {partition} without record {lost}: {newest:?}")),
            None => Ok(()),
        }
    }

    /// A leader adds followers that are as far as it, or drops one that is not.
    fn alter_partition(&mut self, id: i32, partition: i32) {
        let drops = self.random.below(3) == 0;
        let loses_answer = self.random.below(4) == 0;
        let Some(replica) = self.leading(id, partition) else { return };
        let view = replica.view.clone().expect("a leader has read that it leads");
        let end = replica.log.len();
        let is_caught_up = |member: &i32| replica.followers.get(member).is_some_and(|(told, _)| *told == end);
        let wanted: Vec<i32> = if drops {
            view.isr.iter().copied().filter(|member| *member == id || is_caught_up(member)).collect()
        } else {
            let joins = |member: &i32| *member == id || view.isr.contains(member) || is_caught_up(member);
            view.replicas.iter().copied().filter(joins).collect()
        };
        // A leader that recovers from an unclean election says first that it is done.
        let wanted = if view.leader_recovery_state == 0 { wanted } else { vec![id] };
        let epochs: BTreeMap<i32, i64> =
            replica.followers.iter().map(|(member, (_, epoch))| (*member, *epoch)).collect();
        replica.asked.extend(&wanted);
        let own = self.brokers[&id].epoch.expect("it leads, so it runs");
        let members = wanted.iter().map(|member| {
            let epoch = if *member == id { own } else { epochs.get(member).copied().unwrap_or(-1) };
            BrokerState::default().with_broker_id((*member).into()).with_broker_epoch(epoch)
        });
        let altered = PartitionData::default()
            .with_partition_index(partition)
            .with_leader_epoch(view.leader_epoch)
            .with_partition_epoch(view.partition_epoch)
            .with_new_isr_with_epochs(members.collect());
        let topic = TopicData::default().with_topic_id(self.topic).with_partitions(vec![altered]);
        let request =
            AlterPartitionRequest::default().with_broker_id(id.into()).with_broker_epoch(own).with_topics(vec![topic]);
        let answer = ask(&mut self.controller, &request);
        let altered = answer.topics.first().and_then(|topic| topic.partitions.first());
        if let Some(altered) = altered.filter(|altered| altered.error_code == 0 && !loses_answer)
            && let Some(replica) = self.leading(id, partition)
            && let Some(view) = &mut replica.view
        {
            view.isr = altered.isr.iter().map(|member| member.0).collect();
            view.partition_epoch = altered.partition_epoch;
            view.leader_recovery_state = altered.leader_recovery_state;
            replica.asked.clear();
            self.acknowledge(id, partition);
        }
    }

    /// The machine dies: what was not flushed is lost.
    fn crash(&mut self, id: i32) {
        let mut lengths = Vec::new();
        for replica in self.brokers[&id].replicas.values() {
            let lost = self.random.below(4).min(replica.log.len());
            lengths.push(replica.log.len() - lost);
        }
        let broker = self.brokers.get_mut(&id).expect("all brokers stay");
        if broker.epoch.take().is_none() {
            return;
        }
        broker.clean_epoch = -1;
        for (replica, length) in broker.replicas.values_mut().zip(lengths) {
            replica.log.truncate(length);
            *replica = Replica { log: std::mem::take(&mut replica.log), ..Replica::default() };
        }
        self.controller.kill(id);
    }

    /// An orderly stop, as far as the controller allows it.
    fn stop(&mut self, id: i32) {
        let Some(epoch) = self.brokers[&id].epoch else { return };
        let mut answer = ask(&mut self.controller, &heartbeat(id, epoch, false, true));
        if !answer.should_shut_down {
            answer = ask(&mut self.controller, &heartbeat(id, epoch, false, true));
        }
        if answer.should_shut_down {
            let broker = self.brokers.get_mut(&id).expect("all brokers stay");
            broker.epoch = None;
            broker.clean_epoch = epoch;
            for replica in broker.replicas.values_mut() {
                *replica = Replica { log: std::mem::take(&mut replica.log), ..Replica::default() };
            }
        }
    }

    fn start(&mut self, id: i32) {
        if self.brokers[&id].epoch.is_some() {
            // A broker that was fenced wrongly comes back.
            let epoch = self.brokers[&id].epoch.expect("just checked");
            ask(&mut self.controller, &heartbeat(id, epoch, false, false));
            return;
        }
        self.next += 1;
        let request = registration(id, CLUSTER, 1000 + u128::from(self.next), self.brokers[&id].clean_epoch);
        let registered = ask(&mut self.controller, &request);
        if registered.error_code == 0 {
            ask(&mut self.controller, &heartbeat(id, registered.broker_epoch, false, false));
            let broker = self.brokers.get_mut(&id).expect("all brokers stay");
            broker.epoch = Some(registered.broker_epoch);
            broker.clean_epoch = -1;
        }
    }

    /// A broker is so slow that its session ends. It goes on by what it has read.
    fn pause(&mut self, id: i32) {
        self.controller.kill(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_missed_an_unclean_election_acknowledges_nothing_that_must_last() {
        let mut world = Simulation::new(Random(0), 1, true);
        // Brokers 2 and 3 leave the in-sync set and return, so broker 1 alone has the record.
        for id in [2, 3] {
            world.pause(id);
            world.start(id);
        }
        world.read_metadata(1, 0).unwrap();
        world.produce(1, 0);
        assert_eq!(world.acknowledged[&0].len(), 1);
        world.pause(1);
        world.read_metadata(2, 0).unwrap();
        assert_eq!((world.outcome.unclean, world.acknowledged[&0].len()), (1, 0));
        world.produce(1, 0);
        assert_eq!(world.acknowledged[&0].len(), 0, "broker 1 still takes itself for the leader");
        world.produce(2, 0);
        assert_eq!(world.acknowledged[&0].len(), 1, "broker 2 leads");
    }

    #[test]
    fn no_acknowledged_record_is_lost() {
        let mut total = ReplicationOutcome::default();
        for seed in 0..100 {
            let outcome = run(seed, 600).unwrap_or_else(|broken| panic!("seed {seed}, {broken}"));
            total.acknowledged += outcome.acknowledged;
            total.elections += outcome.elections;
            total.unclean += outcome.unclean;
            total.moved += outcome.moved;
        }
        // The world is no good if little happens in it.
        assert!(total.acknowledged > 500 && total.elections > 500 && total.moved > 5, "{total:?}");
        assert!(total.unclean * 2 < total.elections, "{total:?}");
    }
}
