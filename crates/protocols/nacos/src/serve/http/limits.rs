//! The keys of the section `[nacos]` that only the HTTP APIs use.

use std::time::Duration;

use settings::{KIB, MIB, seconds};

use crate::settings::Settings;

/// The head of a request: the longest URL that the HTTP library takes, and 16 KiB of headers.
pub(crate) const HEAD_BYTES: usize = 80 << 10;

settings::section! {
    /// Limits of the HTTP APIs.
    #[derive(Clone, Debug)]
    pub(crate) struct HttpSettings {}
    pub(crate) const KEYS: "nacos" in Settings[http] {
        /// Start of all paths of the HTTP APIs, `/nacos` unless it is set. `/` stands for none. Nacos: `server.servlet.contextPath`.
        context_path: Option<String> = None => OptionalText;
        /// Addresses or networks (`10.0.0.0/8`) of HTTP proxies, separated by commas.
        /// Only their `X-Forwarded-For` and `X-Real-IP` name the client.
        trusted_proxies: Option<String> = None => OptionalText;
        /// Maximum time for which a long poll is held. Beyond it the client gets an empty answer and polls again.
        max_long_poll: Duration = seconds(120) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Maximum unpacked size of an imported zip file.
        max_zip_bytes: usize = 10 << 20 => Bytes(KIB, 64 * MIB) [Tuning];
        /// Maximum number of files in an imported zip file beside its manifest, and of IDs in an export, a clone or a deletion.
        max_zip_entries: usize = 10_000 => Count(1, 100_000) [Tuning];
    }
}

impl HttpSettings {
    /// The start of every path, without a slash at its end.
    pub(crate) fn context_path(&self) -> &str {
        self.context_path.as_deref().unwrap_or("/nacos").trim_end_matches('/')
    }

    /// The part of `path` below the context path, without a slash at its end. It is empty, or begins with a slash.
    pub(crate) fn below<'a>(&self, path: &'a str) -> Option<&'a str> {
        path.trim_end_matches('/')
            .strip_prefix(self.context_path())
            .filter(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The problems of values that the kinds of their keys let through.
    pub(crate) fn check(&self) -> impl Iterator<Item = String> {
        let is_path = |path: &str| {
            path.starts_with('/') && path.chars().all(|sign| sign.is_ascii_alphanumeric() || "/-_.~".contains(sign))
        };
        let path = self.context_path.as_deref().filter(|path| !is_path(path));
        let path = path.map(|path| {
            format!("invalid nacos.context_path = {path:?}: begin with /, and use letters, digits and /-_.~")
        });
        path.into_iter().chain(self.trusted_proxies.as_deref().and_then(|proxies| super::proxies::parse(proxies).err()))
    }
}
