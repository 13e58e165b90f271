//! The properties that are checked in each world, and the `stateright` model that combines them with the transitions.

use raft::testing::SafetyProperty;
use stateright::{Model, Property};

use super::configuration::{Configuration, Wanted};
use super::transitions::{Action, ModelState};

fn elected(world: &Configuration, scene: &ModelState) -> bool {
    scene.cluster.ledger.elections() > (world.begin)().ledger.elections()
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
                |world, scene| elected(world, scene) && scene.left.elections + 1 == world.budget.elections
            }
            Self::Committed => {
                |world, scene| scene.left.proposals < world.budget.proposals && scene.cluster.ledger.acknowledged() > 0
            }
            Self::Reconfigured => |_, scene| scene.cluster.ledger.reconfigurations() > 0,
            Self::SnapshotInstalled => |_, scene| scene.installed,
            Self::ReadServed => |_, scene| scene.served,
            Self::HandedOver => |_, scene| scene.handed_over,
            Self::Overwritten => |_, scene| scene.cluster.ledger.overwritten() > 0,
        };
        Property::sometimes(self.name(), condition)
    }
}

/// What no promise is named for: an invariant that the core asserts of itself.
pub(super) const OWN_ASSERTIONS: &str = "the core's own assertions";

/// The promise as a property. (Properties are plain functions, so each needs its own.)
fn kept(promise: SafetyProperty) -> Property<Configuration> {
    fn keeps(scene: &ModelState, promise: SafetyProperty) -> bool {
        scene.breach.as_deref().and_then(SafetyProperty::broken_by) != Some(promise)
    }
    let condition: fn(&Configuration, &ModelState) -> bool = match promise {
        SafetyProperty::OneLeaderPerTerm => |_, scene| keeps(scene, SafetyProperty::OneLeaderPerTerm),
        SafetyProperty::LogMatching => |_, scene| keeps(scene, SafetyProperty::LogMatching),
        SafetyProperty::LeaderCompleteness => |_, scene| keeps(scene, SafetyProperty::LeaderCompleteness),
        SafetyProperty::StateMachineSafety => |_, scene| keeps(scene, SafetyProperty::StateMachineSafety),
        SafetyProperty::CommittedIsDurable => |_, scene| keeps(scene, SafetyProperty::CommittedIsDurable),
        SafetyProperty::AcknowledgedSurvives => |_, scene| keeps(scene, SafetyProperty::AcknowledgedSurvives),
        SafetyProperty::FreshReads => |_, scene| keeps(scene, SafetyProperty::FreshReads),
        SafetyProperty::RefusedIsRefused => |_, scene| keeps(scene, SafetyProperty::RefusedIsRefused),
        SafetyProperty::MirrorEqualsDisk => |_, scene| keeps(scene, SafetyProperty::MirrorEqualsDisk),
    };
    Property::always(promise.name(), condition)
}

impl Model for Configuration {
    type State = ModelState;
    type Action = Action;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState::new((self.begin)(), self.budget)]
    }

    fn actions(&self, scene: &ModelState, actions: &mut Vec<Action>) {
        scene.actions(self, actions);
    }

    fn next_state(&self, scene: &ModelState, action: Action) -> Option<ModelState> {
        scene.after(self, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let own = |_: &Self, scene: &ModelState| {
            scene.breach.as_deref().is_none_or(|breach| SafetyProperty::broken_by(breach).is_some())
        };
        let mut properties: Vec<_> = SafetyProperty::ALL.into_iter().map(kept).collect();
        properties.push(Property::always(OWN_ASSERTIONS, own));
        properties.extend(self.wanted.iter().map(|wanted| wanted.property()));
        properties
    }

    fn within_boundary(&self, scene: &ModelState) -> bool {
        let in_terms = scene.cluster.running().all(|(_, raft)| raft.status().ballot.term.0 <= self.last_term);
        in_terms && scene.cluster.wire.len() <= self.most_messages
    }
}
