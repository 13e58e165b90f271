//! The watches of a step: opened on one stream, followed by writes, and closed when everything was told.
//!
//! How events are spread over responses is a server's own business; what is compared is the sequence of events of each
//! watch, and what is promised of responses: whole revisions, in order, and no header below an earlier one.
//!
//! The end is known by a key of its own. A watch on it sees it written after everything else, so whoever was up to date was
//! told everything by then. Watches that catch up are served by the real server in rounds of their own, all in each round:
//! two more watches from the past on, the second opened when the first was told, have seen such a round from beginning to
//! end. So nothing is left to be told, however slow the machine is.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::etcd::case::{Operation, Watch};
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::generate::END;
use super::side::{Answer, Side, refusal};

/// The id of the first watch on [`END`]; those that see rounds have the next ones.
const END_ID: i64 = 9999;

/// Watches that see rounds.
const ROUNDS: i64 = 2;

/// Plays the step and writes down what each watch was told.
pub(super) async fn watch(
    side: &mut Side,
    user: usize,
    watches: &[Watch],
    writes: &[Operation],
) -> anyhow::Result<Answer> {
    let (requests, stream) = mpsc::channel(watches.len() + 2);
    for (number, watch) in watches.iter().enumerate() {
        requests.send(create(side, watch, number)).await.context("the stream takes all requests")?;
    }
    requests.send(see_end(END_ID, 0)).await.context("the stream takes all requests")?;
    let mut client = WatchClient::new(side.channel.clone()).max_decoding_message_size(usize::MAX);
    let request = side.by(user, ReceiverStream::new(stream));
    let mut responses = match client.watch(request).await {
        Ok(responses) => responses.into_inner(),
        Err(status) => return Ok(refusal(&status)),
    };
    let mut told = Events::default();
    while told.created <= watches.len() {
        match next(&mut responses, WAIT_TIMEOUT).await? {
            Next::Response(response) => told.take(side, response),
            Next::Ended(reason) => return Ok(reason),
            Next::Nothing => anyhow::bail!("a watch was not answered within {WAIT_TIMEOUT:?}"),
        }
    }
    let mut answers = Vec::new();
    for write in writes {
        let request = pb::TxnRequest { success: vec![side.operation(write)], ..pb::TxnRequest::default() };
        let answer = side.keys().txn(side.by(user, request)).await;
        answers.push(match answer {
            Ok(response) => side.transacted(response.into_inner()),
            Err(status) => refusal(&status),
        });
    }
    if let Some(reason) = hear_the_end(side, user, &requests, &mut responses, &mut told).await? {
        return Ok(reason);
    }
    let delete = pb::DeleteRangeRequest { key: END.to_vec(), ..pb::DeleteRangeRequest::default() };
    // One that is not there was not written.
    let _ = side.keys().delete_range(side.by(user, delete)).await;
    Ok(format!("{answers:?} {:?}", told.watches))
}

/// Waits until everything was told; why the stream ended, if it did.
async fn hear_the_end(
    side: &Side,
    user: usize,
    requests: &mpsc::Sender<pb::WatchRequest>,
    responses: &mut Streaming<pb::WatchResponse>,
    told: &mut Events,
) -> anyhow::Result<Option<Answer>> {
    let put = pb::PutRequest { key: END.to_vec(), ..pb::PutRequest::default() };
    let is_written = side.keys().put(side.by(user, put)).await.is_ok();
    // Who may write it need not be let see it: a watch that is refused has no id.
    let is_seen = told.watches.contains_key(&END_ID) && !told.cancelled.contains(&END_ID);
    let time_limit = if is_written && is_seen { WAIT_TIMEOUT } else { side.quiet };
    if time_limit.is_zero() {
        told.watches.clear();
        return Ok(None);
    }
    while told.cancelled.len() < told.created {
        let response = match next(responses, time_limit).await? {
            Next::Response(response) => response,
            Next::Ended(reason) => return Ok(Some(reason)),
            Next::Nothing if time_limit == side.quiet => break,
            Next::Nothing => anyhow::bail!("the end was not told within {WAIT_TIMEOUT:?}"),
        };
        let id = response.watch_id;
        let seen = response.events.first().and_then(|event| event.kv.as_ref());
        if let Some(end) = seen.filter(|_| id >= END_ID) {
            if id == END_ID + ROUNDS {
                break;
            }
            requests.send(see_end(id + 1, end.mod_revision)).await.context("the stream takes all requests")?;
        }
        if id <= END_ID {
            told.take(side, response);
        }
    }
    Ok(None)
}

/// A watch on the end.
fn see_end(id: i64, start_revision: i64) -> pb::WatchRequest {
    let end = pb::WatchCreateRequest { key: END.to_vec(), watch_id: id, start_revision, ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(end)) }
}

fn create(side: &Side, watch: &Watch, number: usize) -> pb::WatchRequest {
    // What was deleted at the very revision of a compaction the real server tells, or not, as its sweeping goes.
    let start = side.number(watch.start);
    let start_revision = if start == side.compacted { start + 1 } else { start };
    let create = pb::WatchCreateRequest {
        key: watch.keys.key.clone(),
        range_end: watch.keys.end.clone(),
        start_revision,
        progress_notify: false,
        filters: watch.filters.clone(),
        prev_kv: watch.prev_kv,
        // A watch of any id gets one that both sides give; one that names its own may collide.
        watch_id: if watch.id == 0 { 100 + i64::try_from(number).expect("few watches") } else { watch.id },
        fragment: watch.fragment,
    };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

enum Next {
    Response(pb::WatchResponse),
    Ended(Answer),
    Nothing,
}

async fn next(responses: &mut Streaming<pb::WatchResponse>, time_limit: Duration) -> anyhow::Result<Next> {
    match tokio::time::timeout(time_limit, responses.message()).await {
        Ok(Ok(Some(response))) => Ok(Next::Response(response)),
        Ok(Ok(None)) => Ok(Next::Ended("the stream ended".to_owned())),
        Ok(Err(status)) => Ok(Next::Ended(refusal(&status))),
        Err(_) => Ok(Next::Nothing),
    }
}

/// What was told so far.
#[derive(Default)]
struct Events {
    created: usize,
    /// Watches that are told nothing any longer.
    cancelled: Vec<i64>,
    /// By id: creation and end in words, then events.
    watches: BTreeMap<i64, Vec<Answer>>,
    /// By id: the revision of the last event, and whether more of its response is to come.
    last: BTreeMap<i64, (i64, bool)>,
    /// By id: the revision in the last header.
    named: BTreeMap<i64, i64>,
}

impl Events {
    fn take(&mut self, side: &Side, response: pb::WatchResponse) {
        let words = self.watches.entry(response.watch_id).or_default();
        if response.created {
            self.created += 1;
            words.push("created".to_owned());
        }
        if response.canceled {
            self.cancelled.push(response.watch_id);
            let compacted = side.alike(response.compact_revision);
            words.push(format!("cancelled {:?} compacted {compacted}", response.cancel_reason));
        }
        // The end by a compaction names no revision.
        if let Some(header) = &response.header
            && !response.canceled
            && self.named.insert(response.watch_id, header.revision) > Some(header.revision)
        {
            words.push("a header went back".to_owned());
        }
        let (last, torn) = self.last.get(&response.watch_id).copied().unwrap_or((0, false));
        if let Some(first) = response.events.first().and_then(|event| event.kv.as_ref())
            && first.mod_revision <= last
            && !torn
        {
            words.push("a revision was torn, or told out of order".to_owned());
        }
        let mut revision = last;
        for event in response.events {
            let Some(kv) = event.kv else { continue };
            revision = kv.mod_revision;
            let before = event.prev_kv.map(|kv| side.kv(&kv));
            words.push(format!("{} {} was {before:?}", event.r#type, side.kv(&kv)));
        }
        self.last.insert(response.watch_id, (revision, response.fragment));
    }
}
