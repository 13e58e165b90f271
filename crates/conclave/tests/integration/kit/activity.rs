//! Every protocol counts the requests and bytes of a client, and names its slow requests.

use admin::activity::{Outcome, SlowReport, Stage, TalkersReport};
use anyhow::{Context as _, ensure};

use super::member::{Member, wait_until};
use super::view::json;
use super::{Members, connection, for_each_protocol};

/// The address of [`connection`].
const CLIENT: &str = "127.0.0.2";
const VALUE_BYTES: usize = 10;

async fn talkers(member: &Member, protocol: &str) -> anyhow::Result<TalkersReport> {
    Ok(serde_json::from_value(json(member, &format!("/clients?protocol={protocol}&talker={CLIENT}")).await?)?)
}

#[tokio::test]
async fn a_client_is_a_top_talker_and_its_slow_writes_have_stages() {
    // Every request is slow, so no test waits for one.
    for_each_protocol(Members::Shared, &["limits.slow_request=0ms"], async |member, protocol| {
        let name = protocol.name;
        let client = connection(member, protocol).await?;
        // Counts leave the window after 40 s, so each attempt makes its own requests.
        let client = tokio::sync::Mutex::new(client);
        wait_until("the connection has its counts", async || {
            client.lock().await.writes_and_reads(&member.new_key(), VALUE_BYTES).await?;
            let counts = talkers(member, name).await?.connections.first().map(|line| line.totals.counts);
            Ok(counts.is_some_and(|counts| counts.requests >= 2 && counts.received_bytes.min(counts.sent_bytes) > 0))
        })
        .await?;

        let slow: SlowReport = serde_json::from_value(json(member, "/slow").await?)?;
        let own = slow.requests.iter().filter(|line| line.protocol == name && line.address.starts_with(CLIENT));
        let mut writes = own.filter_map(|line| Some((line, slow.entry_of(slow.id, line)?)));
        let (write, entry) = writes.next().with_context(|| format!("no request has an entry: {slow:?}"))?;
        ensure!(write.outcome == Outcome::Answered && write.operation != "write", "it has no name: {write:?}");
        let stages = write.stages(Some(entry));
        ensure!(stages.iter().all(|(stage, _)| *stage != Stage::Leader), "the entry divides nothing: {stages:?}");
        let sum: u64 = stages.iter().map(|(_, microseconds)| microseconds).sum();
        ensure!(write.took_microseconds.abs_diff(sum) < 10, "{stages:?} are not the time of {write:?}");

        drop(client);
        wait_until("the closed connection has left the list", async || {
            Ok(talkers(member, name).await?.connections.is_empty())
        })
        .await
    })
    .await;
}
