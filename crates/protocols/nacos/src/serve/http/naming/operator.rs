//! Routes for operators of service discovery: its status, its figures, and Nacos's switches. Changes nothing.

use registry::Metadata;
use serde_json::{Value, json};

use super::{clients, scan};
use crate::auth::{self, Action, Resource};
use crate::metrics::Machine;
use crate::serve::http::response::{Refusal, Reply};
use crate::serve::http::{Call, Version};
use crate::serve::naming::Intervals;

/// The status is `UP` also without a quorum: the member answers queries, and HTTP clients ask for it without a token.
pub(super) async fn metrics(call: &Call) -> Reply {
    if call.parameters.flag("onlyStatus")?.unwrap_or(true) {
        return Ok(call.data(&json!({"status": "UP"})));
    }

    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;
    let version = call.version;
    let figures = scan(call, move |shared, _| {
        let view = shared.member.view();
        let machine = Machine::read();
        let counts = registry::counts(&view);
        let addresses = clients::address_ids(&view);
        let ephemeral = addresses.iter().filter(|id| id.ends_with("#true")).count();
        let connections = clients::connection_ids(shared).len();

        let mut figures = json!({
            "status": "UP",
            "serviceCount": counts.services,
            "instanceCount": counts.instances,
            "subscribeCount": shared.naming.subscriber_count(),
            "clientCount": connections + addresses.len(),
            "connectionBasedClientCount": connections,
            "ephemeralIpPortClientCount": ephemeral,
            "persistentIpPortClientCount": addresses.len() - ephemeral,
            // Each member takes the beats of each instance.
            "responsibleClientCount": connections + addresses.len(),
            "cpu": shared.counters.cpu_usage(&machine),
            "load": machine.load,
            "mem": machine.memory_usage,
        });
        if version == Version::V1 {
            figures["responsibleInstanceCount"] = json!(counts.instances);
        }
        Ok(figures)
    })
    .await?;

    Ok(call.data(&figures))
}

/// The switches that tools expect. Those of Nacos's own replication and of UDP pushes have Nacos's defaults and no effect.
pub(super) fn switches(call: &Call) -> Reply {
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;

    let health = |min: u32, max: u32, factor: f64| json!({"min": min, "max": max, "factor": factor});
    let switches = [
        ("name", json!("00-00---000-NACOS_SWITCH_DOMAIN-000---00-00")),
        ("clientBeatInterval", json!(Intervals::of(&Metadata::new()).beat_milliseconds)),
        ("defaultCacheMillis", json!(3000)),
        ("defaultPushCacheMillis", json!(10_000)),
        ("checkTimes", json!(3)),
        ("enableAuthentication", json!(auth::is_enabled(&call.shared))),
        ("distroThreshold", json!(0.7)),
        ("distroServerExpiredMillis", json!(10_000)),
        ("serverStatusSynchronizationPeriodMillis", json!(2000)),
        ("serviceStatusSynchronizationPeriodMillis", json!(5000)),
        ("httpHealthParams", health(500, 5000, 0.85)),
        ("tcpHealthParams", health(1000, 5000, 0.75)),
        ("mysqlHealthParams", health(2000, 3000, 0.65)),
    ];
    let groups: [(&[&str], Value); 7] = [
        (&["defaultInstanceEphemeral", "healthCheckEnabled", "lightBeatEnabled", "pushEnabled"], json!(true)),
        (&["autoChangeHealthCheckEnabled", "disableAddIP", "distroEnabled", "sendBeatOnly"], json!(false)),
        (&["enableStandalone"], json!(true)),
        (
            &["pushCSharpVersion", "pushCVersion", "pushGoVersion", "pushJavaVersion", "pushPythonVersion"],
            json!("0.1.0"),
        ),
        (&["adWeightMap", "limitedUrlMap"], json!({})),
        (&["healthCheckWhiteList", "incrementalList"], json!([])),
        (&["checksum", "masters", "overriddenServerStatus"], Value::Null),
    ];

    let grouped = groups.iter().flat_map(|(names, value)| names.iter().map(move |name| (*name, value.clone())));
    Ok(call.data(&switches.into_iter().chain(grouped).collect::<Value>()))
}

pub(super) fn refuse_switch(call: &Call) -> Reply {
    auth::authorize(&call.shared, &call.caller, Action::Write, Resource::Admin)?;
    Err(Refusal::invalid("switches are read-only: set the keys of the section [nacos] in the configuration file"))
}
