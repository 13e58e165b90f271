//! Clients that write as fast as the members take it. Each key is written once: a write without an answer is left as it is
//! and the next key taken, so that what the store holds in the end is all that ever happened.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::Size;
use super::link::{Link, Members, all};
use crate::WAIT_TIMEOUT;
use crate::etcd::wire::etcdserverpb as pb;
use crate::etcd::wire::etcdserverpb::kv_client::KvClient;

/// Bytes of each value.
const VALUE_BYTES: usize = 256;

/// The prefix of everything that is written into a room.
pub(super) fn prefix(room: usize) -> String {
    format!("storm/{room:05}/")
}

/// The room that a key belongs to.
pub(super) fn room_of(key: &[u8]) -> Option<usize> {
    std::str::from_utf8(key).ok()?.split('/').nth(1)?.parse().ok()
}

/// What was written.
#[derive(Debug, Default)]
pub(super) struct Written {
    /// Room and revision of each write that was acknowledged.
    pub(super) acknowledged: Vec<(usize, i64)>,
    /// Writes whose outcome nobody was told.
    pub(super) unanswered: u64,
    /// The longest time that a writer waited for its next acknowledgement.
    pub(super) longest_silence: Duration,
}

/// All clients that write.
pub(super) struct Writers {
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<anyhow::Result<Written>>>,
}

impl Writers {
    pub(super) fn start(members: &Members, size: Size) -> Writers {
        let stop = watch::Sender::new(false);
        let writer = |number| tokio::spawn(write(Link::new(members, number), size, number, stop.subscribe()));
        let tasks = (0..size.writers).map(writer).collect();
        Writers { stop, tasks }
    }

    pub(super) async fn stop(self) -> anyhow::Result<Written> {
        self.stop.send_replace(true);
        let mut sum = Written::default();
        for written in all(self.tasks).await? {
            sum.acknowledged.extend(written.acknowledged);
            sum.unanswered += written.unanswered;
            sum.longest_silence = sum.longest_silence.max(written.longest_silence);
        }
        Ok(sum)
    }
}

async fn write(mut link: Link, size: Size, writer: usize, stop: watch::Receiver<bool>) -> anyhow::Result<Written> {
    let mut written = Written::default();
    let mut client = KvClient::new(link.connected().await?);
    let mut last = Instant::now();
    for number in 0_usize.. {
        if *stop.borrow() {
            break;
        }
        // Writers begin in different rooms and go through all of them.
        let room = (writer + number * size.writers) % size.rooms;
        let key = format!("{}{writer:03}-{number:07}", prefix(room));
        let value = format!("{key:x<VALUE_BYTES$}").into_bytes();
        let request = pb::PutRequest { key: key.into_bytes(), value, ..Default::default() };
        match tokio::time::timeout(WAIT_TIMEOUT, client.put(request)).await {
            Ok(Ok(answer)) => {
                let revision = answer.into_inner().header.context("a header")?.revision;
                written.acknowledged.push((room, revision));
                written.longest_silence = written.longest_silence.max(last.elapsed());
                last = Instant::now();
                // Even the shortest sleep takes a millisecond.
                if !size.pause.is_zero() {
                    tokio::time::sleep(size.pause).await;
                }
            }
            Ok(Err(_)) | Err(_) => {
                written.unanswered += 1;
                link.move_on().await;
                client = KvClient::new(link.connected().await?);
            }
        }
    }
    Ok(written)
}
