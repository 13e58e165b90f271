//! Patterns of `PSUBSCRIBE` and `SCAN`: `*`, `?`, classes such as `[^a-c]`, and `\` before a plain character.

/// Whether the whole text fits the pattern. It takes at most `pattern.len()` steps for each byte of the text.
#[must_use]
pub fn glob_matches(pattern: &[u8], text: &[u8]) -> bool {
    let mut pattern = pattern;
    let mut text = text;
    // Only the last star ever needs to take more: it can take whatever an earlier one would.
    let mut behind_star: Option<(&[u8], &[u8])> = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            pattern = rest;
            behind_star = Some((rest, text));
            continue;
        }
        let [byte, later @ ..] = text else { return pattern.is_empty() };
        if let Some(rest) = match_byte(pattern, *byte) {
            pattern = rest;
            text = later;
            continue;
        }
        let Some((rest, [_, later @ ..])) = behind_star else { return false };
        pattern = rest;
        text = later;
        behind_star = Some((rest, later));
    }
}

/// The rest of the pattern, if its first item fits this byte.
fn match_byte(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (fits, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = match_class(class, byte);
            (!is_member, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', plain, rest @ ..] | [plain, rest @ ..] => (*plain == byte, rest),
    };
    fits.then_some(rest)
}

/// Whether the class has this byte, and the pattern behind it. A class without `]` ends with the pattern.
fn match_class(mut class: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (one, other, rest) = match class {
            [] => return (is_member, class),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', plain, rest @ ..] => (plain, plain, rest),
            [one, b'-', other, rest @ ..] => (one, other, rest),
            [plain, rest @ ..] => (plain, plain, rest),
        };
        is_member |= (*one.min(other)..=*one.max(other)).contains(&byte);
        class = rest;
    }
}
