//! The keys of the section `[placement]`: limits on all groups together.

use settings::Keys;

settings::section! {
    /// The leader holds a plan for each group in memory, so these limits bound that memory.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct Settings {}
    const OWN_KEYS: "placement" in Settings[] {
        /// Maximum number of groups. Further groups get no assignments. 0 turns placement off.
        groups: usize = 1000 => Count(0, 100_000);
        /// Maximum number of replicas of all groups. A spec that needs more is refused, and the last good one stays in force.
        replicas: usize = 2_000_000 => Count(1, 100_000_000);
        /// Maximum number of workers of all groups. Further workers are ignored.
        workers: usize = 20_000 => Count(1, 1_000_000) [Tuning];
    }
}

pub(crate) const KEYS: Keys<Settings> = &[OWN_KEYS];
