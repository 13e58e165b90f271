//! Tests of the linearizability checkers on histories with a known verdict.

use conclave_sim::check::model::Model;
use conclave_sim::check::revision_order::{self, Rule};
use conclave_sim::check::wing_gong::{self, Bounds, Call, OneRegister, Verdict};
use conclave_sim::check::{History, Operation, OperationKind, Outcome, Step};
use conclave_sim::registers::{Action, Answer, RequestId};
use conclave_sim::rng::Rng;

/// Builds a history. Requests are numbered in the order in which they are added.
#[derive(Default)]
struct HistoryBuilder {
    history: History,
    next: RequestId,
}

impl HistoryBuilder {
    fn add(&mut self, stream: u64, times: (u64, u64), done: OperationKind, outcome: Outcome) -> RequestId {
        self.next += 1;
        let sent_at = times.0;
        let answered = Some(times.1);
        self.history.operations.insert(self.next, Operation { stream, done, sent_at, answered, outcome });
        self.next
    }

    /// A put of register 1 that was acknowledged at a revision.
    fn put(&mut self, times: (u64, u64), value: u64, revision: u64) -> RequestId {
        let id = self.add(1, times, put(value), Outcome::Replied { revision, answer: Answer::Done });
        self.history.steps.insert(revision, Step::Request(id));
        id
    }

    /// A read of register 1.
    fn read(&mut self, times: (u64, u64), found: Option<u64>, revision: u64) -> RequestId {
        let outcome = Outcome::Replied { revision, answer: Answer::Holds(found) };
        self.add(100 + times.0, times, OperationKind::Read(1), outcome)
    }

    fn verdict(&self) -> Result<(), Rule> {
        revision_order::check(&self.history).map_err(|anomaly| anomaly.rule)
    }

    fn searched(&self) -> Verdict {
        match wing_gong::check(&self.history, |_| true, Bounds { calls: 1000, configurations: 10_000 }) {
            Ok(verdicts) => verdicts.into_values().next().unwrap_or(Verdict::Linearizable),
            Err(_) => Verdict::Violation,
        }
    }
}

fn put(value: u64) -> OperationKind {
    OperationKind::Request(Action::Put { register: 1, value, lease: 0, padding: 0 })
}

#[test]
fn a_good_history_passes_both() {
    let mut builder = HistoryBuilder::default();
    builder.read((0, 1), None, 1);
    builder.put((2, 6), 10, 2);
    // Concurrent with the put: may see it or not.
    builder.read((3, 4), None, 1);
    builder.read((3, 5), Some(10), 2);
    builder.put((7, 8), 20, 3);
    builder.read((9, 10), Some(20), 3);
    assert_eq!(builder.verdict(), Ok(()));
    assert_eq!(builder.searched(), Verdict::Linearizable);
}

#[test]
fn a_lost_write_is_found_by_both() {
    let mut builder = HistoryBuilder::default();
    let lost = builder.put((0, 1), 10, 2);
    builder.history.steps.remove(&2);
    builder.put((2, 3), 20, 2);
    builder.read((4, 5), Some(20), 2);
    assert_eq!(builder.verdict(), Err(Rule::AcknowledgedIsApplied), "request {lost}");
    let mut builder = HistoryBuilder::default();
    builder.put((0, 1), 10, 2);
    builder.read((2, 3), None, 2);
    assert_eq!(builder.verdict(), Err(Rule::AnswersFollowTheOrder));
    assert_eq!(builder.searched(), Verdict::Violation);
}

#[test]
fn a_stale_read_is_found_by_both() {
    let mut builder = HistoryBuilder::default();
    builder.put((0, 1), 10, 2);
    builder.put((2, 3), 20, 3);
    builder.read((4, 5), Some(10), 2);
    assert_eq!(builder.verdict(), Err(Rule::OrderFollowsTime));
    assert_eq!(builder.searched(), Verdict::Violation);
}

#[test]
fn reads_that_disagree_on_the_order_are_found_by_search() {
    let mut builder = HistoryBuilder::default();
    builder.put((0, 100), 10, 2);
    builder.put((0, 100), 20, 3);
    builder.read((10, 11), Some(20), 3);
    builder.read((12, 13), Some(10), 2);
    builder.read((14, 15), Some(20), 3);
    assert_eq!(builder.searched(), Verdict::Violation);
    assert_eq!(builder.verdict(), Err(Rule::OrderFollowsTime));
}

#[test]
fn a_write_of_unknown_outcome_may_take_effect_late_or_never_but_not_twice() {
    let mut builder = HistoryBuilder::default();
    let unknown = builder.add(1, (0, 1), put(10), Outcome::Unknown);
    builder.put((2, 3), 20, 2);
    builder.read((4, 5), Some(20), 2);
    assert_eq!(builder.searched(), Verdict::Linearizable, "never");
    builder.history.steps.insert(3, Step::Request(unknown));
    builder.read((6, 7), Some(10), 3);
    assert_eq!(builder.searched(), Verdict::Linearizable, "late");
    builder.put((8, 9), 30, 4);
    builder.history.steps.insert(5, Step::Request(unknown));
    builder.read((10, 11), Some(10), 5);
    assert_eq!(builder.searched(), Verdict::Violation, "twice");
    assert_eq!(builder.verdict(), Err(Rule::OnlyRequestsAreApplied));
}

#[test]
fn a_rejected_request_must_not_be_applied() {
    let mut builder = HistoryBuilder::default();
    let refused = builder.add(1, (0, 1), put(10), Outcome::NotApplied);
    assert_eq!(builder.verdict(), Ok(()));
    builder.history.steps.insert(2, Step::Request(refused));
    assert_eq!(builder.verdict(), Err(Rule::RefusedIsNotApplied));
}

#[test]
fn a_stream_may_continue_after_a_refusal() {
    let mut builder = HistoryBuilder::default();
    let refused = builder.add(1, (0, 5), put(10), Outcome::Refused);
    let second = builder.add(1, (0, 6), put(20), Outcome::Unknown);
    builder.history.steps.insert(2, Step::Request(second));
    assert_eq!(builder.verdict(), Ok(()));
    builder.history.steps.insert(3, Step::Request(refused));
    assert_eq!(builder.verdict(), Err(Rule::RefusedIsNotApplied));
}

#[test]
fn a_stream_may_continue_after_a_refusal_whose_reply_is_lost() {
    let mut builder = HistoryBuilder::default();
    let second = 1_000_000_000;
    builder.add(1, (second, 3 * second), put(10), Outcome::Unknown);
    let done = builder.add(1, (second, 3 * second), put(20), Outcome::Unknown);
    builder.history.steps.insert(2, Step::Request(done));
    for unrelated in [second - 1, 11 * second] {
        builder.history.refusals.insert(unrelated);
        assert_eq!(builder.verdict(), Err(Rule::StreamsAreFifo), "nothing was refused at the time");
    }
    builder.history.refusals.insert(2 * second);
    assert_eq!(builder.verdict(), Ok(()));
}

#[test]
fn a_stream_is_not_overtaken() {
    let mut builder = HistoryBuilder::default();
    let first = builder.add(1, (0, 5), put(10), Outcome::Unknown);
    let second = builder.add(1, (0, 6), put(20), Outcome::Unknown);
    builder.history.steps.insert(2, Step::Request(second));
    assert_eq!(builder.verdict(), Err(Rule::StreamsAreFifo), "the first was lost");
    builder.history.steps.insert(3, Step::Request(first));
    assert_eq!(builder.verdict(), Err(Rule::StreamsAreFifo), "the first came second");
    builder.history.steps.insert(2, Step::Request(first));
    builder.history.steps.insert(3, Step::Request(second));
    assert_eq!(builder.verdict(), Ok(()));
}

#[test]
fn a_gap_in_the_revisions_is_found() {
    let mut builder = HistoryBuilder::default();
    builder.put((0, 1), 10, 2);
    builder.put((2, 3), 20, 4);
    assert_eq!(builder.verdict(), Err(Rule::Dense));
}

/// Tries every order of a few calls, as the oracle for the search.
fn is_linearizable_by_brute_force(calls: &[Call<OneRegister>]) -> bool {
    fn place(calls: &[Call<OneRegister>], placed: &mut Vec<usize>, state: Option<u64>) -> bool {
        if placed.len() == calls.len() {
            return true;
        }
        (0..calls.len()).filter(|next| !placed.contains(next)).collect::<Vec<_>>().into_iter().any(|next| {
            let left = (0..calls.len()).filter(|other| !placed.contains(other));
            let may_be_next = left.into_iter().all(|other| calls[other].ended_at >= calls[next].sent_at);
            let after =
                <OneRegister as wing_gong::Sequential>::step(&state, &calls[next].call, calls[next].answer.as_ref());
            match after.filter(|_| may_be_next) {
                Some(after) => {
                    placed.push(next);
                    let found = place(calls, placed, after);
                    placed.pop();
                    found
                }
                None => false,
            }
        })
    }
    place(calls, &mut Vec::new(), None)
}

#[test]
fn the_search_agrees_with_trying_every_order() {
    let mut verdicts = [0_u32; 2];
    for seed in 0..3000 {
        let mut rng = Rng::new(seed);
        let count = rng.between(2, 6);
        let calls: Vec<Call<OneRegister>> = (0..count).map(|id| random_call(&mut rng, id)).collect();
        let expected = is_linearizable_by_brute_force(&calls);
        let found = wing_gong::search(&calls, 1_000_000);
        let due = if expected { Verdict::Linearizable } else { Verdict::Violation };
        assert_eq!(found, due, "seed {seed}: {calls:?}");
        verdicts[usize::from(expected)] += 1;
    }
    assert!(verdicts.iter().all(|&count| count > 300), "both verdicts are frequent: {verdicts:?}");
}

fn random_call(rng: &mut Rng, id: u64) -> Call<OneRegister> {
    let sent_at = rng.below(20);
    let ended_at = if rng.percent(15) { u64::MAX } else { sent_at + rng.below(15) };
    let content = |rng: &mut Rng| rng.percent(75).then(|| rng.below(3));
    let action = match rng.below(4) {
        0 => Action::Put { register: 1, value: rng.below(3), lease: 0, padding: 0 },
        1 => Action::Get { register: 1 },
        2 => Action::CompareAndSet { register: 1, expected: content(rng), value: rng.below(3) },
        _ => Action::Delete { register: 1 },
    };
    let answer = match &action {
        Action::Get { .. } => Answer::Holds(content(rng)),
        Action::Put { .. } => Answer::Done,
        _ if rng.percent(70) => Answer::Done,
        _ => Answer::Refused,
    };
    Call { sent_at, ended_at, call: (id, action), answer: (ended_at < u64::MAX).then_some(answer) }
}

#[test]
fn the_model_and_the_protocol_mean_the_same() {
    use conclave_sim::registers::Registers;
    use node::{Context, NodeId, Protocol};

    let mut rng = Rng::new(1);
    let mut state = state::State::new(Registers.tables());
    let mut model = Model::default();
    let context = Context { random: 0, origin: NodeId(1), term: 1, expiry: None };
    let mut answers = std::collections::BTreeMap::new();
    for id in 1..5000 {
        let action = random_action(&mut rng);
        let request = conclave_sim::registers::Request { id, client: 1, action: action.clone() };
        let mut transaction = state.begin(0);
        let reply = Registers.prepare(&context, &mut transaction, &request.encode());
        let delta = transaction.finish();
        let reply = conclave_sim::registers::Reply::decode(&reply).expect("the reply decodes");
        assert_eq!(reply.answer, model.act(&action), "request {id}: {action:?}");
        assert_eq!(delta.is_some(), reply.answer == Answer::Done);
        assert_eq!(reply.revision, state.revision());
        *answers.entry(format!("{:?}", reply.answer).split('(').next().map(str::to_owned)).or_insert(0) += 1;
    }
    assert!(answers.values().all(|&count| count > 200), "every kind of answer is frequent: {answers:?}");
}

fn random_action(rng: &mut Rng) -> Action {
    let register = rng.below(4).try_into().expect("small");
    let content = |rng: &mut Rng| rng.percent(50).then(|| rng.below(3));
    let lease = rng.between(1, 3).cast_signed();
    match rng.below(8) {
        0 => Action::Put { register, value: rng.below(3), lease: 0, padding: 5 },
        1 => Action::Put { register, value: rng.below(3), lease, padding: 0 },
        2 => Action::Get { register },
        3 => Action::CompareAndSet { register, expected: content(rng), value: rng.below(3) },
        4 => Action::Delete { register },
        5 => Action::Exchange {
            expected: vec![(register, content(rng))],
            wanted: vec![(register, content(rng)), ((register + 1) % 4, content(rng))],
        },
        6 => Action::Grant { lease, ttl_milliseconds: 1000 },
        _ => Action::Revoke { lease },
    }
}
