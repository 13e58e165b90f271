//! Java's properties, the format of the configuration files of Java servers: comments, separators, escapes, lines that go on.

use super::{SourceSetting, note};
use crate::text::plain_characters;

/// The properties of a file in order, each with its place. Notes behind values and quotes around them are no part of them, though
/// Java takes them for one: the second part is false where Java reads another value.
#[must_use]
pub fn read(file: &str, text: &str) -> Vec<(SourceSetting, bool)> {
    let text = plain_characters(text);
    let mut lines = (1..).zip(text.lines());
    let mut found = Vec::new();
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }

        let mut whole = line.to_owned();
        while goes_on(&whole) {
            whole.pop();
            let Some((_, next)) = lines.next() else { break };
            whole.push_str(next.trim_start());
        }

        let (name, written) = divided(&whole);
        let value = unescaped(&written[..note(written).unwrap_or(written.len())]);
        let value = value.trim();
        let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        let value = quoted.unwrap_or(value).trim().to_owned();

        let is_read_so = unescaped(written).trim() == value;
        let name = unescaped(name).trim().to_owned();
        found.push((SourceSetting { place: format!("{file}:{number}: "), name, value }, is_read_so));
    }
    found
}

/// Whether the line ends with a backslash that is not itself escaped.
fn goes_on(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// The key and the value of a line: the first separator that is not escaped stands between them.
fn divided(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let is_separator = |sign: char| "=: \t\u{c}".contains(sign);
    let end = line.char_indices().find(|(_, sign)| {
        let is_end = !is_escaped && is_separator(*sign);
        is_escaped = *sign == '\\' && !is_escaped;
        is_end
    });
    let Some((end, _)) = end else { return (line, "") };
    let blank = [' ', '\t', '\u{c}'];
    let rest = line[end..].trim_start_matches(blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (&line[..end], rest.trim_start_matches(blank))
}

fn unescaped(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut signs = text.chars();
    while let Some(sign) = signs.next() {
        if sign != '\\' {
            plain.push(sign);
            continue;
        }
        match signs.next() {
            Some('t') => plain.push('\t'),
            Some('n') => plain.push('\n'),
            Some('r') => plain.push('\r'),
            Some('f') => plain.push('\u{c}'),
            Some('u') => {
                let digits: String = signs.by_ref().take(4).collect();
                let code = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
                plain.push(code.unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            Some(other) => plain.push(other),
            None => {}
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_is_read_as_java_reads_it() {
        for line in [
            "tickTime=2000",
            "tickTime = 2000  ",
            "  tickTime:2000",
            "tickTime 2000",
            "tickTime\t=\t2000",
            "tick\\\n    Time=20\\\n  00",
            "tick\\u0054ime=\\2000",
            "# a comment \\\ntickTime=2000",
            "! another\n\ntickTime=2000 # milliseconds",
            "tickTime=\"2000\"",
        ] {
            let found = read("f", line);
            let [(property, _)] = found.as_slice() else { panic!("{line}: {found:?}") };
            assert_eq!((property.name.as_str(), property.value.as_str()), ("tickTime", "2000"), "{line}");
        }
        let found = read("f", "a=1\n\nserver.1=h:1:2;3\na\\=b=c=d\\\\\nempty\n");
        let all: Vec<_> = found.iter().map(|(setting, _)| (&*setting.place, &*setting.name, &*setting.value)).collect();
        let expected =
            [("f:1: ", "a", "1"), ("f:3: ", "server.1", "h:1:2;3"), ("f:4: ", "a=b", "c=d\\"), ("f:5: ", "empty", "")];
        assert_eq!(all, expected);
    }
}
