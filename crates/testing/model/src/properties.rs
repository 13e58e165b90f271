//! The properties that are checked in each world, and the `stateright` model that combines them with the transitions.
//! A *world* is one bounded scenario.

use raft::testing::SafetyProperty;
use stateright::{Model, Property};

use super::configuration::{Configuration, Wanted};
use super::transitions::{Action, ModelState};

fn elected(world: &Configuration, state: &ModelState) -> bool {
    state.cluster.ledger.elections() > (world.begin)().ledger.elections()
}

impl Wanted {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Elected => "elected",
            Self::ElectedAtFirst => "elected at the first attempt",
            Self::Committed => "committed",
            Self::Reconfigured => "reconfigured",
            Self::SnapshotInstalled => "snapshot installed",
            Self::ReadServed => "read served",
            Self::HandedOver => "handed over",
            Self::Overwritten => "overwritten",
        }
    }

    fn property(self) -> Property<Configuration> {
        let condition: fn(&Configuration, &ModelState) -> bool = match self {
            Self::Elected => elected,
            Self::ElectedAtFirst => {
                |world, state| elected(world, state) && state.left.elections + 1 == world.budget.elections
            }
            Self::Committed => {
                |world, state| state.left.proposals < world.budget.proposals && state.cluster.ledger.acknowledged() > 0
            }
            Self::Reconfigured => |_, state| state.cluster.ledger.reconfigurations() > 0,
            Self::SnapshotInstalled => |_, state| state.installed,
            Self::ReadServed => |_, state| state.served,
            Self::HandedOver => |_, state| state.handed_over,
            Self::Overwritten => |_, state| state.cluster.ledger.overwritten() > 0,
        };
        Property::sometimes(self.name(), condition)
    }
}

/// The property that covers every panic that names no [`SafetyProperty`].
pub(super) const OWN_ASSERTIONS: &str = "the core's own assertions";

/// The `stateright` property for a safety property. Conditions are function pointers, so each needs its own closure.
fn always_holds(property: SafetyProperty) -> Property<Configuration> {
    fn holds(state: &ModelState, property: SafetyProperty) -> bool {
        state.violation.as_deref().and_then(SafetyProperty::broken_by) != Some(property)
    }
    let condition: fn(&Configuration, &ModelState) -> bool = match property {
        SafetyProperty::OneLeaderPerTerm => |_, state| holds(state, SafetyProperty::OneLeaderPerTerm),
        SafetyProperty::LogMatching => |_, state| holds(state, SafetyProperty::LogMatching),
        SafetyProperty::LeaderCompleteness => |_, state| holds(state, SafetyProperty::LeaderCompleteness),
        SafetyProperty::StateMachineSafety => |_, state| holds(state, SafetyProperty::StateMachineSafety),
        SafetyProperty::CommittedIsDurable => |_, state| holds(state, SafetyProperty::CommittedIsDurable),
        SafetyProperty::AcknowledgedSurvives => |_, state| holds(state, SafetyProperty::AcknowledgedSurvives),
        SafetyProperty::FreshReads => |_, state| holds(state, SafetyProperty::FreshReads),
        SafetyProperty::RefusedIsRefused => |_, state| holds(state, SafetyProperty::RefusedIsRefused),
        SafetyProperty::MirrorEqualsDisk => |_, state| holds(state, SafetyProperty::MirrorEqualsDisk),
    };
    Property::always(property.name(), condition)
}

impl Model for Configuration {
    type State = ModelState;
    type Action = Action;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState::new((self.begin)(), self.budget)]
    }

    fn actions(&self, state: &ModelState, actions: &mut Vec<Action>) {
        state.actions(self, actions);
    }

    fn next_state(&self, state: &ModelState, action: Action) -> Option<ModelState> {
        state.after(self, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let own = |_: &Self, state: &ModelState| {
            state.violation.as_deref().is_none_or(|violation| SafetyProperty::broken_by(violation).is_some())
        };
        let mut properties: Vec<_> = SafetyProperty::ALL.into_iter().map(always_holds).collect();
        properties.push(Property::always(OWN_ASSERTIONS, own));
        properties.extend(self.wanted.iter().map(|wanted| wanted.property()));
        properties
    }

    fn within_boundary(&self, state: &ModelState) -> bool {
        let in_terms = state.cluster.running().all(|(_, raft)| raft.status().ballot.term.0 <= self.last_term);
        in_terms && state.cluster.wire.len() <= self.most_messages
    }
}
