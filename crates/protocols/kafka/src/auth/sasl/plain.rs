//! PLAIN (RFC 4616): the client sends user and password as they are.

use super::Users;

/// The user whose password is in `token`: `[user to act as] NUL user NUL password`.
///
/// # Errors
/// Why the client is refused.
pub(super) fn verify(token: &[u8], users: &Users) -> Result<String, String> {
    let text = str::from_utf8(token).map_err(|_| "the message is no text")?;
    let parts: Vec<&str> = text.split('\0').collect();
    let [acting, user, password] = parts[..] else {
        return Err(format!("the message has {} parts instead of 3", parts.len()));
    };
    if users.verify(user, password) != Some(true) {
        return Err(format!("unknown user or wrong password: {user:?}"));
    }
    if !acting.is_empty() && acting != user {
        return Err(format!("{user:?} asks to act as {acting:?}"));
    }
    Ok(user.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_right_password_is_accepted_and_nothing_else() {
        let users =
            [("alice", "secret"), ("bob", "with:colon")].map(|(name, password)| (name.into(), vec![password.into()]));
        let users = Users::new(users.into()).unwrap();
        assert_eq!(verify(b"\0alice\0secret", &users), Ok("alice".to_owned()));
        assert_eq!(verify(b"bob\0bob\0with:colon", &users), Ok("bob".to_owned()));
        let refused: [&[u8]; 9] = [
            b"",
            b"\0alice",
            b"\0alice\0",
            b"\0alice\0secre",
            b"\0alice\0secret\0",
            b"\0eve\0secret",
            b"\0eve\0",
            b"bob\0alice\0secret",
            b"\0alice\0\xff",
        ];
        for token in refused {
            assert!(verify(token, &users).is_err(), "{token:?}");
        }
    }
}
