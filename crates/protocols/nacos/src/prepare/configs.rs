//! Decisions about configurations: publish, compare-and-set, import and remove. Checks no name and no right: the asking member does.
//!
//! Invariant: a configuration's row of checksums lists exactly the variants that have a row, and every change of a variant writes it.

use frontend::Decision;
use node::Context;
use prost::Message as _;
use state::{LeaseId, State, Transaction};

use super::history;
use crate::command::{Outcome, Policy, Publish, Remove, Retention, Verdict, Write};
use crate::tables::configs::{Author, Checksum, Checksums, Config, ConfigKey, place};
use crate::tables::{CHECKSUMS, DECISIONS, IDS, decode};

/// Room in a row for the key, and for the fields that the leader and a version add.
pub(super) const ROW_RESERVE_BYTES: usize = 1 << 20;

pub(super) fn publish(context: &Context, transaction: &mut Transaction<'_>, publish: Publish) -> Outcome {
    let Ok(policy) = Policy::try_from(publish.policy) else { return Verdict::Unknown.into() };
    let mut existing = Vec::new();
    for (index, write) in (0..).zip(&publish.writes) {
        match check(transaction.state(), write, publish.max_variants) {
            Ok(true) if policy != Policy::Overwrite => existing.push(index),
            Ok(_) => {}
            Err(verdict) => return verdict.into(),
        }
    }
    if policy == Policy::Abort && !existing.is_empty() {
        return Outcome { verdict: Verdict::Exists.into(), existing };
    }
    for (index, write) in (0..).zip(publish.writes) {
        if existing.binary_search(&index).is_err() {
            put(context, transaction, write, publish.retention);
        }
    }
    Outcome { verdict: Verdict::Done.into(), existing }
}

/// Whether the variant exists already, or the reason to refuse the write.
fn check(state: &State, write: &Write, max_variants: u64) -> Result<bool, Verdict> {
    if write.encoded_len() + ROW_RESERVE_BYTES > state::MAX_ROW_BYTES {
        return Err(Verdict::TooLarge);
    }
    let checksums = checksums(state, &write.key);
    let others = checksums.variants.iter().filter(|checksum| !checksum.variant.is_empty()).count();
    match checksums.named(&write.config.variant) {
        Some(old) if !write.cas_md5.is_empty() && write.cas_md5 != old.md5 => Err(Verdict::Changed),
        Some(_) => Ok(true),
        None if write.must_exist => Err(Verdict::Changed),
        None if !write.config.variant.is_empty() && others as u64 >= max_variants => Err(Verdict::TooMany),
        None => Ok(false),
    }
}

fn put(context: &Context, transaction: &mut Transaction<'_>, write: Write, retention: Retention) {
    let Write { key, mut config, clears_details, keeps_times, .. } = write;
    let kept = |milliseconds: u64| (keeps_times && milliseconds > 0).then_some(milliseconds);
    let created = kept(config.created_milliseconds);
    let (table, row_key) = place(&key, &config.variant);
    config.modified_milliseconds = kept(config.modified_milliseconds).unwrap_or(transaction.time_milliseconds());
    if let Some(old) = transaction.state().get(table, &row_key).map(decode::<Config>) {
        inherit(&mut config, &old, clears_details);
        config.created_milliseconds = created.unwrap_or(old.created_milliseconds);
        history::add(transaction, &key, "U", &config.author, old, retention);
    } else {
        config.id = history::next_id(transaction);
        config.creator = config.author.clone();
        config.created_milliseconds = created.unwrap_or(config.modified_milliseconds);
        if config.variant.is_empty() {
            transaction.put(IDS, &config.id.to_be_bytes(), &key, LeaseId::NONE);
        }
        history::add(transaction, &key, "I", &config.author, config.clone(), retention);
    }
    transaction.put(table, &row_key, &config.encode_to_vec(), LeaseId::NONE);
    record(context, transaction, &key, "was published", &config.author, &config);
    let Config { variant, md5, beta_addresses, .. } = config;
    set_checksum(transaction, &key, &variant, Some(Checksum { variant: variant.clone(), md5, beta_addresses }));
}

/// As in Nacos, a publication without an application or labels keeps the old ones. It replaces all other details.
fn inherit(config: &mut Config, old: &Config, clears_details: bool) {
    config.id = old.id;
    config.creator.clone_from(&old.creator);
    if config.details.app_name.is_empty() && !clears_details {
        config.details.app_name.clone_from(&old.details.app_name);
    }
    if config.details.config_tags.is_empty() && !clears_details {
        config.details.config_tags.clone_from(&old.details.config_tags);
    }
}

pub(super) fn remove(context: &Context, transaction: &mut Transaction<'_>, remove: &Remove) -> Verdict {
    if let Some(md5) = &remove.cas_md5 {
        let has_md5 = |key: &Vec<u8>| {
            checksums(transaction.state(), key).named(&remove.variant).is_some_and(|checksum| checksum.md5 == *md5)
        };
        if !remove.keys.iter().all(has_md5) {
            return Verdict::Changed;
        }
    }
    for key in &remove.keys {
        let (table, row_key) = place(key, &remove.variant);
        let Some(old) = transaction.state().get(table, &row_key).map(decode::<Config>) else { continue };
        transaction.delete(table, &row_key);
        if old.variant.is_empty() {
            transaction.delete(IDS, &old.id.to_be_bytes());
        }
        set_checksum(transaction, key, &remove.variant, None);
        let action = if old.variant.is_empty() { "was removed" } else { "had its gray content removed" };
        record(context, transaction, key, action, &remove.author, &old);
        history::add(transaction, key, "D", &remove.author, old, remove.retention);
    }
    Verdict::Done
}

fn checksums(state: &State, key: &[u8]) -> Checksums {
    state.get(CHECKSUMS, key).map(decode).unwrap_or_default()
}

fn set_checksum(transaction: &mut Transaction<'_>, key: &[u8], variant: &str, checksum: Option<Checksum>) {
    let mut checksums = checksums(transaction.state(), key);
    checksums.variants.retain(|checksum| checksum.variant != variant);
    checksums.variants.extend(checksum);
    if checksums.variants.is_empty() {
        transaction.delete(CHECKSUMS, key);
    } else {
        transaction.put(CHECKSUMS, key, &checksums.encode_to_vec(), LeaseId::NONE);
    }
}

fn record(
    context: &Context,
    transaction: &mut Transaction<'_>,
    key: &[u8],
    action: &str,
    author: &Author,
    config: &Config,
) {
    let subject = ConfigKey::decode(key).unwrap_or_default().subject();
    let cause = match author.user.as_str() {
        "" => format!("request from {}", author.address),
        user => format!("request of user {} from {}", user.escape_debug(), author.address),
    };
    let variant = if config.variant.is_empty() { "formal" } else { config.variant.as_str() };
    let evidence = format!("variant {variant}, MD5 {}, {} bytes", config.md5, config.content.len());
    let decision = Decision { subject: &subject, action, cause: &cause, evidence: &evidence, is_routine: true };
    DECISIONS.record(context, transaction, decision);
}
