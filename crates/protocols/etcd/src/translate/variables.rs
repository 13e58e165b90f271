//! Files of variables: what systemd reads as `EnvironmentFile`, docker as `env_file`, and a shell as `export` lines.

use std::collections::BTreeMap;

use settings::text::plain_characters;
use settings::translation::{SourceSetting, note};

/// How lines begin that set a variable, besides the name itself. The words behind some of them are split as a shell does.
const BEFORE: [(&str, bool); 6] =
    [("export ", true), ("declare -x ", true), ("Environment=", true), ("--env ", true), ("-e ", true), ("- ", false)];

/// All variables of a file with their places, in order.
///
/// # Errors
/// A sentence for each line that mentions `prefix` and sets nothing, or whose value only a shell can tell.
pub(super) fn read(file: &str, text: &str, prefix: &str) -> Result<Vec<SourceSetting>, Vec<String>> {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    let mut known = BTreeMap::new();
    for (number, line) in joined(&plain_characters(text)) {
        let place = format!("{file}:{number}: ");
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', ';', '!']) {
            continue;
        }

        let before = BEFORE.iter().find_map(|(before, is_split)| Some((line.strip_prefix(before)?, *is_split)));
        let (mut rest, is_split) = before.unwrap_or((line, false));
        loop {
            match assignment(rest, is_split, &known) {
                Ok((name, value, behind)) => {
                    known.insert(name.clone(), value.clone());
                    found.push(SourceSetting { place: place.clone(), name, value });
                    rest = behind.trim_start_matches([' ', '\t', ';', '\\']);
                    if rest.is_empty() || rest.starts_with('#') {
                        break;
                    }
                }
                Err(problem) => {
                    if rest.to_uppercase().contains(prefix) {
                        problems.push(format!("{place}{problem}"));
                    }
                    break;
                }
            }
        }
    }

    if problems.is_empty() { Ok(found) } else { Err(problems) }
}

/// Lines with their numbers; one that ends with a backslash goes on in the next.
fn joined(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut goes_on = false;
    for (number, line) in (1..).zip(text.lines()) {
        let is_comment = line.trim_start().starts_with('#');
        let (part, continues) = match line.trim_end().strip_suffix('\\') {
            Some(part) if !is_comment => (part, true),
            _ => (line, false),
        };
        match lines.last_mut() {
            Some((_, before)) if goes_on => before.push_str(part),
            _ => lines.push((number, part.to_owned())),
        }
        goes_on = continues;
    }
    lines
}

/// The name and the value at the beginning, and what stands behind them.
fn assignment<'a>(
    text: &'a str,
    is_split: bool,
    known: &BTreeMap<String, String>,
) -> Result<(String, String, &'a str), String> {
    let malformed = || "invalid line: write NAME=value".to_owned();
    // A whole assignment may stand between quotes.
    if let Some((quote, rest)) = opening(text) {
        let (inner, behind) = quoted(quote, rest, known)?;
        let (name, value, _) = assignment(&inner, false, known)?;
        return Ok((name, value, behind));
    }

    let end = text.find(['=', ':']).ok_or_else(malformed)?;
    let name = text[..end].trim();
    let is_name = |sign: char| sign.is_ascii_alphanumeric() || sign == '_';
    if name.is_empty() || !name.chars().all(is_name) {
        return Err(malformed());
    }

    let rest = text[end + 1..].trim_start();
    let name = name.to_uppercase();
    if let Some((quote, rest)) = opening(rest) {
        let (value, behind) = quoted(quote, rest, known).map_err(|problem| format!("{name}: {problem}"))?;
        let is_end = behind.is_empty() || behind.starts_with([' ', '\t', ';', '#']);
        let is_note = behind.trim_start().is_empty() || behind.trim_start().starts_with(['#', ';', '\\']);
        if !is_end || !(is_split || is_note) {
            return Err(format!("{name}: unexpected text after the closing quote: put the whole value in quotes"));
        }
        return Ok((name, value.trim().to_owned(), behind));
    }

    let blank = |sign: char| sign == ' ' || sign == '\t';
    let end = if is_split { rest.find([' ', '\t', ';']) } else { note(rest) }.unwrap_or(rest.len());
    let value = rest[..end].trim_end_matches(|sign: char| blank(sign) || sign == ';');
    let value = expanded(value, known).map_err(|problem| format!("{name}: {problem}"))?;
    Ok((name, value, &rest[end..]))
}

fn opening(text: &str) -> Option<(char, &str)> {
    ['"', '\''].into_iter().find_map(|quote| Some((quote, text.strip_prefix(quote)?)))
}

/// What stands up to the closing quote, and what stands behind it.
fn quoted<'a>(quote: char, text: &'a str, known: &BTreeMap<String, String>) -> Result<(String, &'a str), String> {
    let mut value = String::new();
    let mut signs = text.char_indices();
    while let Some((at, sign)) = signs.next() {
        match sign {
            _ if sign == quote => {
                let value = if quote == '"' { expanded(&value, known)? } else { value };
                return Ok((value, &text[at + 1..]));
            }
            '\\' if quote == '"' => match signs.next() {
                Some((_, escaped @ ('"' | '\\' | '$' | '`'))) => value.push(escaped),
                Some((_, other)) => value.extend(['\\', other]),
                None => break,
            },
            _ => value.push(sign),
        }
    }
    Err(format!("missing closing quote {quote} at the end of the value"))
}

/// The value with the variables in it replaced, as far as the lines before say what they are.
fn expanded(value: &str, known: &BTreeMap<String, String>) -> Result<String, String> {
    let mut text = String::new();
    let mut rest = value;
    while let Some(at) = rest.find(['$', '`']) {
        text.push_str(&rest[..at]);
        let behind = &rest[at + 1..];
        let is_name = |sign: char| sign.is_ascii_alphanumeric() || sign == '_';
        let (name, next) = match behind.strip_prefix('{') {
            Some(inner) => inner.split_once('}').unwrap_or((inner, "")),
            None => behind.split_at(behind.find(|sign: char| !is_name(sign)).unwrap_or(behind.len())),
        };
        match known.get(&name.to_uppercase()) {
            Some(known) if rest[at..].starts_with('$') => text.push_str(known),
            _ => {
                let unknown: String = rest[at..].chars().take(name.len() + 3).collect();
                return Err(format!("{unknown:?} needs a shell: replace it with its value"));
            }
        }
        rest = next;
    }
    Ok(text + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Vec<(String, String)> {
        let found = read("f", text, "ETCD_").unwrap_or_else(|problems| panic!("{problems:?}\n{text}"));
        found.into_iter().map(|setting| (setting.name, setting.value)).collect()
    }

    #[test]
    fn a_variable_is_the_same_in_every_form_in_which_it_is_saved() {
        for line in [
            "ETCD_NAME=m1",
            "ETCD_NAME = m1 ",
            "ETCD_NAME=\"m1\"",
            "ETCD_NAME='m1'",
            "ETCD_NAME=\"m1\" # the first",
            "ETCD_NAME=m1 #the first",
            "ETCD_NAME=\u{201C}m1\u{201D}",
            "export ETCD_NAME=m1;",
            "export ETCD_NAME=\"m1\"",
            "declare -x ETCD_NAME=\"m1\"",
            "Environment=\"ETCD_NAME=m1\"",
            "Environment=ETCD_NAME=m1",
            "- ETCD_NAME=m1",
            "ETCD_NAME: m1",
            "etcd_name=m1",
            "ETCD_NAME=\\\nm1",
            "\n# a comment\n; another\nETCD_NAME=m1\n",
        ] {
            assert_eq!(check(line), [("ETCD_NAME".to_owned(), "m1".to_owned())], "{line}");
        }
    }

    #[test]
    fn several_variables_stand_in_one_line_and_refer_to_each_other() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(check("export A=1 B=\"2 3\" # both"), [pair("A", "1"), pair("B", "2 3")]);
        assert_eq!(
            check("IP=10.0.0.1\nETCD_URL=http://${IP}:2380,http://$IP:1\n")[1],
            pair("ETCD_URL", "http://10.0.0.1:2380,http://10.0.0.1:1")
        );
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_line() {
        for (line, problem) in [
            ("ETCD_NAME m1", "f:2: invalid line: write NAME=value"),
            ("ETCD_NAME=\"m1", "f:2: ETCD_NAME: missing closing quote \""),
            ("ETCD_NAME=$(hostname)", "f:2: ETCD_NAME: \"$(h\" needs a shell"),
            ("ETCD_NAME=${HOST}", "f:2: ETCD_NAME: \"${HOST}\" needs a shell"),
            ("ETCD_NAME=\"m\"1", "f:2: ETCD_NAME: unexpected text after the closing quote"),
        ] {
            let problems = read("f", &format!("A=1\n{line}\n"), "ETCD_").unwrap_err();
            assert!(problems[0].starts_with(problem), "{problems:?}");
        }
        assert_eq!(check("if [ -f x ]; then\nETCD_NAME=a\nfi\n").len(), 1);
    }
}
