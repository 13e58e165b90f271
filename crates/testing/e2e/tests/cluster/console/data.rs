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

#[test]
fn folders_show_their_sizes_and_come_back_after_a_wrong_delete() {
    const FOLDER: &str = "protocol=etcd&collection=keys&folder=/app/";
    let ensemble = Ensemble::start(1).unwrap();
    let etcd = |command| super::etcd(&ensemble, command);
    for command in ["put /app/a/1 x", "put /app/b/1 xxxx", "put /app/b/2 xxxx"] {
        etcd(command);
    }
    let operator = operator(&ensemble, "m1");
    let sizes = operator.wait_for(&format!("sizes?{FOLDER}"), "24 B");
    assert!(sizes.find("24 B") < sizes.find(">9 B"), "the largest comes first: {sizes}");
    operator.wait_for(&format!("data?{FOLDER}"), "24 B");

    etcd("put /app/a/1 last");
    etcd("del --prefix /app/");
    let undo =
        between(&operator.wait_for(&format!("restore-folder?{FOLDER}"), "/app/a/1"), "class=\"undo\" href=\"", "\"");
    let preview = operator.wait_for(&undo, "/app/b/2");
    etcd("put /app/b/2 newer");
    let token = between(&preview, "\"token\" value=\"", "\"");
    let (status, page) = operator.post(&undo.replacen('?', "-confirmed?", 1), &format!("token={token}"));
    assert_eq!(status, 200, "{page}");
    assert_eq!(
        etcd("get --prefix /app/ --print-value-only").split_whitespace().collect::<Vec<_>>(),
        ["last", "xxxx", "newer"]
    );
    ensemble.stop().unwrap();
}

#[test]
fn an_undo_asks_again_if_an_item_that_was_to_stay_is_deleted_meanwhile() {
    let ensemble = Ensemble::start(1).unwrap();
    let etcd = |command: &str| super::etcd(&ensemble, command);
    for command in ["put /app/a 1", "put /app/b 1", "del --prefix /app/", "put /app/b again"] {
        etcd(command);
    }
    let operator = operator(&ensemble, "m1");
    let undo = between(
        &operator.wait_for("restore-folder?protocol=etcd&collection=keys&folder=/app/", "/app/a"),
        "class=\"undo\" href=\"",
        "\"",
    );
    let preview = operator.wait_for(&undo, "kept=1");
    etcd("del /app/b");

    let action = format!("{}&kept=1", undo.replacen('?', "-confirmed?", 1));
    let (_, page) = operator.post(&action, &format!("token={}", between(&preview, "\"token\" value=\"", "\"")));
    assert!(page.contains("kept=0"), "{page}");
    assert_eq!(etcd("get --prefix /app/ --keys-only").trim(), "");
    ensemble.stop().unwrap();
}

#[test]
fn a_deletion_beyond_one_page_of_the_history_gets_the_command_and_no_write() {
    let ensemble = Ensemble::start(1).unwrap();
    for number in 0..4 {
        let key = format!("/large/{number}");
        conclave_e2e::clients::etcdctl(&ensemble.member("m1").etcd, &["put", &key], &"x".repeat(800 << 10)).unwrap();
    }
    super::etcd(&ensemble, "del --prefix /large/");
    let operator = operator(&ensemble, "m1");
    let deletions = operator.wait_for("restore-folder?protocol=etcd&collection=keys&folder=/large/", "/large/0");
    let undo = between(&deletions, "class=\"undo\" href=\"", "\"");
    let token = between(&deletions, "\"token\" value=\"", "\"");
    for (_, page) in
        [operator.get(&undo), operator.post(&undo.replacen('?', "-confirmed?", 1), &format!("token={token}"))]
    {
        assert!(
            page.contains("conclave data undelete etcd//large/ --since 20") && !page.contains("id=\"confirm\""),
            "{page}"
        );
    }
    assert_eq!(super::etcd(&ensemble, "get --prefix /large/ --keys-only").trim(), "");

    // The printed command leaves a later deletion alone.
    let printed = between(&operator.get(&undo).1, "conclave data ", "<");
    super::etcd(&ensemble, "put /large/later 1");
    super::etcd(&ensemble, "del /large/later");
    let mut command = std::process::Command::new(conclave_e2e::binary());
    command.current_dir(ensemble.data()).arg("data").args(printed.split(' '));
    let undone =
        conclave_e2e::process::run(command.args(["--yes", "--admin", &ensemble.member("m1").admin]), "").unwrap();
    assert!(undone.output.contains("restored: 4"), "{}{}", undone.output, undone.errors);
    ensemble.stop().unwrap();
}
