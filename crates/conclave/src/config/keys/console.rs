//! The keys of the web console.

use console::Mode;
use settings::{KIB, Kind, MIB, Number, Presence, SettingKey, key, seconds};

use super::Configuration;

const DAY: u64 = 86_400;

pub(super) const KEYS: &[SettingKey<Configuration>] = &[
    key(
        "console.mode",
        Kind::Choice(
            |c| c.console.mode.name(),
            |c, word| c.console.mode = Mode::ALL.into_iter().find(|mode| mode.name() == word).unwrap_or(Mode::Off),
            &["off", "see", "change"],
        ),
        Presence::Default,
        "Web console at `/console/` of the admin address. With `see`, it refuses all changes. With `change`, a change needs a login.",
    ),
    key(
        "console.listen",
        Kind::Addresses(|c| &mut c.console.listen),
        Presence::Default,
        "Further addresses that serve only the console. Their clients have the role `monitor` until they log in.",
    ),
    key(
        "console.tls_certificate",
        Kind::OptionalText(|c| &mut c.console.tls.certificate),
        Presence::Default,
        "Certificate file (PEM) for `console.listen`, which then accepts only HTTPS. Reloaded when it changes.",
    ),
    key(
        "console.tls_key",
        Kind::OptionalText(|c| &mut c.console.tls.key),
        Presence::Default,
        "Private key file (PEM).",
    ),
    key(
        "console.tls_client_authorities",
        Kind::OptionalText(|c| &mut c.console.tls.client_authorities),
        Presence::Default,
        "CA file (PEM). With it, a browser needs a certificate to connect to `console.listen`. The certificate replaces no login.",
    ),
    key(
        "console.trusted_proxies",
        Kind::OptionalText(|c| &mut c.console.trusted_proxies),
        Presence::Default,
        "IP addresses or networks (CIDR) of reverse proxies, separated by commas. The console takes passwords through them, and \
         trusts their `X-Forwarded-For` and `X-Forwarded-Proto`.",
    ),
    key(
        "console.sessions",
        Kind::Count(Number::Word(|c| &mut c.console.sessions), 1, 65_536),
        Presence::Default,
        "Maximum number of logged-in browsers. Beyond it the least recently used session ends, an operator's last.",
    ),
    key(
        "console.session_timeout",
        Kind::Time(|c| &mut c.console.session_timeout, seconds(60), seconds(30 * DAY)),
        Presence::Default,
        "Time after which a login ends. A restart of the member ends it too.",
    ),
    key(
        "console.login_attempts",
        Kind::Count(Number::Word(|c| &mut c.console.login_attempts), 1, 1_000_000),
        Presence::Default,
        "Maximum number of failed logins of one client address in `console.login_interval`. Further logins are refused.",
    ),
    key(
        "console.login_interval",
        Kind::Time(|c| &mut c.console.login_interval, seconds(1), seconds(DAY)),
        Presence::Default,
        "Time for which failed logins count.",
    ),
    key(
        "console.streams",
        Kind::Count(Number::Word(|c| &mut c.console.streams), 0, 4096),
        Presence::Default,
        "Maximum number of open pages that get live updates. Further pages poll.",
    ),
    key(
        "console.scans",
        Kind::Count(Number::Word(|c| &mut c.console.scans), 1, 64),
        Presence::Default,
        "Maximum number of searches that run at a time.",
    ),
    key(
        "console.edit_bytes",
        Kind::Bytes(Number::Word(|c| &mut c.console.edit_bytes), KIB, 8 * MIB),
        Presence::Default,
        "Maximum size of a value in the console's editor.",
    ),
];
