//! Requests between the protocol servers of different members, such as "can you reach this broker?".
//!
//! A *question* goes to all other members. Its *topic* selects the handler, and its bytes are opaque here. Questions
//! use the peer connections, but neither the log nor the member's inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use member::{NodeId, PeerAnswer, PeerMessage, Topic};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{self, Sender, UnboundedReceiver, UnboundedSender};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::Handle;

/// The largest question or answer. A larger one is not sent, and the member counts as [`PeerAnswer::Silent`].
pub const QUESTION_BYTES_MAX: usize = 256 * 1024;

/// The limit for each topic on sent, on queued and on running questions. Further ones get [`PeerAnswer::Silent`].
const QUESTIONS_MAX: usize = 1024;

/// The part of the peer transport that questions need.
pub(crate) trait PeerSender: Send + Sync {
    /// Sends a message. If it cannot be sent, the error stands in for the answer of the peer.
    fn offer(&self, to: NodeId, message: &PeerMessage) -> Result<(), PeerAnswer>;
}

/// The questions from and to this member.
#[derive(Default)]
pub(crate) struct Questions {
    pub(crate) transport: OnceLock<Weak<dyn PeerSender>>,
    topics: Mutex<BTreeMap<Topic, TopicState>>,
}

#[derive(Default)]
struct TopicState {
    /// This member's questions, by their numbers.
    open: BTreeMap<u64, OpenQuestion>,
    /// The handler's queue of received questions, each with its sender and number.
    server: Option<Sender<(NodeId, u64, Bytes)>>,
}

struct OpenQuestion {
    awaited: BTreeSet<NodeId>,
    /// The channel is bounded in effect, by one answer from each member.
    answers: UnboundedSender<(NodeId, PeerAnswer)>,
}

impl OpenQuestion {
    fn take(&mut self, from: NodeId, answer: PeerAnswer) {
        if self.awaited.remove(&from) {
            // The receiver lives as long as the question is open.
            let _ = self.answers.send((from, answer));
        }
    }
}

impl Questions {
    /// Passes a peer's question to the handler of its topic, or refuses it.
    pub(crate) fn asked(&self, from: NodeId, topic: Topic, number: u64, question: Bytes) {
        let server = self.topics().get(&topic).and_then(|state| state.server.clone());
        let answer = match server.map(|server| server.try_send((from, number, question))) {
            Some(Ok(())) => return,
            Some(Err(TrySendError::Full(_))) => PeerAnswer::Silent,
            Some(Err(TrySendError::Closed(_))) | None => PeerAnswer::NotServed,
        };
        self.answer(from, topic, number, answer);
    }

    /// Passes a peer's answer to the open question. A late answer is dropped.
    pub(crate) fn answered(&self, from: NodeId, topic: Topic, number: u64, answer: PeerAnswer) {
        if let Some(question) = self.topics().get_mut(&topic).and_then(|state| state.open.get_mut(&number)) {
            question.take(from, answer);
        }
    }

    /// The connection to a peer is lost, so no question waits for it.
    pub(crate) fn connection_lost(&self, peer: NodeId) {
        for question in self.topics().values_mut().flat_map(|state| state.open.values_mut()) {
            question.take(peer, PeerAnswer::Silent);
        }
    }

    fn answer(&self, to: NodeId, topic: Topic, number: u64, answer: PeerAnswer) {
        // Without an answer, the question times out.
        let _ = self.send(to, &PeerMessage::Answer { topic, number, answer });
    }

    fn send(&self, to: NodeId, message: &PeerMessage) -> Result<(), PeerAnswer> {
        self.transport.get().and_then(Weak::upgrade).ok_or(PeerAnswer::Silent)?.offer(to, message)
    }

    fn topics(&self) -> MutexGuard<'_, BTreeMap<Topic, TopicState>> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answers to one question. Dropping it ends the question.
#[must_use]
pub struct Answers {
    questions: Arc<Questions>,
    topic: Topic,
    number: u64,
    /// The members that [`Answers::next`] has not returned yet.
    left: BTreeSet<NodeId>,
    received: UnboundedReceiver<(NodeId, PeerAnswer)>,
    deadline: Instant,
}

impl Answers {
    /// The next answer. Each other member is returned exactly once. One that misses the deadline is returned as
    /// [`PeerAnswer::Silent`].
    pub async fn next(&mut self) -> Option<(NodeId, PeerAnswer)> {
        loop {
            let first = *self.left.first()?;
            let received = timeout_at(self.deadline, self.received.recv()).await;
            let (member, answer) = received.ok().flatten().unwrap_or((first, PeerAnswer::Silent));
            if self.left.remove(&member) {
                return Some((member, answer));
            }
        }
    }

    /// The answers of all other members.
    pub async fn all(mut self) -> BTreeMap<NodeId, PeerAnswer> {
        let mut all = BTreeMap::new();
        while let Some((member, answer)) = self.next().await {
            all.insert(member, answer);
        }
        all
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        self.questions.topics().entry(self.topic).or_default().open.remove(&self.number);
    }
}

impl Handle {
    /// Sends a question to all other members, learners too. It needs no leader.
    pub fn ask_members(&self, topic: Topic, question: Bytes, timeout: Duration) -> Answers {
        let questions = Arc::clone(&self.shared().questions);
        let status = self.status();
        let left: BTreeSet<_> = status.members.iter().map(|member| member.id).filter(|id| *id != status.id).collect();
        // The number is random, because an answer can arrive after a restart.
        let number = crate::random();
        let (answers, received) = mpsc::unbounded_channel();
        let mut topics = questions.topics();
        let open = &mut topics.entry(topic).or_default().open;
        let has_room = open.len() < QUESTIONS_MAX && question.len() <= QUESTION_BYTES_MAX;
        if has_room {
            open.insert(number, OpenQuestion { awaited: left.clone(), answers });
        }
        drop(topics);
        let message = PeerMessage::Question { topic, number, question };
        if has_room {
            for &member in &left {
                if let Err(answer) = questions.send(member, &message) {
                    questions.answered(member, topic, number, answer);
                }
            }
        }
        Answers { questions, topic, number, left, received, deadline: Instant::now() + timeout }
    }

    /// Answers the questions of a topic, each in a task, from this call until the future is dropped. The future never
    /// ends. `None` reaches the other member as [`PeerAnswer::Silent`].
    pub fn answer_members<A, F>(&self, topic: Topic, answer: A) -> impl Future<Output = ()> + Send + use<A, F>
    where
        A: Fn(NodeId, Bytes) -> F + Send + 'static,
        F: Future<Output = Option<Bytes>> + Send + 'static,
    {
        let questions = Arc::clone(&self.shared().questions);
        let (server, mut asked) = mpsc::channel(QUESTIONS_MAX);
        questions.topics().entry(topic).or_default().server = Some(server);

        async move {
            let mut tasks = JoinSet::new();
            while let Some((from, number, question)) = asked.recv().await {
                while tasks.try_join_next().is_some() {}
                if tasks.len() >= QUESTIONS_MAX {
                    questions.answer(from, topic, number, PeerAnswer::Silent);
                    continue;
                }

                let questions = Arc::clone(&questions);
                let answer = answer(from, question);
                tasks.spawn(async move {
                    let answer = answer.await.filter(|bytes| bytes.len() <= QUESTION_BYTES_MAX);
                    questions.answer(from, topic, number, answer.map_or(PeerAnswer::Silent, PeerAnswer::Answered));
                });
            }

            // A later call has taken the topic over.
            std::future::pending::<()>().await;
        }
    }
}
