//! Data for the admin address and `conclave status`: figures, problems and clients. Shows no password.

use std::iter::from_fn;
use std::ops::Bound;
use std::sync::Arc;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::State;

use crate::browser::SentinelBrowser;
use crate::browser::labels::{
    DOWN_REPLICAS, FOLLOWING_SETS, FULL_SETS, HELD_SERVERS, LAGGING_REPLICAS, SECOND_MASTERS, SERVER_ERRORS,
    SETS_WITHOUT_MASTER, SETS_WITHOUT_REPLICA, UNHEARD_SETS, UNSAVED_ROLES,
};
use crate::controller::{Mode, Server, Topology};
use crate::driver::SetObservations;
use crate::serve::Shared;
use crate::tables::{self, ReplicaSet, SETS};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        let mut problems = [
            SETS_WITHOUT_MASTER.critical(),
            SETS_WITHOUT_REPLICA.warning(),
            DOWN_REPLICAS.warning(),
            FOLLOWING_SETS.warning(),
            LAGGING_REPLICAS.warning(),
            UNSAVED_ROLES.warning(),
        ];
        let mut held = HELD_SERVERS.warning();
        let mut second_masters = SECOND_MASTERS.critical().local();
        let mut replicas = 0;
        let mut errors = SERVER_ERRORS.warning().local();
        let mut unheard = UNHEARD_SETS.warning().local();
        let mut full = FULL_SETS.warning().local();

        for (name, ReplicaSet { topology, .. }) in sets(&view, &[]) {
            replicas += topology.replicas.len();
            for (problem, _) in problems.iter_mut().zip(problems_of(&topology)).filter(|(_, is_open)| *is_open) {
                problem.add(|| name.clone());
            }
            if let Some((_, data)) = topology.held().next() {
                if held.count == 0 {
                    held.advice = format!("When it was held, {data}. {}", held.advice);
                }
                held.add(|| name.clone());
            }

            let Some(observed) = self.observations.of_set(name.as_bytes()) else { continue };
            if observed.hello_error.is_some() && observed.servers.values().any(|server| server.is_connected) {
                unheard.add(|| name.clone());
            }
            if observed.second_master.is_some() {
                second_masters.add(|| name.clone());
            }
            if observed.has_unmonitored_replica {
                full.add(|| name.clone());
            }
            if has_errors(&topology, &observed) {
                errors.add(|| name);
            }
        }

        let figures = Summary::default().figure("sets", view.len(SETS)).figure("replicas", replicas);
        problems.into_iter().chain([held, second_masters, errors, unheard, full]).fold(figures, Summary::problem)
    }

    fn metrics(&self, page: &mut MetricsPage) {
        crate::metrics::write(self, page);
    }

    fn clients(&self, page: &mut Page<Client>) {
        self.server.list_clients(page);
    }

    fn explain_local(&self, subject: &str) -> Vec<String> {
        self.observations
            .of_set(subject.as_bytes())
            .map(|observed| crate::explain::observed(&observed))
            .unwrap_or_default()
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(SentinelBrowser {
            member: self.member.clone(),
            password: self.server.password().clone(),
            demands_certificates: self.settings.listener.demands_certificates(),
            observations: self.observations.clone(),
        }))
    }
}

/// The sets with their names, from the name `start` on.
pub(crate) fn sets<'a>(state: &'a State, start: &[u8]) -> impl Iterator<Item = (String, ReplicaSet)> + use<'a> {
    let mut rows = state.range(SETS, Bound::Included(start), Bound::Unbounded);
    from_fn(move || {
        rows.next().map(|(name, row)| (String::from_utf8_lossy(name).into_owned(), tables::decode(row.value())))
    })
}

/// Whether the address that clients get takes writes, apart from a pause.
pub(crate) fn has_master(topology: &Topology) -> bool {
    !topology.master.is_down && !topology.is_changing_roles()
}

/// The replicas that could replace the master.
pub(crate) fn promotable(topology: &Topology) -> impl Iterator<Item = &Server> {
    topology.replicas.iter().filter(|replica| replica.is_eligible() && !replica.is_down)
}

pub(crate) fn down_replicas(topology: &Topology) -> impl Iterator<Item = &Server> {
    topology.replicas.iter().filter(|replica| replica.is_down)
}

/// Whether the set has no master, has no promotable replica, has a replica that is down, follows Redis's Sentinels,
/// has a replica that lags, and has a server that cannot save its role.
pub(crate) fn problems_of(topology: &Topology) -> [bool; 6] {
    [
        !has_master(topology),
        promotable(topology).next().is_none(),
        down_replicas(topology).next().is_some(),
        topology.mode() == Mode::Following,
        topology.replicas.iter().any(|replica| replica.is_lagging && !replica.is_down && replica.held.is_none()),
        topology.servers().any(|server| server.has_unsaved_role && !server.is_down),
    ]
}

/// Whether a server that is not down fails the leader's requests, as with a wrong password.
fn has_errors(topology: &Topology, observed: &SetObservations) -> bool {
    let mut running = topology.servers().filter(|server| !server.is_down);
    running.any(|server| observed.servers.get(&server.address.to_string()).is_some_and(|seen| seen.error.is_some()))
}
