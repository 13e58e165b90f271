//! Metrics of Sentinel on the page `/metrics/sentinel`. Changes nothing.

use std::sync::atomic::Ordering;

use frontend::MetricsPage;
use frontend::view::metrics::label;

use crate::controller::{Mode, Topology};
use crate::serve::Shared;
use crate::settings::PROTOCOL_NAME;
use crate::view::{down_replicas, has_master, promotable, sets};

/// The name, the help and the value of a gauge with one series for each set.
type SetGauge = (&'static str, &'static str, fn(&Topology) -> u64);

const SET_GAUGES: [SetGauge; 6] = [
    ("sentinel_has_master", "1 if the master is not down, and no failover has changed a role.", |set| {
        has_master(set).into()
    }),
    ("sentinel_master_epoch", "Rises with each change of the master.", |set| set.epoch),
    ("sentinel_promotable_replicas", "Replicas that can replace the master.", |set| promotable(set).count() as u64),
    ("sentinel_down_replicas", "Replicas that are down.", |set| down_replicas(set).count() as u64),
    ("sentinel_held_servers", "Servers with data that the master may lack.", |set| set.held().count() as u64),
    ("sentinel_following", "1 during a move, while Redis's Sentinels manage the set.", |set| {
        (set.mode() == Mode::Following).into()
    }),
];

/// Writes all metrics.
pub(crate) fn write(shared: &Shared, page: &mut MetricsPage) {
    let view = shared.member.view();
    let values = |topology: &Topology| SET_GAUGES.map(|(_, _, value)| value(topology));
    let series: Vec<_> = sets(&view, &[]).map(|(name, set)| (label("set", &name), values(&set.topology))).collect();
    page.gauge("sentinel_sets", "Replica sets.", series.len());
    for (index, (name, help, _)) in SET_GAUGES.into_iter().enumerate() {
        page.head(name, "gauge", help);
        for (labels, values) in &series {
            page.line(name, labels, values[index]);
        }
    }
    let help = "Answers from a state that no leader has confirmed.";
    page.counter("sentinel_unconfirmed_answers_total", help, shared.stale_reads.load(Ordering::Relaxed));
    shared.server.write_metrics(PROTOCOL_NAME, page);
}
