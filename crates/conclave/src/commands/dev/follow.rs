//! Follows `/status/follow` of a member's admin address, and reconnects.

use std::io;
use std::time::Duration;

use admin::Report;
use admin::client::open;
use http_body_util::BodyExt as _;
use hyper::Request;
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_util::codec::{FramedRead, LinesCodec};
use tokio_util::io::StreamReader;

use super::Event;

/// How often a member that does not answer is asked again.
const AGAIN: Duration = Duration::from_millis(100);

/// The longest line that is read: a report with all its changes is far shorter.
const LINE_BYTES: usize = 4 << 20;

/// Reports every standing that the member at `address` tells, for as long as anybody listens.
pub(super) async fn follow(place: usize, address: String, events: mpsc::Sender<Event>) {
    while !events.is_closed() {
        // Whatever ends the connection (not there yet, killed, stopped), the answer is the same: ask again.
        let mut heard = false;
        let _ = listen(place, &address, &events, &mut heard).await;
        if heard && events.send(Event::Silent(place)).await.is_err() {
            return;
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Reads reports until the connection ends; `heard` tells whether there were any.
async fn listen(place: usize, address: &str, events: &mpsc::Sender<Event>, heard: &mut bool) -> anyhow::Result<()> {
    let answer = open(address, None, Request::get("/status/follow"), String::new()).await?;
    let bytes = answer.into_data_stream().map(|bytes| bytes.map_err(io::Error::other));
    let mut lines = FramedRead::new(StreamReader::new(bytes), LinesCodec::new_with_max_length(LINE_BYTES));
    while let Some(line) = lines.next().await {
        let report: Report = serde_json::from_str(&line?)?;
        *heard = true;
        if events.send(Event::Standing(place, Box::new(report))).await.is_err() {
            break;
        }
    }
    Ok(())
}
