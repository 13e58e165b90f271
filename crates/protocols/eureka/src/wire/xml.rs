//! XML: the reader of an instance, and the syntax for the writer.
//!
//! The reader expands only character references and the five entities of the standard. It opens no file and no URL.

use std::fmt::Display;

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesRef, BytesStart, Event};

use super::fields::{Draft, Node};
use super::write::{Syntax, push_number};
use super::{Error, Port, excerpt, names};

fn syntax(error: impl Display) -> Error {
    Error::Syntax(excerpt(&error.to_string()))
}

pub(super) fn read(body: &str, draft: &mut Draft) -> Result<(), Error> {
    let mut input = Reader::from_str(body);
    input.config_mut().expand_empty_elements = true;
    let mut elements = Elements { draft, open: Vec::new(), text: String::new(), has_root: false };
    loop {
        match input.read_event().map_err(syntax)? {
            Event::Start(tag) => elements.start(&tag)?,
            Event::End(_) => elements.end()?,
            Event::Text(text) => elements.push(&text.xml10_content())?,
            Event::CData(text) => elements.push(&text.xml10_content())?,
            Event::GeneralRef(reference) => elements.push_reference(&reference)?,
            Event::DocType(_) => return Err(Error::Entities),
            Event::Eof => return elements.open.last().map_or(Ok(()), |(_, name)| Err(unclosed(name))),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
        }
    }
}

fn unclosed(name: &str) -> Error {
    syntax(format_args!("the element {name:?} is not closed"))
}

/// The state of the reader.
struct Elements<'a> {
    draft: &'a mut Draft,
    /// The places and names of the open elements, the outermost first.
    open: Vec<(Node, String)>,
    /// The text of the open element that takes one.
    text: String,
    has_root: bool,
}

impl Elements<'_> {
    fn start(&mut self, tag: &BytesStart<'_>) -> Result<(), Error> {
        let parent = match self.open.last() {
            Some((parent, name)) if parent.takes_text() => {
                return Err(Error::Field { name: excerpt(name), expected: "a text without elements" });
            }
            Some((parent, _)) => *parent,
            None if self.has_root => return Err(syntax("the document has more than one root element")),
            None => Node::Document,
        };
        self.has_root = true;
        let name = names::decode(tag.name().0);
        let node = parent.child(&name);
        self.draft.open(node, self.open.len() + 1)?;
        if matches!(node, Node::Port { .. })
            && let Some(enabled) = tag.try_get_attribute("enabled").map_err(syntax)?
        {
            self.draft.set(node.child("@enabled"), "enabled", &enabled.value)?;
        }
        self.open.push((node, name));
        Ok(())
    }

    fn end(&mut self) -> Result<(), Error> {
        if let Some((node, name)) = self.open.pop().filter(|(node, _)| node.takes_text()) {
            self.draft.set(node, &name, &self.text)?;
            self.text.clear();
        }
        Ok(())
    }

    fn push(&mut self, text: &str) -> Result<(), Error> {
        match self.open.last() {
            Some((node, _)) if node.takes_text() => self.text.push_str(text),
            None if !text.trim_ascii().is_empty() => return Err(syntax("text stands outside of the root element")),
            _ => {}
        }
        Ok(())
    }

    fn push_reference(&mut self, reference: &BytesRef<'_>) -> Result<(), Error> {
        match reference.resolve_char_ref().map_err(syntax)? {
            Some(character) => self.push(character.encode_utf8(&mut [0; 4])),
            None => self.push(resolve_xml_entity(reference).ok_or(Error::Entities)?),
        }
    }
}

/// Appends elements to the buffer.
pub(super) struct Xml<'a>(pub(super) &'a mut Vec<u8>);

impl Xml<'_> {
    fn raw(&mut self, text: &str) {
        self.0.extend_from_slice(text.as_bytes());
    }

    /// Writes a text. A character that XML 1.0 cannot hold becomes U+FFFD: with it, parsers would refuse the whole list.
    fn escaped(&mut self, text: &str) {
        // 0xef is the first byte of U+FFFE and U+FFFF. Without an early exit, the compiler tests many bytes at once.
        let is_special = |byte| matches!(byte, 0..0x20 | b'<' | b'>' | b'&' | b'"' | b'\'' | 0xef);
        if !text.bytes().fold(false, |found, byte| found | is_special(byte)) {
            self.raw(text);
            return;
        }
        for character in text.chars() {
            let mut buffer = [0; 4];
            self.raw(match character {
                '<' => "&lt;",
                '>' => "&gt;",
                '&' => "&amp;",
                '"' => "&quot;",
                '\'' => "&apos;",
                // Parsers turn a plain carriage return into a line feed.
                '\r' => "&#xd;",
                '\0'..='\x08' | '\x0b' | '\x0c' | '\x0e'..='\x1f' | '\u{fffe}' | '\u{ffff}' => "\u{fffd}",
                _ => character.encode_utf8(&mut buffer),
            });
        }
    }
}

impl Syntax for Xml<'_> {
    const OVERRIDDEN_STATUS: &'static str = "overriddenstatus";

    fn open(&mut self, name: &str, class: Option<&str>) {
        self.0.push(b'<');
        self.raw(name);
        if let Some(class) = class {
            self.raw(" class=\"");
            self.raw(class);
            self.0.push(b'"');
        }
        self.0.push(b'>');
    }

    fn close(&mut self, name: &str) {
        self.raw("</");
        self.raw(name);
        self.0.push(b'>');
    }

    fn text(&mut self, name: &str, value: &str) {
        self.open(name, None);
        self.escaped(value);
        self.close(name);
    }

    fn number(&mut self, name: &str, value: i64) {
        self.open(name, None);
        push_number(self.0, value);
        self.close(name);
    }

    fn quoted_number(&mut self, name: &str, value: i64) {
        self.number(name, value);
    }

    fn port(&mut self, name: &str, port: Port) {
        self.0.push(b'<');
        self.raw(name);
        self.raw(if port.enabled { " enabled=\"true\">" } else { " enabled=\"false\">" });
        push_number(self.0, port.number.into());
        self.close(name);
    }

    fn entry(&mut self, key: &str, value: &str) {
        self.text(&names::encode(key), value);
    }
}
