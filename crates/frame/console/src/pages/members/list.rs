//! Quorum and table of the members, with the links to their orders. It needs no leader.

use std::time::Duration;

use admin::preview::{Progress, Quorum};
use admin::{MemberLine, MembersReport, PEER, Report};
use maud::{Markup, html};

use super::order::Kind;
use super::{recovery, session_note, status};
use crate::cluster::Snapshot;
use crate::html::{
    Page, Section, Table, Tone, badge, count, empty, figure, heading, live, live_list, name, notice, size, text,
    visible,
};
use crate::query::Link;
use crate::words::{Language, members as words, overview, shell};
use crate::{Answer, Context, Refusal};

/// All that the page shows, as plain values.
pub(super) struct Input<'a> {
    pub(super) language: Language,
    pub(super) members: &'a MembersReport,
    pub(super) snapshot: &'a Snapshot,
    pub(super) status: &'a Report,
    pub(super) may_change: bool,
}

pub(super) async fn show(context: Context) -> Answer {
    let cluster = &context.console.cluster;
    let language = context.language;
    let changes = cluster.changes();
    let snapshot = cluster.look().await;
    let members = context.admin().members().ok_or(Refusal::Starting)?;
    let may_change = context.may_change(None);
    let input = Input { language, members: &members, snapshot: &snapshot, status: status(&snapshot)?, may_change };
    let done =
        if may_change { Kind::named(context.query.text("done")).zip(context.query.text("member")) } else { None };
    let add =
        html! { @if may_change { a.button id="add" href=(Link::to("member-add")) { (language.of(words::ADD)) } } };
    let body = html! {
        (heading(language.of(shell::MEMBERS), add))
        @if let Some((kind, member)) = done {
            (notice(Tone::Well, html! { p id="done" { (text(kind.done(language, member))) } }))
        }
        (regions(&input))
        (session_note(&context))
    };
    let page = Page::new(Section::Members, language.of(shell::MEMBERS), body);
    context.show(page.live_at(Duration::from_secs(1), changes))
}

pub(super) fn regions(input: &Input<'_>) -> Markup {
    let Input { language, members, snapshot, status, .. } = *input;
    let voters = members.members.iter().filter(|member| member.standing == "voter");
    let quorum = Quorum::of(voters.map(|member| member.name.as_str()), status);
    let is_lost = !status.can_read && quorum.is_lost();
    html! {
        (live("quorum", html! {
            @if !status.can_read {
                (notice(Tone::Failure, html! { p id="no-leader" { (language.of(words::NO_LEADER)) } }))
            }
            @if members.changing { (notice(Tone::Warning, html! { p { (language.of(words::CHANGING)) } })) }
            @if quorum.voters.is_empty() { (empty(language.of(words::NO_LIST))) } @else { (figures(language, &quorum)) }
        }))
        (live_list("member-list", table(input)))
        (live("transfers", transfers(language, snapshot)))
        (live("lost-quorum", html! { @if is_lost { (recovery::markup(language, members, snapshot)) } }))
    }
}

fn figures(language: Language, quorum: &Quorum) -> Markup {
    let margin = quorum.margin().map_or_else(|| language.of(words::NO_QUORUM).to_owned(), |margin| margin.to_string());
    let all = [
        (words::VOTERS, quorum.voters.len().to_string(), words::healthy_voters(language, quorum.healthy())),
        (words::MAJORITY, quorum.majority().to_string(), language.of(words::MAJORITY_NOTE).to_owned()),
        (words::MARGIN, margin, words::tolerated(language, quorum.tolerated())),
    ];
    html! { div.figures { @for (label, value, note) in all { (figure(language.of(label), &value, html! { (note) })) } } }
}

fn table(input: &Input<'_>) -> Markup {
    let Input { language, members, status, .. } = *input;
    let mut table = Table::new("members")
        .column(language.of(overview::MEMBER))
        .number_column(language.of(words::ID))
        .column(language.of(overview::ROLE))
        .column(language.of(words::STATE))
        .number_column(language.of(words::PRIORITY))
        .column(language.of(words::ADDRESSES));
    let has_actions = input.may_change && status.can_read;
    if has_actions {
        table = table.column(language.of(words::ACTIONS));
    }

    for member in &members.members {
        let leads = status.leader.as_ref() == Some(&member.name);
        let role = match member.standing.as_str() {
            _ if leads => html! { strong { (language.of(overview::LEADER)) } },
            "voter" => html! { (language.of(words::VOTER)) },
            "joining" => html! { (language.of(words::JOINING)) },
            _ => html! { (language.of(overview::LEARNER)) },
        };
        let cells = [
            text(&member.name),
            html! { (member.id) },
            role,
            state(language, status, &member.name),
            html! { (member.priority) },
            addresses(member),
        ];
        table.row(cells.into_iter().chain(has_actions.then(|| actions(language, member, leads))));
    }

    html! { @if !table.is_empty() { (table) p.note { (text(words::seen_by(language, &status.name))) } } }
}

fn state(language: Language, status: &Report, member: &str) -> Markup {
    let is_full = status.members.iter().any(|other| other.name == member && other.disk_full);
    match Progress::of(status, member) {
        Progress::Disconnected => badge(Tone::Unknown, language.of(words::DISCONNECTED)),
        Progress::Behind(entries) if !is_full => badge(Tone::Warning, &words::behind(language, count(entries))),
        Progress::Behind(_) | Progress::DiskFull => badge(Tone::Failure, language.of(words::DISK_FULL)),
        Progress::CaughtUp => badge(Tone::Well, language.of(words::CONNECTED)),
    }
}

fn addresses(member: &MemberLine) -> Markup {
    html! {
        details id=(format!("addresses-{}", member.id)) {
            summary { span.quiet { (PEER) } " " (name(&member.peer)) }
            @for (port, address) in &member.client { div { span.quiet { (text(port)) } " " (name(address)) } }
        }
    }
}

fn actions(language: Language, member: &MemberLine, leads: bool) -> Markup {
    let is_voter = member.standing == "voter";
    let offers = [
        (Kind::Lead, words::LEAD, is_voter && !leads),
        (Kind::Promote, words::PROMOTE, member.standing == "learner"),
        (Kind::Remove, words::REMOVE, true),
    ];
    html! {
        div.row {
            @if !is_voter {
                a href=(Link::to("member-file").with("member", &member.name)) {
                    (language.of(words::FILE)) span.hidden-label { " " (visible(&member.name)) }
                }
            }
            @for (kind, label, _) in offers.into_iter().filter(|(.., is_offered)| *is_offered) {
                a data-order=(kind.name()) href=(kind.link(&member.name)) {
                    (language.of(label)) span.hidden-label { " " (visible(&member.name)) }
                }
            }
        }
    }
}

/// The snapshots on their way, as their senders tell them.
fn transfers(language: Language, snapshot: &Snapshot) -> Markup {
    html! {
        @for report in snapshot.reports() {
            @for transfer in report.transfers.iter().filter(|transfer| transfer.sending) {
                @let (bytes, total) = (size(transfer.bytes), size(transfer.total));
                (notice(Tone::Unknown, text(words::sending(language, &report.name, &transfer.peer, bytes, total))))
            }
        }
    }
}
