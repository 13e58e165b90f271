//! Clients of etcd that block their thread: one with the usual library, and one that breaks off requests and reads no answers.

use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_e2e::etcd::wire::etcdserverpb::{WatchCreateRequest, WatchRequest};
use conclave_e2e::fill::{Fill, fill};
use etcd_client::{Client, ConnectOptions, DeleteOptions, GetOptions, WatchOptions};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use prost::Message;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Cluster, with_length};
use super::quiet::{Renew, SESSION_SECONDS, Write};

/// The prefix of the keys that [`Etcd::fill`] writes, and the end of their range.
pub(crate) const FILLED: (&str, &str) = ("bench/", "bench0");

/// One connection with a runtime of its own.
pub(crate) struct Etcd {
    client: Client,
    runtime: Runtime,
    address: String,
}

impl Etcd {
    /// Returns once the member has accepted the connection.
    pub(crate) fn connect(cluster: &Cluster) -> anyhow::Result<Etcd> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let address = cluster.leader.etcd.clone();
        let mut etcd = Etcd { client: runtime.block_on(Client::connect([&address], None))?, runtime, address };
        etcd.call(async |client| client.get("first", None).await)?;
        Ok(etcd)
    }

    fn call<T>(&mut self, call: impl AsyncFnOnce(&mut Client) -> Result<T, etcd_client::Error>) -> anyhow::Result<T> {
        Ok(self.runtime.block_on(async { timeout(ANSWER_TIMEOUT, call(&mut self.client)).await })??)
    }

    /// Returns the revision of the write.
    pub(crate) fn put(&mut self, key: &str, bytes: usize) -> anyhow::Result<i64> {
        let answer = self.call(async |client| client.put(key, vec![b'v'; bytes], None).await)?;
        Ok(answer.header().context("the answer has no header")?.revision())
    }

    /// The size of a key's value at an old revision.
    pub(crate) fn size_at(&mut self, key: &str, revision: i64) -> anyhow::Result<usize> {
        let answer =
            self.call(async |client| client.get(key, Some(GetOptions::new().with_revision(revision))).await)?;
        Ok(answer.kvs().first().context("the key is missing")?.value().len())
    }

    pub(crate) fn fill(&self, keys: usize) -> anyhow::Result<()> {
        self.runtime.block_on(fill(&self.address, Fill { keys, value: 16 }))
    }

    /// Reads the first keys of [`Etcd::fill`], as Kubernetes reads a page of a list.
    pub(crate) fn list_filled(&mut self) -> anyhow::Result<()> {
        let page = GetOptions::new().with_prefix().with_limit(500);
        self.call(async |client| client.get(FILLED.0, Some(page)).await).map(drop)
    }

    /// Deletes all keys of [`Etcd::fill`] by one request, and returns their number.
    pub(crate) fn delete_filled(&mut self) -> anyhow::Result<usize> {
        let answer =
            self.call(async |client| client.delete(FILLED.0, Some(DeleteOptions::new().with_prefix())).await)?;
        Ok(usize::try_from(answer.deleted())?)
    }

    /// Deletes the same keys under a watch with previous values. Returns why the member cancels the watch, if it does.
    pub(crate) fn delete_watched(&mut self) -> anyhow::Result<Option<String>> {
        let answer = self.call(async |client| {
            let mut watch = client.watch(FILLED.0, Some(WatchOptions::new().with_prefix().with_prev_key())).await?;
            // The first response confirms the watch.
            watch.message().await?;
            client.delete(FILLED.0, Some(DeleteOptions::new().with_prefix())).await?;
            watch.message().await
        })?;
        let answer = answer.context("the stream of watches has ended")?;
        Ok(answer.canceled().then(|| answer.cancel_reason().to_owned()))
    }

    /// Runs `input` while the member demands a login.
    pub(crate) fn with_authentication<T>(&mut self, input: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        self.call(async |client| {
            client.user_add("root", "secret", None).await?;
            client.user_grant_role("root", "root").await?;
            client.auth_enable().await
        })?;
        let outcome = input()?;
        let address = self.address.clone();
        let root = ConnectOptions::new().with_user("root", "secret");
        self.call(async |_| Client::connect([address], Some(root)).await?.auth_disable().await)?;
        Ok(outcome)
    }
}

/// A client that puts keys and keeps a lease.
pub(crate) fn quiet(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let mut writer = Etcd::connect(cluster)?;
    let mut holder = Etcd::connect(cluster)?;
    let lease = holder.call(async |client| client.lease_grant(SESSION_SECONDS.into(), None).await)?.id();
    let mut stream = None;
    let renew = move || {
        holder.call(async |client| {
            let (mut keeper, mut answers) = match stream.take() {
                Some(stream) => stream,
                None => client.lease_keep_alive(lease).await?,
            };
            keeper.keep_alive().await?;
            let answer = answers.message().await?;
            stream = Some((keeper, answers));
            Ok(answer.is_some_and(|answer| answer.ttl() > 0))
        })
    };
    Ok((Box::new(move |number| writer.put(&format!("quiet/{number}"), 16).map(drop)), Box::new(renew)))
}

/// One connection that never opens its windows: the member can send 64 KiB of all answers.
pub(crate) struct Stalled {
    sender: SendRequest<Bytes>,
    calls: Vec<(SendStream<Bytes>, ResponseFuture)>,
    answers: Vec<RecvStream>,
    runtime: Runtime,
}

impl Stalled {
    pub(crate) fn connect(cluster: &Cluster) -> anyhow::Result<Stalled> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let socket = runtime.block_on(tokio::net::TcpStream::connect(&cluster.leader.etcd))?;
        let (sender, connection) = runtime.block_on(h2::client::handshake(socket))?;
        runtime.spawn(connection);
        Ok(Stalled { sender, calls: Vec::new(), answers: Vec::new(), runtime })
    }

    /// Starts `count` calls with this body, as far as the member allows streams. Returns how many have started.
    pub(crate) fn call(&mut self, method: &str, count: usize, body: &Bytes, ends: bool) -> anyhow::Result<usize> {
        for started in 0..count {
            let ready = std::future::poll_fn(|context| self.sender.poll_ready(context));
            if !matches!(self.runtime.block_on(async { timeout(Duration::from_secs(2), ready).await }), Ok(Ok(()))) {
                return Ok(started);
            }
            let request = http::Request::post(format!("http://conclave/etcdserverpb.{method}"));
            let request = request.header("content-type", "application/grpc").body(())?;
            let (answer, mut stream) = self.sender.send_request(request, false)?;
            // It fails if the member has refused the stream already.
            let _ = stream.send_data(body.clone(), ends);
            self.calls.push((stream, answer));
        }
        Ok(count)
    }

    /// Creates `count` watches of a range on one stream, and waits until the member has confirmed them.
    pub(crate) fn watch(&mut self, (key, end): (&str, &str), count: usize) -> anyhow::Result<()> {
        let create = WatchCreateRequest { key: key.into(), range_end: end.into(), ..WatchCreateRequest::default() };
        let request = message(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        self.call("Watch/Watch", 1, &request.repeat(count).into(), false)?;
        let (_, answer) = self.calls.last_mut().context("the member allows no stream")?;
        let confirmed = async {
            let mut body = answer.await?.into_body();
            let mut received = Vec::new();
            let mut start = 0;
            for _ in 0..count {
                while received.len() < start + 5 {
                    received.extend(body.data().await.context("the stream of watches has ended")??);
                }
                start += 5 + u32::from_be_bytes(received[start + 1..start + 5].try_into()?) as usize;
            }
            anyhow::Ok(body)
        };
        self.answers.push(self.runtime.block_on(async { timeout(ANSWER_TIMEOUT, confirmed).await })??);
        Ok(())
    }
}

/// A message of gRPC without compression.
pub(crate) fn message(request: &impl Message) -> Bytes {
    [vec![0], with_length(&request.encode_to_vec())].concat().into()
}
