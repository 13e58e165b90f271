//! Page Slow requests: the slowest requests of all members, each with its stages and its cause.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use admin::activity::{Outcome, SlowLine, SlowReport, Stage};
use maud::{Markup, html};

use super::answers::{MemberAnswer, failures};
use crate::html::{self, Page, Section, Table, Tone, badge, duration, name};
use crate::query::{Link, Query};
use crate::words::{Language, Text, clients, shell, slow as words};
use crate::{Answer, Context};

const ROWS_MAX: usize = 50;
/// The width of a bar in its own units.
const BAR_WIDTH: u128 = 1000;

/// A request with the member that has its client.
type Row<'a> = (&'a SlowReport, &'a SlowLine);

pub(super) async fn show(context: Context) -> Answer {
    let admin = Arc::clone(context.admin());
    let threshold = admin.handle().map(|member| member.limits().slow_request).unwrap_or_default();
    let answers = context.console.load.slow.of_all(&context, "/slow", async move { admin.slow() }).await?;
    let body = render(context.language, &context.query, threshold, &answers);
    context.show(Page::new(Section::Slow, context.language.of(shell::SLOW), body).live(super::REFRESH))
}

pub(super) fn render(
    language: Language,
    query: &Query,
    threshold: Duration,
    answers: &[MemberAnswer<SlowReport>],
) -> Markup {
    // The last report of a silent member stays: its requests may tell why it is silent.
    let reports: Vec<&SlowReport> = answers.iter().filter_map(|answer| Some(&*answer.report.as_ref()?.0)).collect();
    let rows = reports.iter().flat_map(|&report| report.requests.iter().map(move |request| (report, request)));
    let mut rows: Vec<Row<'_>> = rows.collect();
    let is_newest_first = query.text("order") == Some("newest");
    rows.sort_by_key(|(_, line)| {
        Reverse(if is_newest_first { line.unix_milliseconds } else { line.took_microseconds })
    });

    let ordered = |is_newest: bool| Link::to("slow").with_some("order", is_newest.then_some("newest"));
    let orders = [(false, words::SLOWEST_FIRST), (true, words::NEWEST_FIRST)]
        .map(|(is_newest, title)| (ordered(is_newest), language.of(title).to_owned(), is_newest == is_newest_first));

    let first = query.number::<usize>("from").filter(|first| *first < rows.len()).unwrap_or(0);
    let end = rows.len().min(first + ROWS_MAX);
    let from = |first: usize| ordered(is_newest_first).with("from", first.to_string());
    let threshold = duration(language, threshold);
    let list = html! {
        @if rows.is_empty() {
            (html::empty(&words::none(language, &threshold)))
        } @else {
            (table(language, &reports, &rows[first..end]))
            p.row {
                span.note { (words::range(language, first + 1, end, rows.len())) }
                @if first > 0 { a rel="prev" href=(from(first.saturating_sub(ROWS_MAX))) { (language.of(words::PREVIOUS)) } }
                @if end < rows.len() { a rel="next" href=(from(end)) { (language.of(words::NEXT)) } }
            }
        }
    };

    let newest = rows.iter().map(|(_, line)| line.unix_milliseconds).max().unwrap_or(0);
    let version = format!("{}-{}-{newest}", reports.len(), rows.len());
    html! {
        (html::heading(language.of(shell::SLOW), html! {}))
        p.note { (words::about(language, &threshold)) }
        (html::live("silent-members", failures(language, answers)))
        (html::tabs(language.of(words::ORDER), orders))
        (html::live_on_request("live-slow", version, language.of(words::CHANGED), list))
    }
}

fn table(language: Language, reports: &[&SlowReport], rows: &[Row<'_>]) -> Table {
    let mut table = Table::new("slow-requests")
        .column(language.of(words::ENDED))
        .number_column(language.of(words::TOOK))
        .column(language.of(words::REQUEST))
        .column(language.of(words::CLIENT))
        .column(language.of(clients::MEMBER))
        .column(language.of(words::STAGES));

    for &(report, line) in rows {
        table.row([
            html! { (html::clock(line.unix_milliseconds)) },
            html! { span.nowrap { (span(language, line.took_microseconds)) } },
            html! {
                div {
                    span.quiet { (html::text(&line.protocol)) } " " (html::text(&line.operation))
                    @if !line.subject.is_empty() { div { (name(&line.subject)) } }
                }
            },
            html! { div { (name(&line.address)) @if let Some(user) = &line.user { div { (name(user)) } } } },
            html::text(&report.member),
            explanation(language, reports, (report, line)),
        ]);
    }
    table
}

/// The bar of a request, its longest stage in words, and all stages on request.
fn explanation(language: Language, reports: &[&SlowReport], (report, line): Row<'_>) -> Markup {
    if line.outcome == Outcome::Cancelled {
        return html! { div { (badge(Tone::Warning, language.of(words::CANCELLED))) " " (language.of(words::CANCELLED_CAUSE)) } };
    }

    let found = reports.iter().find_map(|leader| Some((leader.member.as_str(), leader.entry_of(report.id, line)?)));
    let leader = found.map_or("", |(leader, _)| leader);
    let stages = line.stages(found.map(|(_, entry)| entry));
    let longest = stages.iter().copied().max_by_key(|(_, time)| *time).unwrap_or((Stage::Waiting, 0));

    let parts = stages.iter().map(|&(stage, time)| {
        let (title, class) = look(stage);
        (
            html! { span class=(class) aria-hidden="true" { "■ " } (language.of(title)) },
            html! { (span(language, time)) },
        )
    });
    html! {
        div.stages {
            (bar(&stages))
            details {
                summary { (html::text(cause(language, longest, &report.member, leader))) }
                (html::facts(parts))
            }
            @if let Outcome::Failed(error) = &line.outcome {
                div { (badge(Tone::Failure, language.of(words::FAILED))) " " (html::text(error)) }
            }
        }
    }
}

/// The list beside it has the same figures, so screen readers skip it.
fn bar(stages: &[(Stage, u64)]) -> Markup {
    let whole = stages.iter().map(|(_, time)| u128::from(*time)).sum::<u128>().max(1);
    let pieces = stages.iter().scan(0, |reached: &mut u128, &(stage, time)| {
        let start = *reached * BAR_WIDTH / whole;
        *reached += u128::from(time);
        Some((look(stage).1, start, *reached * BAR_WIDTH / whole - start))
    });
    html! {
        svg.bar viewBox={ "0 0 " (BAR_WIDTH) " 1" } preserveAspectRatio="none" aria-hidden="true" {
            @for (class, start, width) in pieces.filter(|(.., width)| *width > 0) {
                rect class={ "fill " (class) } x=(start) width=(width) height="1" {}
            }
        }
    }
}

/// The title of a stage, and the class of its colour. Time in a queue is grey.
fn look(stage: Stage) -> (Text, &'static str) {
    match stage {
        Stage::Waiting => (words::WAITING, "series-5"),
        Stage::Leader => (words::LEADER, "series-4"),
        Stage::Forwarding => (words::FORWARDING, "series-4"),
        Stage::Queue => (words::QUEUE, "series-5"),
        Stage::Deciding => (words::DECIDING, "series-3"),
        Stage::Log => (words::LOG, "series-0"),
        Stage::Majority => (words::MAJORITY, "series-1"),
        Stage::Applying => (words::APPLYING, "series-2"),
        Stage::Reading => (words::READING, "series-3"),
        Stage::Sending => (words::SENDING, "series-5"),
    }
}

/// `member` has the client. `leader` is known for all stages that name it.
fn cause(language: Language, (stage, microseconds): (Stage, u64), member: &str, leader: &str) -> String {
    let time = span(language, microseconds);
    match stage {
        Stage::Waiting => words::waited(language, member, time),
        Stage::Leader => words::at_leader(language, time),
        Stage::Forwarding if member == leader => words::queued(language, leader, time),
        Stage::Forwarding => words::forwarded(language, leader, time),
        Stage::Queue => words::queued(language, leader, time),
        Stage::Deciding => words::decided(language, leader, time),
        Stage::Log => words::synced(language, leader, time),
        Stage::Majority => words::confirmed(language, leader, time),
        Stage::Applying => words::applied(language, member, time),
        Stage::Reading => words::read(language, member, time),
        Stage::Sending => words::sent(language, member, time),
    }
}

fn span(language: Language, microseconds: u64) -> String {
    duration(language, Duration::from_micros(microseconds))
}
