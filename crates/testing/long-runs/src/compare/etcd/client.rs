//! A lean client of etcd's API: gRPC on HTTP/2 without a library between. The load shares its processors with the servers, so it
//! has to be cheap.

use anyhow::{Context as _, ensure};
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Method, Request};
use prost::Message;
use prost::bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use super::endpoint::Endpoint;

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const PUT: &str = "/etcdserverpb.KV/Put";
pub(super) const TRANSACTION: &str = "/etcdserverpb.KV/Txn";
pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// Bytes that a server may send before they are read.
const WINDOW: u32 = 1 << 20;

/// What stands before each message: whether it is compressed, and its length.
pub(super) const FRAME_BYTES: usize = 5;

/// A connection. Clones share it.
#[derive(Clone)]
pub(crate) struct Client {
    sender: SendRequest<Bytes>,
    address: String,
}

impl Client {
    /// Connects to a member.
    ///
    /// # Errors
    /// It does not serve.
    pub(crate) async fn connect(member: &Endpoint) -> anyhow::Result<Client> {
        let socket = member.connect().await?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW).initial_connection_window_size(16 * WINDOW);
        let (sender, connection) = builder.handshake(socket).await?;
        // Its end is noticed by the calls.
        tokio::spawn(connection);
        Ok(Client { sender, address: member.address.clone() })
    }

    /// Calls a method that has one answer. `None`: the answer is empty.
    ///
    /// # Errors
    /// The call fails, or is refused.
    pub(crate) async fn call(&mut self, path: &str, request: &impl Message) -> anyhow::Result<Bytes> {
        let (mut asking, answers) = self.open(path).await?;
        asking.send_data(framed(request), true)?;
        let mut answers = answers.await?;
        let answer = answers.next().await?.context("the answer is missing")?;
        ensure!(answers.next().await?.is_none(), "there is more than one answer");
        Ok(answer)
    }

    /// Makes these changes in one transaction, and returns its revision.
    pub(super) async fn write_all(&mut self, success: Vec<pb::RequestOp>) -> anyhow::Result<i64> {
        revision_of(self.call(TRANSACTION, &pb::TxnRequest { success, ..Default::default() }).await?)
    }

    /// Begins a call whose requests and answers are streams.
    ///
    /// # Errors
    /// The connection is gone.
    pub(crate) async fn open(
        &mut self,
        path: &str,
    ) -> anyhow::Result<(SendStream<Bytes>, impl Future<Output = anyhow::Result<Answers>> + use<>)> {
        let request = Request::builder()
            .method(Method::POST)
            .uri(format!("http://{}{path}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        std::future::poll_fn(|context| self.sender.poll_ready(context)).await?;
        let (response, asking) = self.sender.send_request(request, false)?;
        let answers = async {
            let response = response.await?;
            succeeded(response.headers())?;
            Ok(Answers { body: response.into_body(), read: BytesMut::new() })
        };
        Ok((asking, answers))
    }
}

/// The messages that answer a call.
pub(crate) struct Answers {
    body: RecvStream,
    read: BytesMut,
}

impl Answers {
    /// The next one; `None` at the end.
    ///
    /// # Errors
    /// The call is refused, or broken off.
    pub(crate) async fn next(&mut self) -> anyhow::Result<Option<Bytes>> {
        loop {
            if let Some(mut head) = self.read.get(..FRAME_BYTES) {
                ensure!(head.get_u8() == 0, "the answer is compressed");
                let length = head.get_u32() as usize;
                if self.read.len() >= FRAME_BYTES + length {
                    self.read.advance(FRAME_BYTES);
                    return Ok(Some(self.read.split_to(length).freeze()));
                }
            }
            let Some(data) = self.body.data().await else { break };
            let data = data?;
            self.body.flow_control().release_capacity(data.len())?;
            self.read.extend_from_slice(&data);
        }
        ensure!(self.read.is_empty(), "the answer ends too early");
        let trailers = self.body.trailers().await?.context("the answer has no status")?;
        succeeded(&trailers)?;
        Ok(None)
    }
}

/// Refuses headers and trailers that tell of a failure.
fn succeeded(headers: &HeaderMap) -> anyhow::Result<()> {
    let status = headers.get("grpc-status").is_none_or(|status| status == "0");
    ensure!(status, "refused: {:?} {:?}", headers.get("grpc-status"), headers.get("grpc-message"));
    Ok(())
}

/// A message as it is sent.
pub(crate) fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(FRAME_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length).expect("requests are small"));
    message.encode(&mut bytes).expect("there is room");
    bytes.freeze()
}

pub(super) fn put(key: &[u8], value: &[u8]) -> pb::RequestOp {
    let put = pb::PutRequest { key: key.to_vec(), value: value.to_vec(), ..Default::default() };
    pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
}

/// The revision in the response to a transaction that must succeed.
pub(super) fn revision_of(response: Bytes) -> anyhow::Result<i64> {
    let response = pb::TxnResponse::decode(response)?;
    ensure!(response.succeeded, "a guard fails although no other client writes its key: {response:?}");
    Ok(response.header.context("the response has no header")?.revision)
}
