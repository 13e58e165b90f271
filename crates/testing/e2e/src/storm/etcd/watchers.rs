//! Clients that watch and write down the revision of each event. A stream that ends is opened again on the next member, each
//! watch from the revision behind the last that it was told. The member is asked how far the stream is, again and again:
//! once it says that it is beyond the last write, all must have been told.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::link::{Link, Members, all};
use super::writers::prefix;
use super::{Size, below};
use crate::WAIT_TIMEOUT;
use crate::etcd::wire::etcdserverpb as pb;
use crate::etcd::wire::etcdserverpb::watch_client::WatchClient;
use crate::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use crate::etcd::wire::mvccpb::Event;
use crate::etcd::wire::mvccpb::event::EventType;

/// The id in responses that concern all watches of a stream.
const ALL: i64 = -1;

/// The time between two requests for progress on one stream.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// What a watcher was told: its room, and the revisions of all events in their order.
type Events = (usize, Vec<i64>);

/// All clients that watch.
pub(super) struct Watchers {
    /// The revision after which they may stop; 0 as long as more will come.
    last: watch::Sender<i64>,
    tasks: Vec<JoinHandle<anyhow::Result<Vec<Events>>>>,
}

impl Watchers {
    /// Everything from `first` on is watched; waits until all watches are there.
    pub(super) async fn start(members: &Members, size: Size, first: i64) -> anyhow::Result<Watchers> {
        let last = watch::Sender::new(0);
        let (ready, mut all_ready) = mpsc::channel(1);
        let mut tasks = Vec::new();
        for number in 0..size.connections {
            let watches = (number..size.watchers).step_by(size.connections).map(|watcher| Watcher {
                room: watcher % size.rooms,
                prefix: prefix(watcher % size.rooms),
                next: first,
                told: Vec::new(),
            });
            let listener =
                Listener { watches: watches.collect(), checks_order: size.checks_order, ready: Some(ready.clone()) };
            tasks.push(tokio::spawn(listener.listen(Link::new(members, number), last.subscribe())));
        }
        drop(ready);
        // Nothing is ever sent: the channel closes when the last has begun, or given up, which `stop` tells.
        let _: Option<()> = all_ready.recv().await;
        Ok(Watchers { last, tasks })
    }

    /// No write comes after the revision `last`: what everybody was told, when everybody was told everything.
    pub(super) async fn stop(self, last: i64) -> anyhow::Result<Vec<Events>> {
        self.last.send_replace(last);
        let told = tokio::time::timeout(WAIT_TIMEOUT, all(self.tasks)).await;
        Ok(told.context("the watchers were not told everything in time")??.into_iter().flatten().collect())
    }
}

struct Watcher {
    room: usize,
    prefix: String,
    /// The first revision that it was not told.
    next: i64,
    told: Vec<i64>,
}

impl Watcher {
    fn take(&mut self, event: &Event) -> anyhow::Result<()> {
        let kv = event.kv.as_ref().context("an event without a key")?;
        let prefix = &self.prefix;
        let revision = kv.mod_revision;
        let next = self.next;
        ensure!(revision >= next, "a watcher of {prefix} was told revision {revision} after {}", next - 1);
        ensure!(kv.key.starts_with(prefix.as_bytes()), "a watcher of {prefix} was told of {:?}", kv.key);
        ensure!(kv.value.starts_with(&kv.key), "{:?} arrived with another value", kv.key);
        self.next = revision + 1;
        self.told.push(revision);
        Ok(())
    }
}

/// One stream's watches.
struct Listener {
    watches: Vec<Watcher>,
    checks_order: bool,
    /// Let go when all watches were there for the first time.
    ready: Option<mpsc::Sender<()>>,
}

impl Listener {
    async fn listen(mut self, mut link: Link, mut last: watch::Receiver<i64>) -> anyhow::Result<Vec<Events>> {
        loop {
            let channel = link.connected().await?;
            if self.listen_on(channel, &mut last).await? {
                return Ok(self.watches.into_iter().map(|watch| (watch.room, watch.told)).collect());
            }
            link.move_on().await;
        }
    }

    /// Listens until the stream ends (`false`) or everything was told (`true`).
    async fn listen_on(&mut self, channel: Channel, last: &mut watch::Receiver<i64>) -> anyhow::Result<bool> {
        let (requests, stream) = mpsc::channel(self.watches.len() + 1);
        for (number, watch) in self.watches.iter().enumerate() {
            let id = i64::try_from(number)? + 1;
            requests.try_send(create(&watch.prefix, watch.next, id)).context("the channel has room for all")?;
        }
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let Ok(responses) = client.watch(ReceiverStream::new(stream)).await else { return Ok(false) };
        let mut responses = responses.into_inner();
        let mut created = 0;
        let mut order = Order { named: vec![0; self.watches.len()], progress: 0 };
        let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let all_there = created == self.watches.len();
            if all_there {
                self.ready = None;
            }
            let goal = *last.borrow_and_update();
            let response = tokio::select! {
                response = responses.message() => response,
                changed = last.changed() => { changed?; continue },
                _ = ticks.tick(), if all_there && (goal > 0 || self.checks_order) => {
                    // A full channel has requests enough, and the next response tells the end of the stream.
                    let progress = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
                    let _ = requests.try_send(pb::WatchRequest { request_union: Some(progress) });
                    continue;
                }
            };
            let Ok(Some(response)) = response else { return Ok(false) };
            created += usize::from(response.created);
            if self.checks_order && !response.canceled {
                order.check(&response)?;
            }
            if response.watch_id == ALL {
                ensure!(!response.canceled, "a watch was refused: {}", response.cancel_reason);
                if goal > 0 && revision_of(&response) >= goal {
                    return Ok(true);
                }
            } else {
                self.take(&response)?;
            }
        }
    }

    fn take(&mut self, response: &pb::WatchResponse) -> anyhow::Result<()> {
        ensure!(
            !response.canceled,
            "a watch was cancelled: {:?}, compacted {}",
            response.cancel_reason,
            response.compact_revision
        );
        let number = usize::try_from(response.watch_id - 1)?;
        let watch = self.watches.get_mut(number).context("a response for nobody's watch")?;
        response.events.iter().try_for_each(|event| watch.take(event))
    }
}

/// The revisions that the responses of one stream have named.
struct Order {
    /// The last one for each watch, by its number.
    named: Vec<i64>,
    /// The last one for all watches.
    progress: i64,
}

impl Order {
    /// No response goes back behind an earlier one of its watch, and each event lies between the last progress and its header.
    fn check(&mut self, response: &pb::WatchResponse) -> anyhow::Result<()> {
        let id = response.watch_id;
        let revision = revision_of(response);
        let progress = self.progress;
        if id == ALL {
            let newest = self.named.iter().copied().fold(progress, i64::max);
            ensure!(revision >= newest, "progress names revision {revision} after a response with {newest}");
            self.progress = revision;
            return Ok(());
        }

        let named = self.named.get_mut(usize::try_from(id - 1)?).context("a response for nobody's watch")?;
        ensure!(revision >= *named, "a response of watch {id} names revision {revision} after {named}");
        *named = revision;

        for changed in response.events.iter().filter_map(|event| Some(event.kv.as_ref()?.mod_revision)) {
            ensure!(changed > progress, "watch {id} gets an event of revision {changed} after progress {progress}");
            ensure!(changed <= revision, "watch {id} gets an event of revision {changed} with a header of {revision}");
        }
        Ok(())
    }
}

fn revision_of(response: &pb::WatchResponse) -> i64 {
    response.header.as_ref().map_or(0, |header| header.revision)
}

fn create(prefix: &str, start_revision: i64, watch_id: i64) -> pb::WatchRequest {
    let (key, range_end) = below(prefix);
    let create = pb::WatchCreateRequest { key, range_end, start_revision, watch_id, ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

/// Waits until so many keys with a prefix were deleted, from a revision on.
pub(super) async fn ends(members: &Members, prefix: &str, first: i64, count: usize) -> anyhow::Result<()> {
    let channel = Link::new(members, 0).connected().await?;
    let (requests, stream) = mpsc::channel(1);
    requests.send(create(prefix, first, 1)).await.context("the channel has room for it")?;
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut responses: Streaming<pb::WatchResponse> = client.watch(ReceiverStream::new(stream)).await?.into_inner();
    let mut ended = BTreeSet::new();
    while ended.len() < count {
        let response = responses.message().await?.context("the stream ended")?;
        ensure!(!response.canceled, "the watch was cancelled: {}", response.cancel_reason);
        for event in response.events {
            let kind = event.r#type();
            let key = event.kv.context("an event without a key")?.key;
            if kind != EventType::Delete || !ended.insert(key.clone()) {
                bail!("{kind:?} of {:?} came unexpected", String::from_utf8_lossy(&key));
            }
        }
    }
    Ok(())
}
