//! Exchange of the last uses of simple tokens, so that a token in use stays valid on every member.
//!
//! Each member asks the others, and passes on their uses too. So a member that restarts gets its own ones back.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node::{Handle, NodeId, PeerAnswer, Topic, Unconfirmed};

use super::Shared;
use super::shared::unix_seconds;
use crate::auth::accounts;
use crate::auth::last_uses::{Digest, LastUses};
use crate::tables::PROTOCOL;

const TOPIC: Topic = Topic { protocol: PROTOCOL, number: 0 };

/// The pause between two rounds of questions.
const INTERVAL: Duration = Duration::from_secs(1);

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Rounds overlap, because times are rounded and a question takes time.
const OVERLAP_SECONDS: u64 = ANSWER_TIMEOUT.as_secs() + 1;

impl Shared {
    /// Whether [`Shared::caught_up`] would return at once.
    pub(super) fn has_caught_up(&self) -> bool {
        self.handle.has_caught_up() && (self.first_exchange.initialized() || !accounts::enabled(&self.handle.view()))
    }

    /// Waits until a member that starts has the present state, and has asked for the tokens in use.
    pub(super) async fn caught_up(&self) -> Result<(), Unconfirmed> {
        self.handle.caught_up().await?;
        self.exchange_once().await;
        Ok(())
    }

    async fn exchange_once(&self) {
        self.first_exchange.get_or_init(|| async { drop(self.learn_uses(u64::MAX).await) }).await;
    }

    async fn learn_uses(&self, age_seconds: u64) -> BTreeSet<NodeId> {
        let Some(uses) = self.tokens.last_uses() else { return BTreeSet::new() };
        if !accounts::enabled(&self.handle.view()) {
            return BTreeSet::new();
        }
        learn(&self.handle, uses, age_seconds, ANSWER_TIMEOUT).await
    }
}

/// Asks and answers the other members. It never ends.
pub(super) async fn run(shared: &Shared) {
    let Some(uses) = shared.tokens.last_uses() else { return pending().await };
    tokio::join!(answer(&shared.handle, Arc::clone(uses)), ask_periodically(shared, uses));
}

fn answer(handle: &Handle, uses: Arc<LastUses>) -> impl Future<Output = ()> + Send + use<> {
    handle.answer_members(TOPIC, move |_, question| ready(uses.page(&question, unix_seconds())))
}

async fn ask_periodically(shared: &Shared, uses: &LastUses) {
    // The start of the last round that each connected member has answered in full.
    let mut heard: BTreeMap<NodeId, Instant> = BTreeMap::new();
    loop {
        if shared.handle.has_caught_up() {
            shared.exchange_once().await;
        }
        let began = Instant::now();
        let peers = connected_peers(&shared.handle);
        heard.retain(|peer, _| peers.contains(peer));
        let age = |peer: &NodeId| heard.get(peer).map_or(u64::MAX, |last| last.elapsed().as_secs() + OVERLAP_SECONDS);
        let age_seconds = peers.iter().map(age).max().unwrap_or(0);
        let answered = shared.learn_uses(age_seconds).await;
        heard.extend(answered.intersection(&peers).map(|peer| (*peer, began)));
        uses.forget_expired(unix_seconds());
        tokio::time::sleep(INTERVAL).await;
    }
}

fn connected_peers(handle: &Handle) -> BTreeSet<NodeId> {
    let status = handle.status();
    status.members.iter().filter(|member| member.connected && member.id != status.id).map(|member| member.id).collect()
}

/// Takes in the uses of the last `age_seconds`, page by page. Returns the members that have no further ones.
async fn learn(handle: &Handle, uses: &LastUses, age_seconds: u64, timeout: Duration) -> BTreeSet<NodeId> {
    let mut finished = BTreeSet::new();
    let mut after: Digest = 0;
    // Later pages wait only for the members whose last page was full. So a silent member costs one timeout.
    let mut awaited: Option<BTreeMap<NodeId, Digest>> = None;

    loop {
        let mut answers = handle.ask_members(TOPIC, LastUses::question(after, age_seconds), timeout);
        let mut unfinished = BTreeMap::new();
        while !awaited.as_ref().is_some_and(BTreeMap::is_empty)
            && let Some((member, answer)) = answers.next().await
        {
            if awaited.as_mut().is_some_and(|awaited| awaited.remove(&member).is_none()) {
                continue;
            }

            let last = match answer {
                PeerAnswer::Answered(page) => uses.merge(&page).filter(|last| *last > after),
                PeerAnswer::NotServed => None,
                PeerAnswer::Silent => continue,
            };
            if let Some(last) = last {
                unfinished.insert(member, last);
            } else {
                finished.insert(member);
            }
        }

        let Some(&next) = unfinished.values().min() else { return finished };
        after = next;
        awaited = Some(unfinished);
    }
}

#[cfg(test)]
mod tests {
    use test_kit::{Cluster, WAIT_TIMEOUT, eventually};

    use super::*;
    use crate::{Etcd, EtcdOptions};

    #[tokio::test]
    async fn tokens_in_use_outlive_their_member_and_idle_ones_expire() {
        const TOKENS: Digest = 12_000;
        let cluster = Cluster::of(3).protocols(&[Arc::new(Etcd::new(&EtcdOptions::default()))]);
        let [one, two, three] = cluster.start_array().await;
        let [first, second, third] = [10; 3].map(|ttl_seconds| Arc::new(LastUses::new(ttl_seconds)));
        assert!((1..=TOKENS).all(|digest| first.extend(digest, 100, 110)));
        tokio::spawn(answer(&one.handle(), first));
        tokio::spawn(answer(&two.handle(), Arc::clone(&second)));
        // The third member does not serve the topic.
        eventually("two answers", async || learn(&two.handle(), &second, u64::MAX, WAIT_TIMEOUT).await.len() == 2)
            .await;
        one.stop().await;
        eventually("an answer", async || learn(&three.handle(), &third, u64::MAX, ANSWER_TIMEOUT).await.len() == 1)
            .await;
        assert!(!third.extend(1, 100, 121));
        assert!((1..=TOKENS).all(|digest| third.extend(digest, 100, 120)));
    }
}
