//! One member on loopback, spoken to by gRPC clients: that the services are wired to the member the right way round.
//! What requests mean is tested beside the code that decides it.

#![allow(clippy::unwrap_used, reason = "a test that finds the impossible should stop")]

mod auth;
mod authority;
mod browser;
mod gateway;
mod leader;
mod limits;
mod promises;
mod transport;
mod view;
mod watch_rights;
mod windows;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use conclave_etcd::wire::etcdserverpb::cluster_client::ClusterClient;
use conclave_etcd::wire::etcdserverpb::kv_client::KvClient;
use conclave_etcd::wire::etcdserverpb::lease_client::LeaseClient;
use conclave_etcd::wire::etcdserverpb::maintenance_client::MaintenanceClient;
use conclave_etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_etcd::wire::etcdserverpb::*;
use conclave_etcd::wire::health::HealthCheckRequest;
use conclave_etcd::wire::health::health_check_response::ServingStatus;
use conclave_etcd::wire::health::health_client::HealthClient;
use conclave_etcd::wire::mvccpb::Event;
use conclave_etcd::wire::v3electionpb::election_client::ElectionClient;
use conclave_etcd::wire::v3electionpb::{CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest};
use conclave_etcd::wire::v3lockpb::lock_client::LockClient;
use conclave_etcd::wire::v3lockpb::{LockRequest, UnlockRequest};
use conclave_etcd::{Etcd, EtcdOptions, EtcdService, FRONT_END};
use frontend::{ListenerSettings, OpenContext, ProtocolView, Serving};
use prost::Message as _;
use test_kit::{Cluster, Member, PATIENT_TIMEOUT, WAIT_TIMEOUT, eventually, patient_limits, wait_for_status, within};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1alpha;

/// A member with its service, gone when dropped.
struct TestServer {
    url: String,
    channel: Channel,
    view: Arc<dyn ProtocolView>,
    member: Member,
}

impl TestServer {
    async fn start() -> TestServer {
        TestServer::start_with(patient_options(), patient_limits()).await
    }

    async fn start_with(options: EtcdOptions, limits: node::Limits) -> TestServer {
        let mut member = cluster(1, &options).limits(limits).plans[0].start().await;
        wait_for_status(&member.handle(), "a leader", |status| status.can_commit).await;
        let (address, view) = serve_on(&mut member, options).await;
        let url = format!("http://{address}");
        let channel = Channel::from_shared(url.clone()).unwrap().connect().await.unwrap();
        TestServer { url, channel, view, member }
    }

    /// A connection of its own.
    async fn another(&self) -> Channel {
        Channel::from_shared(self.url.clone()).unwrap().connect().await.unwrap()
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    async fn put(&self, key: &'static str, value: &'static str, lease: i64) -> i64 {
        let request = PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() };
        self.kv().put(request).await.unwrap().into_inner().header.unwrap().revision
    }

    async fn get(&self, key: &'static str) -> Option<String> {
        let request = RangeRequest { key: key.into(), ..RangeRequest::default() };
        let response = self.kv().range(request).await.unwrap().into_inner();
        response.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
    }

    /// A lease of five minutes.
    async fn grant(&self) -> i64 {
        let request = LeaseGrantRequest { ttl: 300, id: 0 };
        LeaseClient::new(self.channel.clone()).lease_grant(request).await.unwrap().into_inner().id
    }

    /// Ends everything; the service must end by itself.
    async fn stop(self) {
        self.member.stop().await;
    }
}

/// The options of [`test_kit::PATIENT`].
fn patient_options() -> EtcdOptions {
    EtcdOptions {
        keepalive_timeout: PATIENT_TIMEOUT,
        leaderless_grace: PATIENT_TIMEOUT,
        receive_timeout: PATIENT_TIMEOUT,
        bcrypt_cost: 4,
        ..EtcdOptions::default()
    }
}

fn cluster(count: usize, options: &EtcdOptions) -> Cluster {
    Cluster::of(count).protocols(&[Arc::new(Etcd::new(options))])
}

/// Serves clients with options that need not be valid as settings. Returns the address and the view.
async fn serve_on(member: &mut Member, options: EtcdOptions) -> (String, Arc<dyn ProtocolView>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let service = EtcdService::new(options, Path::new("")).unwrap();
    let Serving { work, view, .. } = service.serve(vec![listener.into()], member.handle(), member.shutdown.subscribe());
    member.spawn(work);
    (address, view)
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u32, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), content].concat()
}

async fn next(responses: &mut Streaming<WatchResponse>) -> WatchResponse {
    within(responses.message()).await.unwrap().expect("the stream is open")
}

fn events(response: WatchResponse) -> Vec<Event> {
    response.events.into_iter().map(|event| Event::decode(event).unwrap()).collect()
}

fn create(key: &'static str, start_revision: i64) -> WatchRequest {
    let request = WatchCreateRequest { key: key.into(), start_revision, ..WatchCreateRequest::default() };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) }
}

#[tokio::test]
async fn keys_are_written_read_and_streamed() {
    let live = TestServer::start().await;
    assert_eq!(live.put("a", "1", 0).await, 2);
    assert_eq!(live.get("a").await.as_deref(), Some("1"));
    for key in ["b", "c", "d"] {
        live.put(key, "x", 0).await;
    }
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let mut pieces = live.kv().range_stream(all.clone()).await.unwrap().into_inner();
    let last = within(pieces.message()).await.unwrap().unwrap().range_response.unwrap();
    assert_eq!((last.kvs.len(), last.count, last.more, last.header.unwrap().revision), (4, 4, false, 5));
    let by_value = RangeRequest { sort_target: 4, ..all.clone() };
    assert_eq!(live.kv().range_stream(by_value).await.unwrap_err().code(), Code::Unimplemented);
    let refused = live.kv().range(RangeRequest { revision: 99, ..all }).await.unwrap_err();
    assert_eq!(refused.code(), Code::OutOfRange);
    assert_eq!(refused.message(), "etcdserver: mvcc: required revision is a future revision");
    let large = PutRequest { key: "a".into(), value: vec![0; 1_600_000].into(), ..PutRequest::default() };
    assert_eq!(live.kv().put(large).await.unwrap_err().message(), "etcdserver: request is too large");
    live.stop().await;
}

#[tokio::test]
async fn a_watch_replays_and_follows_and_ends_with_the_member() {
    let live = TestServer::start().await;
    live.put("a", "1", 0).await;
    live.put("a", "2", 0).await;
    let (requests, stream) = mpsc::channel(4);
    requests.send(create("a", 2)).await.unwrap();
    let mut client = WatchClient::new(live.channel.clone());
    let mut responses = client.watch(ReceiverStream::new(stream)).await.unwrap().into_inner();
    assert!(next(&mut responses).await.created);
    // From history or live, as it happens: in order, and each once.
    let mut seen = Vec::new();
    while seen.len() < 2 {
        let replayed = next(&mut responses).await;
        assert_ne!(replayed.header.unwrap().cluster_id, 0);
        seen.extend(events(replayed).into_iter().map(|event| event.kv.unwrap().mod_revision));
    }
    assert_eq!(seen, [2, 3]);
    live.put("a", "3", 0).await;
    assert_eq!(events(next(&mut responses).await)[0].kv.as_ref().unwrap().mod_revision, 4);
    let progress = WatchRequest { request_union: Some(RequestUnion::ProgressRequest(WatchProgressRequest {})) };
    requests.send(progress).await.unwrap();
    let told = next(&mut responses).await;
    assert_eq!((told.watch_id, told.header.unwrap().revision), (-1, 4));
    live.stop().await;
    let ended = within(responses.message()).await.unwrap_err();
    assert_eq!((ended.code(), ended.message()), (Code::Unavailable, "etcdserver: server stopped"));
}

#[tokio::test]
async fn leases_are_kept_asked_for_and_revoked() {
    let live = TestServer::start().await;
    let lease = live.grant().await;
    live.put("leased", "x", lease).await;
    let mut client = LeaseClient::new(live.channel.clone());
    let (requests, stream) = mpsc::channel(4);
    for id in [lease, 404] {
        requests.send(LeaseKeepAliveRequest { id }).await.unwrap();
    }
    let mut kept = client.lease_keep_alive(ReceiverStream::new(stream)).await.unwrap().into_inner();
    let first = within(kept.message()).await.unwrap().unwrap();
    let second = within(kept.message()).await.unwrap().unwrap();
    assert_eq!(((first.id, first.ttl), (second.id, second.ttl)), ((lease, 300), (404, 0)));
    let left = client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: true }).await.unwrap().into_inner();
    assert_eq!((left.granted_ttl, left.keys), (300, vec![bytes::Bytes::from("leased")]));
    client.lease_revoke(LeaseRevokeRequest { id: lease }).await.unwrap();
    assert_eq!(live.get("leased").await, None);
    let gone = client.lease_time_to_live(LeaseTimeToLiveRequest { id: lease, keys: true }).await.unwrap().into_inner();
    assert_eq!(gone.ttl, -1);
    live.stop().await;
}

#[tokio::test]
async fn a_lock_passes_from_its_holder_to_who_waits() {
    let live = TestServer::start().await;
    let first = live.grant().await;
    let second = live.grant().await;
    let lock = |lease| {
        let mut client = LockClient::new(live.channel.clone());
        async move { client.lock(LockRequest { name: "l".into(), lease }).await.unwrap().into_inner() }
    };
    let held = within(lock(first)).await;
    let waiting = tokio::spawn(lock(second));
    // The second stands in the queue once its key is there.
    let queue = RangeRequest { key: "l/".into(), range_end: "l0".into(), ..RangeRequest::default() };
    eventually("a waiter comes", async || live.kv().range(queue.clone()).await.unwrap().into_inner().count >= 2).await;
    assert!(!waiting.is_finished());
    LockClient::new(live.channel.clone()).unlock(UnlockRequest { key: held.key.clone() }).await.unwrap();
    let passed = within(waiting).await.unwrap();
    assert_ne!(passed.key, held.key);
    // The token is what a transaction can compare, and grows.
    let created = live.kv().range(RangeRequest { key: passed.key.clone(), ..RangeRequest::default() }).await.unwrap();
    assert_eq!(passed.fencing_token, created.into_inner().kvs[0].create_revision);
    assert!(held.fencing_token < passed.fencing_token);
    live.stop().await;
}

#[tokio::test]
async fn a_waiter_that_goes_away_leaves_the_queue() {
    let live = TestServer::start().await;
    let first = live.grant().await;
    let second = live.grant().await;
    let mut client = LockClient::new(live.channel.clone());
    within(client.lock(LockRequest { name: "l".into(), lease: first })).await.unwrap();
    let waiting = tokio::spawn(async move { client.lock(LockRequest { name: "l".into(), lease: second }).await });
    let queue = RangeRequest { key: "l/".into(), range_end: "l0".into(), ..RangeRequest::default() };
    let stand = async || live.kv().range(queue.clone()).await.unwrap().into_inner().count;
    eventually("a waiter comes", async || stand().await >= 2).await;
    waiting.abort();
    eventually("a waiter leaves", async || stand().await <= 1).await;
    live.stop().await;
}

#[tokio::test]
async fn a_call_that_ends_does_not_take_along_the_place_of_one_that_asked_again() {
    let live = TestServer::start().await;
    let first = live.grant().await;
    let second = live.grant().await;
    let lock = |lease| {
        let mut client = LockClient::new(live.channel.clone());
        async move { client.lock(LockRequest { name: "l".into(), lease }).await }
    };
    let held = within(lock(first)).await.unwrap().into_inner();
    let lost = tokio::spawn(lock(second));
    let own = RangeRequest { key: format!("l/{second:x}").into(), ..RangeRequest::default() };
    let version =
        async || live.kv().range(own.clone()).await.unwrap().into_inner().kvs.first().map_or(0, |kv| kv.version);
    eventually("the key is written", async || version().await >= 1).await;
    let again = tokio::spawn(lock(second));
    eventually("the key is written", async || version().await >= 2).await;
    lost.abort();
    // Another waiter comes and goes: what the lost call leaves behind on its way out is done before.
    let third = live.grant().await;
    let waiting = tokio::spawn(lock(third));
    let queue = RangeRequest { key: "l/".into(), range_end: "l0".into(), ..RangeRequest::default() };
    let stand = async || live.kv().range(queue.clone()).await.unwrap().into_inner().count;
    eventually("a waiter comes", async || stand().await >= 3).await;
    waiting.abort();
    eventually("a waiter leaves", async || stand().await <= 2).await;
    LockClient::new(live.channel.clone()).unlock(UnlockRequest { key: held.key }).await.unwrap();
    let passed = within(again).await.unwrap().unwrap().into_inner();
    assert_eq!(passed.key, own.key);
    assert_eq!(version().await, 2, "the place is there, untouched since");
    live.stop().await;
}

#[tokio::test]
async fn leaders_are_elected_observed_and_resign() {
    let live = TestServer::start().await;
    let lease = live.grant().await;
    let mut client = ElectionClient::new(live.channel.clone());
    let none = client.leader(LeaderRequest { name: "e".into() }).await.unwrap_err();
    assert_eq!((none.code(), none.message()), (Code::Unknown, "election: no leader"));
    let mut seen = client.observe(LeaderRequest { name: "e".into() }).await.unwrap().into_inner();
    let campaign = CampaignRequest { name: "e".into(), lease, value: "me".into() };
    let leader = within(client.campaign(campaign)).await.unwrap().into_inner().leader.unwrap();
    assert_eq!(within(seen.message()).await.unwrap().unwrap().kv.unwrap().value, "me");
    let mut stale = leader.clone();
    stale.rev -= 1;
    let refused = client.proclaim(ProclaimRequest { leader: Some(stale), value: "no".into() }).await.unwrap_err();
    assert_eq!(refused.message(), "election: not leader");
    client.proclaim(ProclaimRequest { leader: Some(leader.clone()), value: "still".into() }).await.unwrap();
    assert_eq!(within(seen.message()).await.unwrap().unwrap().kv.unwrap().value, "still");
    client.resign(ResignRequest { leader: Some(leader) }).await.unwrap();
    assert!(client.leader(LeaderRequest { name: "e".into() }).await.is_err());
    live.stop().await;
}

#[tokio::test]
async fn an_observer_follows_the_oldest_candidate_also_across_a_time_without_one() {
    let live = TestServer::start().await;
    let mut kv = KvClient::new(live.channel.clone());
    let mut client = ElectionClient::new(live.channel.clone());
    let mut seen = client.observe(LeaderRequest { name: "e".into() }).await.unwrap().into_inner();
    let steps: [(&[&'static str], &[&'static str], &str); 4] = [
        (&[], &["e/c", "e/b", "e/a"], "e/c"),
        (&["e/c"], &[], "e/b"),
        (&["e/a", "e/b"], &["e/d"], "e/d"),
        (&["e/d"], &["e/d"], "e/d"),
    ];
    for (leaving, joining, leader) in steps {
        for key in leaving {
            kv.delete_range(DeleteRangeRequest { key: (*key).into(), ..DeleteRangeRequest::default() }).await.unwrap();
        }
        for key in joining {
            kv.put(PutRequest { key: (*key).into(), ..PutRequest::default() }).await.unwrap();
        }
        assert_eq!(within(seen.message()).await.unwrap().unwrap().kv.unwrap().key, leader);
    }
    live.stop().await;
}

#[tokio::test]
async fn a_member_that_has_not_started_is_listed_without_a_name() {
    let live = TestServer::start().await;
    let mut cluster = ClusterClient::new(live.channel.clone());
    let peer_ur_ls = vec!["http://127.0.0.1:1".to_owned()];
    let added =
        cluster.member_add(MemberAddRequest { peer_ur_ls: peer_ur_ls.clone(), is_learner: true }).await.unwrap();
    let added = added.into_inner().member.unwrap();
    assert_eq!((&*added.name, &added.peer_ur_ls, added.client_ur_ls.len()), ("", &peer_ur_ls, 0));
    let peer_ur_ls = vec!["http://127.0.0.1:2".to_owned()];
    cluster.member_update(MemberUpdateRequest { id: added.id, peer_ur_ls }).await.unwrap();
    let list = cluster.member_list(MemberListRequest { linearizable: true }).await.unwrap().into_inner();
    let names: BTreeMap<u64, String> = list.members.into_iter().map(|member| (member.id, member.name)).collect();
    assert_eq!(names.len(), 2);
    assert_eq!(names[&added.id], "");
    assert!(names.values().any(|name| name == "m1"));
    live.stop().await;
}

#[tokio::test]
async fn members_that_encrypt_are_listed_with_https() {
    let options = EtcdOptions { encrypted_peers: true, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    let mut cluster = ClusterClient::new(live.channel.clone());
    let list = cluster.member_list(MemberListRequest { linearizable: true }).await.unwrap().into_inner();
    assert_eq!(list.members[0].peer_ur_ls, [format!("https://{}", live.member.plan.options.members[0].peer)]);
    live.stop().await;
}

#[tokio::test]
async fn a_member_tells_how_it_is() {
    let live = TestServer::start().await;
    live.put("a", "1", 0).await;
    let mut client = MaintenanceClient::new(live.channel.clone());
    let status = client.status(StatusRequest {}).await.unwrap().into_inner();
    let header = status.header.unwrap();
    assert_eq!((status.leader, status.raft_term, header.revision), (header.member_id, header.raft_term, 2));
    let hash = client.hash_kv(HashKvRequest { revision: 0 }).await.unwrap().into_inner();
    live.put("a", "2", 0).await;
    let again = client.hash_kv(HashKvRequest { revision: 2 }).await.unwrap().into_inner();
    assert_eq!((hash.hash, hash.hash_revision), (again.hash, again.hash_revision), "a revision keeps its hash");
    client.defragment(DefragmentRequest {}).await.unwrap();
    use downgrade_request::DowngradeAction::{Cancel, Enable, Validate};
    for (action, told) in [
        (Validate, "etcdserver: invalid downgrade target version"),
        (Enable, "etcdserver: invalid downgrade target version"),
        (Cancel, "etcdserver: no inflight downgrade job"),
    ] {
        let request = DowngradeRequest { action: action.into(), version: "3.5.0".to_owned() };
        assert_eq!(client.downgrade(request).await.unwrap_err().message(), told);
    }
    live.stop().await;
}

#[tokio::test]
async fn probes_and_tools_find_the_services() {
    let live = TestServer::start().await;
    let mut health = HealthClient::new(live.channel.clone());
    let whole = HealthCheckRequest { service: String::new() };
    assert_eq!(health.check(whole.clone()).await.unwrap().into_inner().status(), ServingStatus::Serving);
    let unknown = health.check(HealthCheckRequest { service: "unknown".to_owned() }).await.unwrap_err();
    assert_eq!(unknown.code(), Code::NotFound);
    let mut told = health.watch(whole).await.unwrap().into_inner();
    assert_eq!(within(told.message()).await.unwrap().unwrap().status(), ServingStatus::Serving);

    let list = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut reflection = ServerReflectionClient::new(live.channel.clone());
    let mut answers = reflection.server_reflection_info(tokio_stream::iter([list])).await.unwrap().into_inner();
    let answer = within(answers.message()).await.unwrap().unwrap().message_response.unwrap();
    let MessageResponse::ListServicesResponse(services) = answer else { panic!("{answer:?}") };
    let names: Vec<&str> = services.service.iter().map(|service| service.name.as_str()).collect();
    assert!(names.contains(&"etcdserverpb.KV") && names.contains(&"grpc.health.v1.Health"), "{names:?}");
    // Older tools ask in the older way.
    let list = v1alpha::ServerReflectionRequest {
        host: String::new(),
        message_request: Some(v1alpha::server_reflection_request::MessageRequest::ListServices(String::new())),
    };
    let mut reflection = v1alpha::server_reflection_client::ServerReflectionClient::new(live.channel.clone());
    let mut answers = reflection.server_reflection_info(tokio_stream::iter([list])).await.unwrap().into_inner();
    assert!(within(answers.message()).await.unwrap().unwrap().message_response.is_some());
    live.stop().await;
}
