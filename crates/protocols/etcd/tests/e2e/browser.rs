//! The browser for the console, beside real clients: lists, history, compare-and-set, and the rights of users.

use conclave_etcd::wire::authpb::Permission;
use conclave_etcd::wire::authpb::permission::Type;
use conclave_etcd::wire::etcdserverpb::auth_client::AuthClient;
use frontend::view::Value;
use frontend::view::browser::BrowseErrorKind::{
    Compacted, Conflict, Invalid, LoginNeeded, NotAllowed, NotFound, TooLarge,
};
use frontend::view::browser::{
    BrowseErrorKind, BrowseResult, Browser, Caller, Change, Entry, History, HistoryQuery, Query, Row, RowKind, Search,
};

use super::auth::with_token;
use super::*;

/// One user of the console.
struct User {
    browser: Arc<dyn Browser>,
    caller: Caller,
}

fn kind<T>(result: &BrowseResult<T>) -> Option<BrowseErrorKind> {
    result.as_ref().err().map(|error| error.kind)
}

/// A deleted key has a minus before it.
fn names(rows: &[Row]) -> Vec<String> {
    let name =
        |row: &Row| format!("{}{}", if row.kind == RowKind::Deleted { "-" } else { "" }, row.name.escape_ascii());
    rows.iter().map(name).collect()
}

fn table(entry: &Entry, name: &str) -> Vec<Row> {
    entry.tables.iter().find(|table| table.name == name).unwrap().rows.clone()
}

fn folder(name: &str) -> Query {
    Query { folder: name.into(), ..Query::default() }
}

fn search(text: &str, in_values: bool) -> Query {
    Query { search: Some(Search { text: text.into(), in_values }), ..Query::default() }
}

/// The values of a history. A deletion is a minus.
fn values(history: &History) -> Vec<&str> {
    let text = |value| std::str::from_utf8(value).unwrap();
    history.versions.iter().map(|version| version.value.as_deref().map_or("-", text)).collect()
}

impl User {
    /// An operator without a login.
    async fn of(server: &TestServer) -> User {
        within(server.member.handle().until_caught_up()).await;
        let caller = Caller { address: ([127, 0, 0, 1], 7).into(), is_operator: true, sees_all: false, login: None };
        User { browser: server.view.browser().unwrap(), caller }
    }

    async fn logged_in(server: &TestServer, name: &str) -> User {
        let mut user = User::of(server).await;
        user.caller.login = Some(user.browser.login(&user.caller, name, &format!("{name}'s")).await.unwrap());
        user
    }

    /// All names of a list. Pages of one row must give the same.
    fn list(&self, collection: &str, query: &Query) -> Vec<String> {
        let page = |start, limit| self.browser.list(&self.caller, collection, &Query { start, limit, ..query.clone() });
        let whole = page(Vec::new(), 100).unwrap();
        let mut paged = Vec::new();
        let mut start = Some(Vec::new());
        while let Some(cursor) = start {
            let listing = page(cursor, 1).unwrap();
            paged.extend(names(&listing.rows));
            assert!(paged.len() <= whole.rows.len(), "{paged:?}");
            start = listing.next;
        }
        assert_eq!((names(&whole.rows), whole.next), (paged.clone(), None));
        paged
    }

    fn read(&self, collection: &str, name: &str) -> BrowseResult<Entry> {
        self.browser.read(&self.caller, collection, name.as_bytes())
    }

    fn history(&self, key: &str, start: Option<i64>, limit: usize) -> BrowseResult<History> {
        let query = HistoryQuery { name: key.into(), start: start.map(|revision| revision.to_string()), limit };
        self.browser.history(&self.caller, "keys", &query)
    }

    /// The kind of the error, or `None` after a success.
    async fn change(&self, change: Change) -> Option<BrowseErrorKind> {
        kind(&self.browser.change(&self.caller, "keys", change).await)
    }

    async fn put(&self, key: &str, value: &str, expected: Option<&str>) -> Option<BrowseErrorKind> {
        self.change(Change::Put { name: key.into(), value: value.into(), expected: expected.map(str::to_owned) }).await
    }

    async fn delete(&self, key: &str) {
        let expected = self.read("keys", key).unwrap().version;
        assert_eq!(self.change(Change::Delete { name: key.into(), expected }).await, None);
    }
}

#[tokio::test]
async fn lists_have_folders_searches_and_deleted_keys_until_compaction() {
    let server = TestServer::start().await;
    let user = User::of(&server).await;
    for key in ["/a", "/a/1", "/a/2", "/a0", "/b/deep/1", "/gone/1", "/z", "top\0"] {
        server.put(key, "first", 0).await;
    }
    server.put("/a/2", "needle", 0).await;
    for key in ["/a/1", "/gone/1", "/z"] {
        user.delete(key).await;
    }
    let deleted = |query: Query| user.list("keys", &Query { with_deleted: true, ..query });
    assert_eq!(user.list("keys", &folder("")), ["/", "top\\x00"]);
    assert_eq!(user.list("keys", &folder("/")), ["/a", "/a/", "/a0", "/b/"]);
    assert_eq!(user.list("keys", &Query { prefix: "b/d".into(), ..folder("/") }), ["/b/deep/"]);
    assert_eq!(user.list("keys", &search("1", false)), ["/b/deep/1"]);
    assert!(user.list("keys", &search("needle", false)).is_empty());
    assert_eq!(user.list("keys", &search("needle", true)), ["/a/2"]);
    assert_eq!(deleted(folder("/")), ["/a", "/a/", "/a0", "/b/", "/gone/", "-/z"]);
    assert_eq!(deleted(folder("/a/")), ["-/a/1", "/a/2"]);
    assert_eq!(user.browser.list(&user.caller, "keys", &folder("/")).unwrap().total, Some(4));

    let revision = server.put("/a", "second", 0).await;
    server.kv().compact(CompactionRequest { revision, physical: false }).await.unwrap();
    assert_eq!(deleted(folder("/")), ["/a", "/a/", "/a0", "/b/"]);
    server.stop().await;
}

#[tokio::test]
async fn a_history_goes_through_deletions_and_ends_at_the_compaction() {
    let server = TestServer::start().await;
    let user = User::of(&server).await;
    let first = server.put("k", "1", 0).await;
    let second = server.put("k", "2", 0).await;
    let other = server.put("other", "", 0).await;
    user.delete("k").await;
    assert_eq!(kind(&user.read("keys", "k")), Some(NotFound));
    assert_eq!(values(&user.history("k", None, 10).unwrap()), ["-", "2", "1"]);
    assert_eq!(user.put("k", "1", None).await, None);

    let page = user.history("k", None, 2).unwrap();
    assert_eq!((values(&page), page.next.clone()), (vec!["1", "-"], Some(second.to_string())));
    assert!(page.versions.iter().all(|version| version.unix_milliseconds.is_some()));
    let rest = user.history("k", Some(second), 2).unwrap();
    assert_eq!((values(&rest), rest.next.clone(), rest.compacted), (vec!["2", "1"], None, None));
    for (key, start) in [("k", Some(other)), ("k", Some(999)), ("k", Some(-1)), ("never", None)] {
        assert_eq!(kind(&user.history(key, start, 2)), Some(NotFound), "{key} {start:?}");
    }

    server.kv().compact(CompactionRequest { revision: other, physical: false }).await.unwrap();
    let kept = user.history("k", None, 10).unwrap();
    assert_eq!((values(&kept), kept.compacted.is_some()), (vec!["1", "-", "2"], true));
    assert_eq!(values(&user.history("k", Some(second), 2).unwrap()), ["2"]);
    assert_eq!(kind(&user.history("k", Some(first), 2)), Some(Compacted));
    server.stop().await;
}

#[tokio::test]
async fn of_two_editors_one_is_refused_and_a_put_keeps_the_lease() {
    let server = TestServer::start().await;
    let user = User::of(&server).await;
    let lease = server.grant().await;
    server.put("k", "old", lease).await;
    let seen = user.read("keys", "k").unwrap();
    assert_eq!(user.put("k", "first", Some(&seen.version)).await, None);
    for expected in [Some(seen.version.as_str()), None, Some("0"), Some("nonsense")] {
        assert_eq!(user.put("k", "second", expected).await, Some(Conflict), "{expected:?}");
    }
    assert_eq!(user.change(Change::Delete { name: "k".into(), expected: seen.version }).await, Some(Conflict));
    assert_eq!(server.get("k").await.as_deref(), Some("first"));
    assert_eq!(user.put("", "", None).await, Some(Invalid));
    assert_eq!(user.put("large", &"x".repeat(1_600_000), None).await, Some(TooLarge));

    let name = format!("{lease:016x}");
    assert_eq!(user.list("leases", &Query::default()), [name.as_str()]);
    let entry = user.read("leases", &name).unwrap();
    assert_eq!(names(&table(&entry, "keys")), ["k"]);
    let revoke = Change::Act {
        name: name.into(),
        action: entry.actions[0].name.to_owned(),
        argument: Vec::new(),
        inputs: Vec::new(),
    };
    user.browser.change(&user.caller, "leases", revoke).await.unwrap();
    assert_eq!(server.get("k").await, None);
    let why = (FRONT_END.explain)(&server.member.handle().view(), &entry.subject.unwrap()).unwrap();
    assert!(why.decisions[0].evidence.starts_with("requested by client 127.0.0.1:7 "), "{why:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_key_shows_the_time_left_of_its_lease() {
    let server = TestServer::start().await;
    let user = User::of(&server).await;
    let lease = server.grant().await;
    server.put("k", "", lease).await;
    // A read leaves the time out if the leader does not answer at once.
    let first_answer = move || {
        let left = || table(&user.read("keys", "k").unwrap(), "lease")[0].fields.get("remaining_seconds").cloned();
        test_kit::wait_until("the time of the lease", || Some(left()).filter(|left| *left != Some(Value::Null)))
    };
    let left = tokio::task::spawn_blocking(first_answer).await.unwrap();
    assert!(matches!(left, Some(Value::Unsigned(1..))), "{left:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_folder_is_deleted_only_with_its_count() {
    let server = TestServer::start().await;
    let user = User::of(&server).await;
    for key in ["/a", "/a/1", "/a/deep/2", "/a0"] {
        server.put(key, "", 0).await;
    }
    let delete = |name: &str, count| user.change(Change::DeleteFolder { folder: name.into(), count });
    assert_eq!(user.browser.count(&user.caller, "keys", b"/a/"), Ok(2));
    server.put("/a/3", "", 0).await;
    assert_eq!(delete("/a/", 2).await, Some(Conflict));
    assert_eq!((delete("", 5).await, delete("/a", 5).await), (Some(Invalid), Some(Invalid)));
    assert_eq!(delete("/a/", 3).await, None);
    assert_eq!(user.list("keys", &search("", false)), ["/a", "/a0"]);
    server.stop().await;
}

#[tokio::test]
async fn with_authentication_a_user_has_the_rights_of_its_roles_and_an_operator_has_none() {
    let server = TestServer::start().await;
    let operator = User::of(&server).await;
    let lease = server.grant().await;
    for key in ["a", "b/1", "b/2", "b/3", "b/4", "c/hidden"] {
        server.put(key, "value", if key == "c/hidden" { lease } else { 0 }).await;
    }
    operator.delete("b/4").await;
    assert!(!operator.browser.has_login());
    let (token, _) = server.guard().await;
    let mut auth = AuthClient::new(server.channel.clone());
    for (key, range_end) in [("b/1", "b/3"), ("b/2", "")] {
        let perm = Some(Permission { perm_type: Type::Read.into(), key: key.into(), range_end: range_end.into() });
        let request = AuthRoleGrantPermissionRequest { name: "role".to_owned(), perm };
        auth.role_grant_permission(with_token(&token, request)).await.unwrap();
    }
    for collection in operator.browser.collections() {
        let refused = operator.browser.list(&operator.caller, collection.name, &Query::default());
        assert_eq!(
            (kind(&refused), kind(&operator.read(collection.name, "a"))),
            (Some(LoginNeeded), Some(LoginNeeded))
        );
    }
    assert_eq!(operator.put("new", "", None).await, Some(LoginNeeded));
    assert_eq!(kind(&operator.browser.login(&operator.caller, "alice", "root's").await), Some(LoginNeeded));

    let alice = User::logged_in(&server, "alice").await;
    let root = User::logged_in(&server, "root").await;
    assert_eq!(alice.list("keys", &folder("")), ["a", "b/"]);
    assert_eq!(alice.list("keys", &Query { with_deleted: true, ..folder("b/") }), ["b/1", "b/2"]);
    assert_eq!(alice.list("keys", &search("value", true)), ["a", "b/1", "b/2"]);
    assert_eq!(alice.browser.list(&alice.caller, "keys", &folder("")).unwrap().total, Some(3));
    let lists = |user: &User| ["leases", "users", "roles"].map(|name| user.list(name, &Query::default()).len());
    assert_eq!((lists(&alice), lists(&root)), ([0, 1, 1], [1, 2, 1]));
    let lease = format!("{lease:016x}");
    for (collection, name) in [("keys", "b/3"), ("keys", "missing"), ("users", "root"), ("leases", lease.as_str())] {
        assert_eq!(kind(&alice.read(collection, name)), Some(NotAllowed), "{name}");
    }
    assert_eq!(kind(&alice.history("b/4", None, 9)), Some(NotAllowed));
    assert_eq!(kind(&alice.browser.count(&alice.caller, "keys", b"b/")), Some(NotAllowed));
    let own = alice.read("keys", "a").unwrap();
    let read_only = alice.read("keys", "b/1").unwrap();
    assert_eq!((own.can_put, read_only.can_put), (true, false));
    let access = table(&read_only, "access");
    assert_eq!(names(&access), ["root", "role"]);
    assert_eq!(access[1].fields.get("may_write"), Some(&Value::Bool(false)));
    assert_eq!(alice.put("b/1", "", Some(&read_only.version)).await, Some(NotAllowed));
    assert_eq!(alice.put("a", "", Some(&own.version)).await, None);

    let request = AuthUserChangePasswordRequest { name: "alice".into(), password: "new".into(), ..Default::default() };
    auth.user_change_password(with_token(&token, request)).await.unwrap();
    assert_eq!(kind(&alice.read("keys", "a")), Some(LoginNeeded));
    server.stop().await;
}

#[tokio::test]
async fn a_key_shows_its_watchers_and_only_root_sees_those_of_others() {
    let server = TestServer::start().await;
    server.put("a", "", 0).await;
    let (root_token, alice_token) = server.guard().await;
    let mut streams = Vec::new();
    for (token, key) in [(&root_token, "a"), (&root_token, "b"), (&alice_token, "a")] {
        let (requests, receiver) = mpsc::channel(1);
        requests.send(create(key, 0)).await.unwrap();
        let mut client = WatchClient::new(server.channel.clone());
        let mut responses = client.watch(with_token(token, ReceiverStream::new(receiver))).await.unwrap().into_inner();
        assert!(next(&mut responses).await.created);
        streams.push((requests, responses));
    }
    let alice = User::logged_in(&server, "alice").await;
    let root = User::logged_in(&server, "root").await;
    assert_eq!(root.list("watchers", &Query::default()), ["a", "b", "a"]);
    assert_eq!(alice.list("watchers", &Query::default()), ["a"]);
    let watchers = |user: &User| table(&user.read("keys", "a").unwrap(), "watchers");
    assert_eq!((watchers(&root).len(), watchers(&alice).len()), (2, 1));
    let of_root = String::from_utf8(watchers(&root).remove(0).link.unwrap().name).unwrap();
    assert_eq!(root.read("watchers", &of_root).unwrap().fields.get("user"), Some(&Value::from("root")));
    assert_eq!(kind(&alice.read("watchers", &of_root)), Some(NotFound));
    server.stop().await;
}
