//! Settings of the section `[console]`, with their defaults.

use std::time::Duration;

use frontend::TlsFiles;
use frontend::security::credentials::Proxies;

/// The features of the console that are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The member has no console.
    Off,
    /// The server refuses every change.
    See,
    /// Users that are logged in may make changes.
    Change,
}

impl Mode {
    /// All modes.
    pub const ALL: [Mode; 3] = [Mode::Off, Mode::See, Mode::Change];

    /// Its name in the configuration.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Mode::Off => "off",
            Mode::See => "see",
            Mode::Change => "change",
        }
    }
}

/// The values of the keys `console.*`.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The features that are on.
    pub mode: Mode,
    /// Addresses that serve only the console, beside the admin address.
    pub listen: Vec<String>,
    /// The certificate of these addresses.
    pub tls: TlsFiles,
    /// These addresses do not inherit the certificate of `[tls]`.
    pub is_tls_off: bool,
    /// Operators and readers see the data of all protocols without a login to them.
    pub has_single_login: bool,
    /// IP addresses and networks of reverse proxies, separated by commas.
    pub trusted_proxies: Option<String>,
    /// The header in which such a proxy names the user whom it has logged in.
    pub proxy_user_header: Option<String>,
    /// The header with that user's groups, separated by commas.
    pub proxy_groups_header: Option<String>,
    /// The groups whose users are operators, separated by commas.
    pub operator_groups: Option<String>,
    /// The same for readers.
    pub reader_groups: Option<String>,
    /// The most sessions.
    pub sessions: usize,
    /// The lifetime of a session.
    pub session_timeout: Duration,
    /// The failed logins of one address in one `login_interval`, after which its logins are slowed.
    pub login_attempts: usize,
    /// The time for which failed logins count.
    pub login_interval: Duration,
    /// The most pages that get live updates at a time.
    pub streams: usize,
    /// The most searches at a time.
    pub scans: usize,
    /// The largest value in the editor.
    pub edit_bytes: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            mode: Mode::Change,
            listen: Vec::new(),
            tls: TlsFiles::default(),
            is_tls_off: false,
            has_single_login: false,
            trusted_proxies: None,
            proxy_user_header: None,
            proxy_groups_header: None,
            operator_groups: None,
            reader_groups: None,
            sessions: 256,
            session_timeout: Duration::from_secs(12 * 3600),
            login_attempts: 10,
            login_interval: Duration::from_secs(60),
            streams: 64,
            scans: 2,
            edit_bytes: 256 << 10,
        }
    }
}

/// Whether the form of this route may have a file.
pub(crate) fn takes_files(route: &str) -> bool {
    matches!(route, "task-step" | "task-confirmed")
}

impl Settings {
    /// The values with which the member must not start, in sentences.
    #[must_use]
    pub fn check(&self) -> Vec<String> {
        let mut found = self.tls.check("console");
        if self.tls.certificate.is_some() && self.listen.is_empty() {
            found.push("console.tls_certificate requires console.listen: the admin address does not use it".to_owned());
        }
        if self.is_tls_off && self.tls.certificate.is_some() {
            found
                .push("console.tls_mode is \"off\", but console.tls_certificate is set: remove one of them".to_owned());
        }
        found.extend(self.proxies().err());
        found.extend(crate::login::check_proxy_login(self));
        found
    }

    /// The addresses of `listen`, unless the console is off.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        if self.mode == Mode::Off { &[] } else { &self.listen }
    }

    /// The same addresses, if they have TLS.
    #[must_use]
    pub fn secure_addresses(&self) -> &[String] {
        if self.tls.certificate.is_some() { self.addresses() } else { &[] }
    }

    /// The largest form of a change. A browser sends a line end as six bytes, and a preview carries a file in Base64.
    pub(crate) fn form_bytes(&self, route: &str) -> usize {
        let file = if takes_files(route) { self.upload_bytes().div_ceil(3) * 4 } else { 0 };
        file.max(6 * self.edit_bytes) + (64 << 10)
    }

    /// The largest file of a task. It is 10 MiB by default.
    pub(crate) fn upload_bytes(&self) -> usize {
        (40 * self.edit_bytes).min(64 << 20)
    }

    pub(crate) fn proxies(&self) -> Result<Proxies, String> {
        Proxies::parse("console.trusted_proxies", self.trusted_proxies.as_deref().unwrap_or_default())
    }
}
