//! Clients of one item on one member, such as the listeners of a configuration. The console joins those of all members.

use serde::{Deserialize, Serialize};

use super::Row;
use super::entry::TABLE_ROWS_MAX;
use crate::view::Fields;
use crate::view::value::cut;

/// One member's clients of an item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemClients {
    /// The [`super::Entry::version`] of the item on this member, which may be behind the others.
    pub version: String,
    /// The number of clients.
    pub count: usize,
    /// The number of clients that lack the item's present state.
    pub outdated: usize,
    /// The first 200 clients. Outdated ones come first.
    pub first: Vec<ItemClient>,
}

/// One client of an item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemClient {
    /// Its address.
    pub address: String,
    /// It lacks the item's present state.
    pub is_outdated: bool,
    /// Its details. [`crate::view::Labels`] has their labels.
    pub fields: Fields,
}

impl ItemClients {
    /// Counts the clients. `describe` gives the row of each one that is kept, with the address as its name.
    pub fn of<T>(clients: &[T], is_outdated: impl Fn(&T) -> bool, describe: impl Fn(&T) -> Row) -> ItemClients {
        let (outdated, current): (Vec<&T>, Vec<&T>) = clients.iter().partition(|client| is_outdated(client));
        let first = outdated.iter().chain(&current).take(TABLE_ROWS_MAX).map(|client| {
            let Row { name, fields, .. } = describe(client);
            ItemClient { address: cut(&String::from_utf8_lossy(&name)), is_outdated: is_outdated(client), fields }
        });
        ItemClients { version: String::new(), count: clients.len(), outdated: outdated.len(), first: first.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_clients_are_counted_and_the_outdated_ones_are_kept() {
        let numbers: Vec<u32> = (0..1000).collect();
        let clients = ItemClients::of(&numbers, |number| *number == 999, |number| Row::new(number.to_string()));
        assert_eq!((clients.count, clients.outdated, clients.first.len()), (1000, 1, TABLE_ROWS_MAX));
        let first = clients.first[..2].iter().map(|client| (client.address.as_str(), client.is_outdated));
        assert_eq!(first.collect::<Vec<_>>(), [("999", true), ("0", false)]);
    }
}
