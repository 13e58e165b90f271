//! Probes by other members: they confirm a failure, and show a leader that it is the one that is cut off. Moves bytes and keeps the
//! time; `testimony` and `blind_spots` decide.

use std::sync::Arc;
use std::time::Duration;

use node::{Answers, Handle, MemberRole, NodeId, PeerAnswer, ProtocolId, Status, Topic};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::blind_spots::{BlindSpots, Sighting};
use super::testimony::{Statement, Tally};
use super::{Outcome, Testimony};
use crate::view::Problem;

/// A question is the name of a process. An answer is two bytes: the place in [`OUTCOMES`], and the number of the member's blind spots.
const TOPIC_NUMBER: u8 = 128;
/// A member that does not know a place takes the answer for silence, which confirms nothing.
const OUTCOMES: [Outcome; 4] = [Outcome::Answered, Outcome::Refused, Outcome::Unanswered, Outcome::Unresolved];
/// Stands for the number of blind spots of a member that cannot take the leadership.
const CANNOT_LEAD: u8 = u8::MAX;

/// The least time between the beginnings of two searches for blind spots.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// The part of a protocol in the probes for other members. A *subject* is the protocol's name of a process.
pub trait Witness: Send + Sync + 'static {
    /// Probes a process once, within a timeout of its own. The address must come from this member's replicated state. `None`: the
    /// state does not have the subject, and nothing was dialled.
    fn observe(&self, subject: &str) -> impl Future<Output = Option<Outcome>> + Send;

    /// The processes that the leader needs and does not hear now, dead ones too. If other members reach them, the leader hands over.
    /// It is called each second, on the leader only.
    fn unreached(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The other members, as observers of the processes of one protocol.
#[derive(Clone)]
pub struct Witnesses {
    member: Handle,
    topic: Topic,
    timeout: Duration,
}

/// Forgets the blind spots of a front end that stops.
struct ForgetGuard<'a>(&'a Witnesses);

impl Drop for ForgetGuard<'_> {
    fn drop(&mut self) {
        self.0.member.set_unreached(self.0.topic.protocol, Vec::new());
    }
}

impl Witnesses {
    /// `timeout` is the wait for other members. It must exceed the longest [`Witness::observe`].
    #[must_use]
    pub fn new(member: Handle, protocol: ProtocolId, timeout: Duration) -> Witnesses {
        Witnesses { member, topic: Topic { protocol, number: TOPIC_NUMBER }, timeout }
    }

    /// Probes for other members, and hands the leadership over if they reach more. Every member runs it. It never ends.
    pub async fn run<W: Witness>(&self, witness: Arc<W>) {
        let member = self.member.clone();
        let observer = Arc::clone(&witness);
        let answers = self.member.answer_members(self.topic, move |_, subject| {
            let member = member.clone();
            let observer = Arc::clone(&observer);
            async move {
                let outcome = observer.observe(str::from_utf8(&subject).ok()?).await?;
                let code = u8::try_from(OUTCOMES.iter().position(|known| *known == outcome)?).ok()?;
                let status = member.status();
                let can_lead = status.can_commit && status.shortage.is_none();
                Some(vec![code, if can_lead { count_blind_spots(&member) } else { CANNOT_LEAD }].into())
            }
        });
        tokio::join!(answers, self.search_blind_spots(witness));
    }

    /// Asks the other voters whether they see the failure `seen` too. Returns as soon as the result is certain.
    pub async fn confirm(&self, subject: &str, seen: Outcome) -> Testimony {
        let status = self.member.status();
        let others = status.members.iter().filter(|member| member.voter && member.id != status.id).count();
        let mut tally = Tally::new(status.name.clone(), seen, others);
        let mut answers = self.ask(subject);
        while !tally.is_certain()
            && let Some((id, answer)) = answers.next().await
        {
            let Some(voter) = status.member(id).filter(|member| member.voter) else { continue };
            let statement = match answer {
                PeerAnswer::NotServed => Statement::CannotObserve,
                answer => decode(&answer).map_or(Statement::Silent, |(outcome, _)| Statement::Saw(outcome)),
            };
            tally.count(voter.name.clone(), statement);
        }
        tally.finish()
    }

    fn ask(&self, subject: &str) -> Answers {
        self.member.ask_members(self.topic, subject.to_owned().into(), self.timeout)
    }

    async fn search_blind_spots<W: Witness>(&self, witness: Arc<W>) {
        let _guard = ForgetGuard(self);
        let mut spots = BlindSpots::default();
        loop {
            let next_round = Instant::now() + ROUND_INTERVAL;
            let status = self.member.status();
            let leads = status.role == MemberRole::Leader && status.members.len() > 1;
            // A former leader goes on with its blind spots, so that the leadership does not return before they end.
            let subjects = if leads { spots.choose(witness.unreached()) } else { spots.subjects() };
            let probes = subjects.into_iter().map(|subject| self.clone().compare(Arc::clone(&witness), subject));
            let mut probes: JoinSet<_> = probes.collect();
            let mut round = Vec::new();
            while let Some(result) = probes.join_next().await {
                round.extend(result.ok());
            }

            let had_none = spots.subjects().is_empty();
            spots.note(round);
            if had_none && let Some(example) = spots.subjects().first() {
                warn!(?example, "cannot reach brokers or servers that other members reach");
            }
            self.member.set_unreached(self.topic.protocol, spots.subjects());

            if let Some((to, subject)) = spots.successor(count_blind_spots(&self.member))
                && leads
                && let Some(successor) = status.member(to)
            {
                let name = &successor.name;
                self.member
                    .give_way(to, format!("cannot reach the broker or server {subject:?}, which {name} reaches"));
            }

            sleep_until(next_round).await;
        }
    }

    /// The members that reach a process, if this member does not.
    async fn compare<W: Witness>(self, witness: Arc<W>, subject: String) -> (String, Vec<Sighting>) {
        let answers = self.ask(&subject);
        let mut sightings = Vec::new();
        if witness.observe(&subject).await.is_some_and(|outcome| outcome != Outcome::Answered) {
            let status = self.member.status();
            for (member, answer) in answers.all().await {
                if let Some((Outcome::Answered, count)) = decode(&answer) {
                    let can_lead = count != CANNOT_LEAD && can_replace(&status, member);
                    sightings.push(Sighting { member, blind_spots: can_lead.then_some(count) });
                }
            }
        }
        (subject, sightings)
    }
}

fn decode(answer: &PeerAnswer) -> Option<(Outcome, u8)> {
    let PeerAnswer::Answered(bytes) = answer else { return None };
    let [code, blind_spots] = *bytes.first_chunk()?;
    Some((*OUTCOMES.get(usize::from(code))?, blind_spots))
}

fn count_blind_spots(member: &Handle) -> u8 {
    u8::try_from(member.unreached().values().map(Vec::len).sum::<usize>()).unwrap_or(CANNOT_LEAD)
}

/// Whether a member votes and has all ports of this one. A hand-over for one protocol must not leave another one without its leader.
fn can_replace(status: &Status, other: NodeId) -> bool {
    let both = status.member(status.id).zip(status.member(other));
    both.is_some_and(|(own, other)| other.voter && own.client.keys().all(|port| other.client.contains_key(port)))
}

/// The problem of a leader that keeps the leadership although it has blind spots in this protocol.
#[must_use]
pub fn leader_cannot_reach(member: &Handle, protocol: ProtocolId) -> Problem {
    let text = "brokers or servers that other members reach, but not the leader";
    let advice = "Check the leader's network and firewall, or run `conclave member lead`.";
    let subjects = if member.status().role == MemberRole::Leader { member.unreached().remove(&protocol) } else { None };
    Problem::warning("leader_cannot_reach", text, advice).with_count(subjects.unwrap_or_default().len() as u64).local()
}
