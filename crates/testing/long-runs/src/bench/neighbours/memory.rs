//! The table of memory: one client sends each input to a new member with default settings, under a cap of its state and the budget.

use std::any::Any;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::etcd::wire::etcdserverpb::{PutRequest, RangeRequest};
use conclave_e2e::process::{is_there, processor_time};

use super::cluster::{BUDGET_BYTES, Cluster, capped, connect, send_on_each, with_length};
use super::etcd::{Etcd, FILLED, Stalled, message};
use super::loads::{self, HISTORY, WRITTEN_MEBIBYTES};
use super::rocketmq::{self, Broker, unknown_list};
use super::{NAME_COLUMNS, Row, Scale};
use crate::command_line::say;

/// Sends an input, and says what became of it. The connections that it returns stay open until the member is idle.
type Send = fn(&Cluster, Scale) -> anyhow::Result<(String, Box<dyn Any>)>;

/// The rows with other members than the default ones.
const IDLE_CONNECTIONS: &str = "idle-connections";
const UNREAD_WATCH: &str = "etcd-unread-watch";
const HUGE_RESPONSE: &str = "etcd-huge-response";

/// The event of a delete with the previous value holds its key twice. So this many keys of 1 MiB make a response above 4 GiB.
const HUGE_KEYS: usize = 2060;

/// The name of each row, the MiB of history that it leaves, and its input.
const INPUTS: [(&str, usize, Send); 17] = [
    (IDLE_CONNECTIONS, WRITTEN_MEBIBYTES, idle_connections),
    ("etcd-half-sent", 0, etcd_half_sent),
    ("kafka-half-sent", 0, |cluster, scale| half_sent(&cluster.leader.kafka, scale.of(250), 2 << 20)),
    ("rocketmq-half-sent", 0, |cluster, scale| half_sent(&cluster.leader.rocketmq, scale.of(32), 16 << 20)),
    ("etcd-unread-gets", 0, etcd_unread_gets),
    (UNREAD_WATCH, 16, etcd_unread_watch),
    ("etcd-many-watches", 0, etcd_many_watches),
    (HUGE_RESPONSE, 0, etcd_huge_response),
    ("etcd-open-streams", 0, etcd_open_streams),
    ("etcd-gateway-json", 0, etcd_gateway_json),
    ("etcd-gateway-no-token", 0, |cluster, scale| {
        Etcd::connect(cluster)?.with_authentication(|| etcd_gateway_json(cluster, scale))
    }),
    ("rocketmq-json-7mib", 0, |cluster, scale| rocketmq_json(cluster, r#"{"":0}"#, scale.of(1 << 20))),
    ("rocketmq-json-6kb", 0, |cluster, scale| rocketmq_json(cluster, r#"{"a":0}"#, scale.of(500_000))),
    ("rocketmq-json-47kb", 0, |cluster, scale| rocketmq_json(cluster, r#"{"a":0}"#, scale.of(4_000_000))),
    ("rocketmq-topics", 0, rocketmq_topics),
    ("rocketmq-plain-topics", 0, |cluster, scale| rocketmq_plain(cluster, scale.of(90_000), 12)),
    ("rocketmq-long-topics", 0, |cluster, scale| rocketmq_plain(cluster, scale.of(70_000), 112)),
];

pub(crate) fn head() -> String {
    let titles = ["peak", "state", "above state", "cap"].map(|title| format!("{title:>13}")).concat();
    format!("{:<NAME_COLUMNS$}{titles}  result", "input")
}

pub(crate) fn rows() -> Vec<Row> {
    INPUTS.map(|(name, history, send)| (name, Box::new(move |scale| run(name, history, send, scale)) as _)).into()
}

fn run(name: &str, history_mebibytes: usize, send: Send, scale: Scale) -> anyhow::Result<bool> {
    let settings: &[&str] = match name {
        UNREAD_WATCH => &HISTORY,
        // A smaller history is compacted before the watch sees the delete. The page faults of 2 GiB of history can take 7 seconds.
        HUGE_RESPONSE => &["limits.history_bytes=6GiB", "limits.request_timeout=1m"],
        _ => &[],
    };
    // A lone member keeps its log in memory, so the inputs that write much go to the leader of three.
    let members = if history_mebibytes > 0 { 3 } else { 1 };
    let cluster = Cluster::start(members, settings, name == IDLE_CONNECTIONS)?;
    let mut bystander = Etcd::connect(&cluster)?;
    let mut history_bytes = (history_mebibytes as u64) << 20;
    if name == HUGE_RESPONSE {
        let empty = cluster.state_bytes()?;
        // These keys are the state, and only their delete is the input.
        let key = |number| format!("{}{number:04}{}", FILLED.0, "k".repeat(1 << 20));
        (0..scale.of(HUGE_KEYS)).try_for_each(|number| bystander.put(&key(number), 0).map(drop))?;
        wait_until_idle(cluster.leader.pid)?;
        // The delete adds these rows to the history, which counts at least the bytes that the quota counted.
        history_bytes = cluster.state_bytes()?.saturating_sub(empty);
    }
    let (outcome, footprint) = capped(&cluster.leader, history_bytes, || {
        let (text, _connections) = send(&cluster, scale)?;
        wait_until_idle(cluster.leader.pid)?;
        ensure!(name != HUGE_RESPONSE || cluster.state_bytes()? < 1 << 20, "not all keys are deleted");
        bystander.put("bystander", 16).context("another client cannot write")?;
        anyhow::Ok(text)
    })?;
    let outcome = match outcome {
        _ if footprint.above_state() > BUDGET_BYTES => Err(anyhow::anyhow!("the member passed the cap and was killed")),
        _ if !is_there(cluster.leader.pid)? => Err(anyhow::anyhow!("the member has exited")),
        outcome => outcome,
    };
    let sizes = [footprint.peak, footprint.state, footprint.above_state(), BUDGET_BYTES];
    let sizes = sizes.map(|bytes| format!("{:>9} MiB", bytes >> 20)).concat();
    let result = outcome.as_ref().map_or_else(|error| format!("FAILED: {error:#}"), |text| format!("ok: {text}"));
    say(&format!("{name:<NAME_COLUMNS$}{sizes}  {result}"))?;
    Ok(outcome.is_ok())
}

/// Waits until the member has done all that it does for an input: it takes next to no CPU time for a second.
fn wait_until_idle(process: u32) -> anyhow::Result<()> {
    // A snapshot of gigabytes takes minutes.
    for _ in 0..600 {
        let before = processor_time(process)?;
        std::thread::sleep(Duration::from_secs(1));
        if processor_time(process)?.saturating_sub(before) <= Duration::from_millis(50) {
            return Ok(());
        }
    }
    anyhow::bail!("the member is still busy after ten minutes")
}

fn idle_connections(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    Ok((loads::idle_connections(cluster, scale)?()?.text, Box::new(())))
}

/// Frames of this size without their last byte, each on a connection of its own.
fn half_sent(address: &str, count: usize, bytes: usize) -> anyhow::Result<(String, Box<dyn Any>)> {
    let frame = with_length(&vec![0; bytes - 4]);
    let (sockets, sent) = send_on_each(address, count, &frame[..bytes - 1])?;
    Ok((format!("{count} connections sent {} of {} MiB", sent >> 20, (count * bytes) >> 20), Box::new(sockets)))
}

fn etcd_half_sent(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let put = message(&PutRequest { key: "half".into(), value: vec![b'v'; 1500 << 10], ..PutRequest::default() });
    let mut client = Stalled::connect(cluster)?;
    let started = client.call("KV/Put", scale.of(400), &put.slice(..put.len() - 1), false)?;
    Ok((format!("{started} puts of 1500 KiB without their last byte"), Box::new(client)))
}

fn etcd_unread_gets(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    Etcd::connect(cluster)?.put("large", 900 << 10)?;
    let get = message(&RangeRequest { key: "large".into(), ..RangeRequest::default() });
    let mut client = Stalled::connect(cluster)?;
    let started = client.call("KV/Range", scale.of(800), &get, true)?;
    Ok((format!("{started} gets of 900 KiB at once"), Box::new(client)))
}

fn etcd_unread_watch(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let mut watcher = Stalled::connect(cluster)?;
    let mut writer = Etcd::connect(cluster)?;
    let puts = scale.of(800);
    watcher.watch(("watched", ""), 1)?;
    (0..puts).try_for_each(|_| writer.put("watched", 1 << 20).map(drop))?;
    Ok((format!("{puts} puts of 1 MiB to the key of a watch"), Box::new(watcher)))
}

fn etcd_many_watches(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let mut writer = Etcd::connect(cluster)?;
    let keys = scale.of(20_000);
    writer.fill(keys)?;
    let mut watcher = Stalled::connect(cluster)?;
    watcher.watch(FILLED, 400)?;
    ensure!(writer.delete_filled()? == keys, "not all {keys} keys are deleted");
    Ok((format!("400 watches of {keys} deleted keys"), Box::new(watcher)))
}

fn etcd_huge_response(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let mut etcd = Etcd::connect(cluster)?;
    let keys = scale.of(HUGE_KEYS);
    if keys <= 2048 {
        // The member would send this response, and the library takes none of its size.
        return Ok((format!("deleted {} keys; the watch needs the full scale", etcd.delete_filled()?), Box::new(())));
    }
    let reason = etcd.delete_watched()?.context("the watch is not cancelled")?;
    ensure!(reason.contains("response too large"), "the watch is cancelled for another reason: {reason:?}");
    Ok((format!("the watch of {keys} deleted keys of 1 MiB is cancelled"), Box::new(etcd)))
}

fn etcd_open_streams(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let mut client = Stalled::connect(cluster)?;
    let started = client.call("KV/Range", scale.of(50_000), &vec![0].into(), false)?;
    Ok((format!("{started} calls with only their first byte"), Box::new(client)))
}

fn etcd_gateway_json(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let body = unknown_list(r#"{"":0}"#, scale.of(4 << 20) / 7 - 2);
    let head = format!("POST /v3/kv/range HTTP/1.1\r\nHost: conclave\r\nContent-Length: {}\r\n\r\n", body.len());
    let mut socket = connect(&cluster.leader.etcd)?;
    // The member may refuse the request before its end.
    let _ = socket.write_all((head + &body).as_bytes());
    let mut status = String::new();
    let answered = std::io::BufRead::read_line(&mut std::io::BufReader::new(&socket), &mut status);
    let status = answered.map_or_else(|error| error.to_string(), |_| status.trim_end().to_owned());
    Ok((format!("{} KiB under an unknown name: {status}", body.len() >> 10), Box::new(socket)))
}

fn rocketmq_json(cluster: &Cluster, item: &str, count: usize) -> anyhow::Result<(String, Box<dyn Any>)> {
    let broker = Broker::new("large")?;
    Ok((rocketmq::offer(cluster, &broker.inflating(&unknown_list(item, count))?)?, Box::new(broker)))
}

fn rocketmq_topics(cluster: &Cluster, scale: Scale) -> anyhow::Result<(String, Box<dyn Any>)> {
    let broker = Broker::new("large")?;
    let topics = scale.of(100_000);
    let registration = broker.registration(rocketmq::VERSION, topics, &[])?;
    let mut socket = connect(&cluster.leader.rocketmq)?;
    (0..2).try_for_each(|_| rocketmq::succeed(&mut socket, &registration).map(drop))?;
    Ok((format!("registered {topics} topics twice"), Box::new((broker, socket))))
}

fn rocketmq_plain(cluster: &Cluster, topics: usize, name_bytes: usize) -> anyhow::Result<(String, Box<dyn Any>)> {
    let broker = Broker::new("large")?;
    let mut socket = connect(&cluster.leader.rocketmq)?;
    rocketmq::succeed(&mut socket, &broker.plain_registration(topics, name_bytes))?;
    rocketmq::succeed(&mut socket, &broker.wipe())?;
    Ok((format!("registered {topics} topics, and took their permission to write"), Box::new((broker, socket))))
}
