//! A ZooKeeper node that is written to all the time, and a client that reads it again whenever its watch says so. A watch
//! that is lost leaves the client at an old value for ever.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::load::{connect_zookeeper, is_connection_lost, open};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use zookeeper_client::{Client, CreateMode, EventType};

const NODE: &str = "/watched";

/// Between two writes, and before one more attempt.
const PAUSE: Duration = Duration::from_millis(20);

/// Writer and watcher at work.
pub(super) struct Watched {
    stop: watch::Sender<bool>,
    /// Gives the last number that it wrote.
    writer: JoinHandle<anyhow::Result<u64>>,
    /// Gives how many changes it was told of.
    watcher: JoinHandle<anyhow::Result<u64>>,
    /// The last number, once it is known.
    last: watch::Sender<Option<u64>>,
}

impl Watched {
    pub(super) async fn start(servers: &str) -> anyhow::Result<Watched> {
        let writes = connect_zookeeper(servers).await?;
        let watches = connect_zookeeper(servers).await?;
        writes.create(NODE, b"0", &open(CreateMode::Persistent)).await?;
        // The watcher may be at another member, which may not have the node yet.
        watches.sync(NODE).await?;
        let stop = watch::Sender::new(false);
        let last = watch::Sender::new(None);
        let writer = tokio::spawn(write(writes, stop.subscribe()));
        let watcher = tokio::spawn(follow(watches, last.subscribe()));
        Ok(Watched { stop, writer, watcher, last })
    }

    /// Ends the writes and waits until the watcher has read the last one. How many changes it was told of.
    pub(super) async fn stop(self) -> anyhow::Result<u64> {
        self.stop.send_replace(true);
        self.last.send_replace(Some(self.writer.await??));
        let told = tokio::time::timeout(WAIT_TIMEOUT, self.watcher).await;
        told.with_context(|| format!("a watch of {NODE} was lost"))??
    }
}

async fn write(client: Client, stop: watch::Receiver<bool>) -> anyhow::Result<u64> {
    for number in 1_u64.. {
        while let Err(error) = client.set_data(NODE, number.to_string().as_bytes(), None).await {
            ensure!(is_connection_lost(&error), "{NODE} is not written: {error}");
            tokio::time::sleep(PAUSE).await;
        }
        if *stop.borrow() {
            return Ok(number);
        }
        tokio::time::sleep(PAUSE).await;
    }
    bail!("there are more numbers than anybody writes")
}

async fn follow(client: Client, mut last: watch::Receiver<Option<u64>>) -> anyhow::Result<u64> {
    let mut read = 0;
    let mut told = 0;
    loop {
        let (data, _, watcher) = match client.get_and_watch_data(NODE).await {
            Ok(answer) => answer,
            Err(error) => {
                ensure!(is_connection_lost(&error), "{NODE} is not read after {read}: {error}");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        let number: u64 = String::from_utf8(data)?.parse()?;
        ensure!(number >= read, "{NODE} was {read}, and is {number} after it");
        read = number;
        tokio::select! {
            _ = last.wait_for(|last| *last == Some(read)) => return Ok(told),
            event = watcher.changed() => {
                ensure!(event.event_type == EventType::NodeDataChanged, "the watch of {NODE} ended: {event:?}");
                told += 1;
            }
        }
    }
}
