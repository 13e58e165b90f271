//! Filter of the timeline: its query, its links and its form.

use std::ops::RangeInclusive;
use std::time::Duration;

use admin::time_format::date_and_time;
use maud::{Markup, html};

use super::selection::{Position, Search};
use crate::Refusal;
use crate::html::{self, field};
use crate::query::{Link, Query};
use crate::words::{Language, shell, timeline as words, why};
use crate::zone::Zone;

/// The names of the sources that are no protocols.
pub(super) const MEMBERS: &str = "members";
pub(super) const AUDIT: &str = "audit";

/// The offered spans, in hours.
const SPANS: [u64; 4] = [1, 12, 24, 168];

/// The choice of events in a query.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    /// [`MEMBERS`], [`AUDIT`], or the name of a protocol or service.
    pub(super) source: Option<String>,
    /// The search as the user typed it.
    pub(super) text: String,
    pub(super) search: Search,
    pub(super) before: Option<Position>,
    routine: bool,
    hours: Option<u64>,
    /// In milliseconds since 1970.
    from: Option<u64>,
    to: Option<u64>,
}

impl Filter {
    pub(super) fn of(language: Language, query: &Query) -> Result<Filter, Refusal> {
        let given = |name| query.text(name).filter(|text| !text.is_empty());
        // The form names its zone, so a shared link means the same span to everybody.
        let zone = given("in").and_then(Zone::parse).unwrap_or_else(Zone::current);
        let invalid = |text| Refusal::invalid(words::invalid_time(language, html::visible(text)));
        let time = |name| given(name).map(|text| zone.read(text).ok_or_else(|| invalid(text))).transpose();
        let from = time("from")?;
        let to = time("to")?;
        let text = String::from_utf8_lossy(query.bytes("find").unwrap_or_default());
        let text = text[..text.floor_char_boundary(frontend::explain::why::MAX_SUBJECT_BYTES)].trim().to_owned();
        Ok(Filter {
            source: given("source").map(str::to_owned),
            search: Search::new(&text),
            text,
            before: given("before").and_then(Position::parse),
            routine: given("routine").is_some(),
            hours: query.number("hours").filter(|hours| SPANS.contains(hours) && from.or(to).is_none()),
            from,
            to,
        })
    }

    /// Whether the events of this source are shown.
    pub(super) fn has(&self, source: &str) -> bool {
        self.source.as_deref().is_none_or(|chosen| chosen == source)
    }

    /// The deletion of an item is often routine, so a search includes those decisions.
    pub(super) fn has_routine(&self) -> bool {
        self.routine || !self.text.is_empty()
    }

    /// It includes the whole last second, as the list shows it.
    pub(super) fn span(&self, now: u64) -> RangeInclusive<u64> {
        let start = self.from.or(self.hours.map(|hours| now.saturating_sub(hours * 3_600_000)));
        start.unwrap_or(0)..=self.to.map_or(u64::MAX, |to| to - to % 1000 + 999)
    }

    /// The link to the newest events of this filter.
    pub(super) fn link(&self) -> Link {
        Link::to("timeline")
            .with_some("source", self.source.as_deref())
            .with_some("find", Some(&self.text).filter(|text| !text.is_empty()))
            .with_some("routine", self.routine.then_some("1"))
            .with_some("hours", self.hours.map(|hours| hours.to_string()))
            .with_some("from", self.from.map(date_and_time))
            .with_some("to", self.to.map(date_and_time))
    }

    /// Each source has its name and its title.
    pub(super) fn form(&self, language: Language, sources: &[(&str, &str)]) -> Markup {
        let any_time = self.link().without("hours").without("from").without("to");
        let spans = SPANS.map(|hours| {
            let title = html::duration(language, Duration::from_secs(hours * 3600));
            (any_time.clone().with("hours", hours.to_string()), title, self.hours == Some(hours))
        });
        let all = (any_time, language.of(words::ANY_TIME).to_owned(), self.hours.or(self.from).or(self.to).is_none());

        let source = html! {
            select id="source" name="source" {
                option value="" { (language.of(words::ALL)) }
                @for (name, title) in sources { option value=(name) selected[self.source.as_deref() == Some(*name)] { (title) } }
            }
        };
        let time = |name: &str, label: &str, time: Option<u64>| {
            let value = time.map(|time| format!("{}T{}", html::date(time), html::clock(time)));
            field(label, html! { input id=(name) name=(name) type="datetime-local" step="1" value=[value]; })
        };
        let find = html! { input id="find" name="find" type="search" value=(html::visible(&self.text)); };
        let controls = html! {
            (field(language.of(words::SEARCH), find))
            (field(language.of(words::SOURCE), source))
            (time("from", &words::from(language, Zone::current()), self.from))
            (time("to", language.of(words::TO), self.to))
            (html::button(language.of(shell::SEARCH)))
            label { input id="routine" type="checkbox" name="routine" value="1" checked[self.routine]; " " (language.of(words::ROUTINE)) }
        };

        let target = Link::to("timeline").with_some("hours", self.hours.map(|hours| hours.to_string()));
        html! {
            div id="choice" { (html::search_form(&target.with("in", Zone::current().code()), controls)) }
            (html::tabs(language.of(why::SPAN), spans.into_iter().chain([all])))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::example::NOON;

    fn filter(query: &str) -> Result<Filter, Refusal> {
        Filter::of(Language::English, &Query::parse(query.as_bytes()))
    }

    #[test]
    fn a_span_is_read_in_the_zone_of_its_form_and_its_link_keeps_it() {
        let typed = filter("in=480&from=2026-03-01T20:00&to=2026-03-01T20:00:05&hours=1").unwrap();
        let linked = Filter::of(Language::English, typed.link().query()).unwrap();
        assert_eq!([typed.span(0), linked.span(0)], [NOON..=NOON + 5999, NOON..=NOON + 5999]);
        assert_eq!(filter("hours=1&from=").unwrap().span(NOON), NOON - 3_600_000..=u64::MAX);
        assert!(filter("to=tonight").is_err());
        assert_eq!(filter("hours=18446744073709551615&before=x").unwrap().span(NOON), 0..=u64::MAX);
    }
}
