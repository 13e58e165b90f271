//! Stand-in brokers: they register and send heartbeats, and hold no records. So a controller can have more partitions than real brokers
//! on one machine could. They work with Kafka's own controllers too.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::{
    ApiKey, BrokerHeartbeatRequest, BrokerRegistrationRequest, CreateTopicsRequest, DescribeQuorumRequest,
    FetchRequest, RequestHeader, ResponseHeader, TopicName, describe_quorum_response,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request};
use test_kit::Wait;
use uuid::Uuid;

use crate::{WAIT_TIMEOUT, free_addresses};

/// The time between two heartbeats, and the wait for the answer to one.
const BEAT: Duration = Duration::from_millis(500);

/// The pause between two looks at a controller.
const PAUSE: Duration = Duration::from_millis(50);

/// A connection to a controller.
pub struct ControllerClient(TcpStream);

impl ControllerClient {
    /// Connects, and waits until the controller is the active one.
    ///
    /// # Errors
    /// Fails if it does not become that.
    pub fn connect(address: &str) -> anyhow::Result<ControllerClient> {
        Wait::new("an active controller").interval(PAUSE).until(|| {
            let mut client = ControllerClient::open(address, WAIT_TIMEOUT)?;
            // The first fetch begins the metadata log of an ensemble.
            client.ask(&FetchRequest::default(), 17)?;
            client.high_watermark().map(|_| client)
        })
    }

    /// Connects to a controller, or to a broker that forwards to one. `time_limit` holds for the connection and for each answer.
    ///
    /// # Errors
    /// Fails if no server accepts the connection.
    pub fn open(address: &str, time_limit: Duration) -> anyhow::Result<ControllerClient> {
        let socket = TcpStream::connect_timeout(&address.parse()?, time_limit);
        let socket = socket.with_context(|| format!("no server at {address}"))?;
        socket.set_read_timeout(Some(time_limit))?;
        socket.set_nodelay(true)?;
        Ok(ControllerClient(socket))
    }

    /// Sends a request and reads its answer.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn ask<R: Request>(&mut self, request: &R, version: i16) -> anyhow::Result<R::Response> {
        let key = ApiKey::try_from(R::KEY).ok().context("an unknown request")?;
        let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        let mut frame = vec![0; 4];
        header.encode(&mut frame, key.request_header_version(version))?;
        request.encode(&mut frame, version)?;
        let mut length = u32::try_from(frame.len() - 4)?.to_be_bytes();
        frame[..4].copy_from_slice(&length);
        self.0.write_all(&frame)?;
        self.0.read_exact(&mut length)?;
        frame.resize(u32::from_be_bytes(length) as usize, 0);
        self.0.read_exact(&mut frame)?;
        let answer = &mut &frame[..];
        ResponseHeader::decode(answer, key.response_header_version(version))?;
        R::Response::decode(answer, version)
    }

    /// The end of the committed metadata log.
    ///
    /// # Errors
    /// Fails if the controller is not the active one.
    pub fn high_watermark(&mut self) -> anyhow::Result<i64> {
        Ok(self.describe_quorum()?.context("the controller is not active")?.high_watermark)
    }

    /// The metadata log with its replicas. `None`: the controller is not the active one.
    ///
    /// # Errors
    /// Fails if it does not answer.
    pub fn describe_quorum(&mut self) -> anyhow::Result<Option<describe_quorum_response::PartitionData>> {
        let topic = TopicData::default().with_topic_name(TopicName("__cluster_metadata".into()));
        let topic = topic.with_partitions(vec![PartitionData::default()]);
        let answer = self.ask(&DescribeQuorumRequest::default().with_topics(vec![topic]), 1)?;
        let log = answer.topics.first().and_then(|topic| topic.partitions.first());
        Ok(log.filter(|log| log.error_code == 0 && log.high_watermark > 0).cloned())
    }

    /// Creates a topic with fewer than 10,000 partitions.
    ///
    /// # Errors
    /// Fails if it is refused.
    pub fn create_topic(&mut self, name: &str, partitions: i32, replicas: i16) -> anyhow::Result<()> {
        let topic = CreatableTopic::default().with_name(TopicName(name.to_owned().into()));
        let topic = topic.with_num_partitions(partitions).with_replication_factor(replicas);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(120_000);
        let answer = self.ask(&request, 7)?.topics.pop().context("no answer for the topic")?;
        ensure!(answer.error_code == 0, "topic {name}: error {} {:?}", answer.error_code, answer.error_message);
        Ok(())
    }

    /// Registers a broker, unfences it, and returns its epoch. Nothing listens at the address that the broker advertises.
    ///
    /// # Errors
    /// Fails if the controller refuses it.
    pub fn register(&mut self, cluster_id: &str, broker: i32) -> anyhow::Result<i64> {
        let request = registration(cluster_id, broker)?;
        // Kafka's controller leads its log before it takes registrations.
        let event = format!("the registration of broker {broker}");
        let epoch = Wait::new(&event).interval(PAUSE).until(|| match self.ask(&request, 4) {
            Ok(answer) if answer.error_code != 0 => Err(format!("error {}", answer.error_code)),
            result => Ok(result.map(|answer| answer.broker_epoch)),
        })??;
        ensure!(!self.heartbeat(broker, epoch, i64::MAX)?, "broker {broker} stays fenced");
        Ok(epoch)
    }

    /// Whether a broker is fenced. A broker that is not fenced gets a sign of life by this.
    ///
    /// # Errors
    /// Fails if the controller does not know this epoch.
    pub fn is_fenced(&mut self, broker: i32, epoch: i64) -> anyhow::Result<bool> {
        self.heartbeat(broker, epoch, 0)
    }

    /// Whether the broker is fenced after a heartbeat with this offset.
    fn heartbeat(&mut self, broker: i32, epoch: i64, offset: i64) -> anyhow::Result<bool> {
        let request = BrokerHeartbeatRequest::default().with_broker_id(broker.into()).with_broker_epoch(epoch);
        let answer = self.ask(&request.with_current_metadata_offset(offset).with_want_fence(false), 1)?;
        ensure!(answer.error_code == 0, "heartbeat of broker {broker}: error {}", answer.error_code);
        Ok(answer.is_fenced)
    }
}

/// A broker that is unfenced and sends heartbeats until it is dropped.
pub struct StandInBroker {
    /// The epoch of its registration.
    pub epoch: i64,
    beating: Option<(Sender<()>, JoinHandle<()>)>,
}

impl StandInBroker {
    /// Registers at the active controller. Nothing listens at the address that the broker advertises.
    ///
    /// # Errors
    /// Fails if the controller refuses it.
    pub fn start(address: &str, cluster_id: &str, broker: i32) -> anyhow::Result<StandInBroker> {
        let mut client = ControllerClient::connect(address)?;
        let epoch = client.register(cluster_id, broker)?;
        let (stop, stopped) = channel();
        let address = address.to_owned();
        let thread = std::thread::spawn(move || {
            let mut connected = None;
            while stopped.recv_timeout(BEAT) == Err(RecvTimeoutError::Timeout) {
                // As a real broker does, it connects anew if the answer is late.
                connected = connected.or_else(|| ControllerClient::open(&address, BEAT).ok());
                connected.take_if(|client| client.heartbeat(broker, epoch, i64::MAX).is_err());
            }
        });
        Ok(StandInBroker { epoch, beating: Some((stop, thread)) })
    }
}

impl Drop for StandInBroker {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.beating.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

fn registration(cluster_id: &str, broker: i32) -> anyhow::Result<BrokerRegistrationRequest> {
    let [address] = free_addresses();
    let (host, port) = address.rsplit_once(':').context("no port")?;
    let listener = Listener::default().with_name("PLAINTEXT".into()).with_host(host.to_owned().into());
    let names = ["kraft", "group", "transaction", "eligible.leader.replicas", "share", "streams", "metadata"];
    let features = names.map(|name| {
        Feature::default().with_name(format!("{name}.version").into()).with_max_supported_version(i16::MAX)
    });
    let id = Uuid::from_u128(1000 + u128::from(broker.unsigned_abs()));
    Ok(BrokerRegistrationRequest::default()
        .with_broker_id(broker.into())
        .with_cluster_id(cluster_id.to_owned().into())
        .with_incarnation_id(id)
        .with_listeners(vec![listener.with_port(port.parse()?)])
        .with_features(features.into())
        .with_log_dirs(vec![id])
        .with_previous_broker_epoch(-1))
}
