//! Conversion between the instances of requests and answers, and the values of the registry.
//!
//! The registry decides how the instances of one protocol look in another one, because its leader needs that for IDs and overrides.

use registry::eureka::{self, Entry, Register, Registration, Scope, Status};

use crate::wire::{DataCenter, DataCenterName, Instance, Lease};

/// The request that registers `instance`. The leader sets all times except the dirty timestamp. `client` is for `conclave why`.
pub(crate) fn register(scope: Scope, instance: Instance, client: String) -> Register {
    let id = instance.id().to_owned();
    let DataCenter { name, metadata } = instance.data_center.unwrap_or_default();
    // Rows leave out the usual name.
    let name = if name == DataCenterName::MyOwn { String::new() } else { name.name().to_owned() };

    let registration = Registration {
        application: instance.app,
        id,
        is_id_derived: instance.instance_id.is_none_or(|sent| sent.is_empty()),
        host_name: instance.host_name,
        ip: instance.ip_address,
        port: instance.port,
        secure_port: instance.secure_port,
        vip_address: instance.vip_address,
        secure_vip_address: instance.secure_vip_address,
        metadata: instance.metadata,
        renewal_interval_seconds: instance.lease.interval_seconds,
        duration_seconds: instance.lease.duration_seconds,
        data_center: eureka::DataCenter { name, metadata },
        country_id: instance.country_id,
        is_coordinating_discovery_server: instance.coordinating,
        home_page_url: instance.home_page_url,
        status_page_url: instance.status_page_url,
        health_check_url: instance.health_check_url,
        secure_health_check_url: instance.secure_health_check_url,
        app_group_name: instance.app_group_name,
        asg_name: instance.asg_name,
        sid: instance.sid,
    };

    Register {
        scope,
        registration,
        status: instance.status.into(),
        status_override: (instance.overridden_status != Status::Unknown).then(|| instance.overridden_status.into()),
        dirty_milliseconds: instance.dirty_milliseconds,
        client,
        only_replaces: false,
        source: eureka::Source::Client.into(),
    }
}

/// The instance that clients get for `entry`. It copies no text.
pub(crate) fn instance(entry: Entry) -> Instance {
    let Entry { registration, standing, .. } = entry;
    let time = |milliseconds: u64| i64::try_from(milliseconds).unwrap_or(i64::MAX);
    let data_center = DataCenter {
        name: DataCenterName::parse(&registration.data_center.name).unwrap_or_default(),
        metadata: registration.data_center.metadata,
    };
    let lease = Lease {
        interval_seconds: registration.renewal_interval_seconds,
        duration_seconds: registration.duration_seconds,
        registered_milliseconds: time(standing.registered_milliseconds),
        // A renewal is no write, so no row has its time.
        renewed_milliseconds: time(standing.updated_milliseconds),
        evicted_milliseconds: time(standing.removed_milliseconds),
        up_milliseconds: time(standing.up_milliseconds),
    };

    Instance {
        instance_id: (!registration.is_id_derived).then_some(registration.id),
        host_name: registration.host_name,
        app: registration.application,
        ip_address: registration.ip,
        status: standing.status(),
        overridden_status: standing.overridden().unwrap_or(Status::Unknown),
        port: registration.port,
        secure_port: registration.secure_port,
        country_id: registration.country_id,
        data_center: Some(data_center),
        lease,
        metadata: registration.metadata,
        sid: registration.sid,
        app_group_name: registration.app_group_name,
        home_page_url: registration.home_page_url,
        status_page_url: registration.status_page_url,
        health_check_url: registration.health_check_url,
        secure_health_check_url: registration.secure_health_check_url,
        vip_address: registration.vip_address,
        secure_vip_address: registration.secure_vip_address,
        asg_name: registration.asg_name,
        coordinating: registration.is_coordinating_discovery_server,
        updated_milliseconds: time(standing.updated_milliseconds),
        dirty_milliseconds: Some(standing.dirty_milliseconds),
        change: standing.change(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop_assert_eq, proptest};
    use registry::eureka::{Change, Standing};

    use super::*;
    use crate::wire::tests::{any_instance, seeded};

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn a_client_gets_back_what_it_sent_with_the_times_of_the_leader(sent in any_instance()) {
            let request = register(Scope::default(), sent.clone(), String::new());
            prop_assert_eq!(&request.registration.id, sent.id());
            prop_assert_eq!(request.status_override.is_none(), sent.overridden_status == Status::Unknown);
            let standing = Standing {
                status: request.status,
                status_override: request.status_override,
                change: Change::Deleted.into(),
                dirty_milliseconds: request.dirty_milliseconds.unwrap_or(5),
                registered_milliseconds: 1,
                up_milliseconds: 2,
                updated_milliseconds: 3,
                removed_milliseconds: 4,
                ..Standing::default()
            };
            let lease = Lease {
                registered_milliseconds: 1,
                up_milliseconds: 2,
                renewed_milliseconds: 3,
                evicted_milliseconds: 4,
                ..sent.lease
            };
            let expected = Instance {
                instance_id: sent.instance_id.clone().filter(|id| !id.is_empty()),
                lease,
                updated_milliseconds: 3,
                dirty_milliseconds: sent.dirty_milliseconds.or(Some(5)),
                change: Change::Deleted,
                ..sent
            };
            prop_assert_eq!(instance(Entry { registration: request.registration, standing, is_foreign: false }), expected);
        }
    }
}
