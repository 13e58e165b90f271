//! Instructions that add or revoke a named account. A person edits the files, so a stolen session gets no lasting access.

use admin::{AccountsReport, Role};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::{PAGE, REFRESH, ask, reports, role_title};
use crate::html::{self, Page, Section, Table, Tone};
use crate::login::random_password;
use crate::pages::load::answers::failures;
use crate::words::{Language, accounts as words, login};
use crate::{Answer, Context, Refusal};

const NAME_MAX: usize = 64;

pub(super) fn form(language: Language) -> Markup {
    let role = html! {
        select #account-role name="role" {
            @for role in [Role::Reader, Role::Operator] { option value=(role.name()) { (language.of(title(role))) } }
        }
    };
    html! {
        h3 { (language.of(words::ADD)) }
        form.row action="account-add" {
            (html::field(language.of(words::NAME), html! { input #account-name name="name" maxlength=(NAME_MAX) required; }))
            (html::field(language.of(words::ROLE), role))
            button #account-add { (language.of(words::SHOW_LINE)) }
        }
    }
}

fn title(role: Role) -> crate::words::Text {
    if role == Role::Operator { words::OPERATOR } else { words::READER }
}

/// Whether a line with this name has one reading. An invalid line would make the member ignore all later changes of the file.
pub(super) fn is_plain(name: &str) -> bool {
    (1..=NAME_MAX).contains(&name.chars().count())
        && name.chars().all(|letter| letter.is_alphanumeric() || "._-@".contains(letter))
}

pub(super) async fn add(context: Context) -> Answer {
    let language = context.language;
    if !context.client.is_confidential {
        return Err(Refusal::new(StatusCode::FORBIDDEN, language.of(login::NOT_ENCRYPTED)));
    }

    let name = context.query.text("name").map(str::trim).filter(|name| is_plain(name));
    let name = name.ok_or_else(|| Refusal::invalid(words::invalid_name(language, NAME_MAX)))?;
    let role = if context.query.text("role") == Some(Role::Operator.name()) { Role::Operator } else { Role::Reader };

    let answers = ask(&context).await?;
    let mut files = Table::new("files").column(language.of(words::MEMBER)).column(language.of(words::FILE));
    for report in reports(&answers) {
        let missing =
            || html::badge(Tone::Warning, &words::no_file(language, format_args!("admin.{}s_file", role.name())));
        let file = report.files.iter().find(|file| file.role == role.name());
        files.row([html::text(&report.member), file.map_or_else(missing, |file| html::name(&file.path))]);
    }

    let exists = reports(&answers).iter().flat_map(|report| &report.files).any(|file| file.users.contains_key(name));
    let body = html! {
        (html::heading(language.of(words::ADD), html! {}))
        (html::facts([(language.of(words::NAME), html::text(name)), (language.of(words::ROLE), role_title(language, role.name()))]))
        @if exists { (html::notice(Tone::Warning, html! { (language.of(words::EXISTS)) })) }
        p { (language.of(words::APPEND)) }
        div #line { (html::command(language, &format!("{name}:{}", random_password()))) }
        (failures(language, &answers))
        (files)
        p.note { (language.of(words::SHOWN_ONCE)) " " (language.of(words::NOT_WRITTEN)) }
        p { a href=(PAGE) { (language.of(words::BACK)) } }
    };
    context.show(Page::new(Section::Accounts, language.of(words::ADD), body))
}

/// The page follows the files, so it shows the members that still have the account.
pub(super) async fn revoke(context: Context) -> Answer {
    let language = context.language;
    let name = String::from_utf8_lossy(context.query.required("name")?);
    let answers = ask(&context).await?;
    let title = words::revoke(language, html::visible(&*name));
    let is_complete = answers.iter().all(|answer| answer.failure.is_none());
    let body = html! {
        (html::heading(&title, html! {}))
        (html::live("remaining", html! { (failures(language, &answers)) (remaining(language, &reports(&answers), &name, is_complete)) }))
        p { a href=(PAGE) { (language.of(words::BACK)) } }
    };
    context.show(Page::new(Section::Accounts, title, body).live(REFRESH))
}

/// Without `is_complete`, a member has not answered, and the account may still work there.
pub(super) fn remaining(language: Language, reports: &[&AccountsReport], name: &str, is_complete: bool) -> Markup {
    let titles = [words::MEMBER, words::ROLE, words::FILE].map(|title| language.of(title));
    let mut files = titles.into_iter().fold(Table::new("files"), Table::column);
    for report in reports {
        for file in report.files.iter().filter(|file| file.users.contains_key(name)) {
            files.row([html::text(&report.member), role_title(language, &file.role), html::name(&file.path)]);
        }
    }
    if files.is_empty() {
        let tone = if is_complete { Tone::Well } else { Tone::Warning };
        return html::notice(tone, html! { p #revoked { (language.of(words::REVOKED)) } });
    }
    html! { p { (language.of(words::DELETE_LINES)) } (files) }
}
