//! The keys for the connections to servers. Reads no file.

use settings::{KIB, MIB};

use crate::settings::Settings;

settings::section! {
    /// The driver's part of the section `[sentinel]`.
    #[derive(Clone, Debug)]
    pub(crate) struct DriverSettings {}
    pub(crate) const KEYS: "sentinel" in Settings[driver] {
        /// Maximum number of the leader's connections to servers: one for each server, and one for each set.
        /// They count in `limits.client_connections`, and take at most half of it. Further servers are not monitored.
        connections as "server_connections": usize = 16_384 => Count(1, 1_000_000) [Tuning];
        /// Maximum size of a server's reply, such as `INFO`. Beyond it the connection is closed.
        reply_bytes as "server_reply_bytes": usize = 256 << 10 => Bytes(16 * KIB, 16 * MIB) [Tuning];
        /// CA certificates (PEM) that sign the certificates of servers. With this key, all connections to servers use TLS.
        /// Sentinel: `tls-replication yes` and `tls-ca-cert-file`.
        tls_authorities as "server_tls_authorities": Option<String> = None => OptionalText [Authorities];
        /// Client certificate (PEM) that the member presents to servers. Sentinel: `tls-client-cert-file` or `tls-cert-file`.
        tls_certificate as "server_tls_certificate": Option<String> = None => OptionalText [Certificate];
        /// Private key (PEM) of `sentinel.server_tls_certificate`.
        tls_key as "server_tls_key": Option<String> = None => OptionalText [PrivateKey];
        /// A server's certificate must name its host or IP address. Sentinel does not check that.
        tls_verify_names as "server_tls_verify_names": bool = true => Flag;
    }
}

impl DriverSettings {
    /// The keys that are missing beside others, in sentences.
    pub(crate) fn check(&self) -> Vec<String> {
        let mut found = Vec::new();
        if self.tls_certificate.is_some() != self.tls_key.is_some() {
            found.push("sentinel.server_tls_certificate and sentinel.server_tls_key are required together".to_owned());
        }
        if self.tls_certificate.is_some() && self.tls_authorities.is_none() {
            found.push("sentinel.server_tls_certificate requires sentinel.server_tls_authorities".to_owned());
        }
        found
    }
}
