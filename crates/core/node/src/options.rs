//! Options of a running member: its identity, its addresses and its data folder. It may not know how the settings are spelt in a
//! file.

use std::path::PathBuf;
use std::sync::Arc;

use member::{Limits, MemberAddress, MemberOptions, Timing};

use crate::NodeId;

/// Everything [`crate::start`] needs to know.
#[derive(Clone, Debug)]
pub struct Options {
    /// The ensemble's name. Members of different ensembles refuse each other.
    pub ensemble: String,
    /// This member; one of `members`.
    pub id: NodeId,
    /// The members the ensemble starts with, this one included; the same list on all of them. Once there is an
    /// ensemble, its log says who belongs; then this is only where to look for the others, and what this member says
    /// of itself.
    pub members: Vec<MemberAddress>,
    /// This member is not one of those that found the ensemble: with an empty disk it waits until it is added.
    pub join: bool,
    /// Where this member listens for its peers, if that differs from its address in `members`.
    pub listen_peer: Option<String>,
    /// How connections between members are encrypted, if they are.
    pub encryption: Option<Encryption>,
    /// The folder that holds the log, the snapshots and the member's identity.
    pub data: PathBuf,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// Bounds of every queue, buffer and history.
    pub limits: Limits,
}

impl Options {
    /// Everybody votes at the start, if this member is there at the start.
    #[must_use]
    pub fn initial_membership(&self) -> raft::Membership {
        self.of_member(false).initial_membership()
    }

    /// What this member is told of itself.
    #[must_use]
    pub fn own(&self) -> Option<&MemberAddress> {
        self.members.iter().find(|member| member.id == self.id)
    }

    /// What the member decides by.
    #[must_use]
    pub fn of_member(&self, archives: bool) -> MemberOptions {
        MemberOptions {
            ensemble: self.ensemble.clone(),
            id: self.id,
            members: self.members.clone(),
            join: self.join,
            timing: self.timing,
            limits: self.limits,
            archives,
            peer_version: member::release::NEWEST_VERSION,
        }
    }
}

/// Encryption between members.
#[derive(Clone, Debug)]
pub struct Encryption {
    /// The certificate of this member, and who vouches for those of the others.
    pub mutual: Arc<tls::MutualTls>,
    /// Members that do not encrypt are spoken with in plain text: for an ensemble whose members learn it one after the other.
    pub optional: bool,
}
