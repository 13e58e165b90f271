//! The list of all invariants, and a count of the checks of each. `--list` prints their doc comments.

use std::cell::Cell;

/// Declares the invariants, so that the list of all cannot miss one.
macro_rules! invariants {
    ($($(#[doc = $doc:literal])+ $kind:ident = $name:literal,)+) => {
        /// A property that must hold in every run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Invariant {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl Invariant {
            /// All invariants.
            pub const ALL: &'static [Invariant] = &[$(Invariant::$kind,)+];

            /// The name in reports.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Invariant::$kind => $name,)+
                }
            }

            /// The invariant as a sentence.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Invariant::$kind => concat!($($doc),+).trim_ascii_start(),)+
                }
            }
        }
    };
}

invariants! {
    /// At most one member leads in a term.
    OneLeaderPerTerm = "one leader per term",
    /// Entries with the same index and term have the same content and the same predecessor on all members.
    LogsMatch = "logs match",
    /// A member's term never decreases, and its vote never changes within a term.
    TermsAndVotesNeverRegress = "terms and votes never regress",
    /// A leader never truncates its own log.
    LeadersOnlyAppend = "leaders only append",
    /// No member truncates an entry that it knows to be committed.
    CommittedEntriesAreNeverTruncated = "committed entries are never truncated",
    /// Entries follow each other without a gap, in memory and on disk.
    LogsHaveNoGap = "logs have no gap",
    /// A leader's log holds all entries that were committed in earlier terms.
    LeadersHoldAllCommittedEntries = "leaders hold all committed entries",
    /// All members commit the same entry at each index.
    CommittedEntriesNeverChange = "committed entries never change",
    /// Log base <= applied index <= commit index <= last index. The middle two never decrease while a process runs.
    LogIndexesAreOrdered = "log indexes are ordered",
    /// A vote is on disk before it is sent.
    VotesAreDurableBeforeSent = "votes are durable before they are sent",
    /// Entries are on disk before they are acknowledged.
    EntriesAreDurableBeforeAcknowledged = "entries are durable before they are acknowledged",
    /// A leader's own vote is on its disk.
    LeadersHaveVotedDurably = "leaders have voted durably",
    /// A committed entry is on the disks of a majority, and of both majorities during a membership change.
    CommittedEntriesAreDurableOnMajority = "committed means durable on a majority",
    /// A member votes for at most one candidate in a term, even across restarts.
    OneVotePerTerm = "one vote per term",
    /// Recovery finds all writes that the disk had acknowledged.
    AcknowledgedWritesAreRecovered = "acknowledged writes are recovered",
    /// Members that applied the same entries have the same state.
    StatesAreEqualAtEqualIndexes = "states are equal at equal indexes",
    /// The index and the revision that a process publishes never decrease.
    PublishedStatesNeverRegress = "published states never regress",
    /// The change feed of the published states has each committed change once, in order.
    FeedHasNoGap = "the feed has no gap",
    /// No row is attached to a lease that has ended.
    EndedLeasesHaveNoRows = "ended leases have no rows",
    /// The incrementally updated hash of a state equals its recomputed hash.
    IncrementalHashesMatchRecomputed = "incremental hashes match recomputed",
    /// A member stops by itself only when its log failed, its state was damaged or it was removed.
    HealthyMembersNeverStop = "healthy members never stop",
    /// After a stop or a crash, a member can restart from its disk.
    MembersCanRestart = "members can restart",
    /// Every committed entry can be applied to the state.
    CommittedEntriesApply = "committed entries can be applied",
    /// A change raises the revision by at most one.
    RevisionsHaveNoGap = "revisions have no gap",
    /// Every change comes from a client's request or from the expiry of a lease.
    OnlyRequestedChangesAreApplied = "only requested changes are applied",
    /// A request is applied at most once.
    RequestsAreAppliedAtMostOnce = "requests are applied at most once",
    /// A reply is sent only after the revision that the request read or created is committed.
    RepliesFollowCommit = "replies are sent after commit",
    /// A member replies only after it has applied the revision of the reply.
    RepliesFollowLocalApply = "replies follow local apply",
    /// A request that fails as "not applied" is never applied.
    RejectedRequestsAreNeverApplied = "rejected requests are never applied",
    /// A write whose client has given up reaches no leader of a later term than its member knew then.
    AbandonedWritesReachNoLaterLeader = "abandoned writes reach no later leader",
    /// Each reply belongs to a pending request, so no request gets two replies.
    RequestsGetAtMostOneReply = "requests get at most one reply",
    /// Every request gets a reply in time.
    RequestsGetRepliesInTime = "requests get replies in time",
    /// While all members run, no request fails for a hand-over, or for a stall or pause of up to three seconds.
    OrdinaryDaysFailNoRequest = "ordinary days fail no request",
    /// A stall of the leader's disk of up to two seconds causes no election, and neither does a pause of 700 ms.
    LeadersStayWhileTheyServe = "leaders stay while they serve",
    /// A membership change that is acknowledged to an operator is committed.
    AcknowledgedMembershipChangesAreCommitted = "acknowledged membership changes are committed",
    /// A removed member's data folder never rejoins, even if a new member reuses its ID.
    RemovedMembersStayRemoved = "removed members stay removed",
    /// A corrupted frame is never decoded as another message.
    CorruptedFramesAreRejected = "corrupted frames are rejected",
    /// A flipped bit in a member's state is detected once further writes commit.
    StateDivergenceIsDetected = "state divergence is detected",
    /// Every reply can be decoded.
    RepliesCanBeDecoded = "replies can be decoded",
    /// A read after a barrier sees every write that was acknowledged before the barrier began.
    ReadsSeeAcknowledgedWrites = "reads see acknowledged writes",
    /// The remaining TTL in a reply never exceeds the granted TTL.
    RemainingTtlNeverExceedsGranted = "remaining TTL never exceeds granted",
    /// A lease lasts for its TTL after each confirmed renewal, apart from bounded clock errors.
    LeasesNeverExpireEarly = "leases never expire early",
    /// A leader ends a lease only if it has heard a majority after the lease's deadline.
    LeasesExpireOnlyWithAQuorum = "leases expire only with a quorum",
    /// A lease is reported as not found only after a committed entry has ended it.
    LiveLeasesAreAlwaysFound = "live leases are always found",
    /// After the faults, a lease without keepalives expires within its TTL and a margin, even if leaders change.
    AbandonedLeasesExpireInTime = "abandoned leases expire in time",
    /// A watcher receives each committed change once and in order, across reconnections and changes of leader.
    WatchersSeeEveryChangeOnce = "watchers see every change once",
    /// Once a revision is dispatched, each watcher's mailbox has received all its changes up to that revision.
    WatchersMissNothing = "watchers miss nothing",
    /// Neither recovery nor the scrub reports damage on an intact disk.
    IntactDisksReportNoDamage = "intact disks report no damage",
    /// A start that fails on a read error names the file.
    FailedReadsNameTheirFile = "failed reads name their file",
    /// Recovery of a corrupted disk keeps the term and vote, invents no entry, and detects lost acknowledged entries.
    LostWritesAreDetected = "lost writes are detected",
    /// A member that lost acknowledged entries does not campaign, and votes only for candidates that have them.
    LostEntriesRestrictVotes = "lost entries restrict votes",
    /// A snapshot that a member accepts from a peer holds the committed state at its index.
    ReceivedSnapshotsMatchCommittedState = "received snapshots match committed state",
    /// After the faults, all damaged files and lost entries are repaired within a bounded time.
    CorruptedDisksAreRepaired = "corrupted disks are repaired",
    /// At the end of a run, recovery after a power loss would find all acknowledged data and no damage.
    DisksAreIntactAtTheEnd = "disks are intact at the end",
    /// After the faults, all members have one leader and the same state within twenty election timeouts and a margin.
    EnsembleConvergesAfterFaults = "ensemble converges after faults",
    /// After the faults, a dead leader has a successor within ten election timeouts, even between distant members.
    DeadLeadersAreReplaced = "dead leaders are replaced",
    /// While a leader's links carry heartbeats but no entries, its followers stop serving old data, and then elect
    /// another.
    StalledLeadersAreReplaced = "stalled leaders are replaced",
    /// After the faults every member answers fresh writes and reads within a second.
    EnsembleServesAfterFaults = "ensemble serves after faults",
    /// Each reply matches the registers at its revision, and revisions agree with real time and with each stream.
    HistoriesFollowRevisions = "histories follow the order of revisions",
    /// A search that ignores revisions finds an order of the operations that explains every reply.
    HistoriesAreLinearizable = "histories are linearizable",
    /// Simulated time advances: the number of steps in one simulated second is bounded.
    SimulatedTimeAdvances = "simulated time advances",
}

thread_local! {
    /// A run stays on one thread and resets these counts, so they belong to that run alone.
    static CHECKS: [Cell<u64>; Invariant::ALL.len()] = const { [const { Cell::new(0) }; Invariant::ALL.len()] };
}

/// Counts one check of an invariant.
pub(super) fn count_check(invariant: Invariant) {
    CHECKS.with(|checks| {
        let count = &checks[invariant as usize];
        count.set(count.get() + 1);
    });
}

/// Returns and resets this thread's number of checks of each invariant.
#[must_use]
pub fn take_check_counts() -> Vec<(Invariant, u64)> {
    CHECKS
        .with(|checks| Invariant::ALL.iter().map(|&invariant| (invariant, checks[invariant as usize].take())).collect())
}
