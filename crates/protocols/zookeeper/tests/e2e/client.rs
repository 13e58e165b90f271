//! A member to connect to, and a client that sends raw frames.

use std::net::SocketAddr;
use std::sync::Arc;

use conclave_zookeeper::{Reports, SECURE_PORT, ZooKeeper, ZooKeeperOptions, ZooKeeperService};
use frontend::{Listener, MetricsPage, ProtocolView};
use node::Limits;
use test_kit::{Cluster, PATIENT_TIMEOUT, patient_limits, wait_for_status, within};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

pub(crate) const CREATE: i32 = 1;
pub(crate) const EXISTS: i32 = 3;
pub(crate) const GET_DATA: i32 = 4;
pub(crate) const SET_DATA: i32 = 5;
pub(crate) const GET_CHILDREN: i32 = 8;
pub(crate) const GET_CHILDREN_AND_STAT: i32 = 12;
pub(crate) const MULTI: i32 = 14;
pub(crate) const SYNC: i32 = 9;
pub(crate) const PING: i32 = 11;
pub(crate) const AUTH: i32 = 100;
pub(crate) const RECONFIG: i32 = 16;
pub(crate) const SASL: i32 = 102;
pub(crate) const WHO_AM_I: i32 = 107;
pub(crate) const CLOSE: i32 = -11;
pub(crate) const PERSISTENT: i32 = 0;
pub(crate) const EPHEMERAL: i32 = 1;

/// The options of [`test_kit::PATIENT`].
pub(crate) fn patient_options() -> ZooKeeperOptions {
    let words = conclave_zookeeper::WORDS.map(str::to_owned).into();
    ZooKeeperOptions { receive_timeout: PATIENT_TIMEOUT, words, ..ZooKeeperOptions::default() }
}

/// An ensemble of one, with a front end.
pub(crate) struct Member {
    pub(crate) address: SocketAddr,
    pub(crate) secure_address: SocketAddr,
    pub(crate) reports: Reports,
    pub(crate) view: Arc<dyn ProtocolView>,
    pub(crate) running: test_kit::Member,
}

impl Member {
    pub(crate) async fn start(options: ZooKeeperOptions) -> Member {
        Member::limited(options, patient_limits()).await
    }

    /// The same with other limits than usual.
    pub(crate) async fn limited(options: ZooKeeperOptions, limits: Limits) -> Member {
        Member::of(1, options, limits).await
    }

    /// One member of an ensemble of so many, none of the others of which will ever come.
    pub(crate) async fn of(members: usize, options: ZooKeeperOptions, limits: Limits) -> Member {
        let running = cluster(members).limits(limits).plans[0].start().await;
        if members == 1 {
            // However slow this machine is: clients are sent away from a member that has been without a leader for long.
            wait_for_status(&running.handle(), "a leader", |status| status.can_read).await;
        }
        Member::serve(running, options).await
    }

    /// One member of two, which had a leader until the other one stopped.
    pub(crate) async fn left_alone(options: ZooKeeperOptions) -> Member {
        let [running, other] = cluster(2).quick_elections().start_array().await;
        other.stop().await;
        running.until_alone().await;
        Member::serve(running, options).await
    }

    /// One member of two, and the other one.
    pub(crate) async fn with_peer(options: ZooKeeperOptions) -> (Member, test_kit::Member) {
        let [running, other] = cluster(2).start_array().await;
        (Member::serve(running, options).await, other)
    }

    pub(crate) async fn serve(mut running: test_kit::Member, options: ZooKeeperOptions) -> Member {
        let options = ZooKeeperOptions { data_folder: running.plan.options.data.display().to_string(), ..options };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let secure = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let secure_address = secure.local_addr().unwrap();
        let secure = options.tls.is_some().then_some(Listener { name: SECURE_PORT, socket: secure });
        let stopped = running.shutdown.subscribe();
        let service = ZooKeeperService::new(running.handle(), options, address);
        let reports = service.reports();
        let view = service.view();
        running.spawn(Box::pin(service.serve([listener.into()].into_iter().chain(secure).collect(), stopped)));
        Member { address, secure_address, reports, view, running }
    }

    /// The text of `/metrics/zookeeper`.
    pub(crate) fn metrics(&self) -> String {
        let mut page = MetricsPage::default();
        self.view.metrics(&mut page);
        page.into_text()
    }

    /// A connection on which nothing was said yet.
    pub(crate) async fn raw(&self) -> Raw {
        Raw { socket: TcpStream::connect(self.address).await.unwrap() }
    }

    /// A client with a new session that lives as long as a session may: no stall of this machine ends it.
    pub(crate) async fn client(&self) -> Client {
        self.client_for(40_000).await
    }

    /// A client with a new session that wishes for this timeout.
    pub(crate) async fn client_for(&self, timeout_milliseconds: i32) -> Client {
        let raw = self.raw().await;
        Client::establish(raw, timeout_milliseconds, 0, [0; 16]).await
    }

    /// The same, but its first request is there before the front end runs again: no `receive_timeout` is too short for it.
    pub(crate) async fn client_at_once(&self, timeout_milliseconds: i32) -> Client {
        let mut socket = std::net::TcpStream::connect(self.address).unwrap();
        std::io::Write::write_all(&mut socket, &buffer(&connect_request(0, timeout_milliseconds, 0, [0; 16]))).unwrap();
        socket.set_nonblocking(true).unwrap();
        Client::established(Raw { socket: TcpStream::from_std(socket).unwrap() }).await
    }

    /// A client that goes on with a session.
    pub(crate) async fn resume(&self, session: i64, password: [u8; 16]) -> Client {
        let raw = self.raw().await;
        Client::establish(raw, 40_000, session, password).await
    }
}

pub(crate) fn cluster(members: usize) -> Cluster {
    Cluster::of(members).protocols(&[Arc::new(ZooKeeper::default())])
}

/// A connection.
pub(crate) struct Raw<S = TcpStream> {
    pub(crate) socket: S,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Raw<S> {
    pub(crate) async fn send(&mut self, bytes: &[u8]) {
        self.socket.write_all(bytes).await.unwrap();
    }

    pub(crate) async fn send_frame(&mut self, body: &[u8]) {
        let length = u32::try_from(body.len()).unwrap().to_be_bytes();
        self.send(&[&length, body].concat()).await;
    }

    /// The next frame, `None` once the connection is closed.
    pub(crate) async fn frame(&mut self) -> Option<Vec<u8>> {
        let read = async {
            let length = self.socket.read_u32().await.ok()?;
            let mut frame = vec![0; length as usize];
            self.socket.read_exact(&mut frame).await.ok()?;
            Some(frame)
        };
        within(read).await
    }

    /// Everything until the connection is closed.
    pub(crate) async fn rest(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        let read = self.socket.read_to_end(&mut rest);
        // Closing with unread bytes resets the connection: that is an end, too.
        let _ = within(read).await;
        rest
    }
}

/// A reply or an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Received {
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) code: i32,
    pub(crate) body: Vec<u8>,
}

/// A connection with a session.
pub(crate) struct Client<S = TcpStream> {
    pub(crate) raw: Raw<S>,
    pub(crate) session: i64,
    pub(crate) password: [u8; 16],
    pub(crate) timeout_milliseconds: i32,
    xid: i32,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub(crate) async fn establish(
        raw: Raw<S>,
        timeout_milliseconds: i32,
        session: i64,
        password: [u8; 16],
    ) -> Client<S> {
        Client::establish_by(raw, &connect_request(0, timeout_milliseconds, session, password)).await
    }

    /// With a first request of one's own.
    pub(crate) async fn establish_by(mut raw: Raw<S>, request: &[u8]) -> Client<S> {
        raw.send_frame(request).await;
        Client::established(raw).await
    }

    /// After the first request was sent.
    pub(crate) async fn established(mut raw: Raw<S>) -> Client<S> {
        let answer = raw.frame().await.expect("an answer to the first request");
        Client {
            raw,
            timeout_milliseconds: i32::from_be_bytes(answer[4..8].try_into().unwrap()),
            session: i64::from_be_bytes(answer[8..16].try_into().unwrap()),
            password: answer[20..36].try_into().unwrap(),
            xid: 0,
        }
    }

    /// Sends a request and gives its number.
    pub(crate) async fn ask(&mut self, opcode: i32, body: &[u8]) -> i32 {
        self.xid += 1;
        let xid = if opcode == PING { -2 } else { self.xid };
        self.raw.send_frame(&[&xid.to_be_bytes(), &opcode.to_be_bytes(), body].concat()).await;
        xid
    }

    /// The next reply or event, `None` once the connection is closed.
    pub(crate) async fn next(&mut self) -> Option<Received> {
        let frame = self.raw.frame().await?;
        Some(Received {
            xid: i32::from_be_bytes(frame[..4].try_into().unwrap()),
            zxid: i64::from_be_bytes(frame[4..12].try_into().unwrap()),
            code: i32::from_be_bytes(frame[12..16].try_into().unwrap()),
            body: frame[16..].to_vec(),
        })
    }

    /// Asks, and expects the answer next.
    pub(crate) async fn call(&mut self, opcode: i32, body: &[u8]) -> Received {
        let xid = self.ask(opcode, body).await;
        let received = self.next().await.expect("an answer");
        assert_eq!(received.xid, xid, "the answer to this request comes next");
        received
    }
}

pub(crate) fn connect_request(last_zxid: i64, timeout_milliseconds: i32, session: i64, password: [u8; 16]) -> Vec<u8> {
    let head = [&0_i32.to_be_bytes()[..], &last_zxid.to_be_bytes(), &timeout_milliseconds.to_be_bytes()].concat();
    [&head[..], &session.to_be_bytes(), &16_i32.to_be_bytes(), &password, &[0]].concat()
}

pub(crate) fn buffer(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat()
}

pub(crate) fn create(path: &str, mode: i32) -> Vec<u8> {
    create_for(path, mode, "world", "anyone")
}

/// A transaction that creates these nodes.
pub(crate) fn create_all(paths: impl Iterator<Item = String>) -> Vec<u8> {
    let header = |opcode: i32, is_last: u8| [&opcode.to_be_bytes()[..], &[is_last], &(-1_i32).to_be_bytes()].concat();
    let mut body: Vec<u8> = paths.flat_map(|path| [header(CREATE, 0), create(&path, PERSISTENT)].concat()).collect();
    body.extend(header(-1, 1));
    body
}

/// A node that only its creator may touch.
pub(crate) fn create_closed(path: &str) -> Vec<u8> {
    create_for(path, PERSISTENT, "auth", "")
}

pub(crate) fn create_for(path: &str, mode: i32, scheme: &str, id: &str) -> Vec<u8> {
    let list =
        [&1_i32.to_be_bytes()[..], &31_i32.to_be_bytes(), &buffer(scheme.as_bytes()), &buffer(id.as_bytes())].concat();
    [buffer(path.as_bytes()), buffer(b"data"), list, mode.to_be_bytes().to_vec()].concat()
}

pub(crate) fn set_data(path: &str, data: &[u8]) -> Vec<u8> {
    [buffer(path.as_bytes()), buffer(data), (-1_i32).to_be_bytes().to_vec()].concat()
}

pub(crate) fn with_watch(path: &str, watch: bool) -> Vec<u8> {
    [buffer(path.as_bytes()), vec![watch.into()]].concat()
}
