//! A member in this process, and connections that send requests as brokers do.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use conclave_kafka::FRONT_END;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{
    ApiKey, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest,
    BrokerRegistrationResponse, FetchRequest, RequestHeader,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request, StrBytes};
use node::{Limits, MemberAddress, NodeId, Options, Running, Timing, start};
use server::{FrontEnd as _, Listen, Opening, bind};
use settings::Section;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// How long anything may take before the test fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const CLUSTER_ID: &str = "hYv6ErMhQUC93bEqWBO0Sw";

/// A lone member that serves brokers.
pub(crate) struct Member {
    pub(crate) address: SocketAddr,
    _running: Running,
    _shutdown: watch::Sender<bool>,
    _folder: TempDir,
}

impl Member {
    /// With these settings beside the cluster ID.
    pub(crate) async fn start(further: &[(&str, &str)]) -> Member {
        let folder = tempfile::tempdir().unwrap();
        let mut settings: Section = FRONT_END.settings();
        settings.read("kafka.cluster_id", CLUSTER_ID).unwrap();
        further.iter().for_each(|(key, value)| settings.read(key, value).unwrap());
        let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
        let address = port.local_addr().unwrap();
        let member = MemberAddress {
            id: NodeId(1),
            name: "m1".into(),
            peer: ports::free_address(),
            client: BTreeMap::from([("kafka".to_owned(), address.to_string())]),
            priority: 0,
        };
        let options = Options {
            ensemble: "test".into(),
            id: NodeId(1),
            members: vec![member],
            join: false,
            listen_peer: None,
            encryption: None,
            data: folder.path().join("m1"),
            timing: Timing::default(),
            limits: Limits::default(),
        };
        let (base, data) = (folder.path(), folder.path());
        let opening = Opening { settings: &settings, base, data, ports: vec![port], encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let running = start(options, vec![FRONT_END.protocol(&settings)]).await.unwrap();
        let shutdown = watch::Sender::new(false);
        tokio::spawn(opened.serve(running.handle(), shutdown.subscribe()).unwrap());
        Member { address, _running: running, _shutdown: shutdown, _folder: folder }
    }

    pub(crate) async fn connect(&self) -> Client {
        Client { socket: TcpStream::connect(self.address).await.unwrap(), number: 0 }
    }
}

/// A connection.
pub(crate) struct Client {
    pub(crate) socket: TcpStream,
    number: i32,
}

impl Client {
    pub(crate) async fn send(&mut self, frame: &[u8]) {
        self.socket.write_u32(frame.len().try_into().unwrap()).await.unwrap();
        self.socket.write_all(frame).await.unwrap();
    }

    /// The next answer without its length. `None`: the connection is closed.
    pub(crate) async fn receive(&mut self) -> Option<Bytes> {
        let received = async {
            let length = self.socket.read_u32().await.ok()?;
            let mut frame = vec![0; length as usize];
            self.socket.read_exact(&mut frame).await.ok()?;
            Some(frame.into())
        };
        timeout(PATIENCE, received).await.unwrap()
    }

    /// Sends a request and returns its answer.
    pub(crate) async fn ask<R: Request>(&mut self, request: &R, version: i16) -> R::Response {
        let key = ApiKey::try_from(R::KEY).unwrap();
        self.number += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.number)
            .with_client_id(Some(StrBytes::from_static_str("test")));
        let mut frame = Vec::new();
        header.encode(&mut frame, key.request_header_version(version)).unwrap();
        request.encode(&mut frame, version).unwrap();
        self.send(&frame).await;
        let mut answer = self.receive().await.expect("the connection stays");
        assert_eq!(answer.get_i32(), self.number);
        if key.response_header_version(version) > 0 {
            assert_eq!(answer.get_u8(), 0);
        }
        R::Response::decode(&mut answer, version).unwrap()
    }

    /// Reads the metadata log as broker `broker` from `offset` on, and finds the epoch by itself as brokers do.
    pub(crate) async fn fetch(&mut self, broker: i32, offset: i64) -> PartitionData {
        let fetched = async {
            let mut epoch = 0;
            loop {
                let answer = self.ask(&fetch(CLUSTER_ID, broker, offset, epoch), 17).await;
                let partition = answer.responses[0].partitions[0].clone();
                if partition.error_code == 0 {
                    return partition;
                }
                epoch = partition.current_leader.leader_epoch;
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, fetched).await.unwrap()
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
