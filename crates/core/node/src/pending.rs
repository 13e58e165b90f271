//! The future by which a protocol's server awaits a reply from the event loop.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use member::{Answer, Event, RequestTag};
use tokio::sync::oneshot;

use crate::activity::{Operation, Progress, Stopwatch};
use crate::cutoff::{Cutoff, last_view};
use crate::departure::has_client_left;
use crate::handle::Shared;
use crate::{Failure, Reason, View};

/// An answer with the state to read it from.
pub(crate) type Answered = Result<(Answer, Arc<View>), Failure>;

/// An answer, and the stages of its request if that took long.
type Completed = (Answered, Option<Box<Progress>>);

pub(crate) type Completion = oneshot::Sender<Completed>;

/// The future of a reply.
///
/// Dropping it *abandons* a write: the member drops the write if it waits for a leader, or would be repeated. A first
/// attempt under a working leader still runs. A request that must outlive its client needs a task that keeps this future.
pub struct Pending<T> {
    state: PendingState,
    convert: fn(Answer, Arc<View>) -> T,
    /// Once the state has met this condition of [`Handle::until`](crate::Handle::until), a reply becomes a failure.
    cutoff: Option<Arc<Cutoff>>,
    /// Times a client's request. `None` for internal requests.
    stopwatch: Option<Box<Stopwatch>>,
    /// The member and the tag of a request that can still be abandoned.
    abandonable: Option<(Arc<Shared>, RequestTag)>,
    is_answered: bool,
}

enum PendingState {
    Waiting(oneshot::Receiver<Completed>),
    Failed(Option<Failure>),
}

impl<T> Pending<T> {
    /// A request that the inbox took or refused.
    pub(crate) fn posted(
        posted: Result<oneshot::Receiver<Completed>, Failure>,
        convert: fn(Answer, Arc<View>) -> T,
        cutoff: Option<Arc<Cutoff>>,
        stopwatch: Option<Box<Stopwatch>>,
        abandonable: Option<(Arc<Shared>, RequestTag)>,
    ) -> Pending<T> {
        match posted {
            Ok(receiver) => {
                let state = PendingState::Waiting(receiver);
                Pending { state, convert, cutoff, stopwatch, abandonable, is_answered: false }
            }
            Err(failure) => {
                if let Some(stopwatch) = stopwatch {
                    stopwatch.refuse(&failure);
                }
                Pending::failed(failure)
            }
        }
    }

    /// A request that is refused at once.
    pub(crate) fn failed(failure: Failure) -> Pending<T> {
        let convert: fn(Answer, Arc<View>) -> T = |_, _| unreachable!("a refused request has no answer");
        Pending {
            state: PendingState::Failed(Some(failure)),
            convert,
            cutoff: None,
            stopwatch: None,
            abandonable: None,
            is_answered: false,
        }
    }

    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.state, PendingState::Failed(_))
    }

    fn abandon(&mut self) {
        if let Some((shared, tag)) = self.abandonable.take() {
            shared.inbox.post(Event::Abandon { tag });
        }
    }

    /// Names the request for the list of slow requests.
    #[must_use]
    pub fn named(mut self, operation: Operation) -> Pending<T> {
        if let Some(stopwatch) = &mut self.stopwatch {
            stopwatch.operation = operation;
        }
        self
    }

    /// The name of a client's request.
    #[must_use]
    pub fn operation(&self) -> Option<&Operation> {
        self.stopwatch.as_ref().map(|stopwatch| &stopwatch.operation)
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Failure>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        const STOPPING: Failure = Failure::Unknown(Reason::Stopping);
        if has_client_left() {
            self.abandon();
        }

        let Pending { state, convert, cutoff, stopwatch, is_answered, .. } = &mut *self;
        let (answered, progress) = match state {
            PendingState::Failed(failure) => (Err(failure.take().unwrap_or(STOPPING)), None),
            // The channel is closed if the event loop has ended without a reply.
            PendingState::Waiting(receiver) => {
                ready!(Pin::new(receiver).poll(context)).unwrap_or((Err(STOPPING), None))
            }
        };
        if !std::mem::replace(is_answered, true)
            && let Some(stopwatch) = stopwatch
        {
            stopwatch.stop(answered.as_ref().err(), progress.as_deref());
        }
        Poll::Ready(match answered {
            Ok(_) if last_view(cutoff.as_ref()).is_some() => Err(STOPPING),
            answered => answered.map(|(answer, view)| convert(answer, view)),
        })
    }
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        if self.is_answered {
            return;
        }
        self.abandon();
        if let Some(stopwatch) = &self.stopwatch {
            stopwatch.cancel();
        }
    }
}
