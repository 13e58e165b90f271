//! Authorities that have expired, or are not yet valid.

use rcgen::date_time_ymd;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::HandshakeKind;
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::server::danger::ClientCertVerifier as _;
use tokio_rustls::rustls::version::{TLS12, TLS13};

use super::*;
use crate::clients::ClientVerifier;
use crate::{MutualTls, ValidityPeriod, WARNING_SECONDS, certificate_refusal, expiry};

const OUT_OF_DATE: &str = "the CA certificate CN=authority has expired or is not yet valid";

/// Always of the same name.
fn parameters(years: [i32; 2]) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.distinguished_name.push(DnType::CommonName, "authority");
    [parameters.not_before, parameters.not_after] = years.map(|year| date_time_ymd(year, 1, 1));
    parameters
}

/// An authority of these years, with a server and a client that are valid at all times.
fn authority(years: [i32; 2]) -> Authority {
    let issuer = CertifiedIssuer::self_signed(parameters(years), KeyPair::generate().unwrap()).unwrap();
    let authority = Authority { folder: tempfile::tempdir().unwrap(), issuer };
    trust(&authority, &[authority.issuer.pem()]);
    for name in ["server", "client"] {
        authority.sign(name, &[(DnType::CommonName, name)]);
    }
    authority
}

fn trust(authority: &Authority, certificates: &[String]) {
    fs::write(authority.path().join("authority.pem"), certificates.concat()).unwrap();
}

/// The certificate of the authority's key for other years.
fn renewed(authority: &Authority, years: [i32; 2]) -> String {
    parameters(years).self_signed(authority.issuer.key()).unwrap().pem()
}

/// Why the authority's server refuses its client.
async fn refusal(authority: &Authority, clients: ClientCertificates) -> Option<String> {
    let acceptor = Acceptor::new(authority.settings(clients)).unwrap();
    authority.meet(&acceptor, Some("client")).await.err().map(|error| certificate_refusal(&error).unwrap())
}

/// The results of the member that dials, and of the one that is dialled.
async fn members_meet(dialling: &Authority, dialled: &Authority) -> [Result<(), String>; 2] {
    let [dialling, dialled] =
        [dialling, dialled].map(|end| MutualTls::new(end.settings(ClientCertificates::Required)).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (near, far) = tokio::join!(TcpStream::connect(listener.local_addr().unwrap()), listener.accept());
    let ends = tokio::join!(dialling.connect("localhost:1", near.unwrap()), dialled.accept(far.unwrap().0));
    [ends.0, ends.1].map(|end| end.map(drop).map_err(|error| error.to_string()))
}

#[tokio::test]
async fn clients_of_an_authority_that_is_out_of_date_are_refused() {
    for years in [[2011, 2021], [4000, 4010]] {
        for clients in [ClientCertificates::Required, ClientCertificates::Optional] {
            assert_eq!(refusal(&authority(years), clients).await.as_deref(), Some(OUT_OF_DATE), "{years:?}");
        }
    }
}

#[test]
fn the_dates_of_an_authority_count_at_each_handshake() {
    let authority = authority([2020, 2040]);
    let provider = Arc::new(crate::signatures::provider());
    let clients = ClientVerifier::new(vec![authority.issuer.der().clone()], true, &provider).unwrap();
    let client = CertificateDer::from_pem_file(authority.path().join("client.pem")).unwrap();
    let ValidityPeriod { begin_seconds: begin, end_seconds: end, .. } =
        ValidityPeriod::of(authority.issuer.der()).unwrap();
    let accepted = [begin - 1, begin, end, end + 1].map(|seconds| {
        clients.verify_client_cert(&client, &[], UnixTime::since_unix_epoch(Duration::from_secs(seconds))).is_ok()
    });
    assert_eq!(accepted, [false, true, true, false]);
}

#[tokio::test]
async fn an_expired_authority_beside_a_valid_one_of_the_same_name_locks_nobody_out() {
    let old = authority([2011, 2021]);
    let new = authority([2020, 4000]);
    for (valid, pem) in [(&new, new.issuer.pem()), (&old, renewed(&old, [2020, 4000]))] {
        for file in [[old.issuer.pem(), pem.clone()], [pem.clone(), old.issuer.pem()]] {
            trust(valid, &file);
            assert_eq!(refusal(valid, ClientCertificates::Required).await, None);
            assert_eq!(members_meet(valid, valid).await, [Ok(()), Ok(())]);
        }
    }
    // The name alone does not carry the clients of the old key over.
    trust(&old, &[old.issuer.pem(), new.issuer.pem()]);
    assert_eq!(refusal(&old, ClientCertificates::Required).await.as_deref(), Some(OUT_OF_DATE));
}

#[tokio::test]
async fn members_refuse_a_member_of_an_expired_authority_in_both_directions() {
    let old = authority([2011, 2021]);
    let new = authority([2020, 4000]);
    for end in [&old, &new] {
        trust(end, &[old.issuer.pem(), new.issuer.pem()]);
    }
    let [dialling, _] = members_meet(&new, &old).await;
    let [_, dialled] = members_meet(&old, &new).await;
    for refused in [dialling.unwrap_err(), dialled.unwrap_err()] {
        assert!(refused.contains(OUT_OF_DATE), "{refused}");
    }
}

#[tokio::test]
async fn sessions_are_resumed_only_where_no_certificate_is_asked_for() {
    let authority = authority([2020, 4000]);
    let kinds = [
        (ClientCertificates::Ignored, HandshakeKind::Resumed),
        (ClientCertificates::Optional, HandshakeKind::Full),
        (ClientCertificates::Required, HandshakeKind::Full),
    ];
    for (version, (clients, second)) in [&TLS12, &TLS13].into_iter().flat_map(|version| kinds.map(|k| (version, k))) {
        let settings = authority.settings(clients);
        let mut config = settings.load_connecting(Arc::new(ring::default_provider()), &[version]).unwrap();
        config.resumption = tokio_rustls::rustls::client::Resumption::default();
        let connector = TlsConnector::from(Arc::new(config));
        let acceptor = Acceptor::new(settings).unwrap();
        for expected in [HandshakeKind::Full, second] {
            let (near, far) = tokio::io::duplex(64 * 1024);
            let name = ServerName::try_from("localhost").unwrap();
            let (client, server) = tokio::join!(connector.connect(name, near), acceptor.accept(far));
            let mut client = client.unwrap();
            let mut server = server.unwrap();
            // Tickets arrive before this byte.
            server.write_all(b"!").await.unwrap();
            client.read_u8().await.unwrap();
            assert_eq!(server.get_ref().1.handshake_kind(), Some(expected), "{version:?}, {clients:?}");
        }
    }
}

#[test]
fn certificates_get_a_warning_for_their_last_two_weeks_until_they_are_renewed() {
    let authority = authority([2020, 2040]);
    let settings = authority.settings(ClientCertificates::Required);
    let at = |seconds| expiry::warnings(&settings, UnixTime::since_unix_epoch(Duration::from_secs(seconds)));
    let end = ValidityPeriod::of(authority.issuer.der()).unwrap().end_seconds;
    let remedy = format!("renew \"CN=authority\" in {}", authority.path().join("authority.pem").display());
    assert_eq!(at(end - WARNING_SECONDS - 1), [""; 0]);
    assert_eq!(at(end - WARNING_SECONDS), [format!("CA certificate expires soon, in 336 h: {remedy}")]);
    assert_eq!(at(end + 1), [format!("CA certificate has expired: {remedy}")]);
    // Another key does not help the clients of this one, and neither does a renewal that begins too late.
    for other in [self::authority([2020, 9000]).issuer.pem(), renewed(&authority, [2041, 9000])] {
        trust(&authority, &[authority.issuer.pem(), other]);
        assert_eq!(at(end).len(), 1);
    }
    trust(&authority, &[authority.issuer.pem(), renewed(&authority, [2039, 9000])]);
    assert_eq!(at(end + 1), [""; 0]);
    let own = at(ValidityPeriod::in_file(&settings.certificate).unwrap()[0].end_seconds - 7200);
    assert!(own.len() == 1 && own[0].starts_with("certificate expires soon, in 2 h: renew \"CN=server\""), "{own:?}");
}
