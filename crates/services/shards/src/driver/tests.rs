//! Tests of the driver, the view and the explanations on a running member, with a client on etcd's port.

use std::sync::atomic::Ordering::Relaxed;

use etcd::wire::etcdserverpb::alarm_request::AlarmAction;
use etcd::wire::etcdserverpb::auth_client::AuthClient;
use etcd::wire::etcdserverpb::kv_client::KvClient;
use etcd::wire::etcdserverpb::lease_client::LeaseClient;
use etcd::wire::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd::wire::etcdserverpb::{self as wire, AlarmType};
use frontend::view::Summary;
use frontend::{ConnectionBudget, UnknownSubject};
use test_kit::{Cluster, eventually, patient_limits};

use super::*;
use crate::values::{Shard, Status, decode};
use crate::{explain, keys, view};

const ONE_SHARD: &str = r#"{"shards":{"job":1},"stateful":false}"#;

/// One member with etcd's port. The driver runs once it is started.
struct Member {
    node: test_kit::Member,
    client: etcd::Member,
    driver: Arc<Driver>,
}

impl Member {
    async fn new(settings: Settings, limits: node::Limits) -> Member {
        let node = Cluster::of(1).serving(&etcd::FRONT_END, &[]).limits(limits).start_one().await;
        let client = etcd::Access::to(&node.address(0)).reach().await.unwrap();
        let driver = Driver::new(node.handle().connection(etcd::PROTOCOL), settings, 128);
        Member { node, client, driver }
    }

    async fn driven(settings: Settings) -> Member {
        let member = Member::new(settings, patient_limits()).await;
        member.start();
        member
    }

    fn start(&self) {
        let scope = Scope::new("placement", ConnectionBudget::new(16, 1, "").share(), Duration::MAX);
        tokio::spawn(Arc::clone(&self.driver).run(scope));
    }

    async fn put(&self, group: &str, key: Key<'_>, value: &str, lease: i64) {
        let key = key.path(group).into();
        let value = value.to_owned().into();
        let request = wire::PutRequest { key, value, lease, ..Default::default() };
        KvClient::new(self.client.channel()).put(request).await.unwrap();
    }

    /// Returns the worker's lease.
    async fn register(&self, group: &str, worker: &str) -> i64 {
        let request = wire::LeaseGrantRequest { ttl: 3600, id: 0 };
        let lease = LeaseClient::new(self.client.channel()).lease_grant(request).await.unwrap().into_inner().id;
        self.put(group, Key::Worker(worker), "{}", lease).await;
        lease
    }

    async fn revoke(&self, id: i64) {
        LeaseClient::new(self.client.channel()).lease_revoke(wire::LeaseRevokeRequest { id }).await.unwrap();
    }

    async fn delete(&self, group: &str) {
        let key = Bytes::from(keys::prefix(group));
        let request = wire::DeleteRangeRequest { range_end: local::prefix_end(&key), key, ..Default::default() };
        KvClient::new(self.client.channel()).delete_range(request).await.unwrap();
    }

    async fn alarm(&self, action: AlarmAction) {
        let request = wire::AlarmRequest { action: action.into(), member_id: 1, alarm: AlarmType::Nospace.into() };
        MaintenanceClient::new(self.client.channel()).alarm(request).await.unwrap();
    }

    /// Some conditions are in the driver's memory, so it looks at intervals.
    async fn until<T>(&self, what: &str, find: impl Fn(&State) -> Option<T>) -> T {
        eventually(what, async || find(&self.node.handle().view())).await
    }

    async fn until_primary(&self, group: &str, worker: &str) -> Shard {
        let shard = |state: &State| decode::<Shard>(store::get(state, group, Key::Shard("job-0"))?.value());
        self.until(worker, |state| shard(state).filter(|shard| shard.primary.as_deref() == Some(worker))).await
    }

    async fn until_status(&self, group: &str, holds: impl Fn(&Status) -> bool) -> Status {
        self.until("the status", |state| store::status(state, group).filter(&holds)).await
    }

    fn summary(&self) -> Summary {
        view::summary_of(&self.driver)
    }

    fn why(&self, subject: &str) -> Result<String, UnknownSubject> {
        Ok(explain::explain(&self.node.handle().view(), subject, unix_milliseconds())?.answer.join("\n"))
    }
}

#[tokio::test]
async fn a_group_fails_over_and_ends_with_its_keys_and_so_do_the_threads() {
    let member = Member::driven(Settings::default()).await;
    assert_eq!(member.summary(), Summary::default());
    member.put("g", Key::Spec, ONE_SHARD, 0).await;
    let lease = member.register("g", "a").await;
    let first = member.until_primary("g", "a").await;
    member.register("g", "b").await;
    member.revoke(lease).await;
    assert!(member.until_primary("g", "b").await.epoch > first.epoch);

    member.delete("g").await;
    member.until("the end of the term's state", |_| lock(&member.driver.term).upgrade().is_none().then_some(())).await;
    assert!(!has_keys(&member.node.handle().view()));
    member.register("g", "c").await;
    member.put("g", Key::Spec, ONE_SHARD, 0).await;
    member.until_primary("g", "c").await;
}

#[tokio::test]
async fn it_writes_while_authentication_is_on() {
    let member = Member::new(Settings::default(), patient_limits()).await;
    member.put("g", Key::Spec, ONE_SHARD, 0).await;
    member.register("g", "a").await;
    let mut auth = AuthClient::new(member.client.channel());
    let root = || "root".to_owned();
    let options = Some(etcd::wire::authpb::UserAddOptions { no_password: true });
    auth.user_add(wire::AuthUserAddRequest { name: root(), options, ..Default::default() }).await.unwrap();
    auth.user_grant_role(wire::AuthUserGrantRoleRequest { user: root(), role: root() }).await.unwrap();
    auth.auth_enable(wire::AuthEnableRequest {}).await.unwrap();
    member.start();
    member.until_primary("g", "a").await;
}

#[tokio::test]
async fn a_group_without_space_is_a_problem_until_the_alarm_ends() {
    let member = Member::new(Settings::default(), patient_limits()).await;
    member.put("g", Key::Spec, ONE_SHARD, 0).await;
    member.register("g", "a").await;
    member.alarm(AlarmAction::Activate).await;
    member.start();
    let reason = member.until("a stall", |_| member.driver.stalls().reasons.remove("g")).await;
    assert!(reason.contains("space exceeded"), "{reason}");
    assert_eq!(member.summary().count("stalled_groups"), 1);
    member.alarm(AlarmAction::Deactivate).await;
    member.until_primary("g", "a").await;
    assert_eq!(member.summary().count("stalled_groups"), 0);
}

#[tokio::test]
async fn groups_beyond_the_limits_are_refused_until_room_is_free() {
    let member = Member::driven(Settings { groups: 2, replicas: 3, workers: 1 }).await;
    let error = async |group| member.until_status(group, |status| status.error.is_some()).await.error.unwrap();
    let accepted = async |group| member.until_status(group, |status| status.counts.shards > 0).await;
    member.put("one", Key::Spec, ONE_SHARD, 0).await;
    member.register("one", "a").await;
    member.until_primary("one", "a").await;
    member.put("large", Key::Spec, r#"{"shards":{"job":3},"stateful":false}"#, 0).await;
    assert!(error("large").await.contains("placement.replicas"));
    member.put("two", Key::Spec, ONE_SHARD, 0).await;
    accepted("two").await;
    member.register("two", "b").await;
    assert!(member.until_status("two", |it| !it.ignored.is_empty()).await.ignored["b"].contains("placement.workers"));
    member.put("three", Key::Spec, ONE_SHARD, 0).await;
    assert!(error("three").await.contains("placement.groups = 2"));
    assert_eq!(["refused_specs", "ignored_workers"].map(|kind| member.summary().count(kind)), [2, 1]);

    member.delete("one").await;
    accepted("three").await;
    member.until_primary("two", "b").await;
}

#[tokio::test]
async fn an_accepted_spec_beyond_the_limit_is_not_loaded() {
    let member = Member::driven(Settings { replicas: 10, ..Settings::default() }).await;
    member.put("g", Key::Spec, ONE_SHARD, 0).await;
    member.until_status("g", |status| status.counts.shards == 1).await;
    member.put("g", Key::Accepted, r#"{"shards":{"job":1000000},"stateful":false}"#, 0).await;
    let reason = member.until("a stall", |_| member.driver.stalls().reasons.remove("g")).await;
    assert!(reason.contains("placement.replicas = 10"), "{reason}");
    member.delete("g").await;
    member.until("the end of the stall", |_| member.driver.stalls().reasons.is_empty().then_some(())).await;
}

#[tokio::test]
async fn a_small_group_fails_over_while_a_large_one_computes() {
    let member = Member::driven(Settings::default()).await;
    member.put("small", Key::Spec, ONE_SHARD, 0).await;
    let lease = member.register("small", "a").await;
    member.until_primary("small", "a").await;
    // This stands for a long plan: it holds the second thread.
    let (release, released) = std::sync::mpsc::channel::<()>();
    let term = lock(&member.driver.term).upgrade().unwrap();
    term.threads.spawn_blocking(move || released.recv());
    member.put("large", Key::Spec, r#"{"shards":{"job":5001},"stateful":false}"#, 0).await;
    member.until("the large spec", |state| store::get(state, "large", Key::Accepted).map(drop)).await;

    member.register("small", "b").await;
    member.revoke(lease).await;
    member.until_primary("small", "b").await;
    assert_eq!(store::status(&member.node.handle().view(), "large"), None);
    drop(release);
    member.until_status("large", |status| status.counts.shards == 5001).await;
}

#[tokio::test]
async fn a_watch_that_overflows_goes_on_in_the_history_without_a_new_list() {
    let member = Member::new(Settings::default(), node::Limits { mailbox_changes: 4, ..patient_limits() }).await;
    member.register("g", "a").await;
    member.put("g", Key::Spec, r#"{"shards":{"job":200},"stateful":false}"#, 0).await;
    member.start();
    let prefix = format!("{}assignments/", keys::prefix("g"));
    member.until("all assignments", |state| (local::count(state, prefix.as_bytes()) == 200).then_some(())).await;
    assert_eq!(
        [&member.driver.counters.listings, &member.driver.counters.conflicts].map(|it| it.load(Relaxed)),
        [1, 0]
    );
}

#[tokio::test]
async fn a_watch_gives_whole_revisions_once_or_says_that_they_are_compacted() {
    let limits = node::Limits { mailbox_changes: 2, ..patient_limits() };
    let member = Member::new(Settings::default(), limits).await;
    let handle = member.node.handle();
    let prefix = Bytes::from(keys::prefix("g"));
    let start = handle.view().revision();
    let mut watch = Watch::new(&handle, prefix.clone(), start);
    for (group, worker) in [("g", "a"), ("other", "x"), ("g", "b"), ("g", "c")] {
        member.put(group, Key::Worker(worker), "{}", 0).await;
    }
    member.delete("g").await;
    watch.settled(start + 5).await;
    let mut turns = Vec::new();
    let mut is_done = false;
    while !is_done {
        let mut turn = Vec::new();
        is_done = watch.read(1, |change| turn.push(change.revision - start)).unwrap();
        turns.extend((!turn.is_empty()).then_some(turn));
    }
    assert_eq!(turns, [vec![1], vec![3], vec![4], vec![5, 5, 5]]);

    let revision = i64::try_from(start + 5).unwrap();
    let compaction = wire::CompactionRequest { revision, physical: true };
    KvClient::new(member.client.channel()).compact(compaction).await.unwrap();
    // The member frees compacted history step by step, with later writes.
    for _ in 0..1000 {
        member.put("other", Key::Worker("x"), "{}", 0).await;
        if let Err(error) = Watch::new(&handle, prefix.clone(), start).read(usize::MAX, |_| ()) {
            return assert_eq!(error, local::Compacted(start + 1));
        }
    }
    panic!("the watch still reads compacted history");
}

#[tokio::test]
async fn why_lists_the_groups_and_explains_a_group_and_a_shard() {
    let member = Member::driven(Settings::default()).await;
    assert!(member.why("").unwrap().starts_with("There is no group."));
    for group in ["g", "g-2", "no name"] {
        member.put(group, Key::Spec, r#"{"shards":{"job":1},"stateful":false,"replicas":2}"#, 0).await;
    }
    member.register("workers-only", "a").await;
    member.register("g", "a").await;
    member.until_primary("g", "a").await;
    member.put("g", Key::Spec, r#"{"shard":1}"#, 0).await;
    member.until_status("g", |status| status.error.is_some()).await;
    assert_eq!(Vec::from_iter(store::group_names(&member.node.handle().view())), ["g-2", "g"]);
    assert!(member.why("").unwrap().starts_with("Placement has 2 groups."));
    let group = member.why(" g/").unwrap();
    for part in [
        "1 shard on 1 worker",
        "is refused: ",
        "stays in force",
        "a owes a report for job-0",
        "See: conclave why placement/g/job-0",
    ] {
        assert!(group.contains(part), "{group}");
    }
    member.until_status("g-2", |status| status.counts.without_primary == 1).await;
    assert!(member.why("g-2").unwrap().ends_with("See: conclave why placement/g-2/job-0"), "it has no key of a shard");
    assert!(member.why("g/job-0").unwrap().starts_with("job-0 has "));
    assert_eq!(member.why("g/job-1"), Err(UnknownSubject::NotFound("shard job-1 of g".to_owned())));
    assert_eq!(member.why("workers-only"), Err(UnknownSubject::NotFound("group workers-only".to_owned())));
    assert_eq!(["no name", "g/job", "g/a/b-1"].map(|it| member.why(it)), [const { Err(UnknownSubject::Invalid) }; 3]);
}

#[tokio::test]
async fn why_reads_one_shard_of_a_group_with_a_million_replicas() {
    let member = Member::new(Settings::default(), patient_limits()).await;
    member.put("g", Key::Accepted, r#"{"shards":{"a":1,"job":499999},"stateful":true,"replicas":2}"#, 0).await;
    member.register("g", "a").await;
    member.register("g", "b").await;
    let shard = r#"{"epoch":9,"primary":"a","replicas":["a"],"in_sync":["a"]}"#;
    member.put("g", Key::Shard("job-7"), shard, 0).await;
    let assignment = r#"{"role":"primary","epoch":9,"primary":"a","replicas":["a"]}"#;
    member.put("g", Key::Assignment { worker: "a", shard: "job-7" }, assignment, 0).await;
    member.put("g", Key::Report { worker: "a", shard: "job-7" }, r#"{"role":"primary","epoch":9}"#, 0).await;

    let answer = member.why("g/job-7").unwrap();
    for part in ["job-7 has 1 of 2 replicas", "in epoch 9", "same_shard", "leaves out the other shards"] {
        assert!(answer.contains(part), "{answer}");
    }
    assert!(member.why("g/job-499998").unwrap().starts_with("job-499998 has 0 of 2 replicas"));
    let loaded = store::load_shard(&member.node.handle().view(), "g", "job-7", 0).unwrap();
    assert_eq!(Vec::from_iter(loaded.shards().map(|shard| shard.name)), ["job-7"]);
}
