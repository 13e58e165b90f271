//! The table of waits: each load runs on one cluster, while quiet clients use that cluster and a second one.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::process::processor_time;

use super::cluster::Cluster;
use super::loads::{self, Load};
use super::quiet::{KeptAlive, Renew, Repeated, SESSION_SECONDS, Write, Writes, keep_alive, keep_writing};
use super::{NAME_COLUMNS, Row, Scale, etcd, kafka, placement, redis, registries, rocketmq, zookeeper};
use crate::command_line::say;

/// A wait passes if it is shorter than this, or than `FACTOR` times the wait on the second cluster.
const SHORT: Duration = Duration::from_millis(250);
const FACTOR: u32 = 3;

/// How long quiet clients go on before and after a load. Followers and background work lag behind its last answer.
const LEAD: Duration = Duration::from_millis(300);
const LAG: Duration = Duration::from_secs(1);

type Connect = fn(&Cluster) -> anyhow::Result<(Write, Renew)>;

pub(super) const PROTOCOLS: [(&str, Connect); 7] = [
    ("etcd", etcd::quiet),
    ("zookeeper", zookeeper::quiet),
    ("kafka", kafka::quiet),
    ("rocketmq", rocketmq::quiet),
    ("nacos", registries::quiet_nacos),
    ("eureka", registries::quiet_eureka),
    ("redis", redis::quiet),
];

pub(super) type Prepare = for<'a> fn(&'a Cluster, Scale) -> anyhow::Result<Load<'a>>;

/// The row whose members may open few files.
const IDLE_CONNECTIONS: &str = "idle-connections";

/// The name of each row, the settings of its members, and its load. A protocol that starts the name has no quiet client.
const LOADS: [(&str, &[&str], Prepare); 10] = [
    ("zookeeper-flood", &[], loads::zookeeper_flood),
    ("etcd-delete", &[], loads::etcd_delete),
    ("kafka-topics", &[], loads::kafka_topics),
    ("kafka-fencing", &[], loads::kafka_fencing),
    ("rocketmq-request", &[], loads::rocketmq_request),
    (IDLE_CONNECTIONS, &[], loads::idle_connections),
    ("zookeeper-quota", &loads::QUOTA, loads::zookeeper_quota),
    ("zookeeper-history", &loads::HISTORY, loads::zookeeper_history),
    ("placement-group", &placement::SETTINGS, placement::large_group),
    ("placement-kafka", &[], loads::kafka_balance),
];

pub(crate) fn head() -> String {
    let titles = ["writes", "longest wait", "second cluster"].map(|title| format!("{title:>16}")).concat();
    format!("{:<NAME_COLUMNS$}{:<14}{titles}  result", "load", "quiet client")
}

pub(crate) fn rows() -> Vec<Row> {
    let row = |(name, settings, prepare)| (name, Box::new(move |scale| run(name, settings, prepare, scale)) as _);
    LOADS.map(row).into()
}

/// The quiet clients of one cluster.
struct Quiet(Vec<(&'static str, Repeated<Writes>, KeptAlive)>);

/// What one of them has seen: its protocol, its writes, and why its lease or session is lost.
type Seen = (&'static str, Writes, Option<String>);

impl Quiet {
    fn start(cluster: &Cluster, row: &str) -> anyhow::Result<Quiet> {
        let start = |&(protocol, connect): &(&'static str, Connect)| {
            let (mut write, renew) = connect(cluster).with_context(|| format!("the quiet client of {protocol}"))?;
            let session = keep_alive(renew);
            // The first write connects, and is not measured.
            write(0).with_context(|| format!("the first write of {protocol}"))?;
            Ok((protocol, write, session))
        };
        let others = PROTOCOLS.iter().filter(|(protocol, _)| !row.starts_with(protocol));
        let clients = others.map(start).collect::<anyhow::Result<Vec<_>>>()?;
        Ok(Quiet(
            clients.into_iter().map(|(protocol, write, session)| (protocol, keep_writing(write), session)).collect(),
        ))
    }

    fn stop(self) -> anyhow::Result<Vec<Seen>> {
        // A broker that leaves causes work, so all writers stop first.
        let stopped = self.0.into_iter().map(|(protocol, writes, session)| Ok((protocol, writes.stop()?, session)));
        let stopped = stopped.collect::<anyhow::Result<Vec<_>>>()?;
        stopped.into_iter().map(|(protocol, writes, session)| Ok((protocol, writes, session.stop()?))).collect()
    }
}

fn run(name: &str, settings: &[&str], prepare: Prepare, scale: Scale) -> anyhow::Result<bool> {
    let session = format!("kafka.session_timeout={SESSION_SECONDS}s");
    let settings = [settings, &[&session]].concat();
    let shared = Cluster::start(3, &settings, name == IDLE_CONNECTIONS)?;
    let second = Cluster::start(3, &settings, false)?;
    let load = prepare(&shared, scale).context("cannot prepare the load")?;
    let term = shared.term()?;
    let beside = Quiet::start(&shared, name)?;
    let apart = Quiet::start(&second, name)?;
    std::thread::sleep(LEAD);

    let start = Instant::now();
    let spent = processor_time(shared.leader.pid)?;
    let achieved = load();
    let took = start.elapsed();
    let spent = processor_time(shared.leader.pid).unwrap_or(spent).saturating_sub(spent);
    std::thread::sleep(LAG);
    let beside = beside.stop()?;
    let apart = apart.stop()?;

    let mut faults = Vec::new();
    match shared.term() {
        Ok(now) if now == term => {}
        Ok(now) => faults.push(format!("the leader is lost: the term went from {term} to {now}")),
        Err(error) => faults.push(format!("{error:#}")),
    }
    match achieved {
        Ok(achieved) => {
            let times = format!("{:.1} s, {:.1} s of the leader's CPU time", took.as_secs_f64(), spent.as_secs_f64());
            say(&format!("{name:<NAME_COLUMNS$}{} ({times})", achieved.text))?;
            for session in achieved.sessions {
                faults.extend(session.stop()?.map(|cause| format!("a living broker has lost its session: {cause}")));
            }
        }
        Err(error) => faults.push(format!("{error:#}")),
    }
    for fault in &faults {
        say(&format!("{name:<NAME_COLUMNS$}FAILED: {fault}"))?;
    }
    let mut has_passed = faults.is_empty();
    for (seen, (_, reference, _)) in beside.iter().zip(&apart) {
        let fault = fault(seen, reference);
        has_passed &= fault.is_none();
        let (protocol, Writes { done, longest, .. }, _) = seen;
        let waits = [longest, &reference.longest].map(|wait| format!("{:>13} ms", wait.as_millis())).concat();
        let result = fault.map_or_else(|| "ok".to_owned(), |fault| format!("FAILED: {fault}"));
        say(&format!("{:<NAME_COLUMNS$}{protocol:<14}{done:>16}{waits}  {result}", ""))?;
    }
    Ok(has_passed)
}

/// Why a quiet client fails its row. `reference` is the same client on the second cluster.
fn fault((_, writes, lost): &Seen, reference: &Writes) -> Option<String> {
    let is_short = writes.longest < SHORT || writes.longest < reference.longest * FACTOR;
    match (lost, &writes.failing, &reference.failing) {
        (Some(cause), ..) => Some(format!("its lease or session is lost: {cause}")),
        (_, Some(cause), _) => Some(format!("it cannot write: {cause}")),
        (.., Some(cause)) => Some(format!("it cannot write on the second cluster: {cause}")),
        _ => (!is_short).then(|| "it waited too long".to_owned()),
    }
}
