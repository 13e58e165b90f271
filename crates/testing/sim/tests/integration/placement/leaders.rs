//! The placement service on each member that acts as the leader. It decides from that member's state, even a stale one.

use std::collections::BTreeMap;

use conclave_sim::ensemble::MEMBERS;
use node::{Answer, NodeId};
use shards::group::{Group, Limits};
use shards::store;

use super::GROUP;
use super::client::{Client, Sender, outcome};

/// A member, and the term in which it leads.
pub(crate) type Leader = (NodeId, u64);

#[derive(Default)]
pub(crate) struct Leaders {
    /// Each group with the revision up to which it has the changes.
    groups: BTreeMap<Leader, (Group, u64)>,
    pub(crate) started: u64,
}

impl Leaders {
    pub(crate) fn turn(&mut self, client: &mut Client) {
        let now = u64::try_from(client.now.as_millis()).unwrap();
        self.groups.retain(|(member, term), _| client.ensemble.led_term(*member) == Some(*term));
        for member in MEMBERS {
            let Some(term) = client.ensemble.led_term(member) else { continue };
            let leader = (member, term);
            let state = &client.ensemble.published(member).unwrap().state;
            let Some((group, revision)) = self.groups.get_mut(&leader) else {
                // The simulated members have small entries.
                let limits = Limits { transaction_operations: 24, transaction_bytes: 3_000, ..Limits::default() };
                if let Some(group) = store::load(state, GROUP, limits, now) {
                    self.groups.insert(leader, (group, state.revision()));
                    self.started += 1;
                }
                continue;
            };
            let changes = state.unreclaimed_changes_of(etcd::KEYS, *revision + 1).unwrap();
            let changes = changes.filter(|change| change.table == etcd::KEYS);
            if let Some(newest) = changes.inspect(|change| store::apply(group, change)).last() {
                group.advance(newest.revision, now);
            }
            *revision = state.revision();
            if let Some(transaction) = group.next_transaction(now) {
                client.write(Sender::Leader(leader), &store::request(transaction));
            }
        }
    }

    pub(crate) fn answered(&mut self, leader: Leader, answer: Option<Answer>) {
        if let Some((group, _)) = self.groups.get_mut(&leader) {
            group.finish(outcome(answer));
        }
    }
}
