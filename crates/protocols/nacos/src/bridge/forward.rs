//! Changes of configurations while the old servers own them: a member sends them there first, and stores them afterwards.

use std::sync::{Arc, Mutex, PoisonError};

use registry::{Address, Instance, ServiceName};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{QUICK_TIMEOUT, check_ensemble, connect};
use crate::command::{Kind, Policy, Publish, Remove, Write};
use crate::error::Error;
use crate::migration::client::{Failure, RefusalKind};
use crate::migration::source::{Source, Verb};
use crate::prepare::moving::Change;
use crate::serve::Shared;
use crate::tables::CONFIGS;
use crate::tables::bridge::{OldServers, bridge, is_marked};
use crate::tables::configs::{ConfigKey, checksums, md5_of};

/// The changes that one member forwards at a time. Further ones are refused.
const FORWARDS_MAX: usize = 64;

/// A member's connections for forwarded changes.
pub(crate) struct Forwarder {
    source: Mutex<Option<(OldServers, Arc<Source>)>>,
    turns: Semaphore,
}

impl Default for Forwarder {
    fn default() -> Forwarder {
        Forwarder { source: Mutex::default(), turns: Semaphore::new(FORWARDS_MAX) }
    }
}

impl Forwarder {
    fn source(&self, old: OldServers) -> Result<Arc<Source>, Failure> {
        let mut kept = self.source.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, source)) = kept.as_ref().filter(|(known, _)| *known == old) {
            return Ok(Arc::clone(source));
        }
        let source = Arc::new(connect(&old, QUICK_TIMEOUT)?);
        Ok(Arc::clone(&kept.insert((old, source)).1))
    }
}

/// The command to submit for a publication or a removal. With a bridge, the old servers have made the change by then.
/// The command keeps its conditions, because the bridge may end before the leader decides it.
pub(crate) async fn forward(shared: &Shared, command: Kind) -> Result<Kind, Error> {
    let Some((source, _turn)) = old_servers(shared).await? else { return Ok(command) };
    // Boxed, so that the future of each request stays small.
    Ok(match command {
        Kind::Publish(publish) => Change::Publish(Box::pin(self::publish(shared, &source, publish)).await?).unguarded(),
        Kind::Remove(remove) => Change::Remove(Box::pin(self::remove(shared, &source, remove)).await?).unguarded(),
        other => other,
    })
}

/// Deregisters a persistent instance at the old servers. Otherwise the bridge would copy it again.
pub(crate) async fn forward_deregistration(
    shared: &Shared,
    service: &ServiceName,
    address: &Address,
) -> Result<(), Error> {
    let Some((source, _turn)) = old_servers(shared).await? else { return Ok(()) };
    let sent = source.send(Verb::Deregister, service, &Instance::new(address.clone()), false).await;
    sent.map_err(|failure| Error::Unavailable(format!("cannot deregister it at the old servers: {failure}")))
}

/// The old servers, and a turn to send them a change. `None` without a bridge.
async fn old_servers(shared: &Shared) -> Result<Option<(Arc<Source>, SemaphorePermit<'_>)>, Error> {
    if bridge(&shared.member.view()).is_none() {
        return Ok(None);
    }
    // A member without a quorum could not store the change, and its bridge may have ended.
    let view = shared.member.barrier().await.map_err(|failure| Error::Unavailable(failure.to_string()))?;
    let Some(bridge) = bridge(&view) else { return Ok(None) };
    check_ensemble(&view, &bridge.old).map_err(failed)?;
    drop(view);
    let Ok(turn) = shared.forwarder.turns.try_acquire() else {
        return Err(Error::OverLimit(format!(
            "too many changes wait for the old servers: the limit is {FORWARDS_MAX}"
        )));
    };
    Ok(Some((shared.forwarder.source(bridge.old).map_err(failed)?, turn)))
}

async fn publish(shared: &Shared, source: &Source, publish: Publish) -> Result<Publish, Error> {
    let is_creation = publish.policy() != Policy::Overwrite;
    let [Write { key, config, cas_md5, must_exist, .. }] = &publish.writes[..] else {
        return Err(not_forwarded("imports and clones"));
    };
    let key = formal_key(key, &config.variant)?;
    // The old servers would encrypt the content again, or drop its key.
    if key.data_id.starts_with("cipher-") {
        return Err(not_forwarded("encrypted contents"));
    }
    // Most old servers ignore `casMd5` over HTTP.
    if is_creation || !cas_md5.is_empty() {
        match present_md5(shared, source, &key).await? {
            Some(_) if is_creation => return Err(Error::Conflict("the configuration exists already".to_owned())),
            Some(md5) if md5 != *cas_md5 => return Err(changed()),
            None if *must_exist => return Err(changed()),
            _ => {}
        }
    }
    source.publish(&key, config, cas_md5).await.map_err(failed)?;
    Ok(publish)
}

async fn remove(shared: &Shared, source: &Source, remove: Remove) -> Result<Remove, Error> {
    for key in &remove.keys {
        let key = formal_key(key, &remove.variant)?;
        if remove.cas_md5.is_some()
            && present_md5(shared, source, &key).await?.is_some_and(|md5| Some(md5) != remove.cas_md5)
        {
            return Err(changed());
        }
        source.remove(&key).await.map_err(failed)?;
    }
    Ok(remove)
}

/// `rnacos` would take a variant for the formal content.
fn formal_key(key: &[u8], variant: &str) -> Result<ConfigKey, Error> {
    match ConfigKey::decode(key) {
        Some(key) if variant.is_empty() => Ok(key),
        _ => Err(not_forwarded("beta and tagged variants")),
    }
}

/// The MD5 at the old servers, or that of a configuration which only the members have.
async fn present_md5(shared: &Shared, source: &Source, key: &ConfigKey) -> Result<Option<String>, Error> {
    let old = source.config(key).await.map_err(failed)?.map(|config| md5_of(&config.content));
    let view = shared.member.view();
    let own = checksums(&view, key).named("").map(|checksum| checksum.md5.clone());
    if own.is_some() && is_marked(&view, CONFIGS, &key.encode()) {
        return Ok(old);
    }
    Ok(old.or(own))
}

fn not_forwarded(changes: &str) -> Error {
    Error::Invalid(format!("the old servers own the configurations: send {changes} to them until the bridge has ended"))
}

/// Applications look for this text.
fn changed() -> Error {
    Error::Conflict("Cas publish fail, server md5 may have changed.".to_owned())
}

fn failed(failure: Failure) -> Error {
    match failure {
        Failure::Refused(cause) if cause.kind == RefusalKind::Changed => changed(),
        Failure::Refused(cause) => {
            Error::Invalid(format!("the old servers own the configurations, and refuse: {cause}"))
        }
        Failure::Broken(cause) => {
            Error::Unavailable(format!("the old servers own the configurations, and fail: {cause}"))
        }
    }
}
