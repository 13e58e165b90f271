//! A lean gRPC client of Nacos: one transport, requests as JSON, and pushes that it acknowledges. It never connects again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use prost::Message;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::WAIT_TIMEOUT;

/// Bytes before each message: the flag of compression, and the length.
const PREFIX_BYTES: usize = 5;

#[derive(Message)]
struct Payload {
    #[prost(message, optional, tag = "2")]
    metadata: Option<Metadata>,
    #[prost(message, optional, tag = "3")]
    body: Option<Any>,
}

#[derive(Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    kind: String,
    #[prost(btree_map = "string, string", tag = "7")]
    headers: BTreeMap<String, String>,
    #[prost(string, tag = "8")]
    client_ip: String,
}

#[derive(Message)]
struct Any {
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// A response or a push.
#[derive(Debug)]
pub struct Received {
    /// The type of the payload, such as `ConfigQueryResponse`.
    pub kind: String,
    /// The JSON of the payload.
    pub body: Value,
    /// The time of its arrival.
    pub at: Instant,
}

/// One transport. It closes when it is dropped.
pub struct Connection {
    /// The access token for all further requests.
    pub token: Option<String>,
    sender: SendRequest<Bytes>,
    address: String,
    pushes: Option<UnboundedReceiver<Received>>,
    tasks: JoinSet<anyhow::Result<()>>,
}

impl Connection {
    /// Opens a transport to the server with this main address, without a set-up.
    ///
    /// # Errors
    /// Fails if the server does not accept it.
    pub async fn open(main: &str) -> anyhow::Result<Connection> {
        let address = super::grpc_address(main)?;
        let socket = TcpStream::connect(&address).await.with_context(|| format!("cannot connect to {address}"))?;
        socket.set_nodelay(true)?;
        let (sender, transport) = h2::client::handshake(socket).await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { transport.await.context("the transport broke") });
        Ok(Connection { token: None, sender, address, pushes: None, tasks })
    }

    /// Opens a transport, and sets it up for the module `config` or `naming`.
    ///
    /// # Errors
    /// Fails if the server does not register the connection.
    pub async fn ready(main: &str, module: &str) -> anyhow::Result<Connection> {
        let mut connection = Connection::open(main).await?;
        connection.call("ServerCheckRequest", &json!({})).await?;
        let labels = json!({"source": "sdk", "module": module});
        connection
            .set_up(&json!({"clientVersion": "Nacos-Java-Client:v2.2.0", "tenant": "", "labels": labels}))
            .await?;
        // A set-up without abilities has no acknowledgement. The first accepted request shows that it has arrived.
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while connection.request("HealthCheckRequest", &json!({})).await?.body["resultCode"] != 200 {
            ensure!(Instant::now() < deadline, "{main} does not register the connection");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(connection)
    }

    /// Opens the stream of pushes with this `ConnectionSetupRequest`.
    ///
    /// # Errors
    /// Fails if the transport is closed.
    pub async fn set_up(&mut self, request: &Value) -> anyhow::Result<()> {
        let (response, mut stream) = self.stream("/BiRequestStream/requestBiStream").await?;
        stream.send_data(encode("ConnectionSetupRequest", request, None)?, false)?;
        let (sender, pushes) = unbounded_channel();
        self.pushes = Some(pushes);
        self.tasks.spawn(acknowledge(response, stream, sender));
        Ok(())
    }

    /// The response to a request, which may be a refusal.
    ///
    /// # Errors
    /// Fails if there is none within [`WAIT_TIMEOUT`].
    pub async fn request(&mut self, kind: &str, request: &Value) -> anyhow::Result<Received> {
        let (response, mut stream) = self.stream("/Request/request").await?;
        stream.send_data(encode(kind, request, self.token.as_deref())?, true)?;
        let read = async {
            let mut body = response.await?.into_body();
            let mut buffer = BytesMut::new();
            let received = decode(&mut body, &mut buffer).await?.context("the call ends without a response")?;
            // A stream that is dropped before its end costs the server a reset.
            ensure!(decode(&mut body, &mut buffer).await?.is_none(), "the call has two responses");
            anyhow::Ok(received)
        };
        timeout(WAIT_TIMEOUT, read).await.with_context(|| format!("{kind} gets no response"))?
    }

    /// The body of the response to a request that must succeed.
    ///
    /// # Errors
    /// Fails if the server refuses it.
    pub async fn call(&mut self, kind: &str, request: &Value) -> anyhow::Result<Value> {
        let body = self.request(kind, request).await?.body;
        ensure!(body["resultCode"] == 200, "{} refuses {kind} {request}: {body}", self.address);
        Ok(body)
    }

    /// Registers an ephemeral instance on loopback, in the default group.
    ///
    /// # Errors
    /// Fails if the server refuses it.
    pub async fn register(&mut self, service: &str, port: u64) -> anyhow::Result<()> {
        let instance = json!({
            "ip": "127.0.0.1", "port": port, "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true,
            "clusterName": "DEFAULT", "metadata": {"version": "1.0.0"},
        });
        let request = json!({
            "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "type": "registerInstance",
            "instance": instance,
        });
        self.call("InstanceRequest", &request).await.map(drop)
    }

    /// Waits for the next push of this type, and passes over others.
    ///
    /// # Errors
    /// Fails if the stream ends, or after `limit`.
    pub async fn push(&mut self, kind: &str, limit: Duration) -> anyhow::Result<Received> {
        let pushes = self.pushes.as_mut().context("the connection is not set up")?;
        let next = async {
            loop {
                let push = pushes.recv().await.context("the stream of pushes has ended")?;
                if push.kind == kind {
                    return anyhow::Ok(push);
                }
            }
        };
        timeout(limit, next).await.with_context(|| format!("no {kind} within {limit:?}"))?
    }

    async fn stream(&mut self, path: &str) -> anyhow::Result<(ResponseFuture, SendStream<Bytes>)> {
        let request = ::http::Request::post(format!("http://{}{path}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        Ok(self.sender.send_request(request, false)?)
    }
}

/// Answers each push that has an ID, and passes all of them on.
async fn acknowledge(
    response: ResponseFuture,
    mut stream: SendStream<Bytes>,
    pushes: UnboundedSender<Received>,
) -> anyhow::Result<()> {
    let mut body = response.await?.into_body();
    let mut buffer = BytesMut::new();
    while let Some(push) = decode(&mut body, &mut buffer).await? {
        if let Some(id) = push.body.get("requestId") {
            let acknowledgement = json!({"resultCode": 200, "errorCode": 0, "success": true, "requestId": id});
            stream.send_data(encode(&push.kind.replace("Request", "Response"), &acknowledgement, None)?, false)?;
        }
        if pushes.send(push).is_err() {
            break;
        }
    }
    Ok(())
}

fn encode(kind: &str, body: &Value, token: Option<&str>) -> anyhow::Result<Bytes> {
    let headers = token.map(|token| ("accessToken".to_owned(), token.to_owned())).into_iter().collect();
    let metadata = Metadata { kind: kind.to_owned(), headers, client_ip: "127.0.0.1".to_owned() };
    let payload = Payload { metadata: Some(metadata), body: Some(Any { value: serde_json::to_vec(body)? }) };
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + payload.encoded_len());
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(payload.encoded_len())?);
    payload.encode(&mut bytes)?;
    Ok(bytes.freeze())
}

/// The next message of a stream, or `None` at its end.
async fn decode(body: &mut RecvStream, buffer: &mut BytesMut) -> anyhow::Result<Option<Received>> {
    loop {
        if let Some(mut length) = buffer.get(1..PREFIX_BYTES) {
            let end = PREFIX_BYTES + usize::try_from(length.get_u32())?;
            if buffer.len() >= end {
                let payload = Payload::decode(&buffer.split_to(end)[PREFIX_BYTES..])?;
                let kind = payload.metadata.context("the payload has no metadata")?.kind;
                let body = serde_json::from_slice(&payload.body.context("the payload has no body")?.value)?;
                return Ok(Some(Received { kind, body, at: Instant::now() }));
            }
        }
        let Some(data) = body.data().await.transpose()? else { return Ok(None) };
        body.flow_control().release_capacity(data.len())?;
        buffer.extend_from_slice(&data);
    }
}
