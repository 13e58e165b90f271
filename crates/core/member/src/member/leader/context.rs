//! The inputs of the leader's decisions that come from other modules.

use raft::NodeId;
use state::State;

use crate::clock::{Awake, Duration};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::random::Random;
use crate::member::leases::ages::LeaseAges;
use crate::member::membership::state::MembershipState;
use crate::member::storage::disk_space::LowSpace;
use crate::release::FeatureLevel;
use crate::{Limits, Now, Protocols, Quota};

/// Everything a decision may depend on besides the state.
pub(in crate::member) struct DecisionContext<'a> {
    pub(super) protocols: &'a Protocols,
    pub(super) limits: &'a Limits,
    pub(super) quota: Quota,
    /// Whether the memory of a voter is short.
    pub(super) is_memory_short: bool,
    /// The state that is committed and applied.
    pub(super) committed: &'a State,
    pub(super) lease_ages: &'a LeaseAges,
    /// The feature level in force.
    pub(super) level: &'a FeatureLevel,
    /// The lack of disk space that restricts writes, if any.
    pub(super) low_space: Option<LowSpace>,
    /// This member.
    pub(super) own: NodeId,
    /// The shortest wait for a follower that applies an announced delta.
    pub(super) timeout: Duration,
    pub(super) now: Now,
    /// The time on the clock that excludes this process's pauses.
    pub(super) awake: Awake,
    pub(super) random: &'a mut Random,
}

impl<'a> DecisionContext<'a> {
    pub(in crate::member) fn new(
        environment: &'a Environment,
        machine: &'a StateMachine,
        lease_ages: &'a LeaseAges,
        membership_state: &'a MembershipState,
        random: &'a mut Random,
        (low_space, is_memory_short): (Option<LowSpace>, bool),
        now: Now,
    ) -> DecisionContext<'a> {
        DecisionContext {
            protocols: &environment.protocols,
            limits: &environment.options.limits,
            quota: environment.quota,
            is_memory_short,
            committed: machine.state(),
            lease_ages,
            level: membership_state.level(),
            low_space,
            own: environment.options.id,
            timeout: environment.options.timeouts().election_max,
            now,
            awake: environment.clock.awake(),
            random,
        }
    }

    /// The memory that history may take beyond its floors: the room that the data do not use.
    pub(super) fn spare_bytes(&self, state: &State) -> u64 {
        if self.is_memory_short { 0 } else { self.quota.free_bytes(state) }
    }
}
