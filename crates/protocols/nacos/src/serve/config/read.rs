//! Reads of single configurations, and the choice of a client's variant. Changes no row.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::Ordering;

use state::State;

use super::{Config, ConfigKey, Variant, admit, names, newest_view};
use crate::auth::Action;
use crate::error::{CLIENT_MEMORY, Error};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{Checksum, Checksums, checksums, config, place};
use crate::tables::{CONFIGS, IDS, VARIANTS, decode};

/// The facts about a client that select its variant. Queries and listeners use the same ones: else a client queries for ever.
pub(super) struct Audience {
    pub(super) address: String,
    tag: String,
}

impl Audience {
    pub(super) fn of(caller: &Caller) -> Audience {
        let tag = ["Vipserver-Tag", "app_Vipserver-Tag"]
            .into_iter()
            .find_map(|name| caller.label(name).filter(|tag| !tag.is_empty() && names::fits(tag, names::TAG_LENGTH)));
        Audience { address: caller.address.to_canonical().to_string(), tag: tag.unwrap_or_default().to_owned() }
    }

    /// The beta variant comes first. A tag in the request needs its variant; the client's own tag falls back to the formal one.
    fn variant<'a>(&self, checksums: &'a Checksums, asked_tag: &str) -> Option<&'a Checksum> {
        checksums.beta_for(&self.address).or_else(|| match asked_tag.trim() {
            "" => checksums.tagged(&self.tag).or_else(|| checksums.named("")),
            tag => checksums.tagged(tag),
        })
    }

    /// The MD5 that this client should have. It is empty if the client should have no content.
    pub(super) fn md5<'a>(&self, checksums: &'a Checksums) -> &'a str {
        self.variant(checksums, "").map_or("", |checksum| checksum.md5.as_str())
    }
}

fn variant_of(caller: &Caller, state: &State, key: &ConfigKey, asked_tag: &str) -> Option<Config> {
    if asked_tag.is_empty() && state.is_empty(VARIANTS) {
        return state.get(CONFIGS, &key.encode()).map(decode);
    }
    let checksums = checksums(state, key);
    let (table, row_key) = place(&key.encode(), &Audience::of(caller).variant(&checksums, asked_tag)?.variant);
    state.get(table, &row_key).map(decode)
}

/// The caller's variant of a configuration. The leader confirms an absence, because the client then drops its own copy.
/// A member that is far behind its leader catches up first.
pub(crate) async fn query(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    tag: &str,
) -> Result<Option<Config>, Error> {
    admit(shared, caller, Action::Read, key)?;
    names::check_variant(&Variant::of_tag(tag))?;
    shared.configs.queries.fetch_add(1, Ordering::Relaxed);
    let is_recent = shared.member.status().can_read;
    let mut found = if is_recent { variant_of(caller, &shared.member.view(), key, tag) } else { None };
    if found.is_none() {
        let view = newest_view(shared).await;
        found = variant_of(caller, &view, key, tag);
    }
    if let Some(session) = &caller.session {
        let md5 = found.as_ref().map_or("", |config| config.md5.as_str());
        shared.configs.lock_listeners().note_query(session.id, key, md5);
    }
    Ok(found)
}

/// A given variant, whoever the caller is.
pub(crate) async fn detail(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    variant: &Variant,
) -> Result<Option<Config>, Error> {
    admit(shared, caller, Action::Read, key)?;
    let view = newest_view(shared).await;
    Ok(config(&view, key, variant))
}

/// The formal variants with these IDs, in the order of their keys. Unknown IDs are left out.
pub(crate) async fn by_ids(shared: &Shared, caller: &Caller, ids: &[u64]) -> Result<Vec<(ConfigKey, Config)>, Error> {
    let view = newest_view(shared).await;
    let keys = keys_of(&view, ids);
    keys.iter().try_for_each(|key| admit(shared, caller, Action::Read, key))?;
    load(&view, caller, keys)
}

/// The configurations with these IDs, each once.
pub(super) fn keys_of(state: &State, ids: &[u64]) -> Vec<ConfigKey> {
    let ids: BTreeSet<u64> = ids.iter().copied().collect();
    let mut keys: Vec<ConfigKey> =
        ids.into_iter().filter_map(|id| ConfigKey::decode(state.get(IDS, &id.to_be_bytes())?.value())).collect();
    keys.sort();
    keys
}

/// The formal variants of these configurations. Refuses before it copies them if the connection's share has no room.
pub(crate) fn load(state: &State, caller: &Caller, keys: Vec<ConfigKey>) -> Result<Vec<(ConfigKey, Config)>, Error> {
    let rows: Vec<_> =
        keys.into_iter().filter_map(|key| state.get(CONFIGS, &key.encode()).map(|row| (key, row))).collect();
    let bytes = rows.iter().map(|(_, row)| row.value().len()).sum::<usize>();
    let limit = caller.member.share().limit();
    if bytes > limit {
        return Err(Error::TooLarge(format!(
            "the configurations have {bytes} bytes, the limit is {limit}: ask for fewer, or raise limits.client_memory_bytes"
        )).by_limit(CLIENT_MEMORY));
    }
    let _charge = caller.member.share().try_reserve(bytes)?;
    Ok(rows.into_iter().map(|(key, row)| (key, decode(row))).collect())
}

/// The number of configurations in a namespace or in one of its groups, without a pass over them.
pub(crate) fn count(state: &State, namespace: &str, group: Option<&str>) -> usize {
    let from = ConfigKey::prefix(namespace, group);
    // No text in UTF-8 has this byte.
    let to = [from.as_slice(), [0xff].as_slice()].concat();
    state.count(CONFIGS, Bound::Included(from.as_slice()), Bound::Excluded(to.as_slice()))
}
