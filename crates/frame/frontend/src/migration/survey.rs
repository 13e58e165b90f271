//! The dry run of a move: the load and the settings of running old servers, as needs that the new file must meet.

use std::io;
use std::path::Path;
use std::time::Duration;

use plumbing::address::{bare, host_part};
use tls::{Connector, MaybeTls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::{CommandError, ListenerSettings};

/// The time for one exchange with an old server.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A longer answer is cut off.
const ANSWER_BYTES_MAX: u64 = 128 << 20;

/// The findings at the old servers. No text holds a secret.
#[derive(Debug, Default)]
pub struct Survey {
    /// Lines for the head of the report.
    pub facts: Vec<String>,
    /// The number of those lines that [`Survey::warn`] has added.
    pub warnings: usize,
    /// The size of the data, as a quota counts it.
    pub data_bytes: u64,
    /// The rows of the data. One with a lease counts twice.
    pub rows: u64,
    /// The connections that one member must take.
    pub connections: u64,
    /// The number of servers in the old cluster, if they tell it.
    pub servers: usize,
    /// The values that keys must have.
    pub needs: Vec<Need>,
    /// Differences for which the operator must choose the values, each with its remedy.
    pub problems: Vec<String>,
    /// The checks that were not possible, each with its remedy.
    pub unchecked: Vec<String>,
}

/// The problem of a move to fewer members than the old cluster has servers.
#[must_use]
pub fn fewer_members(members: usize, old_servers: usize) -> Option<String> {
    (members < old_servers).then(|| {
        format!(
            "the old cluster has {old_servers} servers, and the new one only {members}. List all members in each file, or accept that \
             with --fewer-members"
        )
    })
}

/// A value that a key must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// The key, with its section.
    pub key: String,
    /// A limit of this size suffices, and so does no limit. `None`: the key must change.
    pub least: Option<u64>,
    /// The value to propose.
    pub value: String,
    /// The finding at the old servers, as a clause.
    pub reason: String,
}

impl Survey {
    /// Adds a warning to the facts.
    pub fn warn(&mut self, text: &str) {
        self.facts.push(format!("warning: {text}"));
        self.warnings += 1;
    }

    /// Notes a measured load. The proposed limit lets it double.
    pub fn load(&mut self, key: &str, least: u64, reason: &str) {
        self.need(key, Some(least), &least.saturating_mul(2).to_string(), reason);
    }

    /// The same for a size. The proposed limit is rounded up to whole MiB.
    pub fn load_bytes(&mut self, key: &str, least: u64, reason: &str) {
        let value = least.saturating_mul(2).div_ceil(settings::MIB).saturating_mul(settings::MIB);
        self.need(key, Some(least), &value.to_string(), reason);
    }

    /// Notes a [`Need`].
    pub fn need(&mut self, key: &str, least: Option<u64>, value: &str, reason: &str) {
        self.needs.push(Need { key: key.to_owned(), least, value: value.to_owned(), reason: reason.to_owned() });
    }

    /// Compares the TLS of an old server with that of a section. The server must answer `request`.
    pub async fn compare_tls(
        &mut self,
        server: &OldServer,
        request: &[u8],
        section: &str,
        listener: &ListenerSettings,
    ) {
        let Some([_, anonymous]) = &server.tls else { return };
        let address = &server.address;
        let files = &listener.tls;
        if files.certificate.is_none() {
            self.problems.push(format!("{address} has TLS: set {section}.tls_certificate and {section}.tls_key"));
        }

        let stranger = OldServer { address: address.clone(), tls: Some([anonymous.clone(), anonymous.clone()]) };
        if listener.demands_certificates() || stranger.ask(request).await.is_ok() {
            return;
        }
        if files.client_authorities.is_some() && !files.client_optional {
            // The old server may have a second port without TLS too.
            self.warn(&format!(
                "{address} demands a client certificate, but members also serve clients without TLS: see {section}.tls_mode"
            ));
        } else {
            self.problems.push(format!(
                "{address} demands a client certificate: set {section}.tls_client_authorities, without {section}.tls_client_optional"
            ));
        }
    }
}

/// The load of one member after another one has failed: the sum of the two largest.
pub fn after_failover(loads: impl Iterator<Item = u64>) -> u64 {
    let mut loads: Vec<u64> = loads.collect();
    loads.sort_unstable();
    loads.into_iter().rev().take(2).fold(0, u64::saturating_add)
}

/// The client port of an old server.
pub struct OldServer {
    /// Its host and port.
    pub address: String,
    /// The connectors with and without the client certificate.
    tls: Option<[Connector; 2]>,
}

impl OldServer {
    /// With `authorities`, connections have TLS. `identity` names a client certificate and its key.
    ///
    /// # Errors
    /// A file cannot be used.
    pub fn new(
        address: &str,
        authorities: Option<&str>,
        identity: Option<(&str, &str)>,
    ) -> Result<OldServer, CommandError> {
        let address = address.to_owned();
        let Some(authorities) = authorities else { return Ok(OldServer { address, tls: None }) };
        let identity = identity.map(|(certificate, key)| (Path::new(certificate), Path::new(key)));
        let [own, anonymous] = [identity, None].map(|identity| {
            Connector::new(Path::new(authorities), identity).map_err(|error| CommandError::Data(error.to_string()))
        });
        Ok(OldServer { address, tls: Some([own?, anonymous?]) })
    }

    /// Opens a connection. The caller limits its time.
    ///
    /// # Errors
    /// The server is not reachable, or the handshake fails.
    pub async fn connect(&self) -> io::Result<MaybeTls> {
        let socket = node::connect(&self.address).await?;
        let Some([connector, _]) = &self.tls else { return Ok(MaybeTls::Plain(socket)) };
        connector.connect(bare(host_part(&self.address)), socket).await
    }

    /// Sends a request on a new connection, and reads until the server closes it.
    ///
    /// # Errors
    /// No answer comes within [`TIMEOUT`].
    pub async fn ask(&self, request: &[u8]) -> io::Result<String> {
        timeout(TIMEOUT, self.exchange(request)).await?
    }

    async fn exchange(&self, request: &[u8]) -> io::Result<String> {
        let mut connection = self.connect().await?;
        connection.write_all(request).await?;
        connection.flush().await?;
        let mut answer = Vec::new();
        // Some servers reset the connection behind their answer.
        let ended = connection.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await;
        if answer.is_empty() {
            ended?;
            return Err(io::Error::other("the server closed the connection without an answer"));
        }
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }
}
