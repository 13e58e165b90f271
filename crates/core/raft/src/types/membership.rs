//! Cluster membership: voters, learners and the two steps of joint consensus (thesis §4.3).
//!
//! A change of voters passes through a *joint* membership, which needs majorities of both the old and the new voters.
//! So no two disjoint majorities exist at any stage of the change. A membership that is not joint is *settled*.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use crate::types::node_id::NodeId;

/// The members of an ensemble at one index of the log.
///
/// [`validate`](Membership::validate) checks that:
/// - there is at least one voter;
/// - no voter is also a learner, although an outgoing voter may be;
/// - only members have priorities, and the default of 0 is not stored.
///
/// The default is empty. A joining member has it until it receives a membership from the leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Membership {
    /// The voters. In a joint membership, these are the new voters.
    pub voters: BTreeSet<NodeId>,
    /// The old voters of a joint membership. Empty in a settled one.
    pub outgoing: BTreeSet<NodeId>,
    /// Members that receive the log, but have no vote.
    pub learners: BTreeMap<NodeId, Learner>,
    /// Leader preference; higher wins. The default is 0.
    pub priorities: BTreeMap<NodeId, u8>,
    /// Opaque data of the driver, such as names and addresses. They change atomically with the membership.
    pub notes: Arc<[u8]>,
}

/// The settings of a learner.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Learner {
    /// Whether the leader promotes the learner automatically once it has caught up.
    pub promote: bool,
}

/// The reason why a membership is invalid.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum InvalidMembership {
    /// The set of voters is empty.
    NoVoters,
    /// This member is both a voter and a learner.
    VoterAndLearner(NodeId),
    /// This ID has a priority, but is not a member.
    PriorityOfStranger(NodeId),
    /// This member has an explicit priority of 0. The default must be omitted.
    ZeroPriority(NodeId),
    /// The requested membership is joint. Only the leader creates those.
    Joint,
}

impl Membership {
    /// A settled membership of these voters.
    #[must_use]
    pub fn of_voters(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// Whether decisions need majorities of both the old and the new voters.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `id` is among the old or the new voters.
    #[must_use]
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.outgoing.contains(&id)
    }

    /// Whether `id` is an old voter, a new voter or a learner.
    #[must_use]
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.contains_key(&id)
    }

    /// All voters and learners.
    #[must_use]
    pub fn members(&self) -> BTreeSet<NodeId> {
        let mut members: BTreeSet<NodeId> = self.voters.union(&self.outgoing).copied().collect();
        members.extend(self.learners.keys());
        members
    }

    /// The old and the new voters.
    #[must_use]
    pub fn all_voters(&self) -> BTreeSet<NodeId> {
        self.voters.union(&self.outgoing).copied().collect()
    }

    /// The leader preference of `id`; higher wins.
    #[must_use]
    pub fn priority(&self, id: NodeId) -> u8 {
        self.priorities.get(&id).copied().unwrap_or(0)
    }

    /// Checks the rules for every membership in a log or a message.
    ///
    /// # Errors
    /// The first violated rule.
    pub fn validate(&self) -> Result<(), InvalidMembership> {
        if self.voters.is_empty() {
            return Err(InvalidMembership::NoVoters);
        }
        if let Some(&both) = self.learners.keys().find(|id| self.voters.contains(id)) {
            return Err(InvalidMembership::VoterAndLearner(both));
        }
        if let Some(&stranger) = self.priorities.keys().find(|&&id| !self.contains(id)) {
            return Err(InvalidMembership::PriorityOfStranger(stranger));
        }
        match self.priorities.iter().find(|&(_, &priority)| priority == 0) {
            Some((&id, _)) => Err(InvalidMembership::ZeroPriority(id)),
            None => Ok(()),
        }
    }

    /// Checks that a requested membership is valid and settled.
    ///
    /// # Errors
    /// The first violated rule.
    pub fn validate_target(&self) -> Result<(), InvalidMembership> {
        if self.is_joint() { Err(InvalidMembership::Joint) } else { self.validate() }
    }

    /// The first step from here to `target`: joint if the voters differ, else `target` itself.
    ///
    /// Both must be settled.
    #[must_use]
    pub(crate) fn towards(&self, target: &Membership) -> Membership {
        assert!(!self.is_joint() && !target.is_joint(), "one change at a time");
        let mut step = target.clone();
        if step.voters != self.voters {
            step.outgoing.clone_from(&self.voters);
        }
        step
    }

    /// The second step: only the new voters decide.
    #[must_use]
    pub(crate) fn settled(&self) -> Membership {
        let mut settled = Self { outgoing: BTreeSet::new(), ..self.clone() };
        let stays = |id: &NodeId| settled.voters.contains(id) || settled.learners.contains_key(id);
        settled.priorities = settled.priorities.iter().filter(|(id, _)| stays(id)).map(|(&id, &p)| (id, p)).collect();
        settled
    }

    /// The same membership with these learners made voters.
    #[must_use]
    pub(crate) fn promoted(&self, learners: &BTreeSet<NodeId>) -> Membership {
        let mut target = self.clone();
        target.learners.retain(|id, _| !learners.contains(id));
        target.voters.extend(learners);
        target
    }
}

impl Display for Membership {
    /// `{n1 n2 n3}`, joint `{n1 n2 n4}&{n1 n2 n3}`, learners `+n5` (`+n5!` if to be promoted), priority `n1^2`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let list = |f: &mut Formatter<'_>, set: &BTreeSet<NodeId>| {
            f.write_str("{")?;
            for (position, id) in set.iter().enumerate() {
                let space = if position == 0 { "" } else { " " };
                write!(f, "{space}{id}")?;
                if let Some(priority) = self.priorities.get(id) {
                    write!(f, "^{priority}")?;
                }
            }
            f.write_str("}")
        };
        list(f, &self.voters)?;
        if self.is_joint() {
            f.write_str("&")?;
            list(f, &self.outgoing)?;
        }
        for (id, learner) in &self.learners {
            write!(f, " +{id}{}", if learner.promote { "!" } else { "" })?;
        }
        Ok(())
    }
}

impl Display for InvalidMembership {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoVoters => f.write_str("it has no voter"),
            Self::VoterAndLearner(id) => write!(f, "{id} is both a voter and a learner"),
            Self::PriorityOfStranger(id) => {
                write!(f, "{id} has a priority but is not a member")
            }
            Self::ZeroPriority(id) => write!(f, "the priority 0 of {id} is the default; leave it out"),
            Self::Joint => f.write_str("a joint membership cannot be requested"),
        }
    }
}

impl std::error::Error for InvalidMembership {}

#[cfg(test)]
mod tests;
