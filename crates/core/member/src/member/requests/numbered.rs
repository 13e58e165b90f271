//! A map for items that come with rising numbers and mostly leave in that order. A removed item leaves a *hole*.

use std::collections::VecDeque;

/// The number of holes that are tolerated even with few items.
const HOLES: usize = 1024;
/// The capacity, in items, that an empty map keeps allocated.
const KEPT_SLOTS: usize = 4096;

/// Invariants: the numbers rise, the first slot is no hole, and there are at most [`HOLES`] more holes than items.
#[derive(Clone, Debug)]
pub(super) struct Numbered<T> {
    slots: VecDeque<(u64, Option<T>)>,
    len: usize,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Numbered { slots: VecDeque::new(), len: 0 }
    }
}

impl<T> Numbered<T> {
    /// Adds an item whose number is above all earlier ones.
    pub(super) fn push(&mut self, number: u64, item: T) {
        assert!(self.slots.back().is_none_or(|(last, _)| *last < number), "numbers rise");
        self.slots.push_back((number, Some(item)));
        self.len += 1;
    }

    pub(super) fn get(&self, number: u64) -> Option<&T> {
        self.slots[self.position(number)?].1.as_ref()
    }

    pub(super) fn get_mut(&mut self, number: u64) -> Option<&mut T> {
        let position = self.position(number)?;
        self.slots[position].1.as_mut()
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<T> {
        let position = self.position(number)?;
        let item = self.slots[position].1.take()?;
        self.len -= 1;
        while self.slots.front().is_some_and(|(_, item)| item.is_none()) {
            self.slots.pop_front();
        }
        if self.slots.len() > 2 * self.len + HOLES {
            self.slots.retain(|(_, item)| item.is_some());
        }
        if self.len == 0 {
            self.slots.shrink_to(KEPT_SLOTS);
        }
        Some(item)
    }

    /// The item with the lowest number.
    pub(super) fn first(&self) -> Option<(u64, &T)> {
        self.iter().next()
    }

    /// The items in the order of their numbers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.slots.iter().filter_map(|(number, item)| Some((*number, item.as_ref()?)))
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = (u64, T)> {
        self.slots.into_iter().filter_map(|(number, item)| Some((number, item?)))
    }

    fn position(&self, number: u64) -> Option<usize> {
        let behind = usize::try_from(self.slots.back()?.0.checked_sub(number)?).unwrap_or(usize::MAX);
        // The guess is right unless a later number was skipped, or its hole was removed.
        let guess = (self.slots.len() - 1).checked_sub(behind).filter(|guess| self.slots[*guess].0 == number);
        guess.or_else(|| self.slots.binary_search_by_key(&number, |(number, _)| *number).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_that_stay_are_found_and_keep_few_holes_behind_them() {
        let mut map = Numbered::default();
        let stays = |number: &u64| number % 1_000 == 1;
        for number in (1..10_000_u64).filter(|number| number % 100 != 50) {
            map.push(number, number);
            assert_eq!((map.get(number), map.get(number + 1)), (Some(&number), None));
            if !stays(&number) {
                assert_eq!([map.remove(number), map.remove(number)], [Some(number), None]);
            }
            assert!(map.slots.len() <= 2 * map.len + HOLES + 1);
        }
        for number in 0..10_000 {
            assert_eq!(map.get(number).copied(), Some(number).filter(stays));
        }
        assert_eq!(map.remove(1), Some(1));
        assert_eq!(map.first(), Some((1_001, &1_001)));
        assert!(map.into_items().map(|(number, _)| number).eq((2..10_000).filter(stays)));
    }
}
