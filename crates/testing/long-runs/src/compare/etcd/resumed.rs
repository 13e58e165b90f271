//! Watches that begin at an earlier revision, as after a get or a reconnect. Each watches a key of its own.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use prost::Message as _;
use tokio::task::JoinSet;

use super::client::{Client, RANGE, WATCH, framed, put};
use super::endpoint::Endpoint;
use crate::compare::lines::Resumption;

/// The changes of other keys in one revision.
const PUTS: usize = 100;

/// Connected clients, and the revision from which they watch.
pub(crate) struct Resumed {
    clients: Vec<Client>,
    wanted: Resumption,
    start_revision: i64,
}

impl Resumed {
    /// Writes the history, and connects the clients.
    pub(crate) async fn prepare(members: &[Endpoint], wanted: Resumption) -> anyhow::Result<Resumed> {
        let mut writer = Client::connect(&members[0]).await?;
        let start_revision = writer.write_all(vec![put(b"/registry/start", b"")]).await?;
        for revision in 0..wanted.other_changes / PUTS {
            let puts =
                (0..PUTS).map(|key| put(format!("/registry/busy/{}/{key}", revision % 100).as_bytes(), &[0; 100]));
            writer.write_all(puts.collect()).await?;
        }

        let mut clients = Vec::new();
        for (number, member) in members.iter().cycle().take(wanted.clients).enumerate() {
            if wanted.has_event {
                writer.write_all(vec![put(&watched_key(number, 0), b"")]).await?;
            }
            // A member closes a connection whose first request is late, and the other side may prepare for long.
            let mut client = Client::connect(member).await?;
            client.call(RANGE, &pb::RangeRequest { key: watched_key(number, 0), ..Default::default() }).await?;
            clients.push(client);
        }
        Ok(Resumed { clients, wanted, start_revision })
    }

    /// Opens all watches and closes them, again and again for this long. Returns the wait of each.
    pub(crate) async fn run(&self, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let mut took = Vec::new();
        while Instant::now() < until {
            let mut running = JoinSet::new();
            for (number, client) in self.clients.iter().enumerate() {
                running.spawn(watch_all(client.clone(), number, self.wanted, self.start_revision));
            }
            while let Some(done) = running.join_next().await {
                took.extend(done??);
            }
        }
        Ok(took)
    }
}

fn watched_key(client: usize, watch: usize) -> Vec<u8> {
    format!("/registry/quiet/{client}/{watch}").into_bytes()
}

/// Opens the watches of one client on one stream, one after the other.
async fn watch_all(
    mut client: Client,
    number: usize,
    wanted: Resumption,
    start_revision: i64,
) -> anyhow::Result<Vec<Duration>> {
    let create = |watch: usize| {
        let create = pb::WatchCreateRequest { key: watched_key(number, watch), start_revision, ..Default::default() };
        framed(&pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) })
    };
    let mut begin = Instant::now();
    let (mut asking, answers) = client.open(WATCH).await?;
    // etcd sends the head of the stream with its first response.
    asking.send_data(create(0), false)?;
    let mut answers = answers.await?;
    let mut next = async || anyhow::Ok(pb::WatchResponse::decode(answers.next().await?.context("the watch ends")?)?);

    let mut took = Vec::new();
    for watch in 0..wanted.watches_each {
        if watch > 0 {
            begin = Instant::now();
            asking.send_data(create(watch), false)?;
        }
        let response = next().await?;
        ensure!(response.created && !response.canceled, "the watch is not created: {response:?}");
        if wanted.has_event && watch == 0 {
            let response = next().await?;
            ensure!(response.events.len() == 1, "the watch does not get its event: {response:?}");
        }
        took.push(begin.elapsed());
    }
    Ok(took)
}
