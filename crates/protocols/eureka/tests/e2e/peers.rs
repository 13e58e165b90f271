//! Replication with a stand-in for a Eureka server, and between two clusters with passwords and TLS.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use conclave_eureka::FRONT_END;
use flate2::write::GzEncoder;
use frontend::view::Problem;
use serde_json::{Value, json};
use test_kit::{Authority, Cluster};

use crate::lists::publish;
use crate::member::HOST;
use crate::{Answer, Member, eventually, instance};

const BATCH: &str = "peerreplication/batch/";

/// The stand-in changes nothing by itself. All its instances are of the application `A`.
#[derive(Default)]
struct Old {
    /// The instances in its full list, which Eureka caches.
    listed: Vec<Value>,
    /// The instances that a look-up or a heartbeat finds.
    stored: BTreeMap<String, Value>,
    received: Vec<Value>,
    lists: usize,
    look_ups: usize,
    is_broken: bool,
}

#[derive(Clone, Default)]
struct Server(Arc<Mutex<Old>>);

async fn answer(State(server): State<Server>, uri: Uri, body: Bytes) -> (StatusCode, String) {
    let mut old = server.0.lock().unwrap();
    let body = match uri.path().strip_prefix("/old/eureka/").unwrap() {
        _ if old.is_broken => return (StatusCode::UNAUTHORIZED, String::new()),
        "apps/" => {
            old.lists += 1;
            json!({"applications": {"application": [{"name": "A", "instance": old.listed}]}})
        }
        BATCH => {
            let items = serde_json::from_slice::<Value>(&body).unwrap()["replicationList"].as_array().unwrap().clone();
            if items.iter().any(|item| item["id"] == "poison") {
                return (StatusCode::BAD_REQUEST, String::new());
            }
            let is_known = |item: &Value| old.stored.contains_key(item["id"].as_str().unwrap());
            let replies: Vec<_> =
                items.iter().map(|item| json!({"statusCode": if is_known(item) { 200 } else { 404 }})).collect();
            old.received.extend(items);
            json!({"responseList": replies})
        }
        path => {
            old.look_ups += 1;
            let Some(instance) = old.stored.get(path.strip_prefix("apps/A/").unwrap()) else {
                return (StatusCode::NOT_FOUND, String::new());
            };
            json!({"instance": instance})
        }
    };
    (StatusCode::OK, body.to_string())
}

impl Server {
    /// A stand-in, and a member that replicates with it.
    async fn with_member(keys: &[(&str, &str)]) -> (Server, Member) {
        let server = Server::default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/old/eureka/", listener.local_addr().unwrap());
        tokio::spawn(
            axum::serve(listener, axum::Router::new().fallback(answer).with_state(server.clone())).into_future(),
        );
        (
            server,
            Member::alone(&[&[("eureka.peers", url.as_str()), ("eureka.peer_interval", "20ms")], keys].concat()).await,
        )
    }

    fn with<T>(&self, work: impl FnOnce(&mut Old) -> T) -> T {
        work(&mut self.0.lock().unwrap())
    }

    /// Waits for an item, and forgets it.
    async fn gets(&self, action: &str, id: &str) -> Value {
        let take = |old: &mut Old| {
            let place = old.received.iter().position(|item| item["action"] == action && item["id"] == id)?;
            Some(old.received.remove(place))
        };
        eventually(action, async || self.with(take)).await
    }

    fn has_got(&self, action: &str, id: &str) -> bool {
        self.with(|old| old.received.iter().any(|item| item["action"] == action && item["id"] == id))
    }

    /// Waits until the member has worked off the present list.
    async fn is_compared(&self) {
        let before = self.with(|old| old.lists);
        eventually("two lists", async || self.with(|old| old.lists >= before + 2)).await;
    }
}

/// An instance that has just renewed.
fn version(id: &str, dirty: i64) -> Value {
    let mut instance = instance("A", id);
    instance["lastDirtyTimestamp"] = json!(dirty.to_string());
    instance["leaseInfo"]["lastRenewalTimestamp"] =
        json!(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() * 1000);
    instance
}

fn item(action: &str, id: &str, dirty: i64, status: &str) -> Value {
    let mut sent = version(id, dirty);
    sent["status"] = json!(status);
    let sent = (action == "Register").then_some(sent);
    json!({"action": action, "appName": "A", "id": id, "lastDirtyTimestamp": dirty, "status": status, "instanceInfo": sent})
}

fn cancel(id: &str) -> Value {
    json!({"action": "Cancel", "appName": "A", "id": id})
}

impl Member {
    async fn batch(&self, items: &[Value]) -> Vec<Value> {
        let answer = self.send("POST", BATCH, &[], json!({"replicationList": items}).to_string()).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer.json()["responseList"].as_array().unwrap().clone()
    }

    async fn codes(&self, items: &[Value]) -> Vec<u64> {
        self.batch(items).await.iter().map(|reply| reply["statusCode"].as_u64().unwrap()).collect()
    }

    async fn status_of(&self, id: &str) -> Option<String> {
        let answer = self.send("GET", &format!("apps/A/{id}"), &[("accept", "application/json")], "").await;
        (answer.status == 200).then(|| answer.json()["instance"]["status"].as_str().unwrap().to_owned())
    }

    fn problem(&self, kind: &str) -> Option<Problem> {
        self.view.summary().problems.into_iter().find(|problem| problem.kind == kind)
    }
}

#[tokio::test]
async fn a_batch_has_the_effects_and_the_codes_of_eureka_and_is_not_sent_back() {
    let (old, member) = Server::with_member(&[]).await;
    let first = [
        item("Heartbeat", "a", 5, "UP"),
        item("Register", "a", 5, "UP"),
        item("Heartbeat", "a", 5, "UP"),
        item("Heartbeat", "a", 6, "UP"),
        item("StatusUpdate", "a", 5, "OUT_OF_SERVICE"),
        item("StatusUpdate", "a", 5, "no status"),
        json!({"action": "Register", "appName": "A", "id": "b", "instanceInfo": {"app": "A"}}),
        cancel("b"),
    ];
    assert_eq!(member.codes(&first).await, [404, 200, 200, 404, 200, 400, 400, 404]);
    let conflict = &member.batch(&[item("Heartbeat", "a", 4, "UP")]).await[0];
    assert_eq!(
        (&conflict["statusCode"], &conflict["responseEntity"]["lastDirtyTimestamp"]),
        (&json!(409), &json!("5"))
    );
    assert_eq!(member.json("apps/delta").await["applications"]["apps__hashcode"], "OUT_OF_SERVICE_1_");
    assert_eq!(member.codes(&[item("DeleteStatusOverride", "a", 5, "UP")]).await, [200]);
    assert_eq!(member.status_of("a").await.unwrap(), "UP");
    assert_eq!(member.codes(&[item("Register", "a", 6, "DOWN"), cancel("a")]).await, [200, 200]);
    assert_eq!(member.status_of("a").await, None);

    member.register(&version("own", 1)).await;
    old.gets("Register", "own").await;
    assert!(old.with(|old| old.received.iter().all(|item| item["id"] == "own")));
}

#[tokio::test]
async fn a_full_batch_is_taken_also_compressed_and_bad_ones_are_refused() {
    let (_old, member) = Server::with_member(&[("eureka.max_request_bytes", "4KiB")]).await;
    let send = async |text: String| {
        let mut packer = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer.write_all(text.as_bytes()).unwrap();
        member.send("POST", BATCH, &[("content-encoding", "gzip")], packer.finish().unwrap()).await.status
    };
    let items: Vec<_> = (0..250).map(|id| item("Register", &id.to_string(), 1, "UP")).collect();
    assert_eq!(send(json!({"replicationList": items}).to_string()).await, 200);
    assert_eq!(member.json("apps").await["applications"]["apps__hashcode"], "UP_250_");
    assert_eq!(send(json!({"replicationList": vec![cancel("a"); 1001]}).to_string()).await, 413);
    assert_eq!(send(" ".repeat(300_000) + r#"{"replicationList":[]}"#).await, 400);
    assert_eq!(send("[".repeat(100_000)).await, 400);

    let alone = Member::alone(&[]).await.send("POST", BATCH, &[], r#"{"replicationList":[]}"#).await;
    assert!(alone.status == 404 && alone.text().contains("eureka.peers"));
}

#[tokio::test]
async fn each_call_of_a_client_reaches_the_peer() {
    let (old, member) = Server::with_member(&[]).await;
    old.with(|old| old.listed.push(version("a", 5)));
    old.is_compared().await;
    member.register(&version("a", 5)).await;
    assert_eq!(old.gets("Register", "a").await["instanceInfo"]["lastDirtyTimestamp"], "5");
    assert_eq!(member.call("PUT", "apps/a/a").await.status, 200);
    assert_eq!(old.gets("Heartbeat", "a").await["lastDirtyTimestamp"], 5);
    // The stand-in has answered with 404.
    old.gets("Register", "a").await;
    member.call("PUT", "apps/A/a/status?value=OUT_OF_SERVICE").await;
    assert_eq!(old.gets("StatusUpdate", "a").await["status"], "OUT_OF_SERVICE");
    member.call("DELETE", "apps/A/a/status?value=UP").await;
    assert_eq!(old.gets("DeleteStatusOverride", "a").await["status"], "UP");
    member.call("PUT", "apps/A/a/metadata?k=v").await;
    while old.gets("Register", "a").await["instanceInfo"]["metadata"]["k"] != "v" {}
    member.call("DELETE", "apps/A/a").await;
    assert_eq!(old.gets("Cancel", "a").await, cancel("a"));

    // Neither a late registration nor the cached list brings it back.
    assert_eq!(member.codes(&[item("Register", "a", 5, "UP")]).await, [200]);
    old.is_compared().await;
    assert_eq!(member.status_of("a").await, None);
}

#[tokio::test]
async fn the_late_cancellation_of_a_restarted_client_removes_its_successor_on_neither_side() {
    let (old, member) = Server::with_member(&[]).await;
    old.with(|old| old.listed.push(version("here", 2)));
    old.is_compared().await;
    old.with(|old| old.stored.insert("there".to_owned(), version("there", 2)));
    member.codes(&[item("Register", "there", 2, "UP"), item("Register", "gone", 1, "UP")]).await;
    member.register(&version("here", 2)).await;
    old.gets("Register", "here").await;
    member.codes(&[item("Register", "here", 1, "DOWN"), cancel("here")]).await;
    member.codes(&[cancel("there"), cancel("gone")]).await;
    eventually("the true cancellation", async || member.status_of("gone").await.is_none()).await;
    assert_eq!([member.status_of("here").await.unwrap(), member.status_of("there").await.unwrap()], ["UP", "UP"]);
    old.gets("Register", "here").await;

    // A heartbeat that follows the cancellation gets 404, and its sender then registers the instance.
    member.codes(&[item("Register", "there", 2, "DOWN"), cancel("there")]).await;
    member.codes(&[item("Register", "gone", 1, "UP"), item("Register", "there", 2, "UP")]).await;
    eventually("the true registration", async || member.status_of("there").await.is_some()).await;
    assert_eq!(member.status_of("gone").await, None);

    let before = old.with(|old| {
        old.stored.insert("here".to_owned(), version("here", 3));
        old.look_ups
    });
    assert_eq!(member.call("DELETE", "apps/A/here").await.status, 200);
    eventually("the look-up", async || old.with(|old| old.look_ups > before)).await;
    member.register(&version("marker", 1)).await;
    old.gets("Register", "marker").await;
    assert!(!old.has_got("Cancel", "here"));
}

#[tokio::test]
async fn the_leader_copies_living_instances_and_the_status_names_their_applications_until_they_move() {
    let (old, member) = Server::with_member(&[("eureka.metadata_bytes", "1KiB")]).await;
    let mut dead = version("dead", 1);
    let mut large = version("large", 1);
    dead["leaseInfo"]["lastRenewalTimestamp"] = json!(1);
    large["metadata"] = json!({"a": "x".repeat(2000)});
    old.with(|old| old.listed = vec![version("a", 5), dead, large]);
    old.is_compared().await;
    assert_eq!((member.status_of("a").await.unwrap().as_str(), member.status_of("dead").await), ("UP", None));
    assert_eq!(member.problem("instances_differ").unwrap().subjects, ["A/large"]);
    assert!(member.problem("peers_not_sending").is_some());

    let on_old_servers = || member.problem("applications_on_old_servers").map(|problem| problem.subjects);
    for (dirty, has_moved) in [(4, false), (5, true)] {
        assert_eq!(on_old_servers().unwrap(), ["A"]);
        assert_eq!(member.call("PUT", &format!("apps/A/a?lastDirtyTimestamp={dirty}")).await.status, 200);
        old.is_compared().await;
        assert_eq!(on_old_servers().is_none(), has_moved);
    }
    member.codes(&[item("Heartbeat", "a", 5, "UP")]).await;
    assert_eq!(on_old_servers().unwrap(), ["A"]);
    assert!(
        (FRONT_END.explain)(&member.handle().view(), "A")
            .unwrap()
            .answer
            .concat()
            .contains("a renews at a Eureka server")
    );
}

#[tokio::test]
async fn the_status_names_an_unreadable_instance_only_while_it_lives() {
    let (old, member) = Server::with_member(&[]).await;
    let mut unreadable = version("unreadable", 1);
    unreadable["ipAddr"] = json!("");
    old.with(|old| old.listed = vec![unreadable]);
    let problem = eventually("the problem", async || member.problem("instances_differ")).await;
    assert_eq!(problem.subjects, ["A/unreadable"]);
    old.with(|old| old.listed[0]["leaseInfo"]["lastRenewalTimestamp"] = json!(1));
    eventually("its end", async || member.problem("instances_differ").is_none()).await;
}

#[tokio::test]
async fn the_status_reports_a_silent_peer_that_lists_an_expired_instance() {
    let (old, member) = Server::with_member(&[]).await;
    member.register(&version("cancelled", 1)).await;
    member.call("DELETE", "apps/A/cancelled").await;
    old.with(|old| old.listed.push(version("cancelled", 1)));
    old.is_compared().await;
    assert!(member.problem("peers_not_sending").is_none());

    let mut back = version("back", 1);
    back["leaseInfo"] = json!({"durationInSecs": 1, "renewalIntervalInSecs": 1});
    member.register(&back).await;
    eventually("the expiry", async || member.status_of("back").await.is_none()).await;
    old.with(|old| old.listed.push(version("back", 1)));
    eventually("the problem", async || member.problem("peers_not_sending")).await;

    old.with(|old| old.listed.clear());
    eventually("its end", async || member.problem("peers_not_sending").is_none()).await;
}

#[tokio::test]
async fn a_renewal_moves_a_replica_also_after_the_peers_are_removed() {
    let (_old, member) = Server::with_member(&[]).await;
    let mut replica = item("Register", "a", 5, "UP");
    replica["instanceInfo"]["leaseInfo"]["durationInSecs"] = json!(3600);
    assert_eq!(member.codes(&[replica]).await, [200]);
    let mut plan = member.stop().await;
    plan.set_keys(&[]);
    let member = Member::new(plan.start().await);
    for (dirty, has_moved) in [(4, false), (5, true)] {
        let path = format!("apps/A/a?lastDirtyTimestamp={dirty}");
        eventually("the renewal", async || member.call("PUT", &path).await.status == 200).await;
        let why = (FRONT_END.explain)(&member.handle().barrier().await.unwrap(), "A").unwrap().answer.concat();
        assert_eq!(why.contains("a renews at a Eureka server"), !has_moved, "{why}");
    }
}

#[tokio::test]
async fn a_cached_list_brings_back_no_instance_of_nacos_and_none_that_a_full_delta_forgets() {
    const OF_NACOS: &str = "127.0.0.12:A:1";
    let (old, member) = Server::with_member(&[]).await;
    publish(&member, "A", 1).await;
    for number in 0..=registry::eureka::RECENT_ROWS / 1000 {
        publish(&member, &format!("service{number}"), 1000).await;
    }
    member.register(&version("own", 1)).await;
    assert!(member.status_of(OF_NACOS).await.is_some());
    old.with(|old| old.listed = vec![version(OF_NACOS, 1), version("own", 1)]);
    old.is_compared().await;

    publish(&member, "A", 0).await;
    assert_eq!(member.call("DELETE", "apps/A/own").await.status, 200);
    old.is_compared().await;
    assert_eq!([member.status_of(OF_NACOS).await, member.status_of("own").await], [None, None]);

    old.with(|old| old.listed = vec![version(OF_NACOS, 2), version("own", 2)]);
    old.is_compared().await;
    assert!(member.status_of(OF_NACOS).await.is_some() && member.status_of("own").await.is_some());
}

#[tokio::test]
async fn the_status_names_a_member_that_does_not_replicate() {
    // Nothing can listen on port 0.
    let keys = [("eureka.peers", "http://127.0.0.1:0/eureka"), ("eureka.peer_interval", "20ms")];
    let mut cluster = Cluster::of(3).serving(&FRONT_END, &keys);
    cluster.plans[0].set_keys(&[]);
    let [lacking, first, second] = cluster.start_array().await.map(Member::new);
    let named = |member: &Member| member.problem("members_without_peers");
    let only = format!("Members: {}.", lacking.handle().status().name);
    let is_only = |problem: Problem| problem.advice.ends_with(&only) && problem.subjects.is_empty();
    eventually("one report", async || named(&first).is_some_and(is_only) && named(&second).is_none()).await;

    let mut plan = lacking.stop().await;
    plan.set_keys(&keys);
    let members = [Member::new(plan.start().await), first, second];
    eventually("its end", async || members.iter().all(|member| named(member).is_none())).await;
}

#[tokio::test]
async fn a_broken_link_shows_in_the_status_and_loses_no_call() {
    let (old, member) = Server::with_member(&[]).await;
    old.with(|old| old.is_broken = true);
    member.codes(&[item("Register", "replica", 1, "UP")]).await;
    for id in ["gone", "poison", "stays"] {
        member.register(&version(id, 1)).await;
    }
    member.call("DELETE", "apps/A/gone").await;
    member.call("PUT", "apps/A/replica/status?value=DOWN").await;
    let problem = eventually("the problem", async || member.problem("peers_unreachable")).await;
    assert!(
        problem.advice.contains("status 401") && problem.advice.contains("eureka.peer_credentials_file"),
        "{problem:?}"
    );

    old.with(|old| old.is_broken = false);
    for (action, id) in [("Cancel", "gone"), ("Register", "stays"), ("StatusUpdate", "replica")] {
        old.gets(action, id).await;
    }
    assert!(!old.has_got("Register", "gone"));
    eventually("its end", async || member.problem("peers_unreachable").is_none()).await;
}

#[tokio::test]
async fn two_clusters_replicate_with_a_password_and_client_certificates_and_a_loop_shows() {
    let authority = Authority::default();
    let [certificate, key] = authority.sign("server", "localhost", None);
    let trusted = authority.file("authority.pem");
    let password = authority.file("password");
    let credentials = authority.file("credentials");
    std::fs::write(&password, "se:cret").unwrap();
    std::fs::write(&credentials, "app:se:cret\n").unwrap();
    let keys = [
        ("eureka.user", "app"),
        ("eureka.password_file", &password),
        ("eureka.tls_certificate", &certificate),
        ("eureka.tls_key", &key),
        ("eureka.tls_client_authorities", &trusted),
        ("eureka.peer_credentials_file", &credentials),
        ("eureka.peer_tls_authorities", &trusted),
        ("eureka.peer_tls_certificate", &certificate),
        ("eureka.peer_tls_key", &key),
        ("eureka.peer_interval", "20ms"),
    ];
    let mut clusters = [(); 2].map(|()| Cluster::of(1).serving(&FRONT_END, &keys));
    let url = |cluster: &Cluster| {
        format!("https://{}/eureka", cluster.plans[0].front_ends[0].addresses[0].replace("127.0.0.1", "localhost"))
    };
    let urls = clusters.each_ref().map(url);
    clusters[0].plans[0].set_keys(&[&keys[..], &[("eureka.peers", &urls[1])]].concat());
    clusters[1].plans[0].set_keys(&[&keys[..], &[("eureka.peers", &urls.join(","))]].concat());
    let [one, other] = clusters;
    let one = Member::new(one.start_one().await);
    let other = Member::new(other.start_one().await);

    let header = format!("Basic {}", STANDARD.encode("app:se:cret"));
    let call = async |member: &Member, method: &str, path: &str, body: String| {
        let socket = authority.connect(&member.address, Some("server"), None).await;
        let headers = [HOST, ("authorization", &header), ("content-type", "application/json")];
        Answer::over(socket, method, &format!("/eureka/apps/A{path}"), &headers, body.into()).await.status
    };
    for (id, from, to) in [("a", &one, &other), ("b", &other, &one)] {
        let path = format!("/{id}");
        assert_eq!(call(from, "POST", "", json!({"instance": version(id, 1)}).to_string()).await, 204);
        eventually("the replica", async || call(to, "GET", &path, String::new()).await == 200).await;
    }
    let is_loop = |problem: Problem| problem.count == 1 && problem.advice.contains("leads to this cluster");
    eventually("the loop", async || other.problem("peers_unreachable").is_some_and(is_loop)).await;
}

#[test]
fn invalid_peers_are_refused_without_their_password() {
    for (key, value, part) in [
        ("eureka.peers", "http://user:secret@old:8761/eureka", "eureka.peer_credentials_file"),
        ("eureka.peers", "http://old:8761/eureka,old:8761", "URL 2"),
        ("eureka.peers", "http://old:99999/eureka", "URL 1"),
        ("eureka.peers", "http://old:8761", "URL 1"),
        ("eureka.peer_tls_key", "key", "set both"),
        ("eureka.context_path", "registry", "/registry"),
    ] {
        let mut settings = (FRONT_END.settings)();
        settings.read(key, value).unwrap();
        let problems = settings.check().concat();
        assert!(problems.contains(part) && !problems.contains("secret"), "{problems}");
    }
}
