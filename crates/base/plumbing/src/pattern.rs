//! Patterns in which `*` stands for any text. No other character is special.

/// Whether the whole text fits the pattern. The time is linear in both.
#[must_use]
pub fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, others)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let Some(inner) = text.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else { return false };
    middle.split('*').try_fold(inner, |rest, part| rest.split_once(part).map(|(_, after)| after)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for (pattern, text) in [("*", ""), ("a", "a"), ("a*", "ab"), ("*b", "ab"), ("*b*", "abc"), ("a*c*e", "abcde")] {
            assert!(matches(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in [("a", "ab"), ("a*a", "a"), ("*b", "ba"), ("*b*", "ac"), ("*c*b*", "abc")] {
            assert!(!matches(pattern, text), "{pattern} {text}");
        }
    }
}
