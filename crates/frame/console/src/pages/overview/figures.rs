//! Large figures of the cluster: data, writes, connections and backup.

use std::time::Duration;

use admin::Report;
use admin::overview::Overview;
use maud::{Markup, html};

use super::{Input, NONE};
use crate::charts::{merged, revisions_per_second};
use crate::cluster::SAMPLE_MILLISECONDS;
use crate::html::{count, duration, figure, size, text};
use crate::query::Link;
use crate::words::{Language, overview as words, why};

pub(super) fn markup(input: &Input<'_>) -> Markup {
    let snapshot = input.snapshot;
    html! {
        @if let Some((overview, current)) = snapshot.overview.as_ref().zip(snapshot.current()) {
            div.figures { (data(input.language, current)) (writes(input)) (connections(input, overview)) (backup(input, current)) }
        }
    }
}

/// The bar ends at the hard quota, and has a mark at the soft one.
fn data(language: Language, report: &Report) -> Markup {
    let Report { state_bytes, quota_soft_bytes, quota_hard_bytes, .. } = *report;
    let place = |bytes: u64| (u128::from(bytes) * 100 / u128::from(quota_hard_bytes.max(1))).clamp(1, 100);
    let class = if state_bytes > quota_soft_bytes { "fill warning" } else { "fill" };
    let note = html! {
        svg.bar viewBox="0 0 100 12" preserveAspectRatio="none" aria-hidden="true" {
            rect class=(class) width=(place(state_bytes)) height="12" {}
            path.stroke d=(format!("M{} 0V12", place(quota_soft_bytes))) {}
        }
        (words::of_quotas(language, size(quota_soft_bytes), size(quota_hard_bytes)))
    };
    figure(language.of(words::DATA), &size(state_bytes), note)
}

fn writes(input: &Input<'_>) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let in_a_minute = usize::try_from(60_000 / SAMPLE_MILLISECONDS).expect("a minute has few samples");
    let minute = snapshot.samples.rchunks(in_a_minute).next().and_then(merged);
    let rate = minute.map_or_else(|| NONE.to_owned(), |minute| revisions_per_second(language, &minute));
    let note = match minute.and_then(|minute| minute.writes) {
        Some(latency) => {
            words::write_p99(language, duration(language, Duration::from_micros(latency.p99)), &snapshot.own)
        }
        None => language.of(words::LAST_MINUTE).to_owned(),
    };
    figure(language.of(words::WRITES), &rate, text(note))
}

fn connections(input: &Input<'_>, overview: &Overview) -> Markup {
    let known = || overview.protocols.iter().filter_map(|protocol| Some((&protocol.name, protocol.connections?)));
    let all = known().map(|(_, connections)| connections).reduce(u64::saturating_add);
    let used = known().filter(|(_, connections)| *connections > 0);
    let parts: Vec<String> =
        used.map(|(name, connections)| format!("{} {}", input.title(name), count(connections))).collect();
    let note = html! { (parts.join(input.language.of(why::COMMA))) };
    figure(input.language.of(words::CONNECTIONS), &all.map_or_else(|| NONE.to_owned(), count), note)
}

/// The backup that reaches furthest. That of a silent member still exists.
fn backup(input: &Input<'_>, current: &Report) -> Markup {
    let Input { language, snapshot, .. } = *input;
    let label = language.of(words::BACKUP);
    let page = Link::to("backups");

    let all =
        snapshot.members.iter().filter_map(|member| Some((&member.name, member.report.as_ref()?.backup.as_ref()?)));
    let Some((member, backup)) = all.max_by_key(|(_, backup)| (backup.failing.is_none(), backup.reached)) else {
        let is_known = snapshot.members.iter().all(|member| member.report.is_some());
        let state = if is_known { language.of(words::NO_BACKUP) } else { NONE };
        return figure(label, state, html! { a href=(page) { (language.of(words::SET_UP)) } });
    };

    let state = match backup.reached {
        _ if backup.failing.is_some() => language.of(words::BACKUP_FAILS).to_owned(),
        0 => language.of(words::BACKUP_WAITS).to_owned(),
        reached if reached >= current.applied => language.of(words::BACKUP_CURRENT).to_owned(),
        _ => duration(
            language,
            Duration::from_secs(snapshot.now.saturating_sub(backup.unix_milliseconds).div_ceil(1000)),
        ),
    };
    figure(
        label,
        &state,
        html! { a href=(page) { (text(words::backup_reaches(language, member, count(backup.reached)))) } },
    )
}
