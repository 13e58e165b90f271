//! State of one member's continuous backup, and its spans and gaps as a lane and as a table.

use std::time::Duration;

use admin::archive::{Archive, Content, Moment, Span};
use maud::{Markup, html};

use super::restore::link;
use crate::charts::moment;
use crate::cluster::Snapshot;
use crate::html::{
    Table, Tone, ago, badge, count, duration, empty, facts, name, notice, section, size, text, time, visible,
};
use crate::words::{Language, backups as words, members, overview};

/// The width of the lane in its own units.
const WIDTH: u64 = 1000;
/// A shorter span or gap is drawn this wide.
const NARROWEST: u64 = 3;
/// An older listing is shown with its time.
const LISTING_MILLISECONDS_MAX: u64 = 90_000;

pub(super) fn markup(
    language: Language,
    number: usize,
    member: &str,
    archive: &Archive,
    snapshot: &Snapshot,
) -> Markup {
    let span = |milliseconds| html! { (duration(language, Duration::from_millis(milliseconds))) };
    let mut rows = vec![(words::FOLDER, name(&archive.folder))];
    let listed = archive.content.as_ref().filter(|content| content.error.is_none());
    rows.extend(listed.map(|content| (words::SIZE, html! { (size(content.bytes)) })));
    rows.push((words::INTERVAL, span(archive.flush_interval_milliseconds)));
    rows.push(match archive.keep_milliseconds {
        0 => (words::KEPT, html! { (language.of(words::FOR_EVER)) }),
        keep => (words::KEPT, span(keep)),
    });

    let body = html! {
        div.columns {
            div { (progress(language, member, snapshot)) }
            div { (facts(rows.into_iter().map(|(label, value)| (language.of(label), value)))) }
        }
        @match &archive.content {
            None => { (empty(language.of(words::LISTING))) }
            Some(listed) => { (content(language, number, member, listed, snapshot.now)) }
        }
    };
    section(&format!("archive-{number}"), &words::continuous_of(language, visible(member)), body)
}

/// The state of the backup in the member's status. It is empty without a backup.
fn progress(language: Language, member: &str, snapshot: &Snapshot) -> Markup {
    let Some(state) = snapshot.member(member) else { return Markup::default() };
    let Some(backup) = state.report.as_ref().and_then(|report| report.backup.as_ref()) else {
        return Markup::default();
    };
    // A member that is cut off has backed up all that it knows, but not all that the cluster has.
    let waiting = snapshot.current().map_or(0, |current| current.applied.saturating_sub(backup.reached));
    let condition = match &backup.failing {
        _ if state.silence.is_some() => badge(Tone::Unknown, language.of(overview::SILENT)),
        Some(why) => html! { (badge(Tone::Failure, language.of(words::FAILS))) " " (text(why)) },
        None if backup.reached == 0 => badge(Tone::Unknown, language.of(words::NOT_WRITTEN)),
        None if waiting == 0 => badge(Tone::Well, language.of(words::CURRENT)),
        None => html! { (words::waiting(language, count(waiting))) },
    };
    let mut rows = vec![(members::STATE, condition)];
    let age = Duration::from_millis(snapshot.now.saturating_sub(backup.unix_milliseconds));
    if backup.reached > 0 {
        rows.push((words::LAST_WRITE, ago(language, age)));
    }
    rows.push((words::FAILURES, html! { (count(backup.failures)) }));
    facts(rows.into_iter().map(|(label, value)| (language.of(label), value)))
}

fn content(language: Language, number: usize, member: &str, content: &Content, now: u64) -> Markup {
    if let Some(error) = &content.error {
        return notice(Tone::Failure, text(words::cannot_list(language, error)));
    }
    let listed = content.listed_unix_milliseconds;
    html! {
        @if now.saturating_sub(listed) > LISTING_MILLISECONDS_MAX {
            (notice(Tone::Unknown, text(words::old_listing(language, moment(listed, now)))))
        }
        @for problem in content.spans.iter().filter_map(|span| span.problem.as_ref()) {
            (notice(Tone::Failure, text(words::damaged(language, problem))))
        }
        @if content.spans.is_empty() {
            (empty(language.of(words::EMPTY)))
        } @else {
            (lane(language, member, &content.spans, now))
            (table(language, number, member, &content.spans))
            p.note {
                (language.of(words::SPANS_NOTE))
                @if content.spans_left_out > 0 { " " (words::left_out(language, content.spans_left_out)) }
            }
        }
    }
}

/// The moments on both sides of the gap before the span at `place`.
fn gap_before(spans: &[Span], place: usize) -> Option<(Moment, Moment)> {
    let before = spans[..place].iter().rfind(|before| before.ensemble_id == spans[place].ensemble_id)?;
    Some((before.end, spans[place].start))
}

fn lane(language: Language, member: &str, spans: &[Span], now: u64) -> Markup {
    let times = spans.iter().flat_map(|span| [span.start, span.end]).map(|moment| moment.unix_milliseconds);
    let times = times.filter(|time| *time > 0);
    let (Some(start), Some(end)) = (times.clone().min(), times.max()) else { return Markup::default() };

    let position = |moment: Moment| {
        let part = u128::from(moment.unix_milliseconds.saturating_sub(start)) * u128::from(WIDTH - NARROWEST);
        u64::try_from(part / u128::from((end - start).max(1))).unwrap_or(0)
    };
    let edges = |from: Moment, to: Moment| (position(from), position(to).max(position(from)) + NARROWEST);

    let gaps: Vec<_> = (0..spans.len()).filter_map(|place| gap_before(spans, place)).collect();
    let first = moment(start, now);
    let last = moment(end, now);
    html! {
        div.lanes {
            span { (text(member)) }
            svg.bar viewBox=(format!("0 0 {WIDTH} 12")) preserveAspectRatio="none" role="img"
                aria-label=(words::lane(language, &first, &last, gaps.len())) {
                @for span in spans {
                    @let (left, right) = edges(span.start, span.end);
                    rect class="fill series-0" x=(left) y="2" width=(right - left) height="8" {}
                }
                @for (from, to) in gaps {
                    @let (left, right) = edges(from, to);
                    path.hatched.failure d=(format!("M{left} 6H{right}")) {}
                }
            }
            div.axis.note aria-hidden="true" { span { (first) } span { (last) } }
        }
    }
}

/// The newest span first. Each end links to its command.
fn table(language: Language, number: usize, member: &str, spans: &[Span]) -> Table {
    let mut table = Table::new(&format!("spans-{number}"));
    for title in [words::CONTENT, words::FROM, words::UNTIL, words::REVISIONS] {
        table = table.column(language.of(title));
    }
    table = table.number_column(language.of(words::COPIES)).column(language.of(words::CLUSTER));

    let when = |moment: Moment| match moment.unix_milliseconds {
        0 => html! { "–" },
        known => time(known),
    };
    for (place, span) in spans.iter().enumerate().rev() {
        let end = |moment: Moment| html! { a href=(link(member, span, moment)) { (when(moment)) } };
        table.row([
            badge(Tone::Well, language.of(words::RESTORABLE)),
            end(span.start),
            end(span.end),
            html! { (words::revisions(language, span.start.revision, span.end.revision)) },
            html! { (count(span.snapshots)) },
            name(&span.ensemble_id),
        ]);
        if let Some((from, to)) = gap_before(spans, place) {
            table.row([badge(Tone::Failure, language.of(words::GAP)), when(from), when(to)]);
        }
    }
    table
}
