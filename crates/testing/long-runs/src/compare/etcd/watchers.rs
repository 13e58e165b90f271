//! Many watches of one key, spread over streams and connections.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use h2::SendStream;
use prost::Message as _;
use prost::bytes::Bytes;

use super::client::{Answers, Client, PUT, WATCH, framed};
use super::endpoint::Endpoint;
use crate::compare::events::{Arrivals, Events};
use crate::compare::lines::Watches;

const KEY: &[u8] = b"watched";

/// Streams with watches of one key.
pub(crate) struct Watchers {
    writer: Client,
    events: Events,
}

impl Watchers {
    /// Opens the watches and returns when all of them are there. The leader is the last member.
    ///
    /// # Errors
    /// A watch is refused.
    pub(crate) async fn open(members: &[Endpoint], wanted: Watches) -> anyhow::Result<Watchers> {
        let mut events = Events::new(wanted);
        let mut clients = Vec::new();
        for member in members.iter().cycle().take(wanted.connections) {
            clients.push(Client::connect(member).await?);
        }
        for number in 0..wanted.streams {
            let own = wanted.share(number, wanted.streams);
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
            events.listen(|arrivals| listen(asking, answers, arrivals));
        }
        let writer = &members[if wanted.is_lone { members.len() - 1 } else { 0 }];
        Ok(Watchers { writer: Client::connect(writer).await?, events })
    }

    /// Writes the key for this long. Returns the delays of all events.
    ///
    /// # Errors
    /// An event is missing.
    pub(crate) async fn run(&mut self, value: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let mut request = pb::PutRequest { key: KEY.to_vec(), value: vec![b'v'; value], ..Default::default() };
        let put = async |time: [u8; 8]| {
            request.value[..time.len()].copy_from_slice(&time);
            self.writer.call(PUT, &request).await.map(drop)
        };
        self.events.run(lasts, put).await
    }
}

async fn listen(_asking: SendStream<Bytes>, mut answers: Answers, arrivals: Arrivals) -> anyhow::Result<()> {
    while let Some(response) = answers.next().await? {
        let events = pb::WatchResponse::decode(response)?.events;
        arrivals.report(events.iter().filter_map(|event| Some(&event.kv.as_ref()?.value[..])))?;
    }
    Ok(())
}
