//! Form for a new member, and the configuration file that it starts with.

use admin::{ADMIN, PEER};
use maud::{Markup, html};
use plumbing::address::port_part;

use super::order::{Kind, port_field};
use super::recovery::file_word;
use crate::html::{Page, Section, Tone, button, command, field, heading, hidden, notice, text, typed, visible};
use crate::query::Link;
use crate::words::members as words;
use crate::{Answer, Context, Refusal};

pub(super) async fn show(context: Context) -> Answer {
    context.check_mode()?;
    context.show(form(&context, None))
}

/// The form with the entries of the query, and the reason why they were refused.
pub(super) fn form(context: &Context, refusal: Option<&str>) -> Page {
    let language = context.language;
    let input = |label: &str, name: &str, is_required: bool, example: Option<String>| {
        let value = context.query.bytes(name).map(visible);
        let is_sent = value.is_some();
        let control = html! {
            input id=(name) name=(name) value=[value] placeholder=[example] required[is_required] maxlength="255"
                autocomplete="off" spellcheck="false";
        };
        html! { (field(label, control)) (typed(name, is_sent)) }
    };

    let own = context.admin().report().and_then(|own| own.members.into_iter().find(|member| member.name == own.name));
    let port = |label: &str, port: &str, is_required: bool| {
        let address = own.as_ref().and_then(|own| if port == PEER { Some(&own.peer) } else { own.client.get(port) });
        let number = address
            .and_then(|address| port_part(address))
            .map_or_else(|| "port".to_owned(), |number| number.to_string());
        input(label, &port_field(port), is_required, Some(format!("host:{number}")))
    };

    let priority = context.query.number::<u8>("priority").unwrap_or(0);
    let priority = html! { input id="priority" name="priority" type="number" min="0" max="255" value=(priority); };
    let body = html! {
        (heading(language.of(words::ADD), html! {}))
        @if let Some(sentence) = refusal { (notice(Tone::Warning, html! { p id="error" { (text(sentence)) } })) }
        form id="new-member" action=(Link::to("member-preview")) {
            (hidden("order", Kind::Add.name()))
            div.columns {
                div {
                    (input(language.of(words::NAME), "member", true, None))
                    (port(language.of(words::PEER), PEER, true))
                    (port(language.of(words::ADMIN), ADMIN, true))
                    (field(language.of(words::PRIORITY_FIELD), priority))
                    p { label {
                        input id="learner" name="learner" type="checkbox" checked[context.query.bytes("learner").is_some()];
                        " " (language.of(words::STAY_LEARNER))
                    } }
                }
                div {
                    @for front_end in context.admin().front_ends() { (port(front_end.title, front_end.name, false)) }
                    p.note { (language.of(words::PORTS_NOTE)) }
                }
            }
            div.row { (button(language.of(words::PREVIEW))) (cancel(context)) }
        }
    };
    Page::new(Section::Members, language.of(words::ADD), body)
}

pub(super) fn cancel(context: &Context) -> Markup {
    html! { a.button id="cancel" href=(Link::to("members")) { (context.language.of(words::CANCEL)) } }
}

pub(super) async fn show_file(context: Context) -> Answer {
    let language = context.language;
    context.admin().handle().ok_or(Refusal::Starting)?;
    let member = String::from_utf8_lossy(context.query.required("member")?);
    let file = context.admin().configuration_of(&member);
    let file = file.ok_or_else(|| Refusal::not_found(words::unknown(language, &member)))?;
    let title = words::file_title(language, visible(&*member));
    let body = html! {
        (heading(text(&title), html! {}))
        @if context.query.bytes("done").is_some() {
            (notice(Tone::Well, html! { p id="done" { (text(Kind::Add.done(language, &member))) } }))
        }
        p { (language.of(words::FILE_NOTE)) }
        div id="configuration" { (command(language, &file)) }
        p { (language.of(words::THEN_START)) }
        (command(language, &format!("conclave serve --config {}", file_word(&member))))
    };
    context.show(Page::new(Section::Members, title, body))
}
