//! The view, the metrics, `conclave why`, the console's browser, and the sets of a translated file.

use conclave_sentinel::FRONT_END;
use frontend::view::browser::{BrowseErrorKind, Caller, Query, Search, TaskRequest};
use frontend::view::{Severity, Value};
use frontend::{CommandAction, MetricsPage, UnknownSubject};
use settings::translation::ClientPort;
use settings::translation::testing::OneProtocol;

use crate::client::columns;
use crate::member::{Member, PASSWORD};

fn operator() -> Caller {
    Caller { address: "127.0.0.9:0".parse().unwrap(), is_operator: true, sees_all: false, login: None }
}

fn why(member: &Member, name: &str) -> Result<String, UnknownSubject> {
    (FRONT_END.explain)(&member.handle().view(), name).map(|explanation| explanation.answer.join(" "))
}

#[tokio::test]
async fn status_metrics_and_why_name_the_sets_that_need_a_person() {
    let member = Member::alone(&[]).await;
    for name in ["down", "well"] {
        member.add_set(name).await;
    }
    assert_eq!(member.view.summary().problems, []);
    member
        .edit("down", |topology| {
            topology.master.is_down = true;
            topology.replicas[0].is_down = true;
            topology.replicas[1].priority = Some(0);
        })
        .await;
    let summary = member.view.summary();
    let problems: Vec<_> =
        summary.problems.iter().map(|open| (&open.kind[..], open.severity, open.subjects.join(","))).collect();
    let expected = [
        ("sets_without_master", Severity::Critical),
        ("sets_without_replica", Severity::Warning),
        ("sets_with_down_replicas", Severity::Warning),
    ];
    assert_eq!(problems, expected.map(|(kind, severity)| (kind, severity, "down".to_owned())));

    let mut page = MetricsPage::default();
    member.view.metrics(&mut page);
    let metrics = page.into_text();
    for line in
        ["sentinel_has_master{set=\"down\"} 0", "sentinel_promotable_replicas{set=\"well\"} 2", "sentinel_sets 2"]
    {
        assert!(metrics.lines().any(|shown| shown == line), "{line} is missing in {metrics}");
    }

    let answer = why(&member, "down").unwrap();
    for sentence in [
        "Set down has the master 127.0.0.1:0 in epoch 0. It is down.",
        "Replicas: 127.0.0.2:0 (down), 127.0.0.3:0 (priority 0). No replica can replace the master.",
    ] {
        assert!(answer.contains(sentence), "{answer}");
    }
    member.client().await.ok("SENTINEL REMOVE down").await;
    assert!(why(&member, "down").unwrap().starts_with("Set down is removed."));
    assert_eq!(why(&member, "other"), Err(UnknownSubject::NotFound("Sentinel set other".to_owned())));
    assert_eq!(why(&member, "a b"), Err(UnknownSubject::Invalid));
    member.stop().await;
}

#[tokio::test]
async fn the_console_starts_one_failover_and_neither_shows_nor_searches_a_password() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    member.client().await.ok("SENTINEL SET m auth-pass hidden-1 rename-command CONFIG hidden-2").await;
    let browser = member.view.browser().unwrap();
    let caller = operator();
    let entry = browser.read(&caller, "sets", b"m").unwrap();
    assert!(!format!("{entry:?} {:?}", why(&member, "m")).contains("hidden-"));
    assert_eq!(entry.fields.get("has_password"), Some(&Value::Bool(true)));
    let fields = entry.tables.iter().flat_map(|table| &table.rows).map(|row| &row.fields).chain([&entry.fields]);
    assert!(fields.flat_map(frontend::view::Fields::iter).all(|(name, _)| FRONT_END.labels.field(name).is_some()));
    let search = Some(Search { text: b"hidden".to_vec(), in_values: true });
    assert_eq!(browser.list(&caller, "sets", &Query { search, limit: 9, ..Query::default() }).unwrap().rows, []);

    let request = TaskRequest { task: entry.tasks[0].task, names: vec![b"m".to_vec()], ..TaskRequest::default() };
    let preview = || browser.preview(&caller, "sets", &request).unwrap();
    let first = preview();
    assert!(
        first.refusal.is_none() && first.notices[0].sentence.english.contains("is expected to replace"),
        "{first:?}"
    );
    let mut fields = first.tables[0].rows.iter().flat_map(|row| row.fields.iter());
    assert!(fields.all(|(name, _)| FRONT_END.labels.field(name).is_some()));
    let confirmed = TaskRequest { token: first.token.clone(), ..request.clone() };
    let act = async || browser.run(&caller, "sets", confirmed.clone()).await.map(drop).map_err(|error| error.kind);
    member.edit("m", |topology| topology.master.is_down = true).await;
    assert_eq!(act().await, Err(BrowseErrorKind::Conflict), "the user has not confirmed a loss of data");
    assert_eq!(preview().notices[0].severity, Some(Severity::Warning));
    member.edit("m", |topology| topology.master.is_down = false).await;
    assert_eq!(act().await, Ok(()));
    assert!(why(&member, "m").unwrap().contains("A failover is under way, because a client sent SENTINEL FAILOVER."));
    assert!(preview().refusal.unwrap().english.contains("under way"));
    assert_eq!(act().await, Err(BrowseErrorKind::Conflict));
    member.switch("m").await;
    assert_eq!(act().await, Err(BrowseErrorKind::Conflict));
    member.stop().await;
}

#[tokio::test]
async fn the_console_needs_the_password_of_the_port() {
    let member = Member::alone(&[("sentinel.password_file", "password")]).await;
    let browser = member.view.browser().unwrap();
    let mut caller = operator();
    let list = |caller: &Caller| browser.list(caller, "sets", &Query::default()).map(drop).map_err(|error| error.kind);
    assert_eq!(list(&caller), Err(BrowseErrorKind::LoginNeeded));
    for (user, password) in [("default", "wrong"), ("other", PASSWORD)] {
        assert_eq!(browser.login(&caller, user, password).await.unwrap_err().kind, BrowseErrorKind::LoginNeeded);
    }
    caller.login = Some(browser.login(&caller, "default", PASSWORD).await.unwrap());
    assert_eq!(list(&caller), Ok(()));
    member.stop().await;
}

/// The output of `conclave config from-sentinel FILE --sets`.
fn commands_for(text: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sentinel.conf");
    std::fs::write(&file, text).unwrap();
    let command = (FRONT_END.commands)().remove(0);
    let CommandAction::Translate(translate) = command.action else { panic!("the command is a translation") };
    let arguments = command.description.get_matches_from(["from-sentinel", file.to_str().unwrap(), "--sets"]);
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    translate(&arguments, &OneProtocol { port, section: (FRONT_END.settings)() }).unwrap()
}

#[tokio::test]
async fn the_sets_of_a_file_reach_the_cluster_and_a_repetition_does_no_harm() {
    let commands = commands_for(
        "sentinel monitor a 127.0.0.1 0 2\nsentinel auth-user a app\nsentinel auth-pass a secret\n\
         sentinel rename-command a CONFIG c1\nsentinel monitor b 127.0.0.2 0 3\nsentinel parallel-syncs b 4\n\
         sentinel down-after-milliseconds b 1500\nsentinel failover-timeout b 9000\n",
    );
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    // The first command was cut off before its options.
    client.ok("SENTINEL MONITOR a 127.0.0.1 0 2").await;
    for line in commands.lines() {
        client.ok(line).await;
    }
    client.ok("SENTINEL SET b parallel-syncs 5").await;
    for line in commands.lines() {
        assert!(format!("{:?}", client.call(line).await).contains("keeps its options"));
    }

    let names = "name ip quorum down-after-milliseconds failover-timeout parallel-syncs";
    let sets = columns(&client.call("SENTINEL MASTERS").await, names);
    assert_eq!(sets, ["a 127.0.0.1 2 30000 180000 1", "b 127.0.0.2 3 1500 9000 5"]);
    let fields = member.view.browser().unwrap().read(&operator(), "sets", b"a").unwrap().fields;
    assert_eq!([fields.get("auth_user"), fields.get("has_password")], [Some(&"app".into()), Some(&true.into())]);
    member.stop().await;
}
