//! The typed view of a serving member: figures, problems, resources in pages, and clients.

use conclave_zookeeper::ZooKeeperOptions;
use frontend::view::Page;
use serde_json::{Value, json};

use crate::authentication::auth;
use crate::client::{
    AUTH, CREATE, EPHEMERAL, EXISTS, GET_CHILDREN, Member, PERSISTENT, SET_DATA, create, patient_options, set_data,
    with_watch,
};

/// All resources of a kind as JSON, read in pages of two.
fn resources(member: &Member, kind: &str) -> Vec<Value> {
    let mut items = Vec::new();
    let mut next = Some(Vec::new());
    while let Some(start) = next {
        let mut page = Page::new(start, 2);
        member.view.resources(kind, &mut page);
        items.extend(page.items().iter().map(|item| json!(item)));
        next = page.next().map(<[u8]>::to_vec);
    }
    items
}

fn names(items: &[Value]) -> Vec<&str> {
    items.iter().map(|item| item["name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn the_view_lists_nodes_sessions_watches_and_clients_in_pages() {
    let member = Member::start(patient_options()).await;
    let mut first = member.client().await;
    let mut second = member.client().await;
    assert_eq!(first.call(AUTH, &auth("digest", b"ada:secret")).await.code, 0);
    assert_eq!(first.call(CREATE, &create("/app", PERSISTENT)).await.code, 0);
    assert_eq!(first.call(CREATE, &create("/app/lock", EPHEMERAL)).await.code, 0);
    for (opcode, path) in [(EXISTS, "/app"), (GET_CHILDREN, "/app"), (EXISTS, "/b"), (EXISTS, "/c")] {
        first.call(opcode, &with_watch(path, true)).await;
    }
    second.call(EXISTS, &with_watch("/a", true)).await;
    let session = format!("{:#x}", first.session);

    let summary = member.view.summary();
    assert_eq!(json!([summary.value("znodes"), summary.value("sessions")]), json!([6, 2]));
    let znodes = resources(&member, "znodes");
    let mut paths = names(&znodes);
    paths.sort_unstable();
    assert_eq!(paths, ["/", "/app", "/app/lock", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]);
    let lock = znodes.iter().find(|node| node["name"] == "/app/lock").unwrap();
    assert_eq!(json!([lock["fields"]["mode"], lock["fields"]["session"]]), json!(["ephemeral", session]));

    let sessions = resources(&member, "sessions");
    assert_eq!(sessions.len(), 2);
    let own = sessions.iter().find(|item| item["name"] == session).unwrap();
    let address = first.raw.socket.local_addr().unwrap().to_string();
    let fields =
        json!({"timeout_milliseconds": 40_000, "ephemeral_nodes": 1, "last_member": 1, "last_address": address});
    assert_eq!(own["fields"], fields);

    let watches = resources(&member, "watches");
    assert_eq!(names(&watches), ["/app", "/b", "/c", "/a"]);
    assert_eq!(watches[0]["fields"]["types"], json!(["data", "children"]));

    let mut page = Page::new(Vec::new(), 1);
    member.view.clients(&mut page);
    let client = json!(page.items()[0]);
    assert_eq!(json!([client["address"], client["user"]]), json!([address, "digest:ada"]));
    assert_eq!(json!([client["fields"]["port"], client["fields"]["watched_paths"]]), json!(["client", 3]));
    let mut rest = Page::new(page.next().unwrap().to_vec(), 5);
    member.view.clients(&mut rest);
    assert_eq!(json!(rest.items())[0]["fields"]["session"], format!("{:#x}", second.session));

    for kind in member.view.kinds() {
        let mut page = Page::new(vec![0xff; 11], 2);
        member.view.resources(kind.name, &mut page);
        assert!(page.items().is_empty(), "no {} follow this cursor", kind.name);
    }
}

#[tokio::test]
async fn a_reached_quota_and_many_watches_are_problems() {
    let member = Member::start(ZooKeeperOptions { watch_bytes: 64 << 10, ..patient_options() }).await;
    let mut client = member.client().await;
    let limits = "/zookeeper/quota/app/zookeeper_limits";
    for path in ["/app", "/zookeeper/quota/app", limits] {
        assert_eq!(client.call(CREATE, &create(path, PERSISTENT)).await.code, 0);
    }
    assert_eq!(client.call(SET_DATA, &set_data(limits, b"count=1,bytes=-1")).await.code, 0);
    let problems = || ["reached_quotas", "watch_memory"].map(|kind| member.view.summary().count(kind));
    assert_eq!(problems(), [0, 0]);

    assert_eq!(client.call(CREATE, &create("/app/second", PERSISTENT)).await.code, 0);
    assert_eq!(problems(), [1, 0]);
    let quota = &resources(&member, "quotas")[0]["fields"];
    assert_eq!(json!([quota["znodes"], quota["limits"], quota["reached"]]), json!([2, "count=1,bytes=-1", true]));

    for number in 0..500 {
        client.call(EXISTS, &with_watch(&format!("/{number}"), true)).await;
    }
    assert_eq!(problems(), [1, 1]);
}
