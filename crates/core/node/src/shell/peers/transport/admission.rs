//! Admission of a member that dials: the checks of its greeting, and the refusal. It may not know what is said afterwards.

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
use crate::shell::peers::handshake::{Handshake, HandshakeError, Purpose};
use crate::shell::peers::identity::PeerIdentityError;
use crate::shell::peers::peer_set::Peer;

impl Transport {
    /// Whether the dialler is a peer of this member, or becomes one.
    pub(super) async fn admit(self: &Arc<Self>, handshake: Handshake) -> Result<(Arc<Peer>, Purpose), HandshakeError> {
        let handshake = self.check_receiver(handshake).and_then(|handshake| self.check_ensemble(handshake))?;
        let peer = match self.peer(handshake.from) {
            Some(peer) => peer,
            None => self.receive_newer(&handshake)?,
        };
        self.meet(&handshake).await.map_err(|why| HandshakeError::unmet(handshake.from, why))?;
        if self.is_unplaced() && handshake.knows_ensemble() && peer.address().name != handshake.name {
            // The configuration gives this ID to another member.
            peer.locate(&handshake);
        }
        peer.announce(&handshake.address);
        Ok((peer, handshake.purpose))
    }

    /// Whether the greeting is meant for this member.
    fn check_receiver(&self, handshake: Handshake) -> Result<Handshake, HandshakeError> {
        let is_same_name = handshake.ensemble == self.ensemble;
        if is_same_name && handshake.gives_number_to(self.own.id, self.is_unplaced()) {
            self.shared.inbox.post(Event::Numbered { number: handshake.to });
            return Err(HandshakeError::Numbered { own: self.own.id, number: handshake.to });
        }
        if handshake.to != self.own.id || !is_same_name {
            // A removed member that was away for long knows only members that are replaced too.
            let said = &self.peer_set.load().said;
            let is_former = is_same_name && handshake.knows_ensemble() && handshake.ensemble_id == said.ensemble_id;
            if is_former && said.classify(handshake.from, handshake.ensemble_id) == PeerKind::Removed {
                return Err(HandshakeError::Removed(Box::new(handshake)));
            }
            let own = self.own.id;
            let ensemble = self.ensemble.clone();
            return Err(HandshakeError::Stranger { handshake: Box::new(handshake), own, ensemble });
        }
        if handshake.from == self.own.id {
            return Err(HandshakeError::Itself(handshake.from));
        }
        Ok(handshake)
    }

    /// Whether the dialler has the same history as this member, and understands it.
    fn check_ensemble(&self, handshake: Handshake) -> Result<Handshake, HandshakeError> {
        let said = &self.peer_set.load().said;
        let own = said.ensemble_id;
        // A mark that this member lacks may be that of a restored backup.
        let has_data = handshake.knows_ensemble() || (own == 0 && handshake.ensemble_id != 0);
        self.shared.inbox.post(Event::PeerHasData { peer: handshake.from, has_data });
        if initial_revision::differ(own, handshake.ensemble_id) {
            return Err(HandshakeError::OtherBeginning(handshake.from));
        }
        if own != 0 && !initial_revision::is_mark(own) && handshake.knows_ensemble() && handshake.ensemble_id != own {
            return Err(HandshakeError::OtherEnsemble { handshake: Box::new(handshake), own });
        }
        if let Err(why) = said.level.check(&handshake.release) {
            // One that was removed is to stop, whatever it runs.
            return Err(match said.classify(handshake.from, handshake.ensemble_id) {
                PeerKind::Removed => HandshakeError::Removed(Box::new(handshake)),
                _ => HandshakeError::Release { from: handshake.from, why },
            });
        }
        Ok(handshake)
    }

    /// Checks the dialler's data folder. A first meeting is written to the disk, which may hang: at most one thread waits for it.
    async fn meet(&self, handshake: &Handshake) -> Result<(), PeerIdentityError> {
        let Handshake { from, folder, .. } = *handshake;
        let met = async {
            let mut identities = Arc::clone(&self.identities).lock_owned().await;
            if identities.has_met(from) {
                return identities.meet(from, folder);
            }
            spawn_blocking(move || identities.meet(from, folder)).await.map_err(io::Error::other)?
        };
        timeout(HANDSHAKE_TIMEOUT, met).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    /// Whether this member joins, and knows the IDs of the members by its configuration alone.
    fn is_unplaced(&self) -> bool {
        self.joins && self.peer_set.load().said.ensemble_id == 0
    }

    /// Somebody greets who is no peer: if it was added behind everything that this member has heard, it becomes one.
    fn receive_newer(self: &Arc<Self>, handshake: &Handshake) -> Result<Arc<Peer>, HandshakeError> {
        let _alone = self.replacing.lock().expect("no holder of the circle panics");
        let peer_set = self.peer_set.load_full();
        if let Some(peer) = peer_set.peers.get(&handshake.from) {
            return Ok(peer.clone());
        }
        let told = || Box::new(handshake.clone());
        match peer_set.said.classify(handshake.from, handshake.ensemble_id) {
            PeerKind::Newer | PeerKind::Known => {}
            PeerKind::Removed => return Err(HandshakeError::Removed(told())),
            PeerKind::Unknown => return Err(HandshakeError::NotAMember(told())),
        }
        let larger = peer_set.receive(handshake).ok_or_else(|| HandshakeError::TooManyUnknownPeers(told()))?;
        info!("accepted new member {} at {}", handshake.name, handshake.address);
        self.replace(&Handle::current(), larger);
        Ok(self.peer(handshake.from).expect("it was just put there"))
    }

    /// Logs the refusal, and sends it to the dialler.
    pub(super) async fn refuse(
        &self,
        stream: &mut MaybeTls,
        problem: HandshakeError,
        first: bool,
    ) -> Result<(), HandshakeError> {
        if is_part_of_a_join(&problem) || !self.refusals.allows(Instant::now()) {
            debug!("peer refused: {problem}");
        } else {
            warn!("peer refused: {problem}");
        }
        Handshake::refuse(stream, &problem, first).await?;
        Err(problem)
    }
}

/// Whether a refusal is usual while members join. They know each other by their IDs or by older numbers until they have the log.
fn is_part_of_a_join(problem: &HandshakeError) -> bool {
    match problem {
        HandshakeError::NotAMember(_) | HandshakeError::Numbered { .. } => true,
        HandshakeError::Stranger { handshake, own, ensemble } => {
            handshake.ensemble == *ensemble && id_of(handshake.to) == id_of(*own)
        }
        _ => false,
    }
}
