//! Updates of node leases as Kubernetes sends them: guarded transactions, and a watch with previous values on each member.
//!
//! Each lane owns its keys and remembers their revisions, so every guard must hold. No other client writes, so each watch must get
//! exactly one event for each revision.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::compare::{CompareTarget, TargetUnion};
use conclave_e2e::etcd::wire::etcdserverpb::request_op::Request;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use h2::SendStream;
use prost::Message;
use prost::bytes::Bytes;
use test_kit::Random;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{interval_at, timeout};

use super::client::{Answers, Client, TRANSACTION, WATCH, framed, put, revision_of};
use super::endpoint::Endpoint;
use super::pipeline::Pipeline;
use crate::compare::lines::UpdateLoad;

const COMPACT: &str = "/etcdserverpb.KV/Compact";

const PREFIX: &str = "/registry/leases/kube-node-lease/";
const PREFIX_END: &str = "/registry/leases/kube-node-lease0";
const CONNECTIONS: usize = 30;

/// The revisions between two compactions, without which etcd would reach its quota. A period of time would give the slower server
/// more compactions for each update.
const COMPACTION_REVISIONS: i64 = 250_000;

/// The writers and the watches on one cluster.
pub(crate) struct Updates {
    writers: Vec<Writer>,
    /// The revision of the last event of each watch.
    watched: Vec<watch::Receiver<i64>>,
    listeners: JoinSet<anyhow::Result<()>>,
}

impl Updates {
    /// Creates the keys, and opens the watches.
    pub(crate) async fn open(members: &[Endpoint], load: UpdateLoad) -> anyhow::Result<Updates> {
        let mut writers = Vec::new();
        for (number, member) in (0..).zip(members.iter().cycle().take(CONNECTIONS)) {
            let mut client = Client::connect(member).await?;
            let mut lanes = Vec::new();
            for lane in 0..load.in_flight {
                lanes.push(Lane::create(&mut client, writers.len() * load.in_flight + lane, load).await?);
            }
            let gap = load.per_second.map(|rate| Duration::from_secs(1) / rate);
            let pace = gap.map(|gap| Pace { first: gap * number, interval: gap.mul_f64(CONNECTIONS as f64) });
            writers.push(Writer { member: member.clone(), lanes, pace });
        }
        let mut updates = Updates { writers, watched: Vec::new(), listeners: JoinSet::new() };
        for member in members {
            updates.watch(member).await?;
        }
        Ok(updates)
    }

    async fn watch(&mut self, member: &Endpoint) -> anyhow::Result<()> {
        let revision = self.revision();
        let create = pb::WatchCreateRequest {
            key: PREFIX.into(),
            range_end: PREFIX_END.into(),
            start_revision: revision + 1,
            prev_kv: true,
            ..Default::default()
        };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut client = Client::connect(member).await?;
        let (mut asking, answers) = client.open(WATCH).await?;
        asking.send_data(framed(&create), false)?;
        let mut answers = answers.await?;
        let response = pb::WatchResponse::decode(answers.next().await?.context("the watch ends")?)?;
        ensure!(response.created && !response.canceled, "the watch is not created: {response:?}");
        let (sender, receiver) = watch::channel(revision);
        self.watched.push(receiver);
        self.listeners.spawn(listen(asking, answers, sender));
        Ok(())
    }

    /// The revision of the last write.
    fn revision(&self) -> i64 {
        let lanes = self.writers.iter().flat_map(|writer| &writer.lanes);
        lanes.flat_map(|lane| &lane.keys).map(|(_, revision)| *revision).max().unwrap_or(0)
    }

    /// Updates keys for this long, waits for all events, and returns the time of each update.
    ///
    /// # Errors
    /// A request or its guard fails, or an event is missing.
    pub(crate) async fn run(&mut self, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let mut running = JoinSet::new();
        for writer in self.writers.drain(..) {
            running.spawn(writer.run(until, self.watched.clone()));
        }
        let mut took = Vec::new();
        while let Some(done) = running.join_next().await {
            let (writer, times) = done??;
            self.writers.push(writer);
            took.extend(times);
        }
        let last = self.revision();
        for watched in &mut self.watched {
            let wait = timeout(WAIT_TIMEOUT, watched.wait_for(|revision| *revision >= last));
            let has_ended = wait.await.with_context(|| format!("the event of revision {last} is missing"))?.is_err();
            if has_ended {
                self.listeners.join_next().await.context("the watch has no task")???;
                bail!("a watch ends before revision {last}");
            }
        }
        Ok(took)
    }
}

/// The lanes of one connection.
struct Writer {
    member: Endpoint,
    lanes: Vec<Lane>,
    /// `None`: each update follows the last one at once.
    pace: Option<Pace>,
}

/// The times at which a writer sends. The writers take turns, so the updates arrive evenly.
#[derive(Clone, Copy)]
struct Pace {
    first: Duration,
    interval: Duration,
}

/// An update in flight, with the indexes of its lane and its key.
struct Sent {
    lane: usize,
    key: usize,
    time: Instant,
}

impl Writer {
    async fn run(
        mut self,
        until: Instant,
        watched: Vec<watch::Receiver<i64>>,
    ) -> anyhow::Result<(Writer, Vec<Duration>)> {
        let mut turns = self.pace.map(|pace| interval_at((Instant::now() + pace.first).into(), pace.interval));
        let mut await_turn = async || {
            if let Some(turns) = &mut turns {
                turns.tick().await;
            }
        };

        // Each round connects again, because nothing would answer the server's pings in between.
        let mut pipeline = Pipeline::connect(&self.member, TRANSACTION).await?;
        let mut took = Vec::new();
        for lane in 0..self.lanes.len() {
            await_turn().await;
            self.send(&mut pipeline, lane);
        }
        while let Some((sent, response)) = pipeline.next().await? {
            let written = revision_of(response)?;
            self.lanes[sent.lane].keys[sent.key].1 = written;
            let now = Instant::now();
            took.push(now - sent.time);
            if written % COMPACTION_REVISIONS == 0 {
                // The slowest watch still needs the later revisions. A physical compaction ends within this side's round.
                let revision = watched.iter().map(|watched| *watched.borrow()).min().unwrap_or(written);
                let mut client = Client::connect(&self.member.for_root()).await?;
                client.call(COMPACT, &pb::CompactionRequest { revision, physical: true }).await?;
            }
            if now < until {
                await_turn().await;
                self.send(&mut pipeline, sent.lane);
            }
        }
        Ok((self, took))
    }

    fn send(&mut self, pipeline: &mut Pipeline<Sent>, lane: usize) {
        let (key, request) = self.lanes[lane].update();
        pipeline.call(Sent { lane, key, time: Instant::now() }, &request);
    }
}

/// A sequence of updates, with one in flight.
struct Lane {
    /// Each key with its `mod_revision`.
    keys: Vec<(Vec<u8>, i64)>,
    random: Random,
    value: Vec<u8>,
}

impl Lane {
    /// Creates the keys of the lane with this number. They fit into etcd's limit of 128 puts in a transaction.
    async fn create(client: &mut Client, number: usize, load: UpdateLoad) -> anyhow::Result<Lane> {
        let mut random = Random::new(number as u64);
        let value = random.bytes(load.value_bytes);
        let nodes = (number..load.keys).step_by(CONNECTIONS * load.in_flight);
        let keys = nodes.map(|node| format!("{PREFIX}node-{node:06}").into_bytes());
        let revision = client.write_all(keys.clone().map(|key| put(&key, &value)).collect()).await?;
        Ok(Lane { keys: keys.map(|key| (key, revision)).collect(), random, value })
    }

    /// Chooses a random key. Returns its index, and the request that gives it a new value.
    fn update(&mut self) -> (usize, pb::TxnRequest) {
        let index = self.random.index(self.keys.len());
        let (key, revision) = &self.keys[index];
        self.value[..size_of::<i64>()].copy_from_slice(&revision.to_le_bytes());
        let guard = pb::Compare {
            key: key.clone(),
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(*revision)),
            ..Default::default()
        };
        let get = Request::RequestRange(pb::RangeRequest { key: key.clone(), ..Default::default() });
        let request = pb::TxnRequest {
            compare: vec![guard],
            success: vec![put(key, &self.value)],
            failure: vec![pb::RequestOp { request: Some(get) }],
        };
        (index, request)
    }
}

/// The checked fields of etcd's message. The generated type would copy two keys and two values for each event.
#[derive(Message)]
struct WatchResponse {
    #[prost(bool, tag = "4")]
    canceled: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Message)]
struct Event {
    #[prost(message, optional, tag = "2")]
    current: Option<KeyValue>,
    #[prost(message, optional, tag = "3")]
    previous: Option<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(int64, tag = "3")]
    mod_revision: i64,
}

async fn listen(_asking: SendStream<Bytes>, mut answers: Answers, watched: watch::Sender<i64>) -> anyhow::Result<()> {
    let mut revision = *watched.borrow();
    while let Some(response) = answers.next().await? {
        let response = WatchResponse::decode(response)?;
        ensure!(!response.canceled, "the server cancels a watch after revision {revision}");
        for event in response.events {
            revision += 1;
            let found = event.current.context("an event has no key")?.mod_revision;
            ensure!(found == revision, "a watch gets revision {found} instead of {revision}");
            ensure!(event.previous.is_some(), "the event of revision {revision} has no previous value");
        }
        watched.send_replace(revision);
    }
    Ok(())
}
