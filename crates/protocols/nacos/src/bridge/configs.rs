//! Copies of single configurations with their variants and versions, and their final comparison.

use std::collections::BTreeSet;

use state::State;

use super::compare::Comparison;
use super::data::{CONCURRENT, Job, is_mass_loss, together};
use super::{Run, keep_refusal};
use crate::command::{Policy, Publish, Remove, Write};
use crate::migration::client::Failure;
use crate::migration::convert::{self, Findings, WriteLimits, keep_illegal, variant_subject};
use crate::migration::{self, answers};
use crate::prepare::moving::{AddVersion, Change};
use crate::serve::config::{check_key, retention};
use crate::tables::bridge::marked;
use crate::tables::configs::{self, Author, Config, ConfigKey, Variant};
use crate::tables::{CHECKSUMS, CONFIGS, HISTORY};

/// The configurations that the old servers have, or had until a moment ago.
pub(super) fn copied(state: &State) -> BTreeSet<ConfigKey> {
    marked(state, CONFIGS).iter().map(Vec::as_slice).filter_map(ConfigKey::decode).collect()
}

/// A variant at the members. A copy reads it before it asks the old servers: a change that a member forwards meanwhile then wins.
pub(super) fn present(run: &Run, key: &ConfigKey, variant: &Variant) -> Option<Config> {
    configs::config(&run.shared.member.view(), key, variant)
}

pub(super) fn present_md5(run: &Run, key: &ConfigKey) -> Option<String> {
    configs::checksums(&run.shared.member.view(), key).named("").map(|checksum| checksum.md5.clone())
}

/// The beta and tagged variants at the members.
pub(super) fn present_variants(run: &Run, key: &ConfigKey) -> Vec<Variant> {
    let checksums = configs::checksums(&run.shared.member.view(), key);
    checksums.variants.iter().filter_map(|checksum| Variant::named(&checksum.variant)).collect()
}

/// The beta and tagged variants that either side may have.
pub(super) async fn all_variants(run: &Run, key: &ConfigKey, findings: &mut Findings) -> Result<Vec<Variant>, Failure> {
    let mut old = migration::variants(&run.patient, key, findings).await?;
    let present = present_variants(run, key);
    old.retain(|variant| !present.contains(variant));
    Ok([present, old].concat())
}

fn checked(run: &Run, key: &ConfigKey, variant: &Variant, found: answers::Config) -> Result<Config, Failure> {
    let config = convert::config(key, variant, found, &run.shared.settings.config)?;
    WriteLimits::of(run.shared.member.limits()).check(&config).map_err(Failure::Refused)?;
    Ok(config)
}

pub(super) async fn copy_formal(
    run: &Run,
    key: &ConfigKey,
    present: Option<Config>,
    found: answers::Config,
) -> Result<(), Failure> {
    let is_bare = found.is_bare;
    let mut found = checked(run, key, &Variant::Formal, found)?;
    match &present {
        Some(present) if is_bare => found.details.clone_from(&present.details),
        None if !is_bare => copy_history(run, key).await?,
        _ => {}
    }
    replace(run, key, present, Some(found)).await?;
    run.mark(CONFIGS, &key.encode(), true).await
}

pub(super) async fn copy_variant(run: &Run, key: &ConfigKey, variant: &Variant) -> Result<(), Failure> {
    let present = present(run, key, variant);
    let mut found = run.patient.variant(key, variant).await?;
    // A proxy without a server answers 404 too. So a removal needs a second answer, after one that shows the formal variant.
    if found.is_none() && present.is_some() {
        if run.patient.config(key).await?.is_none() {
            return Ok(());
        }
        found = run.patient.variant(key, variant).await?;
    }
    let found = found.map(|found| checked(run, key, variant, found)).transpose()?;
    replace(run, key, present, found).await
}

/// Removes a configuration that a list lacks, unless the old servers show it: it may have slipped between two pages.
pub(super) async fn remove_unlisted(run: &Run, key: &ConfigKey) -> Result<(), Failure> {
    let formal = present(run, key, &Variant::Formal);
    let exists = match run.patient.config(key).await {
        Err(failure) if failure.is_illegal() => {
            let listed = run.patient.config_names(&key.namespace, true).await?;
            listed.iter().any(|listed| listed.group == key.group && listed.data_id == key.data_id)
        }
        found => found?.is_some(),
    };
    if exists {
        return Ok(());
    }
    for variant in present_variants(run, key) {
        replace(run, key, present(run, key, &variant), None).await?;
    }
    if formal.is_none() {
        return run.mark(CONFIGS, &key.encode(), false).await;
    }
    replace(run, key, formal, None).await
}

/// Writes nothing if the variant has changed since `present` was read.
async fn replace(run: &Run, key: &ConfigKey, present: Option<Config>, found: Option<Config>) -> Result<(), Failure> {
    let compared = |config: &Config| (config.md5.clone(), config.beta_addresses.clone(), config.details.clone());
    if present.as_ref().map(compared) == found.as_ref().map(compared) {
        return Ok(());
    }
    let retention = retention(&run.shared.settings.config);
    let max_variants = run.shared.settings.config.max_variants as u64;
    let (cas_md5, variant) = present.map(|present| (present.md5, present.variant)).unwrap_or_default();
    let change = if let Some(config) = found {
        let must_exist = !cas_md5.is_empty();
        let policy = if must_exist { Policy::Overwrite } else { Policy::Abort }.into();
        let writes =
            vec![Write { key: key.encode(), config, cas_md5, must_exist, clears_details: true, keeps_times: true }];
        Change::Publish(Publish { writes, policy, retention, max_variants })
    } else {
        let author = Author { user: String::new(), address: "the old servers".to_owned() };
        Change::Remove(Remove { keys: vec![key.encode()], variant, author, retention, cas_md5: Some(cas_md5) })
    };
    run.change(change).await
}

/// Goes on behind the versions that an earlier leader has copied. A version that either side refuses is left out.
async fn copy_history(run: &Run, key: &ConfigKey) -> Result<(), Failure> {
    let settings = &run.shared.settings.config;
    let present = {
        let view = run.shared.member.view();
        let mut rows = view.prefix(HISTORY, &key.encode());
        std::iter::from_fn(|| rows.next().map(drop)).count()
    };
    let mut ignored = Findings::default();
    let versions = run.patient.versions(key, settings.history_versions).await;
    for listed in keep_refusal(&mut ignored, "", versions)?.unwrap_or_default().into_iter().rev().skip(present) {
        let found = keep_refusal(&mut ignored, "", run.patient.version(key, &listed.id).await)?.flatten();
        if let Some(version) = found.and_then(|found| convert::version(key, found, settings)) {
            let add = AddVersion { key: key.encode(), version, retention: retention(&run.shared.settings.config) };
            keep_refusal(&mut ignored, "", run.change(Change::AddVersion(Box::new(add))).await)?;
        }
    }
    Ok(())
}

/// Reads all configurations of both sides. It trusts no MD5, and uses another list than the rounds do.
pub(super) async fn compare(
    run: &Run,
    namespaces: &BTreeSet<String>,
    comparison: &mut Comparison,
) -> Result<(), Failure> {
    let copied = copied(&run.shared.member.view());
    let mut unlisted = keys(&run.shared.member.view());
    let namespaces = with_used(namespaces, &copied);
    comparison.findings.notes.extend(run.patient.strays(&namespaces).await?);

    for namespace in &namespaces {
        let listed = run.patient.configs(namespace, true).await;
        let Some(listed) = keep_illegal(&mut comparison.findings, namespace, listed)? else {
            unlisted.retain(|key| key.namespace != *namespace);
            continue;
        };
        comparison.count("configurations", listed.len());

        let mut jobs: Vec<Job<'_, Comparison>> = Vec::new();
        for listed in listed {
            let key = ConfigKey::new(namespace, &listed.group, &listed.data_id);
            unlisted.remove(&key);
            jobs.push(Box::pin(async move {
                let mut part = Comparison::default();
                let outcome = compare_config(run, &key, &mut part).await;
                keep_refusal(&mut part.findings, &key.subject(), outcome)?;
                Ok::<_, Failure>(part)
            }));
            if jobs.len() == CONCURRENT {
                comparison.merge(together(std::mem::take(&mut jobs)).await?);
            }
        }
        comparison.merge(together(jobs).await?);
    }

    let are_kept = is_mass_loss(unlisted.intersection(&copied).count(), copied.len());
    for key in &unlisted {
        if copied.contains(key) && !are_kept {
            comparison.differs(&key.subject(), "the old servers lack it");
        } else {
            comparison.only_here(&key.subject());
        }
    }
    Ok(())
}

/// The configurations whose MD5 in the lists differs from that of the members. It takes one request for many configurations.
pub(super) async fn unequal(run: &Run, namespaces: &BTreeSet<String>) -> Result<BTreeSet<ConfigKey>, Failure> {
    let mut keys = copied(&run.shared.member.view());
    for namespace in with_used(namespaces, &keys) {
        let listed = run.patient.configs(&namespace, true).await;
        for listed in keep_illegal(&mut Findings::default(), &namespace, listed)?.unwrap_or_default() {
            let key = ConfigKey::new(&namespace, &listed.group, &listed.data_id);
            if listed.md5().is_some_and(|md5| Some(md5) == present_md5(run, &key)) {
                keys.remove(&key);
            } else {
                keys.insert(key);
            }
        }
    }
    Ok(keys)
}

/// Configurations outlast their namespace, and a forwarded change may use one that nobody created.
pub(super) fn with_used(namespaces: &BTreeSet<String>, copied: &BTreeSet<ConfigKey>) -> BTreeSet<String> {
    copied.iter().map(|key| &key.namespace).chain(namespaces).cloned().collect()
}

fn keys(state: &State) -> BTreeSet<ConfigKey> {
    let mut rows = state.prefix(CHECKSUMS, &[]);
    std::iter::from_fn(|| rows.next().map(|(key, _)| ConfigKey::decode(key))).flatten().collect()
}

pub(super) async fn compare_config(run: &Run, key: &ConfigKey, comparison: &mut Comparison) -> Result<(), Failure> {
    check_key(key)?;
    let formal = run.patient.config(key).await?;
    let has_variants = formal.as_ref().is_some_and(|formal| !formal.is_bare);
    compare_variant(run, key, &Variant::Formal, formal, comparison)?;
    if has_variants {
        for variant in all_variants(run, key, &mut comparison.findings).await? {
            let found = run.patient.variant(key, &variant).await;
            comparison.count("variants", usize::from(matches!(found, Ok(Some(_)))));
            let outcome = found.and_then(|found| compare_variant(run, key, &variant, found, comparison));
            keep_refusal(&mut comparison.findings, &variant_subject(key, &variant), outcome)?;
        }
    }
    Ok(())
}

fn compare_variant(
    run: &Run,
    key: &ConfigKey,
    variant: &Variant,
    found: Option<answers::Config>,
    comparison: &mut Comparison,
) -> Result<(), Failure> {
    let has_details = found.as_ref().is_some_and(|found| !found.is_bare);
    let old = found.map(|found| checked(run, key, variant, found)).transpose()?;
    if let Some(how) = difference(old.as_ref(), present(run, key, variant).as_ref(), has_details) {
        comparison.differs(&variant_subject(key, variant), how);
    }
    Ok(())
}

/// It quotes no value, since contents hold secrets.
fn difference(old: Option<&Config>, here: Option<&Config>, has_details: bool) -> Option<&'static str> {
    Some(match (old, here) {
        (Some(_), None) => "the members lack it",
        (None, Some(_)) => "the old servers lack it",
        (Some(old), Some(here)) if old.content != here.content => "the members have another content",
        (Some(old), Some(here)) if old.beta_addresses != here.beta_addresses => "the members have other addresses",
        (Some(old), Some(here)) if has_details && old.details != here.details => {
            "the members have another type, description or other detail"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::configs::Details;

    #[test]
    fn the_comparison_finds_each_difference_behind_an_equal_md5() {
        let old = Config::default();
        let labelled = Config { details: Details { config_tags: "a".to_owned(), ..Details::default() }, ..old.clone() };
        assert_eq!(difference(Some(&old), Some(&labelled), false), None);
        assert_eq!(difference(Some(&old), Some(&Config { id: 7, ..old.clone() }), true), None);
        let edited = Config { content: "a".to_owned(), ..old.clone() };
        let addressed = Config { beta_addresses: "127.0.0.9".to_owned(), ..old.clone() };
        for other in [None, Some(&labelled), Some(&edited), Some(&addressed)] {
            assert!(difference(Some(&old), other, true).is_some());
            assert!(difference(other, Some(&old), true).is_some());
        }
    }
}
