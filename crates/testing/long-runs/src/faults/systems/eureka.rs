//! Eureka in the lab: 20 instances with the default lease, consumers of the full list, and one new instance after the other.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use conclave_e2e::eureka::{registration, server as eureka_server};
use conclave_e2e::java::QUICK_START;
use serde_json::Value;

use super::fleet::{Fleet, Http, PACE, Provider, Registry, WITHDRAWN, members_from};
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
    let service = lab.meter.service("eureka new instances");
    spawn(move || {
        let mut http = Http::new(&MEMBERS, PORT);
        for number in 1.. {
            let began = Instant::now();
            service.note(is_new_instance_seen(&mut http, number));
            sleep(PACE.saturating_sub(began.elapsed()));
        }
    });
    Box::new(Fleet::start(lab, &REGISTRY))
}

/// Registers an instance, looks it up, and cancels it. Only the look-up counts, which Eureka does not cache.
fn is_new_instance_seen(http: &mut Http, number: u64) -> bool {
    // IDs come round again, so failed cancellations leave little behind. The mark tells their instances apart.
    let id = format!("s{}", number % 8);
    let mark = format!("start-{number}-");
    let path = format!("/eureka/apps/STARTER/{id}");
    let mut body = registration("starter", &id, 1);
    body["instance"]["metadata"]["padding"] = format!("{mark:x<2000}").into();
    body["instance"]["lastDirtyTimestamp"] = number.to_string().into();
    let _ = http.call("POST", "/eureka/apps/STARTER", &body.to_string());
    let is_seen = http.found("GET", &path, "").is_ok_and(|instance| instance.contains(&mark));
    let mut http = http.clone();
    spawn(move || http.call("DELETE", &path, ""));
    is_seen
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
