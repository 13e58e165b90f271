//! Reads of a configuration's history. Changes nothing: a rollback is the publication of an old content.

use prost::Message;
use state::{Row, State};

use super::{ConfigKey, Found, Paging, Version, admit, newest_view};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::{Caller, Shared};
use crate::tables::configs::version_key;
use crate::tables::{HISTORY, decode};

/// A [`Version`] that is decoded without a copy of its content.
#[derive(Clone, PartialEq, Message)]
struct VersionHead {
    #[prost(message, required, tag = "5")]
    config: ConfigHead,
}

#[derive(Clone, PartialEq, Message)]
struct ConfigHead {
    #[prost(uint64, tag = "1")]
    id: u64,
}

/// The rows of a configuration's versions, newest first.
fn rows<'a>(state: &'a State, key: &ConfigKey) -> Vec<&'a Row> {
    let mut range = state.prefix(HISTORY, &key.encode());
    std::iter::from_fn(|| range.next_back().map(|(_, row)| row)).collect()
}

/// One page of the versions, newest first and without their contents.
pub(crate) async fn history(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    paging: Paging,
) -> Result<Found<Version>, Error> {
    admit(shared, caller, Action::Read, key)?;
    let view = newest_view(shared).await;
    let rows = rows(&view, key);
    let mut found = Found { total: rows.len(), items: Vec::new() };
    for (index, row) in rows.into_iter().enumerate() {
        if paging.contains(index) {
            let mut version: Version = decode(row);
            version.config.content = String::new();
            found.items.push(version);
            tokio::task::coop::consume_budget().await;
        }
    }
    Ok(found)
}

/// One version. The ID of another configuration's version finds nothing, so the right to this one suffices.
pub(crate) async fn version(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    id: u64,
) -> Result<Option<Version>, Error> {
    admit(shared, caller, Action::Read, key)?;
    let view = newest_view(shared).await;
    Ok(view.get(HISTORY, &version_key(&key.encode(), id)).map(decode))
}

/// The newest version of the variant with this ID.
pub(crate) async fn previous_version(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    config_id: u64,
) -> Result<Option<Version>, Error> {
    admit(shared, caller, Action::Read, key)?;
    let view = newest_view(shared).await;
    let row = rows(&view, key).into_iter().find(|row| decode::<VersionHead>(row).config.id == config_id);
    Ok(row.map(decode))
}
