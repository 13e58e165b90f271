//! The browser for the console: lists, actions and the login, compared with what clients of the port see.

use conclave_eureka::FRONT_END;
use frontend::view::browser::BrowseErrorKind::{self, Conflict, LoginNeeded, NotFound};
use frontend::view::browser::{Action, Caller, Change, Entry, Query, Search};
use frontend::view::{Fields, Severity};
use serde_json::{Value, json};

use crate::{Member, instance};

const APPLICATIONS: &str = "applications";

fn operator() -> Caller {
    Caller { address: "127.0.0.9:0".parse().unwrap(), is_operator: true, sees_all: false, login: None }
}

fn assert_labels(fields: &Fields) {
    for (name, _) in fields.iter() {
        assert!(FRONT_END.labels.field(name).is_some(), "{name} has no label");
    }
}

/// The names of a whole list, which is read in pages of one row.
fn names(member: &Member, query: Query) -> Vec<String> {
    let mut query = Query { limit: 1, ..query };
    let mut names = Vec::new();
    loop {
        let page = member.view.browser().unwrap().list(&operator(), APPLICATIONS, &query).unwrap();
        for row in page.rows {
            assert_labels(&row.fields);
            names.push(String::from_utf8(row.name).unwrap());
        }
        let Some(next) = page.next else { return names };
        assert!(next > query.start, "the pages do not advance");
        query.start = next;
    }
}

fn read(member: &Member, caller: &Caller, name: &str) -> Result<Entry, BrowseErrorKind> {
    let entry =
        member.view.browser().unwrap().read(caller, APPLICATIONS, name.as_bytes()).map_err(|error| error.kind)?;
    assert_labels(&entry.fields);
    (FRONT_END.explain)(&member.handle().view(), entry.subject.as_ref().unwrap()).unwrap();
    Ok(entry)
}

async fn act(member: &Member, caller: &Caller, name: &str, action: &Action) -> Result<(), BrowseErrorKind> {
    let change = Change::Act {
        name: name.into(),
        action: action.name.to_owned(),
        argument: action.argument.clone(),
        inputs: Vec::new(),
    };
    member.view.browser().unwrap().change(caller, APPLICATIONS, change).await.map_err(|error| error.kind)
}

async fn status(member: &Member) -> Value {
    member.json("apps/ORDERS/a").await["instance"]["status"].clone()
}

#[tokio::test]
async fn the_filter_keeps_failing_instances_with_their_applications_and_a_search_finds_an_address() {
    let member = Member::alone(&[]).await;
    for (application, id, status, ip) in
        [("A", "1", "UP", "10.0.0.1"), ("A", "2", "DOWN", "10.0.0.2"), ("B", "1", "UP", "10.0.0.3")]
    {
        let mut instance = instance(application, id);
        instance["status"] = json!(status);
        instance["ipAddr"] = json!(ip);
        member.register(&instance).await;
    }
    let filter = member.view.browser().unwrap().collections()[0].filters.first().copied();
    assert_eq!(names(&member, Query { filter, ..Query::default() }), ["A", "A/2"]);
    assert_eq!(names(&member, Query { filter, folder: "A/".into(), ..Query::default() }), ["A/2"]);
    let search = Some(Search { text: "10.0.0.3".into(), in_values: false });
    assert_eq!(names(&member, Query { search, searches_fields: true, ..Query::default() }), ["B/1"]);
}

#[tokio::test]
async fn applications_are_the_folders_of_their_instances_and_metadata_are_values() {
    let member = Member::alone(&[]).await;
    for (application, id) in [("A", "1"), ("A", "2/x"), ("A-B", "1"), ("C", "0")] {
        let mut instance = instance(application, id);
        instance["metadata"] = json!({"key": format!("secret-{id}")});
        member.register(&instance).await;
    }
    // A second spelling of the virtual address makes a second service of the same application.
    let mut upper = instance("A", "3");
    upper["vipAddress"] = json!("A");
    member.register(&upper).await;
    let search = |text: &str, in_values| {
        names(&member, Query { search: Some(Search { text: text.into(), in_values }), ..Query::default() })
    };
    assert_eq!(names(&member, Query::default()), ["A", "A-B", "C"]);
    assert_eq!(names(&member, Query { prefix: "A".into(), ..Query::default() }), ["A", "A-B"]);
    assert_eq!(names(&member, Query { folder: "A/".into(), ..Query::default() }), ["A/1", "A/2/x", "A/3"]);
    assert_eq!(search("B", false), ["A-B", "A-B/1"]);
    assert_eq!(search("secret-1", true), ["A/1", "A-B/1"]);
    assert!(search("secret-1", false).is_empty());

    let entry = read(&member, &operator(), "A/2/x").unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&entry.value.unwrap()).unwrap(), json!({"key": "secret-2/x"}));
    assert!(!format!("{:?}", read(&member, &operator(), "A")).contains("secret"));
    for name in ["", "/", "B", "A/", "A/2"] {
        assert_eq!(read(&member, &operator(), name), Err(NotFound), "{name:?}");
    }
    assert_labels(&member.view.summary().figures);
}

#[tokio::test]
async fn an_instance_is_taken_out_of_service_and_put_back_with_the_status_of_its_client() {
    let member = Member::alone(&[]).await;
    let caller = operator();
    let mut registered = instance("ORDERS", "a");
    member.register(&registered).await;
    let take_out = read(&member, &caller, "ORDERS").unwrap().tables[0].rows[0].actions[0].clone();
    act(&member, &caller, "ORDERS", &take_out).await.unwrap();
    assert_eq!(status(&member).await, "OUT_OF_SERVICE");
    assert_eq!(read(&member, &caller, "ORDERS").unwrap().severity, Some(Severity::Critical));
    assert_eq!(act(&member, &caller, "ORDERS", &take_out).await, Err(Conflict));
    assert_eq!(act(&member, &caller, "STOCK", &take_out).await, Err(NotFound));

    let put_back = read(&member, &caller, "ORDERS/a").unwrap().actions[0].clone();
    act(&member, &caller, "ORDERS/a", &put_back).await.unwrap();
    assert_eq!(status(&member).await, "UP");

    act(&member, &caller, "ORDERS/a", &take_out).await.unwrap();
    registered["status"] = json!("DOWN");
    registered["lastDirtyTimestamp"] = json!(i64::MAX.to_string());
    member.register(&registered).await;
    act(&member, &caller, "ORDERS/a", &put_back).await.unwrap();
    assert_eq!(status(&member).await, "DOWN");
    assert!(read(&member, &caller, "ORDERS/a").unwrap().actions.is_empty());
}

#[tokio::test]
async fn with_a_password_even_an_operator_logs_in() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "se:cret\n").unwrap();
    let member =
        Member::alone(&[("eureka.user", "app"), ("eureka.password_file", file.path().to_str().unwrap())]).await;
    let headers = [("content-type", "application/json"), ("authorization", "Basic YXBwOnNlOmNyZXQ=")];
    let body = json!({"instance": instance("ORDERS", "a")}).to_string();
    assert_eq!(member.send("POST", "apps/ORDERS", &headers, body).await.status, 204);

    let browser = member.view.browser().unwrap();
    let operator = operator();
    assert!(browser.has_login());
    for (user, password) in [("app", "se:cre"), ("App", "se:cret"), ("app:se", "cret"), ("", "")] {
        assert_eq!(browser.login(&operator, user, password).await.unwrap_err().kind, LoginNeeded, "{user}");
    }
    let login = Some(browser.login(&operator, "app", "se:cret").await.unwrap());
    let user = Caller { is_operator: false, login, ..operator.clone() };
    let take_out = read(&member, &user, "ORDERS/a").unwrap().actions[0].clone();
    assert_eq!(browser.list(&operator, APPLICATIONS, &Query::default()).unwrap_err().kind, LoginNeeded);
    assert_eq!(read(&member, &operator, "ORDERS/a"), Err(LoginNeeded));
    assert_eq!(act(&member, &operator, "ORDERS/a", &take_out).await, Err(LoginNeeded));
    assert_eq!(act(&member, &user, "ORDERS/a", &take_out).await, Ok(()));
}
