//! Readiness probe: a linearizable read through the member. Concurrent probes share one read.

use std::sync::Mutex;
use std::time::Duration;

use node::Failure;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long the member may take. Those who probe it seldom wait longer.
const TIMEOUT: Duration = Duration::from_secs(1);

/// In words, why there was no answer.
pub(crate) type Answer = Result<(), String>;

/// The last question: its answer, once that is there.
#[derive(Default)]
pub(crate) struct Probe(Mutex<Option<watch::Receiver<Option<Answer>>>>);

impl Probe {
    /// The answer to the question that is under way, or to this one if there is none.
    pub(crate) async fn ask<T, Q>(&self, question: impl FnOnce() -> Q) -> Answer
    where
        Q: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let mut answer = self.join(question);
        // Only a runtime that stops drops a question without an answer.
        let told = answer.wait_for(Option::is_some).await.ok().and_then(|answer| answer.clone());
        told.unwrap_or_else(|| Err("shutting down".to_owned()))
    }

    fn join<T, Q>(&self, question: impl FnOnce() -> Q) -> watch::Receiver<Option<Answer>>
    where
        Q: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let mut last = self.0.lock().expect("no holder of the last question panics");
        if let Some(under_way) = last.as_ref().filter(|answer| answer.borrow().is_none()) {
            return under_way.clone();
        }
        let (tell, answer) = watch::channel(None);
        let question = question();
        tokio::spawn(async move {
            let told = match timeout(TIMEOUT, question).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(failure)) => Err(failure.to_string()),
                Err(_) => Err(format!("read timed out after {TIMEOUT:?}")),
            };
            tell.send_replace(Some(told));
        });
        *last = Some(answer.clone());
        answer
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use node::Reason;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn all_who_ask_at_a_time_share_one_question() {
        let probe = Probe::default();
        let asked = Cell::new(0);
        let ask = |receiver: oneshot::Receiver<Result<(), Failure>>| {
            probe.ask(|| {
                asked.set(asked.get() + 1);
                async move { receiver.await.expect("the test answers") }
            })
        };
        let failure = Failure::NotApplied(Reason::NoLeader);
        let told = failure.to_string();
        for (answer, told) in [(Ok(()), Ok(())), (Err(failure), Err(told))] {
            let (tell, first) = oneshot::channel();
            let (_unused, second) = oneshot::channel();
            asked.set(0);
            let answers = async { tokio::join!(ask(first), ask(second)) };
            let tell = async { tell.send(answer).expect("somebody asks") };
            let ((one, other), ()) = tokio::join!(answers, tell);
            assert_eq!((one, other, asked.get()), (told.clone(), told, 1));
        }
    }
}
