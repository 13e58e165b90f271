//! The SASL handshake (KIP-43, KIP-152): the client learns the versions, chooses a mechanism, and proves
//! its password. Anything else closes the connection.

use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::security::credentials::{self, Reloaded};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    ApiKey, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::StrBytes;
use node::Meter;
use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::connection::parse_request;
use super::quorum::api_versions;
use super::requests::body;
use super::shared::Shared;
use super::transport::{Limit, Transport};
use crate::auth::sasl::{Exchange, Hash, MECHANISMS, Step, Users};
use crate::records::UserScramCredentialRecord;
use crate::tables::{SCRAM, read_row, scram_key};
use crate::wire::{Frame, encode};

/// The largest request before the client is known.
const LIMIT: Limit = ("the limit before authentication", 64 << 10);

/// How long a login may take, as long as a TLS handshake.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before the end of a connection whose login failed (`connection.failed.authentication.delay.ms`). Clients try again at once.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// What a request of the client leads to.
enum Next {
    Answer(Bytes),
    /// The client is this user.
    Proven(String, Bytes),
    /// The client hears this if there is an answer, and the connection closes.
    Refused(Option<Bytes>, String),
}

/// The login of one client.
struct Login<'f> {
    shared: &'f Shared,
    users: &'f Reloaded<Users>,
    meter: &'f Meter,
    /// The user of the last token, if it exists.
    known_user: Option<String>,
    /// The mechanism and how far it is, once the client has chosen it.
    exchange: Option<(&'static str, Exchange)>,
}

/// The user at the other end. `None`: the connection closes.
pub(super) async fn log_in(
    shared: &Shared,
    users: &Reloaded<Users>,
    transport: &mut Transport,
    meter: &Meter,
) -> io::Result<Option<String>> {
    let client = transport.client;
    let mut login = Login { shared, users, meter, known_user: None, exchange: None };
    let proven = timeout(LOGIN_TIMEOUT, login.run(transport)).await;
    proven.unwrap_or_else(|_| {
        info!(%client, "connection closed: authentication timed out after {LOGIN_TIMEOUT:?}");
        Ok(None)
    })
}

impl Login<'_> {
    async fn run(&mut self, transport: &mut Transport) -> io::Result<Option<String>> {
        let client = transport.client;
        loop {
            let Some(mut request) = transport.receive(|_| LIMIT).await? else { return Ok(None) };
            let login = match request.key {
                Some(ApiKey::SaslAuthenticate) => Some(credentials::Login::begin(Some(self.meter), None, None).await),
                _ => None,
            };

            // The request is read as a broker's: a tool's request ends the connection here.
            request.held.acquire_permit(&self.shared.pools, None, request.bytes.len()).await;
            let next = match parse_request(self.shared, self.meter, request.bytes, client).await {
                Some(Ok(frame)) => self.take(&frame),
                Some(Err(answer)) => Some(Next::Answer(answer)),
                None => None,
            };
            drop(request.held);

            match next {
                Some(Next::Answer(answer)) => transport.send(answer).await?,
                Some(Next::Proven(user, answer)) => {
                    login.expect("only SaslAuthenticate proves a user").succeed(&format!("User:{user}"));
                    transport.send(answer).await?;
                    return Ok(Some(user));
                }
                Some(Next::Refused(answer, cause)) => {
                    warn!(%client, "authentication failed: {cause}");
                    match login {
                        Some(login) => {
                            login.fail(self.known_user.as_ref().map(|user| format!("User:{user}")).as_deref()).await;
                        }
                        None => Audit::of_meter(Kind::Refusal, self.meter).operation("request").end(Outcome::Denied),
                    }
                    sleep(FAILURE_PAUSE).await;
                    if let Some(answer) = answer {
                        transport.send(answer).await?;
                    }
                    return Ok(None);
                }
                None => return Ok(None),
            }
        }
    }

    /// `None`: there is no answer in the request's version, and the connection closes.
    fn take(&mut self, frame: &Frame) -> Option<Next> {
        match (frame.key, self.exchange.take()) {
            (ApiKey::ApiVersions, exchange) => {
                self.exchange = exchange;
                encode(&api_versions(self.shared, frame.version), frame.version)
                    .map(|answer| Next::Answer(frame.answer(&answer)))
            }
            (ApiKey::SaslHandshake, None) => self.choose(frame),
            (ApiKey::SaslAuthenticate, Some((mechanism, exchange))) => self.advance(frame, mechanism, exchange),
            (ApiKey::SaslHandshake | ApiKey::SaslAuthenticate, _) => {
                Some(Next::Refused(None, "SaslHandshake and SaslAuthenticate came in the wrong order".to_owned()))
            }
            (key, _) => {
                let cause = format!(
                    "{key:?} came before SaslHandshake. `listener.security.protocol.map` of the client needs SASL_PLAINTEXT or \
                     SASL_SSL for the controllers"
                );
                Some(Next::Refused(None, cause))
            }
        }
    }

    fn choose(&mut self, frame: &Frame) -> Option<Next> {
        let request: SaslHandshakeRequest = body(frame);
        let enabled = MECHANISMS.iter().filter(|(name, _)| self.shared.settings.has_mechanism(name));
        let chosen = enabled.clone().find(|(name, _)| *name == &*request.mechanism);
        self.exchange = chosen.map(|&(name, mechanism)| (name, Exchange::Begun(mechanism)));
        let error = if chosen.is_some() { 0 } else { ResponseError::UnsupportedSaslMechanism.code() };
        let names = enabled.map(|(name, _)| StrBytes::from_static_str(name));
        let response = SaslHandshakeResponse::default().with_error_code(error).with_mechanisms(names.collect());
        let answer = frame.answer(&encode(&response, frame.version)?);
        Some(match chosen {
            Some(_) => Next::Answer(answer),
            None => {
                // The client has not proven anything yet, so it does not get to write long lines into the log.
                let shown: String = request.mechanism.chars().take(64).collect();
                Next::Refused(Some(answer), format!("unsupported mechanism {shown:?}"))
            }
        })
    }

    fn advance(&mut self, frame: &Frame, mechanism: &'static str, exchange: Exchange) -> Option<Next> {
        let request: SaslAuthenticateRequest = body(frame);
        let users = self.users.get();
        self.known_user = exchange.known_user(&request.auth_bytes, &users);
        let recorded = |user: &str, hash| credential(self.shared, user, hash);
        let step = nonce().and_then(|nonce| exchange.step(&request.auth_bytes, &nonce, &users, recorded));
        let response = SaslAuthenticateResponse::default();
        let answer = |response: SaslAuthenticateResponse| Some(frame.answer(&encode(&response, frame.version)?));
        Some(match step {
            Ok(Step::Challenge(exchange, text)) => {
                self.exchange = Some((mechanism, exchange));
                Next::Answer(answer(response.with_auth_bytes(text.into()))?)
            }
            Ok(Step::Proven { user, proof }) => Next::Proven(user, answer(response.with_auth_bytes(proof.into()))?),
            Err(cause) => {
                // The same text for all causes: it must not tell which users there are.
                let text = format!("Authentication failed: invalid credentials with SASL mechanism {mechanism}");
                let refused = response
                    .with_error_code(ResponseError::SaslAuthenticationFailed.code())
                    .with_error_message(Some(StrBytes::from_string(text)));
                Next::Refused(answer(refused), format!("{mechanism}: {cause}"))
            }
        })
    }
}

/// The credential of a user of the cluster, as `kafka-configs` makes them.
fn credential(shared: &Shared, user: &str, hash: Hash) -> Option<UserScramCredentialRecord> {
    shared.member.view().get(SCRAM, &scram_key(user, hash as i8)).map(|row| read_row(row.value()))
}

/// A text that nobody can foretell.
fn nonce() -> Result<String, String> {
    let mut bytes = [0; 24];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "the system has no random numbers")?;
    Ok(STANDARD.encode(bytes))
}
