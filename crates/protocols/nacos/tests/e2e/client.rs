//! A gRPC client on `tonic`, with its own copy of the messages.

use std::collections::BTreeMap;

use axum::http::uri::PathAndQuery;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::{Member, within};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Payload {
    #[prost(message, required, tag = "2")]
    metadata: Metadata,
    #[prost(message, required, tag = "3")]
    body: Any,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    type_name: String,
    #[prost(btree_map = "string, string", tag = "7")]
    headers: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Any {
    #[prost(string, tag = "2")]
    value: String,
}

/// A response or a push.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) type_name: String,
    pub(crate) body: Value,
}

impl Payload {
    pub(crate) fn new(type_name: &str, body: &impl ToString) -> Payload {
        let metadata = Metadata { type_name: type_name.to_owned(), headers: BTreeMap::new() };
        Payload { metadata, body: Any { value: body.to_string() } }
    }

    pub(crate) fn with_token(mut self, token: &str) -> Payload {
        self.metadata.headers.insert("accessToken".to_owned(), token.to_owned());
        self
    }

    pub(crate) fn read(self) -> Message {
        Message { type_name: self.metadata.type_name, body: serde_json::from_str(&self.body.value).unwrap() }
    }
}

impl Message {
    pub(crate) fn acknowledgement(&self) -> Payload {
        let body = json!({"requestId": self.body["requestId"], "resultCode": 200, "errorCode": 0});
        Payload::new(&self.type_name.replace("Request", "Response"), &body)
    }
}

/// A connection without a set-up.
pub(crate) struct Transport(Channel);

impl Transport {
    pub(crate) async fn to(address: &str) -> Transport {
        Transport::with_window(address, None).await
    }

    /// The member can send `window` bytes on a stream that is not read.
    pub(crate) async fn with_window(address: &str, window: Option<u32>) -> Transport {
        let endpoint = Channel::from_shared(format!("http://{address}")).unwrap().initial_stream_window_size(window);
        Transport(within(endpoint.connect()).await.unwrap())
    }

    async fn ready(&self) -> Grpc<Channel> {
        let mut grpc = Grpc::new(self.0.clone()).max_decoding_message_size(usize::MAX);
        within(grpc.ready()).await.unwrap();
        grpc
    }

    pub(crate) async fn call(&self, payload: Payload) -> Result<Message, Status> {
        let mut grpc = self.ready().await;
        let path = PathAndQuery::from_static("/Request/request");
        let response = grpc.unary(Request::new(payload), path, ProstCodec::<Payload, Payload>::default());
        Ok(within(response).await?.into_inner().read())
    }

    /// Opens the stream with a set-up, and acknowledges each push. Nacos sends the head of its response only with the first push.
    pub(crate) async fn acknowledge_all(&self, setup: Payload) {
        let mut grpc = self.ready().await;
        let (sender, requests) = mpsc::unbounded_channel();
        sender.send(setup).unwrap();
        tokio::spawn(async move {
            let path = PathAndQuery::from_static("/BiRequestStream/requestBiStream");
            let request = Request::new(UnboundedReceiverStream::new(requests));
            let Ok(response) = grpc.streaming(request, path, ProstCodec::<Payload, Payload>::default()).await else {
                return;
            };
            let mut pushes = response.into_inner();
            while let Ok(Some(push)) = pushes.message().await {
                // It fails only once the stream has ended.
                let _ = sender.send(push.read().acknowledgement());
            }
        });
    }

    /// Opens the stream, and sends nothing.
    pub(crate) async fn stream(&self) -> Result<(mpsc::UnboundedSender<Payload>, Streaming<Payload>), Status> {
        let mut grpc = self.ready().await;
        let path = PathAndQuery::from_static("/BiRequestStream/requestBiStream");
        let (sender, requests) = mpsc::unbounded_channel();
        let response =
            grpc.streaming(Request::new(UnboundedReceiverStream::new(requests)), path, ProstCodec::default());
        Ok((sender, within(response).await?.into_inner()))
    }
}

/// A connection that is set up. It closes when this value is dropped.
pub(crate) struct Client {
    /// The `connectionId`.
    pub(crate) id: String,
    /// Sent with each call.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) transport: Transport,
    stream: mpsc::UnboundedSender<Payload>,
    pushes: mpsc::UnboundedReceiver<Message>,
    reader: JoinHandle<()>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Client {
    /// `module` is `config`, `naming` or `lock`.
    pub(crate) async fn connect(member: &Member, module: &str) -> Client {
        Client::with_labels(member, &[("source", "sdk"), ("module", module)]).await
    }

    pub(crate) async fn with_labels(member: &Member, labels: &[(&str, &str)]) -> Client {
        Client::of_version(member, "Nacos-Java-Client:v2.5.1", labels).await
    }

    pub(crate) async fn of_version(member: &Member, version: &str, labels: &[(&str, &str)]) -> Client {
        let transport = Transport::to(&member.grpc_address).await;
        let checked = transport.call(Payload::new("ServerCheckRequest", &"{}")).await.unwrap();
        let id = checked.body["connectionId"].as_str().unwrap_or_else(|| panic!("{checked:?}")).to_owned();
        let (stream, mut received) = transport.stream().await.unwrap();
        let labels: BTreeMap<&str, &str> = labels.iter().copied().collect();
        let setup = json!({"clientVersion": version, "tenant": "", "labels": labels, "abilityTable": {}});
        stream.send(Payload::new("ConnectionSetupRequest", &setup)).unwrap();
        assert_eq!(within(received.message()).await.unwrap().unwrap().read().type_name, "SetupAckRequest");
        let (pushed, pushes) = mpsc::unbounded_channel();
        let responses = stream.clone();
        let reader = tokio::spawn(async move {
            while let Ok(Some(payload)) = received.message().await {
                let push = payload.read();
                // Both fail only once the client is dropped.
                if push.type_name == "ClientDetectionRequest" {
                    let _ = responses.send(push.acknowledgement());
                } else {
                    let _ = pushed.send(push);
                }
            }
        });
        Client { id, headers: BTreeMap::new(), transport, stream, pushes, reader }
    }

    pub(crate) async fn call(&self, type_name: &str, body: Value) -> Message {
        let mut payload = Payload::new(type_name, &body);
        payload.metadata.headers.clone_from(&self.headers);
        self.transport.call(payload).await.unwrap()
    }

    /// The body of a response that must be a success.
    pub(crate) async fn ok(&self, type_name: &str, body: Value) -> Value {
        let response = self.call(type_name, body).await;
        assert_eq!(
            (&response.body["resultCode"], &response.body["errorCode"]),
            (&json!(200), &json!(0)),
            "{response:?}"
        );
        response.body
    }

    pub(crate) fn has_push(&self) -> bool {
        !self.pushes.is_empty()
    }

    /// The next push but a detection. `None`: the stream has ended.
    pub(crate) async fn next_push(&mut self) -> Option<Message> {
        within(self.pushes.recv()).await
    }

    /// The next push, which is not acknowledged.
    pub(crate) async fn push(&mut self) -> Message {
        self.next_push().await.expect("the stream is open")
    }

    pub(crate) async fn acknowledge(&self, push: &Message) {
        self.stream.send(push.acknowledgement()).unwrap();
        tokio::task::yield_now().await;
    }

    pub(crate) async fn acknowledged_push(&mut self) -> Message {
        let push = self.push().await;
        self.acknowledge(&push).await;
        push
    }
}
