//! Encrypted connections, on a port of their own and on the plain one, and who a client's certificate says it is.

use std::net::SocketAddr;
use std::path::Path;

use conclave_zookeeper::ZooKeeperOptions;
use frontend::{TlsFiles, TlsPolicy};
use test_kit::Authority;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::client::{AUTH, CREATE, Client, Member, Raw, WHO_AM_I, buffer, create, patient_options};

/// Certificates for a server and a client, signed by one authority.
fn certificates() -> Authority {
    let authority = Authority::default();
    for name in ["server", "client"] {
        authority.sign(name, "localhost", Some("example"));
    }
    authority
}

fn options(folder: &Path, mode: TlsPolicy) -> ZooKeeperOptions {
    let mut options = ZooKeeperOptions { super_x509: Some("CN=root".to_owned()), ..patient_options() };
    options.listener.tls_mode = Some(mode);
    options.listener.tls = TlsFiles {
        certificate: Some("server.pem".to_owned()),
        key: Some("server.key".to_owned()),
        client_authorities: Some("authority.pem".to_owned()),
        client_optional: true,
    };
    options.tls = options.listener.acceptor("zookeeper", folder, &[]).unwrap();
    options
}

async fn connect(authority: &Authority, address: SocketAddr, with_certificate: bool) -> Client<TlsStream<TcpStream>> {
    let socket = authority.connect(&address.to_string(), with_certificate.then_some("client"), None).await;
    Client::establish(Raw { socket }, 40_000, 0, [0; 16]).await
}

#[tokio::test]
async fn encrypted_and_plain_clients_share_the_plain_port() {
    let authority = certificates();
    let member = Member::start(options(authority.folder(), TlsPolicy::Optional)).await;
    let mut plain = member.client().await;
    assert_eq!(plain.call(CREATE, &create("/plain", 0)).await.code, 0);
    for address in [member.address, member.secure_address] {
        let mut encrypted = connect(&authority, address, false).await;
        assert_eq!(encrypted.call(CREATE, &create("/plain", 0)).await.code, -110);
    }
    let mut unencrypted = Raw { socket: TcpStream::connect(member.secure_address).await.unwrap() };
    unencrypted.send(b"ruok").await;
    assert_ne!(unencrypted.rest().await, b"imok", "the port for encrypted connections answers no others");
}

#[tokio::test]
async fn where_tls_is_required_no_port_is_plain() {
    let authority = certificates();
    let member = Member::start(options(authority.folder(), TlsPolicy::Required)).await;
    for address in [member.address, member.secure_address] {
        let mut encrypted = connect(&authority, address, true).await;
        assert_eq!(encrypted.call(CREATE, &create(&format!("/{}", address.port()), 0)).await.code, 0);
        let mut unencrypted = Raw { socket: TcpStream::connect(address).await.unwrap() };
        unencrypted.send(b"ruok").await;
        assert_ne!(unencrypted.rest().await, b"imok");
    }
    assert_eq!(member.reports.answer("conf").unwrap()["secure_client_port"], member.address.port());
}

#[tokio::test]
async fn a_certificate_is_an_identity() {
    let authority = certificates();
    let member = Member::start(options(authority.folder(), TlsPolicy::Optional)).await;
    let mut client = connect(&authority, member.secure_address, true).await;
    // Proven by the connection already, so there is nothing to add; without a certificate there is nobody to be.
    let add = [&0_i32.to_be_bytes()[..], &buffer(b"x509"), &buffer(b"")].concat();
    assert_eq!(client.call(AUTH, &add).await.code, 0);
    let mut nobody = connect(&authority, member.secure_address, false).await;
    assert_eq!(nobody.call(AUTH, &add).await.code, -115);
    let told = client.call(WHO_AM_I, &[]).await.body;
    let expected = [
        2_i32.to_be_bytes().to_vec(),
        [buffer(b"ip"), buffer(b"127.0.0.1")].concat(),
        [buffer(b"x509"), buffer(b"CN=client,O=example")].concat(),
    ];
    assert_eq!(told, expected.concat());

    // A node for this certificate alone: its owner may, a stranger may not.
    let access = [&1_i32.to_be_bytes()[..], &31_i32.to_be_bytes(), &buffer(b"x509"), &buffer(b"CN=client,O=example")];
    let own = [buffer(b"/own"), buffer(b""), access.concat(), 0_i32.to_be_bytes().to_vec()].concat();
    assert_eq!(client.call(CREATE, &own).await.code, 0);
    assert_eq!(client.call(CREATE, &create("/own/child", 0)).await.code, 0);
    let mut stranger = member.client().await;
    assert_eq!(stranger.call(CREATE, &create("/own/other", 0)).await.code, -102);
}
