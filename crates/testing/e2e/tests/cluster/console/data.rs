//! The data pages by HTTP, on real members.

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::nacos::http::Client;
use serde_json::json;
use test_kit::wait_until;

use super::members::{between, operator};

#[tokio::test(flavor = "multi_thread")]
async fn a_publication_shows_which_clients_of_all_members_have_it() {
    /// The MD5 of `a`.
    const MD5: &str = "0cc175b9c0f1b6a831c399e269772661";
    const CONFIG: &str = "/v1/cs/configs?group=G&dataId=app";
    const ITEM: &str = "protocol=nacos&collection=configurations&name=public/G/app";
    // No timer sends the listeners away.
    let mut ensemble = Ensemble::start_with(3, &["nacos.isolation_timeout=1h", "nacos.keepalive_interval=1h"]).unwrap();
    wait_until("the publication", || {
        Client::new(&ensemble.member("m1").nacos).call("POST", &format!("{CONFIG}&content=a"))
    });
    let mut clients = Vec::new();
    for name in ["m1", "m3"] {
        wait_until("the configuration", || Client::new(&ensemble.member(name).nacos).call("GET", CONFIG));
        let mut client = Connection::ready(&ensemble.member(name).nacos, "config").await.unwrap();
        let request = json!({"listen": true, "configListenContexts": [{"group": "G", "dataId": "app", "md5": MD5}]});
        client.call("ConfigBatchListenRequest", &request).await.unwrap();
        clients.push(client);
    }
    let operator = operator(&ensemble, "m2");
    let item = format!("item?{ITEM}");
    let token = between(&operator.wait_for(&item, "Clients: 2. Outdated: 0."), "\"token\" value=\"", "\"");
    let change =
        |page: &str| operator.post(&format!("{page}?{ITEM}&expected={MD5}"), &format!("token={token}&value=b"));
    assert_eq!(change("save").0, 303);
    for client in &mut clients {
        client.push("ConfigChangeNotifyRequest", WAIT_TIMEOUT).await.unwrap();
    }
    clients[1].call("ConfigQueryRequest", &json!({"group": "G", "dataId": "app"})).await.unwrap();
    operator.wait_for(&item, "Clients: 2. Outdated: 1.");
    assert_eq!(change("delete-confirmed").0, 409);

    ensemble.kill("m1").unwrap();
    operator.wait_for(&item, "m1 does not answer");
    operator.wait_for(&item, "Clients: 1. Outdated: 0.");
    ensemble.stop().unwrap();
}
