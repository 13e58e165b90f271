//! Answers of the forms that have changed something, so that a form which arrives twice acts once.
//!
//! On a double click, a browser drops its first request, and shows the answer to the second. The first has made the change by then.
//! So the second waits for the first, and gets its answer. If the first has changed nothing, the second runs.
//!
//! Two requests are the same form if all their fields are equal. One field is random in each rendering of a form.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use axum::body::{Body, Bytes, to_bytes};
use axum::http::header::{CONTENT_DISPOSITION, COOKIE};
use axum::http::response::Parts;
use axum::response::Response;
use ring::digest;

use crate::{Context, html};

/// The kept answers, and their bytes. A further one replaces the oldest.
const ANSWERS_MAX: usize = 1024;
const BYTES_MAX: usize = 8 << 20;

/// The SHA-256 of a request. It keeps no password.
type Key = Vec<u8>;

#[derive(Default)]
pub(crate) struct SentForms(Mutex<State>);

#[derive(Default)]
struct State {
    /// The lock of each form that is being answered.
    turns: BTreeMap<Key, Weak<tokio::sync::Mutex<()>>>,
    /// The oldest first.
    answers: VecDeque<(Key, Parts, Bytes)>,
    bytes: usize,
}

impl SentForms {
    /// The answer that the same form has got, or else that of `respond`. The caller has checked the form's token.
    /// A login has no token, and its answer carries the session's other logins. So its cookies must be the same too.
    pub(super) async fn answer(
        &self,
        context: &Context,
        is_login: bool,
        respond: impl Future<Output = Response>,
    ) -> Response {
        let Some(key) = key_of(context, is_login) else { return respond.await };
        let turn = self.state().turn(&key);
        let _only = turn.lock().await;
        if let Some(earlier) = self.state().find(&key) {
            return earlier;
        }

        let response = respond.await;
        // A download is a stream, and changes no data.
        if !context.has_acted() || response.headers().contains_key(CONTENT_DISPOSITION) {
            return response;
        }
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.expect("a page is in memory");
        self.state().keep(key, head.clone(), body.clone());
        Response::from_parts(head, Body::from(body))
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn turn(&mut self, key: &Key) -> Arc<tokio::sync::Mutex<()>> {
        self.turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = self.turns.get(key).and_then(Weak::upgrade).unwrap_or_default();
        self.turns.insert(key.clone(), Arc::downgrade(&turn));
        turn
    }

    fn find(&self, key: &Key) -> Option<Response> {
        let (_, head, body) = self.answers.iter().find(|(other, ..)| other == key)?;
        Some(Response::from_parts(head.clone(), Body::from(body.clone())))
    }

    fn keep(&mut self, key: Key, head: Parts, body: Bytes) {
        self.bytes += body.len();
        self.answers.push_back((key, head, body));
        while self.answers.len() > ANSWERS_MAX || self.bytes > BYTES_MAX {
            self.bytes -= self.answers.pop_front().map_or(0, |(.., oldest)| oldest.len());
        }
    }
}

/// `None` for a request that no page has sent.
fn key_of(context: &Context, with_cookies: bool) -> Option<Key> {
    context.form.bytes(html::ONCE_FIELD)?;
    let mut pairs: Vec<(&str, &[u8])> = context.query.iter().chain(context.form.iter()).collect();
    if with_cookies {
        pairs.extend(context.headers.get_all(COOKIE).iter().map(|line| ("cookie", line.as_bytes())));
    }

    let mut hash = digest::Context::new(&digest::SHA256);
    for part in pairs.into_iter().flat_map(|(name, value)| [name.as_bytes(), value]).chain([context.page.as_bytes()]) {
        hash.update(&part.len().to_be_bytes());
        hash.update(part);
    }
    Some(hash.finish().as_ref().to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_answers_make_room() {
        let mut state = State::default();
        let mut keep = |number: usize, bytes| {
            state.keep(number.to_be_bytes().into(), Response::new(()).into_parts().0, vec![0; bytes].into());
            state.answers.len()
        };
        assert_eq!((0..=ANSWERS_MAX).map(|number| keep(number, 1)).max(), Some(ANSWERS_MAX));
        assert_eq!(keep(usize::MAX, BYTES_MAX - 1), 2);
        assert!(state.find(&ANSWERS_MAX.to_be_bytes().into()).is_some());
    }
}
