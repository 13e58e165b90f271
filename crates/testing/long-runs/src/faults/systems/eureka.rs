//! Eureka in the lab: 20 instances with the default lease, consumers of the full list, and a client that registers again and again.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::{sleep, spawn};
use std::time::Duration;

use conclave_e2e::eureka::registration;
use conclave_e2e::java::QUICK_START;
use serde_json::Value;

use super::fleet::{Fleet, Http, PACE, Provider, Registry, WITHDRAWN, members_from};
use crate::eureka_server;
use crate::faults::lab::Lab;
use crate::faults::network::{CLIENTS, Cut, Host, MEMBERS};
use crate::faults::scenario::Scenario;
use crate::faults::system::{Coordinators, Engines, System, Workload};

const PORT: u16 = 8761;
const ORDERS: &str = "/eureka/apps/ORDERS";

pub(super) const SYSTEM: System = System {
    name: "eureka",
    port: PORT,
    settings: "",
    original: Some(Coordinators { start, leader }),
    workload: |lab, _| Ok(workload(lab)),
    engines: Engines::None,
    // Each provider renews once in this time. The scenarios below outlast a lease.
    hold: Duration::from_secs(30),
    scenarios: &[
        Scenario::new("clients-cut", |lab, _| lab.cut(&[CLIENTS], &MEMBERS, Cut::Whole)).hold(100).guard(),
        Scenario::new("follower-cut", |lab, at| lab.cut(&at.members[1..2], &MEMBERS, Cut::Whole)).hold(100),
    ],
};

const REGISTRY: Registry = Registry {
    name: "eureka",
    port: PORT,
    providers: 20,
    interval: Duration::from_secs(30),
    provider,
    offered,
    withdraw: |http| http.found("PUT", &format!("{ORDERS}/i{WITHDRAWN}/status?value=OUT_OF_SERVICE"), "").map(drop),
};

/// Three peers that register with each other. Self-preservation and all caches have their defaults.
fn start(lab: &mut Lab) -> anyhow::Result<()> {
    let class_path = eureka_server::compile(&lab.file(MEMBERS[0], "classes"))?;
    let urls = MEMBERS.map(|host| format!("http://{}/eureka/", host.address(PORT))).join(",");
    for host in MEMBERS {
        let mut java = Command::new("java");
        java.args(QUICK_START).arg(format!("-Djava.io.tmpdir={}", lab.disk(host).display()));
        java.args(["-Xmx192m", "-XX:-UsePerfData", "-cp", &class_path, "trial.Server", "--logging.level.root=WARN"]);
        java.args(
            ["hostname", "ip-address", "instance-id"].map(|key| format!("--eureka.instance.{key}={}", host.ip())),
        );
        java.args([&format!("--server.port={PORT}"), "--spring.cloud.inetutils.ignored-interfaces=.*"]);
        lab.install(host, java.arg(format!("--eureka.client.service-url.defaultZone={urls}")))?;
    }
    Ok(())
}

fn leader(_: &Lab) -> anyhow::Result<Host> {
    for host in MEMBERS {
        offered(&mut Http::new(&[host], PORT))?;
    }
    Ok(MEMBERS[0])
}

fn workload(lab: &Lab) -> Box<dyn Workload> {
    let service = lab.meter.service("eureka registrations");
    spawn(move || {
        let (mut http, mut body) = (Http::new(&MEMBERS, PORT), registration("starter", "starter", 1));
        body["instance"]["metadata"]["padding"] = "x".repeat(2000).into();
        loop {
            if http.found("POST", "/eureka/apps/STARTER", &body.to_string()).is_ok() {
                service.served();
            }
            sleep(PACE);
        }
    });
    Box::new(Fleet::start(lab, &REGISTRY))
}

fn provider(port: u16) -> Provider {
    let mut http = Http::new(&members_from(port.into()), PORT);
    let mut body = registration("orders", &format!("i{port}"), port);
    body["instance"]["lastDirtyTimestamp"] = "1000".into();
    Box::new(move |forgotten| {
        if http.call("PUT", &format!("{ORDERS}/i{port}?status=UP&lastDirtyTimestamp=1000"), "")?.is_none() {
            forgotten();
            http.found("POST", ORDERS, &body.to_string())?;
        }
        Ok(())
    })
}

fn offered(http: &mut Http) -> anyhow::Result<BTreeSet<u16>> {
    let list: Value = serde_json::from_str(&http.found("GET", "/eureka/apps", "")?)?;
    let applications = list["applications"]["application"].as_array().into_iter().flatten();
    let instances = applications.filter_map(|application| application["instance"].as_array()).flatten();
    let up = instances.filter(|instance| instance["app"] == "ORDERS" && instance["status"] == "UP");
    Ok(up.filter_map(|instance| instance["port"]["$"].as_u64()?.try_into().ok()).collect())
}
