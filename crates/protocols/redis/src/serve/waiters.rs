//! The clients of this member that wait for lists, in one line for each key.
//!
//! **Invariant.** Each line has one first waiter, and a waiter that becomes the first is woken. Only that one watches the key, so a
//! push costs the leader at most one pop for each member, with any number of waiters.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use tokio::sync::Notify;

use crate::tables::Database;

/// The bytes of a key that take one of `redis.max_waiters`.
const PLACE_BYTES: usize = 256;

/// All lines.
pub(crate) struct Waiters {
    places_max: usize,
    lines: Mutex<Lines>,
    /// Wakes all waiters, each time that this member finds itself cut off.
    pub(super) outage: Notify,
}

#[derive(Default)]
struct Lines {
    /// The waiters of each key by their numbers. No line is empty.
    by_key: BTreeMap<(Database, Bytes), BTreeMap<u64, Arc<Notify>>>,
    last_number: u64,
    waiters: usize,
    places: usize,
}

/// One client's place in the line of each of its keys, until the drop.
pub(super) struct Ticket<'a> {
    waiters: &'a Waiters,
    number: u64,
    database: Database,
    keys: &'a [Bytes],
    /// Wakes the client when it becomes the first of a line.
    pub(super) turn: Arc<Notify>,
}

fn places(keys: &[Bytes]) -> usize {
    keys.iter().map(|key| key.len().div_ceil(PLACE_BYTES).max(1)).sum()
}

impl Waiters {
    pub(super) fn new(places_max: usize) -> Waiters {
        Waiters { places_max, lines: Mutex::default(), outage: Notify::new() }
    }

    pub(crate) fn count(&self) -> usize {
        self.lock().waiters
    }

    pub(crate) fn is_full(&self) -> bool {
        self.lock().places >= self.places_max
    }

    /// `None` at the limit.
    pub(super) fn join<'a>(&'a self, database: Database, keys: &'a [Bytes]) -> Option<Ticket<'a>> {
        let mut lines = self.lock();
        let turn = Arc::new(Notify::new());
        lines.places = Some(lines.places + places(keys)).filter(|places| *places <= self.places_max)?;
        lines.waiters += 1;
        lines.last_number += 1;
        let number = lines.last_number;
        for key in keys {
            // A copy, because the line may outlast this client's command.
            lines.by_key.entry((database, Bytes::copy_from_slice(key))).or_default().insert(number, Arc::clone(&turn));
        }
        Some(Ticket { waiters: self, number, database, keys, turn })
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a> Ticket<'a> {
    /// The keys for which no other client has waited longer, each behind its index among the client's keys.
    pub(super) fn leads(&self) -> Vec<(u64, &'a Bytes)> {
        let lines = self.waiters.lock();
        let first = |key: &Bytes| lines.by_key.get(&(self.database, key.clone()))?.keys().next().copied();
        (0..).zip(self.keys).filter(|(_, key)| first(key) == Some(self.number)).collect()
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut lines = self.waiters.lock();
        lines.waiters -= 1;
        lines.places -= places(self.keys);
        for key in self.keys {
            let name = (self.database, key.clone());
            let Some(line) = lines.by_key.get_mut(&name) else { continue };
            line.remove(&self.number);
            match line.first_key_value() {
                Some((next, turn)) if *next > self.number => turn.notify_one(),
                Some(_) => {}
                None => drop(lines.by_key.remove(&name)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use test_kit::Random;

    use super::*;

    fn is_woken(ticket: &Ticket<'_>) -> bool {
        pin!(ticket.turn.notified()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn the_oldest_waiter_of_each_key_leads_its_line_and_is_woken_for_it() {
        let keys = ["a".into(), "b".into(), "a".into(), Bytes::from(vec![0; 300])];
        let waiters = Waiters::new(12);
        let mut random = Random::new(6379);
        let mut tickets: Vec<(Ticket<'_>, usize)> = Vec::new();
        for _ in 0..2000 {
            if tickets.is_empty() || random.below(2) == 0 {
                let own = random.pick(&[&keys[..1], &keys[1..2], &keys[..3], &keys[1..], &keys[3..]]);
                let has_room = tickets.iter().map(|(ticket, _)| places(ticket.keys)).sum::<usize>() + places(own) <= 12;
                let ticket = waiters.join(Database::new(random.pick(&[0, 1])).unwrap(), own);
                assert_eq!(ticket.is_some(), has_room);
                tickets.extend(ticket.map(|ticket| (ticket, usize::MAX)));
            } else {
                tickets.remove(random.pick(&Vec::from_iter(0..tickets.len())));
            }
            let mut taken = Vec::new();
            for (ticket, led_before) in &mut tickets {
                let free = ticket.keys.iter().filter(|key| !taken.contains(&(ticket.database, *key)));
                let leads: Vec<&Bytes> = ticket.leads().into_iter().map(|(_, key)| key).collect();
                assert_eq!(leads, free.collect::<Vec<_>>());
                assert_eq!(is_woken(ticket), leads.len() > *led_before);
                *led_before = leads.len();
                taken.extend(ticket.keys.iter().map(|key| (ticket.database, key)));
            }
            assert_eq!(waiters.count(), tickets.len());
        }
        drop(tickets);
        assert!(waiters.lock().by_key.is_empty() && waiters.lock().places == 0);
    }
}
