//! The index of ACLs by resource and principal, so that a check reads only the entries that can matter.
//!
//! Its rows stand in the quorum's table, where older releases do not look. A key is the resource type, the pattern type, the beginning
//! of the name, a checksum of the principal, and the ID. So the index yields candidates, and the entries themselves decide.
//!
//! A leader of an older release does not keep the index, and drops [`Quorum::has_access_index`](crate::tables::Quorum) with its first
//! record. Imported clusters have none either. Checks then read all entries, until the periodic work has repaired the index.

use std::cell::OnceCell;
use std::ops::Bound;

use state::{LeaseId, State, TableId, Transaction, Work};
use uuid::Uuid;

use super::super::decision::{Decision, Walk};
use super::{LITERAL, PREFIXED};
use crate::error::ApiError;
use crate::records::{AccessControlEntryRecord as Entry, Record};
use crate::tables::{ACCESS, QUORUM, Tables, read_row};

/// The first byte of all keys.
const INDEX: u8 = 1;
/// Ends a name. No text in UTF-8 has this byte.
const END_OF_NAME: u8 = 0xff;
/// The bytes of a name that a key holds.
const NAME_BYTES: usize = 255;
/// Decoded entries that are compared in the time of reading a row.
const ENTRIES_PER_COST: usize = 16;

/// The ACLs of one state.
pub(in crate::prepare) struct Acls<'s> {
    tables: Tables<'s>,
    is_indexed: OnceCell<bool>,
    all: OnceCell<Vec<Entry>>,
}

impl<'s> Acls<'s> {
    pub(in crate::prepare) fn new(tables: Tables<'s>) -> Acls<'s> {
        Acls { tables, is_indexed: OnceCell::new(), all: OnceCell::new() }
    }

    /// All entries, for one pass over them. They are decoded once.
    pub(in crate::prepare) fn all(&self) -> &[Entry] {
        let all = self.all.get_or_init(|| self.tables.access_entries());
        Work::add((all.len() / ENTRIES_PER_COST) as u64);
        all
    }

    /// Whether `test` holds for an entry. It sees at least the entries whose pattern covers this resource, of `principals` if given.
    pub(in crate::prepare) fn any_covering(
        &self,
        (resource_type, name): (i8, &str),
        principals: Option<&[&str]>,
        mut test: impl FnMut(&Entry) -> bool,
    ) -> bool {
        if !self.is_indexed() {
            return self.all().iter().any(test);
        }
        let prefixes =
            (0..=name.len().min(NAME_BYTES)).map(|length| stem(resource_type, PREFIXED, &name.as_bytes()[..length]));
        let prefixes = prefixes.take_while(|stem| self.tables.0.prefix(QUORUM, stem).next().is_some());
        let literals = [name, "*"].map(|name| stem(resource_type, LITERAL, name.as_bytes()));
        literals.into_iter().chain(prefixes).any(|stem| match principals {
            None => self.any_under(&key_prefix(&stem, None), &mut test),
            Some(principals) => principals.iter().any(|one| self.any_under(&key_prefix(&stem, Some(one)), &mut test)),
        })
    }

    /// Whether `test` holds for an entry. It sees at least the entries with this very pattern, of `principal` if given.
    pub(in crate::prepare) fn any_with_pattern(
        &self,
        (resource_type, pattern_type, name): (i8, i8, &str),
        principal: Option<&str>,
        mut test: impl FnMut(&Entry) -> bool,
    ) -> bool {
        if !self.is_indexed() {
            return self.all().iter().any(test);
        }
        self.any_under(&key_prefix(&stem(resource_type, pattern_type, name.as_bytes()), principal), &mut test)
    }

    fn is_indexed(&self) -> bool {
        *self.is_indexed.get_or_init(|| self.tables.quorum().is_some_and(|quorum| quorum.has_access_index))
    }

    fn any_under(&self, prefix: &[u8], test: &mut impl FnMut(&Entry) -> bool) -> bool {
        let mut rows = self.tables.0.prefix(QUORUM, prefix);
        while let Some((key, _)) = rows.next() {
            if entry_of(self.tables.0, key).is_some_and(|entry| test(&entry)) {
                return true;
            }
        }
        false
    }
}

fn stem(resource_type: i8, pattern_type: i8, name: &[u8]) -> Vec<u8> {
    let kind = [INDEX, resource_type.cast_unsigned(), pattern_type.cast_unsigned()];
    [&kind, &name[..name.len().min(NAME_BYTES)]].concat()
}

fn key_prefix(stem: &[u8], principal: Option<&str>) -> Vec<u8> {
    let checksum = principal.map(|principal| crc32c::crc32c(principal.as_bytes()).to_be_bytes());
    [stem, &[END_OF_NAME], checksum.as_ref().map_or(&[], |checksum| &checksum[..])].concat()
}

fn key(entry: &Entry) -> Vec<u8> {
    let stem = stem(entry.resource_type, entry.pattern_type, entry.resource_name.as_bytes());
    [&key_prefix(&stem, Some(&entry.principal))[..], entry.id.as_bytes()].concat()
}

/// The entry whose ID ends this key.
fn entry_of(state: &State, key: &[u8]) -> Option<Entry> {
    let id = key.last_chunk::<{ size_of::<Uuid>() }>()?;
    state.get(ACCESS, id).map(|row| read_row(row.value()))
}

/// Changes the index by a record, before the record changes the tables.
pub(in crate::prepare) fn follow(transaction: &mut Transaction<'_>, record: &Record) {
    match record {
        Record::AccessControlEntry(entry) => transaction.put(QUORUM, &key(entry), &[], LeaseId::NONE),
        Record::RemoveAccessControlEntry(removed) => {
            if let Some(entry) = entry_of(transaction.state(), removed.id.as_bytes()) {
                transaction.delete(QUORUM, &key(&entry));
            }
        }
        _ => {}
    }
}

impl Decision<'_, '_> {
    /// Makes the index agree with the entries, if it may not.
    pub(in crate::prepare) fn repair_access_index(&mut self) -> Result<(), ApiError> {
        if self.cluster.acls.is_indexed() {
            return Ok(());
        }
        self.repair_rows(Walk::DropIndexRows, QUORUM, |transaction, indexed| {
            if entry_of(transaction.state(), indexed).is_none() {
                transaction.delete(QUORUM, indexed);
            }
        })?;
        self.repair_rows(Walk::AddIndexRows, ACCESS, |transaction, id| {
            let indexed = entry_of(transaction.state(), id).map(|entry| key(&entry));
            if let Some(missing) = indexed.filter(|indexed| transaction.state().get(QUORUM, indexed).is_none()) {
                transaction.put(QUORUM, &missing, &[], LeaseId::NONE);
            }
        })?;
        if let Some(writer) = self.writer() {
            writer.quorum.has_access_index = true;
            writer.write_quorum();
        }
        Ok(())
    }

    /// Calls `repair` with each key of a table but the empty one.
    fn repair_rows(
        &mut self,
        walk: Walk,
        table: TableId,
        repair: impl Fn(&mut Transaction<'_>, &[u8]),
    ) -> Result<(), ApiError> {
        self.once(walk, |decision, last| {
            let mut rows = decision.cluster.tables.0.range(table, Bound::Excluded(last), Bound::Unbounded);
            while let (Some((key, _)), Some(writer)) = (rows.next(), decision.writer()) {
                repair(writer.transaction, key);
                if decision.is_spent() {
                    *last = key.to_vec();
                    return Err(decision.pause());
                }
            }
            Ok(())
        })
    }
}
