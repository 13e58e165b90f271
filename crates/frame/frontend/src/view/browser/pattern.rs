//! Pattern of a search. Its time is linear in the text, whatever the pattern is.

use memchr::memmem::Finder;

/// Bytes that a text must contain. The case of ASCII letters does not count, and `*` stands for any bytes.
pub struct Pattern {
    /// The parts between the stars, in lower case. None is empty.
    parts: Vec<Finder<'static>>,
    lowered: Vec<u8>,
}

impl Pattern {
    /// The pattern that a user has typed.
    #[must_use]
    pub fn new(pattern: &[u8]) -> Pattern {
        let pattern = pattern.to_ascii_lowercase();
        let parts = pattern.split(|byte| *byte == b'*').filter(|part| !part.is_empty());
        Pattern { parts: parts.map(|part| Finder::new(part).into_owned()).collect(), lowered: Vec::new() }
    }

    /// Whether the text contains the pattern.
    pub fn is_in(&mut self, text: &[u8]) -> bool {
        self.lowered.clear();
        self.lowered.extend(text.iter().map(u8::to_ascii_lowercase));
        let mut parts = self.parts.iter();
        parts.try_fold(&self.lowered[..], |rest, part| Some(&rest[part.find(rest)? + part.needle().len()..])).is_some()
    }
}
