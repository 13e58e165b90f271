//! Clients that hold leases. As real clients do, each keeps all of its leases alive on one stream, at a third of their time
//! to live, and opens another on the next member when that stream ends.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::Size;
use super::link::{Link, Members, all};
use crate::WAIT_TIMEOUT;
use crate::etcd::wire::etcdserverpb as pb;
use crate::etcd::wire::etcdserverpb::kv_client::KvClient;
use crate::etcd::wire::etcdserverpb::lease_client::LeaseClient;

/// All clients that hold leases.
pub(super) struct Keepers {
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<anyhow::Result<Duration>>>,
}

impl Keepers {
    /// Grants all leases, gives each a key, and keeps them alive.
    pub(super) async fn start(members: &Members, size: Size) -> anyhow::Result<Keepers> {
        let stop = watch::Sender::new(false);
        let (ready, mut all_ready) = mpsc::channel(1);
        let mut tasks = Vec::new();
        for number in 0..size.connections {
            let link = Link::new(members, number);
            let stop = stop.subscribe();
            let ready = ready.clone();
            tasks.push(tokio::spawn(async move {
                let mut keeper = Keeper::new(link, size, number).await?;
                drop(ready);
                keeper.keep(stop).await?;
                Ok(keeper.longest)
            }));
        }
        drop(ready);
        // Nothing is ever sent: the channel closes when the last has begun, or given up, which `stop` tells.
        let _: Option<()> = all_ready.recv().await;
        Ok(Keepers { stop, tasks })
    }

    /// All fall silent. The longest time that a lease was kept without an answer.
    pub(super) async fn stop(self) -> anyhow::Result<Duration> {
        self.stop.send_replace(true);
        Ok(all(self.tasks).await?.into_iter().max().unwrap_or_default())
    }
}

struct Keeper {
    link: Link,
    ttl: Duration,
    /// Leases, and when their time to live was confirmed last.
    confirmed: BTreeMap<i64, Instant>,
    longest: Duration,
}

impl Keeper {
    async fn new(mut link: Link, size: Size, number: usize) -> anyhow::Result<Keeper> {
        let channel = link.connected().await?;
        // All at once: the first must not run out before the last is there, and they are kept alive together.
        let mut grants = JoinSet::new();
        for lease in (number..size.leases).step_by(size.connections) {
            grants.spawn(granted(channel.clone(), size.ttl, format!("lease/{lease:06}")));
        }
        let mut confirmed = BTreeMap::new();
        while let Some(id) = grants.join_next().await {
            confirmed.insert(id??, Instant::now());
        }
        Ok(Keeper { link, ttl: size.ttl, confirmed, longest: Duration::ZERO })
    }

    /// Keeps all leases alive until it is told to stop.
    async fn keep(&mut self, mut stop: watch::Receiver<bool>) -> anyhow::Result<()> {
        while !*stop.borrow() {
            let channel = self.link.connected().await?;
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return Ok(()),
                ended = self.keep_on(channel) => ended?,
            }
            self.link.move_on().await;
        }
        Ok(())
    }

    /// Keeps all leases alive on one stream until that ends. A new stream begins with all of them, since nobody knows how
    /// long the old one had been dead.
    async fn keep_on(&mut self, channel: Channel) -> anyhow::Result<()> {
        let leases: Vec<i64> = self.confirmed.keys().copied().collect();
        let (requests, stream) = mpsc::channel(leases.len().max(1) * 2);
        for id in &leases {
            requests.send(pb::LeaseKeepAliveRequest { id: *id }).await.context("the channel has room for all")?;
        }
        let mut client = LeaseClient::new(channel);
        let Ok(answers) = client.lease_keep_alive(ReceiverStream::new(stream)).await else { return Ok(()) };
        let mut answers = answers.into_inner();
        let pace = self.ttl / 3 / u32::try_from(leases.len().max(1))?;
        let mut beat = tokio::time::interval_at(tokio::time::Instant::now() + pace, pace);
        let mut turn = leases.iter().cycle();
        loop {
            tokio::select! {
                answer = answers.message() => match answer {
                    Ok(Some(answer)) => self.answered(&answer)?,
                    Ok(None) | Err(_) => return Ok(()),
                },
                _ = beat.tick() => if let Some(id) = turn.next() {
                    // A full channel means that the member does not read: its stream will end or go on.
                    let _ = requests.try_send(pb::LeaseKeepAliveRequest { id: *id });
                },
            }
        }
    }

    fn answered(&mut self, answer: &pb::LeaseKeepAliveResponse) -> anyhow::Result<()> {
        let confirmed = self.confirmed.get_mut(&answer.id).context("an answer for somebody else's lease")?;
        let silence = confirmed.elapsed();
        ensure!(answer.ttl > 0, "lease {:x} was lost, {silence:?} after its last answer", answer.id);
        ensure!(answer.ttl == i64::try_from(self.ttl.as_secs())?, "lease {:x} has {} s", answer.id, answer.ttl);
        self.longest = self.longest.max(silence);
        *confirmed = Instant::now();
        Ok(())
    }
}

/// A lease with one key. What a change of leaders breaks off is done again; a lease without its key runs out by itself.
async fn granted(channel: Channel, ttl: Duration, key: String) -> anyhow::Result<i64> {
    let begin = Instant::now();
    loop {
        match grant(&channel, ttl, &key).await {
            Err(_) if begin.elapsed() < WAIT_TIMEOUT => tokio::time::sleep(Duration::from_millis(50)).await,
            granted => return granted,
        }
    }
}

async fn grant(channel: &Channel, ttl: Duration, key: &str) -> anyhow::Result<i64> {
    let request = pb::LeaseGrantRequest { ttl: i64::try_from(ttl.as_secs())?, id: 0 };
    let id = LeaseClient::new(channel.clone()).lease_grant(request).await?.into_inner().id;
    let request = pb::PutRequest { key: key.as_bytes().to_vec(), lease: id, ..Default::default() };
    KvClient::new(channel.clone()).put(request).await?;
    Ok(id)
}
