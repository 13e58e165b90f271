//! Limits on the brokers and topics in the tables. Registrations pass the quota, so these limits bound them.
//!
//! A set that leaves the routes is remembered with its number of topics. It may bring as many back although other sets have reached
//! the limits meanwhile. All sets together never pass twice the limits.

use state::{LeaseId, State, Transaction};

use super::controller::REPLICAS_MAX;
use crate::error::code;
use crate::tables::{self, BROKERS, CHANGES, MAPPINGS, SETS, TOPICS, key};
use crate::wire::Response;

/// The first part of the keys of former sets in [`CHANGES`]. The value is the number of topics as eight bytes.
const FORMER: &str = "former";

/// The keys of the same names in the section `[rocketmq]`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) brokers: usize,
    pub(crate) topics: usize,
    pub(crate) route_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { brokers: 4096, topics: 1_000_000, route_bytes: 192 << 20 }
    }
}

/// A refusal of the leader by a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TooMany {
    Topics,
    Brokers,
    BrokersInSet,
}

impl TooMany {
    /// The start of the remark. It is part of the format of the leader's reply, which has no other mark: do not reword it.
    fn mark(self) -> &'static str {
        match self {
            TooMany::Topics => "too many topics: ",
            TooMany::Brokers => "too many brokers: ",
            TooMany::BrokersInSet => "too many brokers in set ",
        }
    }

    fn refusal(self, details: &str) -> Response {
        Response::refused(code::SYSTEM_ERROR, [self.mark(), details].concat())
    }

    /// The limit that has caused an answer, if there is one.
    pub(crate) fn of(answer: &Response) -> Option<TooMany> {
        if answer.code != code::SYSTEM_ERROR {
            return None;
        }
        let remark = answer.remark.as_deref()?;
        [TooMany::Topics, TooMany::Brokers, TooMany::BrokersInSet]
            .into_iter()
            .find(|kind| remark.starts_with(kind.mark()))
    }
}

/// Whether one set may add topics. It is asked before each new row.
pub(super) struct TopicBudget {
    limits: Limits,
    /// How many more rows the set had when it left.
    returning: usize,
    /// How many rows were refused.
    refused: usize,
}

impl TopicBudget {
    pub(super) fn of(limits: Limits, state: &State, set: &str) -> TopicBudget {
        let returning = former_rows(state, set).map_or(0, |rows| rows.saturating_sub(rows_of(state, set)));
        TopicBudget { limits, returning, refused: 0 }
    }

    /// Whether a topic or a mapping may be added. The last one may pass the limit in bytes. So after a mapping without room, its topic
    /// has none either.
    pub(super) fn takes(&mut self, state: &State) -> bool {
        let factor = if self.returning > 0 { 2 } else { 1 };
        let held = state.table_bytes(TOPICS) + state.table_bytes(MAPPINGS);
        let fits = state.len(TOPICS) < factor * self.limits.topics && held < (factor * self.limits.route_bytes) as u64;
        self.returning = self.returning.saturating_sub(1);
        self.refused += usize::from(!fits);
        fits
    }

    pub(super) fn has_refused(&self) -> bool {
        self.refused > 0
    }
}

impl Limits {
    /// The answer to a request whose new topics were left out. All else of it is written.
    pub(super) fn too_many_topics(self) -> Response {
        let Limits { topics, route_bytes, .. } = self;
        let details = format!(
            "new topics get no route, the limits are rocketmq.topics = {topics} and rocketmq.route_bytes = \
             {route_bytes}. Delete topics, or raise the limits"
        );
        TooMany::Topics.refusal(&details).with(super::IS_PARTLY_TAKEN, true)
    }

    /// The number of these limits that the state has reached.
    pub(crate) fn reached(self, state: &State) -> u64 {
        let route_bytes = state.table_bytes(TOPICS) + state.table_bytes(MAPPINGS);
        u64::from(state.len(BROKERS).max(state.len(SETS)) >= self.brokers)
            + u64::from(state.len(TOPICS) >= self.topics)
            + u64::from(route_bytes >= self.route_bytes as u64)
    }

    /// Refuses a further broker of a set that has `known` ones, if there is no room for it.
    pub(super) fn admit_broker(self, state: &State, set: &str, known: usize) -> Result<(), Response> {
        if known >= REPLICAS_MAX {
            return Err(TooMany::BrokersInSet.refusal(&format!("{set}: the limit is {REPLICAS_MAX}")));
        }
        let factor = if known > 0 || former_rows(state, set).is_some() { 2 } else { 1 };
        if state.len(BROKERS) < factor * self.brokers { Ok(()) } else { Err(self.too_many_brokers()) }
    }

    /// Refuses a replica that the controller does not know, if there is no room for it.
    pub(super) fn admit_replica(self, state: &State, set: &str, id: u64) -> Result<(), Response> {
        if state.len(SETS) >= self.brokers && state.get(SETS, set.as_bytes()).is_none() {
            return Err(self.too_many_brokers());
        }
        // Several tasks read all of these rows, a few times a second.
        let limit = self.brokers as u64 * REPLICA_BYTES;
        let is_known = || tables::replica_set(state, set).is_some_and(|set| set.replicas.contains_key(&id));
        if state.table_bytes(SETS) < limit || is_known() { Ok(()) } else { Err(self.too_many_brokers()) }
    }

    fn too_many_brokers(self) -> Response {
        TooMany::Brokers.refusal(&format!("the limit is rocketmq.brokers = {}. Raise it", self.brokers))
    }

    /// Remembers a set that loses its topics. Beyond `rocketmq.brokers` such sets, one of them is forgotten.
    pub(super) fn remember(self, transaction: &mut Transaction<'_>, set: &str) {
        let state = transaction.state();
        let rows = rows_of(state, set) as u64;
        let is_new = former_rows(state, set).is_none();
        let first = state.prefix(CHANGES, &key(FORMER, &[])).next().map(|(key, _)| key.to_vec());
        if let Some(first) = first
            && is_new
            && state.len(CHANGES) > self.brokers
        {
            transaction.delete(CHANGES, &first);
        }
        transaction.put(CHANGES, &key(FORMER, set.as_bytes()), &rows.to_be_bytes(), LeaseId::NONE);
    }
}

/// What the controller may hold for each broker of `rocketmq.brokers`. A usual replica takes a tenth of it.
const REPLICA_BYTES: u64 = 1024;

/// The topics and mappings of a set.
fn rows_of(state: &State, set: &str) -> usize {
    tables::count_of_set(state, TOPICS, set) + tables::count_of_set(state, MAPPINGS, set)
}

fn former_rows(state: &State, set: &str) -> Option<usize> {
    let row = state.get(CHANGES, &key(FORMER, set.as_bytes()))?;
    usize::try_from(tables::id(row.value())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_all_releases_know_a_limit_by_the_start_of_the_remark() {
        let limits = Limits::default();
        let full_set = limits.admit_broker(&State::new(&tables::SPECS), "b", REPLICAS_MAX).unwrap_err();
        let cases = [
            (limits.too_many_topics(), "too many topics: ", TooMany::Topics),
            (limits.too_many_brokers(), "too many brokers: ", TooMany::Brokers),
            (full_set, "too many brokers in set b", TooMany::BrokersInSet),
        ];
        for (answer, start, kind) in cases {
            assert_eq!(TooMany::of(&answer), Some(kind));
            assert!(answer.remark.unwrap().starts_with(start), "{kind:?}");
        }
    }
}
