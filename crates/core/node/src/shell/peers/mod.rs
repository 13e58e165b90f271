//! PEERSHEAD

mod channel;
mod handshake;
pub(super) mod identity;
mod outbox;
mod peer_set;
pub(super) mod snapshot_sender;
pub(super) mod transport;
