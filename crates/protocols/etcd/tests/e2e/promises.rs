//! etcd's guarantees on three members, while the leader hands over or one member is behind.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use conclave_etcd::wire::etcdserverpb::request_op::Request as Operation;
use conclave_etcd::wire::etcdserverpb::response_op::Response as Outcome;
use test_kit::{HttpAnswer, Lag};

use super::*;

/// Each write of a [`Load`] puts one value under both keys.
const PAIR: [&str; 2] = ["pair/a", "pair/b"];

/// The writes that each leader of a [`Load`] acknowledges, at least.
const WRITES_PER_LEADER: usize = 30;

async fn serve(mut member: Member) -> TestServer {
    let (address, view) = serve_on(&mut member, patient_options()).await;
    let url = format!("http://{address}");
    let channel = Channel::from_shared(url.clone()).unwrap().connect().await.unwrap();
    TestServer { url, channel, view, member }
}

/// The first one leads, and the last one can fall behind.
async fn three() -> ([TestServer; 3], Lag) {
    let ([first, second, third], lag) = cluster(3, &patient_options()).start_with_lag().await;
    ([serve(first).await, serve(second).await, serve(third).await], lag)
}

fn pair_range() -> RangeRequest {
    RangeRequest { key: "pair/".into(), range_end: "pair0".into(), ..RangeRequest::default() }
}

fn transaction(operations: impl IntoIterator<Item = Operation>) -> TxnRequest {
    let success = operations.into_iter().map(|operation| RequestOp { request: Some(operation) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

/// An open watch of [`PAIR`].
struct Watch {
    responses: Streaming<WatchResponse>,
    _requests: mpsc::Sender<WatchRequest>,
}

/// The revision, key and value of an event.
type Change = (i64, String, String);

impl Watch {
    async fn open(server: &TestServer, start_revision: i64) -> Watch {
        let RangeRequest { key, range_end, .. } = pair_range();
        let request = WatchCreateRequest { key, range_end, start_revision, ..WatchCreateRequest::default() };
        let (requests, stream) = mpsc::channel(1);
        requests.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) }).await.unwrap();

        let mut client = WatchClient::new(server.channel.clone());
        let mut responses = client.watch(ReceiverStream::new(stream)).await.unwrap().into_inner();
        assert!(next(&mut responses).await.created);
        Watch { responses, _requests: requests }
    }

    /// The events of the next response.
    async fn changes(&mut self) -> Vec<Change> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let rows = events(next(&mut self.responses).await).into_iter().map(|event| event.kv.unwrap());
        rows.map(|row| (row.mod_revision, text(&row.key), text(&row.value))).collect()
    }
}

/// Two writers on each member, while each member leads twice. No request may fail.
#[derive(Default)]
struct Load {
    /// The value of each acknowledged revision.
    written: RefCell<BTreeMap<i64, String>>,
    is_over: Cell<bool>,
}

impl Load {
    async fn run(&self, servers: &[TestServer; 3]) {
        let hand_overs = async {
            for server in servers.iter().cycle().skip(1).take(6) {
                server.member.take_over().await;
                let goal = self.written.borrow().len() + WRITES_PER_LEADER;
                eventually("further writes", async || self.written.borrow().len() >= goal).await;
            }
            self.is_over.set(true);
        };
        let writer = |number: usize| self.write(number, &servers[number % 3], &servers[(number + 1) % 3]);
        tokio::join!(hand_overs, writer(0), writer(1), writer(2), writer(3), writer(4), writer(5));
    }

    /// Writes through one member, and reads through another one.
    async fn write(&self, writer: usize, server: &TestServer, other: &TestServer) {
        for round in (0_u32..).take_while(|_| !self.is_over.get()) {
            let value = format!("{writer}.{round}");
            let put = |key: &'static str| {
                let request = PutRequest { key: key.into(), value: value.clone().into(), ..PutRequest::default() };
                Operation::RequestPut(request)
            };
            let before = self.newest();
            let response = within(server.kv().txn(transaction(PAIR.map(put)))).await.unwrap().into_inner();
            let revision = response.header.unwrap().revision;
            assert!(revision > before, "a write that began after revision {before} got {revision}");
            assert_eq!(self.written.borrow_mut().insert(revision, value), None, "two writes share {revision}");

            let before = self.newest();
            let rows = within(other.kv().range(pair_range())).await.unwrap().into_inner().kvs;
            assert!(rows[0].mod_revision >= before, "a read that began after revision {before} got {rows:?}");
            assert_eq!(rows[0].value, rows[1].value, "a read sees a whole transaction");
        }
    }

    /// The newest acknowledged revision. An empty store has revision 1.
    fn newest(&self) -> i64 {
        self.written.borrow().last_key_value().map_or(1, |(revision, _)| *revision)
    }

    /// The events of all acknowledged writes.
    fn changes(&self) -> Vec<Change> {
        let of_write = |(revision, value): (&i64, &String)| PAIR.map(|key| (*revision, key.to_owned(), value.clone()));
        self.written.borrow().iter().flat_map(of_write).collect()
    }
}

#[tokio::test]
async fn transactions_are_strictly_serializable_and_none_fails_or_repeats_in_a_hand_over() {
    let (servers, _lag) = three().await;
    let load = Load::default();
    load.run(&servers).await;

    let writes = i64::try_from(load.written.borrow().len()).unwrap();
    let response = servers[0].kv().range(pair_range()).await.unwrap().into_inner();
    assert_eq!(response.kvs[0].version, writes, "each write is applied once");
    assert_eq!(response.header.unwrap().revision, 1 + writes, "each write takes one revision");
}

#[tokio::test]
async fn a_watch_gets_each_revision_once_whole_and_in_order_on_every_member() {
    let (servers, _lag) = three().await;
    let mut watches = Vec::new();
    for server in &servers {
        watches.push(Watch::open(server, 0).await);
    }
    let load = Load::default();
    load.run(&servers).await;
    // This one gets its events from the history.
    watches.push(Watch::open(&servers[1], 2).await);

    for mut watch in watches {
        let mut seen: Vec<Change> = Vec::new();
        while seen.last().is_none_or(|(revision, ..)| *revision < load.newest()) {
            let changes = watch.changes().await;
            assert_eq!(changes.len() % PAIR.len(), 0, "a response splits a revision: {changes:?}");
            seen.extend(changes);
        }
        assert_eq!(seen, load.changes());
    }
}

#[tokio::test]
async fn a_watch_resumes_without_a_gap_or_a_repetition_on_a_member_that_is_behind_or_ahead() {
    let ([leader, _other, follower], lag) = three().await;
    let change = |revision: i64, value: &str| vec![(revision, PAIR[0].to_owned(), value.to_owned())];

    lag.hold();
    let seen = leader.put(PAIR[0], "seen", 0).await;
    let mut behind = Watch::open(&follower, seen + 1).await;
    let missed = leader.put(PAIR[0], "missed", 0).await;
    lag.release();
    assert_eq!(behind.changes().await, change(missed, "missed"));

    let mut ahead = Watch::open(&leader, seen + 1).await;
    assert_eq!(ahead.changes().await, change(missed, "missed"));

    let last = leader.put(PAIR[0], "last", 0).await;
    assert_eq!(behind.changes().await, change(last, "last"));
    assert_eq!(ahead.changes().await, change(last, "last"));
}

#[tokio::test]
async fn only_a_serializable_read_is_old_on_a_member_that_is_behind() {
    let ([leader, _other, follower], lag) = three().await;

    lag.hold();
    leader.put(PAIR[0], "range", 0).await;
    let old = follower.kv().range(RangeRequest { serializable: true, ..pair_range() }).await.unwrap();
    assert_eq!(old.into_inner().count, 0);
    assert_eq!(lag.release_during(follower.get(PAIR[0])).await.as_deref(), Some("range"));

    lag.hold();
    leader.put(PAIR[0], "transaction", 0).await;
    let read = transaction([Operation::RequestRange(pair_range())]);
    let response = lag.release_during(follower.kv().txn(read)).await.unwrap().into_inner();
    let Some(Outcome::ResponseRange(range)) = &response.responses[0].response else { panic!("{response:?}") };
    assert_eq!(range.kvs[0].value, "transaction");

    lag.hold();
    leader.put(PAIR[0], "stream", 0).await;
    let mut pieces = lag.release_during(follower.kv().range_stream(pair_range())).await.unwrap().into_inner();
    let range = within(pieces.message()).await.unwrap().unwrap().range_response.unwrap();
    assert_eq!(range.kvs[0].value, "stream");

    lag.hold();
    let id = leader.grant().await;
    let mut leases = LeaseClient::new(follower.channel.clone());
    let lease = lag.release_during(leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false })).await;
    assert_eq!(lease.unwrap().into_inner().granted_ttl, 300);
}

#[tokio::test]
async fn the_shortest_lease_lasts_its_ttl_through_a_hand_over_and_then_takes_its_key_along() {
    let ([leader, other, follower], _lag) = three().await;
    let mut watch = Watch::open(&follower, 0).await;
    let mut leases = LeaseClient::new(follower.channel.clone());

    // A stall of the machine can end the lease before it has its key.
    let (asked, ttl) = eventually("a key with the shortest lease", async || {
        let asked = Instant::now();
        let lease = leases.lease_grant(LeaseGrantRequest { ttl: 1, id: 0 }).await?.into_inner();
        follower.kv().put(PutRequest { key: PAIR[0].into(), lease: lease.id, ..PutRequest::default() }).await?;
        anyhow::Ok((asked, lease.ttl))
    })
    .await;
    assert_eq!(ttl, 2);
    other.member.take_over().await;

    let mut changes = Vec::new();
    while changes.len() < 2 {
        changes.extend(watch.changes().await);
    }
    assert!(asked.elapsed() >= Duration::from_secs(2), "the lease ended after {:?}", asked.elapsed());
    assert_eq!(leader.get(PAIR[0]).await, None);
}

#[tokio::test]
async fn without_a_quorum_only_the_calls_that_need_no_leader_work() {
    let limits = node::Limits { request_timeout: Duration::from_millis(300), ..patient_limits() };
    let [member, other] = cluster(2, &patient_options()).limits(limits).quick_elections().start_array().await;
    other.stop().await;
    member.until_alone().await;
    let server = serve(member).await;
    let address = server.url.strip_prefix("http://").unwrap();
    let call = async |path: &str, body: &str| {
        HttpAnswer::of(address, "POST", &format!("/v3/{path}"), &[], body.as_bytes().to_vec()).await
    };

    for (path, body) in [
        ("kv/range", r#"{"key":"YQ==","serializable":true}"#),
        ("cluster/member/list", "{}"),
        ("maintenance/status", "{}"),
        ("maintenance/hash", "{}"),
        ("maintenance/hashkv", "{}"),
    ] {
        assert_eq!(call(path, body).await.status, 200, "{path}");
    }
    for (path, body) in [
        ("kv/range", r#"{"key":"YQ=="}"#),
        ("kv/put", r#"{"key":"YQ=="}"#),
        ("cluster/member/list", r#"{"linearizable":true}"#),
        ("lease/grant", r#"{"TTL":60}"#),
        ("lease/keepalive", r#"{"ID":1}"#),
        ("lock/lock", r#"{"name":"YQ=="}"#),
        ("auth/authenticate", r#"{"name":"root","password":"secret"}"#),
    ] {
        let answer = call(path, body).await;
        assert!(answer.status == 503 && answer.text().contains("no leader"), "{path}: {}", answer.text());
    }
}
