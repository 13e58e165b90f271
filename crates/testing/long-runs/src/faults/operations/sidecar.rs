//! A proxy that gives the lab's plain clients TLS and a login. One runs for each machine, on the lab's host of that member.
//!
//! It reads the machine's address and the credentials for each connection, so it follows the operator's changes.
//! It never repeats or moves a request: when the member's connection ends, the client's does too.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum Login {
    /// The name of a certificate in the folder `clients`.
    Certificate(&'static str),
    /// The name of a password file there, for `AUTH`.
    Redis(&'static str),
    /// SASL PLAIN as the user `broker`.
    Kafka,
    /// The client logs in with each request.
    Own,
}

const PORTS: [(u16, Login); 9] = [
    (2379, Login::Certificate("etcd-root")),
    (2181, Login::Certificate("zookeeper-root")),
    (9093, Login::Kafka),
    (9876, Login::Certificate("rocketmq-broker")),
    (8848, Login::Own),
    (9848, Login::Own),
    (8761, Login::Own),
    (26379, Login::Redis("sentinel.password")),
    (6379, Login::Redis("redis.password")),
];
const GRPC_PORTS: [u16; 2] = [2379, 9848];

/// The file beside the workstation's folder that has the address of a machine.
pub(super) fn address_file(home: &Path, machine: &str) -> PathBuf {
    home.with_file_name(format!("{machine}.address"))
}

struct Sidecar {
    home: PathBuf,
    machine: String,
}

/// Its arguments are the workstation's folder and the machine's name.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> anyhow::Result<()> {
    let mut arguments = crate::arguments();
    let (home, machine) = arguments.next().zip(arguments.next()).context("use `cargo xtask operations`")?;
    let sidecar = Arc::new(Sidecar { home: home.into(), machine });
    let mut ports = JoinSet::new();
    for (port, login) in PORTS {
        ports.spawn(Arc::clone(&sidecar).serve(port, login));
    }
    ports.join_next().await.context("no port")??
}

impl Sidecar {
    async fn serve(self: Arc<Self>, port: u16, login: Login) -> anyhow::Result<()> {
        let listener = TcpListener::bind(("0.0.0.0", port)).await?;
        loop {
            let (mut client, _) = listener.accept().await?;
            let sidecar = Arc::clone(&self);
            // After any error the client sees a closed connection.
            tokio::spawn(async move {
                client.set_nodelay(true)?;
                let mut member = tokio::time::timeout(CONNECT_TIMEOUT, sidecar.connect(port, login)).await??;
                anyhow::Ok(tokio::io::copy_bidirectional(&mut client, &mut member).await?)
            });
        }
    }

    async fn connect(&self, port: u16, login: Login) -> anyhow::Result<TlsStream<TcpStream>> {
        let clients = self.home.join("clients");
        let mut roots = RootCertStore::empty();
        for authority in CertificateDer::pem_file_iter(clients.join("members-ca.pem"))? {
            roots.add(authority?)?;
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots);
        let mut settings = match login {
            Login::Certificate(name) => {
                let chain = vec![CertificateDer::from_pem_file(clients.join(format!("{name}.pem")))?];
                builder
                    .with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(clients.join(format!("{name}.key")))?)?
            }
            _ => builder.with_no_client_auth(),
        };
        if GRPC_PORTS.contains(&port) {
            settings.alpn_protocols.push(b"h2".into());
        }

        let socket = TcpStream::connect((fs::read_to_string(address_file(&self.home, &self.machine))?, port)).await?;
        socket.set_nodelay(true)?;
        let name = self.machine.clone().try_into()?;
        let mut member = TlsConnector::from(Arc::new(settings)).connect(name, socket).await?;

        match login {
            Login::Redis(file) => log_in_at_redis(&mut member, fs::read_to_string(clients.join(file))?.trim()).await?,
            Login::Kafka => log_in_at_kafka(&mut member, &fs::read_to_string(clients.join("kafka.users"))?).await?,
            Login::Certificate(_) | Login::Own => {}
        }
        Ok(member)
    }
}

async fn log_in_at_redis(member: &mut TlsStream<TcpStream>, password: &str) -> anyhow::Result<()> {
    member.write_all(format!("AUTH {password}\r\n").as_bytes()).await?;
    let mut reply = [0; 5];
    member.read_exact(&mut reply).await?;
    ensure!(reply == *b"+OK\r\n", "the password is refused");
    Ok(())
}

/// Sends `SaslHandshake` in version 1, and `SaslAuthenticate` in version 0.
async fn log_in_at_kafka(member: &mut TlsStream<TcpStream>, users: &str) -> anyhow::Result<()> {
    let password = users.lines().find_map(|line| line.strip_prefix("broker:")).context("no user broker")?;
    let handshake = b"\0\x11\0\x01\0\0\0\x01\0\0\0\x05PLAIN".to_vec();
    let login = [b"\0\x24\0\0\0\0\0\x02\0\0", &framed(format!("\0broker\0{password}").as_bytes())?[..]].concat();
    for request in [handshake, login] {
        member.write_all(&framed(&request)?).await?;
        let mut answer = vec![0; member.read_u32().await?.try_into()?];
        member.read_exact(&mut answer).await?;
        // The error code follows the correlation ID.
        ensure!(answer.get(4..6) == Some(&[0, 0]), "the login is refused");
    }
    Ok(())
}

fn framed(bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    Ok([&u32::try_from(bytes.len())?.to_be_bytes(), bytes].concat())
}
