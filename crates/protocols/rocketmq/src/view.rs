//! The typed view of RocketMQ for the admin address: figures, problems and clients. Changes nothing.

use std::sync::Arc;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::State;

use crate::browser::RocketMqBrowser;
use crate::explain::broker_subject;
use crate::labels::{ROUTE_LIMITS, SETS_WITHOUT_MASTER, SUSPECTED_BROKERS, UNDER_REPLICATED_SETS, WAITING_SETS};
use crate::prepare::Limits;
use crate::serve::Shared;
use crate::tables::{self, BROKERS, Broker, MASTER, ReplicaSet, TOPICS};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        self.observed_problems(&view).into_iter().fold(summary(&view, self.settings.limits), Summary::problem)
    }

    fn metrics(&self, page: &mut MetricsPage) {
        crate::metrics::write(self, page);
    }

    fn clients(&self, page: &mut Page<Client>) {
        page.offer_connections(&self.member, crate::prepare::PROTOCOL, |meter, client| {
            Some(
                client
                    .field("broker", meter.details::<Arc<str>>().as_deref())
                    .field("requests", meter.counts().requests),
            )
        });
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(RocketMqBrowser { member: self.member.clone(), settings: self.settings.clone() }))
    }
}

/// The figures and problems of a state.
pub(crate) fn summary(state: &State, limits: Limits) -> Summary {
    let mut without_master = SETS_WITHOUT_MASTER.critical();
    let mut waiting = WAITING_SETS.warning();
    let mut under_replicated = UNDER_REPLICATED_SETS.warning();
    let mut sets = 0_usize;
    for name in tables::set_names(state, &[]) {
        sets += 1;
        let set = tables::replica_set(state, &name);
        if master_address(state, &name, set.as_ref()).is_none() {
            without_master.add(|| name.clone());
        }
        match set {
            Some(set) if set.takeover.is_some() => waiting.add(|| name),
            Some(set) if set.is_under_replicated(state, &name) => under_replicated.add(|| name),
            _ => {}
        }
    }

    let mut suspected = SUSPECTED_BROKERS.warning();
    for (_, _, broker) in tables::all_brokers(state).iter().filter(|(_, _, broker)| broker.is_suspected) {
        suspected.add(|| broker_subject(&broker.address));
    }

    Summary::default()
        .figure("broker_sets", sets)
        .figure("brokers", state.len(BROKERS))
        .figure("topic_routes", state.len(TOPICS))
        .problem(without_master)
        .problem(waiting)
        .problem(under_replicated)
        .problem(suspected)
        .problem(ROUTE_LIMITS.warning().with_count(limits.reached(state)))
}

/// The master that the controller has elected. For a set that it does not control yet, the master in the routes.
pub(crate) fn master_address(state: &State, name: &str, set: Option<&ReplicaSet>) -> Option<String> {
    if let Some(set) = set.filter(|set| !set.is_open()) {
        return set.master_address().map(|(_, address)| address.to_owned());
    }
    let row = state.get(BROKERS, &tables::key(name, &MASTER.to_be_bytes()))?;
    Some(tables::decode::<Broker>(row.value()).address)
}
