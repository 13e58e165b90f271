//! Sessions of ZooKeeper on plain sockets.

use std::io::Write as _;
use std::net::Shutdown;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::request::{NodePath, Request};

use super::cluster::Cluster;
use super::quiet::{Renew, SESSION_SECONDS, Write, reconnecting};

const PING: i32 = 11;

/// A connection with a new session that outlasts every row.
pub(crate) fn session(address: &str) -> anyhow::Result<Connection> {
    Ok(Connection::open(address, Session::default(), 40_000)?.0)
}

pub(crate) fn create(path: &str, bytes: usize) -> Request {
    let place = NodePath::Exactly(path.to_owned());
    let data = Some(vec![b'v'; bytes]);
    Request::Create { opcode: 1, place, data, access: vec![(31, "world", "anyone")], flags: 0, ttl: 0 }
}

pub(crate) fn set_data(path: &str, bytes: usize) -> Vec<u8> {
    frame(&Request::SetData { place: NodePath::Exactly(path.to_owned()), data: Some(vec![b'v'; bytes]), version: -1 })
}

pub(crate) fn frame(request: &Request) -> Vec<u8> {
    let mut frame = Vec::new();
    request.frame_into(&mut frame);
    frame
}

/// Sends a frame, and expects success.
pub(crate) fn ask(connection: &mut Connection, frame: &[u8]) -> anyhow::Result<()> {
    connection.send(frame)?;
    let code = connection.receive()?.context("the connection is closed")?.code;
    ensure!(code == 0, "ZooKeeper's error {code}");
    Ok(())
}

/// Each session sends its frame again and again for this time, and waits for no reply. Returns the number of successful replies.
pub(crate) fn pipeline(sessions: Vec<(Connection, Vec<u8>)>, time: Duration) -> anyhow::Result<usize> {
    let sockets = sessions.iter().map(|(connection, _)| connection.socket().try_clone());
    let sockets = sockets.collect::<Result<Vec<_>, _>>()?;
    std::thread::scope(|scope| {
        let mut readers = Vec::new();
        for ((mut connection, frame), mut socket) in sessions.into_iter().zip(&sockets) {
            scope.spawn(move || while socket.write_all(&frame).is_ok() {});
            let replies = std::iter::from_fn(move || connection.receive().ok().flatten());
            readers.push(scope.spawn(|| replies.filter(|reply| reply.code == 0).count()));
        }
        std::thread::sleep(time);
        for socket in &sockets {
            // It fails if the member has closed the connection.
            let _ = socket.shutdown(Shutdown::Both);
        }
        readers.into_iter().map(|reader| reader.join().ok().context("a reader has panicked")).sum()
    })
}

/// A client that creates nodes, and a session that only pings.
pub(crate) fn quiet(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let [address, again] = [(); 2].map(|()| cluster.leader.zookeeper.clone());
    let write = reconnecting(
        move || session(&address),
        |connection, number| ask(connection, &frame(&create(&format!("/quiet-{number}"), 16))),
    );
    let milliseconds = i32::from(SESSION_SECONDS) * 1000;
    let (connection, held) = Connection::open(&again, Session::default(), milliseconds)?;
    let mut first = Some((connection, held));
    let mut ping = reconnecting(
        move || first.take().map_or_else(|| Connection::open(&again, held, milliseconds), Ok),
        |(connection, session), ()| {
            if session.id != 0 {
                ask(connection, &frame(&Request::Broken { opcode: PING, body: Vec::new() }))?;
            }
            Ok(session.id != 0)
        },
    );
    Ok((Box::new(write), Box::new(move || ping(()))))
}
