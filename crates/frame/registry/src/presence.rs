//! Presence of clients, and holds: their rows in `ids`, and the rule that tells a failed path from dead instances. Changes nothing.
//!
//! A client's lease runs in two parts. After the first, the client is *late*. Renewals are spread over their interval, so the other
//! victims of a failed path are late before the first lease ends. If many clients are silent, a *hold* keeps their instances listed.
//!
//! | key in `ids` | row | lease |
//! |---|---|---|
//! | `0xfe`, 1, [`Clients`], [`Stage`], lease (8) | [`Presence`] | the client's |
//! | `0xfe`, 2, [`Clients`] | [`Hold`] | the time until its next review |
//! | `0xfe`, 3, the key of an expired instance | its status override | its own |

use std::ops::Bound;

use prost::{Enumeration, Message};
use state::{LeaseId, State};

use crate::tables::{self, IDS};

/// The first peer protocol whose members end a silence by a request. Older ones only touch the lease.
pub(crate) const PRESENCE_VERSION: u16 = 9;

/// No text has this byte.
const RESERVED: u8 = 0xfe;

/// Clients that reach the cluster by one port. Each kind is judged alone, because the path to one port can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Clients {
    /// Instances of Eureka.
    Renewals = 0,
    /// Instances that live by beats.
    Beats = 1,
    /// Connections that have published an instance.
    Sessions = 2,
}

impl Clients {
    pub(crate) const ALL: [Clients; 3] = [Clients::Renewals, Clients::Beats, Clients::Sessions];

    /// The time between two reviews of a hold. Clients return within it after their path has healed.
    pub(crate) fn review_milliseconds(self) -> u64 {
        if self == Clients::Renewals { 150_000 } else { 30_000 }
    }

    pub(crate) fn hold_key(self) -> [u8; 3] {
        [RESERVED, 2, self as u8]
    }

    pub(crate) fn prefix(self, stage: Stage) -> [u8; 4] {
        [RESERVED, 1, self as u8, stage as u8]
    }

    pub(crate) fn key(self, stage: Stage, lease: LeaseId) -> [u8; 12] {
        let mut key = [0; 12];
        key[..4].copy_from_slice(&self.prefix(stage));
        key[4..].copy_from_slice(&lease.0.to_be_bytes());
        key
    }
}

/// The part of its time in which a client's lease is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Stage {
    /// The first part. A touch starts it again.
    Prompt = 0,
    /// The second part.
    Late = 1,
    /// Both parts are over, and a hold keeps the instances.
    Held = 2,
    /// The client does not count, and no hold keeps it: it has moved, or its hold is over.
    Leaving = 3,
}

/// The row of one client.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Presence {
    #[prost(enumeration = "Clients", tag = "1")]
    pub(crate) clients: i32,
    #[prost(enumeration = "Stage", tag = "2")]
    pub(crate) stage: i32,
    /// The time of both parts.
    #[prost(uint64, tag = "3")]
    pub(crate) ttl_milliseconds: u64,
    /// The longest time in [`Stage::Held`].
    #[prost(uint64, tag = "4")]
    pub(crate) hold_milliseconds: u64,
    #[prost(bool, tag = "5")]
    pub(crate) was_held: bool,
}

impl Presence {
    pub(crate) fn of(state: &State, clients: Clients, lease: LeaseId) -> Option<Presence> {
        let stages = [Stage::Prompt, Stage::Late, Stage::Held, Stage::Leaving];
        stages.into_iter().find_map(|stage| tables::get(state, IDS, &clients.key(stage, lease)))
    }

    pub(crate) fn key(&self, lease: LeaseId) -> [u8; 12] {
        self.clients().key(self.stage(), lease)
    }
}

/// The row of a hold.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Hold {
    /// Whether few clients have been silent since the last review.
    #[prost(bool, tag = "1")]
    pub(crate) is_calm: bool,
    /// Whether it lets its clients go, in steps.
    #[prost(bool, tag = "2")]
    pub(crate) is_ending: bool,
    /// Whether an operator ends it. Late clients then start no new one.
    #[prost(bool, tag = "3")]
    pub(crate) is_ordered: bool,
}

pub(crate) fn kept_override_key(id_key: &[u8]) -> Vec<u8> {
    [&[RESERVED, 3], id_key].concat()
}

/// The numbers of clients of one kind.
#[derive(Clone, Copy)]
pub(crate) struct Census {
    clients: Clients,
    /// Those that are late or held.
    pub(crate) silent: usize,
    pub(crate) all: usize,
}

impl Census {
    /// Counts without visiting rows.
    pub(crate) fn of(state: &State, clients: Clients) -> Census {
        let end = clients.prefix(Stage::Leaving);
        let from = |stage| state.count(IDS, Bound::Included(&clients.prefix(stage)[..]), Bound::Excluded(&end[..]));
        Census { clients, silent: from(Stage::Late), all: from(Stage::Prompt) }
    }

    /// Eureka's self-preservation begins when 15 % of the renewals are missing. Nacos has none, and its users rely on the quick
    /// removal of a failed zone. So there it takes a majority.
    pub(crate) fn suspects_path(self) -> bool {
        match self.clients {
            Clients::Renewals => self.silent >= 2 && self.silent * 100 >= self.all * 15,
            Clients::Beats | Clients::Sessions => self.silent >= 3 && self.silent * 2 > self.all,
        }
    }
}

/// Whether a touch is enough as a sign of life. Otherwise the client was silent, or its lease has another hold time than this one.
#[must_use]
pub fn is_prompt(state: &State, clients: Clients, lease: LeaseId, hold_milliseconds: u64) -> bool {
    match Presence::of(state, clients, lease) {
        Some(presence) => presence.stage() == Stage::Prompt && presence.hold_milliseconds == hold_milliseconds,
        None => hold_milliseconds == 0,
    }
}

/// The number of silent clients of these kinds that a hold protects.
#[must_use]
pub fn held_count(state: &State, kinds: &[Clients]) -> u64 {
    let held = kinds.iter().filter(|clients| state.get(IDS, &clients.hold_key()).is_some());
    held.map(|clients| Census::of(state, *clients).silent as u64).sum()
}
