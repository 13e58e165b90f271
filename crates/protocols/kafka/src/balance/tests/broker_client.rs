//! The client for DescribeLogDirs, against a pretended broker on a port of its own.

use bytes::Bytes;
use kafka_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use kafka_protocol::messages::{
    ApiKey, DescribeLogDirsResponse, RequestHeader, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeResponse,
};
use kafka_protocol::protocol::Decodable as _;
use tempfile::TempDir;
use tls::{Acceptor, ClientCertificates};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::auth::sasl::{Exchange, MECHANISMS, Step, Users};
use crate::balance::BrokerClient;
use crate::records::{Endpoint, RegisterBrokerRecord};
use crate::settings::{BrokerClientSettings, Settings};
use crate::wire::encode;

/// A certificate for `localhost` that is its own CA, and files of users.
fn files() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate = made.cert.pem();
    let key = made.signing_key.serialize_pem();
    let users = [("user", "\u{feff}alice : secret\r\n"), ("wrong", "alice:guess"), ("two", "alice:a\nbob:b")];
    for (name, text) in [("cert", &*certificate), ("key", &*key)].into_iter().chain(users) {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn settings(has_tls: bool, login: Option<(&str, &'static str)>) -> BrokerClientSettings {
    let file = |name: &str| has_tls.then(|| name.to_owned());
    BrokerClientSettings {
        listener: Some("internal".to_owned()),
        tls_authorities: file("cert"),
        tls_certificate: file("cert"),
        tls_key: file("key"),
        sasl_user_file: login.map(|(file, _)| file.to_owned()),
        sasl_mechanism: login.map_or("PLAIN", |(_, mechanism)| mechanism),
    }
}

/// Answers until the client closes the connection. `last` follows the length of the answer to DescribeLogDirs.
async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, users: Users, last: (u32, Bytes)) -> Option<()> {
    let mut exchange = None;
    loop {
        let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
        stream.read_exact(&mut frame).await.ok()?;
        let key = ApiKey::try_from(i16::from(frame[1])).unwrap();
        let version = i16::from(frame[3]);
        let mut body = Bytes::from(frame);
        RequestHeader::decode(&mut body, key.request_header_version(version)).unwrap();
        let answer = match key {
            ApiKey::SaslHandshake => {
                let chosen = MECHANISMS.iter().find(|(name, _)| body.ends_with(name.as_bytes()));
                exchange = Some(Exchange::Begun(chosen.unwrap().1));
                encode(&SaslHandshakeResponse::default(), version)
            }
            ApiKey::SaslAuthenticate => {
                let token = SaslAuthenticateRequest::decode(&mut body, version).unwrap().auth_bytes;
                let (code, text) = match exchange.take().unwrap().step(&token, "nonce", &users, |_, _| None) {
                    Ok(Step::Challenge(next, text)) => {
                        exchange = Some(next);
                        (0, text)
                    }
                    Ok(Step::Proven { proof, .. }) => (0, proof),
                    Err(_) => (58, String::new()),
                };
                encode(&SaslAuthenticateResponse::default().with_error_code(code).with_auth_bytes(text.into()), version)
            }
            _ => {
                stream.write_all(&[&last.0.to_be_bytes(), &last.1[..]].concat()).await.ok()?;
                return stream.shutdown().await.ok();
            }
        };
        let answer = [&[0; 5][..4 + usize::from(key.response_header_version(version) > 0)], &answer?].concat();
        stream.write_u32(u32::try_from(answer.len()).unwrap()).await.ok()?;
        stream.write_all(&answer).await.ok()?;
        stream.flush().await.ok()?;
    }
}

fn framed(response: &DescribeLogDirsResponse) -> (u32, Bytes) {
    let frame = [&[0; 5], &encode(response, 4).unwrap()[..]].concat();
    (u32::try_from(frame.len()).unwrap(), frame.into())
}

/// The size of the volume that the client hears from a broker with this security protocol.
async fn ask(
    settings: &BrokerClientSettings,
    security_protocol: i16,
    last: Option<(u32, Bytes)>,
) -> Result<i64, String> {
    let folder = files();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let path = |name| folder.path().join(name);
    let acceptor = Acceptor::new(tls::Settings {
        certificate: path("cert"),
        key: path("key"),
        client_authorities: Some(path("cert")),
        clients: ClientCertificates::Required,
        application_protocols: Vec::new(),
    });
    let acceptor = acceptor.unwrap();
    let users = Users::read("users", &path("user")).unwrap();
    let directory = DescribeLogDirsResult::default().with_total_bytes(1000);
    let last = last.unwrap_or_else(|| framed(&DescribeLogDirsResponse::default().with_results(vec![directory])));
    tokio::spawn(async move {
        let (socket, _) = listener.accept().await.ok()?;
        match security_protocol % 2 {
            0 => serve(socket, users, last).await,
            _ => serve(acceptor.accept(socket).await.ok()?, users, last).await,
        }
    });
    let endpoint = Endpoint { name: "INTERNAL".to_owned(), host: "localhost".to_owned(), port, security_protocol };
    let broker = RegisterBrokerRecord { endpoints: vec![endpoint], ..RegisterBrokerRecord::default() };
    let response = BrokerClient::read(settings, folder.path())?.unwrap().describe_log_dirs(&broker).await;
    response.map(|response| response.results[0].total_bytes).map_err(|error| format!("{error:#}"))
}

#[tokio::test]
async fn the_client_speaks_all_security_protocols() {
    assert_eq!(ask(&settings(false, None), 0, None).await, Ok(1000));
    assert_eq!(ask(&settings(true, None), 1, None).await, Ok(1000));
    assert_eq!(ask(&settings(false, Some(("user", "SCRAM-SHA-512"))), 2, None).await, Ok(1000));
    assert_eq!(ask(&settings(true, Some(("user", "PLAIN"))), 3, None).await, Ok(1000));
}

#[tokio::test]
async fn each_failure_names_its_cause() {
    let plain = settings(false, None);
    let denied = DescribeLogDirsResponse::default().with_error_code(31);
    let elsewhere = BrokerClientSettings { listener: Some("EXTERNAL".to_owned()), ..plain.clone() };
    for (settings, protocol, last, expected) in [
        (&elsewhere, 0, None, "no listener EXTERNAL (kafka.broker_listener), only INTERNAL"),
        (&settings(true, Some(("user", "PLAIN"))), 2, None, "uses SASL_PLAINTEXT, and the member SASL_SSL"),
        (&settings(false, Some(("wrong", "PLAIN"))), 2, None, "refuses the user or the password"),
        (&settings(false, Some(("two", "PLAIN"))), 2, None, "kafka.broker_sasl_user_file has 2 users"),
        (&plain, 0, Some(framed(&denied)), "Describe on the cluster"),
        (&plain, 0, Some((u32::MAX, Bytes::new())), "the limit is 16777216"),
        (&plain, 0, Some((9, Bytes::from_static(b"ab"))), "closed within the response"),
        (&plain, 0, Some((16, Bytes::from_static(b"\0\0\0\0\0\0\0\0\0\0\0\xff\xff\xff\xff\x0f"))), "invalid response"),
    ] {
        let error = ask(settings, protocol, last).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_key_without_effect_is_refused() {
    let default = Settings::default().broker_client;
    assert!(default.check().is_empty() && settings(true, Some(("user", "PLAIN"))).check().is_empty());
    let alone = BrokerClientSettings { tls_key: Some("key".to_owned()), ..default };
    assert_eq!(alone.check(), ["kafka.broker_tls_key requires kafka.broker_tls_certificate"]);
}
