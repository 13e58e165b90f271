//! The view, the metrics, `conclave why` and the console's browser, compared with what clients of the port see.

use conclave_redis::FRONT_END;
use frontend::view::browser::{BrowseErrorKind, Caller, Change, Query, Search};
use frontend::view::{Page, Value};
use frontend::{MetricsPage, UnknownSubject};

use crate::eventually;
use crate::member::Member;

pub(crate) fn operator() -> Caller {
    Caller { address: "127.0.0.9:0".parse().unwrap(), is_operator: true, sees_all: false, login: None }
}

pub(crate) fn why(member: &Member, key: &str) -> Result<String, UnknownSubject> {
    (FRONT_END.explain)(&member.handle().view(), key).map(|explanation| explanation.answer.join(" "))
}

#[tokio::test]
async fn why_and_the_view_tell_of_a_lock_and_never_of_its_token() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    client
        .check(&[
            ("SET held token-1 PX 3600000", "OK"),
            ("HSET hash token-2 1", "1"),
            ("SET lost token-3 PX 1", "OK"),
            ("CLIENT SETNAME worker", "OK"),
        ])
        .await;
    eventually("the key expires", async || client.shown("EXISTS lost").await == "0").await;
    let answers = ["held", "hash", "lost"].map(|key| why(&member, key).unwrap());
    let expected =
        ["is a string (bytes: 7). It expires in about", "is a hash (elements: 1). It has no TTL", "lost expired"];
    for (answer, expected) in answers.iter().zip(expected) {
        assert!(answer.contains(expected) && !answer.contains("token"), "{answer}");
    }
    assert_eq!(why(&member, "other"), Err(UnknownSubject::NotFound("Redis key other".to_owned())));

    let mut keys = Page::new(Vec::new(), 9);
    let mut clients = Page::new(Vec::new(), 9);
    let mut page = MetricsPage::default();
    member.view.resources("keys", &mut keys);
    assert!(keys.items().len() == 2 && !format!("{keys:?}").contains("token"), "{keys:?}");
    member.view.clients(&mut clients);
    assert_eq!(clients.items()[0].fields.get("name"), Some(&Value::from("worker")));
    member.view.metrics(&mut page);
    let metrics = page.into_text();
    for line in ["redis_keys 2", "redis_expiring_keys 1", "redis_connections 1"] {
        assert!(metrics.lines().any(|shown| shown == line), "{line} is missing in {metrics}");
    }
    member.stop().await;
}

#[tokio::test]
async fn the_console_deletes_no_lock_that_was_renewed_meanwhile() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let browser = member.view.browser().unwrap();
    let caller = operator();
    let version = || browser.read(&caller, "keys", b"app:lock").unwrap().version;
    let delete = |expected| browser.change(&caller, "keys", Change::Delete { name: b"app:lock".to_vec(), expected });
    client.check(&[("SET app:lock token PX 3600000", "OK")]).await;
    let seen = version();
    client.check(&[("PEXPIRE app:lock 7200000", "1")]).await;
    assert_eq!(delete(seen).await.unwrap_err().kind, BrowseErrorKind::Conflict);

    let put = Change::Put { name: b"app:lock".to_vec(), value: b"other".to_vec(), expected: Some(version()) };
    browser.change(&caller, "keys", put).await.unwrap();
    client.check(&[("GET app:lock", "\"other\"")]).await;
    assert!(client.line("PTTL app:lock").await.as_integer().unwrap() > 0, "an edit keeps the TTL");
    delete(version()).await.unwrap();
    client.check(&[("EXISTS app:lock", "0")]).await;
    member.stop().await;
}

#[tokio::test]
async fn the_console_shows_collections_as_lines_and_does_not_edit_them() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let browser = member.view.browser().unwrap();
    let caller = operator();
    client.check(&[("HSET a:h f 1 g 2", "2"), ("RPUSH a:l x y", "2"), ("ZADD z 1.5 member", "1")]).await;
    for (name, text) in [("a:h", "f 1\ng 2\n"), ("a:l", "x\ny\n"), ("z", "1.5 member\n")] {
        let entry = browser.read(&caller, "keys", name.as_bytes()).unwrap();
        assert_eq!((entry.value.unwrap(), entry.can_put), (text.into(), false));
        assert!(entry.fields.iter().all(|(field, _)| FRONT_END.labels.field(field).is_some()));
        let put = Change::Put { name: name.into(), value: Vec::new(), expected: Some(entry.version) };
        assert_eq!(browser.change(&caller, "keys", put).await.unwrap_err().kind, BrowseErrorKind::Invalid);
    }
    let names = |search: Option<Search>| -> Vec<String> {
        let rows = browser.list(&caller, "keys", &Query { search, limit: 9, ..Query::default() }).unwrap().rows;
        rows.into_iter().map(|row| String::from_utf8(row.name).unwrap()).collect()
    };
    assert_eq!(names(None), ["a:", "z"]);
    assert_eq!(names(Some(Search { text: b"member".to_vec(), in_values: true })), ["z"]);
    member.stop().await;
}

#[tokio::test]
async fn the_console_shows_and_searches_large_collections_until_they_expire() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let browser = member.view.browser().unwrap();
    let caller = operator();
    // The leader decides on the sorted set in the background.
    for (command, count, form) in [("HSET", 200, "f# v"), ("RPUSH", 200, "e#"), ("ZADD", 4096, "# m#")] {
        let lines: Vec<String> = (0..count).map(|number| form.replace('#', &number.to_string())).collect();
        let words: Vec<&str> =
            [command, "large"].into_iter().chain(lines.iter().flat_map(|line| line.split(' '))).collect();
        assert_eq!(client.ask(&words).await.as_integer(), Some(count));
        let shown = browser.read(&caller, "keys", b"large").unwrap().value.unwrap();
        assert_eq!(String::from_utf8(shown).unwrap(), lines.join("\n") + "\n");
        assert!(why(&member, "large").unwrap().contains(&format!("(elements: {count})")));
        let search = Some(Search { text: b"199".to_vec(), in_values: true });
        assert_eq!(
            browser.list(&caller, "keys", &Query { search, limit: 9, ..Query::default() }).unwrap().rows.len(),
            1
        );
        client.check(&[("PEXPIRE large 1", "1")]).await;
        eventually("the key expires", async || client.shown("EXISTS large").await == "0").await;
    }
    member.stop().await;
}

#[tokio::test]
async fn the_view_names_unsupported_commands_and_their_client_but_no_password_and_no_probe() {
    let members = Member::three(&[]).await;
    members[0].take_over().await;
    let mut client = members[1].client().await;
    let script = r#"EVAL "redis.pcall('xadd') return 'hidden'" 0"#;
    for line in
        ["SADD a b", "sadd a b", "my-password", "CONFIG GET save", "WAIT 0 0", script, "EVAL cjson.encode(1) 0", "INFO"]
    {
        client.line(line).await;
    }

    let problems = members[1].view.summary().problems;
    let found: Vec<_> =
        problems.iter().map(|problem| (problem.text.split([' ', ',']).nth(2).unwrap(), problem.count)).collect();
    assert_eq!(found, [("SADD", 2), ("XADD", 1), ("cjson", 1)]);
    assert!(
        problems
            .iter()
            .all(|problem| problem.kind == "unsupported_commands" && problem.subjects[0].starts_with("127."))
    );
}
