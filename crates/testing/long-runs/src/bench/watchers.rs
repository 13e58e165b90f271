//! `cargo xtask bench watchers`: what it costs a member to tell one change to a great many watches of the same key. Watches are
//! spread over connections, each with one stream or with a stream for each watch; then the key is written a number of times, and
//! the clock runs until every watch was told everything. What counts is the member's processor time: its clients, on the same
//! machine, take more than it does.

use std::time::Instant;

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_e2e::process::{processor_time, resident_bytes};
use etcd_client::Client;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::command_line::{numbers, say};

const KEY: &str = "watched";

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    let [watchers, connections, per_stream, puts, value, rounds] = numbers([
        ("--watchers", 10_000),
        ("--connections", 20),
        ("--watches-per-stream", 100),
        ("--puts", 50),
        ("--value-bytes", 1000),
        ("--rounds", 3),
    ])?
    .map(usize::try_from);
    let watchers = watchers?;
    let connections = connections?;
    let per_stream = per_stream?;
    let puts = puts?;
    let value = value?;
    let rounds = rounds?;
    let ensemble = Ensemble::start_as_shipped(1, &[])?;
    let member = ensemble.members()[0].clone();
    let mut client = Client::connect([&member.etcd], None).await?;
    let streams = watchers.div_ceil(per_stream);
    say(&format!(
        "{watchers} watches of one key on {streams} streams of {connections} connections; {puts} puts of {value} bytes"
    ))?;

    let (ready, mut all_ready) = mpsc::channel(streams);
    let (round_over, mut rounds_over) = mpsc::channel(streams);
    let mut channels = Vec::new();
    for _ in 0..connections {
        let endpoint = Channel::from_shared(format!("http://{}", member.etcd))?.tcp_nodelay(true);
        channels.push(endpoint.connect().await?);
    }
    let mut listeners = JoinSet::new();
    for stream in 0..streams {
        let watches = per_stream.min(watchers - stream * per_stream);
        let channel = channels[stream % connections].clone();
        listeners.spawn(listen(channel, watches, puts, rounds, ready.clone(), round_over.clone()));
    }
    for _ in 0..streams {
        heard(&mut all_ready).await?;
    }
    for _ in 0..rounds {
        let begin = Instant::now();
        let spent = processor_time(member.pid)?;
        for _ in 0..puts {
            client.put(KEY, vec![b'v'; value], None).await?;
        }
        for _ in 0..streams {
            heard(&mut rounds_over).await?;
        }
        let wall = begin.elapsed();
        let spent = processor_time(member.pid)?.saturating_sub(spent);
        let told = (watchers * puts) as f64;
        let memory = resident_bytes(member.pid)? as f64 / 1e6;
        say(&format!(
            "{told:.0} events in {:.2} s ({:.0}/s); the member's processor time {:.2} s ({:.0} events a second of it), memory {memory:.0} MB",
            wall.as_secs_f64(),
            told / wall.as_secs_f64(),
            spent.as_secs_f64(),
            told / spent.as_secs_f64().max(0.01),
        ))?;
    }
    while let Some(listener) = listeners.join_next().await {
        listener??;
    }
    ensemble.stop()
}

async fn heard(news: &mut mpsc::Receiver<()>) -> anyhow::Result<()> {
    let heard = tokio::time::timeout(WAIT_TIMEOUT, news.recv()).await;
    heard.context("the watches were not told everything in time")?.context("a listener gave up")
}

/// Opens watches on one stream and takes what they are told, round by round.
async fn listen(
    channel: Channel,
    watches: usize,
    puts: usize,
    rounds: usize,
    ready: mpsc::Sender<()>,
    round_over: mpsc::Sender<()>,
) -> anyhow::Result<()> {
    let (requests, stream) = mpsc::channel(watches);
    for _ in 0..watches {
        let create = pb::WatchCreateRequest { key: KEY.into(), ..Default::default() };
        requests.try_send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })?;
    }
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(ReceiverStream::new(stream)).await?.into_inner();
    let mut created = 0;
    while created < watches {
        created += usize::from(responses.message().await?.context("the stream ended")?.created);
    }
    ready.send(()).await?;
    for _ in 0..rounds {
        let mut told = 0;
        while told < watches * puts {
            let response = tokio::time::timeout(WAIT_TIMEOUT, responses.message()).await.context("nothing was told")?;
            told += response?.context("the stream ended")?.events.len();
        }
        ensure!(told == watches * puts, "told {told} events, {} were written", watches * puts);
        round_over.send(()).await?;
    }
    Ok(())
}
