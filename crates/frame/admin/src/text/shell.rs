//! Quoting for commands that a user pastes into a shell.

/// The text as one word that is safe to paste into a shell.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-:".contains(letter));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}
