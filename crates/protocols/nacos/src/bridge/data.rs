//! Rounds that copy namespaces, configurations and persistent services from the old servers. They never write there.
//!
//! The first round and those before the end examine all items. The others examine the changed items, and a few more in turns.

use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use super::watch::Watch;
use super::{Run, Side, compare, namespaces, pause};
use crate::migration::client::Failure;
use crate::migration::convert::Findings;
use crate::tables::bridge;

/// The attempts to make both sides equal before the end. A change between the copy and the comparison spoils one.
const ATTEMPTS: usize = 3;
/// The configurations that are read at a time.
pub(super) const CONCURRENT: usize = 4;
const REST_MIN: Duration = Duration::from_secs(1);
/// The pause after a round, as a multiple of its time. It bounds the load on the old servers' database.
const REST_FACTOR: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(10);

pub(super) async fn run(run: &Arc<Run>) {
    let mut is_copied = bridge::report(&run.shared.member.view()).is_some_and(|report| report.is_copied);
    let mut watch = Watch::default();
    let mut attempts = 0;
    for number in 0.. {
        run.yield_to_instances().await;
        let started = Instant::now();

        let finishing = bridge::bridge(&run.shared.member.view()).and_then(|row| row.finishing);
        let turn = (is_copied && finishing.is_none()).then_some(number);
        let mut round = Round { run, turn, findings: Findings::default() };
        let outcome = round.all(&mut watch).await.map(|()| round.findings);
        watch.listen(run);
        is_copied |= outcome.is_ok();
        let rests = turn.is_some() && outcome.is_ok();
        run.note(Side::Data, outcome);

        if let Some(skips_refused) = finishing {
            attempts += 1;
            if compare::finish(run, &mut watch, skips_refused, attempts >= ATTEMPTS).await {
                attempts = 0;
            }
        }

        let next = Instant::now() + (started.elapsed() * REST_FACTOR).clamp(REST_MIN, REST_MAX);
        pause(super::PAUSE).await;
        while rests && Instant::now() < next && !run.is_finishing() {
            pause(super::PAUSE).await;
        }
    }
}

pub(super) struct Round<'a> {
    pub(super) run: &'a Run,
    /// `None` if it examines all items.
    pub(super) turn: Option<usize>,
    pub(super) findings: Findings,
}

impl Round<'_> {
    async fn all(&mut self, watch: &mut Watch) -> Result<(), Failure> {
        self.run.newest_view().await?;
        let listed = self.run.patient.namespaces().await?;
        let ids = namespaces::ids(self.run, &listed);
        let counts = namespaces::config_counts(&listed);
        namespaces::copy(self.run, listed, &mut self.findings).await?;
        watch.round(self, &ids, &counts).await?;
        self.services(&ids).await
    }
}

pub(super) type Job<'a, T> = Pin<Box<dyn Future<Output = Result<T, Failure>> + Send + 'a>>;

/// Runs all jobs to their end within this task, so they can borrow. The results have no order.
pub(super) async fn together<T>(mut jobs: Vec<Job<'_, T>>) -> Result<Vec<T>, Failure> {
    let mut results = Vec::new();
    std::future::poll_fn(|context| {
        jobs.retain_mut(|job| job.as_mut().poll(context).map(|result| results.push(result)).is_pending());
        if jobs.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    results.into_iter().collect()
}

/// A server with an empty database looks as if an operator had deleted everything.
pub(super) fn is_mass_loss(missing: usize, all: usize) -> bool {
    missing >= 3 && missing * 2 > all
}

#[cfg(test)]
pub(super) mod tests {
    use node::{Context, NodeId, Protocol as _};
    use prost::Message as _;
    use state::State;

    use super::*;
    use crate::command::{Kind, Outcome, Policy, Publish, Remove, Verdict, Write};
    use crate::prepare::Nacos;
    use crate::prepare::moving::Change;
    use crate::tables::bridge::OldServers;
    use crate::tables::configs::{Config, ConfigKey};
    use crate::tables::{COUNTERS, SPECS};

    pub(crate) fn decide(state: &mut State, command: Kind) -> bytes::Bytes {
        let context = Context { random: 7, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = state.begin(0);
        let reply = Nacos.prepare(&context, &mut transaction, &command.request());
        transaction.finish();
        reply
    }

    pub(crate) fn verdict(state: &mut State, command: Kind) -> Verdict {
        Outcome::decode(decide(state, command)).unwrap().verdict()
    }

    pub(crate) fn bridged() -> State {
        let mut state = State::new(&SPECS);
        assert_eq!(verdict(&mut state, Change::Begin(OldServers::default()).unguarded()), Verdict::Done);
        state
    }

    #[test]
    fn only_a_copy_keeps_its_times() {
        use crate::tables::configs::{Variant, config};

        let mut state = bridged();
        let key = ConfigKey::new("", "G", "a");
        for (keeps_times, given, expected) in [(true, [5, 6], [5, 6]), (true, [7, 8], [7, 8]), (false, [9, 9], [7, 0])]
        {
            let copy = Config { created_milliseconds: given[0], modified_milliseconds: given[1], ..Config::default() };
            let writes = vec![Write { key: key.encode(), config: copy, keeps_times, ..Write::default() }];
            verdict(&mut state, Change::Publish(Publish { writes, ..Publish::default() }).unguarded());
            let stored = config(&state, &key, &Variant::Formal).unwrap();
            assert_eq!([stored.created_milliseconds, stored.modified_milliseconds], expected);
        }
    }

    #[test]
    fn a_forwarded_change_is_checked_again_if_the_bridge_has_ended() {
        let mut state = bridged();
        let key = ConfigKey::new("", "G", "a").encode();
        let publish = |policy: Policy, cas_md5: &str, md5: &str| {
            let config = Config { md5: md5.to_owned(), ..Config::default() };
            let writes = vec![Write { key: key.clone(), config, cas_md5: cas_md5.to_owned(), ..Write::default() }];
            Change::Publish(Publish { writes, policy: policy.into(), ..Publish::default() })
        };
        let remove =
            Change::Remove(Remove { keys: vec![key.clone()], cas_md5: Some("x".to_owned()), ..Remove::default() });
        for (change, expected) in [
            // The members may be behind the old servers.
            (remove.clone(), Verdict::Done),
            (publish(Policy::Overwrite, "", "1"), Verdict::Done),
            (publish(Policy::Abort, "", "2"), Verdict::Done),
            (publish(Policy::Overwrite, "x", "3"), Verdict::Done),
            (Change::End(String::new()), Verdict::Done),
            // The last round has copied it.
            (publish(Policy::Overwrite, "x", "3"), Verdict::Done),
            (publish(Policy::Overwrite, "x", "4"), Verdict::Changed),
            (publish(Policy::Abort, "", "4"), Verdict::Exists),
            (remove, Verdict::Changed),
            (publish(Policy::Overwrite, "3", "4"), Verdict::Done),
        ] {
            assert_eq!(verdict(&mut state, change.unguarded()), expected);
        }
    }

    #[test]
    fn configurations_have_one_owner_at_a_time() {
        let mut state = bridged();
        let key = ConfigKey::new("", "G", "a").encode();
        let publish = Publish { writes: vec![Write { key, ..Write::default() }], ..Publish::default() };
        let bridge = bridge::bridge(&state).unwrap();
        let both = |state: &mut State| {
            [Kind::Publish(publish.clone()), Change::Publish(publish.clone()).of(&bridge)]
                .map(|command| verdict(state, command))
        };
        assert_eq!(both(&mut state), [Verdict::Unknown, Verdict::Done]);
        verdict(&mut state, Change::End(String::new()).unguarded());
        assert_eq!(both(&mut state), [Verdict::Done, Verdict::Absent]);
        assert_eq!(state.len(COUNTERS), 1, "the password and the marks are gone");
    }
}
