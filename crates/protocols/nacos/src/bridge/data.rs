//! Rounds that copy namespaces, configurations, accounts and persistent services from the old servers. They never write there.
//!
//! Each round compares the contents of all configurations. It examines the other data of a part of the items, in turns.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::configs::copy_namespace;
use super::{Run, Side, keep_refusal, pause};
use crate::migration::client::Failure;
use crate::migration::convert::Findings;
use crate::tables::bridge;
use crate::tables::namespaces::stored_id;

/// A round examines about this many items of a list, and each item once in [`TURNS_MIN`] to [`TURNS_MAX`] rounds.
const EXAMINED: usize = 10;
const TURNS_MIN: usize = 4;
const TURNS_MAX: usize = 50;
/// The pause after a round, as a multiple of its time. It bounds the load on the old servers' database.
const REST_FACTOR: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(120);

pub(super) async fn run(run: &Run) {
    let mut is_copied = bridge::report(&run.shared.member.view()).is_some_and(|report| report.is_copied);
    let mut earlier = Findings::default();
    for number in 0.. {
        let (started, finishing) =
            (Instant::now(), bridge::bridge(&run.shared.member.view()).and_then(|row| row.finishing));
        let turn = (is_copied && finishing.is_none()).then_some(number);
        let mut round = Round { run, turn, earlier: &earlier, findings: Findings::default() };
        let outcome = round.all().await.map(|()| round.findings);
        if let Ok(findings) = &outcome {
            is_copied = true;
            earlier = Findings { refused: findings.refused.clone(), notes: Vec::new() };
        }
        let failure = outcome.as_ref().err().map(ToString::to_string);
        let rests = turn.is_some() && failure.is_none();
        run.note(Side::Data, outcome);
        if let Some(skips_refused) = finishing {
            run.finish(failure, skips_refused).await;
        }
        let next = Instant::now() + (started.elapsed() * REST_FACTOR).min(REST_MAX);
        let is_finishing = || bridge::bridge(&run.shared.member.view()).is_some_and(|row| row.finishing.is_some());
        pause(super::PAUSE).await;
        while rests && Instant::now() < next && !is_finishing() {
            pause(super::PAUSE).await;
        }
    }
}

pub(super) struct Round<'a> {
    pub(super) run: &'a Run,
    /// `None` if it examines all items.
    pub(super) turn: Option<usize>,
    pub(super) earlier: &'a Findings,
    pub(super) findings: Findings,
}

impl Round<'_> {
    async fn all(&mut self) -> Result<(), Failure> {
        let (run, mut namespaces) = (self.run, BTreeSet::from([String::new()]));
        run.newest_view().await?;
        for namespace in run.patient.namespaces().await? {
            if namespaces.insert(stored_id(&namespace.id).to_owned()) {
                let subject = format!("namespace/{}", namespace.id);
                keep_refusal(&mut self.findings, &subject, copy_namespace(run, namespace).await)?;
            }
        }
        namespaces.extend(run.bridge.old.namespaces.iter().cloned());
        if self.is_due(0, 1) {
            self.accounts().await?;
        } else {
            let is_account = |subject: &str| {
                ["user/", "role/", "permission/", "accounts"].iter().any(|kind| subject.starts_with(kind))
            };
            self.findings
                .refused
                .extend(self.earlier.refused.clone().into_iter().filter(|(subject, _)| is_account(subject)));
        }
        self.configs(&namespaces).await?;
        self.services(&namespaces).await
    }

    /// Whether this round examines the item at a place of a list.
    pub(super) fn is_due(&self, place: usize, count: usize) -> bool {
        self.turn.is_none_or(|turn| (turn + place).is_multiple_of((count / EXAMINED).clamp(TURNS_MIN, TURNS_MAX)))
    }

    /// Keeps the refusal of an item that is not examined.
    pub(super) fn repeat(&mut self, subject: &str) {
        let cause = self.earlier.refused.get(subject);
        self.findings.refused.extend(cause.map(|cause| (subject.to_owned(), cause.clone())));
    }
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
        state.enable_tables(|_| true);
        assert_eq!(verdict(&mut state, Change::Begin(OldServers::default()).unguarded()), Verdict::Done);
        state
    }

    #[test]
    fn no_bridge_begins_while_an_older_member_can_join() {
        let mut state = State::new(&SPECS);
        state.enable_tables(|_| false);
        assert_eq!(verdict(&mut state, Change::Begin(OldServers::default()).unguarded()), Verdict::Unknown);
        assert!(bridge::bridge(&state).is_none());
    }

    #[test]
    fn a_forwarded_change_is_checked_again_if_the_bridge_has_ended() {
        let (mut state, key) = (bridged(), ConfigKey::new("", "G", "a").encode());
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
        let (mut state, key) = (bridged(), ConfigKey::new("", "G", "a").encode());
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
