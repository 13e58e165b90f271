//! Lines of `sentinel.conf`, with the files that it includes.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use settings::text;
use settings::translation::{SourceSetting, note};

/// The most files that one translation reads. It also ends files that include each other.
const FILES_MAX: usize = 64;

/// The directives whose last word goes to a server, so that no character of it is corrected.
const VERBATIM: [&str; 2] = ["sentinel auth-pass", "sentinel rename-command"];

/// One directive.
#[derive(Clone)]
pub(super) struct Line {
    /// File and line, with a colon and a space behind them.
    place: String,
    /// The name in lower case. Sentinel's own directives have two words: `sentinel monitor`.
    pub(super) name: String,
    pub(super) arguments: Vec<Bytes>,
}

impl Line {
    /// The place and the name. The arguments are left out, because they may hold a secret.
    pub(super) fn named(&self) -> String {
        format!("{}{}", self.place, self.name)
    }

    /// The arguments, if there are exactly `N` before a comment. The error shows `form`.
    pub(super) fn exactly<const N: usize>(&self, form: &str) -> Result<&[Bytes; N], String> {
        match self.arguments.split_first_chunk() {
            Some((wanted, rest)) if rest.first().is_none_or(|word| word.starts_with(b"#")) => Ok(wanted),
            _ => Err(format!("{}: wrong number of arguments. Write {} {form}", self.named(), self.name)),
        }
    }

    /// A directive with one argument.
    pub(super) fn single(&self) -> Result<SourceSetting, String> {
        let [value] = self.exactly("VALUE")?;
        Ok(self.with_value(lossy(value)))
    }

    /// This directive for a remark that may show `value`.
    pub(super) fn with_value(&self, value: String) -> SourceSetting {
        SourceSetting { place: self.place.clone(), name: self.name.clone(), value }
    }
}

pub(super) fn lossy(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// A number in decimal digits.
pub(super) fn number<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// The directives of all files, in their order.
pub(super) fn read(given: &[PathBuf]) -> Result<Vec<Line>, String> {
    let mut reader = Reader { given, lines: Vec::new(), files: 0, directory: None };
    for path in given {
        reader.file(path)?;
    }
    if !reader.lines.iter().any(|line| line.name.starts_with("sentinel ")) {
        let first = given.first().map(|path| path.display().to_string()).unwrap_or_default();
        return Err(format!("{first}: no line begins with `sentinel`. Name the file of a Sentinel, not of a server"));
    }
    Ok(reader.lines)
}

struct Reader<'a> {
    given: &'a [PathBuf],
    lines: Vec<Line>,
    files: usize,
    /// The last `dir`. Relative paths start there.
    directory: Option<PathBuf>,
}

impl Reader<'_> {
    fn file(&mut self, path: &Path) -> Result<(), String> {
        self.files += 1;
        if self.files > FILES_MAX {
            return Err(format!("more than {FILES_MAX} files: check that no file includes itself"));
        }
        let shown = path.display();
        let text = text::read(path).map_err(|problem| format!("{shown}: {problem}"))?;
        for (number, text) in (1..).zip(text.lines()) {
            let Some(line) = parse(format!("{shown}:{number}: "), text)? else { continue };
            if line.name == "include" || line.name == "aclfile" {
                self.include(&line, path)?;
                continue;
            }
            if line.name == "dir" {
                self.directory = Some(line.single()?.value.into());
            }
            self.lines.push(line);
        }
        Ok(())
    }

    /// A file of the same name on the command line takes the place of the included one.
    fn include(&mut self, line: &Line, from: &Path) -> Result<(), String> {
        let named = PathBuf::from(line.single()?.value);
        let is_given = |given: &PathBuf| given != from && given.file_name() == named.file_name();
        if named.as_os_str().is_empty() || self.given.iter().any(is_given) {
            return Ok(());
        }
        let beside = from.parent().unwrap_or(from).join(&named);
        let path = self.directory.as_ref().map(|directory| directory.join(&named)).filter(|path| path.exists());
        let path = path.unwrap_or(beside);
        if !path.exists() {
            let line = line.named();
            let path = path.display();
            return Err(format!("{line}: {path} does not exist. Name a copy of that file on the command line too"));
        }
        self.file(&path)
    }
}

/// `None` for an empty line and a comment.
fn parse(place: String, text: &str) -> Result<Option<Line>, String> {
    let plain = text::plain_characters(text);
    if plain.trim_start().starts_with('#') {
        return Ok(None);
    }
    let mut words =
        split(&plain).ok_or_else(|| format!("{place}unbalanced quotes: close each quote before a space"))?;
    let length = if words.len() > 1 && words[0].eq_ignore_ascii_case(b"sentinel") { 2 } else { 1 };
    let Some(name) = words.get(..length) else { return Ok(None) };
    let name = lossy(&name.join(&b' ')).to_lowercase().replace('_', "-");
    // `requirepass=secret` would be an unknown directive: the port would be open, and a remark would show the password.
    if let Some(end) = name.find(['=', ':']) {
        let name = &name[..end];
        return Err(format!("{place}{name}: write a space between a directive and its value, not = or :"));
    }
    if VERBATIM.contains(&name.as_str()) {
        words = split(text).filter(|exact| exact.len() == words.len()).unwrap_or(words);
    }
    Ok(Some(Line { place, name, arguments: words.split_off(length) }))
}

/// A comment behind the words may have a single quote.
fn split(text: &str) -> Option<Vec<Bytes>> {
    let words = |text: &str| resp::inline_words(text.as_bytes()).ok();
    words(text).or_else(|| words(&text[..note(text)?]))
}
