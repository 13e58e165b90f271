//! The page Operators: the named accounts of all members, and the sessions of this one. It writes no file.
//!
//! | module | job |
//! |---|---|
//! | `files` | the line that adds an account, and the files from which to delete one |
//! | `sessions` | the table of sessions, and the end of one |

mod files;
mod sessions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use admin::{AccountsReport, Role};
use maud::{Markup, html};

use super::load::answers::{Answers, MemberAnswer, Report, failures};
use crate::html::{self, Page, Section, Table, Tone};
use crate::login::OpenSession;
use crate::query::Link;
use crate::words::{Language, accounts as words};
use crate::{Answer, Context, Need, Refusal, Routes};

const PAGE: &str = "accounts";
const REFRESH: std::time::Duration = std::time::Duration::from_secs(2);

/// The members' last answers to `/accounts`.
#[derive(Default)]
pub(crate) struct AccountAnswers(Answers<AccountsReport>);

impl Report for AccountsReport {
    fn member(&self) -> &str {
        &self.member
    }
}

pub(crate) fn routes(routes: &mut Routes) {
    routes.page(PAGE, Need::Operator, show);
    routes.page("account-add", Need::Operator, files::add);
    routes.page("account-revoke", Need::Operator, files::revoke);
    routes.change("session-end", Need::Operator, sessions::end);
}

async fn ask(context: &Context) -> Result<Vec<MemberAnswer<AccountsReport>>, Refusal> {
    let admin = Arc::clone(context.admin());
    let own = async move { Some(admin.accounts().report(admin.member())) };
    context.console.accounts.0.of_all(context, "/accounts", own).await
}

fn reports(answers: &[MemberAnswer<AccountsReport>]) -> Vec<&AccountsReport> {
    answers.iter().filter_map(|answer| Some(&*answer.report.as_ref()?.0)).collect()
}

async fn show(context: Context) -> Answer {
    let answers = ask(&context).await?;
    let language = context.language;
    let open = context.console.open_sessions();
    let accounts = html! { (failures(language, &answers)) (table(language, &reports(&answers), &open)) };
    let body = html! {
        (html::heading(language.of(words::OPERATORS), html! {}))
        (html::section("named", language.of(words::ACCOUNTS), html! {
            p { (language.of(words::ABOUT)) }
            (html::live_list("account-list", accounts))
            (files::form(language))
        }))
        (sessions::section(&context, &open))
    };
    context.show(Page::new(Section::Accounts, language.of(words::OPERATORS), body).live(REFRESH))
}

fn role_title(language: Language, role: &str) -> Markup {
    let titles = [(Role::Operator, words::OPERATOR), (Role::Reader, words::READER)];
    html::text(titles.into_iter().find(|(known, _)| known.name() == role).map_or(role, |(_, title)| language.of(title)))
}

/// One row for each name and role.
fn table(language: Language, reports: &[&AccountsReport], open: &[OpenSession]) -> Markup {
    let mut accounts = BTreeMap::<(&str, &str), BTreeMap<&str, usize>>::new();
    for (report, file) in reports.iter().flat_map(|report| report.files.iter().map(move |file| (report, file))) {
        for (name, passwords) in &file.users {
            accounts.entry((name, &file.role)).or_default().insert(&report.member, *passwords);
        }
    }
    if accounts.is_empty() {
        return html::empty(language.of(words::NONE));
    }

    let titles = [words::NAME, words::ROLE, words::MEMBERS].map(|title| language.of(title));
    let table = titles.into_iter().fold(Table::new("accounts"), Table::column);
    let mut table = table.number_column(language.of(words::SESSIONS)).column("");

    for ((name, role), members) in accounts {
        let logged_in = open.iter().filter_map(|open| open.session.staff.as_ref()?.account.as_ref());
        let sessions = logged_in.filter(|account| account.name == name && account.role.name() == role).count();
        table.row([
            html::text(name),
            role_title(language, role),
            spread(language, reports, &members),
            html! { (sessions) },
            html! { a.revoke href=(Link::to("account-revoke").with("name", name)) { (language.of(words::REVOKE)) } },
        ]);
    }

    html! { (table) p.note { (language.of(words::PASSWORDS_NOTE)) } }
}

/// The members that have an account, and their differences. `having` has the number of passwords on each.
fn spread(language: Language, reports: &[&AccountsReport], having: &BTreeMap<&str, usize>) -> Markup {
    let members = reports.iter().map(|report| report.member.as_str());
    let (present, missing): (Vec<_>, Vec<_>) = members.partition(|member| having.contains_key(member));
    html! {
        (html::text(present.join(", "))) " "
        @if !missing.is_empty() {
            (html::badge(Tone::Warning, &words::missing_on(language, html::visible(missing.join(", ")))))
        } @else if having.values().min() != having.values().max() {
            (html::badge(Tone::Warning, language.of(words::PASSWORDS_DIFFER)))
        }
    }
}
