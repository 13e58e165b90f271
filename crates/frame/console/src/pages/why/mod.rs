//! The page Why: the cause of the last leader change, the lanes of the leaders, and the entries of all diaries. It needs no leader.

mod events;
pub(crate) mod sentences;
#[cfg(test)]
mod tests;

use std::time::Duration;

use admin::why::{answer, statements};
use maud::{Markup, html};

use self::events::Filter;
pub(crate) use self::events::tone;
use crate::charts::Lanes;
use crate::cluster::Snapshot;
use crate::html::{
    Page, Section, Tone, command, duration, heading, live, live_on_request, notice, section, tabs, text, visible,
};
use crate::query::{Link, Query};
use crate::words::{Language, shell, why as words};
use crate::{Answer, Context, Need, Routes};

/// The spans of the lanes, in hours.
const SPANS: [u64; 4] = [1, 6, 24, 168];
const DEFAULT_SPAN: u64 = 24;

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("why", Need::Monitor, show);
}

async fn show(context: Context) -> Answer {
    let cluster = &context.console.cluster;
    let language = context.language;
    let changes = cluster.changes();
    let snapshot = cluster.look().await;
    let body = body(language, &snapshot, &context.query);
    context.show(Page::new(Section::Why, language.of(shell::WHY), body).live_at(Duration::from_secs(1), changes))
}

fn body(language: Language, snapshot: &Snapshot, query: &Query) -> Markup {
    let hours = query.number::<u64>("hours").filter(|hours| SPANS.contains(hours));
    let filter = Filter::of(query);
    let here = Link::to("why").with_some("hours", hours.map(|hours| hours.to_string()));

    let hours = hours.unwrap_or(DEFAULT_SPAN);
    let spans = SPANS.map(|span| {
        let link = filter.link(here.clone()).with("hours", span.to_string());
        (link, duration(language, Duration::from_secs(span * 3600)), span == hours)
    });

    let diaries = snapshot.diaries();
    let entries = &snapshot.timeline.entries;
    let events = filter.select(entries);
    let report = [answer(&diaries, entries, snapshot.now), vec![String::new()], events.lines()].concat();
    // A name with a line break must not start a line of its own.
    let report: Vec<String> = report.iter().map(|line| line.replace(char::is_control, "\u{fffd}")).collect();

    html! {
        (heading(language.of(words::QUESTION), html! {}))
        (live("answer", html! {
            @for (number, statement) in statements(&diaries, entries).into_iter().enumerate() {
                p class=(if number == 0 { "lead" } else { "quiet" }) {
                    (text(sentences::statement(language, statement, snapshot)))
                }
            }
            (missing_diaries(language, snapshot))
        }))
        details id="as-text" {
            summary { (language.of(words::AS_TEXT)) }
            (live("report", command(language, &report.join("\n"))))
        }
        (section("leaders", language.of(words::LEADERS), html! {
            (tabs(language.of(words::SPAN), spans))
            (live("lanes", Lanes::new(language, snapshot, hours * 3_600_000).markup(true)))
            p.row.note.legend {
                span.vote { (language.of(words::MARK_VOTE)) }
                span.warning { (language.of(words::MARK_PAUSE)) }
                span.failure { (language.of(words::MARK_DISK)) }
            }
        }))
        (section("events", language.of(words::EVENTS), html! {
            (filter.form(language, snapshot, &here))
            (live_on_request("entries", events.matches, language.of(words::NEW_EVENTS), html! {
                (events.markup(language))
                (filter.paging(language, &events, &here))
            }))
        }))
        p.note { a href=(Link::to("timeline")) { (language.of(words::DECISIONS)) } }
    }
}

/// The members that answer, but whose diary cannot be read. The answer names the silent ones.
fn missing_diaries(language: Language, snapshot: &Snapshot) -> Markup {
    let answering = snapshot.members.iter().filter(|member| member.current(snapshot.now).is_some());
    html! {
        @for member in answering {
            @if let Some(error) = &member.diary_error {
                (notice(Tone::Warning, text(words::missing_diary(language, visible(&member.name), error))))
            }
        }
    }
}
