//! Recorded answers of real servers: the stand-in gives those of 2.5.1, and the import understands those of all versions.

use serde::Deserialize;
use serde_json::Value;

use super::http::{Call, Headers, Server, send};
use super::stand_in::{PASSWORD, StandIn};
use super::{assert_line, import};

const VERSION_2_2: &str = include_str!("../../recorded/move/2.2.3.jsonl");
pub(super) const VERSION_2_5: &str = include_str!("../../recorded/move/2.5.1.jsonl");
const VERSION_3_0: &str = include_str!("../../recorded/move/3.0.3.jsonl");

/// Only the types of these fields are compared. The import does not read `extInfo`.
const VARYING: [&str; 10] = [
    "configCount",
    "createTime",
    "extInfo",
    "id",
    "lastModified",
    "lastModifiedTime",
    "lastRefTime",
    "modifyTime",
    "password",
    "timestamp",
];

#[derive(Deserialize)]
pub(super) struct Exchange {
    pub(super) request: String,
    headers: Headers,
    pub(super) status: u16,
    answer_headers: Headers,
    pub(super) body: String,
}

pub(super) fn exchanges(recording: &str) -> Vec<Exchange> {
    let lines = recording.replace("$NS", "recorded").replace("$PORT", "9").replace("$PASSWORD", PASSWORD);
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// A text for a value, without the order of its lists and without the varying values.
fn steady(value: &Value) -> String {
    let field = |(name, value): (&String, &Value)| match value {
        Value::String(_) if VARYING.contains(&name.as_str()) => format!("{name}: text"),
        Value::Number(_) if VARYING.contains(&name.as_str()) => format!("{name}: number"),
        _ => format!("{name}: {}", steady(value)),
    };
    let sorted = |mut parts: Vec<String>| {
        parts.sort();
        parts.join(", ")
    };
    match value {
        Value::Object(fields) => format!("{{{}}}", sorted(fields.iter().map(field).collect())),
        Value::Array(items) => format!("[{}]", sorted(items.iter().map(steady).collect())),
        _ => value.to_string(),
    }
}

/// The parser hides that the key `type` is repeated, so that is counted in the text.
fn compared(status: u16, body: &str) -> String {
    let text = serde_json::from_str::<Value>(body).map_or_else(|_| format!("{body:?}"), |value| steady(&value));
    format!("{status} {text}, with {} types", body.matches("\"type\":").count())
}

#[tokio::test]
async fn the_stand_in_gives_the_recorded_answers_of_nacos() {
    let server = StandIn::new().serve().await;
    let mut differences = Vec::new();
    for Exchange { request, mut headers, status, answer_headers, body } in exchanges(VERSION_2_5) {
        headers.entry("authorization".to_owned()).or_insert_with(|| "Bearer token".to_owned());
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let answer = send(&server.address, &request, &headers).await;
        for name in ["config-type", "content-md5", "encrypted-data-key", "isbeta"] {
            assert_eq!(answer.header(name), answer_headers.get(name).map(String::as_str), "{request}: {name}");
        }
        let given = compared(answer.status, &answer.text());
        let recorded = compared(status, &body);
        if given != recorded {
            differences.push(format!("{request}\nstand-in: {given}\nrecorded: {recorded}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

#[tokio::test]
async fn a_parameter_without_a_recording_fails_the_test() {
    let server = StandIn::new().serve().await;
    send(&server.address, "GET /v1/console/namespaces?unknown=1", &[("authorization", "Bearer token")]).await;
    let panic = std::thread::spawn(move || drop(server)).join().unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains("namespaces?unknown=1"));
}

/// Gives the first recorded answer to the same request. One page holds each recorded list, so its size does not count.
async fn play(recording: &str) -> Server {
    let exchanges = exchanges(recording);
    let key = |call: &Call| {
        let mut parameters = call.parameters.clone();
        parameters.remove("pageSize");
        (call.route.clone(), parameters)
    };
    Server::start(move |call| {
        let wanted = key(call);
        let found = exchanges.iter().find(|exchange| key(&Call::parse(&exchange.request)) == wanted)?;
        Some(((found.status, found.body.clone()), found.answer_headers.clone()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_understands_the_recorded_answers_of_each_version() {
    // Nacos 2.2 keeps no history of variants.
    for (recording, shows_tags) in [(VERSION_2_2, false), (VERSION_2_5, true), (VERSION_3_0, true)] {
        let server = play(recording).await;
        let report = import(&server.address, &[]).await.unwrap();
        assert_line(&report, &["1 namespaces, 2 configurations, 2 services and 1 persistent instances"]);
        assert_line(&report, &["1 beta variants", "2 users and 1 roles"]);
        assert_eq!(report.contains("1 tagged variants"), shows_tags, "{report}");
        // An answer that the import cannot read may cost only a note.
        assert!(
            ["some versions", "cannot look", "cannot search"].iter().all(|words| !report.contains(words)),
            "{report}"
        );
    }
}
