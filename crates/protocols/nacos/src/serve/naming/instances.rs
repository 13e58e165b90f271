//! Operations on instances that belong to no connection, and an operator's overrides.

use registry::{
    Address, Beat, CheckKind, Clients, Deregister, Instance, Listed, Metadata, Refusal, Register, Revive, ServiceName,
    SetHealth, SetOverride, Timeouts,
};

use super::names::{self, Intervals, grouped_name};
use super::{BARRIER_TIMEOUT, authorize, describe, newest_view, refused, submit};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::{Caller, Shared};

/// An operator's change of an instance. `None` leaves a value as it is.
#[derive(Clone, Debug, Default)]
pub(crate) struct InstanceUpdate {
    pub(crate) enabled: Option<bool>,
    pub(crate) weight: Option<f64>,
    /// Replaces the operator's earlier metadata. The other keys of the registration stay.
    pub(crate) metadata: Option<Metadata>,
}

/// Registers a persistent instance, or an ephemeral one that lives by beats.
pub(crate) async fn register(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    mut instance: Instance,
    is_ephemeral: bool,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    names::check_instance(&mut instance, shared.settings.naming.metadata_bytes)?;
    let Intervals { unhealthy_milliseconds, removal_milliseconds, beat_milliseconds } =
        Intervals::of(&instance.metadata);
    let timeouts = is_ephemeral.then_some(Timeouts { unhealthy_milliseconds, removal_milliseconds, beat_milliseconds });
    let register = Register { service: service.clone(), instance, timeouts, client: describe(caller) };
    submit(shared, caller, service, register).await.map(drop)
}

/// Removes an instance of [`register`]. An absent instance is no error.
pub(crate) async fn deregister(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: Address,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    // A bridge would copy a persistent instance again from the old servers. If those fail, it still ends here, and the client gets the error.
    let is_persistent = registry::service(&caller.member.view(), service).is_some_and(|row| row.persistent);
    let forwarded = if is_persistent {
        Box::pin(crate::bridge::forward_deregistration(shared, service, &address)).await
    } else {
        Ok(())
    };
    let deregister = Deregister { service: service.clone(), address, client: describe(caller) };
    submit(shared, caller, service, deregister).await.and(forwarded)
}

/// Takes a beat, and returns the milliseconds until the next one. A beat that is on time writes no log entry.
///
/// An unknown instance is registered if the beat describes it in `instance`. Otherwise the result is `None`.
pub(crate) async fn beat(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: &Address,
    instance: Option<Instance>,
) -> Result<Option<u64>, Error> {
    authorize(shared, caller, Action::Write, service)?;
    require_leader(caller).await?;

    let mut beat = registry::beat(&caller.member.view(), service, address);
    if matches!(beat, Beat::Unknown) {
        // The instance may have registered at another member a moment ago.
        let view = newest_view(caller).await;
        beat = registry::beat(&view, service, address);
    }

    if let Beat::Touch(lease, interval) = beat {
        caller.member.touch(lease);
        let hold_milliseconds = registry::hold_milliseconds(&caller.member, shared.settings.naming.limits());
        if registry::is_prompt(&caller.member.view(), Clients::Beats, lease, hold_milliseconds) {
            return Ok(Some(interval));
        }
    }

    match beat {
        Beat::Touch(_, interval) | Beat::Revive(interval) => {
            let revive = Revive { service: service.clone(), address: address.clone() };
            match submit(shared, caller, service, revive).await {
                Ok(_) => return Ok(Some(interval)),
                Err(Error::NoInstance(_) | Error::NoService(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Beat::Held => return Ok(Some(Intervals::of(&Metadata::new()).beat_milliseconds)),
        Beat::Unknown => {}
    }

    let Some(instance) = instance else { return Ok(None) };
    let interval = Intervals::of(&instance.metadata).beat_milliseconds;
    register(shared, caller, service, instance, true).await?;
    Ok(Some(interval))
}

/// A member that is cut off cannot pass a beat on, while the others count the time. After a refusal the client tries its next server.
async fn require_leader(caller: &Caller) -> Result<(), Error> {
    if caller.member.status().can_read {
        return Ok(());
    }
    let mut changes = caller.member.status_changes();
    let elected = async { changes.wait_for(|status| status.can_read).await.is_ok() };
    if tokio::time::timeout(BARRIER_TIMEOUT, elected).await == Ok(true) {
        return Ok(());
    }
    Err(Error::Unavailable("this member has no leader: send the beat to another member".to_owned()))
}

/// Overrides values of an instance. The service must exist, and the instance may register later.
pub(crate) async fn update_instance(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: Address,
    update: InstanceUpdate,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let change = checked_update(shared, caller, service, address, update)?;
    submit(shared, caller, service, SetOverride { listed_only: false, ..change }).await.map(drop)
}

/// Overrides values of an instance that exists.
pub(crate) async fn patch_instance(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: Address,
    update: InstanceUpdate,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let change = checked_update(shared, caller, service, address, update)?;
    if submit(shared, caller, service, change).await?.affected.is_empty() {
        return Err(refused(service, Refusal::NoInstance));
    }
    Ok(())
}

/// Adds metadata to instances, or to all of them if `addresses` is empty. Returns the instances that exist.
pub(crate) async fn update_metadata(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    addresses: Vec<Address>,
    metadata: Metadata,
) -> Result<Vec<Address>, Error> {
    authorize(shared, caller, Action::Write, service)?;
    let limit = shared.settings.naming.metadata_bytes;
    names::check_metadata(&metadata, limit)?;

    let addresses = or_all(caller, service, addresses).await;
    let view = caller.member.view();
    let change_limit = caller.member.limits().change_bytes;
    let bytes = addresses.len() * metadata.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
    if bytes > change_limit {
        return Err(Error::TooLarge(format!(
            "the metadata of all instances have {bytes} bytes, the limit is limits.change_bytes = {change_limit}: name fewer instances"
        )).by_limit("limits.change_bytes"));
    }

    // Without this check, repeated additions would grow an instance without a limit.
    for listed in addresses.iter().filter_map(|address| registry::instance(&view, service, address)) {
        let mut merged = listed.instance.metadata;
        merged.extend(metadata.clone());
        names::check_metadata(&merged, limit)?;
    }
    drop(view);

    let change = SetOverride { metadata, ..empty_override(caller, service, addresses) };
    Ok(submit(shared, caller, service, change).await?.affected)
}

/// Removes keys of an operator's metadata, as [`update_metadata`] adds them.
pub(crate) async fn remove_metadata(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    addresses: Vec<Address>,
    keys: Vec<String>,
) -> Result<Vec<Address>, Error> {
    authorize(shared, caller, Action::Write, service)?;
    names::check_size("metadata", keys.iter().map(String::len).sum(), shared.settings.naming.metadata_bytes)?;
    let addresses = or_all(caller, service, addresses).await;
    let change = SetOverride { remove_keys: keys, ..empty_override(caller, service, addresses) };
    Ok(submit(shared, caller, service, change).await?.affected)
}

/// Sets the health of a persistent instance that no member checks.
pub(crate) async fn set_health(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: Address,
    is_healthy: bool,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let view = newest_view(caller).await;
    let cluster = registry::service(&view, service).and_then(|mut row| row.clusters.remove(&address.cluster));
    if shared.settings.naming.has_checks && cluster.is_none_or(|cluster| cluster.check() != CheckKind::None) {
        // The message is that of Nacos.
        return Err(Error::Invalid(format!(
            "health check is still working, service: {}, cluster: {}",
            grouped_name(service),
            address.cluster
        )));
    }
    let cause = "an operator set the health".to_owned();
    let evidence = describe(caller);
    let change = SetHealth { service: service.clone(), address, healthy: is_healthy, cause, evidence };
    submit(shared, caller, service, change).await.map(drop)
}

/// All instances of a service, the disabled ones too.
pub(crate) fn instances(shared: &Shared, caller: &Caller, service: &ServiceName) -> Result<Vec<Listed>, Error> {
    authorize(shared, caller, Action::Read, service)?;
    Ok(registry::instances(&caller.member.view(), service))
}

/// One instance, enabled or not.
pub(crate) fn instance(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: &Address,
) -> Result<Option<Listed>, Error> {
    authorize(shared, caller, Action::Read, service)?;
    Ok(registry::instance(&caller.member.view(), service, address))
}

async fn or_all(caller: &Caller, service: &ServiceName, addresses: Vec<Address>) -> Vec<Address> {
    if !addresses.is_empty() {
        return addresses;
    }
    let view = newest_view(caller).await;
    registry::instances(&view, service).into_iter().map(|listed| listed.instance.address).collect()
}

fn empty_override(caller: &Caller, service: &ServiceName, addresses: Vec<Address>) -> SetOverride {
    let service = service.clone();
    let client = describe(caller);
    SetOverride { service, addresses, listed_only: true, client, ..SetOverride::default() }
}

fn checked_update(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    address: Address,
    update: InstanceUpdate,
) -> Result<SetOverride, Error> {
    let clear_metadata = update.metadata.is_some();
    let metadata = update.metadata.unwrap_or_default();
    names::check_metadata(&metadata, shared.settings.naming.metadata_bytes)?;
    Ok(SetOverride {
        enabled: update.enabled,
        weight: update.weight.map(names::weight).transpose()?,
        clear_metadata,
        metadata,
        ..empty_override(caller, service, vec![address])
    })
}
