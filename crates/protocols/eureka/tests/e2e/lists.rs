//! Full lists, deltas and look-ups: their content, their encodings, their caches, and members without a quorum.

use std::io::Read as _;

use flate2::read::GzDecoder;
use frontend::MetricsPage;
use node::{Limits, ProtocolId, StreamId};
use registry::{Address, Publish, ServiceName};
use serde_json::{Value, json};
use test_kit::patient_limits;

use crate::{Member, eventually, instance, within};

/// `APP/ID VALUE` for each instance of a list, with the value of one field.
fn lines(list: &Value, field: &str) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let mut lines = Vec::new();
    for application in list["applications"]["application"].as_array().unwrap() {
        let name = text(&application["name"]);
        let instances = application["instance"].as_array().unwrap();
        assert!(!instances.is_empty(), "{name} is listed without instances");
        lines.extend(instances.iter().map(|one| format!("{name}/{} {}", text(&one["instanceId"]), text(&one[field]))));
    }
    lines
}

fn hash(list: &Value) -> &str {
    list["applications"]["apps__hashcode"].as_str().unwrap()
}

fn version(list: &Value) -> i64 {
    list["applications"]["versions__delta"].as_str().unwrap().parse().unwrap()
}

fn with(mut instance: Value, field: &str, value: &str) -> Value {
    instance[field] = json!(value);
    instance
}

fn metric(member: &Member, name: &str) -> u64 {
    let mut page = MetricsPage::default();
    member.view.metrics(&mut page);
    let text = page.into_text();
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).unwrap()
}

/// Registers `count` instances as a client of Nacos does. With 0, they end.
pub(crate) async fn publish(member: &Member, name: &str, count: u32) {
    let publish = Publish {
        service: ServiceName::new("public", "DEFAULT_GROUP", name),
        session: 7,
        ttl_milliseconds: 3_600_000,
        instances: (1..=count)
            .map(|port| registry::Instance::new(Address::new("127.0.0.12", port, "DEFAULT")))
            .collect(),
        ..Publish::default()
    };
    let limits = registry::Limits {
        services: 1000,
        service_instances: 100_000,
        session_instances: 100_000,
        ..registry::Limits::default()
    };
    within(registry::submit(&member.handle(), StreamId::NONE, limits, publish)).await.unwrap();
}

/// The text of a list, which must be the same with and without gzip.
async fn in_both_encodings(member: &Member, path: &str, content_type: &str) -> String {
    let plain = member.send("GET", path, &[("accept", content_type)], "").await;
    let zipped = member.send("GET", path, &[("accept", content_type), ("accept-encoding", "deflate, gzip")], "").await;
    for (answer, encoding) in [(&plain, None), (&zipped, Some("gzip"))] {
        assert_eq!((answer.status, answer.header("content-type")), (200, Some(content_type)));
        assert_eq!(answer.header("content-encoding"), encoding);
        assert_eq!(answer.header("content-length"), Some(answer.body.len().to_string().as_str()));
    }
    let mut text = String::new();
    GzDecoder::new(zipped.body.as_slice()).read_to_string(&mut text).unwrap();
    assert!(text == plain.text(), "{path} differs with gzip");
    text
}

#[tokio::test]
async fn the_full_list_has_all_instances_and_the_hash_of_their_statuses() {
    let member = Member::alone(&[]).await;
    let empty = json!({"applications": {"versions__delta": "1", "apps__hashcode": "", "application": []}});
    assert_eq!(member.json("apps").await, empty);
    member.register(&instance("STOCK", "a")).await;
    member.register(&with(instance("ORDERS", "b"), "status", "STARTING")).await;
    member.register(&with(instance("ORDERS", "a"), "status", "DOWN")).await;
    publish(&member, "billing", 1).await;
    let list = member.json("apps/?regions=west").await;
    let expected = ["BILLING/127.0.0.12:billing:1 UP", "ORDERS/a DOWN", "ORDERS/b STARTING", "STOCK/a UP"];
    assert_eq!(lines(&list, "status"), expected);
    assert_eq!(hash(&list), "DOWN_1_STARTING_1_UP_2_");

    let xml = member.call("GET", "apps").await;
    assert_eq!(xml.header("content-type"), Some("application/xml"));
    assert!(xml.text().contains("<apps__hashcode>DOWN_1_STARTING_1_UP_2_</apps__hashcode>"), "{}", xml.text());
    let refusing = member.send("GET", "apps", &[("accept-encoding", "gzip;q=0, identity")], "").await;
    assert_eq!(refusing.body, xml.body);

    assert_eq!(member.call("DELETE", "apps/STOCK/a").await.status, 200);
    publish(&member, "billing", 0).await;
    let list = member.json("apps").await;
    assert_eq!(lines(&list, "status"), ["ORDERS/a DOWN", "ORDERS/b STARTING"]);
    assert_eq!(hash(&list), "DOWN_1_STARTING_1_");
}

#[tokio::test]
async fn a_list_beyond_the_cache_is_whole_in_each_format_and_encoding() {
    let member = Member::alone(&[("eureka.list_cache_bytes", "300KiB")]).await;
    for (name, count) in [("a", 3), ("b", 700), ("c", 1), ("d", 130), ("e", 2)] {
        publish(&member, name, count).await;
    }
    for path in ["apps", "apps/delta"] {
        let list = serde_json::from_str(&in_both_encodings(&member, path, "application/json").await).unwrap();
        assert_eq!((lines(&list, "status").len(), hash(&list)), (836, "UP_836_"));
        let xml = in_both_encodings(&member, path, "application/xml").await;
        assert_eq!(["<application>", "<instance>"].map(|element| xml.matches(element).count()), [5, 836]);
        assert!(xml.len() > 500 << 10 && xml.ends_with("</applications>"));
    }
    assert!(metric(&member, "eureka_list_cache_bytes") < 500 << 10);
}

#[tokio::test]
async fn a_list_waits_for_memory_and_is_whole_then() {
    const EUREKA: ProtocolId = ProtocolId(13);
    let member = Member::alone(&[]).await;
    publish(&member, "a", 50).await;
    // The common part of the budget, and Eureka's reserve.
    let handle = member.handle();
    let limit = Limits::default().client_memory_bytes;
    let other = handle.memory().share(EUREKA);
    let full = (other.charge(limit / 2), handle.memory().share(EUREKA).charge(limit / 16));
    let (list, ()) = tokio::join!(member.json("apps"), async {
        eventually("a request waits", async || other.waiting_protocols() > 0).await;
        drop(full);
    });
    assert_eq!((lines(&list, "status").len(), hash(&list)), (50, "UP_50_"));
}

#[tokio::test]
async fn only_a_change_is_rendered_again_and_a_renewal_is_none() {
    let member = Member::alone(&[]).await;
    publish(&member, "a", 300).await;
    member.register(&instance("ORDERS", "a")).await;
    let rendered_for_both_lists = async || {
        let before = metric(&member, "eureka_rendered_instances_total");
        tokio::join!(member.json("apps"), member.json("apps"), member.json("apps/delta"), member.json("apps/delta"));
        metric(&member, "eureka_rendered_instances_total") - before
    };
    assert_eq!(rendered_for_both_lists().await, 2 * 301);
    assert_eq!(member.call("PUT", "apps/ORDERS/a").await.status, 200);
    assert_eq!(rendered_for_both_lists().await, 0);
    assert_eq!(metric(&member, "eureka_renderings_total"), 2);
    assert_eq!(member.call("PUT", "apps/ORDERS/a/metadata?zone=b").await.status, 200);
    assert_eq!(rendered_for_both_lists().await, 2);
    let list = member.json("apps").await;
    assert_eq!(list["applications"]["application"][1]["instance"][0]["metadata"]["zone"], "b");
}

#[tokio::test]
async fn the_delta_has_each_changed_instance_once_in_its_last_state() {
    let member = Member::alone(&[]).await;
    let empty = member.json("apps/delta").await;
    assert!(lines(&empty, "actionType").is_empty() && hash(&empty).is_empty());
    assert!(version(&empty) >= 0, "the Java client stops using deltas at version -1");
    for (app, id) in [("ORDERS", "a"), ("ORDERS", "b"), ("STOCK", "a")] {
        member.register(&instance(app, id)).await;
    }
    let added = member.json("apps/delta").await;
    assert_eq!(lines(&added, "actionType"), ["ORDERS/a ADDED", "ORDERS/b ADDED", "STOCK/a ADDED"]);
    assert!(version(&added) > version(&empty));

    assert_eq!(member.call("PUT", "apps/ORDERS/b/status?value=OUT_OF_SERVICE").await.status, 200);
    assert_eq!(member.call("DELETE", "apps/STOCK/a").await.status, 200);
    let delta = member.json("apps/delta").await;
    assert_eq!(lines(&delta, "actionType"), ["ORDERS/a ADDED", "ORDERS/b MODIFIED", "STOCK/a DELETED"]);
    assert_eq!(lines(&delta, "hostName")[2], "STOCK/a h1");
    assert_eq!(hash(&delta), "OUT_OF_SERVICE_1_UP_1_");

    let member = member.restart().await;
    assert_eq!(member.json("apps/delta").await, delta);
}

/// The Python client skips a delta whose version and hash it has seen.
#[tokio::test]
async fn the_version_of_the_delta_grows_with_a_change_that_keeps_the_hash() {
    let member = Member::alone(&[]).await;
    member.register(&instance("ORDERS", "a")).await;
    let before = member.json("apps/delta").await;
    assert_eq!(member.call("DELETE", "apps/ORDERS/a").await.status, 200);
    member.register(&instance("ORDERS", "b")).await;
    let after = member.json("apps/delta").await;
    assert_eq!(lines(&after, "actionType"), ["ORDERS/a DELETED", "ORDERS/b ADDED"]);
    assert_eq!(hash(&after), hash(&before));
    assert!(version(&after) > version(&before));
}

#[tokio::test]
async fn a_delta_that_lacks_changes_has_a_hash_that_no_client_computes() {
    let member = Member::alone(&[]).await;
    let count = registry::eureka::RECENT_ROWS / 1000 + 1;
    for number in 0..count {
        publish(&member, &format!("service{number}"), 1000).await;
    }
    assert_eq!(hash(&member.json("apps/delta").await), format!("UP_{count}000_INCOMPLETE_1_"));
}

#[tokio::test]
async fn a_virtual_address_lists_its_instances_of_all_applications() {
    let member = Member::alone(&[]).await;
    member.register(&with(instance("ORDERS", "a"), "vipAddress", "shop,orders")).await;
    member.register(&instance("ORDERS", "b")).await;
    member.register(&with(with(instance("STOCK", "a"), "vipAddress", "shop"), "status", "DOWN")).await;
    let shop = member.json("vips/shop").await;
    assert_eq!(lines(&shop, "status"), ["ORDERS/a UP", "STOCK/a DOWN"]);
    assert_eq!(hash(&shop), "DOWN_1_UP_1_");
    assert_eq!(lines(&member.json("svips/stock").await, "status"), ["STOCK/a DOWN"]);
    for path in ["vips/SHOP", "vips/sho", "vips/stock", "svips/shop"] {
        let list = member.json(path).await;
        assert!(lines(&list, "status").is_empty() && hash(&list).is_empty(), "{path}");
    }
    member.register(&with(instance("STOCK", "a"), "vipAddress", "store")).await;
    assert_eq!(lines(&member.json("vips/shop").await, "status"), ["ORDERS/a UP"]);
    assert_eq!(lines(&member.json("vips/store").await, "status"), ["STOCK/a UP"]);
}

#[tokio::test]
async fn an_application_and_an_instance_are_found_only_while_they_exist() {
    let member = Member::alone(&[]).await;
    let paths = ["apps/orders", "apps/orders/a", "instances/a"];
    let statuses = async || {
        let mut statuses = Vec::new();
        for path in paths.into_iter().chain(["apps/ORDERS/A", "apps/STOCK/a"]) {
            statuses.push(member.call("GET", path).await.status);
        }
        statuses
    };
    assert_eq!(statuses().await, [404; 5]);
    member.register(&instance("ORDERS", "a")).await;
    assert_eq!(statuses().await, [200, 200, 200, 404, 404]);
    let application = member.json(paths[0]).await;
    let found = member.json(paths[1]).await;
    assert_eq!(found["instance"]["instanceId"], "a");
    assert_eq!(application, json!({"application": {"name": "ORDERS", "instance": [found["instance"]]}}));
    assert_eq!(member.json(paths[2]).await, found);
    assert_eq!(member.call("DELETE", "apps/ORDERS/a").await.status, 200);
    assert_eq!(statuses().await, [404; 5]);
}

#[tokio::test]
async fn a_change_is_in_the_next_answer_of_every_member() {
    let members = Member::three(&[]).await;
    for (count, writer) in (1..=9).zip(members.iter().cycle()) {
        writer.register(&instance("ORDERS", &format!("i{count}"))).await;
        let [one, two, three] = members.each_ref().map(|member| member.json("apps/delta"));
        let (one, two, three) = tokio::join!(one, two, three);
        for delta in [one, two, three] {
            assert_eq!((lines(&delta, "status").len(), hash(&delta)), (count, format!("UP_{count}_").as_str()));
        }
    }
}

/// Stops the other two members.
async fn without_quorum([kept, second, third]: [Member; 3]) -> Member {
    kept.until_ready().await;
    second.stop().await;
    third.stop().await;
    kept.until_alone().await;
    kept
}

#[tokio::test]
async fn without_a_quorum_a_member_serves_its_last_list_but_no_delta_and_no_absence() {
    let members = Member::three(&[]).await;
    members[1].register(&instance("ORDERS", "a")).await;
    let member = without_quorum(members).await;
    for path in ["apps", "vips/orders"] {
        assert_eq!(lines(&member.json(path).await, "status"), ["ORDERS/a UP"]);
    }
    assert_eq!(member.json("apps/ORDERS").await["application"]["name"], "ORDERS");
    for path in ["apps/delta", "vips/stock", "apps/STOCK", "apps/ORDERS/b", "instances/b"] {
        assert_eq!(member.call("GET", path).await.status, 503, "{path}");
    }
}

#[tokio::test]
async fn without_a_quorum_a_refused_registration_is_listed_and_stored_later() {
    // The memory holds four registrations.
    let [member, second, third] =
        Member::three(&[("eureka.leader_timeout", "10ms"), ("eureka.pending_bytes", "20KiB")]).await;
    let order = |id: &str, dirty: &str| with(instance("ORDERS", id), "lastDirtyTimestamp", dirty);
    let status = async |method: &str, path: &str| member.call(method, path).await.status;
    for id in ["gone", "out"] {
        eventually("a registration", async || member.post(&order(id, "1")).await.status == 204).await;
    }
    for (method, path) in [("DELETE", "apps/ORDERS/gone"), ("PUT", "apps/ORDERS/out/status?value=OUT_OF_SERVICE")] {
        eventually("a change", async || status(method, path).await != 503).await;
    }
    let stopped = (second.stop().await, third.stop().await);
    member.until_alone().await;

    let is_full = || member.view.summary().count("pending_limit") == 1;
    for (id, dirty) in [("gone", "1"), ("out", "2"), ("new", "1"), ("left", "1"), ("surplus", "1")] {
        assert_eq!(member.post(&order(id, dirty)).await.status, 503);
        assert_eq!(is_full(), id == "surplus");
    }
    let listed = ["ORDERS/left UP", "ORDERS/new UP", "ORDERS/out OUT_OF_SERVICE"];
    assert_eq!(lines(&member.json("apps").await, "status"), listed);
    assert_eq!(status("DELETE", "apps/orders/left").await, 503);
    for _ in 0..8 {
        assert_eq!(status("GET", "apps/delta").await, 503, "the providers may have found a quorum");
    }

    assert_eq!(status("PUT", "apps/ORDERS/new").await, 503);
    let delta = eventually("a delta", async || {
        let answer = member.send("GET", "apps/delta", &[("accept", "application/json")], "").await;
        (answer.status == 200).then(|| answer.json())
    })
    .await;
    assert_eq!(lines(&delta, "status"), listed[1..]);
    assert_eq!(hash(&delta), "OUT_OF_SERVICE_1_UP_1_");
    eventually("a refusal that moves a consumer on", async || status("GET", "apps/delta").await == 503).await;

    let second = Member::new(stopped.0.start().await);
    eventually("the stored registrations", async || {
        assert_eq!(lines(&member.json("apps").await, "status"), listed[1..]);
        let answer = second.send("GET", "apps", &[("accept", "application/json")], "").await;
        answer.status == 200 && lines(&answer.json(), "lastDirtyTimestamp") == ["ORDERS/new 1", "ORDERS/out 2"]
    })
    .await;
    eventually("the end of the problem", async || !is_full()).await;
}

#[tokio::test]
async fn without_a_quorum_an_instance_that_shuts_down_stays_down() {
    let [member, second, third] = Member::three(&[("eureka.leader_timeout", "10ms")]).await;
    let order = |dirty: &str| with(instance("ORDERS", "a"), "lastDirtyTimestamp", dirty);
    eventually("a registration", async || member.post(&order("1")).await.status == 204).await;
    let _stopped = (second.stop().await, third.stop().await);
    member.until_alone().await;

    assert_eq!(member.post(&with(order("2"), "status", "DOWN")).await.status, 503);
    assert_eq!(member.call("DELETE", "apps/ORDERS/a").await.status, 503);
    assert_eq!(lines(&member.json("apps").await, "status"), ["ORDERS/a DOWN"]);
}

#[tokio::test]
async fn a_pending_registration_ends_with_its_lease() {
    let member = without_quorum(Member::three(&[("eureka.leader_timeout", "10ms")]).await).await;
    let mut brief = instance("ORDERS", "a");
    brief["leaseInfo"] = json!({"renewalIntervalInSecs": 1, "durationInSecs": 1});
    let is_listed = async || member.call("GET", "instances/a").await.status == 200;
    eventually("the instance", async || member.post(&brief).await.status == 503 && is_listed().await).await;
    eventually("its expiry", async || !is_listed().await).await;
}

#[tokio::test]
async fn without_a_quorum_a_member_never_serves_an_empty_list() {
    let members = Member::three(&[]).await;
    assert_eq!(members[0].call("GET", "apps").await.status, 200);
    let answer = without_quorum(members).await.call("GET", "apps").await;
    assert_eq!(answer.status, 503);
    assert!(answer.text().contains("use another member"), "{}", answer.text());
}

#[tokio::test]
async fn lists_beyond_their_part_of_the_memory_replace_each_other() {
    for (memory_bytes, renderings) in [(256 << 20, 2), (1 << 10, 3)] {
        let member = Member::limited(Limits { memory_bytes: Some(memory_bytes), ..patient_limits() }).await;
        publish(&member, "a", 5).await;
        for path in ["apps", "apps", "apps/delta", "apps"] {
            assert_eq!(lines(&member.json(path).await, "status").len(), 5);
        }
        assert_eq!(metric(&member, "eureka_rendered_instances_total"), 5 * renderings);
    }
}
