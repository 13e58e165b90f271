//! The list of all kinds of fault. `world::faults` injects them, and `--list` prints their doc comments.

/// Declares the kinds, so that the list of all cannot miss one.
macro_rules! faults {
    ($($(#[doc = $doc:literal])+ $kind:ident = $name:literal,)+) => {
        /// One kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Fault {
            $($(#[doc = $doc])+ $kind,)+
        }

        impl Fault {
            /// All kinds.
            pub const ALL: &'static [Fault] = &[$(Fault::$kind,)+];

            /// The name in reports.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Fault::$kind => $name,)+
                }
            }

            /// The fault's effect, as a sentence.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Fault::$kind => concat!($($doc),+).trim_ascii_start(),)+
                }
            }
        }
    };
}

faults! {
    /// A connection has a high latency.
    Delay = "delay",
    /// The latency of a connection varies widely.
    Jitter = "jitter",
    /// A connection has a low bandwidth.
    SlowLink = "slow link",
    /// Entries fall behind votes and heartbeats.
    SlowBulk = "bulk lane behind control lane",
    /// Votes and heartbeats fall behind entries.
    SlowControl = "control lane behind bulk lane",
    /// Links of the leader carry heartbeats but no entries, as if they dropped large packets.
    NoEntries = "heartbeats but no entries",
    /// A connection breaks, and both ends notice.
    Reset = "connection reset",
    /// A connection breaks, and one end notices long after the other.
    HalfOpen = "half-open connection",
    /// All connections break at once.
    ResetAll = "all connections reset",
    /// A connection breaks, and reconnects are refused for a while.
    Refuse = "connections refused",
    /// One member is cut off.
    Isolate = "member isolated",
    /// The leader is cut off.
    IsolateLeader = "leader isolated",
    /// The members are partitioned into two groups.
    Split = "ensemble split",
    /// One direction between two members is blocked.
    OneWay = "one-way block",
    /// All messages to one member are blocked.
    Deaf = "member deaf",
    /// All messages from one member are blocked.
    Mute = "member mute",
    /// All messages from the leader are blocked.
    MuteLeader = "leader mute",
    /// Two members cannot reach each other, but reach all others.
    Partial = "partial partition",
    /// The members are partitioned into two groups, and one member reaches both.
    Bridge = "bridge partition",
    /// A connection is blocked and opened again and again.
    Flapping = "flapping link",
    /// All messages are blocked.
    Blackout = "blackout",
    /// Consensus messages are lost on an open connection.
    Drop = "messages dropped",
    /// Consensus messages arrive twice.
    Double = "messages doubled",
    /// Consensus messages overtake each other.
    Reorder = "messages reordered",
    /// Consensus messages arrive a second time, many seconds later.
    Replay = "messages replayed",
    /// Bits of a message change on the wire.
    Corrupt = "bytes corrupted on the wire",
    /// A bit flips in a member's in-memory state. Only builds with debug assertions do this.
    BitFlip = "bit flipped in a member's state",
    /// A member is added, and votes as soon as it is caught up.
    AddMember = "member added",
    /// A learner is added without automatic promotion.
    AddLearner = "learner added",
    /// A learner is promoted.
    Promote = "learner promoted",
    /// A member is removed.
    RemoveMember = "member removed",
    /// The leader is removed.
    RemoveLeader = "leader removed",
    /// A member is lost with its disk, removed, and replaced by a new one.
    Replace = "member lost and replaced",
    /// Two operators change the membership at once.
    TwoOperators = "two operators at once",
    /// An operator transfers the leadership.
    Lead = "leadership transferred",
    /// A process is killed.
    Kill = "kill",
    /// The leader is killed.
    KillLeader = "kill leader",
    /// A process is killed while it writes.
    KillInWrite = "kill during a write",
    /// All processes are killed at once.
    KillAll = "kill all",
    /// A machine loses power.
    PowerLoss = "power loss",
    /// The leader's machine loses power.
    PowerLossLeader = "power loss of the leader",
    /// A machine loses power while it writes.
    PowerLossInWrite = "power loss during a write",
    /// All machines lose power at once.
    PowerLossAll = "power loss of all",
    /// A process is killed again and again, as soon as it has started.
    CrashLoop = "crash loop",
    /// A process is killed while it starts.
    KillInStart = "kill during the start",
    /// One process after the other is restarted.
    RollingRestart = "rolling restart",
    /// A process is stopped gracefully, and restarted.
    Stop = "orderly stop",
    /// A killed process stays down for 5 to 20 seconds.
    LongAbsence = "long absence",
    /// A process is paused for less than an election timeout.
    ShortPause = "short pause",
    /// A process is paused for longer than an election timeout.
    LongPause = "long pause",
    /// The leader is paused.
    PauseLeader = "pause of the leader",
    /// All processes are paused.
    PauseAll = "pause of all",
    /// The event loop of a process is scheduled late.
    Sluggish = "sluggish process",
    /// Syncs are slow.
    SlowSync = "slow sync",
    /// The leader's syncs are slow.
    SlowSyncLeader = "slow sync of the leader",
    /// One sync takes longer than an election timeout.
    StuckSync = "stuck sync",
    /// A write fails.
    WriteError = "write error",
    /// A sync fails, and the unsynced data is lost.
    SyncError = "sync error",
    /// A snapshot cannot be written.
    SnapshotError = "snapshot error",
    /// Bits of a member's log change on its disk.
    RotInLog = "rot in the log",
    /// Bits of a snapshot change on its member's disk.
    RotInSnapshot = "rot in a snapshot",
    /// The disk acknowledges a write but never stores it.
    LostWrite = "acknowledged write lost",
    /// The disk acknowledges a write but stores it elsewhere in the same folder.
    MisdirectedWrite = "misdirected write",
    /// One read of a file fails.
    ReadError = "read error",
    /// Sectors are unreadable for a while, and then return with their old content or with zeros.
    LostSectors = "unreadable sectors",
    /// The connections of snapshot transfers break repeatedly.
    BrokenTransfers = "broken transfers",
    /// A disk is full.
    DiskFull = "disk full",
    /// A clock runs fast or slow.
    Drift = "clock drift",
    /// A monotonic clock jumps ahead.
    ClockJump = "clock jump",
    /// A wall clock is set ahead.
    WallAhead = "wall clock set ahead",
    /// A wall clock is set back.
    WallBack = "wall clock set back",
    /// A monotonic clock stops for a while.
    ClockFreeze = "clock freeze",
    /// The leader is asked to hand over its leadership.
    StepAside = "step aside",
    /// Clients send many more requests than usual.
    Burst = "burst of requests",
    /// Clients send large requests.
    LargeRequests = "large requests",
    /// Clients time out early and reconnect.
    Impatience = "impatient clients",
    /// Clients stop sending keepalives for their leases.
    Silence = "silent lease holders",
    /// Watchers poll so rarely that their mailboxes overflow.
    SlowWatchers = "slow watchers",
    /// Members dispatch changes to their watchers late.
    SlowHubs = "late watch hubs",
}

impl Fault {
    /// Whether the fault loses, duplicates or reorders messages on an open connection, which TCP never does.
    #[must_use]
    pub fn is_harsh(self) -> bool {
        matches!(self, Fault::Drop | Fault::Double | Fault::Reorder | Fault::Replay)
    }

    /// Whether the fault needs spare machines for new members.
    #[must_use]
    pub fn needs_spares(self) -> bool {
        matches!(self, Fault::AddMember | Fault::AddLearner | Fault::Replace | Fault::TwoOperators)
    }
}
