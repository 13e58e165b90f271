//! The task of one group: lists its keys, follows their changes, and writes its transactions, one at a time.
//!
//! After a compaction or a panic, it drops the [`Group`] and lists the keys again. Other groups go on.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use etcd::local::{self, Compacted, Watch};
use tokio::task::yield_now;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{PAUSE, PAUSE_MAX, TURN_KEYS, Term, lock};
use crate::group::{Group, Limits, Outcome, Transaction};
use crate::keys::{self, Key};
use crate::spec::Spec;
use crate::store;

/// A group with more replicas or keys computes on the second thread.
const SMALL_GROUP: u64 = 5_000;

/// After this many failures in a row, a group counts as stalled. A change of the leader causes fewer.
const STALL_FAILURES: u32 = 3;

/// The reason why a group is listed again.
#[derive(Debug, thiserror::Error)]
enum Restart {
    #[error(transparent)]
    Compacted(#[from] Compacted),
    #[error("planning has failed: see the panic in the member's log")]
    Panicked,
    /// A limit was lowered, or a client has written `accepted`.
    #[error("its accepted spec is beyond a limit: {0}")]
    BeyondLimit(String),
}

/// Serves a group until it has no spec and no accepted one. Returns its name.
pub(super) async fn run(term: Arc<Term>, name: String) -> String {
    let mut runner = Runner { term: Arc::clone(&term), name: name.clone(), failures: 0 };
    while let Err(restart) = runner.serve().await {
        runner.back_off(&restart.to_string()).await;
    }
    lock(&term.stalls).reasons.remove(&name);
    term.record(&name, None, 0);
    name
}

struct Runner {
    term: Arc<Term>,
    name: String,
    /// Failures since the last success.
    failures: u32,
}

/// A group with the watch that keeps it current.
struct Followed {
    group: Group,
    watch: Watch,
}

impl Runner {
    async fn serve(&mut self) -> Result<(), Restart> {
        let Some(mut followed) = self.list().await? else { return Ok(()) };
        let mut freed = self.term.freed.subscribe();
        loop {
            freed.mark_unchanged();
            let transaction;
            (followed, transaction) =
                self.compute(move |term| followed.turn(term).map(|transaction| (followed, transaction))).await??;
            if let Some(transaction) = transaction {
                let outcome = self.write(transaction, &followed.watch).await;
                followed.group.finish(outcome);
                continue;
            }

            let group = &followed.group;
            let now = self.term.now();
            let pause = group.next_deadline(now).map(|deadline| Duration::from_millis(deadline.saturating_sub(now)));
            if pause.is_none() {
                self.succeed();
                if group.spec().is_none() && !store::exists(&self.term.driver.member.view(), &self.name) {
                    return Ok(());
                }
            }

            let needs_room = group.status().is_some_and(|status| status.error.is_some() || !status.ignored.is_empty());
            tokio::select! {
                () = followed.watch.changed() => {}
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => {}
                _ = freed.changed(), if needs_room => {}
            }
        }
    }

    /// Reads all keys of the group from one state, a page in each turn. `None` if the group has ended.
    async fn list(&mut self) -> Result<Option<Followed>, Restart> {
        let driver = &self.term.driver;
        let prefix = keys::prefix(&self.name);
        let view = driver.member.view();
        if !store::exists(&view, &self.name) {
            return Ok(None);
        }
        if let Some(accepted) = store::get(&view, &self.name, Key::Accepted) {
            self.term.reserve(&self.name, accepted.value()).map_err(Restart::BeyondLimit)?;
        }

        driver.counters.listings.fetch_add(1, Relaxed);
        let watch = Watch::new(&driver.member, prefix.clone().into(), view.revision());
        let group = Group::new(&self.name, limits(&self.term, &self.name));
        let mut group = group.with_history_start(local::history_start(&view));

        let mut next = Some(Vec::new());
        while let Some(start) = next {
            let view = Arc::clone(&view);
            let prefix = prefix.clone();
            let page = move |term: &Term| {
                let next = store::put_page(&mut group, &view, &prefix, &start, TURN_KEYS);
                if next.is_none() {
                    group.advance(view.revision(), term.now());
                }
                (group, next)
            };
            (group, next) = self.compute(page).await?;
        }

        Ok(Some(Followed { group, watch }))
    }

    /// Runs one turn of the group, after those of the other groups that wait.
    async fn compute<T: Send + 'static>(&self, turn: impl FnOnce(&Term) -> T + Send + 'static) -> Result<T, Restart> {
        let term = Arc::clone(&self.term);
        let keys = local::count(&term.driver.member.view(), keys::prefix(&self.name).as_bytes());
        if keys as u64 > SMALL_GROUP || lock(&term.budget).replicas_of(&self.name) > SMALL_GROUP {
            return self.term.threads.spawn_blocking(move || turn(&term)).await.map_err(|_| Restart::Panicked);
        }
        yield_now().await;
        // The turn owns the group, so a panic drops it.
        catch_unwind(AssertUnwindSafe(|| turn(&term))).map_err(|_| Restart::Panicked)
    }

    async fn write(&mut self, transaction: Transaction, watch: &Watch) -> Outcome {
        let term = Arc::clone(&self.term);
        let member = &term.driver.member;
        let counters = &term.driver.counters;
        let accepted = Key::Accepted.path(&self.name);
        // Another group may have taken the room since this one got its limits. The next turn then refuses the spec.
        if let Some((_, spec)) = transaction.puts.iter().find(|(key, _)| *key == accepted)
            && let Err(refusal) = term.reserve(&self.name, spec.as_bytes())
        {
            self.back_off(&refusal).await;
            return Outcome::Unknown;
        }

        let place = term.writes.acquire().await.expect("the semaphore is never closed");
        let response = local::transaction(member, &store::request(transaction)).await;
        drop(place);

        match response {
            Ok(response) => {
                let counter = if response.succeeded { &counters.transactions } else { &counters.conflicts };
                counter.fetch_add(1, Relaxed);
                self.succeed();
                // The next turn reads this write, or the change that it has lost against.
                watch.settled(member.view().revision()).await;
                store::outcome(&response)
            }
            Err(error) => {
                counters.failures.fetch_add(1, Relaxed);
                self.back_off(&format!("its writes fail: {error}")).await;
                Outcome::Unknown
            }
        }
    }

    async fn back_off(&mut self, reason: &str) {
        let pause = PAUSE.saturating_mul(2_u32.saturating_pow(self.failures)).min(PAUSE_MAX);
        self.failures = self.failures.saturating_add(1);
        if self.failures >= STALL_FAILURES {
            let before = lock(&self.term.stalls).reasons.insert(self.name.clone(), reason.to_owned());
            if before.is_none() {
                warn!(group = self.name, "placement is stalled, and keeps trying: {reason}");
            }
        }
        sleep(pause).await;
    }

    fn succeed(&mut self) {
        if std::mem::take(&mut self.failures) >= STALL_FAILURES {
            lock(&self.term.stalls).reasons.remove(&self.name);
            info!(group = self.name, "placement works again");
        }
    }
}

impl Followed {
    /// Takes in the changes that have arrived, and decides.
    fn turn(&mut self, term: &Term) -> Result<Option<Transaction>, Restart> {
        let Followed { group, watch } = self;
        let name = group.name().to_owned();
        group.set_limits(limits(term, &name));
        let accepted = Key::Accepted.path(&name);
        let mut newest = None;
        let mut room = Ok(());
        watch.read(TURN_KEYS, |change| {
            if let Some(row) = change.after.as_ref()
                && room.is_ok()
                && *change.key == *accepted.as_bytes()
            {
                room = term.reserve(&name, row.value());
            }
            if room.is_ok() {
                store::apply(group, change);
                newest = Some(change.revision);
            }
        })?;
        room.map_err(Restart::BeyondLimit)?;
        if let Some(revision) = newest {
            group.advance(revision, term.now());
        }
        term.record(&name, group.spec().map(Spec::replica_count), group.counts().workers);
        Ok(group.next_transaction(term.now()))
    }
}

fn limits(term: &Term, group: &str) -> Limits {
    let limits = lock(&term.budget).limits_of(group);
    Limits { transaction_operations: limits.transaction_operations.min(term.driver.transaction_operations), ..limits }
}
