//! Values and their differences as HTML, each of a bounded size.

use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use maud::{Markup, html};

use super::diff::{Diff, Line, character_start};
use super::editor::coloured;
use super::encoding::{Format, as_text};
use super::notation::{hex_dump, indented_json};
use super::place::Place;
use crate::html::{self, Tone};
use crate::query::Link;
use crate::words::{Language, Text, data as words};

/// The bytes of a value that a page shows. The rest is in the download.
const SHOWN_BYTES_MAX: usize = 64 << 10;
/// The same for a hex dump, which has five characters for each byte.
const DUMPED_BYTES_MAX: usize = 16 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Notation {
    Text,
    Json,
    Hex,
}

impl Notation {
    const ALL: [Notation; 3] = [Notation::Text, Notation::Json, Notation::Hex];

    /// Its name in a query, and its title.
    fn texts(self) -> (&'static str, Text) {
        match self {
            Notation::Text => ("text", words::AS_TEXT),
            Notation::Json => ("json", words::AS_JSON),
            Notation::Hex => ("hex", words::AS_HEX),
        }
    }
}

/// A value in the notation that the query asks for, with links to the others. `here` is the page that shows it.
pub(super) fn show(place: &Place, value: &[u8], value_type: Option<&str>, here: &Link, download: &Link) -> Markup {
    let language = place.language();
    if value.is_empty() {
        return html! { div id="value" { (html::empty(place.say(words::EMPTY_VALUE))) } };
    }

    let json = if value.len() <= SHOWN_BYTES_MAX { indented_json(value) } else { None };
    let offered = Notation::ALL.into_iter().filter(|notation| *notation != Notation::Json || json.is_some());
    let asked = offered.clone().find(|notation| place.context().query.text("as") == Some(notation.texts().0));
    let notation = asked.unwrap_or_else(|| match as_text(start(value)) {
        // JSON with several lines keeps the layout of its author.
        Some(text) if json.is_some() && !text.trim().contains('\n') => Notation::Json,
        Some(_) => Notation::Text,
        None => Notation::Hex,
    });

    let tabs = offered.map(|other| {
        let (name, title) = other.texts();
        (here.clone().with("as", name), place.say(title).to_owned(), other == notation)
    });
    html! {
        div.row.sources {
            (html::tabs(place.say(words::NOTATION), tabs))
            @if let Some(value_type) = value_type { span.note id="value-type" { (html::name(value_type)) } }
            span.note { (html::size(value.len() as u64)) }
            a id="download" href=(download) download { (place.say(words::DOWNLOAD)) }
        }
        // A hex dump scrolls on a narrow screen, so the keyboard must reach it.
        div id="value" data-as=(notation.texts().0) tabindex=[(notation == Notation::Hex).then_some(0)] {
            @match (notation, &json) {
                (Notation::Json, Some(json)) => { (coloured(value_type, html::block(json))) }
                (Notation::Hex, _) => {
                    (html::block(hex_dump(&value[..value.len().min(DUMPED_BYTES_MAX)])))
                    (cut_note(language, value, DUMPED_BYTES_MAX))
                }
                _ => { (coloured(value_type, text(language, value))) }
            }
        }
    }
}

/// The start of a value as text.
pub(super) fn text(language: Language, value: &[u8]) -> Markup {
    let shown = start(value);
    html! {
        @if Format::of(shown) == Format::CrLf {
            (html::block(String::from_utf8_lossy(shown).replace('\r', "")))
            p.note { (language.of(words::HAS_CRLF)) }
        } @else {
            (html::block(shown))
        }
        (cut_note(language, value, SHOWN_BYTES_MAX))
    }
}

fn start(value: &[u8]) -> &[u8] {
    &value[..character_start(value, value.len().min(SHOWN_BYTES_MAX))]
}

fn cut_note(language: Language, value: &[u8], most: usize) -> Markup {
    let sentence = words::value_cut(language, html::size(most as u64), html::size(value.len() as u64));
    html! { @if value.len() > most { p.note id="cut" { (sentence) } } }
}

/// The changed lines from one value to another. They are compared on a blocking thread.
pub(super) async fn differences(place: &Place, old: &[u8], new: &[u8]) -> BrowseResult<Markup> {
    let turn = place.turn().await?;
    let language = place.language();
    let old = old.to_vec();
    let new = new.to_vec();
    let compared = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        // If all lines of both values end with CR LF, the CR is no news.
        let hides_returns = Format::of(&old) == Format::CrLf && Format::of(&new) == Format::CrLf;
        let plain = |mut value: Vec<u8>| {
            value.retain(|byte| !hides_returns || *byte != b'\r');
            value
        };
        let old = plain(old);
        let new = plain(new);
        let [old, new] = as_indented_json(&old, &new).unwrap_or([old, new]);
        let marks_line_ends = !old.is_empty() && !new.is_empty() && old.ends_with(b"\n") != new.ends_with(b"\n");
        diff_table(language, &Diff::of(&old, &new), marks_line_ends)
    });
    compared.await.map_err(|error| BrowseError::new(BrowseErrorKind::Unavailable, error))
}

/// Two values of JSON as the page of an item shows them. `None` for other values, and if that would hide all differences.
fn as_indented_json(old: &[u8], new: &[u8]) -> Option<[Vec<u8>; 2]> {
    let shown = |value: &[u8]| {
        if value.is_empty() || value.trim_ascii().contains(&b'\n') {
            Some(value.to_vec())
        } else {
            indented_json(value)
        }
    };
    let both = [shown(old)?, shown(new)?];
    (both[0] != both[1]).then_some(both)
}

fn diff_table(language: Language, diff: &Diff, marks_line_ends: bool) -> Markup {
    if diff.hunks.is_empty() && !diff.is_cut {
        return html! { div id="diff" { (html::empty(language.of(words::NO_DIFFERENCE))) } };
    }
    html! {
        @if diff.is_cut { (html::notice(Tone::Warning, html! { p id="diff-cut" { (language.of(words::DIFF_CUT)) } })) }
        table.diff id="diff" aria-label=(language.of(words::DIFFERENCES)) {
            @for (number, hunk) in diff.hunks.iter().enumerate() {
                @if number > 0 { tr.gap { td colspan="4" { "⋯" } } }
                @for line in hunk { (diff_row(language, line, marks_line_ends)) }
            }
        }
    }
}

fn diff_row(language: Language, line: &Line, marks_line_ends: bool) -> Markup {
    let (class, sign) = match (line.old, line.new) {
        (Some(_), None) => (Some("removed"), "−"),
        (None, Some(_)) => (Some("added"), "+"),
        _ => (None, ""),
    };
    let [before, changed, after] = &line.parts;
    html! {
        tr class=[class] {
            @for number in [line.old, line.new] { td.line { @if let Some(number) = number { (number) } } }
            td.line { (sign) }
            td {
                (html::text(before))
                @if !changed.is_empty() { mark { (html::text(changed)) } }
                (html::text(after))
                @if marks_line_ends && line.lacks_line_end { " " span.note { (language.of(words::NO_LINE_END)) } }
            }
        }
    }
}
