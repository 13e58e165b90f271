//! Regular expressions as Java reads them. The part that has the same meaning in `regex_lite` is taken; the rest is refused by name.

use regex_lite::Regex;

/// The classes that Java has under `\p{..}` for ASCII.
const CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl", "XDigit",
    "Space",
];

/// Why Java may not be able to read a pattern, if so.
pub(crate) fn check(pattern: &str) -> Result<(), String> {
    compile(&Rewriter::new(pattern, false).run()?).map(drop)
}

/// A pattern that finds what Java finds, and one that matches only whole texts.
///
/// # Errors
/// It is invalid, or has something that is not supported.
pub(crate) fn read(pattern: &str) -> Result<(Regex, Regex), String> {
    let rewritten = Rewriter::new(pattern, true).run()?;
    Ok((compile(&rewritten)?, compile(&format!(r"\A(?:{rewritten})\z"))?))
}

fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::new(pattern).map_err(|error| error.to_string())
}

struct Rewriter<'p> {
    rest: &'p str,
    rewritten: String,
    /// Whether the result must match the same texts. If not, it only has the same form, and is quick to compile.
    is_exact: bool,
}

impl<'p> Rewriter<'p> {
    fn new(pattern: &'p str, is_exact: bool) -> Rewriter<'p> {
        Rewriter { rest: pattern, rewritten: String::new(), is_exact }
    }

    fn run(mut self) -> Result<String, String> {
        let mut can_repeat = false;
        while let Some(character) = self.next() {
            match character {
                '*' | '+' | '?' | '{' if !can_repeat => return Err(format!("`{character}` has nothing to repeat")),
                '*' | '+' | '?' | '{' => self.repetition(character)?,
                '\\' => self.escape()?,
                '[' => self.class()?,
                '(' if self.take("?") => self.group()?,
                _ => self.rewritten.push(character),
            }
            can_repeat = !matches!(character, '*' | '+' | '?' | '{' | '(' | '|');
        }
        Ok(self.rewritten)
    }

    fn next(&mut self) -> Option<char> {
        let character = self.rest.chars().next()?;
        self.rest = &self.rest[character.len_utf8()..];
        Some(character)
    }

    fn take(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// The text up to `end`, which is taken too.
    fn until(&mut self, end: &str) -> Option<&'p str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn repetition(&mut self, sign: char) -> Result<(), String> {
        if sign == '{' {
            let counts = self.until("}").filter(|counts| are_counts(counts)).ok_or("invalid counts behind `{`")?;
            self.rewritten += &if self.is_exact { format!("{{{counts}}}") } else { "*".to_owned() };
        } else {
            self.rewritten.push(sign);
        }
        if self.take("?") {
            self.rewritten.push('?');
        } else if self.take("+") && self.is_exact {
            return Err("possessive quantifiers are not supported".to_owned());
        }
        Ok(())
    }

    fn escape(&mut self) -> Result<(), String> {
        match self.next().ok_or("a backslash ends the pattern")? {
            'Q' => {
                let quoted = self.until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
                if quoted.is_empty() {
                    return Err(r"`\Q` quotes nothing".to_owned());
                }
                self.rewritten += &regex_lite::escape(quoted);
            }
            'x' if self.rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() < 2 => {
                return Err(r"`\x` needs two hexadecimal digits".to_owned());
            }
            'p' | 'P'
                if !self.is_exact && self.take("{") && self.until("}").is_some_and(|name| CLASSES.contains(&name)) =>
            {
                self.rewritten += r"\w";
            }
            letter if "dDsSwWtnrfaAzbBx".contains(letter) => self.rewritten.extend(['\\', letter]),
            letter if letter.is_ascii_alphanumeric() => return Err(format!(r"`\{letter}` is not supported")),
            sign => self.rewritten += &regex_lite::escape(&sign.to_string()),
        }
        Ok(())
    }

    fn class(&mut self) -> Result<(), String> {
        let opening = if self.take("^") { "[^" } else { "[" };
        self.rewritten += opening;
        if self.take("]") {
            self.rewritten += r"\]";
        }
        loop {
            match self.next().ok_or("`[` is not closed")? {
                '\\' => self.escape()?,
                '[' => return Err("classes within classes are not supported".to_owned()),
                ']' => break,
                character => self.rewritten.push(character),
            }
        }
        self.rewritten.push(']');
        Ok(())
    }

    /// What follows `(?`: flags, a name, or a look ahead.
    fn group(&mut self) -> Result<(), String> {
        if !self.is_exact && (self.take("!") || self.take(">")) {
            self.rewritten += "(?:";
            return Ok(());
        }
        let head = &self.rest[..self.rest.find([':', ')', '>']).map_or(0, |end| end + 1)];
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        let is_named = head.strip_prefix('<').and_then(|name| name.strip_suffix('>')).is_some_and(is_name);
        let has_flags =
            head.strip_suffix([':', ')']).is_some_and(|flags| flags.chars().all(|flag| "ims-".contains(flag)));
        if !is_named && !has_flags {
            return Err("`(?` is supported only before `:`, a name, or the flags i, m and s".to_owned());
        }
        self.rewritten += &format!("(?{head}");
        self.take(head);
        Ok(())
    }
}

/// `n`, `n,` or `n,m`.
fn are_counts(text: &str) -> bool {
    let count =
        |digits: &str| if digits.bytes().all(|byte| byte.is_ascii_digit()) { digits.parse::<i32>().ok() } else { None };
    let (least, most) = text.split_once(',').unwrap_or((text, ""));
    count(least).is_some_and(|least| most.is_empty() || count(most).is_some_and(|most| least <= most))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_that_java_reads_are_taken() {
        for pattern in [
            "app.*",
            r"^a\.b[^]\d-]+?$",
            "(?i)a|(?:b){2,}",
            r"\Qa*(\E+",
            "(?<name>a)",
            "(?!test).*+",
            r"\p{Alpha}{1,99999}",
            r"\<é\/}]",
        ] {
            assert_eq!(check(pattern), Ok(()), "{pattern}");
        }
    }

    #[test]
    fn patterns_that_java_cannot_read_are_refused() {
        for pattern in [
            "*app",
            "a**",
            "a|+",
            "(?a)",
            "(*)",
            "(?i)*",
            "a{",
            "a{,3}",
            "a{3,2}",
            "a{ 1}",
            "a{99999999999}",
            "[b-a]",
            "[a",
            "[]",
            "(a",
            "a)",
            "a\\",
            r"\y",
            r"\u{41}",
            r"\xZ",
            r"\x4\Q1",
            r"a+\Q\E*",
            r"\p{Nothing}",
            "(?P<name>a)",
            "(?<a_b>a)",
            "(?R)",
            "(?",
            r"\b{start}",
        ] {
            assert!(check(pattern).is_err() && read(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_for_matching_is_refused_if_its_meaning_would_differ() {
        for pattern in ["(?!a).*", "a*+", r"\p{Alpha}", r"(a)\1", "[[:alpha:]]", "[a-z&&b]"] {
            assert!(read(pattern).is_err(), "{pattern}");
        }
    }
}
