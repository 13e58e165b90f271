//! Metrics under the names of Kafka's controllers: those that the JMX exporter makes of `kafka.controller`, in
//! lower case. Those of balancing have names of their own.

use frontend::MetricsPage;

use crate::balance::{Observed, moves_under_way};
use crate::records::NO_LEADER;
use crate::serve::Shared;
use crate::tables::{TOPICS, Tables};

/// Writes the metrics of Kafka's controllers. `is_active`: this member is the active controller.
pub(crate) fn write(page: &mut MetricsPage, tables: Tables<'_>, is_active: bool) {
    let brokers = tables.brokers();
    let fenced = brokers.iter().filter(|broker| broker.fenced).count();
    let mut partitions = 0;
    let mut offline = 0;
    let mut misled = 0;
    for partition in tables.partitions_under(&[]) {
        partitions += 1;
        offline += usize::from(partition.leader == NO_LEADER);
        misled += usize::from(partition.replicas.first() != Some(&partition.leader));
    }
    let quorum = tables.quorum().unwrap_or_default();

    let mut gauge = |name: &str, help: &str, value: i64| page.gauge(&format!("kafka_{name}"), help, value);
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    gauge("controller_kafkacontroller_activecontrollercount", "1 on the active controller", i64::from(is_active));
    gauge("controller_kafkacontroller_activebrokercount", "Brokers that are not fenced", count(brokers.len() - fenced));
    gauge("controller_kafkacontroller_fencedbrokercount", "Fenced brokers", count(fenced));
    gauge("controller_kafkacontroller_globaltopiccount", "Topics", count(tables.0.len(TOPICS)));
    gauge("controller_kafkacontroller_globalpartitioncount", "Partitions", count(partitions));
    gauge("controller_kafkacontroller_offlinepartitionscount", "Partitions without a leader", count(offline));
    gauge(
        "controller_kafkacontroller_preferredreplicaimbalancecount",
        "Partitions that are not led by their first replica",
        count(misled),
    );

    let applied = quorum.end_offset - 1;
    gauge("controller_kafkacontroller_lastappliedrecordoffset", "Last offset of the metadata log", applied);
    gauge("server_raftmetrics_current_leader", "Controller ID of the leader", quorum.leader.into());
    gauge("server_raftmetrics_current_epoch", "Epoch of the leader", quorum.epoch.into());
    gauge("server_raftmetrics_high_watermark", "End of the metadata log", quorum.end_offset);
}

/// Writes the metrics that each member counts for itself. Kafka declares all but the first one as gauges.
pub(crate) fn write_counters(page: &mut MetricsPage, shared: &Shared) {
    let counters = *shared.counters();
    let status = shared.member.status();
    page.counter(
        "kafka_controller_controllerstats_uncleanleaderelections_total",
        "Elections of a partition leader that may lack records",
        counters.unclean_elections,
    );

    // The age of the last record would grow without a fault, because a quiet log gets no records.
    let lag = counters.leaderless_since.map_or(0, |since| since.elapsed().as_millis());
    page.gauge(
        "kafka_controller_kafkacontroller_lastappliedrecordlagms",
        "Milliseconds for which this member has followed no leader",
        lag,
    );

    page.gauge(
        "kafka_controller_kafkacontroller_metadataerrorcount",
        "Times that the state of this member differed from the leader's",
        status.counters.healed.max(u64::from(status.diverged)),
    );
    page.gauge(
        "kafka_controller_kafkacontroller_newactivecontrollerscount",
        "New active controllers that this member has seen",
        counters.new_controllers,
    );
    page.gauge(
        "kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount",
        "Heartbeats of brokers whose decision timed out",
        counters.timed_out_heartbeats,
    );
}

/// Only the active controller knows the planned moves.
pub(crate) fn write_balancing(page: &mut MetricsPage, tables: Tables<'_>, observed: &Observed) {
    page.gauge("kafka_balance_moves", "Moves of replicas that Conclave has under way", moves_under_way(tables).count());
    page.gauge("kafka_balance_planned_moves", "Moves that have not started yet", observed.planned_moves());
    page.gauge(
        "kafka_balance_draining_brokers",
        "Brokers that are draining or drained",
        tables.balance().draining.len(),
    );
}
