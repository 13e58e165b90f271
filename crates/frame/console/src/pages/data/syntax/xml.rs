//! Check that a text is well-formed XML. It expands no entity, and loads no DTD.

use std::collections::BTreeMap;

use quick_xml::Reader;
use quick_xml::events::{BytesRef, BytesStart, Event};

use super::{DEPTH_MAX, Fault, Finding, refuse_characters};

/// The default of Java's parser.
const EXPANSIONS_MAX: usize = 64_000;

pub(super) fn check(text: &str) -> Result<(), Finding> {
    refuse_characters(text, is_allowed)?;
    let mut reader = Reader::from_str(text);
    let mut document = Document::default();
    reader.config_mut().check_comments = true;
    let offset = |position: u64| usize::try_from(position).unwrap_or(usize::MAX);
    loop {
        let start = offset(reader.buffer_position());
        let event = reader.read_event();
        let event = event.map_err(|error| Finding::at(text, offset(reader.error_position()), Fault::of(error)))?;
        let blanks = if let Event::Text(text) = &event { text.len() - text.trim_ascii_start().len() } else { 0 };
        document.take(&event, start).map_err(|fault| Finding::at(text, start + blanks, fault))?;
        if event == Event::Eof {
            return document.open.last().map_or(Ok(()), |start| Err(Finding::at(text, *start, Fault::Unclosed)));
        }
    }
}

fn is_allowed(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

#[derive(Default)]
struct Document {
    /// The offsets of the open elements.
    open: Vec<usize>,
    has_root: bool,
    /// The expansions that each declared entity takes.
    entities: BTreeMap<String, usize>,
    /// Another file may declare further entities.
    has_external_entities: bool,
    expansions: usize,
}

impl Document {
    fn take(&mut self, event: &Event, start: usize) -> Result<(), Fault> {
        let is_outside = self.open.is_empty();
        match event {
            Event::Start(_) | Event::Empty(_) if is_outside && self.has_root => return Err(Fault::OneRoot),
            Event::Start(_) if self.open.len() >= DEPTH_MAX => return Err(Fault::TooDeep(DEPTH_MAX)),
            Event::Start(tag) | Event::Empty(tag) => {
                self.check_tag(tag)?;
                self.has_root = true;
                if matches!(event, Event::Start(_)) {
                    self.open.push(start);
                }
            }
            Event::End(_) => drop(self.open.pop()),
            Event::Text(text) if is_outside && !text.trim_ascii().is_empty() => return Err(Fault::OneRoot),
            Event::Text(text) if text.contains("]]>") => return Err(Fault::Unescaped("]]>")),
            Event::CData(_) | Event::GeneralRef(_) if is_outside => return Err(Fault::OneRoot),
            Event::GeneralRef(name) => self.refer(name)?,
            Event::Decl(_) if start > 0 => return Err(Fault::LateDeclaration),
            Event::Decl(declaration) => drop(declaration.xml_version().map_err(Fault::of)?),
            Event::DocType(_) if self.has_root => return Err(Fault::LateDeclaration),
            Event::DocType(text) => self.declare(text),
            Event::Eof if !self.has_root => return Err(Fault::OneRoot),
            _ => {}
        }
        Ok(())
    }

    fn check_tag(&mut self, tag: &BytesStart) -> Result<(), Fault> {
        check_name(tag.name().0)?;
        for attribute in tag.attributes() {
            let attribute = attribute.map_err(Fault::of)?;
            check_name(attribute.key.0)?;
            let before = attribute.key.0.as_ptr().addr().saturating_sub(tag.as_ptr().addr() + 1);
            if !tag.as_bytes().get(before).is_some_and(u8::is_ascii_whitespace) {
                return Err(Fault::JoinedAttributes);
            }
            if attribute.value.contains('<') {
                return Err(Fault::Unescaped("<"));
            }
            for reference in attribute.value.split('&').skip(1) {
                self.refer(reference.split_once(';').ok_or(Fault::Unescaped("&"))?.0)?;
            }
        }
        Ok(())
    }

    fn declare(&mut self, doctype: &str) {
        self.has_external_entities = doctype.contains("SYSTEM") || doctype.contains("PUBLIC");
        for declaration in doctype.split("<!ENTITY").skip(1) {
            let names = declaration.split('&').skip(1).filter_map(|reference| Some(reference.split_once(';')?.0));
            let expansions = names.map(|name| *self.entities.get(name).unwrap_or(&1)).fold(1, usize::saturating_add);
            self.entities.insert(declaration.split_whitespace().next().unwrap_or_default().to_owned(), expansions);
        }
    }

    fn refer(&mut self, name: &str) -> Result<(), Fault> {
        if let Some(character) = BytesRef::new(name).resolve_char_ref().map_err(Fault::of)? {
            return if is_allowed(character) { Ok(()) } else { Err(Fault::Character(character)) };
        }
        check_name(name).map_err(|_| Fault::Unescaped("&"))?;
        if let Some(expansions) = self.entities.get(name) {
            self.expansions = self.expansions.saturating_add(*expansions);
        } else if !self.has_external_entities && !["lt", "gt", "amp", "apos", "quot"].contains(&name) {
            return Err(Fault::UnknownEntity(name.to_owned()));
        }
        if self.expansions > EXPANSIONS_MAX { Err(Fault::Expands(EXPANSIONS_MAX)) } else { Ok(()) }
    }
}

fn check_name(name: &str) -> Result<(), Fault> {
    let starts = |character: char| character.is_alphabetic() || matches!(character, '_' | ':');
    let goes_on = |character: char| starts(character) || character.is_numeric() || matches!(character, '-' | '.' | '·');
    if name.starts_with(starts) && name.chars().all(goes_on) { Ok(()) } else { Err(Fault::Name(name.to_owned())) }
}
