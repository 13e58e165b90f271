//! Many watches of one key, spread over streams and connections. Knows no server.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use h2::SendStream;
use prost::Message as _;
use prost::bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::client::{Answers, Client, framed};
use crate::compare::lines::Watches;

const WATCH: &str = "/etcdserverpb.Watch/Watch";
const PUT: &str = "/etcdserverpb.KV/Put";
const KEY: &[u8] = b"watched";

/// Puts of which the watches may not have been told yet. They follow each other fast enough to be told together.
const AHEAD: usize = 16;

/// Streams with watches of one key.
pub(crate) struct Watchers {
    writer: Client,
    watches: usize,
    /// Each value begins with the time of its put, in nanoseconds since this one.
    begun: Instant,
    /// Each stream tells here of the events that arrived: how long after its put each did.
    told: mpsc::UnboundedReceiver<Vec<Duration>>,
    _streams: JoinSet<anyhow::Result<()>>,
}

impl Watchers {
    /// Opens the watches and returns when all of them are there.
    ///
    /// # Errors
    /// A watch is refused.
    pub(crate) async fn open(addresses: &[String], wanted: Watches) -> anyhow::Result<Watchers> {
        let (tell, told) = mpsc::unbounded_channel();
        let (mut streams, begun) = (JoinSet::new(), Instant::now());
        let (watches, mut clients) = (wanted.watches, Vec::new());
        for address in addresses.iter().cycle().take(wanted.connections) {
            clients.push(Client::connect(address).await?);
        }
        for number in 0..wanted.streams {
            let own = watches / wanted.streams + usize::from(number < watches % wanted.streams);
            let (mut asking, answers) = clients[number % wanted.connections].open(WATCH).await?;
            for _ in 0..own {
                let create = pb::WatchCreateRequest { key: KEY.to_vec(), ..Default::default() };
                let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
                asking.send_data(framed(&create), false)?;
            }
            let mut answers = answers.await?;
            for _ in 0..own {
                let created = answers.next().await?.context("the watch ends")?;
                ensure!(pb::WatchResponse::decode(created)?.created, "the watch is not created");
            }
            streams.spawn(listen(asking, answers, begun, tell.clone()));
        }
        Ok(Watchers { writer: Client::connect(&addresses[0]).await?, watches, begun, told, _streams: streams })
    }

    /// Writes the key for this long, a bounded number of puts ahead of the watches. Returns the delays of all events.
    ///
    /// # Errors
    /// An event is missing.
    pub(crate) async fn run(&mut self, value: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let mut put = pb::PutRequest { key: KEY.to_vec(), value: vec![b'v'; value], ..Default::default() };
        let (mut expected, mut told) = (0, Vec::new());
        while Instant::now() < until {
            put.value[..8].copy_from_slice(&u64::try_from(self.begun.elapsed().as_nanos())?.to_le_bytes());
            self.writer.call(PUT, &put).await?;
            expected += self.watches;
            while told.len() + AHEAD * self.watches < expected {
                told.extend(self.heard().await?);
            }
        }
        while told.len() < expected {
            told.extend(self.heard().await?);
        }
        ensure!(told.len() == expected, "{} events instead of {expected}", told.len());
        Ok(told)
    }

    async fn heard(&mut self) -> anyhow::Result<Vec<Duration>> {
        let heard = tokio::time::timeout(WAIT_TIMEOUT, self.told.recv()).await;
        heard.context("an event does not come")?.context("the watches ended")
    }
}

async fn listen(
    _asking: SendStream<Bytes>,
    mut answers: Answers,
    begun: Instant,
    tell: mpsc::UnboundedSender<Vec<Duration>>,
) -> anyhow::Result<()> {
    while let Some(response) = answers.next().await? {
        let (events, now) = (pb::WatchResponse::decode(response)?.events, begun.elapsed());
        let put_times = events.iter().filter_map(|event| event.kv.as_ref()?.value.first_chunk());
        tell.send(put_times.map(|time| now.saturating_sub(Duration::from_nanos(u64::from_le_bytes(*time)))).collect())?;
    }
    Ok(())
}
