//! Live pages: a stream of server-sent events with the regions of a page that have changed.
//!
//! The stream repeats the page's own request. So a page needs no second handler, and each update checks the rights again.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;

/// The pair of a query that asks for the stream of a page.
const MARK: &str = "live=1";
/// The shortest time between two updates of one stream.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// The longest time between two events. Proxies close a connection that stays silent.
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The times at which a live page is rendered again.
#[derive(Clone)]
pub(crate) struct Schedule {
    pub(crate) every: Duration,
    /// Brings the next update forward.
    wake_up: Option<watch::Receiver<()>>,
}

impl Schedule {
    pub(crate) fn new(every: Duration, wake_up: Option<watch::Receiver<()>>) -> Schedule {
        Schedule { every: every.clamp(PAUSE_MIN, PAUSE_MAX), wake_up }
    }

    async fn wait(&mut self) {
        sleep(PAUSE_MIN).await;
        let rest = self.every - PAUSE_MIN;
        let woken = async {
            if let Some(wake_up) = &mut self.wake_up
                && wake_up.changed().await.is_ok()
            {
                return;
            }
            pending::<()>().await;
        };
        let _ = timeout(rest, woken).await;
    }
}

/// The extension of a live page's response.
#[derive(Clone)]
pub(crate) struct Update {
    pub(crate) schedule: Schedule,
    /// The HTML of each `<c-live>` element.
    pub(crate) regions: Vec<String>,
}

/// The limit on open streams, and their end.
#[derive(Clone)]
pub(crate) struct Streams {
    limit: usize,
    permits: Arc<Semaphore>,
    shutdown: watch::Receiver<bool>,
}

impl Streams {
    pub(crate) fn new(limit: usize, shutdown: watch::Receiver<bool>) -> Streams {
        Streams { limit, permits: Arc::new(Semaphore::new(limit.min(Semaphore::MAX_PERMITS))), shutdown }
    }
}

/// A middleware that answers `GET PAGE?live=1` with a stream. Each event is a JSON list of regions, which may be empty.
///
/// The stream ends when the page is no longer live, as after a refusal. The script then polls, as it does at the limit.
pub(crate) async fn follow(State(streams): State<Streams>, request: Request, next: Next) -> Response {
    let uri = if request.method() == Method::GET { without_mark(request.uri()) } else { None };
    let Some(uri) = uri else {
        return next.run(request).await;
    };

    let source = Source { request: request.into_parts().0, uri, next };
    let mut response = source.render().await;
    let Some(first) = response.extensions_mut().remove::<Update>() else { return response };

    let Streams { limit, permits, mut shutdown } = streams;
    let Ok(permit) = permits.try_acquire_owned() else {
        let message = format!("too many live pages: the limit is {limit}. Close a tab, or raise console.streams\n");
        return (StatusCode::SERVICE_UNAVAILABLE, message).into_response();
    };

    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        tokio::select! {
            () = source.send_updates(first, &sender) => {}
            () = sender.closed() => {}
            _ = shutdown.wait_for(|is_stopping| *is_stopping) => {}
        }
        drop(permit);
    });

    // The page's other headers hold for its stream too.
    let mut head = response.into_parts().0;
    head.status = StatusCode::OK;
    head.headers.remove(CONTENT_LENGTH);
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    head.headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    Response::from_parts(head, Body::from_stream(ReceiverStream::new(receiver).map(Ok::<String, Infallible>)))
}

/// The address of the page, if this is the address of its stream.
fn without_mark(uri: &Uri) -> Option<Uri> {
    let (marks, others): (Vec<&str>, Vec<&str>) = uri.query()?.split('&').partition(|pair| *pair == MARK);
    if marks.is_empty() {
        return None;
    }
    format!("{}?{}", uri.path(), others.join("&")).parse().ok()
}

/// The request of a page, and its handler.
struct Source {
    request: Parts,
    uri: Uri,
    next: Next,
}

impl Source {
    async fn render(&self) -> Response {
        let mut request = Request::from_parts(self.request.clone(), Body::empty());
        *request.uri_mut() = self.uri.clone();
        self.next.clone().run(request).await
    }

    async fn send_updates(self, first: Update, sender: &mpsc::Sender<String>) {
        let Update { mut schedule, mut regions } = first;
        let mut sent = Vec::new();
        loop {
            let changed: Vec<&str> =
                regions.iter().filter(|region| !sent.contains(*region)).map(String::as_str).collect();
            let event = format!("data: {}\n\n", serde_json::Value::from(changed));
            if sender.send(event).await.is_err() {
                return;
            }
            schedule.wait().await;
            let Some(update) = self.render().await.extensions_mut().remove::<Update>() else { return };
            sent = std::mem::replace(&mut regions, update.regions);
        }
    }
}
