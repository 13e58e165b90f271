//! The typed view for the admin address: figures, problems and clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use frontend::view::{Browser, Client, Page, Problem, Summary};
use frontend::{MetricsPage, ProtocolView};
use node::Meter;
use tokio::sync::watch::Receiver;

use crate::balance::{Explainer, Observed, brokers_without_rack, moves_under_way};
use crate::explain::{broker_subject, find_partition};
use crate::labels::{
    BROKERS_BEHIND_METADATA, BROKERS_CHANGING_CONTROLLER, BROKERS_WITHOUT_RACK, BROKERS_WITHOUT_SIZES,
    FAILED_LOG_DIRECTORIES, FENCED_BROKERS, FULL_DISKS, OFFLINE_PARTITIONS, STALLED_FOLLOWERS, STALLED_MOVES,
    UNDER_MIN_ISR_PARTITIONS, UNDER_REPLICATED_PARTITIONS, UNRESPONSIVE_BROKERS,
};
use crate::metrics;
use crate::prepare::{below_min_in_sync, has_replica_directory};
use crate::records::{NO_LEADER, PartitionRecord};
use crate::serve::Shared;
use crate::settings::Rules;
use crate::tables::{BROKERS, PARTITIONS, PROTOCOL, TOPICS, Tables};

/// The view of one member.
pub(crate) struct KafkaView {
    pub(crate) shared: Arc<Shared>,
    /// Whether this member is the active controller.
    pub(crate) active: Receiver<bool>,
    pub(crate) browser: Arc<dyn Browser>,
}

impl ProtocolView for KafkaView {
    fn summary(&self) -> Summary {
        let view = self.shared.member.view();
        let tables = Tables(&view);
        let mut summary = summary(tables, &self.shared.settings.rules);
        if self.shared.is_active() {
            summary = with_health(summary, tables, &self.shared);
        } else if self.shared.contacts().is_awaited(Instant::now()) {
            let mut cut_off = BROKERS_CHANGING_CONTROLLER.warning().local();
            for subject in self.shared.member.unreached().remove(&PROTOCOL).unwrap_or_default() {
                cut_off.add(|| subject);
            }
            summary = summary.problem(cut_off);
        }
        with_balancing(summary, tables, &self.shared.balance.observed())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        let view = self.shared.member.view();
        // The first epoch begins only with the first broker. That is no fault, so the leader counts until then.
        let awaits_brokers = Tables(&view).quorum().is_none() && self.shared.member.is_confirmed_leader();
        let is_active = awaits_brokers || *self.active.borrow();
        metrics::write(page, Tables(&view), is_active);
        metrics::write_counters(page, &self.shared);
        metrics::write_balancing(page, Tables(&view), &self.shared.balance.observed());
    }

    fn clients(&self, page: &mut Page<Client>) {
        // A connection has a user once it is authenticated.
        let describe =
            |meter: &Meter, client: Client| meter.user().map(|_| client.field("broker", meter.details::<i32>()));
        page.offer_connections(&self.shared.member, crate::tables::PROTOCOL, describe);
    }

    /// Only the active controller has the sizes and the delays that the deciders use.
    fn explain_local(&self, subject: &str) -> Vec<String> {
        let view = self.shared.member.view();
        let tables = Tables(&view);
        match find_partition(tables, subject) {
            Ok((topic, partition)) if self.shared.is_active() => {
                Explainer::new(tables, &self.shared.balance.observed()).lines(topic, &partition)
            }
            _ => Vec::new(),
        }
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::clone(&self.browser))
    }
}

pub(crate) fn summary(tables: Tables<'_>, rules: &Rules) -> Summary {
    let mut offline = OFFLINE_PARTITIONS.critical();
    let mut under_replicated = UNDER_REPLICATED_PARTITIONS.warning();
    let mut fenced = FENCED_BROKERS.warning();
    let mut under_min = UNDER_MIN_ISR_PARTITIONS.critical();
    let is_below_min = below_min_in_sync(tables, rules);

    let brokers: BTreeMap<_, _> = tables.brokers().into_iter().map(|broker| (broker.broker_id, broker)).collect();
    let mut without_directory = BTreeSet::new();
    let mut missed = BTreeSet::new();
    for partition in tables.partitions_under(&[]) {
        let name =
            || format!("{}-{}", tables.topic_name(partition.topic_id).unwrap_or_default(), partition.partition_id);
        if partition.leader == NO_LEADER {
            offline.add(name);
        } else if is_under_replicated(&partition) {
            under_replicated.add(name);
            if is_below_min(&partition) {
                under_min.add(name);
            }
        } else {
            continue;
        }

        let replicas = partition.replicas.iter().filter_map(|replica| brokers.get(replica));
        missed.extend(replicas.clone().filter(|broker| broker.fenced).map(|broker| broker.broker_id));
        let lost = replicas.filter(|broker| !broker.fenced && !has_replica_directory(broker, &partition));
        without_directory.extend(lost.map(|broker| broker.broker_id));
    }

    for broker in brokers.values().filter(|broker| broker.fenced) {
        fenced.add(|| broker_subject(broker.broker_id));
    }

    let balance = tables.balance();
    let staying = brokers.values().filter(|broker| !broker.fenced || missed.contains(&broker.broker_id));
    let without_rack = brokers_without_rack(staying.filter(|broker| !balance.is_draining(broker.broker_id)));

    Summary::default()
        .figure("brokers", tables.0.len(BROKERS))
        .figure("topics", tables.0.len(TOPICS))
        .figure("partitions", tables.0.len(PARTITIONS))
        .problem(offline)
        .problem(under_min)
        .problem(under_replicated)
        .problem(fenced)
        .problem(of_brokers(FAILED_LOG_DIRECTORIES.warning(), without_directory))
        .problem(of_brokers(BROKERS_WITHOUT_RACK.warning(), without_rack))
}

fn of_brokers(mut problem: Problem, brokers: impl IntoIterator<Item = i32>) -> Problem {
    for broker in brokers {
        problem.add(|| broker_subject(broker));
    }
    problem
}

/// Adds the brokers that send heartbeats to the active controller, and do no work.
fn with_health(summary: Summary, tables: Tables<'_>, shared: &Shared) -> Summary {
    let findings = shared.findings.borrow().clone();
    let brokers = tables.brokers().into_iter().map(|broker| broker.broker_id);
    let behind = brokers.filter(|&broker| shared.contacts().is_behind(tables, broker));
    summary
        .problem(of_brokers(STALLED_FOLLOWERS.critical().local(), findings.stalled))
        .problem(of_brokers(UNRESPONSIVE_BROKERS.warning().local(), findings.unresponsive))
        .problem(of_brokers(BROKERS_BEHIND_METADATA.warning().local(), behind))
}

/// Adds the number of moves while there are any, and the problems that only the active controller sees.
pub(crate) fn with_balancing(mut summary: Summary, tables: Tables<'_>, observed: &Observed) -> Summary {
    let mut stalled = STALLED_MOVES.warning().local();
    let mut without_sizes = BROKERS_WITHOUT_SIZES.warning().local();
    let moves: Vec<_> = moves_under_way(tables).collect();
    for moving in moves.iter().filter(|one| observed.sizes.is_stalled(one.topic_id, one.partition, one.to)) {
        stalled.add(|| moving.name());
    }
    for broker in observed.brokers_without_sizes() {
        without_sizes.add(|| broker_subject(broker));
    }
    if !moves.is_empty() {
        summary = summary.figure("moves", moves.len());
    }
    let mark = tables.balance().settings.disk_high_percent;
    // The last answer of a fenced broker stays, however old it is.
    let running = tables.brokers().into_iter().filter(|broker| !broker.fenced).map(|broker| broker.broker_id);
    let full = running.filter(|&id| observed.sizes.is_above(id, mark));
    summary.problem(stalled).problem(without_sizes).problem(of_brokers(FULL_DISKS.warning().local(), full))
}

/// As in Kafka, replicas that a reassignment adds are not missed.
pub(crate) fn is_under_replicated(partition: &PartitionRecord) -> bool {
    partition.isr.len() + partition.adding_replicas.len() < partition.replicas.len()
}
