//! From TOML to the configuration: finds the key of each value and names file and line of what is wrong. Knows no
//! key by name but `members`, whose entries form a list, and `member`, which may be said elsewhere.

use std::collections::BTreeSet;
use std::ops::Range;

use settings::text::LOOKALIKES;
use settings::{KeyDescription, Presence};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::keys::{Keyed, unknown};
use super::{Configuration, Member};

/// Fills `configuration` from `text` and returns every problem found, each with its place.
pub(super) fn read(shown: &str, text: &str, configuration: &mut Configuration) -> Vec<String> {
    let mut reading = Reading { shown, text, problems: Vec::new() };
    match DeTable::parse(text) {
        Ok(table) => reading.document(table.get_ref(), configuration),
        Err(error) => {
            let span = error.span().unwrap_or(0..0);
            let advice = reading.advice(&span);
            reading.problem(&span, &format!("{}{advice}", error.message()));
        }
    }
    reading.problems
}

struct Reading<'a> {
    shown: &'a str,
    text: &'a str,
    problems: Vec<String>,
}

impl Reading<'_> {
    fn problem(&mut self, span: &Range<usize>, message: &str) {
        let before = &self.text.as_bytes()[..span.start.min(self.text.len())];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        self.problems.push(format!("{}:{line}: {message}", self.shown));
    }

    /// What to write in the place of what is no TOML. The value is not repeated: it may be a secret.
    fn advice(&self, span: &Range<usize>) -> String {
        let start = span.start.min(self.text.len());
        let begin = self.text.as_bytes()[..start].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let line = self.text[begin..].lines().next().unwrap_or_default();
        if let Some((lookalike, plain)) = LOOKALIKES.iter().find(|(lookalike, _)| line.contains(*lookalike)) {
            return format!(". This line contains the character {lookalike:?}: replace it by {plain:?}");
        }
        match line.split_once('=') {
            Some((name, _)) => format!(". Write {0} = \"text\", {0} = 1 or {0} = true", name.trim()),
            None => ". A line is `key = value`, `[section]` or `# a comment`".to_owned(),
        }
    }

    fn document(&mut self, table: &DeTable<'_>, configuration: &mut Configuration) {
        let mut stated = BTreeSet::new();
        if !configuration.member.is_empty() {
            // Who this member is was said already.
            stated.insert("member");
        }

        for (name, value) in table {
            match (name.get_ref().to_lowercase().as_str(), value.get_ref()) {
                ("members", DeValue::Array(entries)) => {
                    for entry in entries {
                        if let Some(member) = self.member(entry) {
                            configuration.members.push(member);
                        }
                    }
                }
                ("members", _) => {
                    self.problem(&value.span(), "members is a list: write [[members]] before the keys of each member");
                }
                (section, DeValue::Table(inner)) => {
                    for (name, value) in inner {
                        let full = format!("{section}.{}", name.get_ref());
                        self.value(&full, name, value, configuration, &mut stated);
                    }
                }
                (plain, _) => self.value(plain, name, value, configuration, &mut stated),
            }
        }

        self.missing(Configuration::keys(), &stated, &(0..0), "");
        if configuration.members.is_empty() && self.problems.is_empty() {
            self.problem(&(0..0), "no members: write a [[members]] section for each member");
        }
    }

    fn member(&mut self, entry: &Spanned<DeValue<'_>>) -> Option<Member> {
        let DeValue::Table(table) = entry.get_ref() else {
            self.problem(&entry.span(), "invalid entry of members: write [[members]] before its keys");
            return None;
        };
        let mut member = Member::default();
        let mut stated = BTreeSet::new();
        for (name, value) in table {
            self.value(&format!("members.{}", name.get_ref()), name, value, &mut member, &mut stated);
        }
        self.missing(Member::keys(), &stated, &entry.span(), " of this member");
        Some(member)
    }

    fn value<T: Keyed>(
        &mut self,
        full: &str,
        name: &Spanned<std::borrow::Cow<'_, str>>,
        value: &Spanned<DeValue<'_>>,
        target: &mut T,
        stated: &mut BTreeSet<&'static str>,
    ) {
        let Some(key) = T::find(full) else {
            return self.problem(&name.span(), &unknown(full));
        };
        if !stated.insert(key.name) && key.name != "member" {
            return self.problem(&name.span(), &format!("duplicate key {}: remove one", key.name));
        }

        let text = match value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Boolean(flag) if !key.quoted => flag.to_string(),
            DeValue::Integer(number) if number.radix() == 10 => number.as_str().to_owned(),
            other => {
                let message = format!("{full} has the wrong type ({}): allowed is {}", other.type_str(), key.allowed);
                return self.problem(&value.span(), &message);
            }
        };

        if let Err(problem) = target.read(key.name, &text) {
            self.problem(&value.span(), &format!("{full} = {text:?} {problem}"));
        }
    }

    fn missing(&mut self, keys: &[KeyDescription], stated: &BTreeSet<&str>, span: &Range<usize>, whose: &str) {
        for key in keys {
            let required = matches!(key.presence, Presence::Own | Presence::Common);
            if required && !stated.contains(key.name) {
                self.problem(span, &format!("missing key {:?}{whose}: {}", key.name, key.help));
            }
        }
    }
}
