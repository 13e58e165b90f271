//! The settings of a protocol's listeners, and their configuration keys: limits on connections and requests, and TLS.

use std::path::Path;
use std::sync::Arc;

#[doc(hidden)]
pub use settings::{Kind, Mark, Presence, marked_key};
use tls::{Acceptor, TlsError};

use crate::security::access::Exposure;
use crate::{AcceptOptions, ConnectionLimiter, ConnectionLimits, TlsFiles, TlsMode};

/// The listeners of one protocol. [`listener_keys!`](crate::listener_keys) makes the keys that fill it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerSettings {
    /// The most connections on all ports together. With 0, only `limits.client_connections` applies.
    pub connections: usize,
    /// The most connections from one address. 0 means no limit.
    pub connections_per_address: usize,
    /// The largest request, in bytes.
    pub max_request_bytes: usize,
    /// The certificates.
    pub tls: TlsFiles,
    /// The key `tls_mode`. [`ListenerSettings::tls_policy`] combines it with the next three fields.
    pub tls_mode: Option<TlsPolicy>,
    /// The older key for [`TlsPolicy::Required`].
    pub tls_required: Option<bool>,
    /// The older key for [`TlsPolicy::Optional`].
    pub tls_on_plain_port: Option<bool>,
    /// The policy with a certificate and none of these keys.
    pub default_tls_mode: TlsPolicy,
}

/// The values of the key `tls_mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsPolicy {
    /// No connection is encrypted.
    Off,
    /// Each client chooses.
    Optional,
    /// Each connection is encrypted.
    Required,
}

/// A TLS file of a protocol cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{section}.tls_*: {cause}")]
pub struct TlsFilesError {
    section: String,
    cause: TlsError,
}

impl TlsPolicy {
    /// The word of a policy in a configuration. `auto` stands for none.
    #[must_use]
    pub fn word(policy: Option<TlsPolicy>) -> &'static str {
        match policy {
            None => "auto",
            Some(TlsPolicy::Off) => "off",
            Some(TlsPolicy::Optional) => "optional",
            Some(TlsPolicy::Required) => "required",
        }
    }

    /// The policy with this word.
    #[must_use]
    pub fn from_word(word: &str) -> Option<TlsPolicy> {
        let all = [TlsPolicy::Off, TlsPolicy::Optional, TlsPolicy::Required];
        all.into_iter().find(|policy| TlsPolicy::word(Some(*policy)) == word)
    }
}

impl ListenerSettings {
    /// No limit on connections, and TLS for all clients once there is a certificate.
    #[must_use]
    pub fn new(max_request_bytes: usize) -> ListenerSettings {
        ListenerSettings {
            connections: 0,
            connections_per_address: 0,
            max_request_bytes,
            tls: TlsFiles::default(),
            tls_mode: None,
            tls_required: None,
            tls_on_plain_port: None,
            default_tls_mode: TlsPolicy::Required,
        }
    }

    /// The policy of the ports of `members.NAME`. It is off without a certificate.
    #[must_use]
    pub fn tls_policy(&self) -> TlsPolicy {
        if self.tls.certificate.is_none() {
            return TlsPolicy::Off;
        }
        self.stated_policy().map_or(self.default_tls_mode, |(_, policy)| policy)
    }

    /// Whether every client of those ports must present a certificate.
    #[must_use]
    pub fn demands_certificates(&self) -> bool {
        self.tls_policy() == TlsPolicy::Required && self.tls.client_authorities.is_some() && !self.tls.client_optional
    }

    /// The rights of a stranger. `rights` are those of a client that gets in, as in "read and change all keys".
    #[must_use]
    pub fn exposure(&self, has_passwords: bool, rights: &'static str) -> Exposure {
        match (self.demands_certificates(), has_passwords) {
            (true, _) => Exposure::CERTIFICATE,
            (false, true) => Exposure::PASSWORD,
            (false, false) => Exposure::open(rights),
        }
    }

    /// The older keys, each with its value and the policy that it switches on.
    fn older_keys(&self) -> [(&'static str, Option<bool>, TlsPolicy); 2] {
        [
            ("tls_required", self.tls_required, TlsPolicy::Required),
            ("tls_on_plain_port", self.tls_on_plain_port, TlsPolicy::Optional),
        ]
    }

    /// The policy that a key states, with that key's line.
    fn stated_policy(&self) -> Option<(String, TlsPolicy)> {
        let mode = self.tls_mode.map(|policy| (format!("tls_mode = {:?}", TlsPolicy::word(Some(policy))), policy));
        let older = self.older_keys().into_iter().find(|(_, value, _)| *value == Some(true));
        mode.or_else(|| older.map(|(key, _, policy)| (format!("{key} = true"), policy)))
    }

    /// Keys that are missing or contradict each other, in sentences. `section` is the protocol's name.
    #[must_use]
    pub fn check(&self, section: &str) -> Vec<String> {
        let mut found = self.tls.check(section);
        let Some((line, policy)) = self.stated_policy() else { return found };
        if policy != TlsPolicy::Off && self.tls.certificate.is_none() {
            found.push(format!("{section}.tls_certificate is missing: {section}.{line} requires it"));
        }
        for (key, value, meant) in self.older_keys() {
            if let Some(value) = value.filter(|value| *value != (policy == meant)) {
                found.push(format!("{section}.{line} contradicts {section}.{key} = {value}: remove one of them"));
            }
        }
        found
    }

    /// Reads the TLS files, which are relative to `base`, and makes a limiter. `application_protocols` are offered by ALPN.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn open(
        &self,
        section: &str,
        base: &Path,
        application_protocols: &[&'static str],
    ) -> Result<AcceptOptions, TlsFilesError> {
        let acceptor = || self.acceptor(section, base, application_protocols);
        let tls = match self.tls_policy() {
            TlsPolicy::Off => None,
            TlsPolicy::Optional => acceptor()?.map(TlsMode::Optional),
            TlsPolicy::Required => acceptor()?.map(TlsMode::Required),
        };
        Ok(AcceptOptions { tls: tls.unwrap_or_default(), limiter: self.limiter(), ..AcceptOptions::default() })
    }

    /// Reads the TLS files whatever the policy, for a further port that is always encrypted. `None`: there is no certificate.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn acceptor(
        &self,
        section: &str,
        base: &Path,
        application_protocols: &[&'static str],
    ) -> Result<Option<Arc<Acceptor>>, TlsFilesError> {
        let Some(files) = self.tls.settings(base) else { return Ok(None) };
        let application_protocols = application_protocols.to_vec();
        match Acceptor::new(tls::Settings { application_protocols, ..files }) {
            Ok(acceptor) => Ok(Some(Arc::new(acceptor))),
            Err(cause) => Err(TlsFilesError { section: section.to_owned(), cause }),
        }
    }

    /// A new limiter with these limits. All ports of the protocol share it.
    #[must_use]
    pub fn limiter(&self) -> Arc<ConnectionLimiter> {
        let ListenerSettings { connections, connections_per_address, .. } = *self;
        ConnectionLimiter::new(ConnectionLimits { connections, connections_per_address })
    }
}

/// The table of the keys that fill a protocol's [`ListenerSettings`]. Every protocol gets the same keys.
///
/// The arguments are the protocol's name, the path of the field in its settings, and notes that are appended to the help of keys.
/// `max_request_bytes` takes its range. `older` adds the older keys for TLS. The test below has all forms.
#[macro_export]
macro_rules! listener_keys {
    ($section:literal, $($field:ident).+, $notes:tt) => {
        $crate::listener_keys!(@table $section [$($field).+] $notes)
    };
    (@table $section:literal $field:tt {
        $(connections: $connections:literal,)?
        $(connections_per_address: $per_address:literal,)?
        max_request_bytes($least:expr, $most:expr): $request:literal,
        $(tls_certificate: $certificate:literal,)?
        $(tls_key: $key:literal,)?
        $(tls_client_authorities: $authorities:literal,)?
        $(tls_client_optional: $optional:literal,)?
        $(tls_mode: $mode:literal,)?
        $(older: [$($older:ident),+],)?
    }) => {
        &[
            $crate::listener_keys!(@key $section connections [$($connections)?] Count($field connections, 0, 10_000_000)),
            $crate::listener_keys!(@key $section connections_per_address [$($per_address)?] Count($field connections_per_address, 0, 10_000_000)),
            $crate::listener_keys!(@key $section max_request_bytes [$request] Bytes($field max_request_bytes, $least, $most)),
            $crate::listener_keys!(@key $section tls_certificate [$($certificate)?] OptionalText($field tls.certificate)),
            $crate::listener_keys!(@key $section tls_key [$($key)?] OptionalText($field tls.key)),
            $crate::listener_keys!(@key $section tls_client_authorities [$($authorities)?] OptionalText($field tls.client_authorities)),
            $crate::listener_keys!(@key $section tls_client_optional [$($optional)?] Flag($field tls.client_optional)),
            $crate::listener_keys!(@mode $section [$($mode)?] $field),
            $($($crate::listener_keys!(@key $section $older [] OptionalFlag($field $older, "false"))),+)?
        ]
    };
    (@key $section:literal $name:ident $note:tt $kind:ident([$($field:ident).+] $($own:ident).+ $(, $range:expr)*)) => {
        $crate::listener_keys!(@of $section $name $note
            $crate::ports::listener_settings::Kind::$kind(|section| &mut section.$($field).+.$($own).+ $(, $range)*))
    };
    (@mode $section:literal $note:tt [$($field:ident).+]) => {
        $crate::listener_keys!(@of $section tls_mode $note $crate::ports::listener_settings::Kind::Choice(
            |section| $crate::TlsPolicy::word(section.$($field).+.tls_mode),
            |section, word| section.$($field).+.tls_mode = $crate::TlsPolicy::from_word(word),
            &["auto", "off", "optional", "required"],
        ))
    };
    (@of $section:literal $name:ident [$($note:literal)?] $kind:expr) => {
        $crate::ports::listener_settings::marked_key(
            concat!($section, ".", stringify!($name)),
            $kind,
            $crate::ports::listener_settings::Presence::Default,
            $crate::listener_keys!(@marks $name),
            concat!($crate::listener_keys!(@help $name) $(, " ", $note)?).trim_ascii_end(),
        )
    };
    (@marks max_request_bytes) => { $crate::listener_keys!(@every max_request_bytes) };
    (@marks tls_certificate) => { $crate::listener_keys!(@every tls_certificate Certificate PortTls) };
    (@marks tls_key) => { $crate::listener_keys!(@every tls_key PrivateKey PortTls) };
    (@marks tls_client_authorities) => { $crate::listener_keys!(@every tls_client_authorities Authorities PortTls) };
    (@marks tls_required) => { &[$crate::ports::listener_settings::Mark::Local] };
    (@marks tls_on_plain_port) => { &[$crate::ports::listener_settings::Mark::Local] };
    (@marks $name:ident) => { $crate::listener_keys!(@every $name Local) };
    (@every $name:ident $($mark:ident)*) => {
        &[
            $crate::ports::listener_settings::Mark::EveryProtocol {
                name: concat!("PROTOCOL.", stringify!($name)),
                help: $crate::listener_keys!(@help $name),
            },
            $($crate::ports::listener_settings::Mark::$mark,)*
        ]
    };
    (@help connections) => { "Maximum number of connections. With 0, only `limits.client_connections` applies." };
    (@help connections_per_address) => { "Maximum number of connections from one address. 0 means no limit." };
    (@help max_request_bytes) => { "Maximum size of a request." };
    (@help tls_certificate) => { "Certificate file with its chain (PEM). Reloaded when it changes." };
    (@help tls_key) => { "Private key file (PEM)." };
    (@help tls_client_authorities) => { "CA file (PEM) for client certificates. Without it, clients present none." };
    (@help tls_client_optional) => { "Client certificates are optional." };
    (@help tls_mode) => { "Encryption of connections. With `optional`, each client chooses. \
        `auto` is `off` without a certificate, and `required` with that of `[tls]`." };
    (@help tls_required) => { "Older form of `tls_mode = \"required\"`." };
    (@help tls_on_plain_port) => { "Older form of `tls_mode = \"optional\"`." };
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use settings::{KIB, Keys, MIB, Section, SettingKey};

    use super::*;

    #[derive(Clone)]
    struct Settings {
        listener: ListenerSettings,
    }

    impl Default for Settings {
        fn default() -> Settings {
            Settings { listener: ListenerSettings { default_tls_mode: TlsPolicy::Off, ..ListenerSettings::new(2048) } }
        }
    }

    impl settings::Values for Settings {}

    const LISTENER_KEYS: &[SettingKey<Settings>] = crate::listener_keys!("x", listener, {
        max_request_bytes(KIB, MIB): "Beyond it the connection is closed.",
        older: [tls_required, tls_on_plain_port],
    });
    const KEYS: Keys<Settings> = &[LISTENER_KEYS];

    const CERTIFIED: &str = "tls_certificate=c.pem tls_key=k.pem";

    fn read(lines: &str) -> ListenerSettings {
        let mut section = Section::new(KEYS);
        for (key, value) in lines.split_whitespace().map(|line| line.split_once('=').unwrap()) {
            section.read(&format!("x.{key}"), value).unwrap();
        }
        section.values::<Settings>().listener.clone()
    }

    #[test]
    fn the_keys_fill_the_limits_and_have_the_help_of_frame_and_protocol() {
        let settings = read("connections=2 connections_per_address=1 max_request_bytes=4KiB");
        assert_eq!(settings.max_request_bytes, 4096);
        let limiter = settings.open("x", Path::new(""), &[]).unwrap().limiter;
        let permits = [1, 1, 2, 3].map(|host| limiter.acquire(IpAddr::from([10, 0, 0, host])));
        assert_eq!(permits.each_ref().map(Result::is_ok), [true, false, true, false]);
        let keys = Section::new(KEYS).keys();
        assert_eq!(keys[2].help, "Maximum size of a request. Beyond it the connection is closed.");
        assert_eq!((keys[4].name, keys[4].help), ("x.tls_key", "Private key file (PEM)."));
    }

    #[test]
    fn the_older_tls_keys_mean_what_they_did() {
        for (lines, policy) in [
            ("", TlsPolicy::Off),
            ("tls_mode=auto tls_required=false", TlsPolicy::Off),
            ("tls_mode=optional", TlsPolicy::Optional),
            ("tls_on_plain_port=true tls_required=false", TlsPolicy::Optional),
            ("tls_required=true tls_on_plain_port=false", TlsPolicy::Required),
            ("tls_required=true tls_mode=required", TlsPolicy::Required),
        ] {
            let settings = read(&format!("{CERTIFIED} {lines}"));
            assert_eq!((settings.tls_policy(), settings.check("x")), (policy, Vec::new()), "{lines}");
        }
        assert_eq!(ListenerSettings::new(1).tls_policy(), TlsPolicy::Off);
        let certified = ListenerSettings { tls: read(CERTIFIED).tls, ..ListenerSettings::new(1) };
        assert_eq!(certified.tls_policy(), TlsPolicy::Required);
    }

    #[test]
    fn tls_keys_that_contradict_each_other_are_both_named() {
        for (lines, problem) in [
            ("tls_mode=optional tls_required=true", "x.tls_mode = \"optional\" contradicts x.tls_required = true"),
            ("tls_mode=required tls_required=false", "x.tls_mode = \"required\" contradicts x.tls_required = false"),
            (
                "tls_required=true tls_on_plain_port=true",
                "x.tls_required = true contradicts x.tls_on_plain_port = true",
            ),
        ] {
            assert_eq!(read(&format!("{CERTIFIED} {lines}")).check("x"), [format!("{problem}: remove one of them")]);
        }
        let missing = "x.tls_certificate is missing: x.tls_mode = \"required\" requires it";
        assert_eq!(read("tls_mode=required").check("x"), [missing]);
    }

    #[test]
    fn a_missing_certificate_file_is_named_with_its_section() {
        let folder = tempfile::tempdir().unwrap();
        let settings = read(&format!("{CERTIFIED} tls_mode=required"));
        let error = settings.open("x", folder.path(), &[]).unwrap_err().to_string();
        assert!(error.starts_with("x.tls_*: ") && error.contains(".pem"), "{error}");
    }
}
