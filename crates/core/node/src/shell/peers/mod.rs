//! Connections between members. Start with [`transport`].
//!
//! `channel` opens a connection, `handshake` and `identity` identify the peer, and `peer_set` holds its state. Messages
//! leave through an `outbox`. `snapshot_sender` uses connections of its own. These modules must not act on the content
//! of Raft's messages.

mod channel;
mod handshake;
pub(super) mod identity;
mod outbox;
mod peer_set;
pub(super) mod snapshot_sender;
pub(super) mod transport;
