//! The lexer: tokens of Lua 5.1 from bytes, in linear time.

use crate::error::excerpt;
use crate::{Failure, Heap, StringId, Value, number};

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not", "or",
    "repeat", "return", "then", "true", "until", "while",
];

/// Longer symbols come before their prefixes.
const SYMBOLS: [&str; 26] = [
    "(", ")", ",", "[", "]", "...", "..", ".", "==", "=", ";", "~=", "<=", "<", ">=", ">", "+", "-", "*", "/", "%",
    "^", "#", "{", "}", ":",
];

/// Steps of reading and compiling a token.
const TOKEN_STEPS: usize = 2;
/// Bytes of the source that are read in one step.
const BYTES_PER_STEP: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Token {
    Name(StringId),
    /// A number or a string.
    Literal(Value),
    /// A keyword or punctuation.
    Symbol(&'static str),
    End,
}

#[derive(Clone)]
pub(crate) struct Lexer<'a> {
    source: &'a [u8],
    /// The start of the last token.
    start: usize,
    position: usize,
    pub(crate) line: usize,
}

impl<'a> Lexer<'a> {
    /// A lexer at the start. The whole source is charged at once, so that no comment is free.
    pub(crate) fn new(source: &'a [u8], heap: &mut Heap) -> Result<Lexer<'a>, Failure> {
        heap.charge_steps(source.len() / BYTES_PER_STEP)?;
        Ok(Lexer { source, start: 0, position: 0, line: 1 })
    }

    /// A syntax error at the last token.
    pub(crate) fn error(&self, message: &str) -> Failure {
        let near = if self.token().is_empty() { "<eof>".to_owned() } else { excerpt(self.token()) };
        Failure::Syntax { message: format!("{message} near '{near}'"), line: self.line }
    }

    pub(crate) fn read(&mut self, heap: &mut Heap) -> Result<Token, Failure> {
        heap.charge_steps(TOKEN_STEPS)?;
        self.skip_spaces_and_comments()?;
        if let Some(text) = self.long_text("string")? {
            return Ok(Token::Literal(heap.string(&text)?));
        }
        match *self.rest() {
            [] => Ok(Token::End),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number(heap),
            [quote @ (b'"' | b'\''), ..] => Ok(Token::Literal(heap.string(&self.quoted(quote)?)?)),
            [first, ..] if is_in_name(first) => {
                self.skip_while(is_in_name);
                match KEYWORDS.iter().find(|keyword| keyword.as_bytes() == self.token()) {
                    Some(keyword) => Ok(Token::Symbol(keyword)),
                    None => Ok(Token::Name(heap.intern(self.token())?)),
                }
            }
            _ => {
                let symbol = SYMBOLS.into_iter().find(|symbol| self.rest().starts_with(symbol.as_bytes()));
                self.position += symbol.map_or(1, str::len);
                symbol.map(Token::Symbol).ok_or_else(|| self.error("unexpected symbol"))
            }
        }
    }

    fn rest(&self) -> &'a [u8] {
        &self.source[self.position..]
    }

    fn token(&self) -> &'a [u8] {
        &self.source[self.start..self.position]
    }

    fn skip_while(&mut self, belongs: impl Fn(u8) -> bool) {
        self.position += self.rest().iter().take_while(|byte| belongs(**byte)).count();
    }

    /// Skips one end of a line, of any system.
    fn skip_line_end(&mut self) -> bool {
        self.position += match self.rest() {
            [b'\r', b'\n', ..] | [b'\n', b'\r', ..] => 2,
            [b'\r' | b'\n', ..] => 1,
            _ => return false,
        };
        self.line += 1;
        true
    }

    fn skip_spaces_and_comments(&mut self) -> Result<(), Failure> {
        loop {
            self.start = self.position;
            if self.skip_line_end() {
                continue;
            }
            match *self.rest() {
                [b'-', b'-', ..] => {
                    self.position += 2;
                    if self.long_text("comment")?.is_none() {
                        self.skip_while(|byte| !matches!(byte, b'\r' | b'\n'));
                    }
                }
                [first, ..] if number::is_space(first) => self.position += 1,
                _ => return Ok(()),
            }
        }
    }

    /// The number of `=` in the long bracket that starts here.
    fn bracket_level(&self, bracket: u8) -> Option<usize> {
        let inner = self.rest().strip_prefix(&[bracket])?;
        let level = inner.iter().take_while(|byte| **byte == b'=').count();
        (inner.get(level) == Some(&bracket)).then_some(level)
    }

    /// The text between long brackets, if one opens here.
    fn long_text(&mut self, kind: &str) -> Result<Option<Vec<u8>>, Failure> {
        let Some(level) = self.bracket_level(b'[') else { return Ok(None) };
        self.position += level + 2;
        self.skip_line_end();
        let mut text = Vec::new();
        while self.bracket_level(b']') != Some(level) {
            if self.skip_line_end() {
                text.push(b'\n');
            } else {
                text.push(self.take().ok_or_else(|| self.error(&format!("unfinished long {kind}")))?);
            }
        }
        self.position += level + 2;
        Ok(Some(text))
    }

    fn take(&mut self) -> Option<u8> {
        let byte = *self.rest().first()?;
        self.position += 1;
        Some(byte)
    }

    fn quoted(&mut self, quote: u8) -> Result<Vec<u8>, Failure> {
        self.position += 1;
        let mut text = Vec::new();
        loop {
            match self.take() {
                None | Some(b'\r' | b'\n') => return Err(self.error("unfinished string")),
                Some(b'\\') => text.push(self.escape()?),
                Some(byte) if byte == quote => return Ok(text),
                Some(byte) => text.push(byte),
            }
        }
    }

    /// The byte that the text behind a backslash stands for.
    fn escape(&mut self) -> Result<u8, Failure> {
        if self.skip_line_end() {
            return Ok(b'\n');
        }
        let digits = self.rest().iter().take(3).take_while(|byte| byte.is_ascii_digit()).count();
        if digits > 0 {
            let code = self.rest()[..digits].iter().fold(0, |code: u32, digit| code * 10 + u32::from(digit - b'0'));
            self.position += digits;
            return u8::try_from(code).map_err(|_| self.error("escape sequence too large"));
        }
        Ok(match self.take().ok_or_else(|| self.error("unfinished string"))? {
            b'a' => 0x07,
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0b,
            other => other,
        })
    }

    fn number(&mut self, heap: &mut Heap) -> Result<Token, Failure> {
        self.skip_while(|byte| byte.is_ascii_digit() || byte == b'.');
        if matches!(self.rest(), [b'e' | b'E', b'+' | b'-', ..]) {
            self.position += 2;
        }
        self.skip_while(is_in_name);
        heap.charge_steps(number::parse_steps(self.token()))?;
        let number = number::parse(self.token()).ok_or_else(|| self.error("malformed number"))?;
        Ok(Token::Literal(Value::Number(number)))
    }
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
