//! Options of a running member: its identity, its addresses and its data folder.

use std::path::PathBuf;
use std::sync::Arc;

use member::{Limits, MemberAddress, MemberOptions, Timing};

use crate::NodeId;

/// The configuration for [`crate::start`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The ensemble's name. Members of different ensembles refuse each other.
    pub ensemble: String,
    /// This member; one of `members`.
    pub id: NodeId,
    /// The initial members, including this one. All of them need the same list. Once the ensemble exists, its log holds
    /// the membership, and this list gives only fallback addresses and this member's own entry.
    pub members: Vec<MemberAddress>,
    /// Whether this member joins an existing ensemble. With an empty disk, it then waits until it is added.
    pub join: bool,
    /// Where this member listens for its peers, if that differs from its address in `members`.
    pub listen_peer: Option<String>,
    /// TLS between members. `None` means plain text.
    pub encryption: Option<Encryption>,
    /// The folder that holds the log, the snapshots and the member's identity.
    pub data: PathBuf,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// Bounds of every queue, buffer and history.
    pub limits: Limits,
}

impl Options {
    /// The membership before the first entry. Unless this member joins, all configured members are voters.
    #[must_use]
    pub fn initial_membership(&self) -> raft::Membership {
        self.of_member(false).initial_membership()
    }

    /// This member's entry in `members`.
    #[must_use]
    pub fn own(&self) -> Option<&MemberAddress> {
        self.members.iter().find(|member| member.id == self.id)
    }

    /// The options for [`member::Member`]. `archives` says whether a continuous backup runs.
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
    /// This member's certificate, and the CA for the peers' certificates.
    pub mutual: Arc<tls::MutualTls>,
    /// Also allows plain text, so that a rolling restart can enable TLS.
    pub optional: bool,
}
