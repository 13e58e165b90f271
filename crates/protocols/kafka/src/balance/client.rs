//! A client of one broker: connects with TLS and SASL as configured, and sends requests. Decides nothing.

use std::path::Path;

use anyhow::{Context as _, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use frontend::security::credentials::Reloaded;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes};
use ring::rand::{SecureRandom as _, SystemRandom};
use tls::{Connector, MaybeTls};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;

use crate::auth::sasl::client::{ScramClient, plain_message};
use crate::auth::sasl::{MECHANISMS, Mechanism};
use crate::error::shown;
use crate::records::{Endpoint, RegisterBrokerRecord};
use crate::settings::BrokerClientSettings;
use crate::wire::decode;

const USER_KEY: &str = "kafka.broker_sasl_user_file";

/// The largest response. A replica takes 22 bytes, and a topic its name and 3 more.
const RESPONSE_BYTES: u32 = 16 << 20;

/// The first version of DescribeLogDirs with the size of the volume.
const LOG_DIRS_VERSION: i16 = 4;

/// Kafka's security protocols, by their numbers.
const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// The listener of the brokers, and the credentials for it.
pub(crate) struct BrokerClient {
    listener: String,
    tls: Option<Connector>,
    login: Option<Reloaded<Login>>,
}

/// Deliberately without `Debug`: nothing prints the password.
#[derive(PartialEq)]
struct Login {
    mechanism: (&'static str, Mechanism),
    user: String,
    password: String,
}

impl BrokerClient {
    /// Reads the files, which are relative to `base`. `None`: `kafka.broker_listener` is not set.
    ///
    /// # Errors
    /// A sentence that names the key.
    pub(crate) fn read(settings: &BrokerClientSettings, base: &Path) -> Result<Option<BrokerClient>, String> {
        let Some(listener) = settings.listener.clone() else { return Ok(None) };
        let path = |file: &Option<String>| file.as_ref().map(|file| base.join(file));
        let certificate = path(&settings.tls_certificate);
        let key = path(&settings.tls_key);
        let identity = certificate.as_deref().zip(key.as_deref());
        let tls = path(&settings.tls_authorities).map(|authorities| Connector::new(&authorities, identity));
        let tls = tls.transpose().map_err(|error| format!("kafka.broker_tls_*: {error}"))?;
        let mechanism = settings.sasl_mechanism;
        let login =
            path(&settings.sasl_user_file).map(|file| Reloaded::open(USER_KEY, move || Login::read(mechanism, &file)));
        Ok(Some(BrokerClient { listener, tls, login: login.transpose()? }))
    }

    /// A client of a broker's first listener without TLS and SASL, if it has one.
    pub(crate) fn anonymous(broker: &RegisterBrokerRecord) -> Option<BrokerClient> {
        let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.security_protocol == 0)?;
        Some(BrokerClient { listener: endpoint.name.clone(), tls: None, login: None })
    }

    /// Connects and logs in. The caller limits the time.
    pub(crate) async fn connect(&self, broker: &RegisterBrokerRecord) -> anyhow::Result<MaybeTls> {
        let Endpoint { host, port, .. } = self.endpoint(broker)?;
        let address = || format!("{}:{port}", shown(host));
        let socket = node::connect(&format!("{host}:{port}")).await;
        let socket = socket.with_context(|| format!("cannot connect to {}", address()))?;
        let mut stream = match &self.tls {
            Some(tls) => {
                tls.connect(host, socket).await.with_context(|| format!("TLS handshake with {} failed", address()))?
            }
            None => MaybeTls::Plain(socket),
        };
        if let Some(login) = &self.login {
            login.get().authenticate(&mut stream).await.context("SASL authentication failed")?;
        }
        Ok(stream)
    }

    /// Asks a broker for all its log directories. The caller limits the time.
    pub(super) async fn describe_log_dirs(
        &self,
        broker: &RegisterBrokerRecord,
    ) -> anyhow::Result<DescribeLogDirsResponse> {
        let Endpoint { host, port, .. } = self.endpoint(broker)?;
        let mut stream = self.connect(broker).await?;
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response = exchange(&mut stream, &request, LOG_DIRS_VERSION).await;
        let response = response.with_context(|| format!("DescribeLogDirs at {}:{port} failed", shown(host)))?;
        match ResponseError::try_from_code(response.error_code) {
            None => Ok(response),
            Some(ResponseError::ClusterAuthorizationFailed) => {
                bail!("DescribeLogDirs is denied: allow the members' user Describe on the cluster")
            }
            Some(error) => bail!("DescribeLogDirs failed: {error}"),
        }
    }

    /// The configuration decides about TLS, so a broker cannot make the member send its password unencrypted.
    fn endpoint<'b>(&self, broker: &'b RegisterBrokerRecord) -> anyhow::Result<&'b Endpoint> {
        let listener = &self.listener;
        let Some(endpoint) = broker.endpoints.iter().find(|endpoint| endpoint.name.eq_ignore_ascii_case(listener))
        else {
            let names: Vec<&str> = broker.endpoints.iter().map(|endpoint| &*endpoint.name).collect();
            bail!("it has no listener {listener} (kafka.broker_listener), only {}", shown(&names.join(", ")));
        };
        let configured = SECURITY_PROTOCOLS[usize::from(self.tls.is_some()) + 2 * usize::from(self.login.is_some())];
        let used = usize::try_from(endpoint.security_protocol).ok().and_then(|number| SECURITY_PROTOCOLS.get(number));
        ensure!(
            used == Some(&configured),
            "its listener {listener} uses {}, and the member {configured}: check kafka.broker_tls_authorities and \
             kafka.broker_sasl_user_file",
            used.unwrap_or(&"an unknown security protocol")
        );
        Ok(endpoint)
    }
}

impl Login {
    fn read(mechanism: &str, file: &Path) -> Result<Login, String> {
        let mut users = settings::users::passwords(USER_KEY, file).map_err(|error| error.to_string())?;
        let count: usize = users.values().map(Vec::len).sum();
        let only = if count == 1 { users.pop_first() } else { None };
        let Some((user, passwords)) = only else {
            return Err(format!("{USER_KEY} has {count} users: {} needs one line `user:password`", file.display()));
        };
        let password = passwords.concat();
        let mechanism = MECHANISMS.into_iter().find(|(name, _)| *name == mechanism);
        Ok(Login { mechanism: mechanism.expect("the key takes only known mechanisms"), user, password })
    }

    async fn authenticate(&self, stream: &mut MaybeTls) -> anyhow::Result<()> {
        let (name, mechanism) = self.mechanism;
        let handshake = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(name));
        let offered = exchange(stream, &handshake, 1).await?;
        if offered.error_code != 0 {
            let names: Vec<&str> = offered.mechanisms.iter().map(StrBytes::as_str).collect();
            bail!("the listener offers {}, and kafka.broker_sasl_mechanism is {name}", shown(&names.join(", ")));
        }
        let Mechanism::Scram(hash) = mechanism else {
            return send_token(stream, plain_message(&self.user, &self.password)).await.map(drop);
        };
        let mut nonce = [0; 18];
        SystemRandom::new().fill(&mut nonce).map_err(|_| anyhow!("the system has no random numbers"))?;
        let client = ScramClient::new(hash, &self.user, &STANDARD.encode(nonce));
        let challenge = send_token(stream, client.first_message()).await?;
        let password = self.password.clone();
        let answered = spawn_blocking(move || client.answer(&password, &challenge)).await?;
        let (answer, proof) = answered.map_err(anyhow::Error::msg)?;
        ensure!(proof.is_in(&send_token(stream, answer).await?), "the broker's SCRAM signature is wrong");
        Ok(())
    }
}

async fn send_token(stream: &mut MaybeTls, token: String) -> anyhow::Result<Bytes> {
    let response = exchange(stream, &SaslAuthenticateRequest::default().with_auth_bytes(token.into()), 2).await?;
    ensure!(response.error_code == 0, "the broker refuses the user or the password in kafka.broker_sasl_user_file");
    Ok(response.auth_bytes)
}

/// Sends a request and reads its response.
pub(crate) async fn exchange<R: Request<Response: Send + 'static>>(
    stream: &mut MaybeTls,
    request: &R,
    version: i16,
) -> anyhow::Result<R::Response> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(StrBytes::from_static_str("conclave")));
    let mut frame = vec![0; 4];
    header.encode(&mut frame, R::header_version(version))?;
    request.encode(&mut frame, version)?;
    let length = u32::try_from(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    stream.write_all(&frame).await?;
    stream.flush().await?;

    let length = stream.read_u32().await.context("no response")?;
    ensure!(length <= RESPONSE_BYTES, "the response has {length} bytes: the limit is {RESPONSE_BYTES}");
    let mut response = Vec::new();
    stream.take(length.into()).read_to_end(&mut response).await?;
    ensure!(response.len() == length as usize, "the connection closed within the response");
    let mut response = Bytes::from(response);
    ResponseHeader::decode(&mut response, R::Response::header_version(version))?;
    spawn_blocking(move || decode(&response, version)).await?.context("invalid response")
}
