//! The register of protocol and table numbers.
//!
//! The log and the snapshots hold these numbers, so they never change. Each protocol declares its own, one at a time as it needs
//! them. [`check`] holds all rules, and each error names a free number.
//!
//! | rule | reason |
//! |---|---|
//! | No two protocols or tables have the same number. | |
//! | The first table of a protocol names its [group](TableId::group), and no other protocol has that group. | A group has one decision table. |
//! | Tables with history lie in the protocol's group. Unversioned tables take any free number. | A group has one feed and one compaction point. |
//! | A number that ends in `f` is not declared. | It is the group's decision table. |
//! | Groups 0, 6 and 7 and the protocol numbers 0, 6 and 7 are reserved. | The core and its tests use them. |

use std::collections::BTreeSet;
use std::sync::Arc;

use node::{Protocol, ProtocolId};
use state::{History, TableId, TableSpec};

const RESERVED: [u8; 3] = [0, 6, 7];

/// A number that breaks a rule of the register.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// A protocol's number is reserved, or another protocol has it.
    #[error("protocol number {} is taken: use {}", .taken.0, or_none(.free.map(|id| id.0)))]
    Protocol {
        /// The number.
        taken: ProtocolId,
        /// The lowest free number.
        free: Option<ProtocolId>,
    },
    /// A table's number is reserved, or another table has it.
    #[error("number {} of table {:?} is taken: use {}", .table.id, .table.name, or_none(*.free))]
    Table {
        /// The table.
        table: TableSpec,
        /// The lowest free number that the table may have.
        free: Option<TableId>,
    },
    /// A protocol's first table lies in a group that is reserved, or that another protocol has.
    #[error("the group of table {:?} ({}) is taken: use {}", .table.name, .table.id, or_none(*.free))]
    Group {
        /// The table.
        table: TableSpec,
        /// The lowest free number of a free group.
        free: Option<TableId>,
    },
    /// A table with history lies outside its protocol's group.
    #[error("table {:?} ({}) has a history and must lie in its protocol's group: use {}", .table.name, .table.id, or_none(*.free))]
    History {
        /// The table.
        table: TableSpec,
        /// The lowest free number of that group.
        free: Option<TableId>,
    },
}

fn or_none(number: Option<impl ToString>) -> String {
    number.map_or_else(|| "another one (none is free)".to_owned(), |number| number.to_string())
}

/// Checks the numbers of all protocols of a program.
///
/// # Errors
/// The first number that breaks a rule. Of two protocols with the same number, the later one is named.
pub fn check(protocols: &[Arc<dyn Protocol>]) -> Result<(), Conflict> {
    let declared: Vec<_> = protocols.iter().map(|protocol| (protocol.id(), protocol.tables())).collect();
    check_declared(&declared)
}

fn check_declared(declared: &[(ProtocolId, &[TableSpec])]) -> Result<(), Conflict> {
    let groups = || declared.iter().filter_map(|(_, tables)| Some(tables.first()?.id.group()));
    let is_declared = |id| declared.iter().any(|(_, tables)| tables.iter().any(|table| table.id == id));
    let free = || (0..=u8::MAX).map(TableId).filter(|id| !is_reserved(*id) && !is_declared(*id));

    let mut seen_protocols = BTreeSet::new();
    let mut seen_groups = BTreeSet::new();
    let mut seen_tables = BTreeSet::new();
    for &(protocol, tables) in declared {
        if RESERVED.contains(&protocol.0) || !seen_protocols.insert(protocol) {
            let is_free = |id: &ProtocolId| !RESERVED.contains(&id.0) && declared.iter().all(|(other, _)| other != id);
            return Err(Conflict::Protocol { taken: protocol, free: (0..=u8::MAX).map(ProtocolId).find(is_free) });
        }

        let Some(&first) = tables.first() else { continue };
        let group = first.id.group();
        if is_reserved(TableId::first_of_group(group)) || !seen_groups.insert(group) {
            let free = free().find(|id| groups().all(|taken| taken != id.group()));
            return Err(Conflict::Group { table: first, free });
        }

        for &table in tables {
            let has_history = table.history != History::Unversioned;
            let in_group = free().find(|id| id.group() == group);
            if is_reserved(table.id) || !seen_tables.insert(table.id) {
                return Err(Conflict::Table { table, free: in_group.or_else(|| free().find(|_| !has_history)) });
            }
            if has_history && table.id.group() != group {
                return Err(Conflict::History { table, free: in_group });
            }
        }
    }
    Ok(())
}

fn is_reserved(table: TableId) -> bool {
    table.is_decision_table() || RESERVED.iter().any(|group| usize::from(*group) == table.group())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error for a second protocol with these numbers, beside protocol 1 with table 0x10.
    fn error(protocol: u8, tables: &[(u8, History)]) -> Option<String> {
        let spec = |&(id, history): &(u8, History)| TableSpec { id: TableId(id), name: "t", history };
        let first = [spec(&(0x10, History::Kept))];
        let second = tables.iter().map(spec).collect::<Vec<_>>();
        let checked = check_declared(&[(ProtocolId(1), &first), (ProtocolId(protocol), &second)]);
        checked.err().map(|conflict| conflict.to_string())
    }

    #[test]
    fn each_conflict_names_a_free_number() {
        use History::{Kept, Unversioned};
        assert_eq!(error(2, &[(0x30, Kept), (0x31, Kept), (0x11, Unversioned)]), None);
        assert_eq!(error(1, &[]).unwrap(), "protocol number 1 is taken: use 2");
        assert_eq!(error(7, &[]).unwrap(), "protocol number 7 is taken: use 2");
        assert_eq!(error(2, &[(0x11, Unversioned)]).unwrap(), "the group of table \"t\" (0x11) is taken: use 0x20");
        assert_eq!(error(2, &[(0x70, Kept)]).unwrap(), "the group of table \"t\" (0x70) is taken: use 0x20");
        for taken in [0x10, 0x30, 0x3f, 0x0a] {
            let expected = format!("number {taken:#04x} of table \"t\" is taken: use 0x31");
            assert_eq!(error(2, &[(0x30, Kept), (taken, Unversioned)]), Some(expected));
        }
        let outside = "table \"t\" (0x11) has a history and must lie in its protocol's group: use 0x31";
        assert_eq!(error(2, &[(0x30, Kept), (0x11, Kept)]).unwrap(), outside);
    }
}
