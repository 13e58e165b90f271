//! The small worlds that are explored: where each begins, what may happen in it, and what must.

use std::fmt::{self, Display, Formatter};

use raft::testing::Cluster;
use raft::{Config, Learner, Membership};

use super::initial_states::{FIRST, SECOND, THIRD, buried, diverged, led, outlived};

/// A small world.
#[derive(Clone, Debug)]
pub struct Configuration {
    /// What it is about.
    pub name: &'static str,
    /// How it begins, in words.
    pub beginning: &'static str,
    /// The ensemble with which it begins.
    pub begin: fn() -> Cluster<u8>,
    /// What may happen.
    pub budget: Budget,
    /// No term after this one is explored.
    pub last_term: u64,
    /// No scene with more messages than this under way is explored.
    pub most_messages: usize,
    /// Disks finish at once.
    pub prompt_disks: bool,
    /// Silence is noticed by all at once, and pre-votes arrive at once.
    pub prompt_trials: bool,
    /// The membership that is asked for.
    pub target: Membership,
    /// What must happen somewhere.
    pub wanted: &'static [Wanted],
}

/// How often what may happen. What is not here (messages and snapshots arriving, disks finishing, silence being
/// noticed) may always happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Budget {
    /// Election timers running out.
    pub elections: u8,
    /// Heartbeat timers running out.
    pub heartbeats: u8,
    /// Proposals to leaders.
    pub proposals: u8,
    /// Reads on leaders.
    pub reads: u8,
    /// Members dying.
    pub crashes: u8,
    /// Messages taken off the wire.
    pub drops: u8,
    /// Messages arriving and staying under way all the same.
    pub duplicates: u8,
    /// Changes of membership asked for.
    pub changes: u8,
    /// Snapshots made, and logs compacted.
    pub compactions: u8,
    /// Transfers of leadership asked for.
    pub transfers: u8,
}

/// Something that must happen somewhere in a world, or it proves nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wanted {
    /// A leader is elected whom the world did not begin with.
    Elected,
    /// The same when only one timer ran out: the others helped, for they had noticed the silence.
    ElectedAtFirst,
    /// A proposal is acknowledged.
    Committed,
    /// A membership asked for is settled and committed.
    Reconfigured,
    /// A snapshot is installed.
    SnapshotInstalled,
    /// A read is answered.
    ReadServed,
    /// Leadership is handed over, and whoever asked for that is told.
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

/// Every edge of time and every answer to a pre-vote, in any order.
fn elections(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "elections",
        beginning: "three members that just started",
        begin: || Cluster::of_voters(3),
        budget: Budget { elections: 2 + more, ..Budget::default() },
        last_term: 2,
        most_messages: 3,
        prompt_disks: true,
        prompt_trials: false,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::ElectedAtFirst],
    }
}

/// Votes that are still being written, of members that die.
fn votes(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "votes",
        beginning: "three members that just started",
        begin: || Cluster::of_voters(3),
        budget: Budget { elections: 2, crashes: 1 + more, ..Budget::default() },
        last_term: 1,
        most_messages: 4,
        prompt_disks: false,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected],
    }
}

/// Entries that are still being written, of members that die.
fn durability(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "durability",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, proposals: 1, crashes: 1 + more, ..Budget::default() },
        last_term: 2,
        most_messages: 3,
        prompt_disks: false,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed],
    }
}

/// Leaders that follow each other, and entries of earlier terms that were never committed.
fn takeover(deep: bool) -> Configuration {
    Configuration {
        name: "takeover",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 2, proposals: 1, ..Budget::default() },
        last_term: 3,
        most_messages: 3 + usize::from(deep),
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed, Wanted::Overwritten],
    }
}

/// Entries of several earlier terms, none of them committed, that come to light again (figure 8 of the Raft paper).
fn old_entries(deep: bool) -> Configuration {
    let more = usize::from(deep);
    Configuration {
        name: "old entries",
        beginning: "n1 led and n3 led after it, and nobody heard of what they appended; n1 has just been elected again",
        begin: buried,
        budget: Budget { elections: 2, ..Budget::default() },
        last_term: 4,
        most_messages: 4 + more,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Overwritten],
    }
}

/// A log that is longer than those of the others, but ends in an earlier term.
fn longer_log(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "longer log",
        beginning: "n1 led, and nobody heard of the two entries that it appended; n2 has just been elected after it",
        begin: outlived,
        budget: Budget { elections: 2, proposals: more, ..Budget::default() },
        last_term: 3,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Overwritten],
    }
}

/// A stream of entries whose messages are repeated, reordered and lost.
fn reordering(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "reordering",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { proposals: 2, heartbeats: more, duplicates: 1, drops: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Committed],
    }
}

/// A stream of entries whose messages overtake each other, to followers that are still writing.
fn overtaking(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "overtaking",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { proposals: 3, heartbeats: more, ..Budget::default() },
        last_term: 1,
        most_messages: 3,
        prompt_disks: false,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Committed],
    }
}

/// A change after which no voter of before has a vote.
fn disjoint_voters(deep: bool) -> Configuration {
    Configuration {
        name: "disjoint voters",
        beginning: "n1 is the only voter and leads, n2 and n3 are caught-up learners; they are to replace it",
        begin: || {
            let learners = [SECOND, THIRD].map(|id| (id, Learner { promote: false }));
            let initial = Membership { learners: learners.into(), ..Membership::of_voters([FIRST]) };
            led(Cluster::new([FIRST, SECOND, THIRD].map(|id| Config::new(id, initial.clone()))))
        },
        budget: Budget { elections: 2, changes: 1, crashes: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4 + usize::from(deep),
        prompt_disks: false,
        prompt_trials: true,
        target: Membership::of_voters([SECOND, THIRD]),
        wanted: &[Wanted::Elected, Wanted::Reconfigured],
    }
}

/// A change that removes the leader.
fn fewer_voters(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "fewer voters",
        beginning: "n1 leads three voters, all hold its first entry; it is to leave",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1 + more, changes: 1, crashes: more, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::of_voters([SECOND, THIRD]),
        wanted: &[Wanted::Elected, Wanted::Reconfigured],
    }
}

/// A member that needs a snapshot, with an entry of its own that was never committed.
fn snapshots(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "snapshots",
        beginning: "n1 leads and committed an entry with n2; n3 was cut off, with another entry in its place",
        begin: diverged,
        budget: Budget { proposals: more, crashes: 1, compactions: 1, heartbeats: 1, ..Budget::default() },
        last_term: 3,
        most_messages: 4 + usize::from(more),
        prompt_disks: false,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::SnapshotInstalled],
    }
}

/// Reads while leaders follow each other.
fn reads(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "reads",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, reads: 1 + more, proposals: 1, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::Committed, Wanted::ReadServed],
    }
}

/// Reads before and after a leader was replaced that has not heard of it.
fn rounds_of_reads(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "rounds of reads",
        beginning: "n1 leads, all hold its first entry",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, reads: 2, heartbeats: more, ..Budget::default() },
        last_term: 2,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
        target: Membership::default(),
        wanted: &[Wanted::Elected, Wanted::ReadServed],
    }
}

/// A leader that is asked to hand over, while elections (and in the larger world entries) go on.
fn handing_over(deep: bool) -> Configuration {
    let more = u8::from(deep);
    Configuration {
        name: "handing over",
        beginning: "n1 leads, all hold its first entry; it is asked to hand over",
        begin: || led(Cluster::of_voters(3)),
        budget: Budget { elections: 1, transfers: 1, proposals: more, ..Budget::default() },
        last_term: 3,
        most_messages: 4,
        prompt_disks: true,
        prompt_trials: true,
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
        for (count, what) in counted.into_iter().filter(|(count, _)| *count > 0) {
            write!(f, "{what} {count}, ")?;
        }
        write!(f, "terms to {}, messages under way {}", self.last_term, self.most_messages)?;
        f.write_str(if self.prompt_disks { ", disks at once" } else { ", disks at any time" })?;
        f.write_str(if self.prompt_trials { ", pre-votes at once" } else { ", pre-votes as messages" })
    }
}
