//! Page Clients: the load of each protocol, the top talkers, and their connections.

use std::sync::Arc;
use std::time::Duration;

use admin::activity::{ClientsQuery, Grouping, Measure, TalkersReport};
use maud::{Markup, html};

use super::answers::{MemberAnswer, failures};
use super::sums::{self, Load, ProtocolSum};
use crate::html::{self, Page, Section, Table, count, duration, name, size};
use crate::query::{Link, Query};
use crate::words::{Language, Text, clients as words, shell};
use crate::{Answer, Context};

const TALKERS_MAX: usize = 20;
const CONNECTIONS_MAX: usize = 50;
/// No protocol, address or user has a longer name, so the rest of a filter is cut.
const FILTER_BYTES_MAX: usize = 300;

/// The columns by which the lists can be sorted, with their names in the query.
const MEASURES: [(Measure, &str, Text); 4] = [
    (Measure::Requests, "requests", words::REQUESTS),
    (Measure::Bytes, "bytes", words::BYTES),
    (Measure::Refusals, "refusals", words::REFUSALS),
    (Measure::Watches, "watches", words::WATCHES),
];

pub(super) async fn show(context: Context) -> Answer {
    let query = read_query(&context.query);
    let admin = Arc::clone(context.admin());
    let own = query.clone();
    // The route of the admin address has the name and the query of this page.
    let path = format!("/{}", link(&query));
    let answers = context.console.load.talkers.of_all(&context, &path, async move { admin.talkers(own).await }).await?;
    let body = render(context.language, &query, &answers, context.may_change(None));
    context.show(Page::new(Section::Clients, context.language.of(shell::CLIENTS), body).live(super::REFRESH))
}

pub(super) fn read_query(query: &Query) -> ClientsQuery {
    let filter = |key| query.text(key).map(|text| text[..text.floor_char_boundary(FILTER_BYTES_MAX)].to_owned());
    let order = MEASURES.iter().find(|(_, key, _)| query.text("order") == Some(*key));
    ClientsQuery {
        by: if query.text("by") == Some("user") { Grouping::User } else { Grouping::Address },
        order: order.map(|(measure, ..)| *measure).unwrap_or_default(),
        protocol: filter("protocol"),
        talker: filter("talker"),
    }
}

pub(super) fn link(query: &ClientsQuery) -> Link {
    let order = MEASURES.iter().find(|(measure, ..)| *measure == query.order && *measure != Measure::default());
    Link::to("clients")
        .with_some("by", (query.by == Grouping::User).then_some("user"))
        .with_some("order", order.map(|(_, key, _)| *key))
        .with_some("protocol", query.protocol.as_deref())
        .with_some("talker", query.talker.as_deref())
}

pub(super) fn render(
    language: Language,
    query: &ClientsQuery,
    answers: &[MemberAnswer<TalkersReport>],
    may_end: bool,
) -> Markup {
    // The load of a member that has stopped answering is not the load of now.
    let current = answers.iter().filter(|answer| answer.failure.is_none());
    let reports: Vec<&TalkersReport> = current.filter_map(|answer| Some(&*answer.report.as_ref()?.0)).collect();
    let lists = Lists { language, query, protocols: sums::protocols(&reports), reports: &reports };

    let groupings = [(Grouping::Address, words::BY_ADDRESS), (Grouping::User, words::BY_USER)].map(|(by, title)| {
        (link(&ClientsQuery { by, talker: None, ..query.clone() }), language.of(title).to_owned(), by == query.by)
    });

    html! {
        (html::heading(language.of(shell::CLIENTS), html! { span.note { (language.of(words::ABOUT)) } }))
        (html::live("silent-members", failures(language, answers)))
        (html::section("shares", language.of(words::PROTOCOLS), html! {
            (html::live("live-protocols", lists.protocols()))
            p.note { (language.of(words::SHARES_NOTE)) }
        }))
        (html::section("top-talkers", language.of(words::TALKERS), html! {
            (html::tabs(language.of(words::GROUPING), groupings))
            (lists.filter())
            (html::live_list("live-talkers", lists.talkers()))
        }))
        (html::section("open-connections", language.of(words::CONNECTIONS), html::live_list("live-connections", lists.connections(may_end))))
    }
}

/// The tables of one page.
struct Lists<'a> {
    language: Language,
    query: &'a ClientsQuery,
    reports: &'a [&'a TalkersReport],
    protocols: Vec<ProtocolSum<'a>>,
}

impl Lists<'_> {
    fn word(&self, text: Text) -> &'static str {
        self.language.of(text)
    }

    fn protocol_title(&self, protocol: &str) -> Markup {
        html::text(self.protocols.iter().find(|sum| sum.name == protocol).map_or(protocol, |sum| sum.title))
    }

    fn talker_name(&self, talker: &str) -> Markup {
        let unnamed = if self.query.by == Grouping::User { words::NO_USER } else { words::OTHER_ADDRESSES };
        if talker.is_empty() {
            html! { (self.word(unnamed)) }
        } else {
            name(talker)
        }
    }

    /// Adds the columns of [`cells`].
    fn with_measures(&self, table: Table) -> Table {
        MEASURES.iter().fold(table, |table, &(order, _, title)| {
            let sorted = link(&ClientsQuery { order, ..self.query.clone() });
            table.number_column(self.word(title)).sorted_by(sorted, order == self.query.order)
        })
    }

    fn filter(&self) -> Markup {
        let ClientsQuery { protocol, talker, .. } = self.query;
        let all = link(&ClientsQuery { protocol: None, talker: None, ..self.query.clone() });
        html! {
            @if protocol.is_some() || talker.is_some() {
                p.row id="filter" {
                    span.quiet { (self.word(words::FILTER)) }
                    @if let Some(protocol) = protocol { (self.protocol_title(protocol)) }
                    @if let Some(talker) = talker { span { (self.talker_name(talker)) } }
                    a href=(all) { (self.word(words::SHOW_ALL)) }
                }
            }
        }
    }

    fn protocols(&self) -> Markup {
        let table = Table::new("protocols").column(self.word(words::PROTOCOL));
        let numbers = [words::CONNECTIONS].into_iter().chain(MEASURES.map(|(.., title)| title));
        let numbers = numbers.chain([words::THREAD_TIME, words::LEADER_WORK]);
        let table = numbers.fold(table, |table, title| table.number_column(self.word(title)));
        let shares = [words::MEMORY, words::QUOTA];
        let mut table = shares.into_iter().fold(table, |table, title| table.column(self.word(title)));
        let of_limit = |(used, limit): (u64, u64)| {
            share(used, limit, &words::of_limit(self.language, size(used), size(limit)), used > limit - limit / 10)
        };
        for sum in &self.protocols {
            let only = link(&ClientsQuery { protocol: Some(sum.name.to_owned()), talker: None, ..self.query.clone() });
            let first = [html! { a href=(only) { (html::text(sum.title)) } }, number(sum.load.totals.connections)];
            let time = [html! { (html::cores(sum.millicores)) }, number(sum.work_per_second)];
            table.row(
                first.into_iter().chain(cells(&sum.load)).chain(time).chain([sum.memory, sum.quota].map(of_limit)),
            );
        }
        html! { (table) }
    }

    fn talkers(&self) -> Markup {
        let title = if self.query.by == Grouping::User { words::USER } else { words::ADDRESS };
        let table = Table::new("talkers")
            .column(self.word(title))
            .column(self.word(words::PROTOCOL))
            .number_column(self.word(words::CONNECTIONS))
            .number_column(self.word(words::CLOSED));
        let mut table = self.with_measures(table);

        for ((talker, protocol), load) in sums::talkers(self.reports, self.query.order).into_iter().take(TALKERS_MAX) {
            let only_protocol = Some(protocol.to_owned());
            let only_talker = Some(talker.to_owned());
            let only = link(&ClientsQuery { protocol: only_protocol, talker: only_talker, ..self.query.clone() });
            let first = [
                html! { a href=(only) { (self.talker_name(talker)) } },
                self.protocol_title(protocol),
                number(load.totals.connections),
                number(load.totals.closed_connections),
            ];
            table.row(first.into_iter().chain(cells(&load)));
        }

        if table.is_empty() {
            html::empty(self.word(words::NO_TALKERS))
        } else {
            html! { (table) }
        }
    }

    fn connections(&self, may_end: bool) -> Markup {
        let titles = [words::ADDRESS, words::USER, words::PROTOCOL, words::MEMBER];
        let table = titles.into_iter().fold(Table::new("connections"), |table, title| table.column(self.word(title)));
        let table = self.with_measures(table.number_column(self.word(words::CONNECTED)));
        let table = table.number_column(self.word(words::SLOWEST));
        let mut table = if may_end { table.column(self.word(crate::words::ending::ACTION)) } else { table };

        let mut lines = sums::connections(self.reports, self.query.order);
        lines.truncate(CONNECTIONS_MAX);
        for (member, line, load) in &lines {
            let first = [
                name(&line.address),
                line.user.as_ref().map_or_else(absent, name),
                self.protocol_title(&line.protocol),
                html::text(member),
                html! { (duration(self.language, Duration::from_secs(line.connected_seconds.max(1)))) },
            ];
            let slowest = match line.slowest_microseconds {
                0 => absent(),
                time => html! { (duration(self.language, Duration::from_micros(time))) },
            };
            let end = may_end.then(|| super::ending::cell(self.language, member, &line.id));
            table.row(first.into_iter().chain(cells(load)).chain([slowest]).chain(end));
        }

        let all = self.reports.iter().map(|report| report.matching_connections).fold(0, u64::saturating_add);
        html! {
            @if table.is_empty() { (html::empty(self.word(words::NO_CONNECTIONS))) } @else { (table) }
            @if all > lines.len() as u64 { p.note { (words::shown_connections(self.language, lines.len(), count(all))) } }
        }
    }
}

/// The cells of [`MEASURES`].
fn cells(load: &Load) -> [Markup; 4] {
    let requests = match load.requests_per_minute {
        rate @ 1..6 => html! { "0.0" (rate * 100 / 60) },
        rate @ 6..600 => html! { (rate / 60) "." (rate % 60 / 6) },
        rate => number(rate / 60),
    };
    let bytes = if load.bytes_per_second == 0 {
        number(0)
    } else {
        html! { (size(load.bytes_per_second)) }
    };
    [requests, bytes, number(load.totals.counts.refusals), number(load.totals.watches)]
}

fn number(value: u64) -> Markup {
    html! { @if value == 0 { span.quiet { "0" } } @else { (count(value)) } }
}

fn absent() -> Markup {
    html! { span.quiet { "–" } }
}

/// A label above a bar.
fn share(part: u64, whole: u64, label: &str, is_nearly_full: bool) -> Markup {
    let width = (u128::from(part.min(whole)) * 100).div_ceil(whole.max(1).into());
    html! {
        div.share {
            span.nowrap { @if is_nearly_full { (html::badge(html::Tone::Warning, label)) } @else { (label) } }
            svg.bar viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true" {
                rect class={ "fill " (if is_nearly_full { "warning" } else { "series-0" }) } width=(width) height="1" {}
            }
        }
    }
}
