//! Questions and witnesses on running members, with made-up probes.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use node::PeerAnswer::{self, NotServed, Silent};
use node::{QUESTION_BYTES_MAX, Topic};
use test_kit::notes::{NOTES, protocols};
use test_kit::{Cluster, Member, eventually, within};
use tokio::sync::watch;

use super::Outcome::{Answered, Refused, Unanswered};
use super::tests::POLICY;
use super::*;

/// No test waits for this timeout.
const NEVER: Duration = Duration::from_secs(3600);

async fn three() -> [Member; 3] {
    Cluster::of(3).protocols(&protocols()).start_array().await
}

/// One member's view of the only process.
struct Observer {
    witnesses: Witnesses,
    /// `None`: its probes hang.
    sees: Mutex<Option<Outcome>>,
    verdict: watch::Sender<Option<Verdict<()>>>,
}

impl Observer {
    fn start(member: &Member, sees: Option<Outcome>) -> Arc<Observer> {
        let witnesses = Witnesses::new(member.handle(), NOTES, NEVER);
        let observer = Arc::new(Observer { witnesses, sees: Mutex::new(sees), verdict: watch::Sender::new(None) });
        let running = Arc::clone(&observer);
        tokio::spawn(async move { running.witnesses.run(Arc::clone(&running)).await });
        observer
    }

    async fn examine(self: &Arc<Self>) -> Verdict<()> {
        let detector = FailureDetector::new(Policy { mass_loss: None, ..POLICY });
        let mut verdict = self.verdict.subscribe();
        drop(detector.connect((), None));
        tokio::select! {
            () = detector.run(Arc::clone(self)) => unreachable!("the driver never ends"),
            _ = within(verdict.changed()) => self.verdict.borrow().clone().unwrap(),
        }
    }
}

impl Witness for Observer {
    async fn observe(&self, _: &str) -> Option<Outcome> {
        let sees = *self.sees.lock().unwrap();
        if sees.is_some() { sees } else { pending().await }
    }

    fn unreached(&self) -> Vec<String> {
        Vec::from_iter((*self.sees.lock().unwrap() == Some(Unanswered)).then(|| "process".to_owned()))
    }
}

impl Monitor for Observer {
    type Key = ();

    fn live(&self) -> BTreeSet<()> {
        [()].into()
    }

    async fn probe(&self, _: &Probe<()>) -> ProbeResult {
        ProbeResult { outcome: self.observe("").await.unwrap(), target: String::new() }
    }

    fn witnesses(&self, (): &()) -> Option<(&Witnesses, String)> {
        Some((&self.witnesses, "process".to_owned()))
    }

    async fn conclude(&self, verdict: Verdict<()>) {
        self.verdict.send_replace(Some(verdict));
    }
}

#[tokio::test]
async fn each_member_answers_a_question_or_is_known_not_to() {
    let [one, two, three] = three().await;
    let topic = Topic { protocol: NOTES, number: 0 };
    let ask = |bytes, timeout| {
        let answers = one.handle().ask_members(topic, vec![7; bytes].into(), timeout);
        async { within(answers.all()).await.into_values().collect::<Vec<_>>() }
    };
    let echo = |bytes| PeerAnswer::Answered(vec![7; bytes].into());
    tokio::spawn(two.handle().answer_members(topic, |_, question| ready(Some(question))));
    for bytes in [0, QUESTION_BYTES_MAX] {
        eventually("an echo", async || ask(bytes, NEVER).await == [echo(bytes), NotServed]).await;
    }
    assert_eq!(ask(QUESTION_BYTES_MAX + 1, NEVER).await, [Silent, Silent]);

    tokio::spawn(three.handle().answer_members(topic, |_, _| pending()));
    assert_eq!(ask(1, Duration::from_millis(10)).await[1], Silent);
    let open = ask(1, NEVER);
    three.stop().await;
    assert_eq!(open.await[1], Silent, "a lost connection ends the wait");
    assert_eq!(ask(1, NEVER).await[1], Silent);
    one.stop().await;
    two.stop().await;
}

#[tokio::test]
async fn a_refusal_is_a_death_only_if_another_member_sees_it_too() {
    let members = three().await;
    let [one, two, three] = members.each_ref().map(|member| Observer::start(member, Some(Answered)));
    *one.sees.lock().unwrap() = Some(Refused);
    assert_eq!(one.examine().await.finding, Finding::Inconclusive);

    *two.sees.lock().unwrap() = None;
    *three.sees.lock().unwrap() = Some(Refused);
    let death = async || Some(one.examine().await).filter(|verdict| verdict.finding == Finding::Refused);
    let evidence = eventually("a death, although a member hangs", death).await.evidence.to_string();
    assert!(evidence.contains(", seen by m1 and m3"), "{evidence}");
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_leader_that_reaches_nothing_hands_over_to_a_member_that_does() {
    let mut members = three().await;
    members.sort_by_key(Member::is_leader);
    let observers = [(0, Answered), (1, Unanswered), (2, Unanswered)];
    let observers = observers.map(|(place, sees)| Observer::start(&members[place], Some(sees)));
    eventually("the hand-over", async || members[0].is_leader()).await;
    observers.iter().for_each(|observer| *observer.sees.lock().unwrap() = Some(Answered));
    let is_healed = async || members.iter().all(|member| member.handle().unreached().is_empty());
    eventually("the end of the blind spot", is_healed).await;
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_leader_without_a_better_successor_reports_its_blind_spots() {
    let members = three().await;
    for member in &members {
        member.handle().set_unreached(node::ProtocolId(99), vec!["other".to_owned(); 300]);
    }
    let observers = members.each_ref().map(|member| Observer::start(member, Some(Answered)));
    let is_reported = async || {
        for (member, observer) in members.iter().zip(&observers) {
            *observer.sees.lock().unwrap() = Some(if member.is_leader() { Unanswered } else { Answered });
        }
        members.iter().any(|member| leader_cannot_reach(&member.handle(), NOTES).count == 1)
    };
    eventually("the problem", is_reported).await;
    for member in members {
        member.stop().await;
    }
}
