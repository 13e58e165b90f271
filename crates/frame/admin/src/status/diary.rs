//! `/diary`: the entries of the election diary, selected by time and number.

use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use node::DiaryEntry;
use serde::Deserialize;

use crate::{Shared, starting};

/// The header that says how many lines of the diary were damaged and left out.
const DAMAGED: &str = "conclave-diary-damaged";

/// The query of `/diary`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct DiaryQuery {
    /// Only what was written after this moment, in milliseconds since 1970.
    after: Option<u64>,
    /// How many entries.
    limit: Option<usize>,
}

/// Entries that are answered without `limit`.
const LIMIT: usize = 1000;

pub(crate) async fn show(State(shared): State<Arc<Shared>>, Query(query): Query<DiaryQuery>) -> Response {
    let Some(handle) = shared.admin.handle.get() else {
        return starting(&shared.admin);
    };
    match handle.diary().await {
        Ok(found) => {
            let damaged = [(DAMAGED, found.damaged.to_string())];
            (damaged, Json(select(found.entries, &query))).into_response()
        }
        Err(problem) => {
            let message = format!("cannot read the election log: {problem}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, message).into_response()
        }
    }
}

/// Without `after` the newest entries. With it the oldest ones behind it, so that the time of the last entry is where
/// to go on; for the sake of that, entries of the same millisecond are never torn apart.
fn select(mut entries: Vec<DiaryEntry>, query: &DiaryQuery) -> Vec<DiaryEntry> {
    let limit = query.limit.unwrap_or(LIMIT);
    let Some(after) = query.after else {
        return entries.split_off(entries.len().saturating_sub(limit));
    };
    entries.retain(|entry| entry.unix_milliseconds > after);
    // A clock may have been set back in between.
    entries.sort_by_key(|entry| entry.unix_milliseconds);
    if let Some(last) = limit.checked_sub(1).and_then(|last| entries.get(last)) {
        let last = last.unix_milliseconds;
        entries.truncate(entries.partition_point(|entry| entry.unix_milliseconds <= last));
    } else if limit == 0 {
        entries.clear();
    }
    entries
}

#[cfg(test)]
mod tests {
    use node::{DiaryKind, Facts};

    use super::*;

    fn chosen(times: &[u64], after: Option<u64>, limit: Option<usize>) -> Vec<u64> {
        let entry = |&unix_milliseconds: &u64| DiaryEntry {
            unix_milliseconds,
            member: "m1".to_owned(),
            term: 1,
            kind: DiaryKind::Vote,
            text: String::new(),
            facts: Facts::default(),
        };
        let selected = select(times.iter().map(entry).collect(), &DiaryQuery { after, limit });
        selected.iter().map(|entry| entry.unix_milliseconds).collect()
    }

    #[test]
    fn the_newest_are_answered_unless_somebody_pages_on() {
        let times = [10, 20, 20, 30, 40];
        assert_eq!(chosen(&times, None, None), times);
        assert_eq!(chosen(&times, None, Some(2)), [30, 40]);
        assert_eq!(chosen(&times, Some(10), None), [20, 20, 30, 40]);
        assert_eq!(chosen(&times, Some(10), Some(1)), [20, 20], "one moment is not torn apart");
        assert_eq!(chosen(&times, Some(20), Some(1)), [30]);
        assert_eq!(chosen(&times, Some(20), Some(0)), [0; 0]);
        assert_eq!(chosen(&times, Some(40), Some(9)), [0; 0]);
    }
}
