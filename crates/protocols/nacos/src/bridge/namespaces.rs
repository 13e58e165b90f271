//! Copies of the namespaces of the old servers, and their final comparison.

use std::collections::{BTreeMap, BTreeSet};

use super::compare::Comparison;
use super::data::is_mass_loss;
use super::{Run, accounts, keep_refusal};
use crate::command::{Kind, Verdict};
use crate::migration::answers::Namespace;
use crate::migration::client::Failure;
use crate::migration::convert::{self, Findings};
use crate::tables::bridge::marked;
use crate::tables::namespaces::{Description, descriptions, stored_id, subject};
use crate::tables::{NAMESPACES, decode};

/// The stored IDs of the listed namespaces, the public one, and those that the operator has named.
pub(super) fn ids(run: &Run, listed: &[Namespace]) -> BTreeSet<String> {
    let listed = listed.iter().map(|namespace| stored_id(&namespace.id).to_owned());
    listed.chain(run.bridge.old.namespaces.iter().cloned()).chain([String::new()]).collect()
}

/// The number of configurations in each namespace. A server that shows only zeros may not count at all.
pub(super) fn config_counts(listed: &[Namespace]) -> BTreeMap<String, usize> {
    if listed.iter().all(|namespace| namespace.config_count == 0) {
        return BTreeMap::new();
    }
    listed.iter().map(|namespace| (stored_id(&namespace.id).to_owned(), namespace.config_count)).collect()
}

pub(super) async fn copy(run: &Run, listed: Vec<Namespace>, findings: &mut Findings) -> Result<(), Failure> {
    let mut missing: BTreeSet<Vec<u8>> = marked(&run.shared.member.view(), NAMESPACES).into_iter().collect();
    let copied = missing.len();
    for namespace in listed {
        missing.remove(namespace.id.as_bytes());
        if !stored_id(&namespace.id).is_empty() {
            let subject = subject(&namespace.id);
            keep_refusal(findings, &subject, put(run, namespace).await)?;
        }
    }

    let view = run.shared.member.view();
    missing.retain(|id| view.get(NAMESPACES, id).is_some());
    drop(view);
    if is_mass_loss(missing.len(), copied) {
        let cause =
            format!("the old servers lack {} of {copied}, which stay: delete them at the members", missing.len());
        findings.refuse("namespaces".to_owned(), cause);
        return Ok(());
    }

    if !missing.is_empty() {
        accounts::check_database(run).await?;
    }
    for id in missing {
        run.submit(Kind::RemoveNamespace(String::from_utf8_lossy(&id).into_owned())).await?;
        run.mark(NAMESPACES, &id, false).await?;
    }
    Ok(())
}

async fn put(run: &Run, source: Namespace) -> Result<(), Failure> {
    let put = convert::namespace(source, &run.shared.settings.config)?;
    run.mark(NAMESPACES, put.id.as_bytes(), true).await?;
    let present = run.shared.member.view().get(NAMESPACES, put.id.as_bytes()).map(decode::<Description>);
    let command = match present {
        Some(present) if present == put.description => return Ok(()),
        Some(_) => Kind::UpdateNamespace(put),
        None => Kind::CreateNamespace(put),
    };
    if run.submit(command).await? == Verdict::TooMany {
        return Err(Failure::refused("too many namespaces: raise nacos.max_namespaces"));
    }
    Ok(())
}

/// Returns the [`ids`].
pub(super) async fn compare(run: &Run, comparison: &mut Comparison) -> Result<BTreeSet<String>, Failure> {
    let listed = run.patient.namespaces().await?;
    let mut here = descriptions(&run.shared.member.view());
    for old in listed.iter().filter(|namespace| !stored_id(&namespace.id).is_empty()) {
        comparison.count("namespaces", 1);
        match here.remove(&old.id) {
            Some(present) if present.name == old.name && present.description == old.description => {}
            Some(_) => comparison.differs(&subject(&old.id), "the members have another name or description"),
            None => comparison.differs(&subject(&old.id), "the members lack it"),
        }
    }
    for id in here.keys() {
        comparison.only_here(&subject(id));
    }
    Ok(ids(run, &listed))
}
