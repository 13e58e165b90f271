//! The keys of the web console.

use console::Mode;
use settings::{KIB, Kind, MIB, Presence, SettingKey, key, seconds};

use super::Configuration;

const DAY: u64 = 86_400;

pub(super) const MODE: &[SettingKey<Configuration>] = &[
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
        "console.tls_mode",
        Kind::Choice(
            |c| if c.console.is_tls_off { "off" } else { "auto" },
            |c, word| c.console.is_tls_off = word == "off",
            &["auto", "off"],
        ),
        Presence::Default,
        "With `off`, `console.listen` serves plain HTTP and inherits no certificate from `[tls]`. Use it behind a proxy on the same machine.",
    ),
];

pub(super) const KEYS: &[SettingKey<Configuration>] = settings::keys! {
    /// Further addresses that serve only the console. Their clients have the role `monitor` until they log in.
    "console.listen": console.listen => Addresses [Listen];
    /// Certificate file (PEM) for `console.listen`, which then accepts only HTTPS. Reloaded when it changes.
    "console.tls_certificate": console.tls.certificate => OptionalText [Certificate, PortTls];
    /// Private key file (PEM).
    "console.tls_key": console.tls.key => OptionalText [PrivateKey, PortTls];
    /// CA file (PEM). With it, a browser needs a certificate to connect to `console.listen`. The certificate replaces no login.
    "console.tls_client_authorities": console.tls.client_authorities => OptionalText [Authorities, PortTls];
    /// IP addresses or networks (CIDR) of reverse proxies, separated by commas.
    /// The console takes passwords through them, and trusts their `X-Forwarded-For` and `X-Forwarded-Proto`.
    "console.trusted_proxies": console.trusted_proxies => OptionalText;
    /// Header in which a trusted proxy names the user whom it has logged in, at `console.listen`. The proxy must replace it in each request.
    "console.proxy_user_header": console.proxy_user_header => OptionalText;
    /// Header with the groups of that user, separated by commas. The proxy must replace it in each request.
    "console.proxy_groups_header": console.proxy_groups_header => OptionalText;
    /// Groups whose users are operators, separated by commas.
    "console.operator_groups": console.operator_groups => OptionalText;
    /// Groups whose users are readers, separated by commas.
    "console.reader_groups": console.reader_groups => OptionalText;
    /// Logged-in readers see the names in all protocols, and operators also the values, without a login to the protocol.
    /// A change still needs the rights of the protocol's user.
    "console.single_login": console.has_single_login => Flag;
    /// Maximum number of logged-in browsers. Beyond it the least recently used session ends: the same user's first, an operator's last.
    "console.sessions": console.sessions => Count(1, 65_536) [Tuning];
    /// Time after which a login ends. A restart of the member ends it too.
    "console.session_timeout": console.session_timeout => Time(seconds(60), seconds(30 * DAY));
    /// Number of failed logins of one client address in `console.login_interval`, after which it gets one login a second.
    "console.login_attempts": console.login_attempts => Count(1, 1_000_000) [Tuning];
    /// Time for which failed logins count.
    "console.login_interval": console.login_interval => Time(seconds(1), seconds(DAY)) [Tuning];
    /// Maximum number of open pages that get live updates. Further pages poll.
    "console.streams": console.streams => Count(0, 4096) [Tuning];
    /// Maximum number of searches that run at a time.
    "console.scans": console.scans => Count(1, 64) [Tuning];
    /// Maximum size of a value in the console's editor. An uploaded file can be 40 times as large, up to 64 MiB.
    "console.edit_bytes": console.edit_bytes => Bytes(KIB, 8 * MIB) [Tuning];
};
