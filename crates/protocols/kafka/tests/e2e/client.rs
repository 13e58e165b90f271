//! A member in this process, and connections that send requests as brokers do.

use std::net::{Ipv6Addr, SocketAddr};

use bytes::{Buf as _, Bytes};
use conclave_kafka::FRONT_END;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{
    ApiKey, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest,
    BrokerRegistrationResponse, CreateTopicsRequest, DefaultPrincipalData, EnvelopeRequest, FetchRequest,
    RequestHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request, StrBytes};
use node::{Limits, MemoryUse};
use test_kit::{Cluster, eventually, patient_limits, within};
use tls::{MaybeTls, MutualTls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use uuid::Uuid;

pub(crate) const CLUSTER_ID: &str = "hYv6ErMhQUC93bEqWBO0Sw";

const IDENTITY: &[(&str, &str)] = &[("kafka.cluster_id", CLUSTER_ID)];

/// Members with these settings beside the cluster ID.
pub(crate) fn cluster(count: usize, further: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, &[IDENTITY, further].concat())
}

/// A member that serves brokers.
pub(crate) struct Member {
    pub(crate) address: SocketAddr,
    pub(crate) running: test_kit::Member,
}

impl Member {
    pub(crate) fn new(running: test_kit::Member) -> Member {
        Member { address: running.address(0).parse().unwrap(), running }
    }

    /// The only member of an ensemble, with these settings beside the cluster ID.
    pub(crate) async fn start(further: &[(&str, &str)]) -> Member {
        Member::limited(further, patient_limits()).await
    }

    /// The same with these limits.
    pub(crate) async fn limited(further: &[(&str, &str)], limits: Limits) -> Member {
        Member::new(cluster(1, further).limits(limits).start_one().await)
    }

    /// Stops the member, and starts it on its data with other settings.
    pub(crate) async fn restart(mut self, further: &[(&str, &str)]) -> Member {
        self.running.plan.set_keys(&[IDENTITY, further].concat());
        Member::new(self.running.restart().await)
    }

    /// Waits until the connections hold such a part of the budget of memory.
    pub(crate) async fn wait_for_memory(&self, wanted: impl Fn(&MemoryUse) -> bool) -> MemoryUse {
        let protocol = FRONT_END.default_protocol().id();
        let used = async || self.running.handle().memory().uses().remove(&protocol).filter(&wanted);
        eventually("the use of memory", used).await
    }

    pub(crate) async fn connect(&self) -> Client {
        Client { socket: MaybeTls::Plain(TcpStream::connect(self.address).await.unwrap()), number: 0 }
    }

    /// Connects by TLS, with the certificate of `client`.
    pub(crate) async fn connect_as(&self, client: &MutualTls) -> Client {
        let socket = TcpStream::connect(self.address).await.unwrap();
        Client { socket: client.connect(&self.address.to_string(), socket).await.unwrap(), number: 0 }
    }
}

/// A connection.
pub(crate) struct Client {
    socket: MaybeTls,
    number: i32,
}

impl Client {
    pub(crate) async fn send(&mut self, frame: &[u8]) {
        self.socket.write_u32(frame.len().try_into().unwrap()).await.unwrap();
        self.socket.write_all(frame).await.unwrap();
        self.socket.flush().await.unwrap();
    }

    /// The next answer without its length. `None`: the connection is closed.
    pub(crate) async fn receive(&mut self) -> Option<Bytes> {
        let received = async {
            let length = self.socket.read_u32().await.ok()?;
            let mut frame = vec![0; length as usize];
            self.socket.read_exact(&mut frame).await.ok()?;
            Some(frame.into())
        };
        within(received).await
    }

    /// Sends a request and returns its answer.
    pub(crate) async fn ask<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        self.number += 1;
        self.send(&framed(request, version, self.number)).await;
        let answer = self.receive().await.expect("the connection stays");
        unframed::<R>(answer, version, self.number)
    }

    /// Forwards the request of a user at `[::1]`, as a broker does. The error is the code for the envelope.
    pub(crate) async fn forward<R: Request>(
        &mut self,
        user: &str,
        request: &R,
        version: i16,
    ) -> Result<R::Response, i16> {
        let mut principal = vec![0, 0];
        let named = DefaultPrincipalData::default().with_type("User".into()).with_name(user.to_owned().into());
        named.encode(&mut principal, 0).unwrap();
        let envelope = EnvelopeRequest::default()
            .with_request_data(framed(request, version, 0).into())
            .with_request_principal(Some(principal.into()))
            .with_client_host_address(Ipv6Addr::LOCALHOST.octets().to_vec().into());
        let answer = self.ask(&envelope, 0).await;
        if answer.error_code == 0 {
            Ok(unframed::<R>(answer.response_data.unwrap(), version, 0))
        } else {
            Err(answer.error_code)
        }
    }

    /// Reads the metadata log as broker `broker` from `offset` on, and finds the epoch by itself as brokers do.
    pub(crate) async fn fetch(&mut self, broker: i32, offset: i64) -> PartitionData {
        let mut epoch = 0;
        eventually("a fetch without an error", async || {
            let answer = self.ask(&fetch(CLUSTER_ID, broker, offset, epoch), 17).await;
            let partition = answer.responses[0].partitions[0].clone();
            epoch = partition.current_leader.leader_epoch;
            (partition.error_code == 0).then_some(partition)
        })
        .await
    }

    /// Registers a broker with this address and has it unfenced; returns its epoch.
    pub(crate) async fn start_broker(&mut self, broker: i32, address: SocketAddr) -> i64 {
        self.fetch(broker, 0).await;
        let answer: BrokerRegistrationResponse = self.ask(&registration(CLUSTER_ID, broker, address), 4).await;
        assert_eq!(answer.error_code, 0);
        let epoch = answer.broker_epoch;
        let answer = self.heartbeat(broker, epoch).await;
        assert_eq!((answer.error_code, answer.is_fenced), (0, false));
        epoch
    }

    /// The heartbeat of a broker that has read everything and wants to serve.
    pub(crate) async fn heartbeat(&mut self, broker: i32, epoch: i64) -> BrokerHeartbeatResponse {
        let heartbeat = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(broker))
            .with_broker_epoch(epoch)
            .with_current_metadata_offset(i64::MAX);
        self.ask(&heartbeat, 1).await
    }
}

pub(crate) fn fetch(cluster_id: &str, broker: i32, offset: i64, epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_current_leader_epoch(epoch)
        .with_last_fetched_epoch(epoch);
    let topic = FetchTopic::default().with_topic_id(Uuid::from_u128(1)).with_partitions(vec![partition]);
    FetchRequest::default()
        .with_cluster_id(Some(StrBytes::from_string(cluster_id.to_owned())))
        .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(broker)))
        .with_max_wait_ms(500)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
}

pub(crate) fn registration(cluster_id: &str, broker: i32, address: SocketAddr) -> BrokerRegistrationRequest {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let listener = Listener::default()
        .with_name(text("PLAINTEXT"))
        .with_host(text(&address.ip().to_string()))
        .with_port(address.port());
    let features = [("metadata.version", 7, 33), ("group.version", 0, 1), ("transaction.version", 0, 2)];
    let others = [("eligible.leader.replicas.version", 0, 1), ("kraft.version", 0, 1)];
    let features = features.into_iter().chain(others).map(|(name, min, max)| {
        Feature::default().with_name(text(name)).with_min_supported_version(min).with_max_supported_version(max)
    });
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(broker))
        .with_cluster_id(text(cluster_id))
        .with_incarnation_id(Uuid::from_u128(1000 + u128::from(broker.unsigned_abs())))
        .with_listeners(vec![listener])
        .with_features(features.collect())
        .with_log_dirs(vec![Uuid::from_u128(2000 + u128::from(broker.unsigned_abs()))])
        .with_previous_broker_epoch(-1)
}

/// A request behind its header.
fn framed<R: Request>(request: &R, version: i16, number: i32) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(number)
        .with_client_id(Some(StrBytes::from_static_str("test")));
    let mut frame = Vec::new();
    header.encode(&mut frame, ApiKey::try_from(R::KEY).unwrap().request_header_version(version)).unwrap();
    request.encode(&mut frame, version).unwrap();
    frame
}

fn unframed<R: Request>(mut answer: Bytes, version: i16, number: i32) -> R::Response {
    assert_eq!(answer.get_i32(), number);
    if ApiKey::try_from(R::KEY).unwrap().response_header_version(version) > 0 {
        assert_eq!(answer.get_u8(), 0);
    }
    R::Response::decode(&mut answer, version).unwrap()
}

pub(crate) fn creation(topic: &str, partitions: i32) -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(TopicName(topic.to_owned().into()));
    CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(partitions).with_replication_factor(1)])
}
