//! Check of YAML by the rules of SnakeYAML in Spring Boot. It reads events, so it builds no tree and expands no alias.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::str::Chars;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Span, Tag};

use super::{Fault, Finding, refuse_characters};

/// The default of SnakeYAML.
const DEPTH_MAX: usize = 50;
/// The nodes that the aliases of a text may stand for.
const ALIASED_NODES_MAX: usize = 1_000_000;
/// The bytes that all attempts of one check may read again.
const REPEATED_BYTES_MAX: usize = 4 << 20;
/// More than the indentation of any usual block.
const PADDING: usize = 128;
const STANDARD_TAGS: [&str; 13] =
    ["binary", "bool", "float", "int", "map", "merge", "null", "omap", "pairs", "seq", "set", "str", "timestamp"];

pub(super) fn check(text: &str) -> Result<(), Finding> {
    refuse_characters(text, |character| {
        matches!(character, '\t' | '\n' | '\r' | '\u{85}')
            || !(character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}'))
    })?;
    // Java takes the halves of a surrogate pair as escapes.
    let mut text = text.replace("\r\n", "\n").replace('\r', "\n").replace("\\ud", "\\u1").replace("\\uD", "\\u1");
    let mut repeated = 0;
    while let Some(error) = Walk::new(&text).run(&text)? {
        let line = error.marker().line();
        if !relax(&mut text, &error) {
            return Err(Finding {
                line: line.min(text.lines().count()),
                fault: Fault::Parser(error.info().to_owned()),
            });
        }
        repeated += text.len();
        if repeated > REPEATED_BYTES_MAX {
            return Err(Finding { line, fault: Fault::Unchecked });
        }
    }
    Ok(())
}

/// Repairs a fault that only YAML 1.2 refuses, and SnakeYAML accepts. The lines keep their numbers. Returns `false` for another error.
fn relax(text: &mut String, error: &ScanError) -> bool {
    let start: usize = text.split_inclusive('\n').take(error.marker().line().saturating_sub(1)).map(str::len).sum();
    let column = text[start..].char_indices().nth(error.marker().col()).map_or(text.len(), |(at, _)| start + at);
    let padding = " ".repeat(PADDING);
    if error.info().starts_with("comments must be separated") && text[column..].starts_with('#') {
        text.insert(column, ' ');
    } else if error.info().starts_with("plain scalar cannot start with '-'") && text[column..].starts_with('-') {
        text.insert(column, '_');
    } else if error.info().contains("indentation") && text[column..].starts_with(['"', '\'']) && column > start {
        // The error names the start of a quoted text, whose further lines need the blanks.
        let mut lines = text[column..].match_indices('\n').map(|(at, _)| column + at + 1);
        let Some(line) = lines.find(|line| !text[*line..].starts_with(&padding)) else { return false };
        let is_first = text[start..column].trim().is_empty() && !text[start..].starts_with(&padding);
        text.insert_str(if is_first { start } else { line }, &padding);
    } else if error.info().starts_with("invalid indentation") && !text[start..].starts_with(&padding) {
        text.insert_str(start, &padding);
    } else {
        return false;
    }
    true
}

/// A sequence or a mapping that has not ended yet.
struct Open {
    anchor: usize,
    /// The nodes of the text before it.
    nodes_before: usize,
    /// The keys of a mapping, each with whether it is a string.
    keys: Option<BTreeSet<(String, bool)>>,
    children: usize,
    /// The last key is `<<`.
    is_merging: bool,
}

/// The value that an anchor names.
#[derive(Clone, Copy)]
struct Anchored {
    nodes: usize,
    is_scalar: bool,
}

struct Walk<'a> {
    open: Vec<Open>,
    /// The finished anchors of the document.
    anchors: BTreeMap<usize, Anchored>,
    /// The nodes so far, with those that aliases stand for.
    nodes: usize,
    aliased_nodes: usize,
    /// The text after the last scalar, and its line and column.
    rest: Peekable<Chars<'a>>,
    position: (usize, usize),
    follows_plain_scalar: bool,
}

impl<'a> Walk<'a> {
    fn new(text: &'a str) -> Walk<'a> {
        Walk {
            open: Vec::new(),
            anchors: BTreeMap::new(),
            nodes: 0,
            aliased_nodes: 0,
            rest: text.chars().peekable(),
            position: (1, 0),
            follows_plain_scalar: false,
        }
    }

    /// Returns the parser's own error, if no other comes before it.
    fn run(mut self, text: &str) -> Result<Option<ScanError>, Finding> {
        for event in Parser::new_from_str(text) {
            let (event, span) = match event {
                Ok(event) => event,
                Err(error) => return Ok(Some(error)),
            };
            self.check_characters(&event, span)?;
            self.take(&event).map_err(|fault| Finding { line: span.start.line(), fault })?;
        }
        Ok(None)
    }

    /// The next character before `end`.
    fn step(&mut self, end: Marker) -> Option<char> {
        let (line, column) = self.position;
        let character = self.rest.next_if(|_| (line, column) < (end.line(), end.col()))?;
        self.position = if character == '\n' { (line + 1, 0) } else { (line, column + 1) };
        Some(character)
    }

    /// SnakeYAML takes a tab only in a scalar, in a comment, and after a plain scalar in its line. It lacks the escape `\/`.
    fn check_characters(&mut self, event: &Event, span: Span) -> Result<(), Finding> {
        let is_plain = match event {
            Event::Scalar(text, ScalarStyle::Plain, ..) if text.is_empty() => return Ok(()),
            Event::Scalar(_, style, ..) => *style == ScalarStyle::Plain,
            Event::StreamEnd => false,
            _ => return Ok(()),
        };

        let mut is_comment = false;
        while let Some(character) = self.step(span.start) {
            is_comment = character == '#' || (is_comment && character != '\n');
            self.follows_plain_scalar &= matches!(character, ' ' | '\t');
            if character == '\t' && !is_comment && !self.follows_plain_scalar {
                return Err(Finding { line: self.position.0, fault: Fault::Tab });
            }
        }
        self.follows_plain_scalar = is_plain;

        // The span of a quoted scalar goes on after its last quote.
        let is_quoted = matches!(event, Event::Scalar(_, ScalarStyle::SingleQuoted | ScalarStyle::DoubleQuoted, ..));
        let quote = self.step(span.end).filter(|first| is_quoted && matches!(first, '"' | '\''));
        while let Some(character) = self.step(span.end) {
            let escapes = (quote, character) == (Some('"'), '\\')
                || ((quote, character) == (Some('\''), '\'') && self.rest.peek() == Some(&'\''));
            if escapes && self.step(span.end) == Some('/') {
                return Err(Finding { line: self.position.0, fault: Fault::of("unknown escape \\/") });
            }
            if !escapes && quote == Some(character) {
                break;
            }
        }
        Ok(())
    }

    fn take(&mut self, event: &Event) -> Result<(), Fault> {
        match event {
            Event::DocumentStart(_) => self.anchors.clear(),
            Event::Alias(anchor) => {
                let Anchored { nodes, is_scalar } = *self.anchors.get(anchor).ok_or(Fault::UnknownAlias)?;
                self.aliased_nodes += nodes;
                if self.aliased_nodes > ALIASED_NODES_MAX {
                    return Err(Fault::Expands(ALIASED_NODES_MAX));
                }
                self.add(nodes, is_scalar, None)?;
            }
            Event::Scalar(text, style, anchor, tag) => {
                check_tag(tag.as_deref())?;
                self.add(1, true, Some((text, *style == ScalarStyle::Plain)))?;
                self.anchors.insert(*anchor, Anchored { nodes: 1, is_scalar: true });
            }
            Event::SequenceStart(anchor, tag) | Event::MappingStart(anchor, tag) => {
                check_tag(tag.as_deref())?;
                if self.open.len() > DEPTH_MAX {
                    return Err(Fault::TooDeep(DEPTH_MAX));
                }

                let nodes_before = self.nodes;
                let keys = matches!(event, Event::MappingStart(..)).then(BTreeSet::new);
                self.add(1, false, None)?;
                self.open.push(Open { anchor: *anchor, nodes_before, keys, children: 0, is_merging: false });
            }
            Event::SequenceEnd | Event::MappingEnd => {
                if let Some(ended) = self.open.pop() {
                    self.anchors
                        .insert(ended.anchor, Anchored { nodes: self.nodes - ended.nodes_before, is_scalar: false });
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds a child to the open collection. `scalar` is its text, and whether that has no quotes.
    fn add(&mut self, nodes: usize, is_scalar: bool, scalar: Option<(&str, bool)>) -> Result<(), Fault> {
        self.nodes += nodes;
        let Some(Open { keys: Some(keys), children, is_merging, .. }) = self.open.last_mut() else { return Ok(()) };
        *children += 1;
        if children.is_multiple_of(2) {
            return if *is_merging && is_scalar { Err(Fault::MergedScalar) } else { Ok(()) };
        }
        *is_merging = scalar == Some(("<<", true));
        if *is_merging {
            return Ok(());
        }

        let Some((key, is_plain)) = scalar else { return Ok(()) };
        let is_typed = key.parse::<f64>().is_ok() || ["true", "false", "yes", "no", "on", "off", "null"].contains(&key);
        if keys.insert((key.to_owned(), !(is_plain && is_typed))) {
            Ok(())
        } else {
            Err(Fault::DuplicateKey(key.to_owned()))
        }
    }
}

fn check_tag(tag: Option<&Tag>) -> Result<(), Fault> {
    let Some(Tag { handle, suffix }) = tag else { return Ok(()) };
    let name = format!("{handle}{suffix}").replace("tag:yaml.org,2002:", "!!");
    let is_known = name == "!" || name.strip_prefix("!!").is_some_and(|name| STANDARD_TAGS.contains(&name));
    if is_known { Ok(()) } else { Err(Fault::UnknownTag(name)) }
}
