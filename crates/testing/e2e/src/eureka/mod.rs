//! Helpers for tests and measurements of Eureka: a lean HTTP client, registrations, and the real server.

pub mod http;
pub mod server;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

/// The path of one of our programs with an official client or server.
#[must_use]
pub fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/eureka").join(name)
}

/// The body of a registration with the fields that Spring sends. The instance is UP at 127.0.0.1, with the default lease.
#[must_use]
pub fn registration(application: &str, id: &str, port: u16) -> Value {
    let name = application.to_lowercase();
    let url = format!("http://127.0.0.1:{port}");
    json!({"instance": {
        "instanceId": id,
        "app": application.to_uppercase(),
        "hostName": "127.0.0.1",
        "ipAddr": "127.0.0.1",
        "status": "UP",
        "overriddenStatus": "UNKNOWN",
        "port": {"$": port, "@enabled": "true"},
        "securePort": {"$": 443, "@enabled": "false"},
        "countryId": 1,
        "dataCenterInfo": {"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"},
        "leaseInfo": {"renewalIntervalInSecs": 30, "durationInSecs": 90},
        "metadata": {"management.port": port.to_string()},
        "homePageUrl": format!("{url}/"),
        "statusPageUrl": format!("{url}/actuator/info"),
        "healthCheckUrl": format!("{url}/actuator/health"),
        "vipAddress": name,
        "secureVipAddress": name,
        "isCoordinatingDiscoveryServer": "false",
    }})
}
