//! Translation of `requirepass` and of ACL users. No client gets a right that it lacked, and no password is copied.

use settings::translation::{Document, SourceSetting, SourceSettings};

use super::file::{Line, lossy};

const DEFAULT_USER: &str = "default";
const PASSWORD_FILE: &str = "sentinel.password";

/// An ACL user, as far as a member's only user can take its place.
struct User {
    /// Its line, for remarks.
    named: String,
    name: String,
    is_on: bool,
    needs_password: bool,
    has_all_commands: bool,
}

impl User {
    /// Later rules override earlier ones.
    fn of(line: &Line) -> Result<User, String> {
        let (name, rules) =
            line.arguments.split_first().ok_or_else(|| format!("{}: the name is missing", line.named()))?;
        let name = lossy(name);
        let named = format!("{} {name}", line.named());
        let mut user = User { named, name, is_on: false, needs_password: true, has_all_commands: false };
        for rule in rules.iter().take_while(|rule| &rule[..] != b"#") {
            match &rule.to_ascii_lowercase()[..] {
                b"on" => user.is_on = true,
                b"off" => user.is_on = false,
                b"nopass" => user.needs_password = false,
                b"resetpass" | [b'>' | b'#', ..] => user.needs_password = true,
                b"allcommands" | b"+@all" => user.has_all_commands = true,
                b"nocommands" | [b'-', ..] => user.has_all_commands = false,
                b"reset" => user = User { is_on: false, needs_password: true, has_all_commands: false, ..user },
                _ => {}
            }
        }
        Ok(user)
    }
}

/// Chooses the port's user. Returns whether clients must authenticate.
pub(super) fn translate(
    lines: &[Line],
    settings: &SourceSettings,
    document: &mut Document<'_>,
) -> Result<bool, String> {
    let mut users = lines.iter().filter(|line| line.name == "user").map(User::of).collect::<Result<Vec<_>, _>>()?;
    let password = settings.get("requirepass");
    if !users.iter().any(|user| user.name == DEFAULT_USER) {
        let named = password.map_or_else(|| "user default".to_owned(), SourceSetting::named);
        let name = DEFAULT_USER.to_owned();
        users.push(User { named, name, is_on: true, needs_password: false, has_all_commands: true });
    }

    users.retain(|user| user.is_on);
    users.sort_by_key(|user| (!user.has_all_commands, user.name != DEFAULT_USER));
    let Some((kept, others)) = users.split_first().filter(|(user, _)| user.has_all_commands) else {
        return Err(
            "no ACL user is on and has all commands, but a member has one user with all rights. Add such a user to the file"
                .to_owned(),
        );
    };

    for user in others {
        let remark =
            format!("{}: not supported: a member has one user. Clients must log in as {}", user.named, kept.name);
        document.remarks.push(remark);
    }

    let is_default = kept.name == DEFAULT_USER;
    if is_default && !kept.needs_password && password.is_none() {
        document.remarks.push(
            "the port has no password, as before. Each client can start failovers and add sets: set sentinel.password_file".to_owned(),
        );
        return Ok(false);
    }

    if !is_default {
        document.put("sentinel.user", &kept.name);
    }
    document.put("sentinel.password_file", PASSWORD_FILE);
    document.remarks.push(format!(
        "{}: the password is not copied. Write it to {PASSWORD_FILE} beside this file, or the member does not start",
        kept.named
    ));
    Ok(true)
}
