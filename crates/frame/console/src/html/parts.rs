//! Headings, badges, notices and other small parts of pages.

#![allow(clippy::needless_pass_by_value, reason = "callers write the markup of a part in place")]

use frontend::view::Severity;
use maud::{Markup, Render, html};

use super::block;
use crate::query::Link;
use crate::words::{Language, shell as words};

/// The state of a thing. Each has a shape beside its colour: a disc, a triangle, a square, a ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tone {
    Well,
    Warning,
    Failure,
    Unknown,
}

impl Tone {
    /// Its class in the style sheet.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Tone::Well => "well",
            Tone::Warning => "warning",
            Tone::Failure => "failure",
            Tone::Unknown => "unknown",
        }
    }
}

impl From<Severity> for Tone {
    fn from(severity: Severity) -> Tone {
        match severity {
            Severity::Critical => Tone::Failure,
            Severity::Warning => Tone::Warning,
        }
    }
}

/// A state in a few words.
pub(crate) fn badge(tone: Tone, word: &str) -> Markup {
    html! { span.badge data-tone=(tone.class()) { (word) } }
}

/// A message that stands out from the page.
pub(crate) fn notice(tone: Tone, content: Markup) -> Markup {
    html! { div.notice data-tone=(tone.class()) { div { (content) } } }
}

/// The heading of a page as its state in one sentence. A screen reader announces each change of the sentence.
pub(crate) fn verdict(tone: Tone, sentence: &str, detail: Markup) -> Markup {
    html! {
        div.verdict {
            h1 id="verdict" data-tone=(tone.class()) aria-live="polite" aria-atomic="true" { (sentence) }
            div id="verdict-detail" { (detail) }
        }
    }
}

/// The sentence that stands in place of an empty list.
pub(crate) fn empty(sentence: &str) -> Markup {
    html! { p.empty { (sentence) } }
}

/// The heading of a page, with links or buttons beside it.
pub(crate) fn heading(title: impl Render, tools: Markup) -> Markup {
    html! { div.heading { h1 { (title) } div.row { (tools) } } }
}

/// A part of a page with a heading of its own.
pub(crate) fn section(id: &str, title: &str, body: Markup) -> Markup {
    html! { section id=(id) { h2 { (title) } (body) } }
}

/// Links to the views of one thing. Each item has a link, a title, and whether it is the current view.
pub(crate) fn tabs(label: &str, items: impl IntoIterator<Item = (Link, String, bool)>) -> Markup {
    html! {
        nav.tabs aria-label=(label) {
            @for (link, title, is_current) in items {
                a href=(link) aria-current=[is_current.then_some("true")] { (title) }
            }
        }
    }
}

/// Labels with their values.
pub(crate) fn facts(items: impl IntoIterator<Item = (impl Render, Markup)>) -> Markup {
    html! { dl.facts { @for (label, content) in items { dt { (label) } dd { (content) } } } }
}

/// One large number. Several stand in a `div.figures`.
pub(crate) fn figure(label: &str, value: &str, note: Markup) -> Markup {
    html! { div.figure { div.label { (label) } strong { (value) } div.note { (note) } } }
}

/// Lines to paste, with a button that copies them. The caller quotes users' text for the shell.
pub(crate) fn command(language: Language, line: &str) -> Markup {
    html! { div.command { (block(line)) button type="button" data-copy="" { (language.of(words::COPY)) } } }
}
