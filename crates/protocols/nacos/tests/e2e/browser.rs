//! The browser for the console: lists, history, changes and rights, compared with what clients of the ports see.

mod tasks;

use std::sync::Arc;

use conclave_nacos::FRONT_END;
use frontend::view::browser::BrowseErrorKind::{
    self, Compacted, Conflict, Invalid, LoginNeeded, NotAllowed, NotFound, TooLarge,
};
use frontend::view::browser::{Caller, Change, Entry, History, HistoryQuery, Query, Row, Search};
use frontend::view::{Browser, Fields};
use serde_json::json;

use crate::auth::{LOGINS, create_users};
use crate::http_naming::{ask, ok, without_checks};
use crate::{Client, Member};

const CONFIGS: &str = "configurations";
const APP: &str = "public/G/app";
const APP_PATH: &str = "/v1/cs/configs?dataId=app&group=G";

/// One user of the console. Each field that it gets must have a label.
struct Console {
    browser: Arc<dyn Browser>,
    caller: Caller,
}

fn assert_labels(fields: &Fields) {
    for (name, _) in fields.iter() {
        assert!(FRONT_END.labels.field(name).is_some(), "{name} has no label");
    }
}

fn field(fields: &Fields, name: &str) -> String {
    fields.get(name).unwrap_or_else(|| panic!("no {name} in {fields:?}")).to_string()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn rows<'a>(entry: &'a Entry, table: &str) -> &'a [Row] {
    &entry.tables.iter().find(|other| other.name == table).unwrap().rows
}

fn contents(history: &History) -> Vec<Option<String>> {
    history.versions.iter().map(|version| version.value.as_deref().map(text)).collect()
}

fn folder(name: &str) -> Query {
    Query { folder: name.into(), ..Query::default() }
}

fn search(wanted: &str, in_values: bool) -> Query {
    Query { search: Some(Search { text: wanted.into(), in_values }), ..Query::default() }
}

impl Console {
    fn operator(member: &Member) -> Console {
        let caller =
            Caller { address: "127.0.0.9:0".parse().unwrap(), is_operator: true, sees_all: false, login: None };
        Console { browser: member.view.browser().unwrap(), caller }
    }

    async fn log_in(&mut self, user: &str, password: &str) -> Result<(), BrowseErrorKind> {
        self.caller.login = Some(self.browser.login(&self.caller, user, password).await.map_err(|error| error.kind)?);
        Ok(())
    }

    /// The names of a whole list, which is read in pages of one row.
    fn names(&self, collection: &str, query: Query) -> Vec<String> {
        let mut query = Query { limit: 1, ..query };
        let mut names = Vec::new();
        loop {
            let page = self.browser.list(&self.caller, collection, &query).unwrap();
            for row in &page.rows {
                assert_labels(&row.fields);
                names.push(text(&row.name));
            }
            let Some(next) = page.next else { return names };
            assert!(next > query.start, "the pages do not advance");
            query.start = next;
        }
    }

    fn read(&self, collection: &str, name: &str) -> Result<Entry, BrowseErrorKind> {
        let entry = self.browser.read(&self.caller, collection, name.as_bytes()).map_err(|error| error.kind)?;
        assert_labels(&entry.fields);
        entry.tables.iter().flat_map(|table| &table.rows).for_each(|row| assert_labels(&row.fields));
        Ok(entry)
    }

    fn history(&self, name: &str, start: Option<&str>, limit: usize) -> Result<History, BrowseErrorKind> {
        let query = HistoryQuery { name: name.into(), start: start.map(str::to_owned), limit };
        let history = self.browser.history(&self.caller, CONFIGS, &query).map_err(|error| error.kind)?;
        history.versions.iter().for_each(|version| assert_labels(&version.fields));
        Ok(history)
    }

    fn version(&self, name: &str) -> String {
        self.read(CONFIGS, name).unwrap().version
    }

    async fn change(&self, collection: &str, change: Change) -> Result<(), BrowseErrorKind> {
        self.browser.change(&self.caller, collection, change).await.map_err(|error| error.kind)
    }

    async fn put(&self, name: &str, value: impl Into<Vec<u8>>, expected: Option<&str>) -> Result<(), BrowseErrorKind> {
        let expected = expected.map(str::to_owned);
        self.change(CONFIGS, Change::Put { name: name.into(), value: value.into(), expected }).await
    }

    async fn delete(&self, name: &str, expected: &str) -> Result<(), BrowseErrorKind> {
        self.change(CONFIGS, Change::Delete { name: name.into(), expected: expected.to_owned() }).await
    }

    async fn act(&self, collection: &str, name: &str, action: &str, argument: &[u8]) -> Result<(), BrowseErrorKind> {
        let change = Change::Act {
            name: name.into(),
            action: action.to_owned(),
            argument: argument.to_vec(),
            inputs: Vec::new(),
        };
        self.change(collection, change).await
    }
}

async fn publish(member: &Member, form: &[(&str, &str)]) {
    ok(member, &format!("POST {APP_PATH}"), form).await;
}

#[tokio::test]
async fn configurations_are_listed_by_namespace_and_group_and_found_by_content() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    for name in ["public/G/a", "public/G/b", "public/G-2/a", "dev/G/a", "publicity/G/a", "dev/G/gone", "old/G/gone"] {
        console.put(name, format!("text of {}", name.to_uppercase()), None).await.unwrap();
    }
    for name in ["dev/G/gone", "old/G/gone"] {
        console.delete(name, &console.version(name)).await.unwrap();
    }
    assert_eq!(console.names(CONFIGS, folder("")), ["public/", "dev/", "publicity/"]);
    assert_eq!(console.names(CONFIGS, Query { prefix: "pub".into(), ..folder("") }), ["public/", "publicity/"]);
    assert_eq!(console.names(CONFIGS, folder("public/")), ["public/G/", "public/G-2/"]);
    assert_eq!(console.names(CONFIGS, folder("public/G/")), ["public/G/a", "public/G/b"]);
    assert_eq!(console.names(CONFIGS, search("G-2", false)), ["public/G-2/a"]);
    assert_eq!(console.names(CONFIGS, search("of DEV/", true)), ["dev/G/a"]);
    assert!(console.names(CONFIGS, search("of DEV/", false)).is_empty());
    let with_deleted = |name: &str| console.names(CONFIGS, Query { with_deleted: true, ..folder(name) });
    assert_eq!(with_deleted(""), ["public/", "dev/", "publicity/", "old/"]);
    assert_eq!(with_deleted("dev/G/"), ["dev/G/a", "dev/G/gone"]);
    assert_eq!(console.browser.list(&console.caller, CONFIGS, &folder("public/")).unwrap().total, Some(3));
    for name in ["", "public/G", "public/G/c", "public/G/a\0", "public/G/a@beta", "public/G/a@tag_"] {
        assert_eq!(console.read(CONFIGS, name), Err(NotFound), "{name:?}");
    }

    ok(&member, "POST /v1/console/namespaces?customNamespaceId=dev&namespaceName=Development", &[]).await;
    assert_eq!(console.names("namespaces", folder("")), ["public", "dev"]);
    let top = console.browser.list(&console.caller, CONFIGS, &Query { limit: 10, ..Query::default() }).unwrap();
    assert_eq!(top.rows.iter().find(|row| row.name == b"dev/").unwrap().display_name.as_deref(), Some("Development"));
    let fields = console.read("namespaces", "dev").unwrap().fields;
    assert_eq!([field(&fields, "display_name"), field(&fields, "configurations")], ["Development", "1"]);
    assert_labels(&member.view.summary().figures);
}

#[tokio::test]
async fn of_two_editors_one_is_refused_and_the_details_stay() {
    let member = Member::alone(&[("nacos.max_content_bytes", "1KiB")]).await;
    let console = Console::operator(&member);
    publish(&member, &[("content", "a: 1"), ("type", "yaml"), ("desc", "kept")]).await;
    let first = console.version(APP);
    let (one, other) = tokio::join!(console.put(APP, "a: 2", Some(&first)), console.put(APP, "a: 3", Some(&first)));
    assert_eq!(one.and(other), Err(Conflict));
    assert_eq!(one.or(other), Ok(()));
    assert_eq!(ok(&member, &format!("GET {APP_PATH}"), &[]).await, if one.is_ok() { "a: 2" } else { "a: 3" });
    let entry = console.read(CONFIGS, APP).unwrap();
    assert_eq!(entry.value_type, Some(field(&entry.fields, "type")));
    let details = ["type", "description", "author_address"].map(|name| field(&entry.fields, name));
    assert_eq!(details, ["yaml", "kept", "127.0.0.9"]);

    assert_eq!(console.put(APP, "new", None).await, Err(Conflict));
    assert_eq!(console.delete(APP, &first).await, Err(Conflict));
    for (value, kind) in [(vec![0xff], Invalid), (Vec::new(), Invalid), (vec![b'x'; 1025], TooLarge)] {
        assert_eq!(console.put(APP, value, Some(&entry.version)).await, Err(kind));
    }
    assert_eq!(console.put("public/G/<b>", "x", None).await, Err(Invalid));
    console.delete(APP, &entry.version).await.unwrap();
    assert_eq!(console.put(APP, "late", Some(&entry.version)).await, Err(Conflict));
    assert_eq!(ask(&member, &format!("GET {APP_PATH}"), &[]).await.status, 404);
}

#[tokio::test]
async fn the_history_has_the_content_after_each_change_and_a_restore_brings_back_the_type() {
    let member = Member::alone(&[("nacos.history_versions", "3")]).await;
    let console = Console::operator(&member);
    for content in ["one", "two"] {
        publish(&member, &[("content", content), ("type", "yaml")]).await;
    }
    ok(&member, &format!("DELETE {APP_PATH}"), &[]).await;
    let whole = console.history(APP, None, 10).unwrap();
    assert_eq!(contents(&whole), [None, Some("two".to_owned()), Some("one".to_owned())]);
    assert_eq!((&whole.next, whole.compacted), (&None, None));
    let newest = console.history(APP, None, 1).unwrap();
    assert_eq!(console.history(APP, newest.next.as_deref(), 2).unwrap().versions, whole.versions[1..]);

    console.put(APP, "one", None).await.unwrap();
    assert_eq!(field(&console.read(CONFIGS, APP).unwrap().fields, "type"), "yaml");
    // The row of the first publication is gone, but that of the second one has its content.
    let later = console.history(APP, None, 10).unwrap();
    assert_eq!(contents(&later), [Some("one".to_owned()), None, Some("two".to_owned()), Some("one".to_owned())]);
    assert!(later.compacted.is_some());
    assert_eq!(console.history(APP, Some(&whole.versions[2].id), 2), Err(Compacted));
    assert_eq!(console.history("public/G/other", None, 2), Err(NotFound));
}

#[tokio::test]
async fn a_beta_variant_is_edited_apart_from_the_formal_one() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    let beta = "public/G/app@beta";
    publish(&member, &[("content", "formal")]).await;
    assert_eq!(console.put(beta, "for nobody", None).await, Err(Invalid));
    publish(&member, &[("content", "trial"), ("betaIps", "127.0.0.7")]).await;
    let formal = console.read(CONFIGS, APP).unwrap();
    assert_eq!(rows(&formal, "variants")[0].link.as_ref().unwrap().name, beta.as_bytes());
    console.put(beta, "second trial", Some(&console.version(beta))).await.unwrap();
    assert_eq!(field(&console.read(CONFIGS, beta).unwrap().fields, "beta_addresses"), "127.0.0.7");
    assert_eq!(console.history(beta, None, 10).unwrap().versions.len(), 2);
    console.delete(beta, &console.version(beta)).await.unwrap();
    assert_eq!(contents(&console.history(APP, None, 10).unwrap()), [Some("formal".to_owned())]);
}

#[tokio::test]
async fn a_configuration_with_only_a_beta_variant_gets_its_formal_one_in_the_editor() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    publish(&member, &[("content", "trial"), ("betaIps", "127.0.0.7")]).await;
    let entry = console.read(CONFIGS, APP).unwrap();
    assert_eq!((entry.can_put, entry.can_delete, console.history(APP, None, 2)), (true, false, Ok(History::default())));
    console.put(APP, "formal", Some(&entry.version)).await.unwrap();
    assert_eq!(console.put(APP, "late", Some(&entry.version)).await, Err(Conflict));
    assert_eq!(console.delete(APP, &entry.version).await, Err(Conflict));
    assert_eq!(ok(&member, &format!("GET {APP_PATH}"), &[]).await, "formal");
}

#[tokio::test]
async fn an_encrypted_configuration_is_only_restored_and_gets_its_old_key() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    for (content, key) in [("cipher-1", "key-1"), ("cipher-2", "key-2")] {
        publish(&member, &[("content", content), ("encryptedDataKey", key)]).await;
    }
    assert_eq!(console.put(APP, "plain", Some(&console.version(APP))).await, Err(Invalid));
    console.put(APP, "cipher-1", Some(&console.version(APP))).await.unwrap();
    assert_eq!(ask(&member, &format!("GET {APP_PATH}"), &[]).await.header("encrypted-data-key"), Some("key-1"));
}

#[tokio::test]
async fn a_publication_reaches_a_listener_and_the_table_tells_its_version() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    console.put(APP, "one", None).await.unwrap();
    let mut client = Client::connect(&member, "config").await;
    let first = console.version(APP);
    let contexts = json!([{"group": "G", "dataId": "app", "md5": first}]);
    client.ok("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": contexts})).await;
    console.put(APP, "two", Some(&first)).await.unwrap();
    assert_eq!(client.acknowledged_push().await.type_name, "ConfigChangeNotifyRequest");

    let versions = console.history(APP, None, 2).unwrap().versions;
    let listener = || {
        let clients = console.browser.clients_of(CONFIGS, APP.as_bytes());
        assert_labels(&clients.first[0].fields);
        (clients.count, clients.outdated, field(&clients.first[0].fields, "content_version"))
    };
    assert_eq!(listener(), (1, 1, versions[1].id.clone()));
    client.ok("ConfigQueryRequest", json!({"group": "G", "dataId": "app"})).await;
    assert_eq!(listener(), (1, 0, versions[0].id.clone()));
}

#[tokio::test]
async fn an_instance_that_is_taken_offline_is_not_given_to_clients() {
    let member = without_checks().await;
    let console = Console::operator(&member);
    let service = "public/G/a/b";
    for (name, port) in [("a/b", "80"), ("a/b", "81"), ("a", "80")] {
        let metadata = json!({"key": format!("secret-{port}")}).to_string();
        let form = [("serviceName", name), ("port", port), ("metadata", metadata.as_str())];
        ok(&member, "POST /v1/ns/instance?ephemeral=false&groupName=G&ip=127.0.0.1", &form).await;
    }
    let subscriber = Client::connect(&member, "naming").await;
    subscriber.ok("SubscribeServiceRequest", json!({"serviceName": "a/b", "groupName": "G", "subscribe": true})).await;
    let [first, second] = [80, 81].map(|port| format!("{service}/127.0.0.1:{port}@DEFAULT"));
    assert_eq!(console.names("services", folder("public/G/")), ["public/G/a", service]);
    assert_eq!(console.names("instances", folder("public/G/")), ["public/G/a/", "public/G/a/b/"]);
    assert_eq!(console.names("instances", folder("public/G/a/b/")), [first.as_str(), second.as_str()]);
    assert_eq!(console.names("instances", search("secret-81", true)), [second.as_str()]);
    assert!(console.names("instances", search("secret-81", false)).is_empty());

    let listed = async || {
        let list = ok(&member, "GET /v1/ns/instance/list?groupName=G&serviceName=a%2Fb", &[]).await;
        list["hosts"].as_array().unwrap().iter().map(|host| host["port"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    let entry = console.read("services", service).unwrap();
    let instance = &entry.tables[0].rows[0];
    assert!(format!("{:?}", instance.value_field).contains("key=secret"));
    assert!(!format!("{:?} {:?}", entry.fields, instance.fields).contains("secret"), "metadata are values");
    assert_labels(&console.browser.clients_of("services", service.as_bytes()).first[0].fields);
    let offline = &rows(&entry, "instances")[0].actions[0];
    console.act("services", service, offline.name, &offline.argument).await.unwrap();
    assert_eq!(listed().await, [81]);

    let instance = console.read("instances", &first).unwrap();
    (FRONT_END.explain)(&member.handle().view(), instance.subject.as_ref().unwrap()).unwrap();
    for (typed, expected) in
        [("2.5", Ok(())), ("heavy", Err(BrowseErrorKind::Invalid)), ("-1", Err(BrowseErrorKind::Invalid))]
    {
        let action = instance.actions[1].name.to_owned();
        let inputs = vec![("weight", typed.to_owned())];
        let change = Change::Act { name: first.clone().into(), action, argument: Vec::new(), inputs };
        assert_eq!(console.change("instances", change).await, expected, "{typed}");
    }
    assert_eq!(field(&console.read("instances", &first).unwrap().fields, "weight"), "2.5");
    console.act("instances", &first, instance.actions[0].name, &[]).await.unwrap();
    assert_eq!(listed().await, [80, 81]);
    assert_eq!(console.act("services", service, offline.name, b"127.0.0.1:82@DEFAULT").await, Err(NotFound));
    assert_eq!(console.act("instances", &first, "explode", &[]).await, Err(NotFound));
}

#[tokio::test]
async fn a_held_lock_is_listed_with_its_owner() {
    let member = Member::alone(&[]).await;
    let console = Console::operator(&member);
    let client = Client::connect(&member, "lock").await;
    let lock = json!({"key": "job", "expiredTime": 1_800_000, "lockType": "NACOS_LOCK"});
    client.ok("LockOperationRequest", json!({"lockInstance": lock, "lockOperationEnum": "ACQUIRE"})).await;
    assert_eq!(console.names("locks", folder("")), ["job"]);
    assert_eq!(field(&console.read("locks", "job").unwrap().fields, "owner"), client.id);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_authentication_an_operator_logs_in_and_has_only_the_rights_of_the_user() {
    let member = Member::alone(&[LOGINS, ("nacos.health_checks", "false")]).await;
    let (admin, _) = create_users(&member).await;
    let as_admin = async |request: &str| ok(&member, &format!("{request}&accessToken={admin}"), &[]).await;
    as_admin("POST /v1/cs/configs?dataId=app&group=G&content=hidden").await;
    for namespace in ["dev", "public"] {
        let instance =
            format!("ephemeral=false&serviceName=s&groupName=G&ip=127.0.0.1&port=80&namespaceId={namespace}");
        as_admin(&format!("POST /v1/ns/instance?{instance}")).await;
    }
    let mut console = Console::operator(&member);
    for collection in console.browser.collections() {
        let refusal = console.browser.list(&console.caller, collection.name, &folder("")).unwrap_err();
        assert_eq!((refusal.kind, console.read(collection.name, APP)), (LoginNeeded, Err(LoginNeeded)));
    }
    assert_eq!(console.put("dev/G/new", "x", None).await, Err(LoginNeeded));
    assert_eq!(console.log_in("app", "wrong").await, Err(LoginNeeded));

    console.log_in("app", "secret").await.unwrap();
    for collection in [CONFIGS, "services", "instances"] {
        assert_eq!(console.names(collection, Query { with_deleted: true, ..folder("") }), ["dev/"]);
    }
    assert!(console.names(CONFIGS, search("hidden", true)).is_empty());
    assert_eq!(console.browser.list(&console.caller, CONFIGS, &folder("public/")).unwrap().total, None);
    assert_eq!((console.read(CONFIGS, APP), console.history(APP, None, 2)), (Err(NotAllowed), Err(NotAllowed)));
    assert_eq!(console.read("instances", "public/G/s/127.0.0.1:80@DEFAULT"), Err(NotAllowed));
    let entry = console.read(CONFIGS, "dev/G/a").unwrap();
    let instance = "dev/G/s/127.0.0.1:80@DEFAULT";
    assert!(!entry.can_put && !entry.can_delete && console.read("instances", instance).unwrap().actions.is_empty());
    assert_eq!(console.put("dev/G/a", "two", Some(&entry.version)).await, Err(NotAllowed));
    assert_eq!(console.delete("dev/G/a", &entry.version).await, Err(NotAllowed));
    assert_eq!(console.act("instances", instance, "take_offline", &[]).await, Err(NotAllowed));

    as_admin("POST /v1/auth/permissions?role=team&resource=dev:G:config/a&action=w").await;
    console.put("dev/G/a", "two", Some(&entry.version)).await.unwrap();
    assert_eq!(field(&console.history("dev/G/a", None, 1).unwrap().versions[0].fields, "author"), "app");
    as_admin("PUT /v3/auth/user?username=app&newPassword=other").await;
    assert_eq!(console.read(CONFIGS, "dev/G/a"), Err(LoginNeeded));
}
