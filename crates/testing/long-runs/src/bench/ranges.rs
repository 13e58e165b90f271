//! `cargo xtask bench ranges`: what ranges of a great many keys cost everybody else. A steady client gets and puts one small key
//! each, first alone, then while ranges of all keys are read beside it; a watch on the very connection of the ranges is told of
//! its puts. Real members as processes, and after them a real etcd, which is asked the same: the readers throw away what comes, each
//! on a thread of its own, and take processors from whoever serves them, so that only both together tell what a server does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::server::RealServer;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::measure::{Latencies, SteadyClient, SteadyLatencies, WRITTEN_KEY};
use conclave_e2e::process::resident_bytes;
use etcd_client::Client;
use prost::bytes::Buf as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstEncoder;

use crate::command_line::{numbers, say};

/// Bytes that a client lets come before it has read them, as the clients of today do.
const WINDOW: u32 = 1 << 20;

/// How often the server's memory is looked at.
const LOOK: Duration = Duration::from_millis(20);

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let [keys, value, members, ranges, pace, seconds] = numbers([
        ("--keys", 1_000_000),
        ("--value-bytes", 100),
        ("--members", 1),
        ("--ranges", 2),
        ("--pace-milliseconds", 2),
        ("--seconds", 15),
    ])?;
    let fill = Fill { keys: usize::try_from(keys)?, value: usize::try_from(value)? };
    let pace = Duration::from_millis(pace);
    let lasts = Duration::from_secs(seconds);
    let wanted = Options { fill, ranges, pace, lasts };
    say(&format!("{keys} keys of {value} bytes; one get and one put every {pace:?}, for {lasts:?}"))?;

    say(&format!("\nConclave, {members} members"))?;
    let ensemble = Ensemble::start_as_shipped(usize::try_from(members)?, &[])?;
    let leader = ensemble.leader_known_by("m1")?;
    let member = ensemble.member(&leader).clone();
    measure(&member.etcd, member.pid, &wanted).await?;
    ensemble.stop()?;

    say("\na real etcd, alone")?;
    let folder = tempfile::tempdir()?;
    let real = RealServer::start(folder.path())?;
    measure(&real.address, real.number(), &wanted).await
}

/// What is asked of each server.
struct Options {
    fill: Fill,
    /// Ranges that are read at a time.
    ranges: u64,
    /// Between two requests of the steady client of a kind.
    pace: Duration,
    /// How long each part lasts.
    lasts: Duration,
}

async fn measure(address: &str, process: u32, wanted: &Options) -> anyhow::Result<()> {
    let Options { ranges, pace, lasts, .. } = *wanted;
    fill(address, wanted.fill).await?;
    let client = Client::connect([address], None).await?;
    let epoch = Instant::now();
    let alone = measured(&client, pace, epoch, lasts).await?;
    print("alone", &alone)?;
    let before = resident_bytes(process)?;
    let scene = Arc::new(Shared { address: format!("http://{address}"), epoch, ..Shared::default() });
    let readers: Vec<_> = (0..ranges).map(|_| scene.clone().read()).collect();
    let memory = tokio::spawn(most_memory(process, scene.clone()));
    let beside = measured(&client, pace, epoch, lasts).await?;
    scene.stop.store(true, Ordering::Relaxed);
    let told =
        readers.into_iter().map(JoinHandle::join).map(|told| told.map_err(|_| anyhow::anyhow!("a reader panicked"))?);
    let told: Vec<Vec<Duration>> = told.collect::<anyhow::Result<_>>()?;
    let most = memory.await??;
    print(&format!("beside {ranges} ranges at a time"), &beside)?;
    let told: Latencies = told.into_iter().flatten().collect();
    say(&format!("  told by a watch on a range's connection {told}"))?;
    let count = scene.ranges.load(Ordering::Relaxed);
    let bytes = scene.bytes.load(Ordering::Relaxed);
    say(&format!("{count} ranges of {:.0} MB", bytes as f64 / count.max(1) as f64 / 1e6))?;
    let [before, most] = [before, most].map(|bytes| bytes as f64 / 1e6);
    say(&format!("the server's memory: {before:.0} MB before, {most:.0} MB at most meanwhile"))
}

fn print(when: &str, steadiness: &SteadyLatencies) -> anyhow::Result<()> {
    say(&format!("{when}:\n  gets {}\n  puts {}", steadiness.gets, steadiness.puts))
}

async fn measured(client: &Client, pace: Duration, epoch: Instant, lasts: Duration) -> anyhow::Result<SteadyLatencies> {
    let steady = SteadyClient::start(client, pace, epoch);
    tokio::time::sleep(lasts).await;
    steady.stop().await
}

async fn most_memory(process: u32, scene: Arc<Shared>) -> anyhow::Result<u64> {
    let mut most = 0;
    while !scene.stop.load(Ordering::Relaxed) {
        most = most.max(resident_bytes(process)?);
        tokio::time::sleep(LOOK).await;
    }
    Ok(most)
}

/// What all readers share.
struct Shared {
    address: String,
    epoch: Instant,
    stop: AtomicBool,
    ranges: AtomicUsize,
    bytes: AtomicUsize,
}

impl Default for Shared {
    fn default() -> Shared {
        let (stop, ranges, bytes) = Default::default();
        Shared { address: String::new(), epoch: Instant::now(), stop, ranges, bytes }
    }
}

impl Shared {
    /// Reads all keys again and again, on a thread of its own; how long after its beginning each put was told meanwhile.
    fn read(self: Arc<Shared>) -> JoinHandle<anyhow::Result<Vec<Duration>>> {
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let endpoint = Channel::from_shared(self.address.clone())?.initial_stream_window_size(WINDOW);
                let channel = endpoint.initial_connection_window_size(4 * WINDOW).tcp_nodelay(true).connect().await?;
                let told = tokio::spawn(listen(channel.clone(), self.clone()));
                while !self.stop.load(Ordering::Relaxed) {
                    let bytes = range(channel.clone()).await?;
                    self.ranges.fetch_add(1, Ordering::Relaxed);
                    self.bytes.fetch_add(bytes, Ordering::Relaxed);
                }
                told.await?
            })
        })
    }
}

async fn range(channel: Channel) -> anyhow::Result<usize> {
    let mut client = Grpc::new(channel).max_decoding_message_size(usize::MAX);
    client.ready().await?;
    let all = pb::RangeRequest { key: b"bench/".to_vec(), range_end: b"bench0".to_vec(), ..Default::default() };
    let path = PathAndQuery::from_static("/etcdserverpb.KV/Range");
    Ok(client.unary(tonic::Request::new(all), path, LengthCodec).await?.into_inner())
}

/// Watches what the steady client puts, until the end.
async fn listen(channel: Channel, scene: Arc<Shared>) -> anyhow::Result<Vec<Duration>> {
    let (requests, stream) = mpsc::channel(1);
    let create = pb::WatchCreateRequest { key: WRITTEN_KEY.as_bytes().to_vec(), ..Default::default() };
    requests.send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }).await?;
    let mut responses = WatchClient::new(channel).watch(ReceiverStream::new(stream)).await?.into_inner();
    let mut delays = Vec::new();
    while !scene.stop.load(Ordering::Relaxed) {
        let next = tokio::time::timeout(Duration::from_secs(1), responses.message()).await;
        let Ok(response) = next else { continue };
        for event in response?.context("the watch ended")?.events {
            let value = String::from_utf8(event.kv.context("an event without a key")?.value)?;
            delays.push(scene.epoch.elapsed().saturating_sub(Duration::from_micros(value.parse()?)));
        }
    }
    Ok(delays)
}

/// Reads answers for their length only.
#[derive(Clone, Copy, Default)]
struct LengthCodec;

impl Codec for LengthCodec {
    type Encode = pb::RangeRequest;
    type Decode = usize;
    type Encoder = ProstEncoder<pb::RangeRequest>;
    type Decoder = LengthCodec;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> LengthCodec {
        LengthCodec
    }
}

impl Decoder for LengthCodec {
    type Item = usize;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<usize>, Status> {
        let bytes = message.remaining();
        message.advance(bytes);
        Ok(Some(bytes))
    }
}
