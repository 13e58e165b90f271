//! Tests of a connection on which one end only encrypts, and the other only decrypts.

use std::io::IoSlice;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::{CipherSuiteCommon, CryptoProvider, ring};
use tokio_rustls::rustls::{SupportedCipherSuite, Tls13CipherSuite, version};

use super::Authority;
use crate::signatures::provider;
use crate::{ClientCertificates, MaybeTls, MutualTls};

/// AES-GCM with a key that lasts for ten records, instead of sixteen million.
fn short_lived_keys() -> Arc<CryptoProvider> {
    let usual = ring::cipher_suite::TLS13_AES_256_GCM_SHA384.tls13().unwrap();
    let common = CipherSuiteCommon { confidentiality_limit: 10, ..usual.common };
    let suite = Box::leak(Box::new(Tls13CipherSuite { common, ..*usual }));
    Arc::new(CryptoProvider { cipher_suites: vec![SupportedCipherSuite::Tls13(suite)], ..provider() })
}

#[tokio::test]
async fn all_bytes_arrive_across_key_updates_although_the_receiver_never_answers() {
    let authority = Authority::new();
    authority.sign("server", &[(rcgen::DnType::CommonName, "server")]);
    let settings = authority.settings(ClientCertificates::Required);
    let connector =
        TlsConnector::from(Arc::new(settings.load_connecting(short_lived_keys(), &[&version::TLS13]).unwrap()));
    let acceptor = MutualTls::new(settings).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    near.set_nodelay(true).unwrap();
    let (far, _) = listener.accept().await.unwrap();
    let (near, far) = tokio::join!(connector.connect("localhost".try_into().unwrap(), near), acceptor.accept(far));
    let (near, encryptor) = MaybeTls::Encrypted(Box::new(near.unwrap().into())).into_sender();
    let (far, decryptor) = far.unwrap().into_receiver().unwrap();
    let mut encryptor = encryptor.unwrap();
    let mut decryptor = decryptor.unwrap();
    far.set_nonblocking(false).unwrap();

    for round in 0..1000_usize {
        let sent = vec![round.to_le_bytes()[0]; 1 + round * 997 % 20_000];
        assert_eq!(encryptor.encrypt(&[IoSlice::new(&sent)]).unwrap(), sent.len());
        while !encryptor.send(&near).unwrap() {
            near.writable().await.unwrap();
        }

        let mut received = Vec::<u8>::new();
        while received.len() < sent.len() {
            let mut buffer = [0; 3000];
            let bytes = decryptor.read(&far, &mut buffer).unwrap();
            assert_ne!(bytes, 0, "the connection has ended");
            received.extend(&buffer[..bytes]);
        }
        assert!(received == sent && decryptor.is_drained(), "round {round}");
    }
}
