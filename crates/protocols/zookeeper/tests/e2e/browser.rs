//! The browser of the console on a serving member: lists, ACLs, logins, history and changes, beside clients on the port.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use conclave_zookeeper::{FRONT_END, ZooKeeperOptions};
use frontend::view::browser::BrowseErrorKind::{Conflict, Invalid, LoginNeeded, NotAllowed, NotFound, TooLarge};
use frontend::view::browser::{
    BrowseErrorKind, Caller, Change, Entry, History, HistoryQuery, Query, Row, RowKind, Search,
};
use frontend::view::{Browser, Value};

use crate::authentication::auth;
use crate::client::{
    AUTH, CREATE, Client, EPHEMERAL, EXISTS, GET_DATA, MULTI, Member, PERSISTENT, SET_DATA, buffer, create, create_all,
    create_closed, patient_options, set_data, with_watch,
};

const DELETE: i32 = 2;
const SET_ACL: i32 = 7;
const ADD_WATCH: i32 = 106;
const NO_AUTH: i32 = -102;

/// The digest of `super:admin`.
const SUPER_DIGEST: &str = "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";

/// A user of the console.
struct User {
    browser: Arc<dyn Browser>,
    caller: Caller,
}

impl User {
    async fn operator(member: &Member) -> User {
        member.running.handle().caught_up().await.unwrap();
        let caller =
            Caller { address: "127.0.0.1:4000".parse().unwrap(), is_operator: true, sees_all: false, login: None };
        User { browser: member.view.browser().unwrap(), caller }
    }

    async fn log_in(&self, user: &str, password: &str) -> Result<User, BrowseErrorKind> {
        let login = self.browser.login(&self.caller, user, password).await.map_err(|error| error.kind)?;
        Ok(User { browser: Arc::clone(&self.browser), caller: Caller { login: Some(login), ..self.caller.clone() } })
    }

    /// All rows of a list of nodes, read in pages of two.
    fn rows(&self, query: Query) -> Result<Vec<Row>, BrowseErrorKind> {
        let mut query = Query { limit: 2, ..query };
        let mut rows = Vec::new();
        loop {
            let listing = self.browser.list(&self.caller, "znodes", &query).map_err(|error| error.kind)?;
            rows.extend(listing.rows);
            let Some(next) = listing.next else { return Ok(rows) };
            query.start = next;
        }
    }

    fn names(&self, query: Query) -> Vec<String> {
        names(&self.rows(query).unwrap())
    }

    fn read(&self, path: &str) -> Result<Entry, BrowseErrorKind> {
        self.browser.read(&self.caller, "znodes", path.as_bytes()).map_err(|error| error.kind)
    }

    fn history(&self, path: &str, start: Option<String>, limit: usize) -> Result<History, BrowseErrorKind> {
        let query = HistoryQuery { name: path.into(), start, limit };
        self.browser.history(&self.caller, "znodes", &query).map_err(|error| error.kind)
    }

    async fn change(&self, change: Change) -> Result<(), BrowseErrorKind> {
        self.browser.change(&self.caller, "znodes", change).await.map_err(|error| error.kind)
    }

    async fn put(&self, path: &str, value: &str, expected: Option<&str>) -> Result<(), BrowseErrorKind> {
        self.change(Change::Put { name: path.into(), value: value.into(), expected: expected.map(str::to_owned) }).await
    }

    async fn delete(&self, path: &str, expected: &str) -> Result<(), BrowseErrorKind> {
        self.change(Change::Delete { name: path.into(), expected: expected.to_owned() }).await
    }
}

fn names(rows: &[Row]) -> Vec<String> {
    rows.iter().map(|row| String::from_utf8(row.name.clone()).unwrap()).collect()
}

fn folder(folder: &str, prefix: &str) -> Query {
    Query { folder: folder.into(), prefix: prefix.into(), ..Query::default() }
}

fn search(within: &str, text: &str, in_values: bool) -> Query {
    Query { search: Some(Search { text: text.into(), in_values }), ..folder(within, "") }
}

fn table<'a>(entry: &'a Entry, name: &str) -> &'a [Row] {
    &entry.tables.iter().find(|table| table.name == name).unwrap().rows
}

/// The value of each version, or `-` for a deletion.
fn values(history: &History) -> Vec<&str> {
    let values = history.versions.iter().map(|version| version.value.as_deref().unwrap_or(b"-"));
    values.map(|value| str::from_utf8(value).unwrap()).collect()
}

fn deletion(path: &str) -> Vec<u8> {
    [buffer(path.as_bytes()), (-1_i32).to_be_bytes().to_vec()].concat()
}

/// A member with these nodes, each with the data `data`, and a client that is the user `ada`.
async fn with_nodes(paths: &[&str]) -> (Member, Client, User) {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    assert_eq!(client.call(AUTH, &auth("digest", b"ada:secret")).await.code, 0);
    for path in paths {
        assert_eq!(client.call(CREATE, &create(path, PERSISTENT)).await.code, 0);
    }
    let user = User::operator(&member).await;
    (member, client, user)
}

#[tokio::test]
async fn lists_have_the_children_and_searches_go_to_any_depth() {
    let (_member, mut client, user) = with_nodes(&["/app", "/app/a", "/app/ab", "/app/a/x", "/app/b", "/apple"]).await;
    client.call(SET_DATA, &set_data("/app/a/x", b"needle")).await;
    assert_eq!(user.names(folder("", "")), ["/", "/app", "/apple", "/zookeeper"]);
    for query in [folder("/app/", "a"), folder("", "/app/a"), folder("", "app/a")] {
        let rows = user.rows(query).unwrap();
        assert_eq!(names(&rows), ["/app/a", "/app/ab"]);
        assert_eq!([rows[0].kind, rows[1].kind], [RowKind::Parent, RowKind::Item]);
    }
    assert_eq!(user.browser.list(&user.caller, "znodes", &folder("/app/", "")).unwrap().total, Some(4));
    assert_eq!(user.names(search("/app/", "a", false)), ["/app/a", "/app/ab", "/app/a/x"]);
    assert_eq!(user.names(search("", "needle", true)), ["/app/a/x"]);
    for query in [search("", "needle", false), folder("/none/", ""), folder("//", ""), folder("app/", "")] {
        assert!(user.names(query).is_empty());
    }
    assert!(user.names(Query { start: vec![0xff; 9], ..search("", "a", false) }).is_empty());

    client.call(DELETE, &deletion("/app/ab")).await;
    let rows = user.rows(Query { with_deleted: true, ..folder("/app/", "") }).unwrap();
    assert_eq!(names(&rows), ["/app/a", "/app/ab", "/app/b"]);
    assert_eq!((rows[1].kind, user.read("/app/ab").err()), (RowKind::Deleted, Some(NotFound)));
    let has_gap = |query| {
        user.browser.list(&user.caller, "znodes", &Query { with_deleted: true, ..query }).unwrap().gap.is_some()
    };
    assert_eq!([folder("/app/", ""), search("/app/", "ab", false)].map(has_gap), [false, true]);
    assert_eq!(["/app/a", "/app/b"].map(|path| user.read(path).unwrap().is_parent), [true, false]);
}

#[tokio::test]
async fn the_list_with_deleted_nodes_leads_to_each_level_of_a_deleted_subtree() {
    let deleted = ["/gone", "/gone/a", "/gone/a/x", "/gone-2", "/kept/a"];
    let (_member, mut client, user) = with_nodes(&[&["/kept"][..], &deleted].concat()).await;
    for path in deleted.into_iter().rev() {
        assert_eq!(client.call(DELETE, &deletion(path)).await.code, 0);
    }
    let list = |name, prefix| user.rows(Query { with_deleted: true, ..folder(name, prefix) }).unwrap();
    let top = list("", "");
    assert_eq!(names(&top), ["/", "/gone", "/gone/", "/gone-2", "/kept", "/zookeeper"]);
    assert_eq!([top[1].kind, top[2].kind, top[4].kind], [RowKind::Deleted, RowKind::Folder, RowKind::Parent]);
    assert_eq!(names(&list("", "gone-")), ["/gone-2"]);
    assert_eq!(names(&list("/gone/", "")), ["/gone/a", "/gone/a/"]);
    assert_eq!(names(&list("/gone/a/", "")), ["/gone/a/x"]);
}

#[tokio::test]
async fn an_acl_hides_data_and_children_from_an_operator_until_the_login() {
    let (_member, mut client, operator) = with_nodes(&["/open"]).await;
    client.call(CREATE, &create_closed("/closed")).await;
    for path in ["/closed/inner", "/closed/inner/deep"] {
        assert_eq!(client.call(CREATE, &create(path, PERSISTENT)).await.code, 0);
    }
    let ada = operator.log_in("ada", "secret").await.unwrap();
    assert!(!ada.caller.login.as_ref().unwrap().is_verified, "every password has a digest");
    let version = ada.read("/closed").unwrap().version;
    let guesser = operator.log_in("ada", "guess").await.unwrap();
    for (user, refusal) in [(&operator, LoginNeeded), (&guesser, NotAllowed)] {
        assert_eq!(user.read("/closed").err(), Some(refusal));
        assert_eq!(user.rows(folder("/closed/", "")), Err(refusal));
        assert_eq!(user.history("/closed", None, 5), Err(refusal));
        assert_eq!(user.put("/closed", "mine", Some(&version)).await, Err(refusal));
        assert_eq!(user.put("/closed/new", "", None).await, Err(refusal));
        assert_eq!(user.names(search("", "data", true)), ["/open"]);
        assert_eq!(user.names(search("", "closed", false)), ["/closed"]);
        assert_eq!(user.rows(folder("", "closed")).unwrap()[0].fields.get("data_bytes"), Some(&Value::Null));
        assert_eq!(user.browser.list(&user.caller, "znodes", &folder("", "closed\0in")).unwrap().total, None);
    }
    assert_eq!(ada.names(search("", "closed", false)), ["/closed", "/closed/inner", "/closed/inner/deep"]);
    let entry = ada.log_in("bob", "other").await.unwrap().read("/closed").unwrap();
    assert_eq!(names(table(&entry, "acl")), ["digest:ada:x"]);
    assert_eq!(table(&entry, "acl")[0].fields.get("permissions"), Some(&"cdrwa".into()));

    ada.put("/closed/new", "secret", None).await.unwrap();
    assert_eq!(operator.read("/closed/new").err(), Some(LoginNeeded), "it has the ACL of its parent");
}

#[tokio::test]
async fn a_port_that_requires_authentication_takes_only_known_users() {
    let options = ZooKeeperOptions {
        required_schemes: BTreeSet::from(["digest".to_owned(), "sasl".to_owned()]),
        digest_users: Some(BTreeSet::from(["user:smGaoVKd/cQkjm7b88GyorAUz20=".to_owned()]).into()),
        sasl_users: BTreeMap::from([("bob".to_owned(), vec!["secret".to_owned()])]).into(),
        super_digest: Some(SUPER_DIGEST.to_owned()),
        words: ZooKeeperOptions::default().words,
        ..patient_options()
    };
    let member = Member::start(options).await;
    let mut visitor = User::operator(&member).await;
    assert_eq!(visitor.rows(Query::default()), Err(LoginNeeded));
    assert_eq!(visitor.put("/a", "", None).await, Err(LoginNeeded));
    visitor.caller.is_operator = false;
    for (name, password, sessions) in
        [("user", "pass", Some(NotAllowed)), ("bob", "secret", Some(NotAllowed)), ("super", "admin", None)]
    {
        assert_eq!(visitor.log_in(name, "guess").await.err(), Some(LoginNeeded));
        let user = visitor.log_in(name, password).await.unwrap();
        let login = user.caller.login.as_ref().unwrap();
        assert_eq!((&*login.user, login.is_verified), (name, true));
        assert_eq!(user.put(&format!("/{name}"), "", None).await, Ok(()));
        let listed = user.browser.list(&user.caller, "sessions", &Query::default());
        assert_eq!(listed.err().map(|error| error.kind), sessions, "{name}");
    }
}

#[tokio::test]
async fn a_change_needs_the_version_that_was_read_and_leaves_no_session() {
    let (member, mut client, user) = with_nodes(&["/a"]).await;
    let first = user.read("/a").unwrap().version;
    assert_eq!(user.put("/a", "one", Some(&first)).await, Ok(()));
    assert!(client.call(GET_DATA, &with_watch("/a", false)).await.body.starts_with(&buffer(b"one")));
    for stale in [Some(&*first), Some("0x-1"), Some(""), None] {
        assert_eq!(user.put("/a", "two", stale).await, Err(Conflict), "{stale:?}");
    }
    // The new node has the version number that the first one had.
    client.call(DELETE, &deletion("/a")).await;
    client.call(CREATE, &create("/a", PERSISTENT)).await;
    assert_eq!(user.delete("/a", &first).await, Err(Conflict));

    let entry = user.read("/a").unwrap();
    assert!(entry.can_put && entry.can_delete);
    assert_eq!(user.put("/a/b", "", None).await, Ok(()));
    assert_eq!(user.delete("/a", &entry.version).await, Err(Invalid));
    assert_eq!(user.delete("/a/b", &user.read("/a/b").unwrap().version).await, Ok(()));
    assert_eq!(user.put("/none/b", "", None).await, Err(NotFound));
    assert_eq!(user.put("/a/../b", "", None).await, Err(Invalid));
    assert_eq!(user.put("/large", &"x".repeat(1 << 20), None).await, Err(TooLarge));
    assert_eq!(member.view.summary().value("sessions"), Some(&Value::Unsigned(1)));
}

#[tokio::test]
async fn a_folder_is_deleted_whole_with_its_count_or_not_at_all() {
    let (_member, mut client, operator) = with_nodes(&["/f", "/f/a", "/f/a/b", "/fine"]).await;
    client.call(CREATE, &create_closed("/f/closed")).await;
    client.call(CREATE, &create("/f/closed/c", PERSISTENT)).await;
    let count = |folder: &str| {
        operator.browser.count(&operator.caller, "znodes", folder.as_bytes()).map_err(|error| error.kind)
    };
    let delete = |count| Change::DeleteFolder { folder: "/f/".into(), count };
    let ada = operator.log_in("ada", "secret").await.unwrap();
    assert_eq!(operator.change(delete(4)).await, Err(LoginNeeded));
    assert_eq!(ada.change(delete(3)).await, Err(Conflict));
    assert_eq!(count("/f/"), Ok(4));
    assert_eq!(ada.change(delete(4)).await, Ok(()));
    assert_eq!(ada.names(search("", "f", false)), ["/f", "/fine", "/zookeeper/config"]);
    assert_eq!(["/", "/zookeeper/"].map(count), [Err(Invalid), Err(Invalid)]);
}

#[tokio::test]
async fn a_folder_that_one_request_cannot_delete_goes_in_batches() {
    let (_member, mut client, operator) = with_nodes(&["/f", "/f/a", "/f/a/b", "/f/a/b/c", "/f/a-z", "/fine"]).await;
    client.call(CREATE, &create_closed("/f/0closed")).await;
    client.call(CREATE, &create("/f/0closed/c", PERSISTENT)).await;
    assert_eq!(client.call(MULTI, &create_all((0..10_001).map(|number| format!("/f/a/{number}")))).await.code, 0);
    let count = || operator.browser.count(&operator.caller, "znodes", b"/f/").map_err(|error| error.kind);
    let delete = |count| Change::DeleteFolder { folder: "/f/".into(), count };
    let ada = operator.log_in("ada", "secret").await.unwrap();
    assert_eq!(operator.change(delete(10_007)).await, Err(LoginNeeded));
    assert_eq!(ada.change(delete(10_006)).await, Err(Conflict));
    assert_eq!(count(), Ok(10_007), "a refused deletion deletes nothing");
    assert_eq!(ada.change(delete(10_007)).await, Ok(()));
    assert_eq!(ada.names(search("", "f", false)), ["/f", "/fine", "/zookeeper/config"]);
}

#[tokio::test]
async fn the_history_has_deleted_versions_in_pages() {
    let (_member, mut client, user) = with_nodes(&["/a", "/other"]).await;
    client.call(SET_DATA, &set_data("/a", b"one")).await;
    client.call(SET_DATA, &set_data("/other", b"noise")).await;
    client.call(DELETE, &deletion("/a")).await;
    user.put("/a", "two", None).await.unwrap();
    let all = user.history("/a", None, 100).unwrap();
    assert_eq!((values(&all), &all.next), (vec!["two", "-", "one", "data"], &None));
    assert!(all.versions.iter().all(|version| version.unix_milliseconds.is_some()));
    assert_eq!(all.versions[0].id, user.read("/a").unwrap().version);
    let page = user.history("/a", Some(all.versions[1].id.clone()), 2).unwrap();
    assert_eq!(values(&page), ["-", "one"]);
    assert_eq!(values(&user.history("/a", page.next, 2).unwrap()), ["data"]);
    assert_eq!(user.history("/never", None, 2), Err(NotFound));
    assert_eq!(user.history("/a", Some("soon".to_owned()), 2), Err(NotFound));
}

#[tokio::test]
async fn a_deleted_node_keeps_its_acl_in_the_history_and_after_a_restore() {
    let (member, mut client, operator) = with_nodes(&["/secret"]).await;
    let list = [&1_i32.to_be_bytes()[..], &31_i32.to_be_bytes(), &buffer(b"auth"), &buffer(b"")].concat();
    let close = [buffer(b"/secret"), list, (-1_i32).to_be_bytes().to_vec()].concat();
    assert_eq!(client.call(SET_ACL, &close).await.code, 0);
    assert_eq!(client.call(DELETE, &deletion("/secret")).await.code, 0);
    let hidden = operator.history("/secret", None, 100).unwrap();
    assert!(hidden.versions.is_empty() && hidden.compacted.is_some(), "the data was written before the ACL");

    let ada = operator.log_in("ada", "secret").await.unwrap();
    assert_eq!(values(&ada.history("/secret", None, 100).unwrap()), ["-", "data"]);
    ada.put("/secret", "data", None).await.unwrap();
    assert_eq!(member.client().await.call(GET_DATA, &with_watch("/secret", false)).await.code, NO_AUTH);
}

#[tokio::test]
async fn an_ephemeral_node_has_its_owner_and_watchers_and_all_fields_have_labels() {
    let (member, mut owner, user) = with_nodes(&["/app"]).await;
    owner.call(CREATE, &create("/app/lock", EPHEMERAL)).await;
    owner.call(EXISTS, &with_watch("/app/lock", true)).await;
    let mut watcher = member.client().await;
    let recursive = [buffer(b"/app"), 1_i32.to_be_bytes().to_vec()].concat();
    assert_eq!(watcher.call(ADD_WATCH, &recursive).await.code, 0);
    let [id, watcher_id] = [owner.session, watcher.session].map(|session| format!("{session:#x}"));

    let node = user.read("/app/lock").unwrap();
    assert_eq!(node.subject, Some(format!("session/{id}")));
    assert_eq!(names(table(&node, "owner")), [&*id]);
    assert_eq!(names(table(&node, "watchers")), [&*id, &*watcher_id]);
    assert_eq!(table(&node, "watchers")[1].fields.get("types"), Some(&vec!["recursive"].into()));
    let session = user.browser.read(&user.caller, "sessions", id.as_bytes()).unwrap();
    assert_eq!(["ephemeral_nodes", "watches"].map(|name| names(table(&session, name))), [["/app/lock"]; 2]);
    let listed = user.browser.list(&user.caller, "sessions", &Query { limit: 10, ..Query::default() }).unwrap();
    assert_eq!(BTreeSet::from_iter(names(&listed.rows)), BTreeSet::from([id, watcher_id]));

    let summary = member.view.summary();
    let rows = node.tables.iter().chain(&session.tables).flat_map(|table| &table.rows);
    for fields in rows.map(|row| &row.fields).chain([&node.fields, &session.fields, &summary.figures]) {
        for (name, _) in fields.iter() {
            assert!(FRONT_END.labels.field(name).is_some(), "{name}");
        }
    }
}

#[tokio::test]
async fn a_list_needs_no_leader() {
    let member = Member::left_alone(patient_options()).await;
    assert_eq!(User::operator(&member).await.rows(Query::default()), Ok(Vec::new()));
}
