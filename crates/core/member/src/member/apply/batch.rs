//! Application of one log entry to a state, and an estimate of its cost.

use state::{Delta, State};

use crate::{Batch, Limits};

/// Applies the deltas of one entry to a state.
///
/// # Errors
/// A delta is malformed, or has a format that this version does not know.
pub fn apply_batch(state: &mut State, batch: &Batch) -> Result<(), String> {
    for delta in batch.borrowed_deltas() {
        state.apply(delta).map_err(|malformed| malformed.to_string())?;
    }
    Ok(())
}

/// Whether the deltas need several turns: together they delete more than `limits.deleted_per_turn` rows that they do
/// not list, or one delta has more than `limits.step_rows` edits.
pub(in crate::member) fn takes_long<'a>(
    state: &State,
    mut deltas: impl Iterator<Item = &'a [u8]> + Clone,
    limits: &Limits,
) -> bool {
    let most = limits.deleted_per_turn as u64;
    let rows = deltas
        .clone()
        .fold(0, |sum: u64, delta| sum.saturating_add(state.unnamed_deletions(delta, most.saturating_sub(sum))));
    let has_many_edits = |delta: &[u8]| {
        delta.len() > limits.step_rows
            && Delta::decode(delta).is_ok_and(|delta| delta.edits().count() > limits.step_rows)
    };
    rows > most || deltas.any(has_many_edits)
}
