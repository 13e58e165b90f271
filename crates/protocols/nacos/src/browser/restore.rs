//! Restore of configurations with their details, from their history or from a backup. Beta and tagged variants stay as they are.

use std::ops::Bound::{Included, Unbounded};

use frontend::view::browser::deleted::{DeletedScan, HistoryStart, Part, Position};
use frontend::view::browser::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use prost::Message as _;
use state::{State, TableId};

use super::configs::{AUTHOR, invalid, invalid_name, name_of};
use super::tree::Tree;
use super::{namespaces, split};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::config::{self, Publication, admit};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{self as rows, Config, ConfigKey, Details, Variant, Version, md5_of};
use crate::tables::namespaces::shown_id;
use crate::tables::{CONFIGS, HISTORY, HISTORY_ORDER, decode};

const DAY_MILLISECONDS: u64 = 86_400_000;
/// A smaller history has lost versions only for their age, or for the number of versions of one configuration.
const TRIMMED_BYTES: u64 = 128 << 10;

/// The configurations that a query names.
pub(super) struct Scope<'a> {
    query: &'a SavedQuery,
    /// The start of the keys of their rows.
    prefix: Vec<u8>,
}

impl<'a> Scope<'a> {
    /// The name of a namespace may stand in place of its ID.
    pub(super) fn of(state: &State, query: &'a SavedQuery) -> Scope<'a> {
        let typed = String::from_utf8_lossy(&query.prefix);
        let (namespace, rest) = typed.split_once('/').unwrap_or((&typed, ""));
        // A group is named in full, so that `APP` leaves `APP2` alone.
        let end = if rest.is_empty() || rest.contains('/') { "" } else { "/" };
        let resolved = || format!("{}/{rest}{end}", shown_id(&namespaces::resolve(state, namespace)));
        let name = if typed.is_empty() { String::new() } else { resolved() };
        Scope { query, prefix: Tree::Configurations.key_prefix(name.as_bytes()) }
    }

    /// Whether it has a configuration whose key starts with the prefix.
    fn selects(&self, key: &ConfigKey) -> bool {
        // The encoded key ends with a zero byte.
        self.query.selection.has(name_of(key).as_bytes(), key.encode().len() == self.prefix.len() + 1)
    }

    /// Its configurations that have rows in a table, each once.
    pub(super) fn keys(&'a self, state: &'a State, table: TableId) -> impl Iterator<Item = ConfigKey> + use<'a> {
        let mut from = self.prefix.clone().max(self.query.start.clone());
        let all = std::iter::from_fn(move || {
            let mut rows = state.range(table, Included(&from), Unbounded);
            let key = ConfigKey::decode(rows.next().filter(|(key, _)| key.starts_with(&self.prefix))?.0)?;
            // The encoded key starts the keys of all its rows.
            from = key.encode();
            *from.last_mut()? = 1;
            Some(key)
        });
        all.filter(|key| self.selects(key))
    }

    /// The refusal names the caller's own path, because the caller may not know the configuration.
    pub(super) fn admit(&self, shared: &Shared, caller: &Caller, action: Action, key: &ConfigKey) -> BrowseResult<()> {
        match admit(shared, caller, action, key) {
            Err(Error::Denied(_)) => {
                let verb = if action == Action::Read { "read" } else { "change" };
                let path = String::from_utf8_lossy(&self.query.prefix);
                let message = format!("permission denied: the user may not {verb} all configurations of nacos/{path}");
                Err(BrowseError::new(BrowseErrorKind::NotAllowed, message))
            }
            outcome => Ok(outcome?),
        }
    }
}

/// The configurations of a time that have changed since.
pub(super) fn from_history(
    shared: &Shared,
    caller: &Caller,
    moment: Moment,
    query: &SavedQuery,
) -> BrowseResult<SavedPage> {
    let Moment::UnixMilliseconds(time) = moment else {
        return Err(no_revisions());
    };
    let state = caller.member.view();
    let days = shared.settings.config.history_days;
    if state.time_milliseconds().saturating_sub(time) > days as u64 * DAY_MILLISECONDS {
        return Err(gone(&format!("that time, because nacos.history_days is {days}")));
    }

    let mut page = SavedPage::default();
    let scope = Scope::of(&state, query);
    for key in scope.keys(&state, HISTORY) {
        scope.admit(shared, caller, Action::Read, &key)?;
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
    for key in Scope::of(backup, query).keys(backup, CONFIGS) {
        if page.reach(&key.encode()).is_break() {
            break;
        }
        page.push(saved(&key, rows::config(backup, &key, &Variant::Formal).expect("the table has its row")));
    }
    page
}

pub(super) fn current(shared: &Shared, caller: &Caller, query: &SavedQuery) -> BrowseResult<SavedPage> {
    let state = caller.member.view();
    let scope = Scope::of(&state, query);
    let mut page = SavedPage::default();
    for key in scope.keys(&state, CONFIGS) {
        scope.admit(shared, caller, Action::Read, &key)?;
        if page.reach(&key.encode()).is_break() {
            break;
        }
        page.push(saved(&key, rows::config(&state, &key, &Variant::Formal).expect("the table has its row")));
    }
    Ok(page)
}

/// Goes through the versions of all configurations, in the order of their IDs.
pub(super) fn deleted(
    shared: &Shared,
    caller: &Caller,
    query: &SavedQuery,
    scan: &mut DeletedScan,
) -> BrowseResult<()> {
    if scan.span().is_some_and(|span| matches!(span.since, Moment::Revision(_))) {
        return Err(no_revisions());
    }
    let state = caller.member.view();
    let scope = Scope::of(&state, query);
    let start = Position::of_cursor(&query.start).map_or(0, |start| start.revision).to_be_bytes();
    let is_large = state.table_bytes(HISTORY) >= TRIMMED_BYTES.min(shared.settings.config.history_bytes / 4);

    let mut bytes_before = 0;
    let mut order = state.range(HISTORY_ORDER, Included(&start), Unbounded);
    while let Some((id, row)) = order.next()
        && let Some(id) = id.first_chunk().copied().map(u64::from_be_bytes)
        && let Some((time, row_key)) = row.value().split_first_chunk()
    {
        let position = Position { revision: id, index: 0, unix_milliseconds: u64::from_be_bytes(*time), bytes_before };
        // The first configuration has the ID 1, and its first version the ID 2.
        if bytes_before == 0 && is_large && id > 2 {
            scan.note_start(HistoryStart { unix_milliseconds: position.unix_milliseconds, revision: None });
        }
        let Some(row) = state.get(HISTORY, row_key) else { continue };
        bytes_before += row.value().len() as u64;

        if !row_key.starts_with(&scope.prefix) {
            continue;
        }
        let Some(key) = ConfigKey::decode(row_key).filter(|key| scope.selects(key)) else { continue };
        let part = if state.get(CONFIGS, &key.encode()).is_some() { Part::Present } else { Part::Missing };
        let version = decode::<Version>(row);
        if version.operation != "D" || !version.config.variant.is_empty() || !scan.wants(position, part) {
            continue;
        }

        scope.admit(shared, caller, Action::Read, &key)?;
        if scan.offer(position, name_of(&key).as_bytes(), part, || Ok(saved(&key, version.config)))?.is_break() {
            break;
        }
    }
    Ok(())
}

fn no_revisions() -> BrowseError {
    invalid("the history of Nacos has no revisions: name a time")
}

fn gone(what: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Compacted, format_args!("the history no longer has {what}"))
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

pub(super) fn key_of(item: &Saved) -> BrowseResult<ConfigKey> {
    let [namespace, group, data_id] = split(&item.name).ok_or_else(invalid_name)?;
    Ok(ConfigKey::new(namespace, group, data_id))
}

pub(super) fn details_of(item: &Saved) -> BrowseResult<Details> {
    Details::decode(&item.details[..]).map_err(|_| invalid("invalid details of a configuration"))
}

pub(super) fn content_of(item: &Saved) -> BrowseResult<&str> {
    str::from_utf8(&item.value).map_err(|_| invalid("the content is not UTF-8: Nacos stores only text"))
}

/// Also checks the right to write, so that a restore is refused before its first configuration.
pub(super) fn compare(shared: &Shared, caller: &Caller, item: &Saved) -> BrowseResult<Present> {
    let key = key_of(item)?;
    for action in [Action::Read, Action::Write] {
        admit(shared, caller, action, &key)?;
    }

    // A configuration under a namespace's name would reach no client, and would hide the real one from the operator.
    let state = caller.member.view();
    let [namespace, ..] = split(&item.name).ok_or_else(invalid_name)?;
    let id = namespaces::resolve(&state, namespace);
    if id != namespace {
        return Err(invalid(&format!("{namespace} is the name of a namespace: use its ID, {id}")));
    }

    let Some(now) = rows::config(&state, &key, &Variant::Formal) else { return Ok(Present::Missing) };
    let stored = |details: Details| Details { kind: config::stored_kind(&details.kind).to_owned(), ..details };
    if now.content == content_of(item)? && stored(now.details) == stored(details_of(item)?) {
        return Ok(Present::Same);
    }
    Ok(Present::Differs(md5_of(&now.content)))
}

pub(super) async fn write(shared: &Shared, caller: &Caller, item: &Saved) -> BrowseResult<()> {
    let publication = Publication {
        key: key_of(item)?,
        content: content_of(item)?.to_owned(),
        details: details_of(item)?,
        cas_md5: item.expected.clone().unwrap_or_default(),
        source_user: AUTHOR.to_owned(),
        ..Publication::default()
    };
    Ok(config::publish_if_unchanged(shared, caller, publication).await?)
}
