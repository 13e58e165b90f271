//! Calls of a protocol for a restore, which the pages and `conclave data` share: the history, the comparison and the writes.

use std::time::{Duration, Instant};

use frontend::view::browser::restore::{self, Moment, Present, Saved, SavedPage, SavedQuery, Written};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller};

use super::place::Place;

/// One call of the protocol begins no further write after this time.
const WRITE_TIME: Duration = Duration::from_secs(5);

/// One page of the history. The error for a moment that is gone names the member's backup.
pub(super) async fn saved(
    place: &Place,
    caller: &Caller,
    moment: Moment,
    query: SavedQuery,
) -> BrowseResult<SavedPage> {
    let caller = caller.clone();
    let turn = place.turn().await?;
    let page = place.call(move |browser, _| {
        let _turn = turn;
        browser.saved(&caller, moment, &query)
    });
    match page.await {
        Err(error) if error.kind == BrowseErrorKind::Compacted => {
            let remedy = match place.context().admin().archive().await.archive {
                Some(archive) => format!("Use the continuous backup: conclave data restore --from {}", archive.folder),
                None => "Use a backup: conclave data restore --from FILE".to_owned(),
            };
            Err(BrowseError::new(error.kind, format_args!("{error}. {remedy}")))
        }
        page => page,
    }
}

pub(super) async fn compare(place: &Place, caller: &Caller, items: Vec<Saved>) -> BrowseResult<Vec<(Saved, Present)>> {
    let caller = caller.clone();
    let compared = place.call(move |browser, _| Ok((browser.compare(&caller, &items)?, items)));
    compared.await.map(|(present, items)| items.into_iter().zip(present).collect())
}

/// Writes the first items, and one line in the log. The line names the prefix that all items have, whatever folder the client has named.
pub(super) async fn write(place: &Place, caller: &Caller, items: Vec<Saved>) -> BrowseResult<Written> {
    let caller = caller.clone();
    let deadline = Instant::now() + WRITE_TIME;
    let first = items.first().map(|item| item.name.to_vec()).unwrap_or_default();
    let shared = |item: &Saved| first.iter().zip(item.name.iter()).take_while(|(one, other)| one == other).count();
    let prefix = &first[..items.iter().map(shared).min().unwrap_or(0)];
    let outcome = place.run(|browser, _| async move { restore::write_all(&*browser, &caller, &items, deadline).await });
    let outcome = outcome.await;

    let count = outcome.as_ref().map_or(String::new(), |written| format!("{} items ", written.restored));
    let subject = [place.collection.name.as_bytes(), b" ", prefix, b": ", count.as_bytes(), b"from ", &first].concat();
    let protocol = place.protocol.name();
    match &outcome {
        Ok(_) => place.context().log_change("restore folder", Some(protocol), &subject, Ok(())),
        Err(error) => place.context().log_failure("restore folder", protocol, &subject, error),
    }
    outcome
}
