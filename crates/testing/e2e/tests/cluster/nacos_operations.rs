//! Commands for Nacos on real members: `import`, `snapshot load`, `status` and `why`.

use std::path::PathBuf;

use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::nacos::http::Client;
use serde_json::{Value, json};
use test_kit::wait_until;

use crate::backups::refused;
use crate::loading::{load, loading};
use crate::storage::{conclave, text, wait_for_words, well};

const NO_CHECKS: &[&str] = &["nacos.health_checks=false"];
const CONFIG: &str = "/v1/cs/configs?tenant=dev&group=G&dataId=app.yaml";
const INSTANCES: &str = "/v1/ns/catalog/instances?serviceName=G@@store&clusterName=C&pageNo=1&pageSize=9";

/// The body of the first answer with the status 200. A new cluster refuses writes until its leader has met all members.
fn ask(member: &Member, method: &str, path: &str) -> String {
    wait_until(path, || Client::new(&member.nacos).call(method, path))
}

fn read(member: &Member, path: &str) -> Value {
    serde_json::from_str(&ask(member, "GET", path)).unwrap()
}

fn import(source: &Ensemble, api: &str, name: &str) -> PathBuf {
    let file = source.data().join(name);
    well(&["import", "nacos", &source.members()[0].nacos, "--api", api, "--output", text(&file)]);
    file
}

/// All that an import must keep.
fn contents(member: &Member) -> Value {
    let mut config = read(member, &format!("{CONFIG}&show=all"));
    config.as_object_mut().unwrap().retain(|name, _| !["id", "createTime", "modifyTime"].contains(&name.as_str()));
    let others = ["/v1/console/namespaces", "/v1/ns/catalog/service?serviceName=G@@store", INSTANCES];
    json!([config, others.map(|path| read(member, path))])
}

#[test]
fn one_load_brings_the_configurations_and_the_services_of_an_import() {
    let source = Ensemble::start_with(1, NO_CHECKS).unwrap();
    let from = &source.members()[0];
    ask(from, "POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=Development&namespaceDesc=text");
    ask(from, "POST", &format!("{CONFIG}&content=a%3A+%E4%B8%AD%0D%0A&type=yaml&appName=shop&desc=text&config_tags=t"));
    let without_services = import(&source, "v1", "without-services");
    ask(from, "POST", "/v1/ns/service?serviceName=G@@store&protectThreshold=0.5&metadata=team%3Done");
    let instance = "ip=127.0.0.1&port=1&ephemeral=false&enabled=false&weight=2.5&metadata=zone%3Da";
    ask(from, "POST", &format!("/v1/ns/instance?serviceName=G@@store&clusterName=C&{instance}"));
    let check =
        "checkPort=2&useInstancePort4Check=false&healthChecker=%7B%22type%22:%22HTTP%22,%22path%22:%22/up%22%7D";
    ask(from, "PUT", &format!("/v1/ns/cluster?serviceName=G@@store&clusterName=C&{check}"));

    let target = Ensemble::start_with(1, NO_CHECKS).unwrap();
    let member = &target.members()[0];
    for (api, options) in [("v1", &[][..]), ("v3", &["--replace"])] {
        load(member, &import(&source, api, api), "nacos", options);
        assert_eq!(contents(member), contents(from), "{api}");
    }
    assert_eq!(ask(member, "GET", CONFIG), "a: \u{4e2d}\r\n");
    let status = || conclave(&["status", "--admin", &member.admin]).output;
    wait_for_words("status", status, &["configurations 1", "instances 1", "registry"]);

    assert!(refused(&loading(member, &without_services, "nacos", &["--yes"])).contains("add --replace"));
    load(member, &without_services, "nacos", &["--replace", "--skip-shared"]);
    assert_eq!(read(member, INSTANCES)["count"], 1);
    load(member, &without_services, "nacos", &["--replace"]);
    assert_eq!(read(member, "/v1/ns/service/list?groupName=G&pageNo=1&pageSize=9")["count"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn why_has_the_listeners_of_all_members_also_without_a_quorum() {
    /// The MD5 of `a`.
    const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";
    // No timer sends the listeners away.
    let mut ensemble = Ensemble::start_with(3, &["nacos.isolation_timeout=1h", "nacos.keepalive_interval=1h"]).unwrap();
    ask(&ensemble.members()[0], "POST", &format!("{CONFIG}&content=a"));
    let mut clients = Vec::new();
    for (name, md5) in [("m1", MD5), ("m3", "")] {
        ask(ensemble.member(name), "GET", CONFIG);
        let mut client = Connection::ready(&ensemble.member(name).nacos, "config").await.unwrap();
        let contexts = json!([{"tenant": "dev", "group": "G", "dataId": "app.yaml", "md5": md5}]);
        let request = json!({"listen": true, "configListenContexts": contexts});
        client.call("ConfigBatchListenRequest", &request).await.unwrap();
        clients.push(client);
    }
    let admin = ensemble.member("m1").admin.clone();
    let why = || conclave(&["why", "nacos/config/dev/G/app.yaml", "--admin", &admin]).output;
    let current = format!("On member m1: current clients with the MD5 {MD5}: 127.0.0.1");
    let others = ["On member m2: listeners: 0.", "On member m3: outdated clients with no content: 127.0.0.1"];
    wait_for_words("why", why, &[&current, others[0], others[1]]);

    ensemble.kill("m2").unwrap();
    ensemble.kill("m3").unwrap();
    wait_for_words("why", why, &[&current, "may be outdated", "On member m3: the clients are unknown"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn old_versions_give_way_to_other_protocols_and_the_last_deletion_stays() {
    let ensemble = Ensemble::start_with(1, &["quota.soft_bytes=3MiB", "quota.hard_bytes=4MiB"]).unwrap();
    let member = &ensemble.members()[0];
    let config = |name: &str| format!("/v1/cs/configs?group=G&dataId={name}");
    let nacos = Client::when_up(&member.nacos).unwrap();
    let publish = |name: &str, round: usize| nacos.call("POST", &format!("{}&content={round:020000}", config(name)));
    ask(member, "POST", &format!("{}&content=precious", config("deleted")));
    ask(member, "DELETE", &config("deleted"));
    for round in 0..100 {
        publish(&format!("app{}", round % 20), round).unwrap();
    }
    let versions = || {
        let sizes = well(&["data", "du", "nacos", "--json", "--admin", &member.admin]);
        serde_json::from_str::<Value>(&sizes).unwrap()["old_versions"]["bytes"].as_u64()
    };
    let before = versions();

    // The configurations take 0.4 MB, and their versions 2 MB.
    fill(&member.etcd, Fill { keys: 3500, value: 1000 }).await.unwrap();
    assert!(before > Some(2_000_000), "{before:?}");
    wait_until("the floor", || {
        anyhow::ensure!(versions().is_some_and(|bytes| bytes <= 64 << 10), "the versions take {:?} bytes", versions());
        Ok(())
    });
    assert_eq!(
        read(member, "/v1/cs/history?search=accurate&group=G&dataId=deleted")["pageItems"][0]["opType"]
            .as_str()
            .map(str::trim),
        Some("D")
    );
    assert!(conclave(&["status", "--admin", &member.admin]).output.contains("old versions bytes"));

    // At a full quota, a configuration can still be replaced and removed, although that adds a version.
    let refusal = (0..100).find_map(|number| publish(&format!("more{number}"), 0).err()).unwrap();
    assert!(refusal.to_string().contains("507"), "{refusal}");
    (0..5).for_each(|round| drop(publish("app0", round).unwrap()));
    nacos.call("DELETE", &config("app0")).unwrap();
}
