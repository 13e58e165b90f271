//! The Raft consensus core, as a plain value.
//!
//! A handful of members keep copies of one log. They agree on every entry of it although messages are lost,
//! repeated and reordered, processes die and come back, and disks take their time. [`Raft`] is one such
//! member: [`step`](Raft::step) tells it that something happened ([`Input`]), [`drain`](Raft::drain) takes
//! what follows from it ([`Effects`]). It has no clock, no thread, no file, no socket, no randomness and no
//! logger, and it can be cloned, compared and hashed. So the very code that runs in production is also
//! simulated, walked at random and model-checked.
//!
//! # The protocol
//!
//! Section numbers in this crate refer to the *thesis*: Diego Ongaro, "Consensus: Bridging Theory and Practice", Stanford, 2014.
//!
//! **Terms and leaders** (§3.3). Time is cut into *terms*. Each has at most one leader, elected by a majority, for a
//! member votes once a term and writes its vote down before it says so. All entries come from leaders and
//! flow one way, from the leader to the others; an entry is known by its place and the term of the leader
//! that made it, `index@term`.
//!
//! **Elections** (§3.4). A member that misses its leader first asks whether it *would* be elected (PreVote, §9.6). So a member
//! with a bad link or an old log causes no election. A voter refuses if it still hears a leader, or has a more up-to-date log.
//! If a majority agrees, the member raises the term and sends RequestVote. A member misses its leader after an election timeout
//! of silence, or at once when the connection breaks. In the second case, only voters that miss the leader too agree. A leader
//! that hears no majority for an election timeout steps down (CheckQuorum, §6.2).
//!
//! **Replication** (§3.5, §3.6). The leader appends, writes, and sends at the same time; its own disk counts as one among
//! others. A follower accepts entries only behind an entry that it shares with the leader, cuts what
//! conflicts, and acknowledges once its disk has everything. An entry of the leader's own term that a majority
//! holds durably is *committed*, and with it all before it. It will be in the log of every later leader, for a
//! majority voted for that leader and nobody in it voted for a shorter log. Committed entries are handed
//! out to be applied.
//!
//! **Writes** (§3.8). The disk is told by numbered [`Write`]s and answers with their numbers. Ballot and entries share
//! that one stream, so nothing is ever durable in the wrong order. A message that is a promise carries the
//! number it waits for.
//!
//! **ReadIndex** (§6.4). A leader answers a read barrier after it has committed an entry of its term and a majority has
//! confirmed, after the read came, that it still follows.
//!
//! **Membership** (§4.3). Who belongs is itself an entry, in force from the moment it is appended. A change of voters
//! goes through a joint membership in which both the old and the new voters must agree. Newcomers are
//! learners until they are caught up.
//!
//! **Leadership transfer** (§3.10). A leader that is asked to, whose disk has stalled, or that knows a caught-up member of
//! higher priority, stops taking proposals, brings the successor up to date and tells it to campaign at once.
//!
//! **Snapshots** (chapter 5). The log is kept from its last compaction on. Its newest entries are in memory, and the driver reads
//! the others from the disk on request. A peer that needs compacted entries gets a snapshot, which the driver makes, moves and loads.
//!
//! # Files
//!
//! | subject | file |
//! |---|---|
//! | elections: PreVote, RequestVote | `election` |
//! | AppendEntries, heartbeats, the commit index | `replication` (leader), `follower`, `progress` (flow control) |
//! | ReadIndex | `read_index` |
//! | CheckQuorum, leader priorities | `check_quorum` |
//! | leadership transfer: TimeoutNow | `leader_transfer` |
//! | joint consensus, learners | `reconfiguration`, `membership`, `quorum` |
//! | log compaction, InstallSnapshot | `snapshots` |
//! | repair of lost entries from any disk | `repair`, `spans` |
//! | `step`, term checks, role changes | `raft`, `roles` |
//! | the interface: `Ready` is [`Effects`] | `input`, `effects`, `drain`, `message`, `events`, `status`, `accessors`, `types` |
//! | the log in memory | `log`, `runs`, `entries`, `proposals` |
//! | entries on the disk alone | `fetch`, `evicted` |
//! | persistent state: `HardState` is [`Ballot`] | `disk`, `durable` |
//! | election and heartbeat timers, outside of [`Raft`] | `timers` |
//! | all invariants at once | `check` |
//!
//! # Limits
//!
//! - No leader leases: every read costs one round of small messages (shared by all reads of a drain).
//! - No witnesses, no weighted or hierarchical majorities.
//! - No forwarding of proposals or reads from followers to the leader; the driver does that.
//! - A member with the longest log that reaches no majority can keep one with a shorter log, which does, from
//!   being elected, for as long as the links stay so. Raft elects nobody then.
//! - Quick failover trusts the driver's word that a connection broke. Were it to say so wrongly on a majority
//!   of members at the same time, a healthy leader would be replaced (by one with all its entries).
//! - It trusts its peers to follow the protocol. Senseless messages are ignored, never a panic; but a member
//!   that lies about its log can make the ensemble lose data.
//! - Repeated proposals are the driver's business: an entry proposed twice is in the log twice.

mod interface;
mod raft;
mod storage;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod types;
mod volatile;

pub use interface::effects::{Committed, Effects, Outgoing, TimerReset, Write};
pub use interface::effects::{Fetch, Reader};
pub use interface::events::{Cause, ElectionKind, RaftEvent, TallyEnd, TransferCause, Trigger};
pub use interface::events::{Role, SoftState};
pub use interface::input::Input;
pub use interface::refusal::RaftRefusal;
pub use interface::status::LogPositions;
pub use interface::status::{FlowStatus, LeaderStatus, PeerStatus, RaftStatus};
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
