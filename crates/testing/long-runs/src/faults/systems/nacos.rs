//! Nacos in the lab: publications of configurations, and instances that live by beats or by a gRPC connection. It has no original.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use conclave_e2e::nacos::grpc::Connection;
use serde_json::{Value, json};

use super::fleet::{Fleet, Http, PACE, Provider, Registry, TIMEOUT, WITHDRAWN, authorization, members_from};
use super::store::within;
use crate::faults::lab::Lab;
use crate::faults::meter::locked;
use crate::faults::network::{CLIENTS, Cut, Host, MEMBERS};
use crate::faults::scenario::Scenario;
use crate::faults::system::{Engines, Losses, System, Workload};

const PORT: u16 = 8848;
const INSTANCE: &str = "/nacos/v1/ns/instance";
const AT_PORT: &str = "serviceName=stock&ip=127.0.0.1&port=";
const CONFIGURATION: &str = "/nacos/v1/cs/configs?group=lab&dataId=";
/// The code in the answer to the beat of an unknown instance.
const NOT_FOUND: u64 = 20404;
/// The connections that a client keeps while its registrations fail.
const CONNECTIONS_MAX: usize = 16;

pub(super) const SYSTEM: System = System {
    name: "nacos",
    port: PORT,
    // The history is full early in a soak.
    settings: "nacos.history_bytes = \"1MiB\"",
    original: None,
    workload: |lab, _| Ok(workload(lab)),
    engines: Engines::None,
    hold: Duration::from_secs(30),
    scenarios: &[Scenario::new("clients-cut", |lab, _| lab.cut(&[CLIENTS], &MEMBERS, Cut::Whole)).hold(50)],
};

const REGISTRY: Registry = Registry {
    name: "nacos",
    port: PORT,
    providers: 12,
    interval: Duration::from_secs(5),
    provider: |port| if port % 2 == 0 { by_connection(port) } else { by_beats(port) },
    offered,
    withdraw: |http| http.found("PUT", &format!("{INSTANCE}?{AT_PORT}{WITHDRAWN}&enabled=false"), "").map(drop),
};

fn by_beats(port: u16) -> Provider {
    let mut http = Http::new(&members_from(port.into()), PORT);
    Box::new(move |forgotten| {
        let answer: Value =
            serde_json::from_str(&http.found("PUT", &format!("{INSTANCE}/beat?{AT_PORT}{port}"), "")?)?;
        if answer["code"] == NOT_FOUND {
            forgotten();
            http.found("POST", INSTANCE, &format!("{AT_PORT}{port}"))?;
        }
        Ok(())
    })
}

/// It moves after a failed health check or a reset. It closes no connection before it has registered again, so it causes no gap itself.
fn by_connection(port: u16) -> Provider {
    let mut members = members_from(port.into());
    let mut connections = VecDeque::<Connection>::new();
    let mut is_registered = false;
    Box::new(move |_| {
        is_registered = is_registered && may_stay(&mut connections[0]);
        if !is_registered {
            members.rotate_left(1);
            let mut connection = within(TIMEOUT, Connection::ready(&members[0].address(PORT), "naming"))??;
            connection.token = authorization(PORT).map(|header| header.replace("Bearer ", ""));
            connections.push_front(connection);
            connections.truncate(CONNECTIONS_MAX);
            within(TIMEOUT, connections[0].register("stock", port.into()))??;
            connections.truncate(1);
            is_registered = true;
        }
        Ok(())
    })
}

fn may_stay(connection: &mut Connection) -> bool {
    let check = async {
        connection.push("ConnectResetRequest", Duration::ZERO).await.is_err()
            && connection.call("HealthCheckRequest", &json!({})).await.is_ok()
    };
    within(TIMEOUT, check).unwrap_or(false)
}

fn offered(http: &mut Http) -> anyhow::Result<BTreeSet<u16>> {
    let list: Value = serde_json::from_str(&http.found("GET", &format!("{INSTANCE}/list?serviceName=stock"), "")?)?;
    let healthy = list["hosts"].as_array().into_iter().flatten().filter(|host| host["healthy"] == true);
    Ok(healthy.filter_map(|host| host["port"].as_u64()?.try_into().ok()).collect())
}

struct Clients {
    fleet: Fleet,
    /// The finished publications, and whether each was acknowledged.
    writes: Arc<Mutex<BTreeMap<String, bool>>>,
    /// The writers wait during an audit. On a slow machine, each audit would otherwise leave more for the next.
    auditing: Arc<Mutex<()>>,
    losses: Losses,
}

fn content_of(name: &str) -> String {
    name.repeat(200)
}

fn workload(lab: &Lab) -> Box<dyn Workload> {
    let writes = Arc::<Mutex<BTreeMap<String, bool>>>::default();
    let auditing = Arc::<Mutex<()>>::default();
    for (index, host) in MEMBERS.into_iter().enumerate() {
        let writes = Arc::clone(&writes);
        let service = lab.meter.service(&format!("nacos writer of {host}"));
        let auditing = Arc::clone(&auditing);
        spawn(move || {
            let mut http = Http::new(&members_from(index), PORT);
            for name in (0..u64::MAX).map(|number| format!("{host}-{number:07}")) {
                let answer =
                    http.found("POST", &format!("{CONFIGURATION}{name}"), &format!("content={}", content_of(&name)));
                let is_acknowledged = answer.is_ok_and(|answer| answer == "true");
                locked(&writes).insert(name, is_acknowledged);
                service.note(is_acknowledged);
                sleep(PACE);
                drop(locked(&auditing));
            }
        });
    }
    Box::new(Clients { fleet: Fleet::start(lab, &REGISTRY), writes, auditing, losses: Losses::default() })
}

impl Workload for Clients {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        self.fleet.settled()
    }

    fn audit(&mut self) -> anyhow::Result<Losses> {
        let _auditing = locked(&self.auditing);
        let mut http = Http::new(&MEMBERS, PORT);
        let writes = locked(&self.writes).clone();
        for (name, is_acknowledged) in writes {
            let path = format!("{CONFIGURATION}{name}");
            let mut content = http.call("GET", &path, "")?;
            if is_acknowledged && content.is_none() {
                // A query can be old. A member that has acknowledged a publication has all earlier ones.
                http.found("POST", &format!("{CONFIGURATION}audit"), &format!("content={name}"))?;
                content = http.call("GET", &path, "")?;
            }
            locked(&self.writes).insert(name.clone(), false);
            self.losses.checked += u64::from(is_acknowledged);
            self.losses.lost_writes += u64::from(is_acknowledged && content != Some(content_of(&name)));
            http.call("DELETE", &path, "")?;
            locked(&self.writes).remove(&name);
        }
        Ok([self.fleet.audit()?, std::mem::take(&mut self.losses)].into_iter().sum())
    }
}
