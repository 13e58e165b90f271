//! Authentication by SASL, as brokers and tools do it. Other requests are refused before it.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use frontend::view::browser::BrowseErrorKind::{LoginNeeded, NotAllowed};
use frontend::view::browser::{Caller, Query};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use ring::{digest, hmac, pbkdf2};
use tempfile::TempDir;

use crate::client::{CLUSTER_ID, Client, Member, fetch};

/// Error codes.
const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
const UNSUPPORTED_MECHANISM: i16 = 33;
const ILLEGAL_STATE: i16 = 34;
const AUTHENTICATION_FAILED: i16 = 58;

/// What SCRAM calculates with.
#[derive(Clone, Copy)]
struct Scram {
    mechanism: &'static str,
    digest: &'static digest::Algorithm,
    mac: hmac::Algorithm,
    derivation: pbkdf2::Algorithm,
}

const SCRAM_SHA_256: Scram = Scram {
    mechanism: "SCRAM-SHA-256",
    digest: &digest::SHA256,
    mac: hmac::HMAC_SHA256,
    derivation: pbkdf2::PBKDF2_HMAC_SHA256,
};
const SCRAM_SHA_512: Scram = Scram {
    mechanism: "SCRAM-SHA-512",
    digest: &digest::SHA512,
    mac: hmac::HMAC_SHA512,
    derivation: pbkdf2::PBKDF2_HMAC_SHA512,
};

impl Scram {
    fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let mut salted = vec![0; self.digest.output_len()];
        pbkdf2::derive(self.derivation, NonZeroU32::new(iterations).unwrap(), salt, password.as_bytes(), &mut salted);
        salted
    }

    fn sign(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.mac, key), text).as_ref().to_vec()
    }

    /// Logs in. The error is the code of the refusal.
    async fn log_in(self, client: &mut Client, user: &str, password: &str) -> Result<(), i16> {
        choose(client, self.mechanism).await?;
        let first = format!("n={user},r=abc");
        let challenge = prove(client, format!("n,,{first}").as_bytes()).await?;
        let parts: Vec<&str> = challenge.split(',').map(|part| &part[2..]).collect();
        let [nonce, salt, iterations] = parts[..] else { panic!("{challenge}") };
        assert!(nonce.len() > 20 && nonce.starts_with("abc"), "{challenge}");
        let salted = self.salted(password, &STANDARD.decode(salt).unwrap(), iterations.parse().unwrap());
        let key = self.sign(&salted, b"Client Key");
        let answer = format!("c=biws,r={nonce}");
        let signed = format!("{first},{challenge},{answer}");
        let signature = self.sign(digest::digest(self.digest, &key).as_ref(), signed.as_bytes());
        let proof: Vec<u8> = key.iter().zip(signature).map(|(one, other)| one ^ other).collect();
        let verified = prove(client, format!("{answer},p={}", STANDARD.encode(proof)).as_bytes()).await?;
        let server = self.sign(&self.sign(&salted, b"Server Key"), signed.as_bytes());
        assert_eq!(verified, format!("v={}", STANDARD.encode(server)), "the server knows the user");
        Ok(())
    }
}

async fn choose(client: &mut Client, mechanism: &'static str) -> Result<(), i16> {
    let request = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism));
    let answer = client.ask(&request, 1).await;
    assert_eq!(answer.mechanisms.is_empty(), answer.error_code == ILLEGAL_STATE);
    assert_eq!(answer.mechanisms.contains(&request.mechanism), answer.error_code == 0);
    if answer.error_code == 0 { Ok(()) } else { Err(answer.error_code) }
}

async fn prove(client: &mut Client, token: &[u8]) -> Result<String, i16> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(token.to_vec().into());
    let answer = client.ask(&request, 2).await;
    let text = String::from_utf8(answer.auth_bytes.to_vec()).unwrap();
    if answer.error_code == 0 { Ok(text) } else { Err(answer.error_code) }
}

pub(crate) async fn plain(client: &mut Client, user: &str, password: &str) -> Result<(), i16> {
    choose(client, "PLAIN").await?;
    prove(client, format!("\0{user}\0{password}").as_bytes()).await.map(|_| ())
}

/// A member with the users `broker` and `guest`. Only `broker` has rights.
async fn member() -> (Member, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users");
    std::fs::write(&users, "broker:secret\nguest:guest\n").unwrap();
    let settings = [
        ("kafka.sasl_users", users.to_str().unwrap()),
        ("kafka.authorization", "true"),
        ("kafka.super_users", "User:broker"),
    ];
    (Member::start(&settings).await, folder)
}

#[tokio::test(flavor = "multi_thread")]
async fn users_of_the_configuration_log_in_by_each_mechanism() {
    let (member, _folder) = member().await;
    for scram in [SCRAM_SHA_256, SCRAM_SHA_512] {
        let mut client = member.connect().await;
        // Clients ask for the versions first, and again once they are known.
        client.ask(&ApiVersionsRequest::default(), 0).await;
        assert_eq!(scram.log_in(&mut client, "broker", "secret").await, Ok(()));
        client.ask(&ApiVersionsRequest::default(), 4).await;
        assert_eq!(client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await.error_code, 0);
        let mut client = member.connect().await;
        assert_eq!(scram.log_in(&mut client, "broker", "guess").await, Err(AUTHENTICATION_FAILED));
        assert_eq!(client.receive().await, None, "the connection closes");
    }
    let mut broker = member.connect().await;
    assert_eq!(plain(&mut broker, "broker", "secret").await, Ok(()));
    assert_eq!(broker.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await.error_code, 0);
    assert_eq!(choose(&mut broker, "PLAIN").await, Err(ILLEGAL_STATE), "it is known already");
    let mut guest = member.connect().await;
    assert_eq!(plain(&mut guest, "guest", "guest").await, Ok(()));
    let refused = guest.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await;
    assert_eq!(refused.error_code, CLUSTER_AUTHORIZATION_FAILED, "the user is the principal");
}

/// Gives the user `carol` the password `song`, for SCRAM-SHA-512 alone.
async fn add_carol(broker: &mut Client) {
    let added = ScramCredentialUpsertion::default()
        .with_name(StrBytes::from_static_str("carol"))
        .with_mechanism(2)
        .with_iterations(8192)
        .with_salt(b"salt".to_vec().into())
        .with_salted_password(SCRAM_SHA_512.salted("song", b"salt", 8192).into());
    let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![added]);
    assert_eq!(broker.ask(&request, 0).await.results[0].error_code, 0);
}

async fn delete_carol(broker: &mut Client) {
    let deleted = ScramCredentialDeletion::default().with_name(StrBytes::from_static_str("carol")).with_mechanism(2);
    let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![deleted]);
    assert_eq!(broker.ask(&request, 0).await.results[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn users_of_the_cluster_log_in_by_scram() {
    let (member, _folder) = member().await;
    let mut broker = member.connect().await;
    plain(&mut broker, "broker", "secret").await.unwrap();
    broker.fetch(1, 0).await;
    let scram = SCRAM_SHA_512;
    add_carol(&mut broker).await;
    let mut carol = member.connect().await;
    assert_eq!(scram.log_in(&mut carol, "carol", "song").await, Ok(()));
    let mut carol = member.connect().await;
    assert_eq!(SCRAM_SHA_256.log_in(&mut carol, "carol", "song").await, Err(AUTHENTICATION_FAILED));

    delete_carol(&mut broker).await;
    let mut carol = member.connect().await;
    assert_eq!(scram.log_in(&mut carol, "carol", "song").await, Err(AUTHENTICATION_FAILED));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_takes_the_users_of_the_port_and_applies_their_acls() {
    let (member, _folder) = member().await;
    let mut broker = member.connect().await;
    plain(&mut broker, "broker", "secret").await.unwrap();
    broker.fetch(1, 0).await;
    add_carol(&mut broker).await;

    let browser = member.running.views[0].browser().unwrap();
    let operator =
        Caller { address: "127.0.0.1:4000".parse().unwrap(), is_operator: true, sees_all: false, login: None };
    let refusal = |caller: &Caller| browser.list(caller, "brokers", &Query::default()).err().map(|error| error.kind);
    assert_eq!(refusal(&operator), Some(LoginNeeded));
    for (user, password) in [("broker", "guess"), ("broker", ""), ("carol", "secret"), ("nobody", "")] {
        assert_eq!(browser.login(&operator, user, password).await.unwrap_err().kind, LoginNeeded, "{user}");
    }
    let mut caller = operator.clone();
    for (user, password, expected) in
        [("broker", "secret", None), ("guest", "guest", Some(NotAllowed)), ("carol", "song", Some(NotAllowed))]
    {
        caller.login = Some(browser.login(&operator, user, password).await.unwrap());
        assert_eq!(refusal(&caller), expected, "{user}");
    }
    delete_carol(&mut broker).await;
    assert_eq!(refusal(&caller), Some(LoginNeeded), "the login ends with its credential");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_else_is_answered_before_authentication() {
    let (member, _folder) = member().await;
    let allocation = [0, 67, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let mut unknown = member.connect().await;
    unknown.ask(&ApiVersionsRequest::default(), 4).await;
    unknown.send(&allocation).await;
    assert_eq!(unknown.receive().await, None);
    // Nor in the middle of it.
    let mut unknown = member.connect().await;
    choose(&mut unknown, "PLAIN").await.unwrap();
    unknown.send(&allocation).await;
    assert_eq!(unknown.receive().await, None);
    let mut large = member.connect().await;
    large.send(&[0; 65 * 1024]).await;
    assert_eq!(large.receive().await, None);
    let mut kerberos = member.connect().await;
    assert_eq!(choose(&mut kerberos, "GSSAPI").await, Err(UNSUPPORTED_MECHANISM));
    assert_eq!(kerberos.receive().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_users_refuses_authentication_and_stays_open() {
    let member = Member::start(&[]).await;
    let mut client = member.connect().await;
    assert_eq!(choose(&mut client, "PLAIN").await, Err(ILLEGAL_STATE));
    assert_eq!(client.ask(&fetch(CLUSTER_ID, 1, 0, 0), 17).await.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_users_of_a_new_cluster_log_in_by_the_enabled_mechanism_alone() {
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users");
    std::fs::write(&users, "broker:secret\n").unwrap();
    let settings = [("kafka.first_scram_users", users.to_str().unwrap()), ("kafka.sasl_mechanisms", "SCRAM-SHA-512")];
    let member = Member::start(&settings).await;
    let mut broker = member.connect().await;
    assert_eq!(SCRAM_SHA_512.log_in(&mut broker, "broker", "secret").await, Ok(()));
    let records = broker.fetch(1, 0).await.records.unwrap();
    assert_eq!(records.windows(6).filter(|bytes| bytes == b"broker").count(), 2, "brokers learn both credentials");
    for mechanism in ["PLAIN", "SCRAM-SHA-256"] {
        assert_eq!(choose(&mut member.connect().await, mechanism).await, Err(UNSUPPORTED_MECHANISM));
    }
}
