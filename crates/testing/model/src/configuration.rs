//! The *worlds* of the model check. Each is a small scenario with an initial cluster, bounds on the actions, and
//! outcomes that must be reachable.

use std::fmt::{self, Display, Formatter};

use raft::testing::Cluster;
use raft::{Config, Learner, Membership};

use super::initial_states::{FIRST, SECOND, THIRD, buried, diverged, led, outlived};

/// One world: a bounded scenario that is explored exhaustively.
#[derive(Clone, Debug)]
pub struct Configuration {
    /// The name in reports and for `--only`.
    pub name: &'static str,
    /// A description of the initial state, for reports.
    pub beginning: &'static str,
    /// Builds the initial cluster.
    pub begin: fn() -> Cluster<u8>,
    /// The limits on the actions of one path.
    pub budget: Budget,
    /// No term after this one is explored.
    pub last_term: u64,
    /// States with more messages in flight are not explored.
    pub most_messages: usize,
    /// Disk writes complete within the step that starts them.
    pub instant_disks: bool,
    /// A pre-vote round is one step: all members time out on the leader, and its messages arrive at once.
    pub instant_pre_votes: bool,
    /// The membership that a reconfiguration requests.
    pub target: Membership,
    /// The outcomes that at least one path must reach.
    pub wanted: &'static [Wanted],
}

/// How often each action may occur on one path. Deliveries, disk writes and `LeaderSilent` inputs are unlimited.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Budget {
    /// Election timeouts.
    pub elections: u8,
    /// Heartbeat timeouts.
    pub heartbeats: u8,
    /// Proposals to leaders.
    pub proposals: u8,
    /// Reads on leaders.
    pub reads: u8,
    /// Crashes of members.
    pub crashes: u8,
    /// Dropped messages.
    pub drops: u8,
    /// Duplicated messages.
    pub duplicates: u8,
    /// Requests for a membership change.
    pub changes: u8,
    /// Snapshots made, and logs compacted.
    pub compactions: u8,
    /// Requests for a leadership transfer.
    pub transfers: u8,
}

/// An outcome that must be reachable. Otherwise the world does not exercise its subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wanted {
    /// An election succeeds after the initial state.
    Elected,
    /// An election succeeds after only one election timeout, because the voters had also lost contact with a leader.
    ElectedAtFirst,
    /// A proposal is acknowledged.
    Committed,
    /// A requested membership change is complete and committed.
    Reconfigured,
    /// A snapshot is installed.
    SnapshotInstalled,
    /// A read is answered.
    ReadServed,
    /// A leadership transfer completes, and the requester gets the reply.
    HandedOver,
    /// A proposal is reported as overwritten.
    Overwritten,
}

/// Every world, with small budgets or with larger ones.
#[must_use]
pub fn configurations(deep: bool) -> Vec<Configuration> {
    vec![
        elections(deep),
        votes(deep),
        durability(deep),
        takeover(deep),
        old_entries(deep),
        longer_log(deep),
        reordering(deep),
        overtaking(deep),
        disjoint_voters(deep),
        fewer_voters(deep),
        snapshots(deep),
        reads(deep),
        rounds_of_reads(deep),
        handing_over(deep),
    ]
}

/// Timeouts and pre-vote responses in every order.
fn elections(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "elections",
        beginning: "three members that just started",
        begin: || Cluster::of_voters(3),
        budget: Budget { elections: 2 + more, ..Budget::default() },
        last_term: 2,
        most_messages: 3,
        instant_disks: true,
        instant_pre_votes: false,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::ElectedAtFirst],
    }
}

/// Members crash while their votes are being written.
fn votes(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "votes",
        beginning: "three members that just started",
        begin: || Cluster::of_voters(3),
        budget: Budget { elections: 2, crashes: 1 + more, ..Budget::default() },
        last_term: 1,
        most_messages: 4,
        instant_disks: false,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected],
    }
}

/// Members crash while entries are being written.
fn durability(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "durability",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, proposals: 1, crashes: 1 + more, ..Budget::default() },
        last_term: 2,
        most_messages: 3,
        instant_disks: false,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed],
    }
}

/// Leaders that follow each other, and entries of earlier terms that were never committed.
fn takeover(deep: bool) -> Configuration {
    Configuration {
        name: "takeover",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 2, proposals: 1, ..Budget::default() },
        last_term: 3,
        most_messages: 3 + usize::from(deep),
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed, Wanted::Overwritten],
    }
}

/// A new leader replicates uncommitted entries of earlier terms (figure 8 of the Raft paper).
fn old_entries(deep: bool) -> Configuration {
    let more = usize::from(deep);
    Configuration {
        name: "old entries",
        beginning: "n1 and then n3 led, and each appended an unreplicated entry; n1 has just been elected again",
        begin: buried,
        budget: Budget { elections: 2, ..Budget::default() },
        last_term: 4,
        most_messages: 4 + more,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Overwritten],
    }
}

/// A log that is longer than those of the others, but ends in an earlier term.
fn longer_log(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "longer log",
        beginning: "n1 led and appended two unreplicated entries; n2 has just been elected",
        begin: outlived,
        budget: Budget { elections: 2, proposals: more, ..Budget::default() },
        last_term: 3,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Overwritten],
    }
}

/// A stream of entries whose messages are repeated, reordered and lost.
fn reordering(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "reordering",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { proposals: 2, heartbeats: more, duplicates: 1, drops: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Committed],
    }
}

/// A stream of entries whose messages overtake each other, to followers that are still writing.
fn overtaking(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "overtaking",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { proposals: 3, heartbeats: more, ..Budget::default() },
        last_term: 1,
        most_messages: 3,
        instant_disks: false,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Committed],
    }
}

/// A membership change that replaces all voters.
fn disjoint_voters(deep: bool) -> Configuration {
    Configuration {
        name: "disjoint voters",
        beginning: "n1 is the only voter and leads, n2 and n3 are caught-up learners; the change replaces n1 with them",
        begin: || {
            let learners = [SECOND, THIRD].map(|id| (id, Learner { promote: false }));
            let initial = Membership { learners: learners.into(), ..Membership::of_voters([FIRST]) };
            led(Cluster::new([FIRST, SECOND, THIRD].map(|id| Config::new(id, initial.clone()))))
        },
        budget: Budget { elections: 2, changes: 1, crashes: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4 + usize::from(deep),
        instant_disks: false,
        instant_pre_votes: true,
        target: Membership::of_voters([SECOND, THIRD]),
        wanted: &[Wanted::Elected, Wanted::Reconfigured],
    }
}

/// A change that removes the leader.
fn fewer_voters(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "fewer voters",
        beginning: "n1 leads three voters, all members hold its first entry; the change removes n1",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1 + more, changes: 1, crashes: more, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::of_voters([SECOND, THIRD]),
        wanted: &[Wanted::Elected, Wanted::Reconfigured],
    }
}

/// A member that needs a snapshot, with an entry of its own that was never committed.
fn snapshots(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "snapshots",
        beginning: "n1 leads and committed an entry with n2; n3 was partitioned, and has a conflicting entry",
        begin: diverged,
        budget: Budget { proposals: more, crashes: 1, compactions: 1, heartbeats: 1, ..Budget::default() },
        last_term: 3,
        most_messages: 4 + usize::from(more),
        instant_disks: false,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::SnapshotInstalled],
    }
}

/// Reads during a change of leader.
fn reads(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "reads",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, reads: 1 + more, proposals: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed, Wanted::ReadServed],
    }
}

/// Reads on a leader before and after it is deposed without knowing so.
fn rounds_of_reads(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "rounds of reads",
        beginning: "n1 leads, all members hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, reads: 2, heartbeats: more, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::ReadServed],
    }
}

/// A leadership transfer during an election, and with `deep` also during a proposal.
fn handing_over(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "handing over",
        beginning: "n1 leads, all members hold its first entry; a client requests a leadership transfer",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, transfers: 1, proposals: more, ..Budget::default() },
        last_term: 3,
        most_messages: 4,
        instant_disks: true,
        instant_pre_votes: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::HandedOver],
    }
}

impl Display for Configuration {
    /// The bounds, in one line.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Budget { elections, heartbeats, proposals, reads, crashes, .. } = self.budget;
        let Budget { drops, duplicates, changes, compactions, transfers, .. } = self.budget;
        let counted = [
            (elections, "election timeouts"),
            (heartbeats, "heartbeats"),
            (proposals, "proposals"),
            (reads, "reads"),
            (crashes, "crashes"),
            (drops, "drops"),
            (duplicates, "duplicates"),
            (changes, "changes of membership"),
            (compactions, "compactions"),
            (transfers, "transfers"),
        ];
        for (count, label) in counted.into_iter().filter(|(count, _)| *count > 0) {
            write!(f, "{label} {count}, ")?;
        }
        write!(f, "terms up to {}, messages in flight {}", self.last_term, self.most_messages)?;
        f.write_str(if self.instant_disks { ", instant disk writes" } else { ", delayed disk writes" })?;
        f.write_str(if self.instant_pre_votes { ", instant pre-votes" } else { ", pre-votes as messages" })
    }
}
