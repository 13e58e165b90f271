//! Tests of the streams of live pages, on a page that shows a counter.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::body::BodyDataStream;
use axum::middleware::from_fn_with_state;
use axum::routing::get;
use maud::html;
use tower_service::Service as _;

use super::*;
use crate::html::{Page, Section, Viewer, live};

/// From this value of the counter on, the page is refused.
const REFUSED: u64 = 100;

/// A router that allows one stream.
struct Site {
    router: Router,
    counter: Arc<AtomicU64>,
    permits: Arc<Semaphore>,
    shutdown: watch::Sender<bool>,
}

impl Site {
    fn new() -> Site {
        let counter = Arc::new(AtomicU64::new(0));
        let shown = Arc::clone(&counter);
        let handler = move |uri: Uri| {
            let count = shown.load(Ordering::SeqCst);
            let body = html! { h1 { "Title" } (live("query", html! { (uri.to_string()) })) (live("count", html! { (count) })) };
            let page = match count {
                0..REFUSED => Page::new(Section::Other, "Title", body).live(PAUSE_MIN),
                _ => Page::error(StatusCode::FORBIDDEN, "Refused", "The session has ended."),
            };
            std::future::ready(page.respond(&Viewer::default()))
        };
        let (shutdown, stop) = watch::channel(false);
        let streams = Streams::new(1, stop);
        let permits = Arc::clone(&streams.permits);
        let layer = from_fn_with_state(streams, follow);
        Site { router: Router::new().route("/page", get(handler)).layer(layer), counter, permits, shutdown }
    }

    async fn get(&mut self, uri: &str) -> Response {
        self.router.call(Request::get(uri).body(Body::empty()).unwrap()).await.unwrap()
    }

    async fn stream(&mut self) -> BodyDataStream {
        let response = self.get("/page?a=1&live=1").await;
        assert_eq!(response.headers()[CONTENT_TYPE], "text/event-stream");
        assert!(!response.headers().contains_key(CONTENT_LENGTH));
        response.into_body().into_data_stream()
    }
}

/// The regions of the next event that has some. `None` at the end of the stream.
async fn next_change(stream: &mut BodyDataStream) -> Option<Vec<String>> {
    loop {
        let event = stream.next().await?.unwrap();
        let regions: Vec<String> = serde_json::from_slice(event.strip_prefix(b"data: ").unwrap()).unwrap();
        if !regions.is_empty() {
            return Some(regions);
        }
    }
}

#[tokio::test]
async fn a_stream_sends_all_regions_and_then_the_changed_ones() {
    let mut site = Site::new();
    let mut stream = site.stream().await;
    let all = [r#"<c-live id="query">/page?a=1</c-live>"#, r#"<c-live id="count">0</c-live>"#];
    assert_eq!(next_change(&mut stream).await.unwrap(), all);
    assert_eq!(stream.next().await.unwrap().unwrap(), "data: []\n\n");
    site.counter.store(1, Ordering::SeqCst);
    assert_eq!(next_change(&mut stream).await.unwrap(), [r#"<c-live id="count">1</c-live>"#]);
}

#[tokio::test]
async fn a_stream_ends_when_its_page_is_refused() {
    let mut site = Site::new();
    let mut stream = site.stream().await;
    next_change(&mut stream).await.unwrap();
    site.counter.store(REFUSED, Ordering::SeqCst);
    assert_eq!(next_change(&mut stream).await, None);
    assert_eq!(site.get("/page?live=1").await.status(), StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn a_stream_ends_at_shutdown() {
    let mut site = Site::new();
    let mut stream = site.stream().await;
    next_change(&mut stream).await.unwrap();
    site.shutdown.send_replace(true);
    assert_eq!(next_change(&mut stream).await, None);
}

#[tokio::test]
async fn the_limit_refuses_streams_but_no_pages_until_a_client_leaves() {
    let mut site = Site::new();
    let stream = site.stream().await;
    assert_eq!(site.get("/page?live=1").await.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(site.get("/page").await.status(), StatusCode::OK);
    drop(stream);
    drop(site.permits.acquire().await.unwrap());
    assert!(next_change(&mut site.stream().await).await.is_some());
}

#[tokio::test]
async fn a_wake_up_ends_the_wait() {
    let (sender, receiver) = watch::channel(());
    // `new` would shorten this interval.
    let mut schedule = Schedule { every: Duration::from_secs(86_400), wake_up: Some(receiver) };
    sender.send_replace(());
    timeout(Duration::from_secs(120), schedule.wait()).await.unwrap();
    assert!(!schedule.wake_up.unwrap().has_changed().unwrap());
}
