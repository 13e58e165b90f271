//! Kafka's own controller: a process with one voter, asked over its port.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use bytes::Bytes;
use conclave_e2e::java::QUICK_START;
use kafka::testing::oracle::{
    ANONYMOUS, CLUSTER, CONTROLLER_TIMEOUT, OracleResult, POLL, RESIGNED, Side, ask, end_offset, fences,
    heartbeat_request,
};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::{
    ApiKey, BrokerHeartbeatRequest, DescribeAclsRequest, EnvelopeRequest, EnvelopeResponse, FetchRequest,
    FetchResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Message as _, Request as _};
use tempfile::TempDir;
use test_kit::Wait;
use uuid::Uuid;

/// The end of a broker's session, and how often living ones beat. No busy machine is silent for so long.
const SESSION_MILLISECONDS: u64 = 6000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);

/// In a filter of ACLs: all.
const ANY: i8 = 1;

/// The topic ID of the metadata log.
const METADATA: Uuid = Uuid::from_u128(1);

type LiveBrokers = Arc<Mutex<BTreeMap<i32, (i64, bool)>>>;

pub(super) struct RealController {
    _process: Process,
    connection: Connection,
    /// The next offset to read, and the epoch of the leader.
    next: i64,
    epoch: i32,
    /// Batches that were read and not asked for yet.
    pending: Vec<Bytes>,
    /// Brokers that give signs of life: epoch, and whether they want to be fenced.
    lives: LiveBrokers,
    _folder: TempDir,
}

impl RealController {
    /// Starts it from these jars, with the features of this release.
    pub(super) fn start(jars: &str, release: &str) -> OracleResult<RealController> {
        let folder = tempfile::tempdir().map_err(|error| format!("no folder for the controller: {error}"))?;
        let address = test_kit::free_address();
        let settings = folder.path().join("controller.properties");
        let told = |error: std::io::Error| format!("{}: {error}", settings.display());
        std::fs::write(&settings, properties(&address, &folder.path().join("data").display().to_string()))
            .map_err(told)?;
        let java = |class: &str| {
            let mut java = Command::new("java");
            java.args(QUICK_START).args(["-Xmx512m", "-cp", jars, class]).stdout(Stdio::null()).stderr(Stdio::null());
            java
        };
        let mut format = java("kafka.tools.StorageTool");
        format.args(["format", "--standalone", "--release-version", release, "-t", CLUSTER, "-c"]).arg(&settings);
        for feature in ["eligible.leader.replicas.version=1", "group.version=1", "transaction.version=2"] {
            format.args(["--feature", feature]);
        }
        let formatted = format.status().map_err(|error| format!("java does not start: {error}"))?;
        if !formatted.success() {
            return Err("kafka-storage format fails: are these the pinned jars?".to_owned());
        }
        let process = java("kafka.Kafka").arg(&settings).spawn();
        let _process = Process(process.map_err(|error| format!("java: {error}"))?);
        let begin = Instant::now();
        let connection =
            Wait::new("Kafka's controller").timeout(CONTROLLER_TIMEOUT).until(|| Connection::open(&address));
        let connection = connection.map_err(|error| error.to_string())?;
        let lives = LiveBrokers::default();
        let lives_of_beats = Arc::clone(&lives);
        let pending = Vec::new();
        let mut controller =
            RealController { _process, connection, next: 0, epoch: 0, pending, lives, _folder: folder };
        controller.find_epoch(begin)?;
        let mut beats = Connection::open(&address)?;
        spawn(move || {
            while beat(&mut beats, &lives_of_beats).is_ok() {
                sleep(HEARTBEAT_INTERVAL);
            }
        });
        Ok(controller)
    }

    /// Waits until the controller leads and has written its first records.
    fn find_epoch(&mut self, begin: Instant) -> OracleResult<()> {
        while begin.elapsed() < CONTROLLER_TIMEOUT {
            let answer = self.fetch()?;
            let partition = &answer.responses.first().and_then(|topic| topic.partitions.first());
            let leader = partition.map_or(-1, |partition| partition.current_leader.leader_id.0);
            if let Some(partition) = partition.filter(|_| leader >= 0) {
                if self.epoch == partition.current_leader.leader_epoch && partition.high_watermark > 8 {
                    return Ok(());
                }
                self.epoch = partition.current_leader.leader_epoch;
            }
            sleep(Duration::from_millis(20));
        }
        Err("Kafka's controller does not lead".to_owned())
    }

    fn fetch(&mut self) -> OracleResult<FetchResponse> {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.epoch)
            .with_fetch_offset(self.next)
            .with_last_fetched_epoch(if self.next == 0 { 0 } else { self.epoch })
            .with_partition_max_bytes(8 << 20);
        let topic = FetchTopic::default().with_topic_id(METADATA).with_partitions(vec![partition]);
        let observer = ReplicaState::default().with_replica_id(77.into());
        let request = FetchRequest::default()
            .with_cluster_id(Some(CLUSTER.into()))
            .with_replica_state(observer)
            .with_max_wait_ms(0)
            .with_max_bytes(8 << 20)
            .with_topics(vec![topic]);
        ask(self, ANONYMOUS, &request)
    }

    /// Reads the log to its end.
    fn read(&mut self) -> OracleResult<()> {
        loop {
            let answer = self.fetch()?;
            let partition = answer.responses.first().and_then(|topic| topic.partitions.first());
            let partition = partition.ok_or_else(|| format!("the log is not readable: {answer:?}"))?;
            if partition.error_code == ResponseError::NotLeaderOrFollower.code() {
                return Err(RESIGNED.to_owned());
            }
            if partition.error_code != 0 {
                return Err(format!("the log is not readable: {partition:?}"));
            }
            let bytes = partition.records.clone().unwrap_or_default();
            if bytes.is_empty() {
                return Ok(());
            }
            self.next = end_offset(&bytes);
            self.pending.push(bytes);
        }
    }

    /// Sends the request of another user, as brokers do for their clients.
    fn forward(&mut self, user: &str, key: i16, version: i16, body: &[u8]) -> OracleResult<Bytes> {
        let header = RequestHeader::default();
        let request = ApiKey::try_from(key);
        let api = request.map_err(|()| format!("there is no request {key}"))?;
        let header = header.with_request_api_key(key).with_request_api_version(version);
        let mut frame = Vec::new();
        header.encode(&mut frame, api.request_header_version(version)).map_err(|error| error.to_string())?;
        frame.extend_from_slice(body);
        // Version 0: type, name, and no token.
        let name_length = u8::try_from(user.len() + 1).map_err(|error| error.to_string())?;
        let principal = [&[0, 0, 5][..], b"User", &[name_length], user.as_bytes(), &[0, 0]].concat();
        let envelope = EnvelopeRequest::default()
            .with_request_data(frame.into())
            .with_request_principal(Some(principal.into()))
            .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]));
        let answer: EnvelopeResponse = ask(self, ANONYMOUS, &envelope)?;
        let mut answer = match answer.response_data {
            Some(answer) if !answer.is_empty() => answer,
            _ => return Err(format!("Kafka's controller forwards no request {key}: error {}", answer.error_code)),
        };
        ResponseHeader::decode(&mut answer, api.response_header_version(version)).map_err(|error| error.to_string())?;
        Ok(answer)
    }
}

/// A process that ends with this value.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It has nothing to keep.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Side for RealController {
    fn send(&mut self, user: &str, key: i16, version: i16, body: Bytes) -> OracleResult<Bytes> {
        if user == ANONYMOUS {
            self.connection.send(key, version, &body)
        } else {
            self.forward(user, key, version, &body)
        }
    }

    fn batches(&mut self) -> OracleResult<Vec<Bytes>> {
        self.read()?;
        Ok(std::mem::take(&mut self.pending))
    }

    fn live(&mut self, broker: i32, life: Option<(i64, bool)>) {
        let mut lives = self.lives.lock().unwrap_or_else(PoisonError::into_inner);
        match life {
            Some(life) => lives.insert(broker, life),
            None => lives.remove(&broker),
        };
    }

    fn end_session(&mut self, broker: i32, waits: bool) -> OracleResult<()> {
        if !waits {
            return Ok(());
        }
        self.read()?;
        let begin = Instant::now();
        while begin.elapsed() < CONTROLLER_TIMEOUT {
            let known = self.pending.len();
            self.read()?;
            if fences(&self.pending[known..], broker)? {
                return Ok(());
            }
            sleep(POLL);
        }
        Err(format!("the session of broker {broker} never ends"))
    }

    fn apply_acls(&mut self, count: usize) -> OracleResult<()> {
        let all = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let begin = Instant::now();
        while begin.elapsed() < CONTROLLER_TIMEOUT {
            let answer = ask(self, ANONYMOUS, &all)?;
            if answer.resources.iter().map(|resource| resource.acls.len()).sum::<usize>() == count {
                return Ok(());
            }
            sleep(POLL);
        }
        Err(format!("Kafka's controller never applies {count} ACLs"))
    }
}

/// Sends a heartbeat for each living broker. Steps that change a broker's life wait for the end.
fn beat(connection: &mut Connection, lives: &LiveBrokers) -> OracleResult<()> {
    let lives = lives.lock().unwrap_or_else(PoisonError::into_inner);
    for (&broker, &(epoch, want_fence)) in lives.iter() {
        let body = heartbeat_request(broker, epoch, want_fence);
        connection.send(BrokerHeartbeatRequest::KEY, BrokerHeartbeatRequest::VERSIONS.max, &body)?;
    }
    Ok(())
}

fn properties(address: &str, data: &str) -> String {
    format!(
        "process.roles=controller\n\
         node.id=3001\n\
         controller.quorum.bootstrap.servers={address}\n\
         listeners=CONTROLLER://{address}\n\
         advertised.listeners=CONTROLLER://{address}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT\n\
         log.dirs={data}\n\
         broker.session.timeout.ms={SESSION_MILLISECONDS}\n\
         auto.leader.rebalance.enable=false\n\
         unclean.leader.election.interval.ms=100000000\n\
         metadata.max.idle.interval.ms=0\n\
         controller.quorum.append.linger.ms=0\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         super.users=User:ANONYMOUS\n"
    )
}

/// A connection with one request under way.
struct Connection {
    stream: TcpStream,
    correlation: i32,
}

impl Connection {
    fn open(address: &str) -> OracleResult<Connection> {
        let stream = TcpStream::connect(address).map_err(|error| error.to_string())?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        Ok(Connection { stream, correlation: 0 })
    }

    fn send(&mut self, key: i16, version: i16, body: &[u8]) -> OracleResult<Bytes> {
        let told = |error: std::io::Error| format!("request {key} to Kafka's controller: {error}");
        let api = ApiKey::try_from(key).map_err(|()| format!("there is no request {key}"))?;
        self.correlation += 1;
        let header = RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation)
            .with_client_id(Some("oracle".into()));
        let mut frame = vec![0; 4];
        header.encode(&mut frame, api.request_header_version(version)).map_err(|error| error.to_string())?;
        frame.extend_from_slice(body);
        let length = u32::try_from(frame.len() - 4).map_err(|error| error.to_string())?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.stream.write_all(&frame).map_err(told)?;
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).map_err(told)?;
        let mut answer = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut answer).map_err(told)?;
        let mut answer = Bytes::from(answer);
        ResponseHeader::decode(&mut answer, api.response_header_version(version)).map_err(|error| error.to_string())?;
        Ok(answer)
    }
}
