//! Admission of an inbound peer connection: checks the greeting of the connecting member (the *dialler*).

use std::io;
use std::sync::Arc;
use std::time::Instant;

use member::{Event, PeerKind, id_of, initial_revision};
use tls::MaybeTls;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use super::{HANDSHAKE_TIMEOUT, Transport};
use crate::shell::peers::handshake::{Handshake, HandshakeError, Purpose, check_release};
use crate::shell::peers::identity::PeerIdentityError;
use crate::shell::peers::peer_set::Peer;

impl Transport {
    /// Runs all checks, and returns the dialler's peer. A newly joined dialler is added to the peer set.
    pub(super) async fn admit(self: &Arc<Self>, handshake: Handshake) -> Result<(Arc<Peer>, Purpose), HandshakeError> {
        let handshake = self.check_receiver(handshake).and_then(|handshake| self.check_ensemble(handshake))?;
        let peer = match self.peer(handshake.from) {
            Some(peer) => peer,
            None => self.add_guest(&handshake)?,
        };
        self.verify(&handshake).await.map_err(|reason| HandshakeError::of_identity(handshake.from, reason))?;
        if self.awaits_membership() && handshake.knows_ensemble() && peer.address().name != handshake.name {
            // The configuration gives this ID to another member.
            peer.locate(&handshake);
        }
        peer.announce(&handshake.address);
        Ok((peer, handshake.purpose))
    }

    /// Checks that the greeting is addressed to this member.
    fn check_receiver(&self, handshake: Handshake) -> Result<Handshake, HandshakeError> {
        let is_same_name = handshake.ensemble == self.ensemble;
        if is_same_name && handshake.gives_number_to(self.own.id, self.awaits_membership()) {
            self.shared.inbox.post(Event::Numbered { number: handshake.to });
            return Err(HandshakeError::Numbered { own: self.own.id, number: handshake.to });
        }
        if handshake.to != self.own.id || !is_same_name {
            // After a long absence, a removed member may know only members that are replaced too. It must still learn
            // of its removal.
            let membership = &self.peer_set.load().membership;
            let is_former =
                is_same_name && handshake.knows_ensemble() && handshake.ensemble_id == membership.ensemble_id;
            if is_former && membership.classify(handshake.from, handshake.ensemble_id) == PeerKind::Removed {
                return Err(HandshakeError::Removed(Box::new(handshake)));
            }
            let own = self.own.id;
            let ensemble = self.ensemble.clone();
            return Err(HandshakeError::WrongMember { handshake: Box::new(handshake), own, ensemble });
        }
        if handshake.from == self.own.id {
            return Err(HandshakeError::Itself(handshake.from));
        }
        Ok(handshake)
    }

    /// Checks that the dialler has the same ensemble and initial revision, and a compatible release.
    fn check_ensemble(&self, handshake: Handshake) -> Result<Handshake, HandshakeError> {
        let membership = &self.peer_set.load().membership;
        let own = membership.ensemble_id;
        // Before the ensemble is founded, its ID may be a placeholder with a hash of the initial revision. That
        // revision can come from a restored backup.
        let has_data = handshake.knows_ensemble() || (own == 0 && handshake.ensemble_id != 0);
        self.shared.inbox.post(Event::PeerHasData { peer: handshake.from, has_data });

        if initial_revision::differ(own, handshake.ensemble_id) {
            return Err(HandshakeError::OtherBeginning(handshake.from));
        }
        if own != 0 && !initial_revision::is_mark(own) && handshake.knows_ensemble() && handshake.ensemble_id != own {
            return Err(HandshakeError::OtherEnsemble { handshake: Box::new(handshake), own });
        }

        if let Err(problem) = check_release(&membership.level, handshake.from, &handshake.release) {
            // A removed member must learn of its removal, even if its release is incompatible.
            return Err(match membership.classify(handshake.from, handshake.ensemble_id) {
                PeerKind::Removed => HandshakeError::Removed(Box::new(handshake)),
                _ => problem,
            });
        }

        if !has_data && let Some(reason) = self.shared.status.borrow().bootstrap_veto.clone() {
            return Err(HandshakeError::Veto(reason));
        }
        Ok(handshake)
    }

    /// Checks the ID of the dialler's data folder. A new ID is saved to disk. If the disk hangs, at most one thread
    /// waits.
    async fn verify(&self, handshake: &Handshake) -> Result<(), PeerIdentityError> {
        let Handshake { from, folder, .. } = *handshake;
        let checked = async {
            let mut identities = Arc::clone(&self.identities).lock_owned().await;
            if identities.is_known(from) {
                return identities.verify(from, folder);
            }
            spawn_blocking(move || identities.verify(from, folder)).await.map_err(io::Error::other)?
        };
        timeout(HANDSHAKE_TIMEOUT, checked).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    /// Whether this member joins, and knows the IDs of the members by its configuration alone.
    fn awaits_membership(&self) -> bool {
        self.joins && self.peer_set.load().membership.ensemble_id == 0
    }

    /// Adds a dialler to the peer set, if it joined after the newest membership that this member has.
    fn add_guest(self: &Arc<Self>, handshake: &Handshake) -> Result<Arc<Peer>, HandshakeError> {
        let _guard = self.replacing.lock().expect("no holder of the peer set panics");
        let peer_set = self.peer_set.load_full();
        if let Some(peer) = peer_set.peers.get(&handshake.from) {
            return Ok(peer.clone());
        }
        let boxed = || Box::new(handshake.clone());
        match peer_set.membership.classify(handshake.from, handshake.ensemble_id) {
            PeerKind::Newer | PeerKind::Known => {}
            PeerKind::Removed => return Err(HandshakeError::Removed(boxed())),
            PeerKind::Unknown => return Err(HandshakeError::NotAMember(boxed())),
        }
        let larger = peer_set.receive(handshake).ok_or_else(|| HandshakeError::TooManyUnknownPeers(boxed()))?;
        info!("accepted new member {} at {}", handshake.name, handshake.address);
        self.replace(&Handle::current(), larger);
        Ok(self.peer(handshake.from).expect("the peer was just added"))
    }

    /// Logs the refusal, and sends it to the dialler.
    pub(super) async fn refuse(&self, stream: &mut MaybeTls, problem: HandshakeError) -> Result<(), HandshakeError> {
        if is_part_of_a_join(&problem) || !self.refusals.allows(Instant::now()) {
            debug!("peer refused: {problem}");
        } else {
            warn!("peer refused: {problem}");
        }
        Handshake::refuse(stream, &problem).await?;
        Err(problem)
    }
}

/// Whether a refusal is usual while members join. Until they have the log, they use configured IDs or outdated member
/// numbers (see `member::numbering`).
fn is_part_of_a_join(problem: &HandshakeError) -> bool {
    match problem {
        HandshakeError::NotAMember(_) | HandshakeError::Numbered { .. } | HandshakeError::Veto(_) => true,
        HandshakeError::WrongMember { handshake, own, ensemble } => {
            handshake.ensemble == *ensemble && id_of(handshake.to) == id_of(*own)
        }
        _ => false,
    }
}
