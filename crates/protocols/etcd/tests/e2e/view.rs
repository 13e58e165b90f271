//! The view for the admin address, and the records behind `conclave why`, with real clients.

use conclave_etcd::wire::etcdserverpb::alarm_request::AlarmAction;
use frontend::view::{Item, Page};
use serde_json::{Value, json};

use super::auth::with_token;
use super::*;

/// All items of a list as JSON, read in pages of one.
fn all<T: Item>(fill: impl Fn(&mut Page<T>)) -> Vec<Value> {
    let mut items = Vec::new();
    let mut start = Some(Vec::new());
    while let Some(cursor) = start {
        let mut page = Page::new(cursor, 1);
        fill(&mut page);
        items.extend(page.items().iter().map(|item| serde_json::to_value(item).unwrap()));
        start = page.next().map(<[u8]>::to_vec);
    }
    items
}

fn names(items: &[Value]) -> Vec<&str> {
    items.iter().map(|item| item["name"].as_str().unwrap()).collect()
}

impl TestServer {
    fn resources(&self, kind: &str) -> Vec<Value> {
        all(|page| self.view.resources(kind, page))
    }

    fn clients(&self) -> Vec<Value> {
        all(|page| self.view.clients(page))
    }
}

#[tokio::test]
async fn the_view_lists_keys_leases_users_and_roles_in_pages_without_secrets() {
    let server = TestServer::start().await;
    for id in [0xab, -3, i64::MAX, i64::MIN] {
        LeaseClient::new(server.channel.clone()).lease_grant(LeaseGrantRequest { id, ttl: 3000 }).await.unwrap();
    }
    server.put("b", "", 0).await;
    let revision = server.put("a", "secret", 0xab).await;
    server.guard().await;

    let figures = serde_json::to_value(server.view.summary().figures).unwrap();
    assert_eq!(figures, json!({ "keys": 2, "leases": 4, "users": 2, "revision": revision }));
    let [keys, leases, users, roles] = ["keys", "leases", "users", "roles"].map(|kind| server.resources(kind));
    assert_eq!([&keys, &users, &roles].map(|items| names(items)), [&["a", "b"][..], &["alice", "root"], &["role"]]);
    let mut fields = json!({ "create_revision": revision, "mod_revision": revision, "version": 1, "value_bytes": 6, "lease": "00000000000000ab" });
    fields["changed_unix_milliseconds"] = keys[0]["fields"]["changed_unix_milliseconds"].clone();
    assert_eq!((&keys[0]["fields"], &keys[1]["fields"]["lease"]), (&fields, &Value::Null));
    assert_eq!(names(&leases), ["-8000000000000000", "-000000000000003", "00000000000000ab", "7fffffffffffffff"]);
    assert_eq!(leases[2]["fields"], json!({ "ttl_seconds": 3000, "keys": 1 }));
    for lease in &leases {
        let explanation =
            (FRONT_END.explain)(&server.member.handle().view(), lease["subject"].as_str().unwrap()).unwrap();
        assert!(explanation.answer[0].contains("is alive: TTL 3000 s"), "{explanation:?}");
    }
    assert_eq!(users[0]["fields"], json!({ "roles": ["role"], "has_password": true }));
    assert_eq!(roles[0]["fields"], json!({ "permissions": ["READWRITE a"] }));

    // A cursor comes from the client.
    for kind in server.view.kinds() {
        let mut page = Page::new(vec![0xff; 40], 10);
        server.view.resources(kind.name, &mut page);
        assert_eq!((page.items().len(), page.next()), (0, None), "{}", kind.name);
    }
    server.stop().await;
}

#[tokio::test]
async fn clients_and_their_watchers_are_listed_until_they_end() {
    let server = TestServer::start().await;
    let (root, _) = server.guard().await;
    let mut streams = Vec::new();
    for keys in [&["a", "b"][..], &[], &["c"]] {
        let (requests, receiver) = mpsc::channel(1);
        let mut client = WatchClient::new(server.another().await);
        let mut responses = client.watch(with_token(&root, ReceiverStream::new(receiver))).await.unwrap().into_inner();
        for key in keys {
            requests.send(create(key, 0)).await.unwrap();
            assert!(next(&mut responses).await.created);
        }
        streams.push((requests, responses));
    }
    let clients = server.clients();
    let watchers = server.resources("watchers");
    assert_eq!((clients.len(), names(&watchers)), (4, vec!["a", "b", "c"]));
    let address = &clients[3]["address"];
    let connection = &clients[3]["fields"]["connection"];
    assert_eq!(
        watchers[2]["fields"],
        json!({ "range_end": null, "client": address, "connection": connection, "user": "root" })
    );

    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 0 });
    streams[0].0.send(WatchRequest { request_union: Some(cancel) }).await.unwrap();
    assert!(next(&mut streams[0].1).await.canceled);
    assert_eq!(names(&server.resources("watchers")), ["b", "c"]);
    drop(streams);
    eventually("the watcher is gone", async || server.resources("watchers").is_empty() && server.clients().len() == 1)
        .await;
    server.stop().await;
}

#[tokio::test]
async fn an_alarm_is_a_problem_and_why_names_the_client_behind_it_and_behind_a_revoked_lease() {
    let server = TestServer::start().await;
    let id = server.grant().await;
    LeaseClient::new(server.channel.clone()).lease_revoke(LeaseRevokeRequest { id }).await.unwrap();
    assert_eq!(server.view.summary().problems, []);
    let alarm =
        |action: AlarmAction| AlarmRequest { action: action.into(), member_id: 1, alarm: AlarmType::Nospace.into() };
    let mut maintenance = MaintenanceClient::new(server.channel.clone());
    maintenance.alarm(alarm(AlarmAction::Activate)).await.unwrap();
    let problem = server.view.summary().problems.remove(0);
    assert_eq!((problem.kind.as_str(), problem.count, problem.is_of_cluster), ("alarms", 1, true));

    let client = format!("requested by client {} through member 1", server.clients()[0]["address"].as_str().unwrap());
    for (subject, action) in [(&format!("lease/{id:016x}"), "revoked"), (&problem.subjects[0], "activated")] {
        let record = (FRONT_END.explain)(&server.member.handle().view(), subject).unwrap().decisions.remove(0);
        assert!(record.action == action && record.evidence.starts_with(&client), "{record}");
    }
    maintenance.alarm(alarm(AlarmAction::Deactivate)).await.unwrap();
    assert_eq!(server.view.summary().problems, []);
    server.stop().await;
}
