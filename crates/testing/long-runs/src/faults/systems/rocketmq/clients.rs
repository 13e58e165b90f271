//! Checked producers, one for each name server. They use routes as the Java client does with `pollNameServerInterval=1000`.
//!
//! Their topic has the name of the broker set. Each broker has it from its start, with one queue.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::rocketmq::{SET, exchange, frame};
use serde_json::{Value, json};

use super::PORT;
use crate::faults::meter::{Meter, Service, locked};
use crate::faults::network::MEMBERS;
use crate::faults::system::Losses;
use crate::faults::systems::store::Failover;

const SEND_MESSAGE: u32 = 10;
const PULL_MESSAGE: u32 = 11;
const GET_ROUTEINFO_BY_TOPIC: u32 = 105;

const SUCCESS: u64 = 0;
const TOPIC_NOT_EXIST: u64 = 17;
const PULL_NOT_FOUND: u64 = 19;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const SEND_PAUSE: Duration = Duration::from_millis(400);
const ROUTE_PAUSE: Duration = Duration::from_secs(1);
/// A master counts as dropped if it acknowledges this many messages of a producer in a row without a route. A master that starts
/// registers sooner.
const UNROUTED_MAX: u32 = 20;
/// After a failed write, a broker acknowledges higher offsets than its queue has.
const OFFSET_MARGIN: u64 = 256;
/// No broker loses its role and gets it back within this time.
const ROLE_TIME_MIN: Duration = Duration::from_secs(2);

pub(super) fn connect(address: &str) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address.parse()?, REQUEST_TIMEOUT)?;
    stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    Ok(stream)
}

/// The header and the body of the answer.
pub(super) fn request(
    stream: &mut TcpStream,
    code: u32,
    fields: &Value,
    body: &str,
) -> anyhow::Result<(Value, Vec<u8>)> {
    let (header, body) = exchange(stream, &frame(code, fields, body))?;
    Ok((serde_json::from_slice(&header)?, body))
}

fn offset(header: &Value, field: &str) -> anyhow::Result<u64> {
    Ok(header["extFields"][field].as_str().with_context(|| format!("no {field} in {header}"))?.parse()?)
}

/// The answer of a name server.
#[derive(Clone, Default, PartialEq)]
pub(super) enum Route {
    Master(String),
    /// The Java client sends nothing.
    NoMaster,
    /// The Java client keeps its last route.
    #[default]
    Unknown,
}

pub(super) fn routed_master(name_server: &mut TcpStream) -> anyhow::Result<Route> {
    let (header, body) = request(name_server, GET_ROUTEINFO_BY_TOPIC, &json!({"topic": SET}), "")?;
    if header["code"] == TOPIC_NOT_EXIST {
        return Ok(Route::Unknown);
    }
    let route: Value = serde_json::from_slice(&body)?;
    Ok(route["brokerDatas"][0]["brokerAddrs"]["0"]
        .as_str()
        .map_or(Route::NoMaster, |master| Route::Master(master.to_owned())))
}

#[derive(Clone)]
struct Acknowledged {
    label: String,
    broker: String,
    queue_offset: u64,
}

#[derive(Default)]
struct Record {
    /// The last answer to each producer.
    routes: [Route; MEMBERS.len()],
    /// Whether each producer is to return to its own name server.
    returns: [bool; MEMBERS.len()],
    acknowledged: Vec<Acknowledged>,
    /// The last acknowledgement of each broker.
    acknowledged_at: BTreeMap<String, Instant>,
    has_two_masters: bool,
    has_dropped_master: bool,
}

/// The producers. Clones are the same ones.
#[derive(Clone, Default)]
pub(super) struct Producers(Arc<Mutex<Record>>);

impl Producers {
    pub(super) fn start(meter: &Meter) -> Producers {
        let producers = Producers::default();
        for (place, host) in MEMBERS.into_iter().enumerate() {
            let service = meter.service(&format!("rocketmq producer of {host}"));
            let follower = producers.clone();
            let sender = producers.clone();
            spawn(move || follower.follow_routes(place));
            spawn(move || sender.produce(place, &service));
        }
        producers
    }

    /// Gives each name server one producer again.
    pub(super) fn spread(&self) {
        locked(&self.0).returns.fill(true);
    }

    fn follow_routes(&self, place: usize) {
        let mut members = MEMBERS.to_vec();
        members.rotate_left(place);
        loop {
            let mut name_server = Failover::new(members.clone(), |host| connect(&host.address(PORT)));
            while !std::mem::take(&mut locked(&self.0).returns[place]) {
                if let Ok(route) = name_server.call(routed_master) {
                    locked(&self.0).routes[place] = route;
                }
                sleep(ROUTE_PAUSE);
            }
        }
    }

    /// Without a master in the route, it still sends to the last one. That is no service, but shows whether this master lives.
    fn produce(&self, place: usize, service: &Service) {
        let mut broker = String::new();
        let mut connection = None;
        let mut unrouted = 0;
        for number in 0..u64::MAX {
            sleep(SEND_PAUSE);
            let route = locked(&self.0).routes[place].clone();
            if let Route::Master(master) = &route {
                connection.take_if(|_| *master != broker);
                broker = master.clone();
                unrouted = 0;
            }
            let label = format!("message-{place}-{number}");
            let sent = Instant::now();
            let Ok(queue_offset) = send(&broker, &mut connection, &label) else {
                service.failed();
                unrouted = 0;
                continue;
            };
            unrouted += 1;
            let mut record = locked(&self.0);
            record.has_dropped_master |= unrouted > UNROUTED_MAX;
            if route != Route::NoMaster {
                service.served();
                let own = record
                    .acknowledged_at
                    .insert(broker.clone(), Instant::now())
                    .filter(|own| own.elapsed() < ROLE_TIME_MIN);
                record.has_two_masters |=
                    own.is_some_and(|own| record.acknowledged_at.values().any(|at| (own..sent).contains(at)));
                record.acknowledged.push(Acknowledged { label, broker: broker.clone(), queue_offset });
            }
        }
    }

    /// Reads the messages back from the master.
    pub(super) fn audit(&self) -> anyhow::Result<Losses> {
        let acknowledged = locked(&self.0).acknowledged.clone();
        let (newest, first) = acknowledged
            .last()
            .zip(acknowledged.iter().map(|message| message.queue_offset).min())
            .context("no message is acknowledged")?;
        let stored = read_labels(&newest.broker, first.saturating_sub(OFFSET_MARGIN))?;
        ensure!(stored.contains(&newest.label), "{} does not show its newest message yet", newest.broker);
        let mut record = locked(&self.0);
        record.acknowledged.drain(..acknowledged.len());
        Ok(Losses {
            checked: acknowledged.len() as u64,
            lost_writes: acknowledged.iter().filter(|message| !stored.contains(&message.label)).count() as u64,
            double_holders: std::mem::take(&mut record.has_two_masters).into(),
            dropped: std::mem::take(&mut record.has_dropped_master).into(),
        })
    }
}

/// Returns the offset of an acknowledged message.
fn send(broker: &str, connection: &mut Option<TcpStream>, label: &str) -> anyhow::Result<u64> {
    let mut stream = connection.take().map_or_else(|| connect(broker), Ok)?;
    let fields = json!({
        "producerGroup": "lab", "topic": SET, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0", "sysFlag": "0",
        "bornTimestamp": "0", "flag": "0", "properties": "WAIT\u{1}true",
    });
    let (header, _) = request(&mut stream, SEND_MESSAGE, &fields, &format!("{label:^2000}"))?;
    *connection = Some(stream);
    ensure!(header["code"] == SUCCESS, "{broker} refuses a message: {header}");
    offset(&header, "queueOffset")
}

/// The labels of all messages from an offset on.
fn read_labels(broker: &str, mut next: u64) -> anyhow::Result<BTreeSet<String>> {
    let mut stream = connect(broker)?;
    let mut labels = BTreeSet::new();
    loop {
        // The flag 4 says that the request has its subscription.
        let fields = json!({
            "consumerGroup": "TOOLS_CONSUMER", "topic": SET, "queueId": "0", "queueOffset": next.to_string(), "maxMsgNums": "32",
            "sysFlag": "4", "subscription": "*", "subVersion": "0", "commitOffset": "0", "suspendTimeoutMillis": "0",
        });
        let (header, body) = request(&mut stream, PULL_MESSAGE, &fields, "")?;
        match header["code"].as_u64() {
            Some(SUCCESS) => next = offset(&header, "nextBeginOffset")?,
            Some(PULL_NOT_FOUND) => return Ok(labels),
            _ => bail!("{broker} refuses to read from offset {next}: {header}"),
        }
        labels.extend(
            String::from_utf8_lossy(&body).split(' ').filter(|word| word.starts_with("message-")).map(str::to_owned),
        );
    }
}
