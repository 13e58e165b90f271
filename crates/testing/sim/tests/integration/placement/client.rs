//! Requests to the members. Each goes to a random member after a random delay, and gets one reply or a timeout.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_sim::ensemble::{Ensemble, MEMBERS};
use conclave_sim::rng::Rng;
use etcd::wire::etcdserverpb::TxnRequest;
use etcd::{Etcd, EtcdOptions, local};
use node::{Answer, Event, RequestTag, StreamId};
use shards::group::Outcome;
use shards::store;
use state::{LeaseId, State};

use super::leaders::Leader;
use super::workers::Request;

/// A request may still be applied after its timeout.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The sender of a pending request.
pub(crate) enum Sender {
    Leader(Leader),
    Worker(Request),
    Operator,
}

pub(crate) struct Client {
    pub(crate) ensemble: Ensemble,
    pub(crate) now: Duration,
    /// Some requests are delayed by seconds.
    pub(crate) is_slow: bool,
    rng: Rng,
    tags: u64,
    /// By the time of arrival and the tag.
    on_the_way: BTreeMap<(Duration, u64), Event>,
    /// By tag, each with the time of its timeout.
    waiting: BTreeMap<u64, (Duration, Sender)>,
}

impl Client {
    pub(crate) fn new(mut rng: Rng) -> Client {
        let ensemble = Ensemble::new(rng.branch(), vec![Arc::new(Etcd::new(&EtcdOptions::default()))]);
        let on_the_way = BTreeMap::new();
        let waiting = BTreeMap::new();
        Client { ensemble, now: Duration::ZERO, is_slow: true, rng, tags: 0, on_the_way, waiting }
    }

    pub(crate) fn newest_state(&self) -> &State {
        let published = MEMBERS.into_iter().filter_map(|member| self.ensemble.published(member));
        &published.max_by_key(|published| published.index).unwrap().state
    }

    pub(crate) fn write(&mut self, sender: Sender, request: &TxnRequest) {
        self.submit(sender, local::encode_transaction(request));
    }

    pub(crate) fn submit(&mut self, sender: Sender, request: Bytes) {
        let protocol = etcd::PROTOCOL;
        let stream = StreamId::NONE;
        self.send(sender, |tag| Event::Submit { tag, protocol, client: 1, stream, request });
    }

    pub(crate) fn renew(&mut self, sender: Sender, lease: LeaseId) {
        self.send(sender, |tag| Event::Renew { tag, lease });
    }

    fn send(&mut self, sender: Sender, event: impl FnOnce(RequestTag) -> Event) {
        let longest = if self.is_slow && self.rng.percent(10) { 8_000 } else { 10 };
        let arrival = self.now + Duration::from_millis(self.rng.magnitude(1, longest));
        self.tags += 1;
        self.on_the_way.insert((arrival, self.tags), event(RequestTag(self.tags)));
        self.waiting.insert(self.tags, (self.now + TIMEOUT, sender));
    }

    /// Lets time pass, and returns the requests that have ended. Those with an error or a timeout have no answer.
    pub(crate) fn pass(&mut self, time: Duration) -> Vec<(Sender, Option<Answer>)> {
        let end = self.now + time;
        while self.now < end {
            let arrival = self.on_the_way.keys().next().map_or(end, |(time, _)| *time);
            self.now = self.now.max(end.min(arrival).min(self.ensemble.next_due()));
            self.ensemble.advance(self.now);
            while let Some(next) = self.on_the_way.first_entry().filter(|next| next.key().0 <= self.now) {
                self.ensemble.post(self.rng.pick(&MEMBERS).unwrap(), next.remove());
            }
        }
        let answers = self.ensemble.take_answers().into_iter();
        let mut ended: Vec<_> =
            answers.filter_map(|(tag, answer)| Some((self.waiting.remove(&tag.0)?.1, answer.ok()))).collect();
        let timed_out = self.waiting.extract_if(.., |_, (timeout, _)| *timeout <= end);
        ended.extend(timed_out.map(|(_, (_, sender))| (sender, None)));
        ended
    }
}

/// The outcome of a transaction with this answer.
pub(crate) fn outcome(answer: Option<Answer>) -> Outcome {
    let Some(Answer::Decided(reply)) = answer else { return Outcome::Unknown };
    local::decode_transaction(reply).map_or(Outcome::Unknown, |response| store::outcome(&response))
}
