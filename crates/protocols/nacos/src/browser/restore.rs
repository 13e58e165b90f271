//! Restore of configurations with their details, from their history or from a backup. Beta and tagged variants stay as they are.

use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use prost::Message as _;
use state::{State, TableId};

use super::configs::{AUTHOR, invalid, invalid_name, name_of};
use super::tree::Tree;
use super::{namespaces, split};
use crate::auth::Action;
use crate::serve::config::{self, Publication, admit};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{self as rows, Config, ConfigKey, Details, Variant, Version, md5_of};
use crate::tables::namespaces::shown_id;
use crate::tables::{CONFIGS, HISTORY, decode};

const DAY_MILLISECONDS: u64 = 86_400_000;

/// The configurations of a time that have changed since.
pub(super) fn from_history(
    shared: &Shared,
    caller: &Caller,
    moment: Moment,
    query: &SavedQuery,
) -> BrowseResult<SavedPage> {
    let Moment::UnixMilliseconds(time) = moment else {
        return Err(invalid("the history of Nacos has no revisions: name a time"));
    };
    let state = caller.member.view();
    let days = shared.settings.config.history_days;
    if state.time_milliseconds().saturating_sub(time) > days as u64 * DAY_MILLISECONDS {
        return Err(gone(&format!("that time, because nacos.history_days is {days}")));
    }

    let mut page = SavedPage::default();
    for key in keys(&state, HISTORY, query) {
        admit(shared, caller, Action::Read, &key)?;
        if page.reach(&key.encode()).is_break() {
            break;
        }
        // The row of an update or a deletion holds the content before it.
        let Some(next) = first_change_after(&state, &key, time).filter(|next| next.operation != "I") else { continue };
        let is_needed = || query.overwrites || rows::config(&state, &key, &Variant::Formal).is_none();
        if next.config.modified_milliseconds <= time {
            page.push(saved(&key, next.config));
        } else if next.config.created_milliseconds <= time && is_needed() {
            return Err(gone(&format!("the version of {} at that time", name_of(&key))));
        }
    }
    Ok(page)
}

pub(crate) fn from_backup(backup: &State, query: &SavedQuery) -> SavedPage {
    let mut page = SavedPage::default();
    for key in keys(backup, CONFIGS, query) {
        if page.reach(&key.encode()).is_break() {
            break;
        }
        page.push(saved(&key, rows::config(backup, &key, &Variant::Formal).expect("the table has its row")));
    }
    page
}

fn gone(what: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Compacted, format_args!("the history no longer has {what}"))
}

/// The configurations of the query that have rows in a table, each once. The name of a namespace may stand in place of its ID.
fn keys<'a>(state: &'a State, table: TableId, query: &SavedQuery) -> impl Iterator<Item = ConfigKey> + use<'a> {
    let typed = String::from_utf8_lossy(&query.prefix);
    let (namespace, rest) = typed.split_once('/').unwrap_or((&typed, ""));
    // A group is named in full, so that `APP` leaves `APP2` alone.
    let end = if rest.is_empty() || rest.contains('/') { "" } else { "/" };
    let resolved = || format!("{}/{rest}{end}", shown_id(&namespaces::resolve(state, namespace)));
    let prefix = Tree::Configurations.key_prefix(if typed.is_empty() { String::new() } else { resolved() }.as_bytes());

    let mut from = prefix.clone().max(query.start.clone());
    std::iter::from_fn(move || {
        let mut rows = state.range(table, Included(&from), Unbounded);
        let key = ConfigKey::decode(rows.next().filter(|(key, _)| key.starts_with(&prefix))?.0)?;
        // The encoded key ends with a zero byte, and starts the keys of all its rows.
        from = key.encode();
        *from.last_mut()? = 1;
        Some(key)
    })
}

fn first_change_after(state: &State, key: &ConfigKey, time: u64) -> Option<Version> {
    let mut rows = state.prefix(HISTORY, &key.encode());
    let newest_first = std::iter::from_fn(|| rows.next_back().map(|(_, row)| decode::<Version>(row)));
    let later = newest_first.take_while(|version| version.time_milliseconds > time);
    later.filter(|version| version.config.variant.is_empty()).last()
}

fn saved(key: &ConfigKey, config: Config) -> Saved {
    let details = config.details.encode_to_vec().into();
    Saved { name: name_of(key).into(), value: config.content.into(), details, ..Saved::default() }
}

fn key_of(item: &Saved) -> BrowseResult<ConfigKey> {
    let [namespace, group, data_id] = split(&item.name).ok_or_else(invalid_name)?;
    Ok(ConfigKey::new(namespace, group, data_id))
}

fn content_of(item: &Saved) -> BrowseResult<&str> {
    str::from_utf8(&item.value).map_err(|_| invalid("the content is not UTF-8: Nacos stores only text"))
}

/// Also checks the right to write, so that a restore is refused before its first configuration.
pub(super) fn compare(shared: &Shared, caller: &Caller, item: &Saved) -> BrowseResult<Present> {
    let key = key_of(item)?;
    for action in [Action::Read, Action::Write] {
        admit(shared, caller, action, &key)?;
    }
    Ok(match rows::checksums(&caller.member.view(), &key).named("") {
        None => Present::Missing,
        Some(checksum) if checksum.md5 == md5_of(content_of(item)?) => Present::Same,
        Some(checksum) => Present::Differs(checksum.md5.clone()),
    })
}

pub(super) async fn write(shared: &Shared, caller: &Caller, item: &Saved) -> BrowseResult<()> {
    let publication = Publication {
        key: key_of(item)?,
        content: content_of(item)?.to_owned(),
        details: Details::decode(&item.details[..]).map_err(|_| invalid("invalid details of a configuration"))?,
        cas_md5: item.expected.clone().unwrap_or_default(),
        source_user: AUTHOR.to_owned(),
        ..Publication::default()
    };
    Ok(config::publish_if_unchanged(shared, caller, publication).await?)
}
