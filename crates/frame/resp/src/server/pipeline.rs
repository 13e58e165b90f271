//! The commands of one connection that have begun and wait for their replies, in order.
//!
//! # Problem
//!
//! Many libraries share one connection among all callers. With one command at a time, it would make one write for each commit.
//! But each waiting command may get a large reply, and no write may overtake one that has failed.
//!
//! # Rule
//!
//! - A command joins while the commands and their expected replies fit an eighth of the connection's share. The recent replies
//!   give that expectation. A fixed number of commands bounds the case in which it is wrong.
//! - A burst begins with few commands, and each quick reply makes room for one more. Otherwise slow commands, or the
//!   bursts of many connections, would time out behind each other.
//! - The writes share one stream. After a [refusal](Answer::Refused), all commands that are read already are
//!   [behind it](Place::is_behind_refusal). Once they have their replies, a new stream begins.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use frontend::BoxFuture;
use frontend::ports::framed::poll_once;
use node::{Charge, Handle, StreamId};
use tokio::time::Instant;

use super::{Answer, End};

/// The part of the connection's share for commands and their expected replies.
const SHARE_PARTS: usize = 8;
/// The memory of a waiting command beside its words and its reply.
const SLOT_BYTES: usize = 1024;
/// The commands that may wait together at the start of a burst, and while replies are slow.
const LEAST_DEPTH: usize = 32;
/// The longest time of a quick reply, and of a pause within a burst.
const QUICK: Duration = Duration::from_millis(250);

/// The progress of a command that has [begun](super::Service::begin).
pub enum Stage<'a> {
    /// It waits for the cluster. The future may be polled before those of earlier commands end.
    Waiting(BoxFuture<'a, Stage<'a>>),
    /// The future is polled only after the replies to all earlier commands.
    InTurn(BoxFuture<'a, Answer>),
    /// It has its result.
    Answered(Answer),
}

impl<T: Into<Answer>> From<T> for Stage<'_> {
    fn from(answer: T) -> Self {
        Stage::Answered(answer.into())
    }
}

/// The place of a command among those of its connection.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// The stream for its request to the leader.
    pub stream: StreamId,
    /// No earlier command waits.
    pub is_first: bool,
    /// An earlier command was refused after this one was read. This one must not go to the leader.
    pub is_behind_refusal: bool,
}

struct Slot<'a> {
    stage: Stage<'a>,
    began: Instant,
    /// Its part of [`Pipeline::bytes`].
    bytes: usize,
    charge: Charge,
}

impl Slot<'_> {
    /// Goes on until the command is no longer [`Stage::Waiting`].
    fn poll_early(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while let Stage::Waiting(future) = &mut self.stage {
            self.stage = ready!(future.as_mut().poll(context));
        }
        Poll::Ready(())
    }
}

/// The waiting commands. Dropping it abandons their writes.
pub(super) struct Pipeline<'a> {
    member: Handle,
    slots: VecDeque<Slot<'a>>,
    slots_max: usize,
    /// The commands that may wait together now.
    depth: usize,
    last_reply: Instant,
    /// The memory of the commands and of their expected replies.
    bytes: usize,
    expected_reply_bytes: usize,
    stream: StreamId,
    /// Whether the member may know the stream.
    is_used: bool,
    has_refusal: bool,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(member: &Handle, slots_max: usize) -> Pipeline<'a> {
        Pipeline {
            member: member.clone(),
            slots: VecDeque::new(),
            slots_max,
            depth: LEAST_DEPTH,
            last_reply: Instant::now(),
            bytes: 0,
            expected_reply_bytes: member.share().limit() / SHARE_PARTS / SHARE_PARTS,
            stream: member.stream(),
            is_used: false,
            has_refusal: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn has_refusal(&self) -> bool {
        self.has_refusal
    }

    /// The start of the oldest command.
    pub(super) fn began(&self) -> Option<Instant> {
        self.slots.front().map(|slot| slot.began)
    }

    /// The place of the next command, if there is room for it. Its charge then covers the expected reply too.
    pub(super) fn admit(&self, charge: &mut Charge) -> Option<Place> {
        let is_first = self.is_empty();
        if !is_first {
            let share = self.member.share();
            let bytes = charge.bytes() + SLOT_BYTES + self.expected_reply_bytes;
            if self.slots.len() >= self.depth.min(self.slots_max) || self.bytes + bytes > share.limit() / SHARE_PARTS {
                return None;
            }
            *charge = share.try_reserve(bytes).ok()?;
        }
        Some(Place { stream: self.stream, is_first, is_behind_refusal: self.has_refusal })
    }

    pub(super) fn push(&mut self, stage: Stage<'a>, charge: Charge) {
        self.is_used |= !matches!(stage, Stage::Answered(_));
        self.bytes += charge.bytes();

        let began = Instant::now();
        if self.is_empty() && began - self.last_reply > QUICK {
            self.depth = LEAST_DEPTH;
        }
        self.slots.push_back(Slot { stage, began, bytes: charge.bytes(), charge });
    }

    /// Takes the answer to the oldest command. It never resolves without a command. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Answer {
        poll_fn(|context| {
            let polled = self.poll_first(context);
            // A write learns only through a poll that its client has given up.
            if polled.is_pending() && self.member.is_without_client() {
                self.slots.iter_mut().skip(1).for_each(|slot| _ = slot.poll_early(context));
            }
            polled
        })
        .await
    }

    /// The same if the answer is there.
    pub(super) async fn ready(&mut self) -> Option<Answer> {
        poll_once(pin!(self.next())).await
    }

    fn poll_first(&mut self, context: &mut Context<'_>) -> Poll<Answer> {
        let Some(first) = self.slots.front_mut() else { return Poll::Pending };
        ready!(first.poll_early(context));
        let answer = match &mut first.stage {
            Stage::InTurn(future) => ready!(future.as_mut().poll(context)),
            Stage::Answered(answer) => std::mem::replace(answer, Answer::Close),
            Stage::Waiting(_) => unreachable!("`poll_early` has ended that stage"),
        };

        self.last_reply = Instant::now();
        let depth = if self.last_reply - first.began > QUICK { self.depth - 1 } else { self.depth + 1 };
        self.depth = depth.min(self.slots_max).max(LEAST_DEPTH);

        self.bytes -= first.bytes;
        self.slots.pop_front();
        self.expected_reply_bytes = answer.held_bytes().max(self.expected_reply_bytes / 2);
        self.note(&answer);
        Poll::Ready(answer)
    }

    /// Records a refusal, also of a command that did not join.
    pub(super) fn note(&mut self, answer: &Answer) {
        self.has_refusal |= matches!(answer, Answer::Refused(_));
    }

    /// Runs `sending`. While the client does not read, the replies that arrive are charged, and keep no old state in memory.
    pub(super) async fn during(&mut self, sending: impl Future<Output = Result<(), End>>) -> Result<(), End> {
        tokio::select! {
            biased;
            sent = sending => sent,
            end = poll_fn(|context| self.poll_unread(context)) => Err(end),
        }
    }

    fn poll_unread(&mut self, context: &mut Context<'_>) -> Poll<End> {
        for slot in &mut self.slots {
            if slot.poll_early(context).is_ready()
                && let Stage::Answered(answer) = &slot.stage
                && answer.held_bytes() > slot.charge.bytes()
            {
                match self.member.share().try_reserve(answer.held_bytes()) {
                    Ok(charge) => slot.charge = charge,
                    Err(reason) => {
                        self.member.note_limit("limits.client_memory_bytes");
                        return Poll::Ready(End::Limit(format!("the client does not read its answers: {reason}")));
                    }
                }
            }
        }
        Poll::Pending
    }

    /// Begins a new stream after a refusal.
    pub(super) fn start_again(&mut self) {
        assert!(self.is_empty(), "no write of a new stream overtakes one of the old stream");
        self.member.forget(std::mem::replace(&mut self.stream, self.member.stream()));
        self.has_refusal = false;
    }
}

impl Drop for Pipeline<'_> {
    fn drop(&mut self) {
        self.slots.clear();
        if self.is_used {
            self.member.forget(self.stream);
        }
    }
}
