//! Problems that this member observes in heartbeats and answers of brokers. Those of the replicated state are in [`crate::view`].

use frontend::view::Problem;
use state::State;

use super::Shared;
use crate::labels::{FULL_DISKS, MASTERS_WITHOUT_ROUTE, STALLED_DISKS, STALLED_SLAVES, UNRESPONSIVE_MASTERS};
use crate::progress::store::Fault;
use crate::tables;

impl Shared {
    /// The reasons for which living masters fail their producers. Only the leader reports them, so each counts once.
    pub(crate) fn observed_problems(&self, state: &State) -> Vec<Problem> {
        if !self.member.is_confirmed_leader() {
            return Vec::new();
        }

        let mut unrouted = MASTERS_WITHOUT_ROUTE.critical();
        let mut slaves = STALLED_SLAVES.warning();
        for (name, set) in tables::replica_sets(state) {
            self.heartbeats.with_progress(&name, |progress, now| {
                if progress.has_unrouted_master(&set, now) {
                    unrouted.add(|| name.clone());
                }
                if progress.has_stalled_slave(&set, now) {
                    slaves.add(|| name.clone());
                }
            });
        }

        let mut full = FULL_DISKS.critical();
        let mut stalled = STALLED_DISKS.warning();
        let mut unresponsive = UNRESPONSIVE_MASTERS.warning();
        for ((name, _), fault) in self.store_faults.lock().iter() {
            let problem = match fault {
                Fault::FullDisk => &mut full,
                Fault::StalledDisk => &mut stalled,
                Fault::Unresponsive => &mut unresponsive,
            };
            problem.add(|| name.clone());
        }

        [unrouted, slaves, full, stalled, unresponsive].map(Problem::local).into()
    }
}
