//! The memory of old clones, and the placeholder for a state that a member has dropped.

use std::sync::{Arc, Weak};

use super::State;
use crate::table::Catalog;

/// All clones that descend from one new or loaded state. It keeps none of them alive.
pub struct Lineage(Weak<Catalog>);

impl Lineage {
    /// Whether every clone is freed.
    #[must_use]
    pub fn is_freed(&self) -> bool {
        self.0.strong_count() == 0
    }
}

impl State {
    /// An estimate of all memory that changes have ever allocated. While an older clone exists, nothing that it holds
    /// is freed, so the process grows by up to the difference of their values.
    pub fn allocated_bytes(&self) -> u64 {
        self.allocated_bytes
    }

    /// The handle that tells when this state and all its clones are freed.
    pub fn lineage(&self) -> Lineage {
        Lineage(Arc::downgrade(&self.catalog))
    }

    /// A state without rows that stands for this one while a member reads another from its disk.
    #[must_use]
    pub fn dropped(&self) -> State {
        let mut empty = State { revision: self.revision, is_dropped: true, ..State::new(self.specs()) };
        empty.edit_compact(self.revision);
        empty.reclaim(usize::MAX);
        empty
    }

    /// Whether this state comes from [`State::dropped`]. Its empty tables say nothing about the data.
    pub fn is_dropped(&self) -> bool {
        self.is_dropped
    }
}
