//! The scenes of ZooKeeper: one large parent, and a crowd that watches a parent during bursts.

use anyhow::{Context as _, ensure};
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::nodes;
use conclave_e2e::zookeeper::request::{NodePath, Request};

use super::trial::Growth::{OtherData, Work};
use super::trial::Trial;

/// Sessions send no pings, so they ask for the longest timeout.
const TIMEOUT_MILLISECONDS: i32 = 40_000;
/// The requests that are sent before their replies are read.
const PIPELINE: usize = 500;

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const MULTI: i32 = 14;
const ADD_WATCH: i32 = 106;
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
/// The request number of an event.
const EVENT: i32 = -1;

fn connect(trial: &Trial) -> anyhow::Result<Connection> {
    Ok(Connection::open(&trial.member.zookeeper, Session::default(), TIMEOUT_MILLISECONDS)?.0)
}

fn create(path: &str, flags: i32) -> Request {
    nodes::create(CREATE, path, Some(b"value"), flags, 0)
}

fn children(parent: &str, count: usize, flags: i32) -> Vec<Request> {
    (0..count).map(|number| create(&format!("{parent}/{number}"), flags)).collect()
}

fn read(opcode: i32, path: &str, watch: bool) -> Request {
    Request::Read { opcode, place: NodePath::Exactly(path.to_owned()), watch }
}

fn send(connection: &mut Connection, requests: &[Request]) -> anyhow::Result<()> {
    let mut frames = Vec::new();
    requests.iter().for_each(|request| request.frame_into(&mut frames));
    connection.send(&frames)
}

/// The body of the next frame, which must be an event or else a successful reply.
fn receive(connection: &mut Connection, is_event: bool) -> anyhow::Result<Vec<u8>> {
    let frame = connection.receive()?.context("the server has closed a connection")?;
    ensure!(frame.code == 0 && (frame.xid == EVENT) == is_event, "request {} has the code {}", frame.xid, frame.code);
    Ok(frame.body)
}

fn pipeline(connection: &mut Connection, requests: &[Request]) -> anyhow::Result<()> {
    requests.chunks(PIPELINE).try_for_each(|requests| {
        send(connection, requests)?;
        requests.iter().try_for_each(|_| receive(connection, false).map(drop))
    })
}

pub(super) fn nodes(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let mut client = connect(trial)?;
    client.ask(&create("/jobs", PERSISTENT))?;
    trial.fill("create", || pipeline(&mut client, &children("/jobs", size, PERSISTENT)))?;
    let job = |number: usize| format!("/jobs/{}", number % size);
    trial.repeat("get", OtherData, |number| client.ask(&read(GET_DATA, &job(number), false)).map(drop));
    trial.repeat("set", OtherData, |number| {
        client.ask(&Request::SetData { place: NodePath::Exactly(job(number)), data: None, version: -1 }).map(drop)
    });
    trial.repeat("children", Work, |_| client.ask(&read(GET_CHILDREN, "/jobs", false)).map(drop));
    trial.repeat("session", OtherData, |_| connect(trial)?.ask(&Request::Close).map(drop));

    client.ask(&create("/held", PERSISTENT))?;
    pipeline(&mut client, &children("/held", size / 10, EPHEMERAL))?;
    trial.once("close-with-ephemerals", Work, || client.ask(&Request::Close).map(drop));

    trial.command("data-ls", Work, "data ls zookeeper/jobs/", size);
    trial.command("data-du", Work, "data du zookeeper/", 1);
    trial.pages(&[
        ("console-folder", "data?protocol=zookeeper&collection=znodes&folder=/jobs/"),
        ("console-item", "item?protocol=zookeeper&collection=znodes&name=/jobs"),
    ])?;
    trial.remove_all("zookeeper/jobs/");
    Ok(())
}

/// Each watcher reads the list again after each event, until it has all children.
fn follow(mut watchers: Vec<&mut Connection>, parent: &str, children: usize) -> anyhow::Result<()> {
    while !watchers.is_empty() {
        for watcher in &mut watchers {
            receive(watcher, true)?;
            send(watcher, &[read(GET_CHILDREN, parent, true)])?;
        }
        let mut behind = Vec::new();
        for watcher in watchers {
            let list = receive(watcher, false)?;
            if (u32::from_be_bytes(*list.first_chunk().context("the list is empty")?) as usize) < children {
                behind.push(watcher);
            }
        }
        watchers = behind;
    }
    Ok(())
}

pub(super) fn crowd(trial: &Trial) -> anyhow::Result<()> {
    let size = trial.size;
    let mut writer = connect(trial)?;
    let mut watchers = (0..trial.clients).map(|_| connect(trial)).collect::<anyhow::Result<Vec<_>>>()?;
    for row in ["multi", "pipeline"] {
        let parent = format!("/{row}");
        writer.ask(&create(&parent, PERSISTENT))?;
        watchers.iter_mut().try_for_each(|watcher| watcher.ask(&read(GET_CHILDREN, &parent, true)).map(drop))?;
        let parts = children(&parent, size, PERSISTENT);
        let requests = if row == "multi" { vec![Request::Many { opcode: MULTI, parts }] } else { parts };
        trial.once(row, Work, || {
            std::thread::scope(|scope| {
                let written = scope.spawn(|| pipeline(&mut writer, &requests));
                let followed = follow(watchers.iter_mut().collect(), &parent, size);
                written.join().ok().context("the writer has panicked")?.and(followed)
            })
        });
    }

    // A persistent watch gets each change, so its burst is smaller.
    let changes = size.div_ceil(10);
    writer.ask(&create("/persistent", PERSISTENT))?;
    let watch = Request::Watch { opcode: ADD_WATCH, place: NodePath::Exactly("/persistent".to_owned()), number: 0 };
    trial.once("persistent", Work, || {
        watchers.iter_mut().try_for_each(|watcher| watcher.ask(&watch).map(drop))?;
        pipeline(&mut writer, &children("/persistent", changes, PERSISTENT))?;
        watchers.iter_mut().try_for_each(|watcher| (0..changes).try_for_each(|_| receive(watcher, true).map(drop)))
    });
    Ok(())
}
