//! Carries out the requests of a load on the leader, up to its commit. Every check comes before the commit, so no later step can fail.

use axum::body::Bytes;
use node::{Context, ProtocolId};
use state::{LeaseId, MAX_ROW_BYTES, Transaction};

use super::DataUsage;
use super::cutover::Cutover;
use super::record::{Load, Phase, StagedLease, row_key, staged_count};
use super::request::{Item, Report, Request};
use crate::explain::decisions::{ALL_DATA, Decision, DecisionLog};
use crate::migration::live::decide::Importable;
use crate::migration::live::new_history;
use crate::migration::live::request::{RequestId, UNREADABLE};
use crate::migration::live::{IMPORTS, ImportStatus, LiveImport, Stage};

pub(super) const HOLDS_DATA: &str = "the protocol holds data: add --replace to replace them. Nothing was changed";

pub(super) const GIVEN_UP: &str = "the load was given up, because another load of this protocol began or this one stood still for \
                                   a minute. It changed nothing";

/// The peer protocol from which members know the phases of a load that clears first.
const CLEARING_VERSION: u16 = 12;

pub(super) const CANNOT_CLEAR: &str = "--clear-first needs peer protocol 12: upgrade all members, and run `conclave upgrade finish`. \
                                       Nothing was changed";

/// Carries out a request, and returns the answer. After an error the caller rolls the transaction back.
pub(in crate::migration::live) fn decide(
    imports: &LiveImport,
    context: &Context,
    transaction: &mut Transaction<'_>,
    request: &[u8],
) -> Result<Bytes, String> {
    let (protocol, request) = Request::read(request).ok_or(UNREADABLE)?;
    let target = imports.importable(protocol)?;
    let before = Load::of(transaction.state(), protocol);
    let mut load = before;

    let is_staging = |run| before.run == run && before.phase.takes_rows();
    let may_begin = |run| before.run != run && !before.phase.has_steps();
    match request {
        Request::Clear { .. } | Request::CanClear if transaction.peer_protocol() < CLEARING_VERSION => {
            return Err(CANNOT_CLEAR.to_owned());
        }
        // Any load goes on where another one has cleared the protocol.
        Request::Begin { run, revision, .. } | Request::Clear { run, revision, .. }
            if may_begin(run) && load.phase.is_cleared() =>
        {
            load = load.clearing(run, revision);
        }
        Request::Clear { run, may_replace, revision } if may_begin(run) => {
            check_replace(transaction, protocol, target, may_replace)?;
            let deletion = ("were deleted for a load", "`conclave snapshot load` was run with --clear-first");
            give_up_data(context, transaction, protocol, target, deletion)?;
            load = load.clearing(run, revision);
        }
        Request::Begin { run, may_replace, revision } if may_begin(run) => {
            check_replace(transaction, protocol, target, may_replace)?;
            // The rows of an earlier command go first. This command asks again until they are gone.
            load = match load.phase {
                Phase::Staging => Load { phase: Phase::Discarding, ..load },
                _ => Load {
                    phase: Phase::Staging,
                    may_replace,
                    run,
                    revision,
                    generation: load.generation,
                    ..Load::default()
                },
            };
        }
        Request::Stage { run, number, items } if is_staging(run) => {
            if number == load.requests + 1 {
                let items = Item::read_all(items).ok_or(UNREADABLE)?;
                let bytes = transaction.state().table_bytes(IMPORTS);
                items.iter().try_for_each(|item| stage(transaction, protocol, target, load.revision, item))?;
                load.staged_bytes += transaction.state().table_bytes(IMPORTS).saturating_sub(bytes);
                load.requests = number;
            }
        }
        Request::Stage { .. } => return Err(GIVEN_UP.to_owned()),
        Request::Commit { run, items } if is_staging(run) => {
            check_replace(transaction, protocol, target, load.may_replace)?;
            let staged = staged_count(transaction.state(), protocol);
            if staged != items {
                return Err(format!("the members have {staged} of {items} rows: load again. Nothing was changed"));
            }

            commit(imports, transaction, protocol, target, load.revision)?;
            record_load(context, transaction, target, &load, items);
            load.phase = Phase::Holding;
            load.staged_bytes = 0;
        }
        Request::Reset { run } if may_begin(run) => {
            if load.phase == Phase::Staging {
                load.phase = Phase::Discarding;
            } else if staged_count(transaction.state(), protocol) > 0 {
                // The rows that a command has left in a cleared protocol must not be placed.
                load = load.clearing(0, 0);
            } else {
                let deletion = ("were deleted for a new import", "`conclave import follow` was run with --replace");
                give_up_data(context, transaction, protocol, target, deletion)?;
                // Ports that wait for an import close again.
                transaction.delete(IMPORTS, &[protocol.0]);
                let generation = load.generation;
                load = Load {
                    phase: Phase::Holding,
                    may_replace: true,
                    is_reset: true,
                    run,
                    generation,
                    ..Load::default()
                };
            }
        }
        Request::Discard { run } if is_staging(run) && !load.clears_first => load.phase = Phase::Discarding,
        Request::Step { bytes } => Cutover::new(transaction, protocol, target, &mut load, bytes).step(context.random),
        Request::Status
        | Request::CanClear
        | Request::Begin { .. }
        | Request::Clear { .. }
        | Request::Commit { .. }
        | Request::Discard { .. }
        | Request::Reset { .. } => {}
    }

    if load != before {
        load.put(transaction, protocol);
    }

    let state = transaction.state();
    let is_old = matches!(load.phase, Phase::Holding | Phase::Clearing);
    let old_rows = if is_old { target.data_usage(state, protocol).rows } else { 0 };
    Ok(Report { load, rows_left: old_rows + staged_count(state, protocol) }.encode())
}

impl Load {
    /// The load that follows this one, and clears first.
    fn clearing(self, run: u64, revision: u64) -> Load {
        let Load { generation, staged_bytes, .. } = self;
        let phase = Phase::Closing;
        Load {
            phase,
            may_replace: true,
            clears_first: true,
            run,
            revision,
            generation,
            staged_bytes,
            ..Load::default()
        }
    }
}

impl Importable {
    fn data_usage(&self, state: &state::State, protocol: ProtocolId) -> DataUsage {
        DataUsage::of(state, protocol, self.tables, self.rules)
    }
}

/// One record stands for all leases and rows that the load ends.
fn record_load(context: &Context, transaction: &mut Transaction<'_>, target: &Importable, load: &Load, items: u64) {
    let Some(table) = target.tables.first() else { return };
    let decision = Decision {
        subject: ALL_DATA,
        action: crate::explain::decisions::REPLACED_BY_BACKUP,
        cause: "`conclave snapshot load` was run",
        evidence: &format!("{items} rows and leases of revision {}", load.revision),
        is_routine: false,
    };
    DecisionLog::of(table.id).record(context, transaction, decision);
}

/// Ends the protocol's old history, which would hold the deleted rows, and records the deletion.
fn give_up_data(
    context: &Context,
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    target: &Importable,
    (action, cause): (&str, &str),
) -> Result<(), String> {
    let rows = target.data_usage(transaction.state(), protocol).rows;
    target.compact(transaction)?;

    let decision = Decision { subject: ALL_DATA, action, cause, evidence: &format!("{rows} rows"), is_routine: false };
    if let Some(table) = target.tables.first() {
        DecisionLog::of(table.id).record(context, transaction, decision);
    }
    Ok(())
}

fn check_replace(
    transaction: &Transaction<'_>,
    protocol: ProtocolId,
    target: &Importable,
    may_replace: bool,
) -> Result<(), String> {
    let is_refused = !may_replace && target.data_usage(transaction.state(), protocol).holds_data;
    if is_refused { Err(HOLDS_DATA.to_owned()) } else { Ok(()) }
}

/// Stages a lease, or a row whose lease is staged. `revision` is that of the backup.
fn stage(
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    target: &Importable,
    revision: u64,
    item: &Item<'_>,
) -> Result<(), String> {
    let (table, key, row) = match item {
        Item::Lease(lease) if lease.id == LeaseId::NONE => return Err(UNREADABLE.to_owned()),
        Item::Lease(lease) => {
            lease.put(transaction, protocol, lease.id);
            return Ok(());
        }
        Item::Row { table, key, row } => (*table, *key, row),
    };

    let spec = target.tables.iter().find(|spec| spec.id == table);
    let spec = spec.ok_or("the rows belong to another protocol: nothing was changed")?;
    let refused = |why: &str| format!("cannot load {} {}: {why}. Nothing was changed", spec.name, key.escape_ascii());
    super::cutover::numbers(row).row(spec, &[], &[]).map_err(|error| refused(&error.to_string()))?;
    if row.modified() > revision {
        return Err(refused("the row is newer than the backup"));
    }
    if row.lease() != LeaseId::NONE && StagedLease::of(transaction.state(), protocol, row.lease()).is_none() {
        return Err(refused("its lease is missing"));
    }

    let staged_key = row_key(protocol, table, key);
    let bytes = staged_key.len() + row.encoded().len();
    if bytes > MAX_ROW_BYTES {
        return Err(refused(&format!("the row has {bytes} bytes, the limit is {MAX_ROW_BYTES}")));
    }
    transaction.put(IMPORTS, &staged_key, row.encoded(), LeaseId::NONE);
    Ok(())
}

/// Ends the protocol's old history. The revision passes those of the ensemble and of the backup's source, which may have gone on.
fn commit(
    imports: &LiveImport,
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    target: &Importable,
    backup_revision: u64,
) -> Result<(), String> {
    let revision = new_history::begin(imports, transaction, protocol, backup_revision)?;
    target.compact(transaction)?;
    // This ends a live import, and opens ports that wait for one.
    let import = ImportStatus { stage: Stage::Open, revision, position: Vec::new(), id: RequestId::default() };
    transaction.put(IMPORTS, &[protocol.0], &import.encode(), LeaseId::NONE);
    Ok(())
}
