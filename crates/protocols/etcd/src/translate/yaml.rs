//! The file that etcd reads by `--config-file`: YAML whose keys are flags, some of them in sections.

use saphyr_parser::{Event, Parser, ScalarStyle};
use settings::text::plain_characters;
use settings::translation::SourceSetting;

/// Sections of the file, and how the flags begin whose names stand there without it.
const SECTIONS: [(&str, &str); 2] = [("client-transport-security", ""), ("peer-transport-security", "peer-")];

/// Keys of these sections that are spelt otherwise than their flags.
const SPELT: [(&str, &str); 2] = [("allowed-cn", "cert-allowed-cn"), ("allowed-hostname", "cert-allowed-hostname")];

/// Sections deeper than this mean nothing to etcd.
const DEPTH_MAX: usize = 8;

/// The flags that a file names, each with its place.
///
/// # Errors
/// A sentence with the line that is no YAML.
pub(super) fn read(file: &str, text: &str) -> Result<Vec<(String, SourceSetting)>, String> {
    let text = plain_characters(text);
    let mut reading = Reading { file, found: Vec::new(), path: Vec::new(), open: Vec::new() };
    let mut parser = Parser::new_from_str(&text);
    while let Some(event) = parser.next_event() {
        let (event, span) = event.map_err(|error| {
            let number = error.marker().line();
            let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default();
            let advice = if line.contains('\t') { ": indent with spaces, not tabs" } else { ": write `key: value`" };
            format!("{file}:{number}: {:?} is invalid YAML ({}){advice}", line.trim(), error.info())
        })?;
        reading.take(event, span.start.line())?;
    }
    Ok(reading.found)
}

/// What is open at the present place of the document.
enum Open {
    /// A mapping. With `awaits_key`, its next scalar is a key.
    Mapping { awaits_key: bool },
    /// A list, with the values so far and the line where it begins.
    List { values: Vec<String>, line: usize },
}

struct Reading<'a> {
    file: &'a str,
    found: Vec<(String, SourceSetting)>,
    /// The keys that lead to the present place.
    path: Vec<String>,
    open: Vec<Open>,
}

impl Reading<'_> {
    fn take(&mut self, event: Event<'_>, line: usize) -> Result<(), String> {
        let place = format!("{}:{line}: ", self.file);
        if self.open.len() > DEPTH_MAX {
            return Err(format!("{place}sections are nested too deeply: the limit is {DEPTH_MAX} levels"));
        }

        match event {
            Event::Scalar(value, style, ..) => {
                let is_none = style == ScalarStyle::Plain && ["", "~", "null"].contains(&value.to_lowercase().as_str());
                let value = if is_none { String::new() } else { value.trim().to_owned() };
                match self.open.last_mut() {
                    Some(Open::Mapping { awaits_key: awaits_key @ true }) => {
                        *awaits_key = false;
                        self.path.push(value);
                    }
                    Some(Open::Mapping { awaits_key: false }) => {
                        self.state(place, value);
                        self.close_value();
                    }
                    Some(Open::List { values, .. }) => values.push(value),
                    None => return Err(format!("{place}the file contains no keys: write `key: value`")),
                }
            }
            Event::MappingStart(..) => self.open.push(Open::Mapping { awaits_key: true }),
            Event::SequenceStart(..) => self.open.push(Open::List { values: Vec::new(), line }),
            Event::MappingEnd => {
                self.open.pop();
                self.close_value();
            }
            Event::SequenceEnd => {
                if let Some(Open::List { values, line }) = self.open.pop() {
                    self.state(format!("{}:{line}: ", self.file), values.join(","));
                }
                self.close_value();
            }
            Event::Alias(_) => {
                return Err(format!("{place}YAML aliases are not supported: write the value instead"));
            }
            _ => {}
        }
        Ok(())
    }

    /// The value of a key is complete.
    fn close_value(&mut self) {
        if let Some(Open::Mapping { awaits_key }) = self.open.last_mut() {
            *awaits_key = true;
            self.path.pop();
        }
    }

    fn state(&mut self, place: String, value: String) {
        let name = self.path.join(".");
        let flag = match self.path.as_slice() {
            [section, key] => {
                let section = section.to_lowercase();
                let key = key.to_lowercase();
                let spelt = SPELT.iter().find(|(known, _)| *known == key).map_or(key.as_str(), |(_, flag)| flag);
                match SECTIONS.iter().find(|(known, _)| *known == section) {
                    // Flags for clients' certificates say so in their names; those for peers say `peer`.
                    Some(("client-transport-security", _)) if spelt.starts_with("cert-allowed") => {
                        format!("client-{spelt}")
                    }
                    Some((_, prefix)) => format!("{prefix}{spelt}"),
                    None => name.clone(),
                }
            }
            _ => name.to_lowercase(),
        };
        self.found.push((flag, SourceSetting { place, name, value }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Vec<(String, String)> {
        let found = read("f", text).unwrap_or_else(|problem| panic!("{problem}\n{text}"));
        found.into_iter().map(|(flag, setting)| (flag, setting.value)).collect()
    }

    #[test]
    fn keys_are_flags_and_those_of_sections_too() {
        let text = "# etcd\nname: 'a'\ninitial-cluster:\nquota-backend-bytes: 0 # default\nlog-outputs: [stderr, x]\n\
                    peer-transport-security:\n  client-cert-auth: true\n  allowed-cn:\n    - b\n\
                    client-transport-security: {cert-file: \"c\", allowed-hostname: [d]}\n";
        let expected = [
            ("name", "a"),
            ("initial-cluster", ""),
            ("quota-backend-bytes", "0"),
            ("log-outputs", "stderr,x"),
            ("peer-client-cert-auth", "true"),
            ("peer-cert-allowed-cn", "b"),
            ("cert-file", "c"),
            ("client-cert-allowed-hostname", "d"),
        ];
        assert_eq!(check(text), expected.map(|(flag, value)| (flag.to_owned(), value.to_owned())));
    }

    #[test]
    fn what_is_no_yaml_is_named_with_its_line() {
        for text in ["name: a\n\tdata-dir: b\n", "name: a\nlist: [b\n", "name: \"a\nb: c\n"] {
            let problem = read("f", text).unwrap_err();
            assert!(problem.starts_with("f:") && problem.contains("is invalid YAML"), "{problem}");
        }
        assert!(read("f", "just words\n").unwrap_err().contains("no keys"));
        assert!(read("f", &"[".repeat(100)).is_err());
        assert_eq!(check(""), []);
    }
}
