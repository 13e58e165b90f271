//! Patterns of Lua 5.1, matched by backtracking. Each comparison costs a step, and the recursion has a limit.

use std::ops::{Range, RangeInclusive};

use crate::{Error, Heap, Refusal, Value, number};

/// Repetitions and captures that are open together.
const DEPTH_MAX: usize = 100;
/// Captures of a pattern, as in Lua.
const CAPTURES_MAX: usize = 32;
/// Bytes of a set that are compared in one step.
const BYTES_PER_STEP: usize = 4;

#[derive(Clone, Copy)]
enum Capture {
    Open(usize),
    Closed { start: usize, end: usize },
    Position(usize),
}

/// A match in a text.
pub(super) struct Match {
    pub(super) range: Range<usize>,
    captures: Vec<Capture>,
}

impl Match {
    /// A capture by its index from 0. In a pattern without captures, the first one is the whole match.
    pub(super) fn capture(&self, heap: &mut Heap, text: &[u8], index: usize) -> Result<Value, Error> {
        match self.captures.get(index) {
            Some(Capture::Closed { start, end }) => Ok(heap.string(&text[*start..*end])?),
            Some(Capture::Position(position)) => Ok(Value::count(position + 1)),
            Some(Capture::Open(_)) => Err(Error::message("unfinished capture")),
            None if index == 0 => Ok(heap.string(&text[self.range.clone()])?),
            None => Err(Error::message("invalid capture index")),
        }
    }

    /// All captures, and at least `minimum` values.
    pub(super) fn captures(&self, heap: &mut Heap, text: &[u8], minimum: usize) -> Result<Vec<Value>, Error> {
        (0..self.captures.len().max(minimum)).map(|index| self.capture(heap, text, index)).collect()
    }
}

/// The first match that starts at `start`, or behind it unless it `is_anchored`. A `^` of the pattern is a plain byte here.
pub(super) fn search(
    heap: &mut Heap,
    text: &[u8],
    pattern: &[u8],
    start: usize,
    is_anchored: bool,
) -> Result<Option<Match>, Error> {
    let mut matcher = Matcher { heap, text, captures: Vec::new(), depth: 0 };
    for start in (start..=text.len()).take(if is_anchored { 1 } else { usize::MAX }) {
        if let Some(end) = matcher.attempt(start, pattern)? {
            return Ok(Some(Match { range: start..end, captures: matcher.captures }));
        }
    }
    Ok(None)
}

/// The end of a match, if there is one.
type End = Result<Option<usize>, Error>;

struct Matcher<'a> {
    heap: &'a mut Heap,
    text: &'a [u8],
    /// A failed attempt leaves them as they were.
    captures: Vec<Capture>,
    depth: usize,
}

impl Matcher<'_> {
    fn attempt(&mut self, position: usize, pattern: &[u8]) -> End {
        if self.depth == DEPTH_MAX {
            return Err(Refusal::Depth { of: "repetitions and captures in a pattern", limit: DEPTH_MAX }.into());
        }
        self.depth += 1;
        let end = self.sequence(position, pattern);
        self.depth -= 1;
        end
    }

    fn sequence(&mut self, mut position: usize, mut pattern: &[u8]) -> End {
        loop {
            self.heap.charge_steps(1)?;
            let (end, rest) = match pattern {
                [] => return Ok(Some(position)),
                [b'$'] => return Ok((position == self.text.len()).then_some(position)),
                [b'(', b')', rest @ ..] => return self.open(Capture::Position(position), position, rest),
                [b'(', rest @ ..] => return self.open(Capture::Open(position), position, rest),
                [b')', rest @ ..] => return self.close(position, rest),
                [b'%', b'b', opening, closing, rest @ ..] => (self.balanced(position, *opening, *closing), rest),
                [b'%', b'b', ..] => return Err(Error::message("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => {
                    let (set, rest) = self.split_class(rest)?;
                    (self.frontier(position, set), rest)
                }
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated_capture(position, *digit), rest),
                _ => match self.split_class(pattern)? {
                    (class, [b'?', rest @ ..]) => return self.longest(position, class, 0..=1, rest),
                    (class, [b'*', rest @ ..]) => return self.longest(position, class, 0..=usize::MAX, rest),
                    (class, [b'+', rest @ ..]) => return self.longest(position, class, 1..=usize::MAX, rest),
                    (class, [b'-', rest @ ..]) => return self.shortest(position, class, rest),
                    (class, rest) => (self.is_at(position, class).map(|is_at| is_at.then_some(position + 1)), rest),
                },
            };

            let Some(end) = end? else { return Ok(None) };
            position = end;
            pattern = rest;
        }
    }

    /// Splits off the class that matches one byte: a byte, an escape or a set.
    fn split_class<'p>(&mut self, pattern: &'p [u8]) -> Result<(&'p [u8], &'p [u8]), Error> {
        let length = match pattern {
            [] => 0,
            [b'%'] => return Err(Error::message("malformed pattern (ends with '%')")),
            [b'%', ..] => 2,
            [b'[', rest @ ..] => {
                let first = if rest.starts_with(b"^") { 2 } else { 1 };
                let mut index = first;
                loop {
                    self.heap.charge_steps(1)?;
                    match pattern.get(index) {
                        None => return Err(Error::message("malformed pattern (missing ']')")),
                        Some(b']') if index > first => break index + 1,
                        Some(b'%') => index += 2,
                        Some(_) => index += 1,
                    }
                }
            }
            _ => 1,
        };
        Ok(pattern.split_at(length))
    }

    fn is_at(&mut self, position: usize, class: &[u8]) -> Result<bool, Error> {
        self.heap.charge_steps(1 + class.len() / BYTES_PER_STEP)?;
        Ok(self.text.get(position).is_some_and(|byte| is_in_class(*byte, class)))
    }

    fn longest(&mut self, position: usize, class: &[u8], counts: RangeInclusive<usize>, rest: &[u8]) -> End {
        let mut most = 0;
        while most < *counts.end() && self.is_at(position + most, class)? {
            most += 1;
        }
        for count in (*counts.start()..=most).rev() {
            if let Some(end) = self.attempt(position + count, rest)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(&mut self, mut position: usize, class: &[u8], rest: &[u8]) -> End {
        loop {
            let end = self.attempt(position, rest)?;
            if end.is_some() || !self.is_at(position, class)? {
                return Ok(end);
            }
            position += 1;
        }
    }

    fn open(&mut self, capture: Capture, position: usize, rest: &[u8]) -> End {
        if self.captures.len() == CAPTURES_MAX {
            return Err(Error::message("too many captures"));
        }
        self.captures.push(capture);
        let end = self.attempt(position, rest)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, position: usize, rest: &[u8]) -> End {
        let open = self.captures.iter().copied().enumerate().rfind(|(_, capture)| matches!(capture, Capture::Open(_)));
        let Some((index, Capture::Open(start))) = open else { return Err(Error::message("invalid pattern capture")) };
        self.captures[index] = Capture::Closed { start, end: position };
        let end = self.attempt(position, rest)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    fn balanced(&mut self, position: usize, opening: u8, closing: u8) -> End {
        if self.text.get(position) != Some(&opening) {
            return Ok(None);
        }
        let mut level = 1_usize;
        for (index, byte) in (position + 1..).zip(&self.text[position + 1..]) {
            self.heap.charge_steps(1)?;
            if *byte == closing {
                level -= 1;
            } else if *byte == opening {
                level += 1;
            }
            if level == 0 {
                return Ok(Some(index + 1));
            }
        }
        Ok(None)
    }

    fn frontier(&self, position: usize, set: &[u8]) -> End {
        if !set.starts_with(b"[") {
            return Err(Error::message("missing '[' after '%f' in pattern"));
        }
        let before = self.text[..position].last().copied().unwrap_or(0);
        let behind = self.text.get(position).copied().unwrap_or(0);
        Ok((!is_in_class(before, set) && is_in_class(behind, set)).then_some(position))
    }

    fn repeated_capture(&mut self, position: usize, digit: u8) -> End {
        let captured = match digit.checked_sub(b'1').and_then(|index| self.captures.get(usize::from(index))) {
            Some(Capture::Closed { start, end }) => &self.text[*start..*end],
            Some(Capture::Position(_)) => return Ok(None),
            _ => return Err(Error::message("invalid capture index")),
        };
        self.heap.charge_bytes(captured.len())?;
        Ok(self.text[position..].starts_with(captured).then_some(position + captured.len()))
    }
}

fn is_in_class(byte: u8, class: &[u8]) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => is_in_escape(byte, *letter),
        [b'[', b'^', set @ .., b']'] => !is_in_set(byte, set),
        [b'[', set @ .., b']'] => is_in_set(byte, set),
        _ => class == [byte],
    }
}

fn is_in_set(byte: u8, mut set: &[u8]) -> bool {
    loop {
        let (is_in, rest) = match set {
            [] => return false,
            [b'%', letter, rest @ ..] => (is_in_escape(byte, *letter), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [single, rest @ ..] => (*single == byte, rest),
        };
        if is_in {
            return true;
        }
        set = rest;
    }
}

/// The classes `%a`, `%d` and so on. An upper-case letter is the complement, and any other byte is itself.
fn is_in_escape(byte: u8, letter: u8) -> bool {
    let is_in = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => number::is_space(byte),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == letter,
    };
    is_in != letter.is_ascii_uppercase()
}
