//! The problems of files that cannot be reloaded, or have no user.

use std::collections::BTreeSet;

use reload::Kind;

use super::users::Passwords;
use crate::view::Problem;

/// The kinds of [`reload_problems`].
pub const NOT_RELOADED: [&str; 2] = ["passwords_not_reloaded", "certificates_not_reloaded"];

/// The problems of files that have become invalid. A removed password or CA still works then, and the member would not start again.
#[must_use]
pub fn reload_problems() -> [Problem; 2] {
    let passwords = Problem::warning(
        NOT_RELOADED[0],
        "password files that cannot be read",
        "Correct the file: the member's log names the cause. Until then the old passwords stay in use.",
    );
    let certificates = Problem::warning(
        NOT_RELOADED[1],
        "certificate, key or CA files that cannot be loaded",
        "Correct the file: the member's log names the cause. Until then the old certificates stay in use, and a removed CA stays trusted.",
    );
    let statuses = reload::statuses();
    [(Kind::Passwords, passwords), (Kind::Certificates, certificates)].map(|(kind, mut problem)| {
        let failures =
            statuses.iter().filter(|status| status.kind == kind).filter_map(|status| status.failure.as_ref());
        // Several ports share a file.
        for file in failures.map(|failure| &failure.file).collect::<BTreeSet<_>>() {
            problem.add(|| file.clone());
        }
        problem.local()
    })
}

/// The kind of [`files_without_users`].
pub const NO_USERS: &str = "no_users";

/// The problem of a protocol's file that lets nobody in. The admin address needs no account, so its files may be empty.
#[must_use]
pub fn files_without_users() -> Problem {
    let advice = "No password of such a file works. Add a line `user:password`.";
    let mut problem = Problem::warning(NO_USERS, "password files without a user", advice);
    for status in reload::statuses() {
        let is_empty = status.content.downcast_ref::<Passwords>().is_some_and(Passwords::is_empty)
            || status.content.downcast_ref::<BTreeSet<String>>().is_some_and(BTreeSet::is_empty);
        if is_empty && !status.name.starts_with("admin.") && !problem.subjects.contains(&status.name) {
            problem.add(|| status.name.clone());
        }
    }
    problem.local()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use reload::Reloaded;

    use super::*;
    use crate::security::credentials::password::read;

    #[test]
    fn a_password_rotates_without_a_restart() {
        const KEY: &str = "rotated.password_file";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "old\n").unwrap();
        let path = file.path().to_owned();
        // The clock of the test is so far ahead that only it causes reads.
        let mut now = Instant::now() + Duration::from_secs(86_400);
        let passwords = Reloaded::open(KEY, move || read(KEY, &path)).unwrap();
        for (text, expected, is_valid) in [
            ("old\n", &["old"][..], true),
            ("old\r\n\r\n new \r\n", &["old", "new"], true),
            ("", &["old", "new"], false),
            ("new", &["new"], true),
            ("# former\nold", &["new"], false),
        ] {
            std::fs::write(&file, text).unwrap();
            now += reload::INTERVAL;
            assert_eq!(*passwords.get_at(now), expected, "{text:?}");
            assert_eq!(reload_problems()[0].subjects.iter().all(|key| key != KEY), is_valid, "{text:?}");
        }
    }
}
