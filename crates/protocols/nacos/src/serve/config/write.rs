//! Changes of configurations: checks a request, and submits it to the leader. Decides nothing.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use node::{Failure, Reason};
use prost::Message as _;

use super::settings::ConfigSettings;
use super::{Config, ConfigKey, Details, Policy, Variant, admit, names, newest_view, read, submit};
use crate::auth::Action;
use crate::bridge::forward;
use crate::command::{Kind, Outcome, Publish, Remove, Retention, Verdict, Write};
use crate::error::Error;
use crate::serve::{Caller, Shared};
use crate::tables::configs::{Author, md5_of};
use crate::tables::{CONFIGS, NAMESPACES};

/// The types of content. Any other becomes the first.
pub(crate) const KINDS: [&str; 7] = ["text", "json", "xml", "yaml", "html", "properties", "toml"];

/// Room for all but the writes in a request to the leader, and for the tag and the length of one write.
const FRAME_BYTES: usize = 16 << 10;
const WRITE_FRAME_BYTES: usize = 8;

const DAY_MILLISECONDS: u64 = 86_400_000;

/// A new content. Absent texts are empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Publication {
    pub(crate) key: ConfigKey,
    pub(crate) content: String,
    pub(crate) details: Details,
    /// Makes it a tagged variant.
    pub(crate) tag: String,
    /// Makes it the beta variant, whatever the tag is. Commas separate the addresses.
    pub(crate) beta_addresses: String,
    /// The MD5 that the variant must have if it exists.
    pub(crate) cas_md5: String,
    /// The author that the client names. A user that has logged in takes its place.
    pub(crate) source_user: String,
}

impl Publication {
    fn variant(&self) -> Variant {
        if self.beta_addresses.trim().is_empty() { Variant::of_tag(&self.tag) } else { Variant::Beta }
    }
}

/// The result of an import.
#[derive(Debug, Default)]
pub(crate) struct Imported {
    pub(crate) written: usize,
    pub(crate) skipped: Vec<ConfigKey>,
    /// The configurations that exist already, if they stopped the import.
    pub(crate) failed: Vec<ConfigKey>,
}

/// Writes one variant of a configuration.
pub(crate) async fn publish(shared: &Shared, caller: &Caller, publication: Publication) -> Result<(), Error> {
    let write = checked(shared, caller, publication)?;
    write_all(shared, caller, vec![write], Policy::Overwrite).await?;
    shared.configs.publications.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

/// Writes one variant that must have [`Publication::cas_md5`]. If that is empty, the variant must not exist.
/// Its details replace all old ones.
pub(crate) async fn publish_if_unchanged(
    shared: &Shared,
    caller: &Caller,
    publication: Publication,
) -> Result<(), Error> {
    let write = checked(shared, caller, publication)?;
    let must_exist = !write.cas_md5.is_empty();
    let policy = if must_exist { Policy::Overwrite } else { Policy::Abort };
    let write = Write { must_exist, clears_details: true, ..write };
    if write_all(shared, caller, vec![write], policy).await?.verdict() != Verdict::Done {
        return Err(Error::Conflict("the configuration exists already".to_owned()));
    }
    shared.configs.publications.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

/// Writes formal variants into namespaces that exist. It is one transaction, unless that would exceed `limits.request_bytes` or
/// `limits.change_bytes`.
pub(crate) async fn import(
    shared: &Shared,
    caller: &Caller,
    publications: Vec<Publication>,
    policy: Policy,
) -> Result<Imported, Error> {
    let view = newest_view(shared).await;
    let mut keys = Vec::new();
    let mut writes = Vec::new();
    for publication in publications {
        let key = publication.key.clone();
        let formal = Publication { tag: String::new(), beta_addresses: String::new(), ..publication };
        writes.push(checked(shared, caller, formal).map_err(|error| with_name(error, &key))?);
        if !key.namespace.is_empty() && view.get(NAMESPACES, key.namespace.as_bytes()).is_none() {
            return Err(Error::NoNamespace(format!("namespace {} does not exist: create it first", key.namespace)));
        }
        keys.push(key);
    }

    let batches = batches(writes, shared.member.limits().request_bytes.saturating_sub(FRAME_BYTES));
    if policy == Policy::Abort && batches.len() > 1 {
        let exists = |key: &ConfigKey| view.get(CONFIGS, &key.encode()).is_some();
        if keys.iter().any(exists) {
            let (failed, skipped) = keys.into_iter().partition(exists);
            return Ok(Imported { written: 0, skipped, failed });
        }
    }
    drop(view);

    let mut imported = Imported::default();
    let mut keys = keys.into_iter();
    let mut batches = VecDeque::from(batches);
    while let Some(mut batch) = batches.pop_front() {
        let count = batch.len() as u64;
        let outcome = match write_all(shared, caller, batch.clone(), policy).await {
            Ok(outcome) => outcome,
            // Only the leader knows the size of a change, which includes old contents and the history.
            Err(Error::Failed(Failure::NotApplied(Reason::ChangesTooMuch { .. }))) if count > 1 => {
                batches.push_front(batch.split_off(batch.len() / 2));
                batches.push_front(batch);
                continue;
            }
            Err(error) if imported.written == 0 => return Err(error),
            Err(error) => {
                return Err(Error::Unavailable(format!(
                    "the import stops after {} configurations: {error}; repeat it with SKIP or OVERWRITE",
                    imported.written
                )));
            }
        };

        let is_done = outcome.verdict() == Verdict::Done;
        for (index, key) in (0..count).zip(&mut keys) {
            match (is_done, outcome.existing.binary_search(&index).is_ok()) {
                (true, false) => imported.written += 1,
                (false, true) => imported.failed.push(key),
                _ => imported.skipped.push(key),
            }
        }
        if !is_done {
            break;
        }
    }

    imported.skipped.extend(keys);
    Ok(imported)
}

/// The writes in their order, in lists of at most `limit` bytes. A larger write has a list of its own.
fn batches(writes: Vec<Write>, limit: usize) -> Vec<Vec<Write>> {
    let mut batches = Vec::<Vec<Write>>::new();
    let mut room = 0;
    for write in writes {
        let bytes = write.encoded_len() + WRITE_FRAME_BYTES;
        match batches.last_mut() {
            Some(last) if bytes <= room => last.push(write),
            _ => {
                batches.push(vec![write]);
                room = limit;
            }
        }
        room = room.saturating_sub(bytes);
    }
    batches
}

/// Names the configuration in the refusal of an import.
fn with_name(error: Error, key: &ConfigKey) -> Error {
    let named = |error: &Error| {
        let name: String = format!("{}/{}", key.group, key.data_id).chars().take(400).collect();
        format!("cannot import {name:?}: {error}")
    };
    match error {
        Error::Invalid(_) | Error::Missing(_) => Error::Invalid(named(&error)),
        Error::TooLarge(_) => Error::TooLarge(named(&error)),
        Error::ByLimit(limit, _) => Error::TooLarge(named(&error)).by_limit(limit),
        _ => error,
    }
}

/// Checks the names and sizes of a publication, and no right.
pub(crate) fn check_publication(settings: &ConfigSettings, publication: &Publication) -> Result<(), Error> {
    let Publication { key, content, details, beta_addresses, cas_md5, source_user, .. } = publication;
    names::check_key(key)?;
    names::check_variant(&publication.variant())?;
    if content.trim().is_empty() {
        return Err(Error::Missing("content"));
    }
    let details_bytes = details.encoded_len() + beta_addresses.len() + cas_md5.len() + source_user.len();
    for (what, bytes, key, limit) in [
        ("content has", content.len(), "nacos.max_content_bytes", settings.max_content_bytes),
        ("texts beside the content have", details_bytes, "nacos.max_details_bytes", settings.max_details_bytes),
    ] {
        if bytes > limit {
            return Err(
                Error::TooLarge(format!("the {what} {bytes} bytes: the limit is {key} = {limit}")).by_limit(key)
            );
        }
    }
    Ok(())
}

/// The type that a publication with this one gets.
pub(crate) fn stored_kind(given: &str) -> &'static str {
    KINDS.into_iter().find(|kind| kind.eq_ignore_ascii_case(given)).unwrap_or(KINDS[0])
}

fn checked(shared: &Shared, caller: &Caller, publication: Publication) -> Result<Write, Error> {
    admit(shared, caller, Action::Write, &publication.key)?;
    check_publication(&shared.settings.config, &publication)?;
    let variant = publication.variant();
    let Publication { key, content, mut details, beta_addresses, cas_md5, source_user, .. } = publication;
    details.kind = stored_kind(&details.kind).to_owned();
    let config = Config {
        md5: md5_of(&content),
        content,
        details,
        author: author(caller, source_user),
        variant: variant.name(),
        beta_addresses,
        ..Config::default()
    };
    Ok(Write { key: key.encode(), config, cas_md5: cas_md5.trim().to_owned(), ..Write::default() })
}

async fn write_all(shared: &Shared, caller: &Caller, writes: Vec<Write>, policy: Policy) -> Result<Outcome, Error> {
    let max_variants = shared.settings.config.max_variants as u64;
    let publish =
        Publish { writes, policy: policy.into(), retention: retention(&shared.settings.config), max_variants };
    let outcome = store(shared, caller, Kind::Publish(publish)).await?;
    match outcome.verdict() {
        // Applications look for this text, because gRPC has no code for a conflict.
        Verdict::Changed => Err(Error::Conflict("Cas publish fail, server md5 may have changed.".to_owned())),
        Verdict::TooMany => Err(Error::Invalid(format!(
            "too many variants of this configuration: the limit is nacos.max_variants = {max_variants}"
        ))
        .by_limit("nacos.max_variants")),
        _ => Ok(outcome),
    }
}

/// Deletes one variant, if it exists. The other variants stay.
pub(crate) async fn remove(shared: &Shared, caller: &Caller, key: &ConfigKey, variant: &Variant) -> Result<(), Error> {
    names::check_variant(variant)?;
    remove_all(shared, caller, std::slice::from_ref(key), variant, None).await
}

/// Deletes one variant that must have this MD5.
pub(crate) async fn remove_if_unchanged(
    shared: &Shared,
    caller: &Caller,
    key: &ConfigKey,
    variant: &Variant,
    md5: &str,
) -> Result<(), Error> {
    names::check_variant(variant)?;
    remove_all(shared, caller, std::slice::from_ref(key), variant, Some(md5.to_owned())).await
}

/// Deletes the formal variants with these IDs, in one transaction.
pub(crate) async fn remove_by_ids(shared: &Shared, caller: &Caller, ids: &[u64]) -> Result<(), Error> {
    let view = newest_view(shared).await;
    remove_all(shared, caller, &read::keys_of(&view, ids), &Variant::Formal, None).await
}

/// Deletes one variant of each configuration, in one transaction.
pub(crate) async fn remove_all(
    shared: &Shared,
    caller: &Caller,
    keys: &[ConfigKey],
    variant: &Variant,
    cas_md5: Option<String>,
) -> Result<(), Error> {
    keys.iter().try_for_each(|key| admit(shared, caller, Action::Write, key))?;
    let remove = Remove {
        keys: keys.iter().map(ConfigKey::encode).collect(),
        variant: variant.name(),
        author: author(caller, String::new()),
        retention: retention(&shared.settings.config),
        cas_md5,
    };
    if store(shared, caller, Kind::Remove(remove)).await?.verdict() == Verdict::Changed {
        return Err(Error::Conflict("the configuration was changed or deleted after it was read".to_owned()));
    }
    Ok(())
}

/// Submits a publication or a removal. With a bridge, the old servers get it first.
async fn store(shared: &Shared, caller: &Caller, command: Kind) -> Result<Outcome, Error> {
    let command = forward(shared, command).await?;
    let is_forwarded = !matches!(command, Kind::Publish(_) | Kind::Remove(_));
    submit(caller, command).await.map_err(|error| if is_forwarded { after_forward(error) } else { error })
}

/// The bridge can still copy a change that the members have not applied.
fn after_forward(error: Error) -> Error {
    match error {
        Error::Failed(Failure::NotApplied(reason)) => Error::Unavailable(format!(
            "outcome unknown: the old servers have the change, and the members may copy it later: {reason}"
        )),
        other => other,
    }
}

fn author(caller: &Caller, source_user: String) -> Author {
    Author { user: caller.user.clone().unwrap_or(source_user), address: caller.address.to_canonical().to_string() }
}

pub(crate) fn retention(settings: &ConfigSettings) -> Retention {
    Retention {
        milliseconds: settings.history_days as u64 * DAY_MILLISECONDS,
        versions: settings.history_versions as u64,
        bytes: settings.history_bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_the_old_servers_have_is_never_called_not_applied() {
        let text = after_forward(Reason::NoLeader.into()).to_string();
        assert!(text.starts_with("outcome unknown") && !text.contains("not applied"), "{text}");
    }
}
