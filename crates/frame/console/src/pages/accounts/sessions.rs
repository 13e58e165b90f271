//! Table of this member's sessions, and the end of one.

use maud::{Markup, html};

use super::{PAGE, role_title};
use crate::html::{self, Table};
use crate::login::OpenSession;
use crate::query::Link;
use crate::words::accounts as words;
use crate::{Answer, Context, Refusal, redirect};

pub(super) fn section(context: &Context, open: &[OpenSession]) -> Markup {
    let language = context.language;
    let viewer = context.viewer();
    let titles = [words::USERS, words::ROLE, words::ADDRESS, words::LAST_USE, words::TIME_LEFT];
    let mut table =
        titles.into_iter().fold(Table::new("sessions"), |table, title| table.column(language.of(title))).column("");

    let own = context.session.as_ref().map(|session| session.id());
    for OpenSession { session, address, idle, left } in open {
        let id = session.id();
        let end = html! { (html::hidden("session", &id)) button.link.end { (language.of(words::END)) } };
        table.row([
            html::text(session.users().join(", ")),
            html! { @if let Some(staff) = &session.staff { (role_title(language, staff.role.name())) } @else { "–" } },
            html! { @if let Some(address) = address { (address) } },
            html::ago(language, *idle),
            html! { (html::duration(language, *left)) },
            html! {
                @if own.as_ref() == Some(&id) {
                    span.quiet { (language.of(words::YOURS)) }
                } @else if context.may_change(None) {
                    (html::form(&viewer, &Link::to("session-end"), end))
                }
            },
        ]);
    }

    let list = if table.is_empty() {
        html::empty(language.of(words::NO_SESSIONS))
    } else {
        html! { (table) }
    };
    let body = html! { (html::live_list("session-list", list)) p.note { (language.of(words::SESSIONS_NOTE)) } };
    html::section("open", &words::sessions_on(language, html::visible(context.admin().member())), body)
}

pub(super) async fn end(context: Context) -> Answer {
    let ended = context.console.end_session(context.form.text("session").unwrap_or_default());
    let ended = ended.ok_or_else(|| Refusal::not_found(context.language.of(words::SESSION_GONE)))?;
    context.log_change("end a console session", None, ended.users().join(", ").as_bytes(), Ok(()));
    Ok(redirect(&Link::to(PAGE)))
}
