//! `conclave why PROTOCOL/SUBJECT`: asks all members at once, and shows the explanation from the newest state.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use admin::LOCAL_SENTENCE;
use admin::client::Credentials;
use admin::client::{HttpError, get_json_slow};
use admin::source::Source;
use admin::time_format::date_and_time;
use anyhow::{Context as _, anyhow, bail};
use frontend::explain::why::{FORMS_HEADING, MAX_SUBJECT_BYTES, WhyResponse, subject_forms};
use frontend::{Component, Explanation, ProtocolEvent};
use hyper::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::protocols::{FRONT_ENDS, components};
use crate::terminal::{Paint, Style, printable};

/// The wait for a member's answer. It ends earlier when another member has a current one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The further wait for the other members, which know their own clients.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The decisions of each protocol that `conclave why` without a subject shows.
const LAST_DECISIONS: usize = 3;

/// The result of asking the members.
enum Reply {
    Explained(WhyResponse),
    /// A member with the newest state does not know the subject. This is its error.
    Unknown(String),
    /// The error of each member.
    Failed(Vec<String>),
}

/// Explains `PROTOCOL/SUBJECT`, or lists the last decisions of `PROTOCOL`. Unreadable credentials matter only if no member answers without them.
pub(super) async fn explain(
    members: &[Source],
    subject: &Subject,
    credentials: impl FnOnce() -> anyhow::Result<Option<Credentials>>,
) -> anyhow::Result<WhyResponse> {
    let patience = if subject.name.is_empty() { Duration::ZERO } else { LOCAL_TIMEOUT };
    let credentials = credentials();
    let reply = ask_all(members.to_vec(), subject.path(), credentials.as_ref().ok().cloned().flatten(), patience).await;
    let reply = match (reply, credentials) {
        (Reply::Failed(_), Err(unreadable)) => return Err(unreadable),
        // While TLS is being introduced, the members may have no certificate yet.
        (Reply::Failed(errors), Ok(Some(Credentials::Member(_)))) => {
            match ask_all(members.to_vec(), subject.path(), None, patience).await {
                Reply::Failed(_) => Reply::Failed(errors),
                answered => answered,
            }
        }
        (reply, _) => reply,
    };

    let forms = subject_forms(&[subject.component]);
    match reply {
        Reply::Explained(response) => Ok(response),
        Reply::Unknown(error) => bail!("{error}\n{forms}"),
        Reply::Failed(errors) => bail!("no member explains {subject}:\n{}\n{forms}", errors.join("\n")),
    }
}

/// A line for each of the newest decisions of all protocols, routine ones aside. A protocol that no member explains has none.
pub(super) async fn last_decisions(members: &[Source], credentials: Option<&Credentials>) -> Vec<String> {
    let asked = FRONT_ENDS.iter().map(|&front_end| {
        let path = Subject { component: front_end.into(), name: String::new() }.path();
        (front_end.name, tokio::spawn(ask_all(members.to_vec(), path, credentials.cloned(), Duration::ZERO)))
    });
    let mut lines = Vec::new();
    for (protocol, reply) in asked.collect::<Vec<_>>() {
        let Ok(Reply::Explained(response)) = reply.await else { continue };
        let newest = response.explanation.decisions.into_iter().rev().take(LAST_DECISIONS);
        lines.extend(newest.map(|record| {
            printable(&format!("Decision of {protocol} at {}: {record}.", date_and_time(record.unix_milliseconds)))
        }));
    }
    lines
}

/// Takes the first answer from the newest state, and waits `patience` longer for the local sentences of the others. Without such an
/// answer, the member that has applied the most entries wins.
async fn ask_all(members: Vec<Source>, path: String, credentials: Option<Credentials>, patience: Duration) -> Reply {
    let mut missing: BTreeSet<String> = members.iter().map(|member| member.name.clone()).collect();
    let mut asked = JoinSet::new();
    for member in members {
        let path = path.clone();
        let credentials = credentials.clone();
        asked.spawn(async move {
            let response =
                get_json_slow::<WhyResponse>(&member.admin, member.authentication(credentials.as_ref()), &path);
            let response = timeout(ANSWER_TIMEOUT, response).await;
            let response = response.with_context(|| format!("{}: timed out after {ANSWER_TIMEOUT:?}", member.admin));
            (member.name, response.flatten())
        });
    }

    let mut responses = Vec::new();
    let mut errors = Vec::new();
    let mut deadline = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, asked.join_next()).await.unwrap_or(None),
            None => asked.join_next().await,
        };
        let Some(next) = next else { break };

        match next.expect("asking a member does not panic and is not cancelled") {
            (name, Ok(response)) => {
                if response.is_current && deadline.is_none() {
                    deadline = Some(Instant::now() + patience);
                }
                missing.remove(&name);
                responses.push(response);
            }
            (_, Err(error)) => match error.downcast_ref::<HttpError>() {
                // A member that does not serve the protocol answers 404 too, but lists no forms.
                Some(HttpError { status: StatusCode::NOT_FOUND, reason, .. })
                    if deadline.is_none() && reason.lines().any(|line| line == FORMS_HEADING) =>
                {
                    return Reply::Unknown(first_line(reason));
                }
                _ => errors.push(first_line(&format!("{error:#}"))),
            },
        }
    }

    errors.sort();
    merged(responses, missing).map_or(Reply::Failed(errors), Reply::Explained)
}

/// The response from the newest state, with the local sentences of all. `missing` names the members that gave no response.
fn merged(mut responses: Vec<WhyResponse>, missing: BTreeSet<String>) -> Option<WhyResponse> {
    let take_local = |response: &mut WhyResponse| -> Vec<String> {
        response.explanation.answer.extract_if(.., |line| line.starts_with(LOCAL_SENTENCE)).collect()
    };
    let mut local: Vec<Vec<String>> = responses.iter_mut().map(take_local).filter(|lines| !lines.is_empty()).collect();
    if !local.is_empty() {
        let unknown =
            |name| vec![format!("{LOCAL_SENTENCE}{name}: the clients are unknown, because it gives no answer.")];
        local.extend(missing.into_iter().map(unknown));
    }
    local.sort();
    let mut newest = responses.into_iter().max_by_key(|response| (response.is_current, response.index))?;
    newest.explanation.answer.extend(local.into_iter().flatten());
    Some(newest)
}

/// The error of a member without its list of forms.
fn first_line(error: &str) -> String {
    printable(error.lines().next().unwrap_or_default())
}

/// A protocol or a service, and the name of one of its subjects. The name is empty for the protocol itself.
pub(super) struct Subject {
    component: Component,
    name: String,
}

impl Subject {
    /// Reads `PROTOCOL/SUBJECT` or `PROTOCOL`. The error lists the valid forms.
    pub(super) fn parse(text: &str) -> anyhow::Result<Subject> {
        let (protocol, name) = text.split_once('/').unwrap_or((text, ""));
        if name.len() > MAX_SUBJECT_BYTES {
            bail!("the subject has {} bytes, the limit is {MAX_SUBJECT_BYTES}", name.len());
        }
        let component = components().into_iter().find(|component| component.name == protocol);
        let invalid = || anyhow!("invalid subject {text:?}: use PROTOCOL/SUBJECT.\n{}", subject_forms(&components()));
        Ok(Subject { component: component.ok_or_else(invalid)?, name: name.to_owned() })
    }

    fn path(&self) -> String {
        format!("/{}/why?of={}", self.component.name, utf8_percent_encode(&self.name, NON_ALPHANUMERIC))
    }
}

impl std::fmt::Display for Subject {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let separator = if self.name.is_empty() { "" } else { "/" };
        write!(formatter, "{}{separator}{}", self.component.name, printable(&self.name))
    }
}

/// The answer, and the newest `last` events below it.
pub(super) fn page(explanation: &Explanation, last: usize, style: Style) -> String {
    let mut text = String::new();
    for (number, line) in explanation.answer.iter().enumerate() {
        let line = printable(line);
        let _ = writeln!(text, "{}", if number == 0 { style.paint(Paint::Strong, &line) } else { line });
    }
    let events = &explanation.events[explanation.events.len().saturating_sub(last)..];
    if !events.is_empty() {
        text += "\nEvents (times in UTC)\n";
    }
    for ProtocolEvent { unix_milliseconds, text: event } in events {
        let time = style.paint(Paint::Faint, &date_and_time(*unix_milliseconds));
        let _ = writeln!(text, "  {time}  {}", printable(event));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that gives this answer to every request.
    async fn member(status: StatusCode, body: &'static str) -> Source {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let admin = listener.local_addr().unwrap().to_string();
        let router = axum::Router::new().fallback(move || std::future::ready((status, body)));
        tokio::spawn(async move { axum::serve(listener, router).await });
        Source { admin, ..Source::default() }
    }

    #[tokio::test]
    async fn only_a_member_that_serves_the_protocol_decides_that_a_subject_is_unknown() {
        let explanation =
            r#"{"answer":["Broker 1 is fenced."],"events":[],"decisions":[],"is_current":true,"index":1}"#;
        let explaining = member(StatusCode::OK, explanation).await;
        let without_kafka = member(StatusCode::NOT_FOUND, "").await;
        let serving =
            member(StatusCode::NOT_FOUND, "unknown Kafka broker 1\nValid subjects:\n  kafka/broker/ID\n").await;
        let ask = |members: Vec<Source>| ask_all(members, "/kafka/why?of=broker%2F1".to_owned(), None, Duration::ZERO);

        assert!(matches!(ask(vec![without_kafka.clone(), explaining]).await, Reply::Explained(_)));
        let unknown = ask(vec![without_kafka.clone(), serving]).await;
        assert!(matches!(unknown, Reply::Unknown(error) if error == "unknown Kafka broker 1"));
        assert!(matches!(ask(vec![without_kafka]).await, Reply::Failed(errors) if errors.len() == 1));
    }

    #[test]
    fn a_subject_without_a_protocol_is_refused_with_the_forms_of_all() {
        let refused = Subject::parse("orders-0").err().unwrap().to_string();
        assert!(refused.starts_with("invalid subject \"orders-0\": use PROTOCOL/SUBJECT"), "{refused}");
        for component in components() {
            assert!(refused.contains(&format!("\n  {}/", component.name)), "{refused}");
        }
    }

    #[test]
    fn an_answer_is_shown_without_its_control_characters() {
        let json = r#"{"answer":["set \u001b[2J\nx has a master."],"events":[{"unix_milliseconds":0,"text":"\r"}],"decisions":[]}"#;
        let explanation: Explanation = serde_json::from_str(json).unwrap();
        let page = page(&explanation, 40, Style::for_stream(false));
        assert!(page.starts_with("set \\u{1b}[2J\\nx has a master.\n") && page.ends_with("  \\r\n"), "{page}");
    }
}
