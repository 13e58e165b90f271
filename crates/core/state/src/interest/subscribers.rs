//! The set of subscribers of one range. A single subscriber, the usual case, needs no allocation.

use std::mem;

use super::{add, take};

#[derive(Clone, Debug)]
pub(super) enum Subscribers<W> {
    One(W),
    /// None or several, sorted.
    Several(Vec<W>),
}

impl<W: Ord> Subscribers<W> {
    /// Adds a subscriber, and returns whether it is new.
    pub(super) fn add(&mut self, subscriber: W) -> bool {
        self.change(|all| add(all, subscriber))
    }

    /// Removes a subscriber, and returns whether it was present.
    pub(super) fn take(&mut self, subscriber: &W) -> bool {
        self.change(|all| take(all, subscriber))
    }

    fn change(&mut self, change: impl FnOnce(&mut Vec<W>) -> bool) -> bool {
        let mut all = match mem::replace(self, Subscribers::Several(Vec::new())) {
            Subscribers::One(one) => vec![one],
            Subscribers::Several(all) => all,
        };
        let changed = change(&mut all);
        *self = match all.pop() {
            Some(only) if all.is_empty() => Subscribers::One(only),
            last => {
                all.extend(last);
                Subscribers::Several(all)
            }
        };
        changed
    }
}

impl<W> Subscribers<W> {
    pub(super) fn as_slice(&self) -> &[W] {
        match self {
            Subscribers::One(one) => std::slice::from_ref(one),
            Subscribers::Several(all) => all,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }
}
