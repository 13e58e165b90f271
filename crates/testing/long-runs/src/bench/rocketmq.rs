//! Compares members with a real name server and a real controller of RocketMQ: routes by the wall clock and by CPU time, memory, and
//! the time to a new master. Real brokers, default settings. Prints medians as Markdown.

use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::rocketmq::{BrokerSet, ask, controller, frame, name_server};
use conclave_e2e::statistics::{median, with_commas};
use conclave_e2e::{free_addresses, process};
use rustix::process::Signal;
use serde_json::{Value, json};
use test_kit::Wait;

use super::rounds::{medians, per_second, side_by_side};
use crate::command_line::say;

/// Topics of the route requests.
const TOPICS: usize = 1000;
/// Clients that ask for routes, one request at a time.
const CLIENTS: usize = 32;
/// The time of load in which Java compiles the name server.
const WARM_UP: Duration = Duration::from_secs(15);
/// The rounds of each side, and the length of one.
const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(2);
/// How often a master fails in each way.
const TIMES: usize = 3;

pub(crate) fn main() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let [names, control] = free_addresses();
    let real_names = name_server(&folder.path().join("names"), &names)?;
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let leader = ensemble.leader_known_by("m1")?;
    let follower = ensemble.members().iter().find(|member| member.name != leader).context("three members")?;

    say("| | Conclave | RocketMQ |\n|---|---|---|")?;
    compare_routes([(follower.rocketmq.as_str(), follower.pid), (names.as_str(), real_names.number())])?;

    let members = ensemble.rocketmq();
    let ours = failovers(&folder.path().join("ours"), &members, &members, &follower.rocketmq)?;
    let _real_control = controller(&folder.path().join("control"), &control)?;
    let theirs = failovers(&folder.path().join("theirs"), &names, &control, &control)?;
    for (way, (ours, theirs)) in ["killed", "stopped"].into_iter().zip(ours.into_iter().zip(theirs)) {
        say(&format!("| time to a new master after the old one is {way} | {ours:.2} s | {theirs:.2} s |"))?;
    }
    ensemble.stop()
}

/// Asks a member for routes, and measures nothing. See [`crate::train`].
pub(crate) fn train(ensemble: &Ensemble, round: Duration) -> anyhow::Result<()> {
    let member = ensemble.member("m1");
    let (mut broker, unregister) = register(&member.rocketmq)?;
    routes(&member.rocketmq, member.pid, round)?;
    ask(&mut broker, &unregister).map(drop)
}

/// The median seconds to a new master after the old one is killed, and after it is stopped.
fn failovers(folder: &Path, name_servers: &str, controllers: &str, asked: &str) -> anyhow::Result<Vec<f64>> {
    let mut set = BrokerSet::start(folder, name_servers, controllers)?;
    let mut medians = Vec::new();
    for signal in [Signal::KILL, Signal::STOP] {
        let mut seconds = Vec::new();
        for _ in 0..TIMES {
            let (former, took) = set.lose_master(asked, signal)?;
            set.restart(asked, &former)?;
            seconds.push(took.as_secs_f64());
        }
        medians.push(median(seconds));
    }
    Ok(medians)
}

/// Loads two servers in turns, and prints the rows of routes and memory. Each server is an address and a process.
fn compare_routes(servers: [(&str, u32); 2]) -> anyhow::Result<()> {
    let mut brokers = Vec::new();
    for (address, process) in servers {
        brokers.push(register(address)?);
        routes(address, process, WARM_UP)?;
    }
    let figures = medians(ROUNDS, |side| routes(servers[side].0, servers[side].1, ROUND))?;
    for (place, unit) in ["second", "CPU second"].into_iter().enumerate() {
        let [ours, theirs] = figures.map(|side| with_commas(side[place]));
        say(&format!("| route requests per {unit} | {ours} | {theirs} |"))?;
    }
    let [ours, theirs] = servers.map(|(_, number)| process::resident_bytes(number));
    say(&format!("| memory after that | {} MiB | {} MiB |", ours? >> 20, theirs? >> 20))?;
    brokers.into_iter().try_for_each(|(mut broker, unregister)| ask(&mut broker, &unregister).map(drop))
}

/// Registers a broker with all topics. Returns its connection, and the request that unregisters it.
fn register(address: &str) -> anyhow::Result<(TcpStream, Vec<u8>)> {
    let mut broker = connected(address)?;
    let [own, replication] = free_addresses();
    let topic = |number| {
        let name = format!("topic-{number}");
        let queues = json!({"topicName": name, "perm": 6, "readQueueNums": 4, "writeQueueNums": 4});
        (name, queues)
    };
    let topics: Value = (0..TOPICS).map(topic).collect();
    let body = json!({"topicConfigSerializeWrapper": {"dataVersion": {"counter": 1, "stateVersion": 1, "timestamp": 1}, "topicConfigTable": topics}});
    let fields = json!({
        "brokerName": "bench", "clusterName": "bench", "brokerAddr": own, "haServerAddr": replication, "brokerId": "0",
        "enableActingMaster": "false",
    });
    ask(&mut broker, &frame(103, &fields, &body.to_string()))?;
    let leave = json!({"brokerName": "bench", "clusterName": "bench", "brokerAddr": own, "brokerId": "0"});
    Ok((broker, frame(104, &leave, "")))
}

/// Asks for routes for this long. Returns the requests per second, and per second of the server's CPU time.
fn routes(address: &str, process: u32, lasts: Duration) -> anyhow::Result<[f64; 2]> {
    let streams = (0..CLIENTS).map(|_| connected(address)).collect::<anyhow::Result<Vec<_>>>()?;
    per_second(&[process], |begin| {
        let ask = |(client, stream)| ask_for_routes(stream, client, begin + lasts);
        Ok(side_by_side(streams.into_iter().enumerate(), ask)?.into_iter().sum())
    })
}

/// Sends one request after the other, and returns their number.
fn ask_for_routes(mut stream: TcpStream, client: usize, until: Instant) -> anyhow::Result<usize> {
    let mut count = 0;
    while Instant::now() < until {
        let topic = format!("topic-{}", (client + 7 * count) % TOPICS);
        let route = ask(&mut stream, &frame(105, &json!({"topic": topic}), ""))?;
        ensure!(!route.is_empty(), "no route for {topic}");
        count += 1;
    }
    Ok(count)
}

/// A connection to a server that may still start.
fn connected(address: &str) -> anyhow::Result<TcpStream> {
    let stream = Wait::new(address).until(|| TcpStream::connect(address))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
