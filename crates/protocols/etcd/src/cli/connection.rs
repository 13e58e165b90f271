//! The connection of `conclave etcd` to a member, with etcdctl's flags for endpoints, TLS and users.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use frontend::CommandError;
use frontend::migration::survey::OldServer;
use tokio::time::timeout;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Request, Status};
use x509_parser::parse_x509_certificate;

use super::dial;
use crate::Refusal;
use crate::wire::etcdserverpb::auth_client::AuthClient;
use crate::wire::etcdserverpb::kv_client::KvClient;
use crate::wire::etcdserverpb::maintenance_client::MaintenanceClient;
use crate::wire::etcdserverpb::{
    AuthenticateRequest, RangeRequest, RangeResponse, StatusRequest, TxnRequest, TxnResponse,
};

/// How long a member may take to accept a connection, and to tell its status, before the next one is tried.
const CONNECTING: Duration = Duration::from_secs(2);

/// How long an answer may take: an election, and the time limit of a request.
const ANSWERING: Duration = Duration::from_secs(30);

/// The largest response to a range. Larger ranges are read in pages.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// What etcdctl takes as well, under the same names, and finds in the same variables.
#[derive(clap::Args, Clone, Default)]
pub struct Access {
    /// Addresses for etcd clients; the first reachable one is used [default: ETCDCTL_ENDPOINTS, or 127.0.0.1:2379]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', global = true)]
    endpoints: Vec<String>,
    /// CA file (PEM) for server certificates. Enables TLS [default: ETCDCTL_CACERT]
    #[arg(long, value_name = "FILE", global = true)]
    cacert: Option<String>,
    /// Client certificate file (PEM). Its common name is the user, without --user [default: ETCDCTL_CERT]
    #[arg(long, value_name = "FILE", global = true)]
    cert: Option<String>,
    /// Private key file (PEM) [default: ETCDCTL_KEY]
    // Under another name than the key that is written, which clap would take it for.
    #[arg(long = "key", value_name = "FILE", global = true)]
    key_file: Option<String>,
    /// User name [default: ETCDCTL_USER]
    #[arg(long, value_name = "NAME[:PASSWORD]", global = true)]
    user: Option<String>,
    /// Password, if --user does not contain it [default: ETCDCTL_PASSWORD]
    #[arg(long, value_name = "PASSWORD", global = true)]
    password: Option<String>,
    /// Authentication token, instead of name and password [default: ETCDCTL_AUTH_JWT_TOKEN]
    #[arg(long, value_name = "TOKEN", global = true, conflicts_with_all = ["user", "password"])]
    auth_jwt_token: Option<String>,
}

/// A member that was reached, and who speaks to it.
#[derive(Clone)]
pub struct Member {
    endpoint: String,
    channel: Channel,
    token: Option<MetadataValue<Ascii>>,
}

impl Access {
    /// The way to one endpoint, with nothing else stated.
    #[must_use]
    pub fn to(endpoint: &str) -> Access {
        Access { endpoints: vec![endpoint.to_owned()], ..Access::default() }
    }

    /// The endpoints, each with its scheme.
    pub(crate) fn urls(&self) -> Vec<String> {
        self.endpoints.iter().map(|endpoint| url(endpoint, self.cacert.is_some())).collect()
    }

    /// Looks the endpoints up, so that [`Access::reach`] need not wait for a name server. That call reports a failure.
    pub(crate) async fn resolve_ahead(&self) {
        for url in self.urls() {
            if let Ok(url) = url.parse() {
                let _ = node::resolve_ahead(&dial::address(&url)).await;
            }
        }
    }

    /// The endpoints, for requests beside gRPC.
    pub(crate) fn old_servers(&self) -> Result<Vec<OldServer>, CommandError> {
        let identity = self.cert.as_deref().zip(self.key_file.as_deref());
        let server = |url: &String| {
            let (scheme, address) = url.split_once("://").unwrap_or_default();
            let authorities = if scheme == "https" { self.cacert.as_deref() } else { None };
            OldServer::new(address, authorities, identity)
        };
        self.urls().iter().map(server).collect()
    }

    /// What the command line leaves open is taken from etcdctl's variables.
    pub(crate) fn or_variables(mut self, variable: impl Fn(&str) -> Option<String>) -> Access {
        if self.endpoints.is_empty() {
            let listed = variable("ETCDCTL_ENDPOINTS").unwrap_or_else(|| "127.0.0.1:2379".to_owned());
            self.endpoints = listed.split(',').map(str::to_owned).collect();
        }
        // Who asks is said in one way: a variable does not contradict the command line.
        if self.user.is_none() {
            self.auth_jwt_token = self.auth_jwt_token.or_else(|| variable("ETCDCTL_AUTH_JWT_TOKEN"));
        }
        if self.auth_jwt_token.is_none() {
            self.user = self.user.or_else(|| variable("ETCDCTL_USER"));
            self.password = self.password.or_else(|| variable("ETCDCTL_PASSWORD"));
        }
        self.cacert = self.cacert.or_else(|| variable("ETCDCTL_CACERT"));
        self.cert = self.cert.or_else(|| variable("ETCDCTL_CERT"));
        self.key_file = self.key_file.or_else(|| variable("ETCDCTL_KEY"));
        self
    }

    /// Takes flags that are not given from etcdctl's environment variables.
    #[must_use]
    pub fn or_environment(self) -> Access {
        self.or_variables(super::variable)
    }

    /// The first member that answers and has a leader, or else the best of the others. The user is logged in there.
    /// Nothing was written to those before it.
    ///
    /// # Errors
    /// No endpoint is reachable, a file cannot be used, or the login is refused.
    pub async fn reach(&self) -> anyhow::Result<Member> {
        let tls = self.tls()?;
        let mut reasons = Vec::new();
        let mut best = None::<(Health, &String, Channel)>;
        for endpoint in &self.endpoints {
            let made = self.endpoint(endpoint, tls.as_ref())?;
            match dial::open(&url(endpoint, tls.is_some()), &made, CONNECTING).await {
                Ok(channel) => {
                    let health = if self.endpoints.len() == 1 { Health::Serving } else { probe(&channel).await };
                    if best.as_ref().is_none_or(|(known, ..)| health > *known) {
                        best = Some((health, endpoint, channel));
                    }
                    if health == Health::Serving {
                        break;
                    }
                }
                Err(error) => reasons.push(format!("{endpoint}: {:#}", anyhow::Error::from(error))),
            }
        }
        let Some((_, endpoint, channel)) = best else {
            bail!("no endpoint reachable. Nothing was written. {}", reasons.join("; "))
        };

        let has_secret = self.user.is_some() || self.auth_jwt_token.is_some();
        if has_secret && !url(endpoint, tls.is_some()).starts_with("https://") {
            ensure!(
                replies(&channel).await,
                "{endpoint} does not reply without TLS, so no password or token was sent. If it has TLS, set --cacert FILE. Nothing was written"
            );
        }

        let token = self.token(endpoint, &channel).await?;
        Ok(Member { endpoint: endpoint.clone(), channel, token })
    }

    fn endpoint(&self, endpoint: &str, tls: Option<&ClientTlsConfig>) -> anyhow::Result<Endpoint> {
        let url = url(endpoint, tls.is_some());
        let made = Endpoint::from_shared(url.clone()).with_context(|| format!("invalid endpoint {endpoint}"))?;
        let made = made.timeout(ANSWERING);
        match tls {
            Some(tls) if url.starts_with("https://") => made.tls_config(tls.clone()).context("invalid TLS files"),
            None if url.starts_with("https://") => {
                bail!("{endpoint}: missing CA: set --cacert FILE or ETCDCTL_CACERT")
            }
            _ => Ok(made),
        }
    }

    /// What encrypts, if anything is named that does.
    fn tls(&self) -> anyhow::Result<Option<ClientTlsConfig>> {
        let read = |file: &String| std::fs::read(file).with_context(|| format!("cannot read {file}"));
        let identity = match (&self.cert, &self.key_file) {
            (Some(cert), Some(key)) => Some(Identity::from_pem(read(cert)?, read(key)?)),
            (None, None) => None,
            _ => bail!("--cert and --key are required together"),
        };
        let Some(cacert) = &self.cacert else {
            ensure!(identity.is_none(), "missing CA: set --cacert FILE or ETCDCTL_CACERT");
            return Ok(None);
        };
        let authorities = valid_authorities(&read(cacert)?).with_context(|| format!("cannot use CA file {cacert}"))?;
        let tls = ClientTlsConfig::new().trust_anchors(authorities);
        Ok(Some(match identity {
            Some(identity) => tls.identity(identity),
            None => tls,
        }))
    }

    /// What shows who asks: the token that was given, or that of a log-in.
    async fn token(&self, endpoint: &str, channel: &Channel) -> anyhow::Result<Option<MetadataValue<Ascii>>> {
        let token = match (&self.auth_jwt_token, &self.user) {
            (Some(token), _) => token.clone(),
            (None, None) => return Ok(None),
            (None, Some(user)) => {
                let (name, password) = name_and_password(user, self.password.as_deref())?;
                let request = AuthenticateRequest { name, password };
                let answered = AuthClient::new(channel.clone()).authenticate(request).await;
                let refused = |status: Status| anyhow::anyhow!("{endpoint}: {}. Nothing was written", status.message());
                answered.map_err(refused)?.into_inner().token
            }
        };
        Ok(Some(token.parse().ok().context("invalid token: it contains control characters")?))
    }
}

impl Member {
    /// The connection, for clients of any service.
    #[must_use]
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// A request with the caller's token.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    /// Reads a range of keys.
    ///
    /// # Errors
    /// The member refuses the request, or does not answer.
    pub async fn range(&self, range: RangeRequest) -> anyhow::Result<RangeResponse> {
        let mut client = KvClient::new(self.channel()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        let answered = client.range(self.request(range)).await;
        Ok(answered.map_err(|status| anyhow::anyhow!("{}: {}", self.endpoint, status.message()))?.into_inner())
    }

    /// Sends a transaction.
    ///
    /// # Errors
    /// The member refuses it, or does not answer. The error says whether it is certain that nothing was written.
    pub async fn write(&mut self, transaction: TxnRequest) -> anyhow::Result<TxnResponse> {
        let answered = KvClient::new(self.channel()).txn(self.request(transaction)).await;
        Ok(answered.map_err(|status| in_words(&self.endpoint, &status))?.into_inner())
    }
}

/// The condition of a member that takes connections, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Silent,
    Leaderless,
    Serving,
}

/// The system accepts connections for a process that hangs, so only an answer shows that a member runs.
async fn probe(channel: &Channel) -> Health {
    match timeout(CONNECTING, MaintenanceClient::new(channel.clone()).status(StatusRequest {})).await {
        Err(_) => Health::Silent,
        Ok(Ok(status)) if status.get_ref().leader == 0 => Health::Leaderless,
        Ok(Err(status)) if status.code() == Code::Unavailable => Health::Leaderless,
        // The status can need a login. The refusal is an answer too.
        Ok(_) => Health::Serving,
    }
}

/// Whether the server replies to a call that holds no secret. A client of HTTP/2 sends its first call without waiting for the server,
/// also to a port that expects TLS.
async fn replies(channel: &Channel) -> bool {
    let mut client = tonic::client::Grpc::new(channel.clone());
    if client.ready().await.is_err() {
        return false;
    }
    let path = "/grpc.health.v1.Health/Check".parse().expect("the path is valid");
    let reply = client.unary(Request::new(()), path, tonic_prost::ProstCodec::<(), ()>::default()).await;
    // Only an error of the transport has a source. A refusal is a reply too.
    reply.err().is_none_or(|status| std::error::Error::source(&status).is_none())
}

/// The certificates of a PEM file that are valid now. rustls does not check the dates of an authority.
fn valid_authorities(pem: &[u8]) -> anyhow::Result<Vec<TrustAnchor<'static>>> {
    let mut valid = RootCertStore::empty();
    let mut out_of_date = None;
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.context("invalid PEM")?;
        let Ok((_, parsed)) = parse_x509_certificate(&certificate) else { continue };
        if parsed.validity().is_valid() {
            valid.add_parsable_certificates([certificate.clone()]);
        } else {
            out_of_date = Some(parsed.subject().to_string());
        }
    }
    match out_of_date {
        _ if !valid.is_empty() => Ok(valid.roots),
        Some(subject) => bail!("the CA certificate {subject} has expired or is not yet valid"),
        None => bail!("it contains no valid certificate"),
    }
}

/// As etcdctl reads an endpoint: what it says of encryption counts, and where it says nothing, whether files were named.
fn url(endpoint: &str, encrypts: bool) -> String {
    let endpoint = endpoint.trim().trim_end_matches('/');
    match endpoint.contains("://") {
        true => endpoint.to_owned(),
        false => format!("{}://{endpoint}", if encrypts { "https" } else { "http" }),
    }
}

fn name_and_password(user: &str, password: Option<&str>) -> anyhow::Result<(String, String)> {
    match (user.split_once(':'), password) {
        (_, Some(password)) => Ok((user.to_owned(), password.to_owned())),
        (Some((name, password)), None) => Ok((name.to_owned(), password.to_owned())),
        (None, None) => {
            bail!("missing password of {user}: set --user NAME:PASSWORD, --password or ETCDCTL_PASSWORD")
        }
    }
}

fn in_words(endpoint: &str, status: &Status) -> anyhow::Error {
    let became = if surely_not_written(status) {
        "Nothing was written"
    } else {
        "The outcome is unknown: it may have been written"
    };
    anyhow::anyhow!("{endpoint}: {}. {became}", status.message())
}

/// Whether a status excludes that the write happened: refusals do, and the ways of saying that the leader never decided it.
fn surely_not_written(status: &Status) -> bool {
    let undecided = [Refusal::NoLeader, Refusal::LeaderChanged, Refusal::Unhealthy];
    match status.code() {
        Code::Unavailable => undecided.iter().any(|refusal| refusal.text() == status.message()),
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::NotFound
        | Code::OutOfRange
        | Code::ResourceExhausted
        | Code::DataLoss
        | Code::Unimplemented => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_encrypted_if_it_says_so_or_files_are_named() {
        let check = |endpoint: &str, encrypts: bool, expected: &str| assert_eq!(url(endpoint, encrypts), expected);
        check("a:1", false, "http://a:1");
        check(" a:1/", true, "https://a:1");
        check("http://a:1", true, "http://a:1");
        check("https://a:1", false, "https://a:1");
        let access = Access { endpoints: vec!["https://a:1".to_owned()], ..Access::default() };
        assert!(
            access.endpoint("https://a:1", None).unwrap_err().to_string().contains("missing CA: set --cacert FILE")
        );
        let half = Access { cert: Some("c".to_owned()), ..Access::default() };
        assert!(half.tls().unwrap_err().to_string().contains("--cert and --key are required together"));
    }

    #[test]
    fn an_authority_that_is_out_of_date_is_not_trusted() {
        let authority = |name: &str, years: [i32; 2]| {
            let mut parameters = rcgen::CertificateParams::default();
            parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
            [parameters.not_before, parameters.not_after] = years.map(|year| rcgen::date_time_ymd(year, 1, 1));
            parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem()
        };
        let past = authority("past", [2011, 2021]);
        let future = authority("future", [4000, 4010]);
        let file = tempfile::NamedTempFile::new().unwrap();
        let access = Access { cacert: Some(file.path().display().to_string()), ..Access::default() };
        for (pem, reason) in [(&*past, "CN=past has expired"), (&future, "not yet valid"), ("", "no valid certificate")]
        {
            std::fs::write(&file, pem).unwrap();
            let refused = format!("{:#}", access.tls().unwrap_err());
            assert!(refused.contains(reason), "{refused}");
        }
        let all = [past, authority("present", [2011, 4000]), future].concat();
        let trusted = valid_authorities(all.as_bytes()).unwrap();
        assert!(matches!(&trusted[..], [only] if only.subject.ends_with(b"present")), "{trusted:?}");
    }

    #[test]
    fn a_user_has_a_password_behind_the_name_or_beside_it() {
        let check =
            |user: &str, password: Option<&str>| name_and_password(user, password).map_err(|error| error.to_string());
        let pair = |name: &str, password: &str| Ok((name.to_owned(), password.to_owned()));
        assert_eq!(check("alice:a:b", None), pair("alice", "a:b"));
        assert_eq!(check("alice", Some("a")), pair("alice", "a"));
        assert_eq!(check("alice:b", Some("a")), pair("alice:b", "a"));
        assert!(check("alice", None).unwrap_err().contains("missing password of alice"));
    }

    #[test]
    fn variables_count_where_the_command_line_is_silent() {
        let variable = |name: &str| {
            let known = ["ENDPOINTS", "CACERT", "CERT", "KEY", "USER", "PASSWORD", "AUTH_JWT_TOKEN"];
            let short = name.strip_prefix("ETCDCTL_")?;
            known.contains(&short).then(|| format!("{short}:1"))
        };
        let all = Access::default().or_variables(variable);
        assert_eq!((all.endpoints, all.cacert.as_deref()), (vec!["ENDPOINTS:1".to_owned()], Some("CACERT:1")));
        assert_eq!((all.auth_jwt_token.as_deref(), all.user), (Some("AUTH_JWT_TOKEN:1"), None));
        let said = Access { user: Some("alice".to_owned()), ..Access::default() }.or_variables(variable);
        assert_eq!((said.user.as_deref(), said.password.as_deref()), (Some("alice"), Some("PASSWORD:1")));
        assert_eq!(said.auth_jwt_token, None);
        let silent = Access::default().or_variables(|_| None);
        assert_eq!((silent.endpoints, silent.user), (vec!["127.0.0.1:2379".to_owned()], None));
    }

    #[test]
    fn what_surely_did_not_happen_is_told_from_what_nobody_knows() {
        for refusal in [Refusal::NoLeader, Refusal::PermissionDenied, Refusal::NoSpace, Refusal::Unhealthy] {
            assert!(surely_not_written(&refusal.into()), "{refusal}");
        }
        for refusal in [Refusal::TimedOut, Refusal::TimedOutLeaderFailed, Refusal::Stopped] {
            assert!(!surely_not_written(&refusal.into()), "{refusal}");
        }
        assert!(!surely_not_written(&Status::cancelled("Timeout expired")));
    }
}
