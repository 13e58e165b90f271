//! The start of a protocol's new history: the jump of the revision, and the row that notes a short jump.
//!
//! Some protocols must know that their rows come from a backup, because their clients may have seen later epochs. A
//! jump of [`EVIDENT_JUMP`] revisions shows that. But no jump passes the clock's revision, so it is shorter in the
//! hours after a restore. A row then holds the first revision of the new history.

use node::{EVIDENT_JUMP, ProtocolId, revision_jump};
use state::{LeaseId, State, Transaction};

use super::{IMPORTS, LiveImport};

/// Follows the protocol's number in the key of the row with the first revision.
const HISTORY_START: u8 = 6;

/// The first revision after the protocol's last short jump, or 0. Rows with a lower revision may come from a backup.
#[must_use]
pub fn history_start(state: &State, protocol: ProtocolId) -> u64 {
    // Tools build states that have only the tables of one protocol.
    if state.specs().binary_search_by_key(&IMPORTS, |spec| spec.id).is_err() {
        return 0;
    }

    let row = state.get(IMPORTS, &[protocol.0, HISTORY_START]);
    row.and_then(|row| row.value().try_into().ok()).map_or(0, u64::from_le_bytes)
}

pub(super) fn note_start(transaction: &mut Transaction<'_>, protocol: ProtocolId, revision: u64) {
    transaction.put(IMPORTS, &[protocol.0, HISTORY_START], &revision.to_le_bytes(), LeaseId::NONE);
}

/// Jumps past the revisions of the ensemble and of the rows' source, which may have gone on after `source_revision`.
/// Returns the new revision.
pub(super) fn begin(
    imports: &LiveImport,
    transaction: &mut Transaction<'_>,
    protocol: ProtocolId,
    source_revision: u64,
) -> Result<u64, String> {
    let last = transaction.state().revision().max(source_revision);
    let jump = revision_jump(last, EVIDENT_JUMP, transaction.time_milliseconds());
    let first = last.saturating_add(jump);
    imports.advance(transaction, protocol, first)?;

    if jump < EVIDENT_JUMP {
        note_start(transaction, protocol, first);
    }
    Ok(first)
}
