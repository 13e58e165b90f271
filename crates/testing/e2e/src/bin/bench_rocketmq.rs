//! Compares members with a real name server and a real controller of RocketMQ: routes per second of processor time, memory, and the
//! time to a new master. Real brokers, default settings.

use std::io::Write as _;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::rocketmq::{BrokerSet, ask, controller, frame, name_server};
use conclave_e2e::{free_addresses, process};
use rustix::process::Signal;
use serde_json::{Value, json};

/// Topics of the route requests.
const TOPICS: usize = 1000;
/// Clients that ask for routes, one request at a time.
const CLIENTS: usize = 32;
/// How long they ask.
const SPAN: Duration = Duration::from_secs(10);
/// How often a master goes in each way.
const TIMES: usize = 5;

fn main() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let [names, control] = free_addresses();
    let real_names = name_server(&folder.path().join("names"), &names)?;
    let _real_control = controller(&folder.path().join("control"), &control)?;
    let ensemble = Ensemble::start_as_shipped(3, &["rocketmq.probe_after=3s"])?;
    let leader = ensemble.leader_known_by("m1")?;
    let follower = ensemble.members().iter().find(|member| member.name != leader).context("three members")?;

    let mut out = std::io::stdout();
    writeln!(out, "{:<28} {:>12} {:>22} {:>10}", "routes", "requests/s", "per second of CPU time", "MB")?;
    for (title, address, process) in
        [("name server of RocketMQ", &names, real_names.number()), ("Conclave", &follower.rocketmq, follower.pid)]
    {
        let (rate, efficiency) = routes(address, process)?;
        let memory = process::resident_bytes(process)? as f64 / 1e6;
        writeln!(out, "{title:<28} {rate:>12.0} {efficiency:>22.0} {memory:>10.0}")?;
        out.flush()?;
    }
    drop(real_names);

    writeln!(out, "\n{:<28} {:<18} {:>10} {:>10}", "time to a new master", "the master is", "median s", "worst s")?;
    let _names = name_server(&folder.path().join("names"), &names)?;
    let members = ensemble.rocketmq();
    for (title, names, control, asked) in
        [("controller of RocketMQ", &names, &control, &control), ("Conclave", &members, &members, &follower.rocketmq)]
    {
        let mut set = BrokerSet::start(&folder.path().join(title.replace(' ', "-")), names, control)?;
        for (way, signal) in [("killed", Signal::KILL), ("stopped", Signal::STOP)] {
            let mut times = Vec::new();
            for _ in 0..TIMES {
                let (former, took) = set.lose_master(asked, signal)?;
                set.restart(asked, &former)?;
                times.push(took);
            }
            times.sort();
            let [median, worst] = [times[TIMES / 2], times[TIMES - 1]].map(|time| time.as_secs_f64());
            writeln!(out, "{title:<28} {way:<18} {median:>10.2} {worst:>10.2}")?;
            out.flush()?;
        }
    }
    ensemble.stop()
}

/// Registers topics and asks for their routes. Requests per second, and per second of processor time.
fn routes(address: &str, process: u32) -> anyhow::Result<(f64, f64)> {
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
    let (asked, ends) = (AtomicU64::new(0), AtomicBool::new(false));
    let (begin, before) = (Instant::now(), process::processor_time(process)?);
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|client| {
                scope.spawn({
                    let (asked, ends) = (&asked, &ends);
                    move || -> anyhow::Result<()> {
                        let mut stream = connected(address)?;
                        for number in (client..).step_by(7) {
                            if ends.load(Ordering::Relaxed) {
                                break;
                            }
                            let topic = format!("topic-{}", number % TOPICS);
                            let route = ask(&mut stream, &frame(105, &json!({"topic": topic}), ""))?;
                            anyhow::ensure!(!route.is_empty(), "no route for {topic}");
                            asked.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(())
                    }
                })
            })
            .collect();
        std::thread::sleep(SPAN);
        ends.store(true, Ordering::Relaxed);
        clients.into_iter().try_for_each(|client| client.join().expect("a client does not panic"))
    })?;
    let (took, used) = (begin.elapsed(), process::processor_time(process)? - before);
    let asked = asked.load(Ordering::Relaxed) as f64;
    let leave = json!({"brokerName": "bench", "clusterName": "bench", "brokerAddr": own, "brokerId": "0"});
    ask(&mut broker, &frame(104, &leave, ""))?;
    Ok((asked / took.as_secs_f64(), asked / used.as_secs_f64()))
}

/// A connection to a server that may still start.
fn connected(address: &str) -> anyhow::Result<TcpStream> {
    let deadline = Instant::now() + conclave_e2e::WAIT_TIMEOUT;
    loop {
        match TcpStream::connect(address) {
            Ok(stream) => {
                stream.set_nodelay(true)?;
                return Ok(stream);
            }
            Err(error) if Instant::now() > deadline => return Err(error).context(address.to_owned()),
            Err(_) => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}
