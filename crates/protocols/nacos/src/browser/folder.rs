//! Deletes the configurations of a group or a namespace. Beta and tagged variants stay, as after a client's deletion.

use frontend::view::browser::restore::SavedQuery;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};

use super::configs::invalid;
use super::restore::Scope;
use crate::auth::Action;
use crate::serve::config::{newest_view, remove_all};
use crate::serve::{Caller, Shared};
use crate::tables::CONFIGS;
use crate::tables::configs::{ConfigKey, Variant};

/// The history copies each deleted content, so a transaction ends after this many configurations or bytes.
const BATCH_CONFIGURATIONS: usize = 100;
const BATCH_BYTES: usize = 256 << 10;

/// The configurations below a folder, for a caller that may delete them all.
pub(super) fn keys(shared: &Shared, caller: &Caller, folder: &[u8]) -> BrowseResult<Vec<ConfigKey>> {
    if !folder.ends_with(b"/") || folder.starts_with(b"/") {
        return Err(invalid("a folder is NAMESPACE/ or NAMESPACE/GROUP/"));
    }
    let state = caller.member.view();
    let query = SavedQuery { prefix: folder.to_vec(), ..SavedQuery::default() };
    let scope = Scope::of(&state, &query);
    let admitted = |key: ConfigKey| scope.admit(shared, caller, Action::Write, &key).map(|()| key);
    scope.keys(&state, CONFIGS).map(admitted).collect()
}

pub(super) async fn delete(shared: &Shared, caller: &Caller, folder: &[u8], count: u64) -> BrowseResult<()> {
    let state = newest_view(shared).await;
    let keys = keys(shared, caller, folder)?;
    if keys.len() as u64 != count {
        let message = format!("the number of configurations in the folder is {}, not {count}", keys.len());
        return Err(BrowseError::new(BrowseErrorKind::Conflict, message));
    }
    let size = |key: &ConfigKey| state.get(CONFIGS, &key.encode()).map_or(0, |row| row.value().len());
    let sizes: Vec<usize> = keys.iter().map(size).collect();
    drop(state);

    let mut deleted = 0;
    while deleted < keys.len() {
        let mut bytes = 0;
        let fits = |size: &&usize| {
            bytes += **size;
            bytes <= BATCH_BYTES
        };
        let batch = sizes[deleted..].iter().take(BATCH_CONFIGURATIONS).take_while(fits).count().max(1);
        match remove_all(shared, caller, &keys[deleted..deleted + batch], &Variant::Formal, None).await {
            Ok(()) => deleted += batch,
            Err(error) if deleted == 0 => return Err(error.into()),
            // Any other kind tells the caller that nothing has changed.
            Err(error) => {
                let message = format!("the deletion stopped after {deleted} of {count} configurations: {error}");
                return Err(BrowseError::new(BrowseErrorKind::OutcomeUnknown, message));
            }
        }
    }
    Ok(())
}
