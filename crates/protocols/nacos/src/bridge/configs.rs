//! Copies of the namespaces and configurations of the old servers.

use std::collections::BTreeSet;

use super::data::{Round, is_mass_loss};
use super::{Run, keep_refusal};
use crate::command::{Kind, Policy, Publish, Remove, Verdict, Write};
use crate::migration::answers;
use crate::migration::client::Failure;
use crate::migration::convert::{self, Findings};
use crate::prepare::moving::{AddVersion, Change};
use crate::serve::config::{check_key, retention};
use crate::tables::bridge::{is_marked, marked};
use crate::tables::configs::{self, Author, Config, ConfigKey, Variant};
use crate::tables::{CONFIGS, HISTORY, NAMESPACES};

impl Round<'_> {
    pub(super) async fn configs(&mut self, namespaces: &BTreeSet<String>) -> Result<(), Failure> {
        let (run, mut listed) = (self.run, Vec::new());
        let mut missing: BTreeSet<Vec<u8>> = marked(&run.shared.member.view(), CONFIGS).into_iter().collect();
        let copied = missing.len();
        // A forwarded change may have begun a namespace that nobody created.
        let used = missing.iter().filter_map(|key| ConfigKey::decode(key)).map(|key| key.namespace);
        for namespace in &used.chain(namespaces.iter().cloned()).collect::<BTreeSet<_>>() {
            // An item that slips between two pages is read alone before it is removed.
            let configs = run.patient.configs(namespace, self.turn.is_none()).await?.into_iter();
            listed
                .extend(configs.map(|config| (ConfigKey::new(namespace, &config.group, &config.data_id), config.md5)));
        }
        for (place, (key, md5)) in listed.iter().enumerate() {
            let present =
                configs::checksums(&run.shared.member.view(), key).named("").map(|checksum| checksum.md5.clone());
            let is_equal = missing.remove(&key.encode()) && present == *md5;
            if self.is_due(place, listed.len()) || !is_equal || self.earlier.refused.contains_key(&key.subject()) {
                keep_refusal(&mut self.findings, &key.subject(), copy_config(run, key, true).await)?;
            }
        }
        if is_mass_loss(missing.len(), copied) {
            let cause =
                format!("the old servers lack {} of {copied}, which stay: delete them at the members", missing.len());
            self.findings.refused.insert("configurations".to_owned(), cause);
            return Ok(());
        }
        for key in missing.iter().filter_map(|key| ConfigKey::decode(key)) {
            keep_refusal(&mut self.findings, &key.subject(), copy_config(run, &key, false).await)?;
        }
        Ok(())
    }
}

pub(super) async fn copy_namespace(run: &Run, source: answers::Namespace) -> Result<(), Failure> {
    let put = convert::namespace(source, &run.shared.settings.config)?;
    let is_new = run.shared.member.view().get(NAMESPACES, put.id.as_bytes()).is_none();
    if is_new && run.submit(Kind::CreateNamespace(put)).await? == Verdict::TooMany {
        return Err(Failure::Refused("too many namespaces: raise nacos.max_namespaces".to_owned()));
    }
    Ok(())
}

/// Makes the formal and the beta variant equal to those of the old servers.
async fn copy_config(run: &Run, key: &ConfigKey, is_listed: bool) -> Result<(), Failure> {
    check_key(key)?;
    let settings = &run.shared.settings.config;
    // Before the old servers are read: a change that a member forwards meanwhile then wins.
    let [formal, beta] =
        [Variant::Formal, Variant::Beta].map(|variant| configs::config(&run.shared.member.view(), key, &variant));
    let found = run.patient.config(key).await?;
    // The list may be from another server. A removal must pass the check for a mass loss.
    if is_listed && found.is_none() {
        return Err(Failure::Refused("the old servers list it, but do not show it".to_owned()));
    }
    let is_bare = found.as_ref().is_some_and(|found| found.is_bare);
    let mut found = found.map(|found| convert::config(key, &Variant::Formal, found, settings)).transpose()?;
    match (&mut found, &formal) {
        (Some(found), Some(present)) if is_bare => found.details.clone_from(&present.details),
        (Some(_), None) if !is_bare => copy_history(run, key).await?,
        _ => {}
    }
    let is_kept = found.is_some();
    replace(run, key, formal, found).await?;
    if is_kept && !is_marked(&run.shared.member.view(), CONFIGS, &key.encode()) {
        run.change(Change::Mark(key.encode())).await?;
    }
    if is_bare {
        return Ok(());
    }
    let found = run.patient.beta(key).await?.map(|found| convert::config(key, &Variant::Beta, found, settings));
    replace(run, key, beta, found.transpose()?).await
}

/// Writes nothing if the variant has changed since `present` was read.
async fn replace(run: &Run, key: &ConfigKey, present: Option<Config>, found: Option<Config>) -> Result<(), Failure> {
    let compared = |config: &Config| {
        let Config { md5, beta_addresses, mut details, .. } = config.clone();
        // A publication cannot empty these two.
        if found.as_ref().is_some_and(|found| found.details.app_name.is_empty()) {
            details.app_name.clear();
        }
        if found.as_ref().is_some_and(|found| found.details.config_tags.is_empty()) {
            details.config_tags.clear();
        }
        (md5, beta_addresses, details)
    };
    if present.as_ref().map(compared) == found.as_ref().map(compared) {
        return Ok(());
    }
    let (retention, max_variants) = (retention(&run.shared), run.shared.settings.config.max_variants as u64);
    let (cas_md5, variant) = present.map(|present| (present.md5, present.variant)).unwrap_or_default();
    let change = if let Some(config) = found {
        let must_exist = !cas_md5.is_empty();
        let policy = if must_exist { Policy::Overwrite } else { Policy::Abort }.into();
        let writes = vec![Write { key: key.encode(), config, cas_md5, must_exist, ..Write::default() }];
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
    let (mut ignored, listed) = (Findings::default(), run.patient.history(key, settings.history_versions).await);
    for id in keep_refusal(&mut ignored, "", listed)?.flatten().unwrap_or_default().iter().skip(present) {
        let found = keep_refusal(&mut ignored, "", run.patient.version(key, id).await)?.flatten();
        if let Some(version) = found.and_then(|found| convert::version(key, found, settings)) {
            let add = AddVersion { key: key.encode(), version, retention: retention(&run.shared) };
            keep_refusal(&mut ignored, "", run.change(Change::AddVersion(Box::new(add))).await)?;
        }
    }
    Ok(())
}
