//! Preview of an order, and its execution. A preview is not live: the order is refused if the members have changed since.

use std::fmt::Display;

use admin::preview::{Preview, Progress, Quorum};
use admin::{Failed, Order, PEER, Report};
use axum::http::StatusCode;
use frontend::security::audit::Outcome;
use maud::{Markup, html};
use node::Failure;

use super::order::{Kind, Request, refusal};
use super::{add, status};
use crate::html::{
    Page, Section, Table, Tone, button, count, danger_button, facts, field, form, heading, name, notice, text, visible,
};
use crate::query::Link;
use crate::words::{Language, members as words, overview};
use crate::{Answer, Context, Refusal, redirect};

/// The name of the preview's stamp in the query of the order.
const STAMP: &str = "seen";
/// The field in which the user types the member's name.
const CONFIRMATION: &str = "confirmation";

fn request(context: &Context) -> Result<Request, String> {
    let protocols: Vec<&str> = context.admin().front_ends().map(|one| one.name).collect();
    Request::read(context.language, &context.query, &protocols)
}

pub(super) async fn show(context: Context) -> Answer {
    context.check_mode()?;
    let page = match request(&context) {
        Ok(request) => preview(&context, &request, None).await?,
        Err(sentence) if context.query.text("order") == Some(Kind::Add.name()) => add::form(&context, Some(&sentence)),
        Err(sentence) => return Err(Refusal::invalid(sentence)),
    };
    context.show(page)
}

/// `problem` is the reason why the last attempt was refused.
async fn preview(context: &Context, request: &Request, problem: Option<&str>) -> Result<Page, Refusal> {
    let admin = context.admin();
    let language = context.language;
    let member = admin.handle().ok_or(Refusal::Starting)?;
    let snapshot = context.console.cluster.look().await;
    let status = status(&snapshot)?;

    let outcome = admin.preview(member, &request.order, status);
    let failed = match &outcome {
        Ok(preview) => preview.refusal.clone().map(Failed::Refused),
        Err(failed) => Some(failed.clone()),
    };
    let refused = failed.map(|failed| refusal(language, &request.member, &failed));
    if request.kind == Kind::Add && outcome.is_err() {
        return Ok(add::form(context, refused.as_deref()));
    }

    let title = request.kind.title(language, &request.member);
    let body = html! {
        (heading(text(&title), html! {}))
        @if let Some(sentence) = problem.filter(|problem| refused.as_deref() != Some(*problem)) {
            (notice(Tone::Warning, html! { p id="error" { (text(sentence)) } }))
        }
        @if let Some(sentence) = &refused { (notice(Tone::Failure, html! { p id="refusal" { (text(sentence)) } })) }
        (addresses(&request.order))
        @if let Ok(preview) = &outcome { (comparison(language, preview)) }
        @if let (Ok(preview), None) = (&outcome, &refused) {
            (effects(language, request, preview, status, admin.member()))
            (confirmation(context, request, preview))
        } @else {
            p { (add::cancel(context)) }
        }
    };
    Ok(Page::new(Section::Members, title, body))
}

fn addresses(order: &Order) -> Markup {
    let Order::Add { peer, client, .. } = order else { return Markup::default() };
    let others = client.iter().map(|(port, address)| (port.as_str(), name(address)));
    facts([(PEER, name(peer))].into_iter().chain(others))
}

/// The quorum before and after the order. Figures that change are bold.
pub(super) fn comparison(language: Language, preview: &Preview) -> Markup {
    let figures = |quorum: &Quorum| {
        let names: Vec<&str> = quorum.voters.iter().map(|(name, _)| name.as_str()).collect();
        [
            format!("{} ({})", names.len(), names.join(", ")),
            quorum.majority().to_string(),
            quorum.healthy().to_string(),
            quorum.margin().map_or_else(|| language.of(words::NO_QUORUM).to_owned(), |margin| margin.to_string()),
            quorum.tolerated().to_string(),
        ]
    };
    let mut table = Table::new("comparison");
    for title in [words::QUORUM, words::NOW, words::AFTER] {
        table = table.column(language.of(title));
    }
    let labels = [words::VOTERS, words::MAJORITY, words::HEALTHY, words::MARGIN, words::TOLERATED];
    for ((label, before), after) in labels.into_iter().zip(figures(&preview.before)).zip(figures(&preview.after)) {
        let changed = html! { @if before == after { (text(&after)) } @else { strong { (text(&after)) } } };
        table.row([html! { (language.of(label)) }, text(&before), changed]);
    }
    html! { (table) }
}

/// The sentences about an order that is not refused. `own` is the member of this console.
pub(super) fn effects(language: Language, request: &Request, preview: &Preview, status: &Report, own: &str) -> Markup {
    let member = &request.member;
    let after = &preview.after;
    let mut warnings = Vec::new();
    let mut notes = Vec::new();
    let say = |sentence| language.of(sentence).to_owned();

    match &request.order {
        Order::Add { learner: false, .. } => notes.push(words::joins(language, member)),
        Order::Add { learner: true, .. } => notes.push(words::stays_learner(language, member)),
        Order::Remove { .. } => {
            notes.push(words::stops(language, member));
            if member == own {
                warnings.push(say(words::OWN_MEMBER));
            }
        }
        Order::Lead { .. } => {
            let voters = || status.members.iter().filter(|voter| voter.voter);
            let priority = voters().find(|voter| voter.name == *member).map_or(0, |voter| voter.priority);
            let preferred = voters().filter(|voter| voter.priority > priority).max_by_key(|voter| voter.priority);
            warnings.extend(preferred.map(|voter| words::preferred(language, &voter.name)));
        }
        Order::Promote { .. } | Order::Update { .. } => {}
    }

    if preview.changes_leader {
        notes.push(say(words::NEW_LEADER));
    }
    warnings.extend(after.voters.iter().filter_map(|(voter, progress)| match progress {
        Progress::CaughtUp => None,
        Progress::DiskFull => Some(overview::disk_full(language, voter)),
        Progress::Behind(entries) => Some(words::must_catch_up(language, voter, count(*entries))),
        Progress::Disconnected => Some(words::must_connect(language, voter)),
    }));

    let voters = after.voters.len();
    if voters != preview.before.voters.len() {
        if after.margin() == Some(0) {
            warnings.push(say(words::NO_MARGIN));
        }
        if voters.is_multiple_of(2) {
            notes.push(words::even(language, voters, voters.saturating_sub(1)));
        }
    }
    if preview.is_lag_unknown {
        warnings.push(say(words::LAG_UNKNOWN));
    }

    html! {
        div id="effects" {
            @for warning in &warnings { (notice(Tone::Warning, text(warning))) }
            @for note in &notes { p { (text(note)) } }
        }
    }
}

fn confirmation(context: &Context, request: &Request, preview: &Preview) -> Markup {
    let language = context.language;
    let action = Link::of("member-confirmed", context.query.clone()).with(STAMP, &preview.stamp);
    let title = request.kind.title(language, &request.member);
    let input = html! { input id=(CONFIRMATION) name=(CONFIRMATION) required autocomplete="off" spellcheck="false"; };
    let controls = html! {
        (field(&words::type_name(language, visible(&request.member)), input))
        div.row {
            @if request.kind == Kind::Remove { (danger_button(&title)) } @else { (button(&title)) }
            @if request.kind == Kind::Add {
                a.button id="edit" href=(Link::of("member-add", context.query.clone())) { (language.of(words::EDIT)) }
            }
            (add::cancel(context))
        }
        p.note { (language.of(words::CHECKED_AGAIN)) }
    };
    html! { div id="confirm" { (form(&context.viewer(), &action, controls)) } }
}

pub(super) async fn carry_out(context: Context) -> Answer {
    let admin = context.admin();
    let language = context.language;
    let request = request(&context).map_err(Refusal::invalid)?;
    let Request { kind, member, order } = &request;
    let seen = String::from_utf8_lossy(context.query.required(STAMP)?);

    if context.form.text(CONFIRMATION).map(str::trim) != Some(member.trim()) {
        let page = preview(&context, &request, Some(&words::wrong_name(language, member))).await?;
        return context.show(page.status(StatusCode::BAD_REQUEST));
    }

    let outcome = admin.order_previewed(admin.handle().ok_or(Refusal::Starting)?, order.clone(), &seen).await;
    let logged = outcome.as_ref().map(drop).map_err(|failed| failed as &dyn Display);
    let failure = match &outcome {
        Err(Failed::Unanswered(failure)) => failure.into(),
        _ => Outcome::Failed,
    };
    context.log(&format!("member {}", kind.name()), None, member.as_bytes(), logged, failure);
    match outcome {
        // The browser could not load another page.
        Ok(_) if *kind == Kind::Remove && member == admin.member() => {
            let title = kind.title(language, member);
            let done = html! { p id="done" { (text(kind.done(language, member))) } p { (language.of(words::USE_OTHER_CONSOLE)) } };
            let body = html! { (heading(text(&title), html! {})) (notice(Tone::Well, done)) };
            context.show(Page::new(Section::Members, title, body))
        }
        Ok(_) => {
            let next = Link::to(if *kind == Kind::Add { "member-file" } else { "members" });
            Ok(redirect(&next.with("done", kind.name()).with("member", member)))
        }
        // A new preview would offer to repeat an order that may have been carried out.
        Err(failed @ Failed::Unanswered(Failure::Unknown(_))) => {
            Err(Refusal::new(failed.status(), refusal(language, member, &failed)))
        }
        Err(failed) => {
            let page = preview(&context, &request, Some(&refusal(language, member, &failed))).await?;
            context.show(page.status(failed.status()))
        }
    }
}
