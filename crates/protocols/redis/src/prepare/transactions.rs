//! `EXEC`: the check of watched keys, and the queued commands as one decision.

use std::borrow::Cow;
use std::collections::BTreeMap;

use resp::Value;
use state::{State, TableId, Work};

use super::keyspace::{Reader, Writer};
use super::limits::Replies;
use super::{Outcome, Refusal, dispatch, server};
use crate::command::{Exec, Watch};
use crate::tables::KEYS;

/// Changes that can be looked at in the time of reading a row.
const CHANGES_PER_WORK: usize = 8;

pub(super) fn exec(writer: &mut Writer<'_, '_>, exec: &Exec) -> Outcome {
    if has_changed(&writer.reader(), &exec.watches)? {
        return Ok(Value::NullArray);
    }
    // A leader of an older version may lack a command that the client's member has queued. Then none may run.
    if let Some(error) = exec.commands.iter().find_map(|command| dispatch::classify(&command.words).err()) {
        let cause = error.as_error().unwrap_or_default();
        return Err(Refusal::error(format!("EXECABORT Transaction discarded because of: {cause}")));
    }
    let mut replies = Replies::new(writer.limits);
    for command in &exec.commands {
        replies.push(match dispatch::run(writer, &command.words) {
            Ok(reply) | Err(Refusal::Error(reply)) => reply,
            Err(limit) => return Err(limit),
        })?;
    }
    Ok(replies.finish())
}

fn has_changed(reader: &Reader<'_>, watches: &[Watch]) -> Outcome<bool> {
    let mut missing = BTreeMap::new();
    for Watch { key, revision, database } in watches {
        let database = server::database((*database).into())?;
        reader.spend(0)?;
        match database.get(reader.state, key) {
            Some(row) if row.modified() > *revision => return Ok(true),
            Some(row) => reader.check_deadline(row),
            None => {
                let oldest = missing.entry((database.keys(), database.row_key(key))).or_insert(*revision);
                *oldest = (*oldest).min(*revision);
            }
        }
    }
    Ok(may_have_existed(reader.state, &missing, reader.work_left() / 2 * CHANGES_PER_WORK))
}

/// Whether one of these missing keys was deleted after its revision. Only the feed knows that.
///
/// The answer is yes if the feed is compacted there, or has more than `most` changes. The client then tries again with a new `WATCH`.
fn may_have_existed(state: &State, missing: &BTreeMap<(TableId, Cow<'_, [u8]>), u64>, most: usize) -> bool {
    let Some(oldest) = missing.values().min() else { return false };
    let Ok(mut changes) = state.changes_of(KEYS, oldest.saturating_add(1)) else { return true };
    let mut seen = 0_usize;
    while let Some((revision, change)) = changes.next_ref() {
        seen += 1;
        if seen > most || missing.get(&(change.table, change.key.into())).is_some_and(|watched| revision > *watched) {
            return true;
        }
        if seen.is_multiple_of(CHANGES_PER_WORK) {
            Work::add(1);
        }
    }
    false
}
