//! The Raft consensus core, as a plain value.
//!
//! A few members keep copies of one log. They must agree on every entry, although the network loses, repeats and
//! reorders messages, processes crash, and disks are slow. [`Raft`] is one member. [`step`](Raft::step) gives it an
//! [`Input`], and [`drain`](Raft::drain) takes the resulting [`Effects`].
//!
//! The crate has no dependency, clock, thread, I/O or source of randomness. A member can be cloned, compared and
//! hashed, so the simulator and the model checker run the production code.
//!
//! # Terms
//!
//! - The *core* is [`Raft`]. The *driver* is its caller, and owns the disk, network, clock and state machine.
//! - The *ballot* is the persistent term and vote.
//! - `5@2` is the entry with index 5, created by the leader of term 2.
//! - The *base* is the last compacted entry. The log starts after it. A *cut* truncates the end of the log.
//! - The *weight* of an entry is its approximate size in bytes.
//! - An *evicted* entry is only on the disk. A *fetch* reads it back.
//! - The *diary* is the operator's record of elections and their causes.
//! - A *ticket* numbers a disk write. A *tag* identifies a request of the driver.
//! - A *settled* membership is one that is not joint.
//! - *Leader stickiness* is a member's refusal to vote while it has contact with a leader.
//! - A *fast failover* is an election right after the connection to the leader breaks, without a timeout.
//! - Section numbers refer to the *thesis*: Diego Ongaro, "Consensus: Bridging Theory and Practice", Stanford, 2014.
//!
//! # The protocol
//!
//! **Terms and leaders** (§3.3). Each term has at most one leader, because a leader needs a majority and each member
//! votes once per term. Only leaders create entries.
//!
//! **Elections** (§3.4). A member that loses its leader first asks whether it would be elected (PreVote, §9.6). A voter
//! refuses if it has contact with a leader, or has a more up-to-date log. If a majority agrees, the member increments
//! its term and requests real votes. A leader without contact to a majority steps down (CheckQuorum, §6.2).
//!
//! **Replication** (§3.5, §3.6). The leader writes and sends new entries in parallel. A follower accepts them only
//! after an entry that it shares with the leader. An entry of the leader's term is *committed* once it is durable on a
//! majority, and so are all earlier entries. Every later leader has that entry, because it needs a vote from that
//! majority.
//!
//! **Persistence** (§3.8). Ballot and entries share one sequence of [`Write`]s, so they become durable in order. A vote
//! or an acknowledgement carries the ticket of the write that it waits for.
//!
//! **Reads** (§6.4). The leader allows a read after a majority has confirmed its leadership since the read arrived.
//!
//! **Membership** (§4.3). The membership is an entry, and takes effect when it is appended. A change of voters passes
//! through a joint membership, which needs majorities of both the old and the new voters.
//!
//! **Leadership transfer** (§3.10). The leader stops accepting proposals, brings its successor up to date, and makes it
//! campaign at once.
//!
//! **Snapshots** (chapter 5). The newest entries are in memory, and the driver reads older ones from the disk. A peer
//! that needs compacted entries gets a snapshot.
//!
//! # Example: one write, with three members
//!
//! ```text
//! member  input                    effects
//! n1      Propose(tag, x)          write #7 with 5@2; AppendEntries to n2 and n3
//! n2      Received(AppendEntries)  write #4 with 5@2; AppendAccepted, to be sent after #4
//! n1      Written(#7)              none: one copy is no majority
//! n1      Received(AppendAccepted) apply 5@2 with the tag; Commit to n2 and n3
//! ```
//!
//! # Folders
//!
//! Each folder imports only those above it in this table.
//!
//! | folder | content |
//! |---|---|
//! | `types` | IDs, entries, memberships, quorum arithmetic and messages |
//! | `interface` | inputs, effects, events and status; the timers that the driver runs |
//! | `storage` | ballot, log, durability, commit and applied index, with their invariants |
//! | `volatile` | the role, the progress of peers, pending requests and the outbox |
//! | `raft` | the protocol, with one file for each concept |
//! | `testing` | a cluster as a plain value, with checks of the safety properties |
//!
//! # Limits
//!
//! - No leader leases: every read costs one round of heartbeats, which all reads of a drain share.
//! - No witnesses, and no weighted or hierarchical majorities.
//! - The driver forwards proposals and reads from followers to the leader.
//! - A partial partition can prevent every election: the member with the longest log reaches no majority, but its
//!   refusal blocks the member that does.
//! - Fast failover trusts the driver's report of a broken connection. Simultaneous false reports on a majority replace
//!   a healthy leader, without loss of data.
//! - Peers must follow the protocol. Invalid messages are ignored, but a member that lies about its log can cause data
//!   loss.
//! - Proposals are not deduplicated: a payload that is proposed twice is in the log twice.

mod interface;
mod raft;
mod storage;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod types;
mod volatile;

pub use interface::effects::{Committed, Effects, Fetch, Outgoing, Reader, TimerReset, Write};
pub use interface::events::{Cause, ElectionKind, RaftEvent, Role, SoftState, TallyEnd, TransferCause, Trigger};
pub use interface::input::Input;
pub use interface::refusal::RaftRefusal;
pub use interface::status::{FlowStatus, LeaderStatus, LogPositions, PeerStatus, RaftStatus};
pub use interface::timers::{TimerEvent, TimerSettings, Timers};
pub use raft::Raft;
pub use storage::disk::{Inconsistent, Recovered};
pub use storage::evicted::Evicted;
pub use types::basic::{Ballot, Body, Config, Entry, Index, LogId, Payload, SnapshotMeta, Tag, Term, Ticket};
pub use types::entries::Entries;
pub use types::membership::{InvalidMembership, Learner, Membership};
pub use types::message::{Envelope, Lane, Message, VoteRefusal};
pub use types::node_id::NodeId;
pub use types::spans::{Span, Spans};
