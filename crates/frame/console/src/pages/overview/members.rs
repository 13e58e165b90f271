//! Table of the members. A silent member keeps its last figures, in grey and with their age.

use std::time::Duration;

use admin::{HostReport, Report};
use maud::{Markup, html};

use super::to_do::CERTIFICATE_WARNING;
use super::{Input, NONE};
use crate::charts::{member_class, moment};
use crate::cluster::MemberState;
use crate::html::{Table, Tone, ago, badge, cores, count, duration, percent, size, text};
use crate::words::{Language, overview as words};

pub(super) fn markup(input: &Input<'_>) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let mut table = Table::new("members").column(language.of(words::MEMBER)).column(language.of(words::ROLE));
    for title in [
        words::BEHIND,
        words::ROUND_TRIP,
        words::SYNC,
        words::CPU,
        words::RESIDENT,
        words::DISK_FREE,
        words::CERTIFICATE,
    ] {
        table = table.number_column(language.of(title));
    }
    table = table.column(language.of(words::VERSION)).column(language.of(words::UP_SINCE));

    for (place, member) in snapshot.members.iter().enumerate() {
        let cells = cells(input, place, member);
        if member.current(snapshot.now).is_some() {
            table.row(cells);
        } else {
            table.quiet_row(cells);
        }
    }

    html! {
        (table)
        @for note in snapshot.members.iter().filter_map(|member| note(language, member)) { p.note { (text(note)) } }
    }
}

fn cells(input: &Input<'_>, place: usize, member: &MemberState) -> [Markup; 11] {
    let Input { language, snapshot, .. } = *input;
    let report = member.report.as_ref();
    let name = &member.name;
    let host = report.and_then(|report| report.host.as_ref());
    // The most current member is the leader, if that answers.
    let round_trip = snapshot.current().and_then(|current| current.host.as_ref()?.round_trip_microseconds.get(name));
    let span =
        |microseconds: Option<u64>| microseconds.map(|span| text(duration(language, Duration::from_micros(span))));
    let started = if member.silence.is_some() { None } else { host.map(|host| host.started_unix_milliseconds) };
    let zone = host.and_then(|host| host.zones.get(name));

    let cells = [
        Some(html! {
            span class=(member_class(place)) { (text(name)) }
            @if let Some(zone) = zone { " " span.quiet { (text(zone)) } }
        }),
        Some(role(language, member, snapshot.now)),
        snapshot.entries_behind(name).map(|entries| html! { (count(entries)) }),
        span(round_trip.copied()),
        span(host.and_then(|host| host.log_sync_p99_microseconds)),
        host.and_then(|host| host.cpu_millicores).map(|millicores| html! { (cores(millicores)) }),
        report.and_then(|report| report.memory?.resident_bytes).map(|bytes| html! { (size(bytes)) }),
        report.and_then(|report| disk(language, report)),
        host.and_then(|host| certificate(language, host, snapshot.now)),
        report.map(|report| text(&report.version)),
        started.map(|started| html! { time { (moment(started, snapshot.now)) } }),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| html! { span.quiet { (NONE) } }))
}

fn role(language: Language, member: &MemberState, now: u64) -> Markup {
    let Some(report) = member.current(now) else {
        let state = match &member.silence {
            _ if member.is_starting => words::STARTING,
            Some(_) => words::SILENT,
            None => words::ASKING,
        };
        let age = Duration::from_millis(now.saturating_sub(member.answered));
        return html! {
            (badge(Tone::Unknown, language.of(state)))
            @if member.report.is_some() { " " span.note { (language.of(words::LAST_FIGURES)) (ago(language, age)) } }
        };
    };
    match report.role.as_str() {
        "leader" => html! { strong { (language.of(words::LEADER)) } },
        "follower" => html! { (language.of(words::FOLLOWER)) },
        "learner" => html! { (language.of(words::LEARNER)) },
        "candidate" | "pre-candidate" => badge(Tone::Warning, language.of(words::CANDIDATE)),
        other => text(other),
    }
}

fn disk(language: Language, report: &Report) -> Option<Markup> {
    if report.shortage.is_some() {
        return Some(badge(Tone::Failure, language.of(words::FULL)));
    }
    let host = report.host.as_ref()?;
    let (free, all) = host.disk_free_bytes.zip(host.disk_bytes)?;
    Some(html! { (size(free)) " " span.quiet { (percent(free, all)) } })
}

/// The time until the first of its certificates ends.
fn certificate(language: Language, host: &HostReport, now: u64) -> Option<Markup> {
    let end = host.certificate_ends_unix_milliseconds.values().min()?;
    let Some(left) = end.checked_sub(now) else { return Some(badge(Tone::Failure, language.of(words::ENDED))) };
    let shown = duration(language, Duration::from_millis(left));
    Some(if left <= CERTIFICATE_WARNING {
        badge(Tone::Warning, &shown)
    } else {
        html! { (shown) }
    })
}

/// The reason why a member's figures are missing, or why it is behind.
fn note(language: Language, member: &MemberState) -> Option<String> {
    if let Some(error) = &member.silence {
        return (!member.is_starting).then(|| words::cases(language, &member.name, error));
    }
    let report = member.report.as_ref()?;
    let transfer = report.transfers.iter().find(|transfer| !transfer.sending)?;
    Some(words::receiving(language, &member.name, size(transfer.bytes), size(transfer.total)))
}
