//! One line of the audit log, and its JSON.

use std::fmt::Write as _;
use std::time::SystemTime;

use time::OffsetDateTime;
use time::macros::format_description;
use tracing::info;

use super::{Kind, Outcome};

/// Longer names are cut, and end with `…`.
const TEXT_BYTES_MAX: usize = 256;

/// Further subjects are only counted.
const SUBJECTS_MAX: usize = 32;

#[derive(Debug)]
pub(super) struct Record {
    pub(super) time: SystemTime,
    pub(super) kind: Kind,
    pub(super) protocol: &'static str,
    pub(super) user: String,
    pub(super) address: String,
    pub(super) operation: String,
    pub(super) subjects: Vec<String>,
    pub(super) more_subjects: u64,
    pub(super) outcome: Outcome,
    pub(super) revision: Option<u64>,
    pub(super) is_slowed: bool,
    /// The number of lines that this one stands for.
    pub(super) dropped: Option<u64>,
}

impl Record {
    pub(super) fn new(kind: Kind, protocol: &'static str, address: String) -> Record {
        Record {
            time: SystemTime::UNIX_EPOCH,
            kind,
            protocol,
            user: String::new(),
            address,
            operation: String::new(),
            subjects: Vec::new(),
            more_subjects: 0,
            outcome: Outcome::Unknown,
            revision: None,
            is_slowed: false,
            dropped: None,
        }
    }

    /// The line in place of those that found no room.
    pub(super) fn of_dropped(kind: Kind, protocol: &'static str, lines: u64) -> Record {
        let time = SystemTime::now();
        let operation = "lines dropped".to_owned();
        Record { time, operation, dropped: Some(lines), ..Record::new(kind, protocol, String::new()) }
    }

    pub(super) fn add_subject(&mut self, name: &[u8]) {
        if self.subjects.len() == SUBJECTS_MAX {
            self.more_subjects += 1;
        } else if !name.is_empty() {
            self.subjects.push(text(name));
        }
    }

    pub(super) fn end(&mut self, outcome: Outcome) {
        self.outcome = outcome;
        if outcome == Outcome::Denied {
            self.kind = Kind::Refusal;
        }
        if !matches!(outcome, Outcome::Ok | Outcome::Partial) {
            self.revision = None;
        }
    }

    /// Its memory.
    pub(super) fn bytes(&self) -> usize {
        let texts = [&self.user, &self.address, &self.operation].into_iter().chain(&self.subjects);
        size_of::<Record>() + texts.map(|text| size_of::<String>() + text.len()).sum::<usize>()
    }

    pub(super) fn words(&self) -> (&'static str, &'static str) {
        let kind = match self.kind {
            Kind::Login => "login",
            Kind::Refusal => "refusal",
            Kind::Admin => "admin",
            Kind::Write => "write",
        };
        let outcome = match self.outcome {
            Outcome::Ok => "ok",
            Outcome::Partial => "partial",
            Outcome::Denied => "denied",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        };
        (kind, outcome)
    }

    /// Appends one line of JSON.
    pub(super) fn put_json(&self, member: &str, line: &mut String) {
        let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");
        let time = OffsetDateTime::from(self.time).format(format).unwrap_or_default();
        let (kind, outcome) = self.words();
        // Writing to a string does not fail.
        let _ = write!(line, r#"{{"time":"{time}","protocol":"{}","kind":"{kind}""#, self.protocol);
        let texts =
            [("member", member), ("user", &self.user), ("address", &self.address), ("operation", &self.operation)];
        for (name, text) in texts {
            let _ = write!(line, r#","{name}":{}"#, quoted(text));
        }
        let subjects: Vec<String> = self.subjects.iter().map(|subject| quoted(subject)).collect();
        let _ = write!(line, r#","subjects":[{}],"outcome":"{outcome}""#, subjects.join(","));
        let more = (self.more_subjects > 0).then_some(self.more_subjects);
        for (name, number) in [("more_subjects", more), ("revision", self.revision), ("dropped", self.dropped)] {
            line.extend(number.map(|number| format!(r#","{name}":{number}"#)));
        }
        line.push_str(if self.is_slowed { ",\"slowed\":true}\n" } else { "}\n" });
    }

    /// Writes it into the member's log, which quotes each text.
    pub(super) fn log(&self) {
        let (kind, outcome) = self.words();
        let Record { protocol, user, address, operation, subjects, revision, dropped, .. } = self;
        let more_subjects = (self.more_subjects > 0).then_some(self.more_subjects);
        let slowed = self.is_slowed.then_some(true);
        info!(
            protocol,
            kind,
            user,
            address,
            operation,
            ?subjects,
            more_subjects,
            outcome,
            revision,
            dropped,
            slowed,
            "audit"
        );
    }
}

/// A name as text of a bounded length. A byte that is no UTF-8 becomes `\xNN`.
pub(super) fn text(name: &[u8]) -> String {
    let mut text = String::new();
    for chunk in name[..name.len().min(TEXT_BYTES_MAX)].utf8_chunks() {
        let _ = write!(text, "{}{}", chunk.valid(), chunk.invalid().escape_ascii());
    }
    if name.len() > TEXT_BYTES_MAX {
        text.push('…');
    }
    text
}

/// A string of JSON. It also escapes the characters that JSON allows but that move a terminal's cursor or turn the direction of text.
fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            _ if character == '\'' || character.escape_debug().len() == 1 => quoted.push(character),
            _ => quoted.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}"))),
        }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_text_of_users_stays_text_in_one_bounded_line() {
        let name = "a\"}\n{\"user\":\"root\\ \u{1b}[2J\u{7f}\u{9b}\u{2028}\u{202e}\u{e0001}'配置";
        let mut record = Record { user: text(name.as_bytes()), ..Record::new(Kind::Write, "x", "[::1]:5".to_owned()) };
        [name.as_bytes(), b"\xff", b"", &[b'k'; 1000]].into_iter().for_each(|name| record.add_subject(name));
        (0..SUBJECTS_MAX).for_each(|_| record.add_subject(b"further"));
        record.revision = Some(7);
        record.end(Outcome::Denied);
        let mut line = String::new();
        record.put_json("m1", &mut line);
        assert!(
            line.strip_suffix('\n').unwrap().chars().all(|one| matches!(one, ' '..='~' | '配' | '置' | '…')),
            "{line}"
        );

        let read: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(read["subjects"].as_array().unwrap()[..3], [name, "\\xff", &format!("{}…", "k".repeat(256))]);
        let fields = ["time", "user", "kind", "outcome", "more_subjects", "revision"].map(|field| &read[field]);
        assert_eq!(json!(fields), json!(["1970-01-01T00:00:00.000Z", name, "refusal", "denied", 3, null]));
    }
}
