//! Carries out requests on the leader. A request is one transaction: its rows, and how far the import is then.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use axum::body::Bytes;
use node::{Context, Protocol, ProtocolId};
use state::{LeaseId, State, TableId, TableSpec, Transaction};

use super::load::{self, LoadRules, PlainRules};
use super::request::{Edit, ImportStatus, Reply, Request, RequestId, Stage, Task, UNREADABLE, WriteBatch, lease_of};
use super::{IMPORTS, PROTOCOL, TABLES, import_status, new_history};

/// Rows that one request removes without naming them, and the bytes of their keys: both bound the entry that it becomes.
const REMOVED_MAX: usize = 10_000;
const REMOVED_BYTES_MAX: usize = 1 << 20;

/// Why a live import does not begin.
const HAS_DATA: &str =
    "the cluster has data already for this protocol: add --replace to delete them first. Nothing was changed";

/// Why a live import does not touch a closed protocol.
const IS_CLEARED: &str =
    "a load with --clear-first is unfinished: repeat it, or load an empty backup. Nothing was changed";

/// Follows the protocol's number in the key of the row with the source's addresses.
const SOURCE: u8 = 5;

/// The most bytes of those addresses.
const SOURCE_BYTES_MAX: usize = 16 * 1024;

/// Why a protocol does not open yet.
const LAST_CHANGES: &str = "the last changes of the source may be missing: let `conclave import follow` finish, or add --new-history if \
                            the source is lost";

/// Why a protocol does not open even with a new history.
pub(super) const INCOMPLETE: &str = "the copy is incomplete: let `conclave import follow` finish";

/// Decides what followers and loads ask for.
#[derive(Clone)]
pub struct LiveImport {
    protocols: BTreeMap<ProtocolId, Importable>,
}

/// A protocol that can get rows.
#[derive(Clone, Copy)]
pub(super) struct Importable {
    pub(super) tables: &'static [TableSpec],
    pub(super) rules: &'static dyn LoadRules,
}

impl Importable {
    /// Claims a revision, and compacts this protocol's history up to it. Returns the revision.
    pub(super) fn compact(&self, transaction: &mut Transaction<'_>) -> Result<u64, String> {
        let revision = transaction.revision();
        let table = self.tables.first().ok_or("the protocol has no tables")?;
        transaction.compact_tables(table.id, revision).map_err(|error| error.to_string())?;
        Ok(revision)
    }
}

impl LiveImport {
    /// Takes rows for these protocols.
    #[must_use]
    pub fn new(protocols: &[Arc<dyn Protocol>]) -> LiveImport {
        let importable = |protocol: &Arc<dyn Protocol>| Importable { tables: protocol.tables(), rules: &PlainRules };
        LiveImport { protocols: protocols.iter().map(|protocol| (protocol.id(), importable(protocol))).collect() }
    }

    /// The same, with the rules of one of the protocols.
    #[must_use]
    pub fn with_rules(mut self, protocol: ProtocolId, rules: &'static dyn LoadRules) -> LiveImport {
        self.protocols.entry(protocol).and_modify(|importable| importable.rules = rules);
        self
    }

    pub(super) fn importable(&self, protocol: ProtocolId) -> Result<&Importable, &'static str> {
        self.protocols.get(&protocol).ok_or("the members do not have this protocol: upgrade them")
    }

    /// Moves on to a revision for the sake of one protocol, and tells the others.
    pub(super) fn advance(
        &self,
        transaction: &mut Transaction<'_>,
        protocol: ProtocolId,
        revision: u64,
    ) -> Result<(), String> {
        let skipped = revision.saturating_sub(transaction.state().revision());
        transaction.advance(revision).map_err(|error| error.to_string())?;
        for (_, other) in self.protocols.iter().filter(|(id, _)| **id != protocol && skipped > 0) {
            other.rules.note_skipped_revisions(transaction, skipped);
        }
        Ok(())
    }
}

impl Protocol for LiveImport {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &TABLES
    }

    fn writes_other_tables(&self) -> bool {
        true
    }

    fn is_essential(&self, request: &[u8]) -> bool {
        load::is_essential(request)
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let before = transaction.savepoint();
        let decided = if load::is_load(request) {
            load::decide::decide(self, context, transaction, request)
        } else {
            let request = Request::read(request).ok_or(UNREADABLE.to_owned());
            request.and_then(|request| self.decide(transaction, &request)).map(|reply| reply.encode())
        };
        decided.unwrap_or_else(|why| {
            transaction.rollback(&before);
            Reply::Refused(why).encode()
        })
    }

    fn note_restore(&self, transaction: &mut Transaction<'_>) {
        let revision = transaction.state().revision();
        for protocol in self.protocols.keys() {
            new_history::note_start(transaction, *protocol, revision);
        }
    }

    /// It has no leases of its own.
    fn expire(&self, _context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

impl LiveImport {
    fn decide(&self, transaction: &mut Transaction<'_>, request: &Request<'_>) -> Result<Reply, String> {
        let protocol = request.protocol;
        let tables = self.importable(protocol)?.tables;
        let present = import_status(transaction.state(), protocol);
        let write = match &request.task {
            Task::Status => return Ok(Reply::Status(present)),
            _ if load::is_cleared(transaction.state(), protocol) => return Err(IS_CLEARED.to_owned()),
            Task::Claim { addresses } => {
                claim(transaction, protocol, present.is_some(), addresses)?;
                return Ok(Reply::Status(present));
            }
            Task::Open { new_history } => {
                let present = present.ok_or("there is no import: start `conclave import follow` first")?;
                return open(self, transaction, protocol, present, *new_history)
                    .map(|opened| Reply::Status(Some(opened)));
            }
            Task::Write(write) => write,
        };

        match &present {
            Some(ImportStatus { stage: Stage::Open, .. }) => {
                return Err(super::IS_OVER.to_owned());
            }
            Some(ImportStatus { id, .. }) if *id != write.expected => return Ok(Reply::Conflict(*id)),
            None if write.expected != RequestId::default() => return Ok(Reply::Conflict(RequestId::default())),
            None if tables.iter().any(|table| !transaction.state().is_empty(table.id)) => {
                return Err(HAS_DATA.to_owned());
            }
            _ => {}
        }

        let edits = write.edits().ok_or(UNREADABLE)?;
        let may_change = |edit: &Edit<'_>| match *edit {
            Edit::Row { table: IMPORTS, key, .. } | Edit::Remove { table: IMPORTS, key } => is_lease(protocol, key),
            Edit::Only { table: IMPORTS, from, to } => {
                is_lease(protocol, from) && to.is_some_and(|to| to <= &[protocol.0, 1][..])
            }
            Edit::Row { table, .. }
            | Edit::Remove { table, .. }
            | Edit::Only { table, .. }
            | Edit::Count { table, .. } => tables.iter().any(|spec| spec.id == table),
        };
        if !edits.iter().all(may_change) {
            return Err("the rows belong to another protocol: nothing was changed".to_owned());
        }

        self.advance(transaction, protocol, write.revision)?;
        put(transaction, protocol, present, write, &edits)
    }
}

/// Notes the addresses of the source. An import that has begun goes on only with one of its earlier addresses.
fn claim(
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    has_begun: bool,
    addresses: &[u8],
) -> Result<(), String> {
    fn list(addresses: &[u8]) -> BTreeSet<&[u8]> {
        addresses.split(|byte| *byte == b',').collect()
    }

    if addresses.len() > SOURCE_BYTES_MAX {
        return Err(format!("the addresses of the old servers have more than {SOURCE_BYTES_MAX} bytes"));
    }
    let key = [protocol.0, SOURCE];
    let earlier = transaction.state().get(IMPORTS, &key).filter(|_| has_begun);
    if let Some(earlier) = earlier.filter(|earlier| list(earlier.value()).is_disjoint(&list(addresses))) {
        return Err(format!(
            "these servers are another installation: the import began with {}. Name one of those, or add --replace to begin anew",
            earlier.value().escape_ascii()
        ));
    }
    transaction.put(IMPORTS, &key, addresses, LeaseId::NONE);
    Ok(())
}

/// Whether a row is a lease of this protocol.
fn is_lease(protocol: ProtocolId, key: &[u8]) -> bool {
    key.starts_with(&[protocol.0, 0])
}

/// Makes the changes, and writes down how far the import is if anything is new.
fn put(
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    present: Option<ImportStatus>,
    write: &WriteBatch<'_>,
    edits: &[Edit<'_>],
) -> Result<Reply, String> {
    let mut changes = Changes::default();
    let kept: BTreeSet<(TableId, &[u8])> = edits
        .iter()
        .filter_map(|edit| match *edit {
            Edit::Row { table, key, .. } => Some((table, key)),
            _ => None,
        })
        .collect();

    let mut more = false;
    for edit in edits {
        match *edit {
            Edit::Row { table, key, value, numbers } => {
                let placed = transaction.import_row(table, key, value, numbers);
                let is_new = placed
                    .map_err(|error| format!("cannot import {}: {error}", shown(transaction.state(), table, key)))?;
                changes.note(is_new, transaction.state(), table, key);
            }
            Edit::Remove { table, key } => {
                let was_there = transaction.withdraw(table, key);
                changes.note(was_there, transaction.state(), table, key);
            }
            Edit::Only { table, from, to } => {
                let (superfluous, has_more) = superfluous(transaction.state(), table, (from, to), &kept);
                more |= has_more;
                for key in superfluous {
                    transaction.withdraw(table, &key);
                    changes.note(true, transaction.state(), table, &key);
                }
            }
            Edit::Count { table, rows } => {
                let found = transaction.state().len(table) as u64;
                if found != rows {
                    changes.count += 1;
                    changes.first.get_or_insert_with(|| format!("{found} rows instead of {rows}"));
                }
            }
        }
    }

    let stage = if write.is_equal && changes.count == 0 { Stage::Equal } else { Stage::Following };
    // Rows that are left to be removed are a reason to come back to this place.
    let position = match &present {
        Some(present) if more => present.position.clone(),
        _ => write.position.to_vec(),
    };
    let next = ImportStatus { stage, revision: write.revision, position, id: write.id };

    let is_as_before =
        present.as_ref().is_some_and(|present| ImportStatus { id: present.id, ..next.clone() } == *present);
    let id = match present {
        Some(present) if is_as_before && changes.count == 0 => present.id,
        _ => {
            transaction.put(IMPORTS, &[protocol.0], &next.encode(), LeaseId::NONE);
            write.id
        }
    };
    Ok(Reply::Written { id, changed: changes.count, first: changes.first.unwrap_or_default(), more })
}

/// Rows that differed from those of the source.
#[derive(Default)]
struct Changes {
    count: u64,
    first: Option<String>,
}

impl Changes {
    fn note(&mut self, differed: bool, state: &State, table: TableId, key: &[u8]) {
        if differed {
            self.count += 1;
            self.first.get_or_insert_with(|| shown(state, table, key));
        }
    }
}

/// A row for people.
fn shown(state: &State, table: TableId, key: &[u8]) -> String {
    let name = state.specs().iter().find(|spec| spec.id == table).map_or("", |spec| spec.name);
    format!("{name} {}", key.escape_ascii())
}

/// Keys between two bounds that are not to be kept, and whether there are more of them.
fn superfluous(
    state: &State,
    table: TableId,
    (from, to): (&[u8], Option<&[u8]>),
    kept: &BTreeSet<(TableId, &[u8])>,
) -> (Vec<Vec<u8>>, bool) {
    if to.is_some_and(|to| to <= from) {
        return (Vec::new(), false);
    }
    let mut rows = state.range(table, Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded));
    let mut found = Vec::new();
    let mut bytes = 0;
    while let Some((key, _)) = rows.next() {
        if kept.contains(&(table, key)) {
            continue;
        }
        if found.len() == REMOVED_MAX || bytes >= REMOVED_BYTES_MAX {
            return (found, true);
        }
        bytes += key.len();
        found.push(key.to_vec());
    }
    (found, false)
}

/// Has the rows become the protocol's data: leases begin, and a watch from the last revision on misses nothing.
fn open(
    imports: &LiveImport,
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    present: ImportStatus,
    new_history: bool,
) -> Result<ImportStatus, String> {
    match present.stage {
        Stage::Open => return Ok(present),
        Stage::Following if present.position.is_empty() => return Err(INCOMPLETE.to_owned()),
        Stage::Following if !new_history => {
            return Err(LAST_CHANGES.to_owned());
        }
        Stage::Following | Stage::Equal => {}
    }

    if new_history {
        new_history::begin(imports, transaction, protocol, present.revision)?;
    }

    let first = [protocol.0, 0];
    let last = [protocol.0, 1];
    let bounds = (Bound::Included(&first[..]), Bound::Excluded(&last[..]));
    let mut leases = Vec::new();
    let mut rows = transaction.state().range(IMPORTS, bounds.0, bounds.1);
    while let Some((key, row)) = rows.next() {
        leases.extend(lease_of(key, row.value()));
    }
    for (id, ttl_milliseconds) in leases {
        if transaction.state().lease(id).is_some() {
            return Err(format!("lease {id} is in use by another protocol of this cluster: revoke it in one of them"));
        }
        transaction.grant(id, ttl_milliseconds, protocol.0);
    }
    transaction.delete_range(IMPORTS, bounds.0, bounds.1);

    let revision = imports.importable(protocol)?.compact(transaction)?;
    let opened = ImportStatus { stage: Stage::Open, revision, ..present };
    transaction.put(IMPORTS, &[protocol.0], &opened.encode(), LeaseId::NONE);
    Ok(opened)
}
