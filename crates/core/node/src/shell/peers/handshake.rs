//! Handshake between two members, and its errors.
//!
//! The connecting member (the *dialler*) sends a *greeting*: magic bytes, the greeting's version, and its identity. The
//! listener responds with a code of one byte and a payload. Numbers are little-endian.
//!
//! The greeting has version 4: a length of four bytes, the purpose, four numbers, three strings, and the dialler's
//! release. Further bytes are left for later releases. The response is 16 with a length and the listener's release,
//! 17 (refused) or 18 (removed). A greeting of another version gets 1, which all releases read. Each refusal carries
//! its reason, as a string with a length of two bytes.
//!
//! Afterwards the members use only the formats that both support: see [`member::release`].

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use member::codec::{Reader, Writer};
use member::initial_revision::is_mark;
use member::release::{BASE_VERSION, FeatureLevel, Release, too_old};
use raft::{Lane, NodeId};
use tls::MaybeTls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::identity::PeerIdentityError;
use super::peer_set::UNKNOWN_PEERS_MAX;
use member::id_of;

const MAGIC: [u8; 4] = *b"CNCL";
/// The version of the greeting.
const VERSION: u16 = 4;
/// Maximum bytes of a greeting, and of the release in a response.
const GREETING_MAX: usize = 16 * 1024;

/// Response codes.
const OTHER_VERSION: u8 = 1;
const WELCOME: u8 = 16;
const REFUSED: u8 = 17;
const REMOVED: u8 = 18;
/// Maximum bytes of the reason of a refusal.
const TEXT_MAX: usize = 512;

/// The prefix of the refusal of a changed data folder. Diallers match on it, so no release may change it.
pub(super) const OTHER_FOLDER: &str = "data folder of member";

/// The first bytes of HTTP requests. Probes and tools of other systems send them to the peer port.
const HTTP: [[u8; 4]; 6] = [*b"GET ", *b"HEAD", *b"POST", *b"PUT ", *b"DELE", *b"OPTI"];
const END_OF_HEAD: &[u8] = b"\r\n\r\n";
/// Maximum bytes that are read of an HTTP request.
const REQUEST_MAX: u64 = 8 * 1024;

/// The use of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Messages of one lane: control messages or bulk data.
    Lane(Lane),
    /// One snapshot.
    Snapshot,
}

/// The content of a greeting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Handshake {
    /// The ensemble's name.
    pub(super) ensemble: String,
    /// The ensemble's ID. While the dialler does not know it, this is 0 or a placeholder for the initial revision.
    pub(super) ensemble_id: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) purpose: Purpose,
    /// The ID of the dialler's data folder: see `identity`.
    pub(super) folder: u64,
    /// The dialler's name, for a listener whose membership does not have it yet.
    pub(super) name: String,
    /// The dialler's peer address, so that the listener can connect back.
    pub(super) address: String,
    /// The formats and tables that the dialler supports.
    pub(super) release: Release,
}

/// The reason why a peer connection failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error("{0}")]
    Broken(#[from] io::Error),
    #[error("handshake timed out")]
    TimedOut,
    #[error("not a Conclave member: is a client using the peer port?")]
    Foreign,
    #[error("HTTP request on the peer port")]
    Http,
    #[error("TLS handshake failed: {0}")]
    Handshake(io::Error),
    #[error("the peer uses TLS, but this member has no certificate: set peers.tls_certificate")]
    Encrypted,
    #[error("member {} does not use TLS: configure it, or set peers.tls_optional for the transition", .0.0)]
    Plain(NodeId),
    #[error("unsupported greeting {0} (supported: {VERSION}): start a newer version of this member")]
    Version(u16),
    #[error("version mismatch: {}", too_old(*.0))]
    TooOld(u16),
    #[error("version mismatch: the version of member {} {reason}. Upgrade that member", id_of(*.from))]
    Release { from: NodeId, reason: String },
    #[error(
        "wrong member: the peer expected member {} of cluster {:?}, this is member {} of cluster {:?}. Check members.peer",
        handshake.to.0, handshake.ensemble, own.0, ensemble
    )]
    WrongMember { handshake: Box<Handshake>, own: NodeId, ensemble: String },
    #[error("member {} connected to itself: duplicate members.peer, or a second process with the same ID", .0.0)]
    Itself(NodeId),
    #[error("unknown member {} of cluster {:?}: add it with `conclave member add`", .0.from.0, .0.ensemble)]
    NotAMember(Box<Handshake>),
    #[error("unknown member {} of cluster {:?}: too many unknown members are connected (limit {UNKNOWN_PEERS_MAX})", .0.from.0, .0.ensemble)]
    TooManyUnknownPeers(Box<Handshake>),
    #[error("member {} was removed from cluster {:?}", .0.from.0, .0.ensemble)]
    Removed(Box<Handshake>),
    #[error(
        "cluster ID mismatch: member {} has {:016x}, this member has {own:016x}. They were bootstrapped separately. Check \
         members.peer. If it is right, find the members that have your data, and empty the data folders of the others",
        handshake.from.0, handshake.ensemble_id
    )]
    OtherEnsemble { handshake: Box<Handshake>, own: u64 },
    #[error(
        "backup or first_revision mismatch with member {}: all members of a new cluster need the same restored backup, or the \
         same first_revision. Correct the wrong member, beginning with an empty data folder", id_of(*.0)
    )]
    OtherBeginning(NodeId),
    #[error(
        "{OTHER_FOLDER} {} changed: {reason}. If its disk was lost, remove the member and add it again with an empty \
         data folder",
        id_of(*from)
    )]
    NotItself { from: NodeId, reason: PeerIdentityError },
    #[error("cannot accept member {} yet: {reason}. Check the disk of the member that refuses", id_of(*from))]
    Unsaved { from: NodeId, reason: PeerIdentityError },
    #[error(
        "member number mismatch: member {} is number {} here, and number {} in the cluster. If the member was removed before, \
         start it with an empty data folder", id_of(*own), own.0, number.0
    )]
    Numbered { own: NodeId, number: NodeId },
    #[error("{0}")]
    Veto(String),
    #[error("this member was removed from the cluster: {0}")]
    Expelled(String),
    #[error("connection refused by the peer: {0}")]
    Refused(String),
}

impl HandshakeError {
    /// The error for a failed check of the dialler's data folder. The dialler concludes from `NotItself` that this
    /// member has data, so a failed write gets another error, after which the dialler just retries.
    pub(super) fn of_identity(from: NodeId, reason: PeerIdentityError) -> HandshakeError {
        match reason {
            PeerIdentityError::OtherFolder { .. } => HandshakeError::NotItself { from, reason },
            PeerIdentityError::Unwritten(_) => HandshakeError::Unsaved { from, reason },
        }
    }
}

/// Checks that a peer's release works with this one, in an ensemble of this level.
pub(super) fn check_release(level: &FeatureLevel, from: NodeId, release: &Release) -> Result<(), HandshakeError> {
    if release.newest < BASE_VERSION {
        return Err(HandshakeError::TooOld(release.newest));
    }
    level.check(release).map_err(|reason| HandshakeError::Release { from, reason })
}

impl Handshake {
    /// Whether the greeting assigns a new member number to this member (see `member::numbering`). It does if an
    /// existing ensemble expects a higher number at this address. That number must have this member's ID, unless
    /// `any_id` is set.
    pub(super) fn gives_number_to(&self, own: NodeId, any_id: bool) -> bool {
        let is_addressee = id_of(self.to) == id_of(own) || (any_id && self.knows_ensemble());
        self.to > own && is_addressee && self.ensemble_id != 0
    }

    /// Whether the dialler belongs to an ensemble that exists.
    pub(super) fn knows_ensemble(&self) -> bool {
        self.ensemble_id != 0 && !is_mark(self.ensemble_id)
    }

    fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u8(self.purpose.code());
        for number in [self.from.0, self.to.0, self.folder, self.ensemble_id] {
            writer.u64(number);
        }
        [&self.ensemble, &self.name, &self.address].into_iter().for_each(|text| writer.text(text));
        self.release.write(&mut writer);

        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&VERSION.to_le_bytes());
        put_counted(&mut bytes, writer);
        bytes
    }

    /// Sends the greeting, and returns the listener's release.
    pub(super) async fn send(&self, stream: &mut MaybeTls) -> Result<Release, HandshakeError> {
        stream.write_all(&self.encode()).await?;
        stream.flush().await?;
        match stream.read_u8().await? {
            WELCOME => {
                let mut reader = Reader::new(get_counted(stream).await?);
                Release::read(&mut reader).ok_or(HandshakeError::Foreign)
            }
            OTHER_VERSION => Err(HandshakeError::TooOld(VERSION - 1)),
            REFUSED => Err(HandshakeError::Refused(get_text(stream).await?)),
            REMOVED => Err(HandshakeError::Expelled(get_text(stream).await?)),
            _ => Err(HandshakeError::Foreign),
        }
    }

    /// Reads a greeting.
    pub(super) async fn receive(stream: &mut MaybeTls) -> Result<Handshake, HandshakeError> {
        let mut magic = [0; 4];
        stream.read_exact(&mut magic).await?;
        if HTTP.contains(&magic) {
            return Err(HandshakeError::Http);
        }
        if magic != MAGIC {
            return Err(HandshakeError::Foreign);
        }
        match stream.read_u16_le().await? {
            VERSION => {
                let mut reader = Reader::new(get_counted(stream).await?);
                Handshake::read(&mut reader).ok_or(HandshakeError::Foreign)
            }
            version => {
                // Discard the rest: closing a socket with unread bytes resets it, and the refusal would be lost.
                let _ = stream.read(&mut [0; 4 * TEXT_MAX]).await?;
                // Up to version 3, the greeting and the peer protocol share their number.
                Err(if version < VERSION { HandshakeError::TooOld(version) } else { HandshakeError::Version(version) })
            }
        }
    }

    /// Decodes a greeting. It ignores trailing fields of later releases.
    fn read(reader: &mut Reader) -> Option<Handshake> {
        let purpose = Purpose::of(reader.u8()?)?;
        let from = reader.node()?;
        let to = reader.node()?;
        let folder = reader.u64()?;
        let ensemble_id = reader.u64()?;
        let ensemble = reader.text()?;
        let name = reader.text()?;
        let address = reader.text()?;
        let release = Release::read(reader)?;
        Some(Handshake { ensemble, ensemble_id, from, to, purpose, folder, name, address, release })
    }

    /// Accepts a greeting.
    pub(super) async fn welcome(stream: &mut MaybeTls, own: &Release) -> io::Result<()> {
        let mut writer = Writer::default();
        own.write(&mut writer);
        let mut bytes = vec![WELCOME];
        put_counted(&mut bytes, writer);
        stream.write_all(&bytes).await?;
        stream.flush().await
    }

    /// Refuses a greeting, with the reason.
    pub(super) async fn refuse(stream: &mut MaybeTls, problem: &HandshakeError) -> io::Result<()> {
        let code = match problem {
            HandshakeError::Version(_) | HandshakeError::TooOld(..VERSION) => OTHER_VERSION,
            HandshakeError::Removed(_) => REMOVED,
            _ => REFUSED,
        };
        let mut bytes = vec![code];
        put_text(&mut bytes, &problem.to_string());
        stream.write_all(&bytes).await?;
        stream.flush().await
    }
}

impl Purpose {
    fn code(self) -> u8 {
        match self {
            Purpose::Lane(Lane::Control) => 0,
            Purpose::Lane(Lane::Bulk) => 1,
            Purpose::Snapshot => 2,
        }
    }

    fn of(code: u8) -> Option<Purpose> {
        [Purpose::Lane(Lane::Control), Purpose::Lane(Lane::Bulk), Purpose::Snapshot]
            .into_iter()
            .find(|purpose| purpose.code() == code)
    }
}

fn put_counted(bytes: &mut Vec<u8>, writer: Writer) {
    let length = u32::try_from(writer.length()).expect("names and addresses are bounded");
    bytes.extend_from_slice(&length.to_le_bytes());
    writer.finish().iter().for_each(|part| bytes.extend_from_slice(part));
}

async fn get_counted(stream: &mut MaybeTls) -> Result<Bytes, HandshakeError> {
    let length = stream.read_u32_le().await? as usize;
    if length > GREETING_MAX {
        return Err(HandshakeError::Foreign);
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes.into())
}

/// Responds to an HTTP request on the peer port with 404 and the addresses for clients.
pub(super) async fn reject_http(stream: &mut MaybeTls, clients: &BTreeMap<String, String>) -> io::Result<()> {
    let rest = drain_request(stream).await?;
    let served: Vec<String> = clients.iter().map(|(protocol, address)| format!("{protocol} at {address}")).collect();
    let served = served.join(", ");
    let body = format!("This is the peer port. Clients connect to: {served}.\n");
    let head = "HTTP/1.1 404 Not Found\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n";
    stream.write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes()).await?;
    stream.shutdown().await?;
    // Closing a socket with unread bytes resets it, and the response would be lost. So discard the request's body until
    // the client closes.
    tokio::io::copy(&mut stream.take(rest), &mut tokio::io::sink()).await?;
    Ok(())
}

/// Discards the head of an HTTP request. Returns the bytes that remain of [`REQUEST_MAX`].
async fn drain_request(stream: &mut MaybeTls) -> io::Result<u64> {
    let mut head = Vec::new();
    let mut rest = stream.take(REQUEST_MAX);
    while !head.windows(END_OF_HEAD.len()).any(|bytes| bytes == END_OF_HEAD) {
        if rest.read_buf(&mut head).await? == 0 {
            break;
        }
    }
    Ok(rest.limit())
}

/// Appends a string, truncated to [`TEXT_MAX`] bytes. The configuration bounds names, so only error messages are cut.
fn put_text(bytes: &mut Vec<u8>, text: &str) {
    let mut end = text.len().min(TEXT_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    let length = u16::try_from(end).expect("bounded by TEXT_MAX");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(&text.as_bytes()[..end]);
}

async fn get_text(stream: &mut MaybeTls) -> Result<String, HandshakeError> {
    let length = usize::from(stream.read_u16_le().await?);
    if length > TEXT_MAX {
        return Err(HandshakeError::Foreign);
    }
    let mut text = vec![0; length];
    stream.read_exact(&mut text).await?;
    String::from_utf8(text).map_err(|_| HandshakeError::Foreign)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use state::TableId;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(30);

    #[test]
    fn a_full_disk_at_the_first_handshake_is_not_reported_as_a_changed_data_folder() {
        let says_changed =
            |reason| HandshakeError::of_identity(NodeId(2), reason).to_string().starts_with(OTHER_FOLDER);
        assert!(says_changed(PeerIdentityError::OtherFolder { known: 1, found: 2 }));
        assert!(!says_changed(PeerIdentityError::Unwritten(std::io::ErrorKind::StorageFull.into())));
    }

    /// Sends a request in pieces, asserts that no response comes before the last piece, and returns the response.
    async fn answer_to(pieces: &[&[u8]], last: &[u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let member = tokio::spawn(async move {
            let mut stream = MaybeTls::Plain(listener.accept().await.unwrap().0);
            assert!(matches!(Handshake::receive(&mut stream).await, Err(HandshakeError::Http)));
            reject_http(&mut stream, &BTreeMap::from([("notes".to_owned(), "localhost:9000".to_owned())]))
                .await
                .unwrap();
        });
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        for piece in pieces {
            stream.write_all(piece).await.unwrap();
            let answered = timeout(Duration::from_millis(5), stream.readable()).await.is_ok();
            assert!(!answered, "the response came before the request was complete");
        }
        stream.write_all(last).await.unwrap();
        let mut answer = String::new();
        timeout(TEST_TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
        drop(stream);
        timeout(TEST_TIMEOUT, member).await.unwrap().unwrap();
        answer
    }

    fn greeting() -> Handshake {
        Handshake {
            ensemble: "e".into(),
            ensemble_id: 0x0102,
            from: NodeId(1),
            to: NodeId(2),
            purpose: Purpose::Lane(Lane::Bulk),
            folder: 0x0304,
            name: "m1".into(),
            address: "h:1".into(),
            release: Release { name: "1.0".into(), oldest: 3, newest: 4, tables: [TableId(0x80)].into() },
        }
    }

    /// A failure of this test means that the wire format has changed incompatibly.
    #[test]
    fn the_wire_format_of_greetings_is_stable() {
        let hex: String = greeting().encode().iter().map(|byte| format!("{byte:02x}")).collect();
        let numbers = "0100000000000000020000000000000004030000000000000201000000000000";
        let texts = "0100000065020000006d3103000000683a31";
        let release = "030000000400000003000000312e300100000080";
        assert_eq!(hex, format!("434e434c04004700000001{numbers}{texts}{release}"));
    }

    /// Sends a greeting to a listener that runs `answer`.
    async fn greet<F>(answer: fn(MaybeTls) -> F) -> Result<Release, HandshakeError>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let member = tokio::spawn(async move { answer(MaybeTls::Plain(listener.accept().await.unwrap().0)).await });
        let mut stream = MaybeTls::Plain(TcpStream::connect(address).await.unwrap());
        let greeted = timeout(TEST_TIMEOUT, greeting().send(&mut stream)).await.unwrap();
        timeout(TEST_TIMEOUT, member).await.unwrap().unwrap();
        greeted
    }

    #[tokio::test]
    async fn the_handshake_exchanges_both_releases() {
        let welcomed = greet(|mut stream| async move {
            assert_eq!(Handshake::receive(&mut stream).await.unwrap(), greeting());
            Handshake::welcome(&mut stream, &greeting().release).await.unwrap();
        });
        assert_eq!(welcomed.await.unwrap(), greeting().release);

        let removed = greet(|mut stream| async move {
            let received = Box::new(Handshake::receive(&mut stream).await.unwrap());
            Handshake::refuse(&mut stream, &HandshakeError::Removed(received)).await.unwrap();
        });
        assert!(matches!(removed.await, Err(HandshakeError::Expelled(reason)) if reason.contains("was removed")));
    }

    #[test]
    fn a_peer_below_the_base_level_is_refused_by_a_cluster_of_any_level() {
        let check = |newest| check_release(&FeatureLevel::default(), NodeId(2), &Release::own(&[], newest));
        let refusal = check(10).unwrap_err().to_string();
        assert!(refusal.contains("only peer protocol 10") && refusal.contains("replace them together"), "{refusal}");
        assert!(check(11).is_ok());
    }

    #[tokio::test]
    async fn an_http_request_is_read_before_it_is_answered() {
        let short: [&[u8]; 4] = [b"GET ", b"/version HTTP/1.1\r\n", b"Host: here\r", b"\n\r"];
        let with_a_body: [&[u8]; 1] = [b"POST /leases HTTP/1.1\r\nContent-Length: 4\r\n\r"];
        let endless: [&[u8]; 1] = [b"GET "];
        let full = vec![b'x'; usize::try_from(REQUEST_MAX).unwrap()];
        for (pieces, last) in [(&short[..], &b"\n"[..]), (&with_a_body, b"\nbody"), (&endless, &full)] {
            let answer = answer_to(pieces, last).await;
            assert!(answer.starts_with("HTTP/1.1 404 Not Found\r\n"), "{answer}");
            assert!(answer.ends_with("Clients connect to: notes at localhost:9000.\n"), "{answer}");
        }
    }
}
