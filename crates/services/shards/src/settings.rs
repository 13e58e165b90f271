//! The keys of the section `[placement]`: limits on all groups together. Knows no group.

use settings::{Keys, Kind, Number, Presence, key};

/// The leader holds a plan for each group in memory, so these limits bound that memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) groups: usize,
    pub(crate) replicas: usize,
    pub(crate) workers: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { groups: 1000, replicas: 2_000_000, workers: 20_000 }
    }
}

pub(crate) const KEYS: Keys<Settings> = &[&[
    key(
        "placement.groups",
        Kind::Count(Number::Word(|settings| &mut settings.groups), 0, 100_000),
        Presence::Default,
        "Maximum number of groups. Further groups get no assignments. 0 turns placement off.",
    ),
    key(
        "placement.replicas",
        Kind::Count(Number::Word(|settings| &mut settings.replicas), 1, 100_000_000),
        Presence::Default,
        "Maximum number of replicas of all groups. A spec that needs more is refused, and the last good one stays in force.",
    ),
    key(
        "placement.workers",
        Kind::Count(Number::Word(|settings| &mut settings.workers), 1, 1_000_000),
        Presence::Default,
        "Maximum number of workers of all groups. Further workers are ignored.",
    ),
]];
