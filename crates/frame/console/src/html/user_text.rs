//! Users' bytes as text. Invalid UTF-8, control characters and marks of direction become visible escapes, such as `\xff`.
//!
//! Escapes stand in `<u>`, so they differ from the same characters in the text. `<bdi>` keeps right-to-left text from moving its neighbours.

use std::fmt::Write as _;

use maud::{Markup, html};

/// Longer names are cut.
const NAME_BYTES_MAX: usize = 1024;
/// Longer sentences are cut.
const TEXT_BYTES_MAX: usize = 4096;
/// The longest character in UTF-8.
const CHARACTER_BYTES_MAX: usize = 4;

/// A key or another name, on one line and monospaced.
pub(crate) fn name(bytes: impl AsRef<[u8]>) -> Markup {
    html! { bdi.name { (Runs::of(bytes.as_ref(), NAME_BYTES_MAX, &[]).markup()) } }
}

/// A sentence that may hold users' text.
pub(crate) fn text(bytes: impl AsRef<[u8]>) -> Markup {
    html! { bdi { (Runs::of(bytes.as_ref(), TEXT_BYTES_MAX, &[]).markup()) } }
}

/// A value with its lines and tabs. The caller bounds its size.
pub(crate) fn block(bytes: impl AsRef<[u8]>) -> Markup {
    // A browser drops a line end that follows `<pre>` directly.
    html! { pre { code { (Runs::of(bytes.as_ref(), usize::MAX, &['\n', '\t']).markup()) } } }
}

/// A name without markup, for attributes and for the values of sentences.
pub(crate) fn visible(bytes: impl AsRef<[u8]>) -> String {
    Runs::of(bytes.as_ref(), NAME_BYTES_MAX, &[]).0.into_iter().map(|run| run.text).collect()
}

/// Characters that take no room, or change the direction or the line of the text around them.
fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
        )
}

/// Neighbouring characters that are all plain, or all escapes.
struct Run {
    is_escape: bool,
    text: String,
}

struct Runs(Vec<Run>);

impl Runs {
    /// Reads at most `limit` bytes, and ends with an ellipsis if there are more. The control characters in `kept` stay.
    fn of(bytes: &[u8], limit: usize, kept: &[char]) -> Runs {
        let mut runs = Runs(Vec::new());
        if runs.read(bytes, limit, kept).is_none() {
            runs.last(true).push('…');
        }
        runs
    }

    /// `None` at the limit.
    fn read(&mut self, bytes: &[u8], limit: usize, kept: &[char]) -> Option<()> {
        let mut room = limit;
        // A character that crosses the limit must not look like invalid bytes.
        for chunk in bytes[..bytes.len().min(limit.saturating_add(CHARACTER_BYTES_MAX))].utf8_chunks() {
            for character in chunk.valid().chars() {
                room = room.checked_sub(character.len_utf8())?;
                if !is_invisible(character) || kept.contains(&character) {
                    self.last(false).push(character);
                } else if character.is_ascii() {
                    let _ = write!(self.last(true), "{}", (character as u8).escape_ascii());
                } else {
                    self.last(true).extend(character.escape_unicode());
                }
            }
            for byte in chunk.invalid() {
                room = room.checked_sub(1)?;
                let _ = write!(self.last(true), "\\x{byte:02x}");
            }
        }
        Some(())
    }

    /// The text of the last run, which is of this kind.
    fn last(&mut self, is_escape: bool) -> &mut String {
        if self.0.last().is_none_or(|run| run.is_escape != is_escape) {
            self.0.push(Run { is_escape, text: String::new() });
        }
        &mut self.0.last_mut().expect("there is a run of this kind").text
    }

    fn markup(&self) -> Markup {
        html! {
            @for run in &self.0 {
                @if run.is_escape { u { (run.text) } } @else { (run.text) }
            }
        }
    }
}
