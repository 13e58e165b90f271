//! A member in this process, and connections that send requests as brokers do.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use conclave_kafka::FRONT_END;
use frontend::{FrontEnd as _, Listen, OpenContext, Port, ProtocolView, bind};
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
use node::{Limits, MemberAddress, MemoryUse, NodeId, Options, Protocol, Running, Timing, start};
use settings::Section;
use tempfile::TempDir;
use tls::{MaybeTls, MutualTls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// How long anything may take before the test fails.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const CLUSTER_ID: &str = "hYv6ErMhQUC93bEqWBO0Sw";

fn listed(id: u64, peer: String, port: &Port) -> MemberAddress {
    let client = BTreeMap::from([("kafka".to_owned(), port.local_addr().unwrap().to_string())]);
    MemberAddress { id: NodeId(id), name: format!("m{id}"), peer, client, priority: 0 }
}

/// A member that serves brokers.
pub(crate) struct Member {
    pub(crate) address: SocketAddr,
    peer: String,
    pub(crate) running: Running,
    /// `None` if it serves no brokers.
    pub(crate) view: Option<Arc<dyn ProtocolView>>,
    shutdown: watch::Sender<bool>,
    folder: TempDir,
}

impl Member {
    /// With these settings beside the cluster ID.
    pub(crate) async fn start(further: &[(&str, &str)]) -> Member {
        Member::limited(further, Limits::default()).await
    }

    /// The same with these limits.
    pub(crate) async fn limited(further: &[(&str, &str)], limits: Limits) -> Member {
        Member::start_in(tempfile::tempdir().unwrap(), test_kit::free_address(), further, limits).await
    }

    /// The same with this protocol in the place of Kafka's.
    pub(crate) async fn deciding_by(further: &[(&str, &str)], protocol: Arc<dyn Protocol>) -> Member {
        let (folder, port) = (tempfile::tempdir().unwrap(), bind(&Listen::at("127.0.0.1:0")).await.unwrap());
        let all = [listed(1, test_kit::free_address(), &port)];
        Member::start_among(folder, (&all, 0), port, further, Some(protocol), Limits::default()).await
    }

    /// Stops the member, and starts it on its data with other settings.
    pub(crate) async fn restart(self, further: &[(&str, &str)]) -> Member {
        self.shutdown.send_replace(true);
        self.running.stop().await;
        Member::start_in(self.folder, self.peer, further, Limits::default()).await
    }

    /// Three members, each with a further protocol that is made for its place.
    pub(crate) async fn start_three(
        further: &[(&str, &str)],
        other: impl Fn(usize) -> Arc<dyn Protocol>,
    ) -> Vec<Member> {
        Member::start_three_serving(0, further, |place| Some(other(place))).await
    }

    /// The same, but the members before the place `first` serve no brokers.
    pub(crate) async fn start_three_serving(
        first: usize,
        further: &[(&str, &str)],
        other: impl Fn(usize) -> Option<Arc<dyn Protocol>>,
    ) -> Vec<Member> {
        let mut ports = Vec::new();
        for _ in 0..3 {
            ports.push(bind(&Listen::at("127.0.0.1:0")).await.unwrap());
        }
        let mut all: Vec<_> = (1..).zip(&ports).map(|(id, port)| listed(id, test_kit::free_address(), port)).collect();
        all[..first].iter_mut().for_each(|member| member.client.clear());
        let mut members = Vec::new();
        for (place, port) in ports.into_iter().enumerate() {
            members.push(
                Member::start_among(
                    tempfile::tempdir().unwrap(),
                    (&all, place),
                    port,
                    further,
                    other(place),
                    Limits::default(),
                )
                .await,
            );
        }
        members
    }

    async fn start_in(folder: TempDir, peer: String, further: &[(&str, &str)], limits: Limits) -> Member {
        let port = bind(&Listen::at("127.0.0.1:0")).await.unwrap();
        Member::start_among(folder, (&[listed(1, peer, &port)], 0), port, further, None, limits).await
    }

    async fn start_among(
        folder: TempDir,
        (all, place): (&[MemberAddress], usize),
        port: Port,
        further: &[(&str, &str)],
        other: Option<Arc<dyn Protocol>>,
        limits: Limits,
    ) -> Member {
        let mut settings: Section = FRONT_END.settings();
        settings.read("kafka.cluster_id", CLUSTER_ID).unwrap();
        further.iter().for_each(|(key, value)| settings.read(key, value).unwrap());
        let (address, peer) = (port.local_addr().unwrap(), all[place].peer.clone());
        let options = Options {
            ensemble: "test".into(),
            id: all[place].id,
            members: all.to_vec(),
            join: false,
            listen_peer: None,
            encryption: None,
            data: folder.path().join("m1"),
            timing: Timing::default(),
            limits,
        };
        let (base, data) = (folder.path(), folder.path());
        let opening = OpenContext { settings: &settings, base, data, ports: vec![port], encrypted_peers: false };
        let opened = FRONT_END.open(opening).await.unwrap();
        let own =
            Some(FRONT_END.protocol(&settings)).filter(|own| other.as_ref().is_none_or(|other| other.id() != own.id()));
        let protocols = other.into_iter().chain(own).collect();
        let running = start(options, protocols).await.unwrap();
        let shutdown = watch::Sender::new(false);
        let view = (!all[place].client.is_empty()).then(|| {
            let serving = opened.serve(running.handle(), shutdown.subscribe()).unwrap();
            tokio::spawn(serving.work);
            serving.view
        });
        Member { address, peer, running, view, shutdown, folder }
    }

    pub(crate) async fn wait_until_it_leads(&self) {
        let mut status = self.running.handle().status_changes();
        timeout(TEST_TIMEOUT, status.wait_for(|status| status.leader.is_some())).await.unwrap().unwrap();
    }

    /// Waits until the connections hold such a part of the budget of memory.
    pub(crate) async fn wait_for_memory(&self, wanted: impl Fn(&MemoryUse) -> bool) -> MemoryUse {
        let protocol = FRONT_END.protocol(&FRONT_END.settings()).id();
        let reached = async {
            loop {
                match self.running.handle().memory().uses().remove(&protocol).filter(&wanted) {
                    Some(used) => return used,
                    None => sleep(Duration::from_millis(5)).await,
                }
            }
        };
        timeout(TEST_TIMEOUT, reached).await.unwrap()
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
        timeout(TEST_TIMEOUT, received).await.unwrap()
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
        timeout(TEST_TIMEOUT, fetched).await.unwrap()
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
