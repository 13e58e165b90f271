//! Eureka on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod browser;
mod guards;
mod instances;
mod lists;
mod member;
mod operations;
mod peers;

use serde_json::{Value, json};
use test_kit::{HttpAnswer as Answer, eventually, within};

use crate::member::Member;

/// An instance that is up, with a lease that outlives the test.
fn instance(app: &str, id: &str) -> Value {
    json!({
        "instanceId": id,
        "hostName": "h1",
        "app": app,
        "ipAddr": "127.0.0.11",
        "status": "UP",
        "port": {"$": 8080, "@enabled": "true"},
        "securePort": {"$": 443, "@enabled": "false"},
        "dataCenterInfo": {"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"},
        "leaseInfo": {"renewalIntervalInSecs": 30, "durationInSecs": 3600},
        "vipAddress": app.to_lowercase(),
        "secureVipAddress": app.to_lowercase(),
    })
}
