//! Configurations in the console: the list, one configuration with its listeners, and its changes. Decides nothing.
//!
//! A name is `NAMESPACE/GROUP/DATAID`. A beta or tagged variant adds `@beta` or `@tag_TAG`. The version token is the MD5.
//! The name of a namespace may stand in place of its ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Entry, ItemClients, Listing, Query, Row, RowKind, Scan, Table,
    newest_state,
};
use node::View;
use state::State;

use super::tree::Tree;
use super::{CONFIGURATIONS, history, namespaces, optional, split, tasks};
use crate::auth::{Action, ReadRights, Resource};
use crate::error::Error;
use crate::serve::config::{self, Config, ConfigKey, Details, Listener, Publication, Variant, admit};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{self as rows, Checksum, Checksums, md5_of};
use crate::tables::namespaces::shown_id;
use crate::tables::{CHECKSUMS, CONFIGS, decode};

/// The author of a change while authentication is off.
pub(super) const AUTHOR: &str = "console";

/// The rows keep the namespace as the folder has it.
pub(super) fn list(view: &State, user: Option<&str>, query: &Query) -> Listing {
    let Some((typed, rest)) = std::str::from_utf8(&query.folder).ok().and_then(|folder| folder.split_once('/')) else {
        return list_by_id(view, user, query);
    };
    let id = namespaces::resolve(view, typed);
    let mut listing = list_by_id(view, user, &Query { folder: format!("{id}/{rest}").into(), ..query.clone() });
    let rights = ReadRights::for_writing(view, user);
    for row in &mut listing.rows {
        row.can_put = row.kind == RowKind::Item
            && split(&row.name).is_some_and(|[namespace, group, data_id]| {
                let key = ConfigKey::new(namespace, group, data_id);
                rights.allows(Resource::Config { namespace: &key.namespace, group: &key.group, name: &key.data_id })
            });
        row.name = [typed.as_bytes(), &row.name[id.len()..]].concat();
    }
    listing
}

fn list_by_id(view: &State, user: Option<&str>, query: &Query) -> Listing {
    let in_values = query.needs_values();
    Tree::Configurations.list(view, user, query, |scan, found| {
        if found.is_deleted {
            return scan.offer_at(found.cursor, found.name, &[], |row| row.kind(RowKind::Deleted));
        }

        // A search in names decodes only the rows that match.
        let stored = view.get(CONFIGS, found.key);
        let mut is_decoded = in_values;
        let searched = if in_values { stored.map(decode::<Config>) } else { None };
        let content = searched.as_ref().map_or("", |config| config.content.as_str());
        let flow = scan.offer_at(found.cursor, found.name, content.as_bytes(), |row| {
            is_decoded = true;
            let checksums: Checksums = view.get(CHECKSUMS, found.key).map(decode).unwrap_or_default();
            let config = stored.map(decode::<Config>);
            if !query.is_for_view {
                let details = config.as_ref().map(|config| &config.details);
                let row = row
                    .field("group", split(found.name).map(|[_, group, _]| group))
                    .field("description", details.and_then(|details| optional(&details.description)))
                    .field("tags", details.and_then(|details| optional(&details.config_tags)));
                let variants = Some(others(&checksums).count()).filter(|count| *count > 0);
                return describe(row, config.as_ref()).field("variants", variants);
            }
            describe(row, config.as_ref())
                .subject(ConfigKey::decode(found.key).map(|key| key.subject()))
                .field("md5", checksums.named("").map(|checksum| checksum.md5.as_str()))
                .field("variants", others(&checksums).map(|checksum| checksum.variant.as_str()).collect::<Vec<_>>())
        });

        scan.charge(if is_decoded { stored.map_or(0, |row| row.value().len()) } else { 0 });
        flow
    })
}

/// `config` is `None` for a configuration that has only beta or tagged variants.
fn describe(row: Row, config: Option<&Config>) -> Row {
    row.field("type", config.map(|config| config.details.kind.as_str()))
        .field("size_bytes", config.map(|config| config.content.len()))
        .field("modified_unix_milliseconds", config.map(|config| config.modified_milliseconds))
        .field("application", config.and_then(|config| optional(&config.details.app_name)))
}

/// The beta and tagged variants.
fn others(checksums: &Checksums) -> impl Iterator<Item = &Checksum> {
    checksums.variants.iter().filter(|checksum| !checksum.variant.is_empty())
}

fn parse(state: &State, name: &[u8]) -> Option<(ConfigKey, Variant)> {
    let [namespace, group, rest] = split(name)?;
    let (data_id, variant) = match rest.split_once('@') {
        Some((data_id, variant)) => (data_id, Variant::named(variant)?),
        None => (rest, Variant::Formal),
    };
    Some((ConfigKey::new(&namespaces::resolve(state, namespace), group, data_id), variant))
}

/// The name of a formal variant.
pub(super) fn name_of(key: &ConfigKey) -> String {
    format!("{}/{}/{}", shown_id(&key.namespace), key.group, key.data_id)
}

/// The type and the notices of a configuration that does not exist yet.
pub(super) fn new_item(state: &State, name: &[u8]) -> Entry {
    let text = String::from_utf8_lossy(name);
    let notices = text.split_once('/').map(|(typed, _)| namespaces::notices(state, typed)).unwrap_or_default();
    let value_type = parse(state, name).map(|(key, _)| config::stored_kind(kind_of(&key.data_id)).to_owned());
    Entry { notices, value_type, ..Entry::default() }
}

fn not_found() -> BrowseError {
    BrowseError::not_found("configuration")
}

/// The variant with this name, if the caller may read it. It need not exist.
pub(super) fn readable(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<(ConfigKey, Variant)> {
    let (key, variant) = parse(&caller.member.view(), name).ok_or_else(not_found)?;
    match admit(shared, caller, Action::Read, &key) {
        Ok(()) => Ok((key, variant)),
        Err(Error::Missing(_) | Error::Invalid(_)) => Err(not_found()),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn read(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    let (key, variant) = readable(shared, caller, name)?;
    let view = caller.member.view();
    let config = rows::config(&view, &key, &variant);
    let checksums = rows::checksums(&view, &key);
    if config.is_none() && (variant != Variant::Formal || checksums.variants.is_empty()) {
        return Err(not_found());
    }

    let mut entry = Entry::of(describe(Row::new(name), config.as_ref()));
    let resource = Resource::Config { namespace: &key.namespace, group: &key.group, name: &key.data_id };
    entry.can_put = ReadRights::for_writing(&view, caller.user.as_deref()).allows(resource);
    entry.notices = [new_item(&view, name).notices, tasks::variant_notices(&variant, &checksums)].concat();
    if entry.can_put {
        entry.tasks = tasks::offers(&variant, config.as_ref(), &checksums);
    }

    if let Some(config) = config {
        entry = with_details(entry, &config);
        entry.value_type = optional(&config.details.kind).map(str::to_owned);
        entry.value = Some(config.content.into_bytes());
        entry.version = config.md5;
        entry.can_delete = entry.can_put;
    }

    entry.subject = Some(key.subject());
    entry.clients = Some(Text::new("Listeners", "监听者"));
    if others(&checksums).next().is_some() {
        let variants = others(&checksums).map(|checksum| variant_row(&key, checksum));
        entry = entry.table(Table::new("variants", Text::new("Beta and tagged variants", "灰度版本"), variants));
    }
    Ok(entry)
}

fn with_details(entry: Entry, config: &Config) -> Entry {
    let Config { md5, details, author, created_milliseconds, beta_addresses, .. } = config;
    let entry = entry
        .field("md5", md5.as_str())
        .field("description", optional(&details.description))
        .field("tags", optional(&details.config_tags))
        .field("encrypted", is_encrypted(config))
        .field("author", optional(&author.user))
        .field("author_address", optional(&author.address))
        .field("created_unix_milliseconds", *created_milliseconds);
    if config.is_beta() { entry.field("beta_addresses", beta_addresses.as_str()) } else { entry }
}

pub(super) fn is_encrypted(config: &Config) -> bool {
    !config.details.encrypted_data_key.is_empty()
}

fn variant_row(key: &ConfigKey, checksum: &Checksum) -> Row {
    let name = format!("{}@{}", name_of(key), checksum.variant);
    Row::new(&checksum.variant)
        .link(CONFIGURATIONS, name)
        .field("md5", checksum.md5.as_str())
        .field("beta_addresses", optional(&checksum.beta_addresses))
}

/// This member's listeners of a configuration, each with the version that it has.
pub(super) fn listeners(shared: &Shared, name: &[u8]) -> Option<ItemClients> {
    let view = shared.member.view();
    let (key, variant) = parse(&view, name)?;
    config::check_key(&key).ok()?;
    let mut listeners = shared.configs.listeners_of_key(&view, &key);
    listeners.sort_by(|one, other| one.address.cmp(&other.address));
    let versions = if listeners.is_empty() { BTreeMap::new() } else { history::ids_by_md5(&view, &key, &variant) };
    let describe = |listener: &Listener| {
        Row::new(&listener.address)
            .field("port", listener.port.map(|port| port.to_string()))
            .field("application", optional(&listener.application))
            .field("content_version", versions.get(&listener.md5).map(u64::to_string))
            .field("md5", optional(&listener.md5))
            .field("push_pending", listener.is_push_pending)
            .field("long_poll", listener.is_long_poll)
            .field("version", listener.client_version.as_deref())
    };
    let checksums = rows::checksums(&view, &key);
    let version = checksums.named(&variant.name()).map(|checksum| checksum.md5.clone()).unwrap_or_default();
    Some(ItemClients { version, ..ItemClients::of(&listeners, |listener| !listener.is_current, describe) })
}

/// This member's listeners of all configurations. The cursor is the place in the sorted list, because several can have one key and one address.
pub(super) fn list_listeners(shared: &Shared, state: &State, query: &Query) -> Listing {
    let mut listeners = shared.configs.listeners(state, |_| true);
    let mut scan = Scan::new(query);
    listeners.sort_by(|one, other| (&one.key, &one.address).cmp(&(&other.key, &other.address)));
    _ = listeners.into_iter().enumerate().try_for_each(|(place, listener)| {
        let subject = listener.key.subject();
        scan.offer_at(
            &place.to_be_bytes(),
            subject.strip_prefix("config/").unwrap_or_default().as_bytes(),
            &[],
            |row| {
                row.subject(subject.clone())
                    .field("address", listener.address)
                    .field("application", listener.application)
                    .field("md5", listener.md5)
                    .field("current", listener.is_current)
                    .field("long_poll", listener.is_long_poll)
                    .field("push_pending", listener.is_push_pending)
            },
        )
    });
    scan.finish()
}

/// A variant that the caller may write, with the newest state.
struct Target {
    key: ConfigKey,
    variant: Variant,
    view: Arc<View>,
    current: Option<Config>,
}

impl Target {
    /// Refuses unless the variant has the MD5 `expected`, or is absent for `None`. The leader compares again.
    async fn checked(shared: &Shared, caller: &Caller, name: &[u8], expected: Option<&str>) -> BrowseResult<Target> {
        let (key, variant) = parse(&caller.member.view(), name).ok_or_else(invalid_name)?;
        admit(shared, caller, Action::Write, &key)?;
        let view = newest_state(&caller.member).await?;
        let current = rows::config(&view, &key, &variant);
        let cause = match (current.as_ref().map(|config| config.md5.as_str()), expected) {
            (md5, _) if md5 == expected => return Ok(Target { key, variant, view, current }),
            (_, None) => "the configuration exists already",
            (None, _) => "the configuration was deleted after it was read",
            _ => "the configuration was changed after it was read",
        };
        Err(BrowseError::new(BrowseErrorKind::Conflict, cause))
    }
}

pub(super) fn invalid(message: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::Invalid, message)
}

pub(super) fn invalid_name() -> BrowseError {
    invalid("invalid name: use NAMESPACE/GROUP/DATAID")
}

/// Publishes a content, with the type `kind` if there is one.
pub(super) async fn put(
    shared: &Shared,
    caller: &Caller,
    name: &[u8],
    value: Vec<u8>,
    expected: Option<String>,
    kind: Option<String>,
) -> BrowseResult<()> {
    // A configuration that has only beta or tagged variants has the empty version.
    let expected = expected.filter(|md5| !md5.is_empty());
    let target = Target::checked(shared, caller, name, expected.as_deref()).await?;
    let mut publication = shared.passes.run(move || publication(target, value)).await??;
    publication.cas_md5 = expected.unwrap_or_default();
    publication.details.kind = kind.unwrap_or(publication.details.kind);
    Ok(config::publish_if_unchanged(shared, caller, publication).await?)
}

/// The checks of [`put`], on this member's state.
pub(super) fn check_put(shared: &Shared, caller: &Caller, name: &[u8], value: &[u8]) -> BrowseResult<()> {
    let view = caller.member.view();
    let (key, variant) = parse(&view, name).ok_or_else(invalid_name)?;
    admit(shared, caller, Action::Write, &key)?;
    let current = rows::config(&view, &key, &variant);
    let publication = publication(Target { key, variant, view, current }, value.to_vec())?;
    Ok(config::check_publication(&shared.settings.config, &publication)?)
}

/// The variant keeps its details, and a deleted one gets those of the version that is restored. It reads the history.
fn publication(Target { key, variant, view, current }: Target, value: Vec<u8>) -> BrowseResult<Publication> {
    let content = String::from_utf8(value).map_err(|_| invalid("the content is not UTF-8: Nacos stores only text"))?;
    let restored = history::with_md5(&view, &key, &variant, &md5_of(&content));
    if restored.is_none() && current.as_ref().is_some_and(is_encrypted) {
        return Err(invalid(
            "a client has encrypted this configuration: publish it with that client, or restore a version",
        ));
    }

    // Each encrypted content has a key of its own.
    let encrypted_data_key = restored.as_ref().map(|old| old.details.encrypted_data_key.clone()).unwrap_or_default();
    let (details, beta_addresses) = match current.or(restored) {
        Some(model) => (Details { encrypted_data_key, ..model.details }, model.beta_addresses),
        None => (Details { kind: kind_of(&key.data_id).to_owned(), ..Details::default() }, String::new()),
    };
    let tag = match variant {
        Variant::Tag(tag) => tag,
        // Without addresses, the publication would reach all clients.
        Variant::Beta if beta_addresses.trim().is_empty() => {
            return Err(invalid("a new beta variant needs addresses: start a gray release"));
        }
        Variant::Beta | Variant::Formal => String::new(),
    };
    let source_user = AUTHOR.to_owned();
    Ok(Publication { key, content, details, tag, beta_addresses, cas_md5: String::new(), source_user })
}

/// The type that the end of a data ID suggests. An unknown type becomes `text`.
pub(super) fn kind_of(data_id: &str) -> &str {
    match data_id.rsplit_once('.') {
        Some((_, "yml")) => "yaml",
        Some((_, extension)) => extension,
        None => "",
    }
}

/// Deletes one variant. The others stay.
pub(super) async fn delete(shared: &Shared, caller: &Caller, name: &[u8], expected: &str) -> BrowseResult<()> {
    let (key, variant) = parse(&caller.member.view(), name).ok_or_else(invalid_name)?;
    Ok(config::remove_if_unchanged(shared, caller, &key, &variant, expected).await?)
}
