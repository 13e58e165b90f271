//! Inputs that the tasks for users and roles have in common: passwords, and the choice of a name.

use super::{BrowseError, BrowseErrorKind, BrowseResult, Input, InputKind, Notice, Sentence, TaskRequest, TaskResult};
use crate::view::Text;

/// A longer list of names is typed instead of chosen.
const CHOICES_MAX: usize = 1000;

/// The input for the password that a user has before it changes its own.
pub const CURRENT_PASSWORD: &str = "current_password";

/// A new password and its repetition. With `is_own` the current one comes first, so that a stolen session cannot take the account.
#[must_use]
pub fn password_inputs(is_own: bool) -> Vec<Input> {
    let inputs = [
        (CURRENT_PASSWORD, Text::new("Current password", "当前密码")),
        ("password", Text::new("New password", "新密码")),
        ("repeated_password", Text::new("New password again", "确认新密码")),
    ];
    let asked = inputs.into_iter().skip(usize::from(!is_own));
    asked.map(|(name, title)| Input::new(name, title, InputKind::Password).required()).collect()
}

/// The new password of [`password_inputs`].
///
/// # Errors
/// Its repetition differs.
pub fn new_password(request: &TaskRequest) -> BrowseResult<&str> {
    if request.bytes("password") != request.bytes("repeated_password") {
        return Err(BrowseError::new(BrowseErrorKind::Invalid, "the two new passwords differ: type them again"));
    }
    Ok(request.text("password"))
}

/// The refusal of a wrong [`CURRENT_PASSWORD`]. The login still holds.
#[must_use]
pub fn wrong_password() -> BrowseError {
    BrowseError::new(BrowseErrorKind::Invalid, "the current password is wrong: type it again")
}

/// The result of a change that has ended the caller's own login. The next page would only refuse the caller.
#[must_use]
pub fn login_ended() -> TaskResult {
    let text = Text::new(
        "The change is saved, and has ended your login. Log in again.",
        "更改已保存，你的登录已失效。请重新登录。",
    );
    TaskResult { notices: vec![Notice::plain(text)], ..TaskResult::default() }
}

/// A required input for one of these users or roles. The log has its text.
pub fn name_choice(name: &'static str, title: Text, names: impl Iterator<Item = String>) -> Input {
    let choices: Vec<_> = names.take(CHOICES_MAX + 1).map(|name| (name.clone(), Sentence::name(&name))).collect();
    let kind = if choices.len() > CHOICES_MAX { InputKind::Line } else { InputKind::Choice(choices) };
    Input::new(name, title, kind).required().logged()
}
