//! The members, the metrics, the view and the answers of `conclave why`.

use conclave_nacos::FRONT_END;
use frontend::UnknownSubject;
use frontend::view::Page;
use serde_json::json;

use crate::http_naming::{ask, ok, without_checks};
use crate::{Client, Member, eventually};

/// The MD5 of `a`.
const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";

#[tokio::test]
async fn the_actuator_has_the_figures_of_the_usual_dashboard() {
    let member = without_checks().await;
    ok(&member, "POST /v1/cs/configs?dataId=app&group=G&content=a", &[]).await;
    for port in ["80", "81"] {
        ok(&member, "POST /v1/ns/instance?ephemeral=false&serviceName=orders&ip=127.0.0.1", &[("port", port)]).await;
    }
    let page = ok(&member, "GET /actuator/prometheus", &[]).await;
    for (module, name, value) in [
        ("config", "configCount", 1),
        ("config", "publish", 1),
        ("naming", "serviceCount", 1),
        ("naming", "domCount", 1),
        ("naming", "ipCount", 2),
    ] {
        let line = format!("nacos_monitor{{module=\"{module}\",name=\"{name}\"}} {value}");
        assert!(page.as_str().unwrap().lines().any(|other| other == line), "{line}: {page}");
    }
    let by_path = "http_server_requests_seconds_count{method=\"POST\",uri=\"/v1/ns/instance\"} 2\n";
    assert!(page.as_str().unwrap().contains(by_path), "{page}");
}

#[tokio::test]
async fn an_operator_sees_a_connection_and_moves_it() {
    let member = Member::alone(&[]).await;
    assert_eq!(ok(&member, "GET /v2/core/cluster/node/self", &[]).await["data"]["state"], "UP");
    let mut client = Client::connect(&member, "config").await;
    let connections = ok(&member, "GET /v2/core/loader/current", &[]).await;
    assert_eq!(connections[&client.id]["metaInfo"]["labels"]["module"], "config");
    let form = [("connectionId", client.id.as_str()), ("redirectAddress", "127.0.0.2:8848")];
    for route in ["reloadClient", "reloadCurrent", "smartReloadCluster"] {
        assert_eq!(ask(&member, &format!("GET /v2/core/loader/{route}"), &form).await.status, 405, "{route}");
    }
    ok(&member, "POST /v3/admin/core/loader/reloadClient", &form).await;
    let push = client.push().await;
    assert_eq!((push.type_name.as_str(), &push.body["serverIp"]), ("ConnectResetRequest", &json!("127.0.0.2")));
}

#[tokio::test]
async fn an_operator_sees_the_loads_of_all_members_and_evens_them_out() {
    let [full, asked, other] = Member::three(&[("nacos.balance_interval", "0s")]).await;
    let holder = Client::connect(&full, "lock").await;
    let mut client = Client::connect(&full, "config").await;
    let lock = json!({"key": "job", "lockType": "NACOS_LOCK"});
    holder.ok("LockOperationRequest", json!({"lockInstance": lock, "lockOperationEnum": "ACQUIRE"})).await;
    eventually("the loads of all members", async || {
        let loads = ok(&asked, "GET /v2/core/loader/cluster", &[]).await;
        loads["completed"] == true && loads["max"] == 2 && loads["min"] == 0
    })
    .await;
    let path = "/v2/core/loader/smartReloadCluster?loaderFactor";
    assert_eq!(ask(&asked, &format!("POST {path}=NaN"), &[]).await.status, 400);
    // A member that is late has no part in a call.
    eventually("a reset", async || ok(&asked, &format!("POST {path}=0.1f"), &[]).await == "Ok" && client.has_push())
        .await;
    let reset = client.push().await.body;
    let to = format!("{}:{}", reset["serverIp"].as_str().unwrap(), reset["serverPort"].as_str().unwrap());
    assert!([&asked.address, &other.address].contains(&&to) && !holder.has_push(), "{reset}");
    let _stopped = other.stop().await;
    assert_eq!(ok(&asked, &format!("POST {path}=1"), &[]).await, "Fail");
}

#[tokio::test]
async fn a_member_with_all_clients_asks_some_to_move_and_names_no_address() {
    let members = Member::three(&[("nacos.balance_interval", "20ms")]).await;
    let mut clients = Vec::new();
    for _ in 0..15 {
        clients.push(Client::connect(&members[0], "config").await);
    }
    let push = clients[0].push().await;
    assert_eq!((push.type_name.as_str(), push.body.get("serverIp")), ("ConnectResetRequest", None));
}

#[tokio::test]
async fn why_tells_which_client_has_which_version() {
    let member = Member::alone(&[]).await;
    let explain = |subject: &str| (FRONT_END.explain)(&member.handle().view(), subject);
    let subject = "config/public/G/app";
    assert!(matches!(explain(subject), Err(UnknownSubject::NotFound(_))));
    assert_eq!(explain("config/public"), Err(UnknownSubject::Invalid));
    ok(&member, "POST /v1/cs/configs?dataId=app&group=G&content=a", &[]).await;
    assert_eq!(
        explain(subject).unwrap().answer[0],
        format!("Configuration public/G/app has the MD5 {MD5} (bytes: 1).")
    );

    let mut clients = Vec::new();
    for (application, md5) in [("new", MD5), ("old", "")] {
        let client = Client::with_labels(&member, &[("module", "config"), ("AppName", application)]).await;
        let contexts = json!([{"group": "G", "dataId": "app", "md5": md5}]);
        client.ok("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": contexts})).await;
        clients.push(client);
    }
    let local = member.view.explain_local(subject);
    assert!(local[0].ends_with(": 2. Outdated: 1."), "{local:?}");
    assert!(local[1].starts_with("outdated clients with no content") && local[1].contains("(old)"), "{local:?}");
    assert!(local[2].contains(MD5) && local[2].contains("(new)"), "{local:?}");

    ok(&member, "DELETE /v1/cs/configs?dataId=app&group=G", &[]).await;
    assert_eq!(explain(subject).unwrap().answer[0], "Configuration public/G/app is deleted.");
}

#[tokio::test]
async fn the_pages_of_the_view_have_each_instance_once_and_why_knows_it() {
    let member = without_checks().await;
    for (service, port) in [("a", "1"), ("a", "2"), ("a", "3"), ("ab", "1")] {
        ok(&member, "POST /v1/ns/instance?ephemeral=false&ip=127.0.0.1", &[("serviceName", service), ("port", port)])
            .await;
    }
    let mut start = Some(Vec::new());
    let mut names = Vec::new();
    while let Some(cursor) = start {
        let mut page = Page::new(cursor, 2);
        member.view.resources("instances", &mut page);
        for item in page.items() {
            (FRONT_END.explain)(&member.handle().view(), item.subject.as_ref().unwrap()).unwrap();
            names.push(item.name.replace("public/DEFAULT_GROUP/", ""));
        }
        start = page.next().map(<[u8]>::to_vec);
    }
    assert_eq!(names, ["a/127.0.0.1:1", "a/127.0.0.1:2", "a/127.0.0.1:3", "ab/127.0.0.1:1"]);
}
