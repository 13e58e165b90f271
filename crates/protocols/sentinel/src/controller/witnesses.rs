//! The test of the replicas' links, before a silent master counts as failed. Changes no role and no row.
//!
//! An idle master sends its replicas nothing for 10 seconds, and their links stay up for a minute after it hangs. So a link proves nothing,
//! but a new link does. Each linked replica closes its link, and Redis connects again at once without a full copy. If that succeeds, the
//! master runs, and this member is cut off from it.

use std::time::Duration;

use super::observed::LinkTest;
use super::{Address, Command, Controller, Server};

/// The silence before a passed test is repeated. It exceeds the default of `repl-ping-replica-period`, whose pings show progress.
const REPEAT_AFTER: Duration = Duration::from_secs(12);

impl Controller {
    /// Whether a replica may still show that the master runs.
    pub(super) fn awaits_witness(&self) -> bool {
        let is_awaited = |replica: &Server| match self.link_test(replica) {
            LinkTest::Untested => self.is_linked_to_master(replica),
            LinkTest::Closed(time) => {
                let sample = self.observed(&replica.address).and_then(|observed| observed.sample.as_ref());
                self.recent_info(replica, self.options().answer_wait()).is_some()
                    && sample.is_some_and(|sample| sample.asked_at < time + self.options().relink_wait())
            }
            LinkTest::Rejected => false,
        };
        self.may_test_links() && self.topology().replicas.iter().any(is_awaited)
    }

    /// Tests all links, since some replicas may be cut off together with this member.
    pub(super) fn test_links(&mut self) {
        let is_due = self.is_master_overdue() && (!self.health().is_cut_off() || self.master_silence() >= REPEAT_AFTER);
        if !is_due || !self.may_test_links() {
            return;
        }
        let is_untested =
            |replica: &&Server| self.link_test(replica) == LinkTest::Untested && self.is_linked_to_master(replica);
        let untested: Vec<Address> =
            self.topology().replicas.iter().filter(is_untested).map(|replica| replica.address.clone()).collect();
        for address in untested {
            self.send(&address, Command::Relink);
        }
    }

    /// A demoted master accepts no new link, and takes no writes either.
    fn may_test_links(&self) -> bool {
        self.is_in_charge() && !self.topology().is_changing_roles()
    }

    pub(super) fn link_test(&self, replica: &Server) -> LinkTest {
        self.observed(&replica.address).map(|observed| observed.link_test).unwrap_or_default()
    }
}
