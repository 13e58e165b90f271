//! Puts and gets by many clients, each with a connection of its own and some requests in flight.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::fill::key;
use prost::Message as _;
use tokio::task::JoinSet;

use super::client::{self, Client, PUT, RANGE};
use super::endpoint::Endpoint;
use crate::compare::lines::{Load, Work, scattered};

/// The connections of a load to one ensemble.
pub(crate) struct Clients {
    clients: Vec<Client>,
    load: Load,
}

impl Clients {
    /// Connects the clients, spread over the members.
    ///
    /// # Errors
    /// A member does not serve.
    pub(crate) async fn connect(load: Load, members: &[Endpoint]) -> anyhow::Result<Clients> {
        let mut clients = Vec::new();
        for number in 0..load.clients {
            clients.push(Client::connect(&members[number % members.len()]).await?);
        }
        Ok(Clients { clients, load })
    }

    /// Sends requests for this long; how long each took. `round` is a number that no other run on this ensemble has.
    ///
    /// # Errors
    /// A request fails.
    pub(crate) async fn run(&self, round: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        let until = Instant::now() + lasts;
        let mut lanes = JoinSet::new();
        let work = self.load.work;
        let value = Arc::new(match work {
            Work::Put { value } | Work::Create { value } | Work::Mixed { value } => vec![b'v'; value],
            Work::Get { .. } | Work::Transaction { .. } => Vec::new(),
        });
        for (number, client) in self.clients.iter().enumerate() {
            for lane in 0..self.load.in_flight {
                let lane = Lane { number: number * self.load.in_flight + lane, round, work, value: value.clone() };
                lanes.spawn(lane.run(client.clone(), until));
            }
        }
        let mut took = Vec::new();
        while let Some(done) = lanes.join_next().await {
            took.extend(done??);
        }
        Ok(took)
    }
}

/// Requests one after another.
struct Lane {
    number: usize,
    round: usize,
    work: Work,
    value: Arc<Vec<u8>>,
}

impl Lane {
    async fn run(self, mut client: Client, until: Instant) -> anyhow::Result<Vec<Duration>> {
        let mut took = Vec::new();
        let mut begin = Instant::now();
        while begin < until {
            self.request(&mut client, took.len()).await?;
            let end = Instant::now();
            took.push(end - begin);
            begin = end;
        }
        Ok(took)
    }

    async fn request(&self, client: &mut Client, count: usize) -> anyhow::Result<()> {
        let existing = || key(scattered(self.number, count));
        let put = |key: String| pb::PutRequest { key: key.into(), value: self.value.to_vec(), ..Default::default() };
        let (put, serializable) = match self.work {
            Work::Put { .. } => (Some(put(existing())), false),
            Work::Create { .. } => (Some(put(format!("new/{:04}/{:06}/{count:08}", self.round, self.number))), false),
            Work::Transaction { puts } => {
                let puts = (0..puts).map(|number| client::put(format!("/registry/batch/{number}").as_bytes(), b"x"));
                return client.write_all(puts.collect()).await.map(drop);
            }
            Work::Get { serializable } => (None, serializable),
            Work::Mixed { .. } => ((count % 10 == 9).then(|| put(existing())), false),
        };
        if let Some(put) = put {
            client.call(PUT, &put).await?;
        } else {
            let get = pb::RangeRequest { key: existing().into(), serializable, ..Default::default() };
            let found = pb::RangeResponse::decode(client.call(RANGE, &get).await?)?;
            ensure!(found.kvs.len() == 1, "a key is missing");
        }
        Ok(())
    }
}
