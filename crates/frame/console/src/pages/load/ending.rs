//! Ending a client's connection on the member that holds it: the preview, and the order.

use std::fmt::Display;
use std::time::Duration;

use admin::activity::{ConnectionChoice, ConnectionReport};
use admin::client::HttpError;
use axum::http::StatusCode;
use frontend::security::audit::Outcome;
use frontend::view::Text;
use maud::{Markup, html};

use crate::html::{self, Page, Section, Tone};
use crate::pages::data::rows;
use crate::query::Link;
use crate::words::{Language, clients, ending as words};
use crate::{Answer, Context, Refusal};

/// The cell of a connection in the list.
pub(super) fn cell(language: Language, member: &str, id: &str) -> Markup {
    html! { a.nowrap href=(Link::to("connection").with("member", member).with("id", id)) { (language.of(words::END)) } }
}

/// The connection that the query names.
struct Target {
    member: String,
    id: String,
    /// The admin address of the member, unless that is this one.
    other: Option<String>,
}

impl Target {
    fn of(context: &Context) -> Result<Target, Refusal> {
        let text = |name| context.query.required(name).map(|text| String::from_utf8_lossy(text).into_owned());
        let admin = context.admin();
        let member = text("member")?;
        let id = text("id")?;
        admin.handle().ok_or(Refusal::Starting)?;
        if member == admin.member() {
            return Ok(Target { member, id, other: None });
        }
        let source = admin.sources().into_iter().find(|source| source.name == member);
        let unknown = || Refusal::not_found(words::unknown_member(context.language, html::visible(&member)));
        Ok(Target { other: Some(source.ok_or_else(unknown)?.admin), member, id })
    }
}

/// The status and the sentence of a failure.
type Failure = (StatusCode, String);

fn gone(language: Language) -> Failure {
    (StatusCode::GONE, language.of(words::GONE).to_owned())
}

fn failure(language: Language, member: &str, error: &anyhow::Error) -> Failure {
    match error.downcast_ref::<HttpError>().map(|answer| answer.status) {
        Some(StatusCode::GONE) => gone(language),
        Some(StatusCode::FORBIDDEN) => (StatusCode::FORBIDDEN, clients::forbidden(language, member)),
        _ => (StatusCode::BAD_GATEWAY, clients::silent(language, member, format!("{error:#}"))),
    }
}

fn refusal((status, sentence): Failure) -> Refusal {
    Refusal::new(status, sentence)
}

fn page(context: &Context, content: &Markup) -> Answer {
    let title = context.language.of(words::TITLE);
    context.show(Page::new(Section::Clients, title, html! { (html::heading(title, html! {})) (content) }))
}

pub(super) async fn preview(context: Context) -> Answer {
    context.check_mode()?;
    let admin = context.admin();
    let language = context.language;
    let target = Target::of(&context)?;

    let report = match &target.other {
        None => admin.connection(&target.id).await.ok_or_else(|| gone(language)),
        Some(address) => {
            let path = format!("/clients/{}", Link::to("connection").with("id", &target.id));
            admin.ask(address, &path).await.map_err(|error| failure(language, &target.member, &error))
        }
    };
    let report: ConnectionReport = report.map_err(refusal)?;

    let browser = admin.browser(&report.protocol).ok().flatten();
    let action = Link::to("connection-ended").with("member", &target.member).with("id", &target.id);
    let controls = html! {
        div.row id="confirm" {
            (html::danger_button(language.of(words::TITLE)))
            a.button id="cancel" href=(Link::to("clients")) { (language.of(words::CANCEL)) }
        }
    };
    let content = html! {
        (facts(&context, &target.member, &report))
        div id="effect" {
            p { (language.of(words::EFFECT)) }
            @if let Some(effect) = browser.and_then(|browser| browser.ending_effect()) { p { (language.of(effect)) } }
        }
        (html::form(&context.viewer(), &action, controls))
    };
    page(&context, &content)
}

fn facts(context: &Context, member: &str, report: &ConnectionReport) -> Markup {
    let language = context.language;
    let front_end = context.admin().front_ends().find(|front_end| front_end.name == report.protocol);
    let connected = html::duration(language, Duration::from_secs(report.connected_seconds.max(1)));
    let common: [(Text, Markup); 6] = [
        (clients::ADDRESS, html::name(&report.address)),
        (clients::USER, report.user.as_ref().map_or_else(|| html::text(language.of(clients::NO_USER)), html::name)),
        (clients::PROTOCOL, html::text(front_end.map_or(&*report.protocol, |front_end| front_end.title))),
        (clients::MEMBER, html::text(member)),
        (clients::CONNECTED, html! { (connected) }),
        (clients::WATCHES, html! { (html::count(report.watches)) }),
    ];
    let label =
        |name: &str| front_end.map_or_else(|| html::visible(name), |one| rows::label_in(language, one.labels, name));
    let held = report.held.iter().map(|(name, value)| (label(name), rows::field(language, name, value)));
    html::facts(common.into_iter().map(|(title, value)| (language.of(title).to_owned(), value)).chain(held))
}

pub(super) async fn end(context: Context) -> Answer {
    let admin = context.admin();
    let language = context.language;
    let target = Target::of(&context)?;
    let ended = match &target.other {
        None => admin.end_connection(&target.id).ok_or_else(|| gone(language)),
        Some(address) => {
            let choice = ConnectionChoice { id: target.id.clone() };
            admin
                .order(address, "/clients/end", &choice)
                .await
                .map_err(|error| failure(language, &target.member, &error))
        }
    };

    let report: Option<&ConnectionReport> = ended.as_ref().ok();
    let subject = format!("{} at {}", report.map_or(&target.id, |report| &report.address), target.member);
    let outcome = ended.as_ref().map(drop).map_err(|(_, sentence)| sentence as &dyn Display);
    let is_unanswered = matches!(ended, Err((StatusCode::BAD_GATEWAY, _)));
    let failure = if is_unanswered { Outcome::Unknown } else { Outcome::Failed };
    context.log("end connection", report.map(|report| &*report.protocol), subject.as_bytes(), outcome, failure);
    let done = words::ended(language, ended.map_err(refusal)?.address);
    let content = html! {
        (html::notice(Tone::Well, html! { p id="done" { (html::text(done)) } }))
        p { a.button href=(Link::to("clients")) { (language.of(words::BACK)) } }
    };
    page(&context, &content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_connection_is_named() {
        let error = HttpError { address: "m2:1".to_owned(), status: StatusCode::GONE, reason: String::new() };
        assert!(failure(Language::English, "m2", &error.into()).1.contains("closed already"));
    }
}
