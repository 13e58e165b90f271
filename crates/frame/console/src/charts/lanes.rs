//! Lanes of a span of time: one for each member with its time as leader, and one for the time without a leader.

use std::collections::BTreeSet;

use maud::{Markup, html};
use node::{DiaryEntry, DiaryKind};

use super::{axis, moment};
use crate::cluster::{Leadership, Snapshot};
use crate::html::{text, visible};
use crate::words::{Language, why as words};

/// The width of a lane in its own units.
const WIDTH: u64 = 1000;
/// A shorter time is drawn this wide: an election takes milliseconds.
const NARROWEST: u64 = 3;
/// The newest bars, and the newest marks, that one lane shows.
const SHAPES_MAX: usize = 60;
/// The shortest span, in milliseconds.
const SPAN_MIN: u64 = 60_000;
/// The right edge moves in steps of this many milliseconds, so a live page is not sent again each second.
const STEP: u64 = 5_000;

/// The class that gives a member its colour.
pub(crate) fn member_class(place: usize) -> String {
    format!("series-{}", place % 5)
}

/// The lanes of the time before a snapshot.
pub(crate) struct Lanes<'a> {
    snapshot: &'a Snapshot,
    language: Language,
    start: u64,
    end: u64,
}

/// The time of a leader, as far as it is known.
#[derive(Clone, Copy)]
pub(super) struct Bar<'a> {
    pub(super) leadership: &'a Leadership,
    pub(super) end: u64,
    /// False if no diary has the end. Then `end` is the latest possible one.
    pub(super) is_certain: bool,
}

impl<'a> Lanes<'a> {
    /// The last `milliseconds`, or the time that the diaries cover if that is shorter.
    pub(crate) fn new(language: Language, snapshot: &'a Snapshot, milliseconds: u64) -> Lanes<'a> {
        let end = snapshot.now.next_multiple_of(STEP);
        let first = snapshot.timeline.entries.first().map_or(end, |entry| entry.unix_milliseconds);
        let span = end.saturating_sub(first).min(milliseconds).max(SPAN_MIN);
        Lanes { snapshot, language, start: end.saturating_sub(span), end }
    }

    /// The bars of all terms, also of those before the span.
    pub(super) fn bars(&self) -> Vec<Bar<'a>> {
        let all: &'a [Leadership] = &self.snapshot.timeline.leaderships;
        let present = self.snapshot.overview.as_ref().filter(|overview| overview.leader.is_some());
        let bar = |(number, leadership): (usize, &'a Leadership)| {
            if present.is_some_and(|present| present.term == leadership.term) {
                return Bar { leadership, end: self.end, is_certain: true };
            }
            let latest = all.get(number + 1).map_or(self.end, |next| next.start);
            Bar { leadership, end: leadership.end.unwrap_or(latest), is_certain: leadership.end.is_some() }
        };
        all.iter().enumerate().map(bar).collect()
    }

    /// The spans between the bars, and after the last one.
    pub(super) fn gaps(&self, bars: &[Bar<'_>]) -> Vec<(u64, u64)> {
        let has_leader = self.snapshot.overview.as_ref().is_none_or(|overview| overview.leader.is_some());
        let starts = bars.iter().skip(1).map(|next| next.leadership.start).chain((!has_leader).then_some(self.end));
        let gaps = bars.iter().zip(starts).map(|(bar, next)| (bar.end, next));
        gaps.filter(|(start, end)| start < end && *end > self.start).collect()
    }

    /// With `has_marks`, each lane also shows its member's votes, pauses and problems of the disk.
    pub(crate) fn markup(&self, has_marks: bool) -> Markup {
        let language = self.language;
        let bars = self.bars();
        let gaps = self.gaps(&bars);
        html! {
            div.lanes {
                @for (place, member) in self.snapshot.members.iter().enumerate() {
                    span class=(member_class(place)) { (text(&member.name)) }
                    (self.member(place, &member.name, &bars, has_marks))
                }
                @if !gaps.is_empty() {
                    span.quiet { (language.of(words::NO_LEADER_LANE)) }
                    (lane(&words::gaps(language, gaps.len()), &html! {
                        @for (start, end) in gaps.iter().rev().take(SHAPES_MAX) {
                            @let (left, right) = self.edges(*start, *end);
                            path.hatched.failure d=(format!("M{left} 6H{right}")) {
                                title { (words::gap(language, self.moment(*start), self.moment(*end))) }
                            }
                        }
                    }))
                }
                (axis(self.start, self.end))
            }
        }
    }

    fn member(&self, place: usize, name: &str, bars: &[Bar<'_>], has_marks: bool) -> Markup {
        let language = self.language;
        let own: Vec<_> = bars.iter().filter(|bar| bar.leadership.leader == name && bar.end > self.start).collect();
        let shapes = html! {
            g class=(member_class(place)) {
                @for bar in own.iter().rev().take(SHAPES_MAX) {
                    @let (left, right) = self.edges(bar.leadership.start, bar.end);
                    @let (term, since) = (bar.leadership.term, self.moment(bar.leadership.start));
                    rect class=(if bar.is_certain { "fill" } else { "area" }) x=(left) y="2" width=(right - left) height="8" {
                        title {
                            @if bar.is_certain { (words::bar(language, term, &since)) }
                            @else { (words::uncertain_bar(language, term, &since)) }
                        }
                    }
                }
            }
            @if has_marks { (self.marks(name)) }
        };
        lane(&words::terms_led(language, visible(name), own.len()), &shapes)
    }

    /// One mark for each place and class.
    fn marks(&self, name: &str) -> Markup {
        let is_shown = |entry: &&DiaryEntry| entry.unix_milliseconds >= self.start && entry.member == name;
        let mut seen = BTreeSet::new();
        let marks = self.snapshot.timeline.entries.iter().rev().filter(is_shown).filter_map(|entry| {
            let class = mark_class(entry.kind)?;
            let left = self.edges(entry.unix_milliseconds, 0).0 + 1;
            seen.insert((class, left)).then_some((class, left, entry))
        });
        html! {
            @for (class, left, entry) in marks.take(SHAPES_MAX) {
                path class=(class) d=(format!("M{left} 0V12")) {
                    title { (self.moment(entry.unix_milliseconds)) " " (self.language.of(words::kind(entry.kind))) }
                }
            }
        }
    }

    /// The edges of a shape. It lies inside the lane, and is wide enough to be seen.
    pub(super) fn edges(&self, start: u64, end: u64) -> (u64, u64) {
        let place = |at: u64| (at.clamp(self.start, self.end) - self.start) * WIDTH / (self.end - self.start).max(1);
        let left = place(start).min(WIDTH - NARROWEST);
        (left, place(end).max(left + NARROWEST))
    }

    fn moment(&self, unix_milliseconds: u64) -> String {
        moment(unix_milliseconds, self.end)
    }
}

fn mark_class(kind: DiaryKind) -> Option<&'static str> {
    match kind {
        DiaryKind::Vote => Some("stroke"),
        DiaryKind::Paused => Some("stroke warning"),
        DiaryKind::Disk | DiaryKind::Space | DiaryKind::Damage => Some("stroke failure"),
        _ => None,
    }
}

fn lane(label: &str, shapes: &Markup) -> Markup {
    html! { svg.bar viewBox=(format!("0 0 {WIDTH} 12")) preserveAspectRatio="none" role="img" aria-label=(label) { (shapes) } }
}
