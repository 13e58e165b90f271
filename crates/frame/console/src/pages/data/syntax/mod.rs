//! Syntax checks before a value is saved, and their warning. They follow the parsers of Java applications.
//!
//! Each check has a limit on its time, its memory and its stack, whatever the text holds.

#[cfg(test)]
mod tests;
mod xml;
mod yaml;

use std::fmt::Display;

use axum::Json;
use axum::response::IntoResponse as _;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use maud::{Markup, html};
use serde::de::IgnoredAny;
use toml::de::{DeTable, DeValue};

use super::diff::character_start;
use super::place::Place;
use crate::html::{self, Tone};
use crate::words::{Language, editor as words};
use crate::{Answer, Context};

/// A larger value gets a warning without a check.
const BYTES_MAX: usize = 3 << 20;
/// The nesting of JSON and XML. It is the default of Jackson.
const DEPTH_MAX: usize = 1000;
/// TOML's parser allows 80 nested tables with 80 parts in each key, and drops them by recursion.
const STACK_BYTES: usize = 32 << 20;
/// The bytes of the faulty line that a warning shows.
const EXCERPT_BYTES_MAX: usize = 200;
/// The check box by which the user accepts a warning.
pub(super) const ANYWAY_FIELD: &str = "anyway";

/// A syntax that the editor colours and checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Yaml,
    Json,
    Xml,
    Toml,
    Properties,
}

/// The first fault of a text.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    /// From 1.
    line: usize,
    fault: Fault,
}

#[derive(Debug, PartialEq, Eq)]
enum Fault {
    /// The sentence of a parser.
    Parser(String),
    Unchecked,
    NotUtf8,
    Character(char),
    TooDeep(usize),
    Expands(usize),
    Tab,
    WideSpace(char),
    DuplicateKey(String),
    UnknownAlias,
    UnknownTag(String),
    MergedScalar,
    UnicodeEscape,
    OneRoot,
    Unclosed,
    LateDeclaration,
    JoinedAttributes,
    Name(String),
    Unescaped(&'static str),
    UnknownEntity(String),
}

impl Syntax {
    pub(super) const ALL: [Syntax; 5] = [Syntax::Yaml, Syntax::Json, Syntax::Xml, Syntax::Toml, Syntax::Properties];

    /// Its name in a form, and its title.
    pub(super) fn texts(self) -> (&'static str, &'static str) {
        match self {
            Syntax::Yaml => ("yaml", "YAML"),
            Syntax::Json => ("json", "JSON"),
            Syntax::Xml => ("xml", "XML"),
            Syntax::Toml => ("toml", "TOML"),
            Syntax::Properties => ("properties", "Properties"),
        }
    }

    /// The syntax of a type, such as `yaml`.
    pub(super) fn named(name: &str) -> Option<Syntax> {
        let name = if name.eq_ignore_ascii_case("yml") { "yaml" } else { name };
        Syntax::ALL.into_iter().find(|syntax| syntax.texts().0.eq_ignore_ascii_case(name))
    }

    /// The syntax that the ending of an item's name suggests.
    pub(super) fn of_name(name: &[u8]) -> Option<Syntax> {
        Syntax::named(String::from_utf8_lossy(name).rsplit_once('.')?.1)
    }

    /// Checks on a thread of its own, and blocks until that ends.
    fn check(self, value: &[u8]) -> Result<(), Finding> {
        let unchecked = || Err(Finding { line: 1, fault: Fault::Unchecked });
        if value.len() > BYTES_MAX {
            return unchecked();
        }
        let value = settings::text::without_mark(value);
        let text = str::from_utf8(value).map_err(|error| Finding::at(value, error.valid_up_to(), Fault::NotUtf8))?;
        if matches!(self, Syntax::Yaml | Syntax::Properties) {
            check_indentation(text)?;
        }
        let check = match self {
            Syntax::Yaml => yaml::check,
            Syntax::Json => check_json,
            Syntax::Xml => xml::check,
            Syntax::Toml => check_toml,
            Syntax::Properties => check_properties,
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, || check(text));
            thread.ok().and_then(|thread| thread.join().ok()).unwrap_or_else(unchecked)
        })
    }
}

impl Finding {
    /// A fault at this byte.
    fn at(text: impl AsRef<[u8]>, offset: usize, fault: Fault) -> Finding {
        Finding { line: 1 + text.as_ref().iter().take(offset).filter(|byte| **byte == b'\n').count(), fault }
    }
}

impl Fault {
    fn of(error: impl Display) -> Fault {
        Fault::Parser(error.to_string())
    }

    fn sentence(&self, language: Language) -> String {
        let say = |text| language.of(text).to_owned();
        match self {
            Fault::Parser(sentence) => html::visible(sentence),
            Fault::Unchecked => say(words::UNCHECKED),
            Fault::NotUtf8 => say(words::NOT_UTF8),
            Fault::Character(character) => words::character(language, format!("U+{:04X}", u32::from(*character))),
            Fault::TooDeep(limit) => words::too_deep(language, limit),
            Fault::Expands(limit) => words::expands(language, html::count(*limit as u64)),
            Fault::Tab => say(words::TAB),
            Fault::WideSpace(space) => words::wide_space(language, format!("U+{:04X}", u32::from(*space))),
            Fault::DuplicateKey(key) => words::duplicate_key(language, html::visible(key)),
            Fault::UnknownAlias => say(words::UNKNOWN_ALIAS),
            Fault::UnknownTag(tag) => words::unknown_tag(language, html::visible(tag)),
            Fault::MergedScalar => say(words::MERGED_SCALAR),
            Fault::UnicodeEscape => say(words::UNICODE_ESCAPE),
            Fault::OneRoot => say(words::ONE_ROOT),
            Fault::Unclosed => say(words::UNCLOSED),
            Fault::LateDeclaration => say(words::LATE_DECLARATION),
            Fault::JoinedAttributes => say(words::JOINED_ATTRIBUTES),
            Fault::Name(name) => words::invalid_name(language, html::visible(name)),
            Fault::Unescaped(text) => words::unescaped(language, text),
            Fault::UnknownEntity(name) => words::unknown_entity(language, html::visible(name)),
        }
    }
}

/// The warning about a faulty value, with the check box that accepts it. It belongs into the form that saves the value.
pub(super) async fn warning(place: &Place, syntax: Option<Syntax>, value: &[u8]) -> BrowseResult<Option<Markup>> {
    let Some(syntax) = syntax else { return Ok(None) };
    let turn = place.turn().await?;
    let language = place.language();
    let value = value.to_vec();
    let checked = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        syntax.check(&value).err().map(|finding| notice(language, syntax, &value, &finding))
    });
    checked.await.map_err(|error| BrowseError::new(BrowseErrorKind::Unavailable, error))
}

/// The line and the sentence of a text's first fault, or `null`, as JSON. The editor asks while the user types.
pub(super) async fn first_fault(context: Context) -> Answer {
    let place = Place::of(context)?;
    place.changing_caller()?;
    let language = place.language();
    let syntax = place.context().form.text("syntax").and_then(Syntax::named);
    let value = place.context().form.required("value")?.to_vec();
    let turn = place.turn().await.map_err(|error| place.refusal(&error))?;
    let checked = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let syntax = syntax?;
        let Finding { line, fault } = syntax.check(&value).err().filter(|found| found.fault != Fault::Unchecked)?;
        let sentence = format!("{} {}", words::invalid(language, syntax.texts().1, line), fault.sentence(language));
        Some(serde_json::json!({ "line": line, "sentence": sentence }))
    });
    Ok(Json(checked.await.map_err(admin::Unavailable::from)?).into_response())
}

fn notice(language: Language, syntax: Syntax, value: &[u8], Finding { line, fault }: &Finding) -> Markup {
    let excerpt = value.split(|byte| *byte == b'\n').nth(line.saturating_sub(1)).unwrap_or_default().trim_ascii_end();
    let excerpt = &excerpt[..character_start(excerpt, excerpt.len().min(EXCERPT_BYTES_MAX))];
    let is_checked = *fault != Fault::Unchecked;
    let content = html! {
        p id="syntax-error" role="alert" data-line=[is_checked.then_some(line)] {
            @if is_checked { strong { (words::invalid(language, syntax.texts().1, line)) } " " }
            bdi { (fault.sentence(language)) }
        }
        @if is_checked && !excerpt.is_empty() { (html::block(excerpt)) }
        label { input id=(ANYWAY_FIELD) name=(ANYWAY_FIELD) type="checkbox" required; " " (language.of(words::ANYWAY)) }
    };
    html::notice(Tone::Warning, content)
}

fn refuse_characters(text: &str, is_allowed: impl Fn(char) -> bool) -> Result<(), Finding> {
    let found = text.char_indices().find(|(_, character)| !is_allowed(*character));
    found.map_or(Ok(()), |(at, character)| Err(Finding::at(text, at, Fault::Character(character))))
}

/// Input methods and web pages bring spaces such as U+3000 and U+00A0. A parser accepts them as the start of a key.
fn check_indentation(text: &str) -> Result<(), Finding> {
    // The indentation of the line that opens a block of text. A Chinese paragraph in it may begin with such spaces.
    let mut block = None;
    for (line, content) in (1..).zip(text.lines()) {
        let first = content.trim_ascii_start().chars().next();
        let indentation = content.len() - content.trim_ascii_start().len();
        if block.is_some_and(|parent| indentation > parent || first.is_none()) {
            continue;
        }
        block = content.trim_ascii_end().trim_end_matches(['-', '+']).ends_with(['|', '>']).then_some(indentation);
        if let Some(space @ ('\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}')) = first {
            return Err(Finding { line, fault: Fault::WideSpace(space) });
        }
    }
    Ok(())
}

fn check_json(text: &str) -> Result<(), Finding> {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'"' if !is_escaped => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
        is_escaped = !is_escaped && byte == b'\\';
        if depth > DEPTH_MAX {
            return Err(Finding::at(text, at, Fault::TooDeep(DEPTH_MAX)));
        }
    }
    serde_json::from_str::<IgnoredAny>(text.trim_ascii_end()).map(drop).map_err(|error| {
        let sentence = error.to_string();
        Finding { line: error.line(), fault: Fault::of(sentence.split(" at line ").next().unwrap_or_default()) }
    })
}

fn check_toml(text: &str) -> Result<(), Finding> {
    let table = DeTable::parse(text)
        .map_err(|error| Finding::at(text, error.span().map_or(0, |span| span.start), Fault::of(error.message())))?;
    // The parser leaves the range of integers to its user.
    let mut values: Vec<_> = table.get_ref().values().collect();
    while let Some(value) = values.pop() {
        match value.get_ref() {
            DeValue::Table(table) => values.extend(table.values()),
            DeValue::Array(array) => values.extend(array.iter()),
            DeValue::Integer(integer) => {
                i64::from_str_radix(integer.as_str(), integer.radix())
                    .map_err(|error| Finding::at(text, value.span().start, Fault::of(error)))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// `Properties.load` refuses only a `\u` without four hexadecimal digits. A backslash at the end of a line joins the next one.
fn check_properties(text: &str) -> Result<(), Finding> {
    let mut is_joined = false;
    // The line of an unfinished escape, and the digits that it lacks.
    let mut escape = None;
    for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r']).chain([""])) {
        let line = line.trim_start_matches([' ', '\t', '\x0c']);
        if !is_joined && line.starts_with(['#', '!']) {
            continue;
        }

        is_joined = !(line.len() - line.trim_end_matches('\\').len()).is_multiple_of(2);
        let mut bytes = line.bytes().take(line.len() - usize::from(is_joined));
        while let Some(byte) = bytes.next() {
            escape = match escape {
                Some((line, _)) if !byte.is_ascii_hexdigit() => {
                    return Err(Finding { line, fault: Fault::UnicodeEscape });
                }
                Some((line, digits)) => (digits > 1).then_some((line, digits - 1)),
                None => (byte == b'\\' && bytes.next() == Some(b'u')).then_some((number, 4)),
            };
        }

        if !is_joined && let Some((line, _)) = escape {
            return Err(Finding { line, fault: Fault::UnicodeEscape });
        }
    }
    Ok(())
}
