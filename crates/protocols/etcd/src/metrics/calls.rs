//! Counts calls as go-grpc-prometheus does: begun when they arrive, answered when the last of the answer has left, with
//! the code that stands there. Only the methods of the API are counted, so what is remembered is bounded.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::Response;
use grpc::{GrpcTimeout, MessageCounter};
use http_body::{Frame, SizeHint};
use node::SharedHistogram;
use prost_reflect::DescriptorPool;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::serve::Shared;
use crate::wire::DESCRIPTIONS;

const UNARY: &str = "unary";

/// Methods that are slow by design: they wait for another client, or hash a password. Their times would raise etcd's alert for slow requests.
const UNTIMED: [&str; 3] = ["Lock", "Campaign", "Authenticate"];

/// What is known of one method's calls.
#[derive(Debug)]
pub(crate) struct Method {
    /// As go-grpc-prometheus calls it: `unary`, `server_stream` or `bidi_stream`.
    pub(crate) kind: &'static str,
    pub(crate) started: AtomicU64,
    /// Messages that came from clients and went to them.
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
    /// By the number of the answer's code.
    answered: [AtomicU64; CODES.len()],
    /// How long they took.
    pub(crate) took: SharedHistogram,
    is_timed: bool,
}

impl Method {
    fn new(kind: &'static str) -> Method {
        Method {
            kind,
            started: AtomicU64::new(0),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            answered: Default::default(),
            took: SharedHistogram::default(),
            is_timed: true,
        }
    }

    /// Every code as Go spells it, and how many answers had it.
    pub(crate) fn answered(&self) -> impl Iterator<Item = (&'static str, u64)> {
        CODES.into_iter().zip(&self.answered).map(|(code, count)| (code, count.load(Ordering::Relaxed)))
    }

    fn end(&self, code: Code, took: Duration) {
        self.answered[code as usize].fetch_add(1, Ordering::Relaxed);
        if self.is_timed {
            self.took.note(took);
        }
    }
}

/// Calls of the methods that there are.
#[derive(Debug)]
pub(crate) struct Calls {
    /// By `/service/method`.
    methods: BTreeMap<String, Arc<Method>>,
    /// Unary ones and streams, by the version that the client says it speaks.
    versions: Mutex<BTreeMap<String, Arc<[AtomicU64; 2]>>>,
}

/// The counters of all calls that have the same path and fields.
pub(crate) struct Counters {
    method: Arc<Method>,
    version: Arc<[AtomicU64; 2]>,
    allowed: Option<GrpcTimeout>,
}

impl Counters {
    /// `None` if the API has no such method.
    pub(crate) fn of(shared: &Shared, path: &str, headers: &HeaderMap) -> Option<Counters> {
        let version = headers.get(VERSION).and_then(|version| version.to_str().ok());
        shared.metrics.calls.counters(path, version, GrpcTimeout::of(headers))
    }

    /// A call begins.
    pub(crate) fn begin(&self) -> Call {
        self.method.started.fetch_add(1, Ordering::Relaxed);
        self.version[usize::from(self.method.kind != UNARY)].fetch_add(1, Ordering::Relaxed);
        Call {
            method: Arc::clone(&self.method),
            answer: None,
            began: Instant::now(),
            took: None,
            allowed: self.allowed,
        }
    }
}

/// In which a client says which version of the API it speaks.
const VERSION: &str = "client-api-version";

/// So many versions are told apart, each no longer than this. All others are counted together.
const VERSIONS_MAX: usize = 32;
const VERSION_MAX: usize = 32;

/// What stands for a version that no client names, and for one that is not told apart.
const UNKNOWN: &str = "unknown";
const OTHER: &str = "other";

impl Default for Calls {
    fn default() -> Self {
        let pool = DescriptorPool::decode(DESCRIPTIONS).expect("the descriptions were compiled with the program");
        let mut methods = BTreeMap::new();
        for service in pool.services() {
            for method in service.methods() {
                let kind = match (method.is_client_streaming(), method.is_server_streaming()) {
                    (false, false) => UNARY,
                    (false, true) => "server_stream",
                    (true, _) => "bidi_stream",
                };
                let path = format!("/{}/{}", service.full_name(), method.name());
                let is_timed = !UNTIMED.contains(&method.name());
                methods.insert(path, Arc::new(Method { is_timed, ..Method::new(kind) }));
            }
        }
        Calls { methods, versions: Mutex::default() }
    }
}

impl Calls {
    /// All methods, by `/service/method`.
    pub(crate) fn methods(&self) -> &BTreeMap<String, Arc<Method>> {
        &self.methods
    }

    /// Unary calls and streams so far, by the version of their clients.
    pub(crate) fn versions(&self) -> BTreeMap<String, [u64; 2]> {
        let versions = self.versions.lock().unwrap_or_else(PoisonError::into_inner);
        let read = |counts: &[AtomicU64; 2]| counts.each_ref().map(|count| count.load(Ordering::Relaxed));
        versions.iter().map(|(version, counts)| (version.clone(), read(counts))).collect()
    }

    /// `None` if there is no such method.
    fn counters(&self, path: &str, version: Option<&str>, allowed: Option<GrpcTimeout>) -> Option<Counters> {
        let method = Arc::clone(self.methods.get(path)?);
        let mut versions = self.versions.lock().unwrap_or_else(PoisonError::into_inner);
        let version = version.unwrap_or(UNKNOWN);
        if let Some(counts) = versions.get(version) {
            return Some(Counters { method, version: Arc::clone(counts), allowed });
        }
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".+-".contains(&byte);
        let told_apart = versions.len() < VERSIONS_MAX && version.len() <= VERSION_MAX && version.bytes().all(plain);
        let counts = versions.entry(if told_apart { version } else { OTHER }.to_owned()).or_default();
        Some(Counters { method, version: Arc::clone(counts), allowed })
    }
}

/// Counts a call from here on, and answers it when the time that its client allows is over.
pub(crate) async fn count(State(shared): State<Shared>, request: Request, next: Next) -> Response {
    let Some(call) = Counters::of(&shared, request.uri().path(), request.headers()).map(|counters| counters.begin())
    else {
        return next.run(request).await;
    };
    let method = Arc::clone(&call.method);
    let request = request.map(|body| Body::new(Received { body, frames: MessageCounter::default(), method }));
    let answer = next.run(request);
    let response = match call.time_limit() {
        Some(time_limit) => timeout(time_limit, answer).await.unwrap_or_else(|_| deadline_exceeded().into_http()),
        None => answer.await,
    };
    call.follow(response)
}

/// The time that a request with these fields allows for its answer.
pub(crate) fn time_limit(headers: &HeaderMap) -> Option<Duration> {
    GrpcTimeout::of(headers).map(GrpcTimeout::time_limit)
}

/// What a client is told whose time is over, in the words of Go's own server.
pub(crate) fn deadline_exceeded() -> Status {
    Status::deadline_exceeded("context deadline exceeded")
}

/// A call under way. It ends where it is dropped.
pub(crate) struct Call {
    method: Arc<Method>,
    /// The code of the answer, once it is known.
    answer: Option<Code>,
    began: Instant,
    /// The time until the answer of a unary call began. A slow download is no slow call.
    took: Option<Duration>,
    allowed: Option<GrpcTimeout>,
}

impl Call {
    /// How long the answer may take.
    pub(crate) fn time_limit(&self) -> Option<Duration> {
        self.allowed.map(GrpcTimeout::time_limit)
    }

    /// The message of a unary call came.
    pub(crate) fn note_received(&self) {
        self.method.received.fetch_add(1, Ordering::Relaxed);
    }

    /// The message that answers a unary call is on its way.
    pub(crate) fn note_sent(mut self) {
        self.method.sent.fetch_add(1, Ordering::Relaxed);
        self.answer = Some(Code::Ok);
    }

    /// Counts what an answer says as it passes.
    pub(crate) fn follow(mut self, response: Response) -> Response {
        self.took = (self.method.kind == UNARY).then(|| self.began.elapsed());
        // A refusal says so at once, and an answer behind all else.
        self.answer = Status::from_header_map(response.headers()).map(|status| status.code());
        response.map(|body| Body::new(Sent { body, frames: MessageCounter::default(), call: self }))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let is_late = self.allowed.is_some_and(|allowed| allowed.is_over(self.began.elapsed()));
        let given_up = if is_late { Code::DeadlineExceeded } else { Code::Cancelled };
        self.method.end(self.answer.unwrap_or(given_up), self.took.unwrap_or_else(|| self.began.elapsed()));
    }
}

/// A request whose messages are counted as they pass.
struct Received {
    body: Body,
    frames: MessageCounter,
    method: Arc<Method>,
}

impl HttpBody for Received {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(data) = data_of(frame.as_ref()) {
            let messages = self.frames.pass(data);
            self.method.received.fetch_add(messages, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// An answer that is looked at as it passes.
struct Sent {
    body: Body,
    frames: MessageCounter,
    call: Call,
}

impl HttpBody for Sent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(data) = data_of(frame.as_ref()) {
            let messages = self.frames.pass(data);
            self.call.method.sent.fetch_add(messages, Ordering::Relaxed);
        } else if let Some(Ok(frame)) = &frame
            && let Some(status) = frame.trailers_ref().and_then(Status::from_header_map)
        {
            self.call.answer = Some(status.code());
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

fn data_of(frame: Option<&Result<Frame<Bytes>, axum::Error>>) -> Option<&Bytes> {
    frame?.as_ref().ok()?.data_ref()
}

/// Every code as Go spells it, by its number.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

#[cfg(test)]
mod tests {
    use super::*;

    impl Calls {
        fn begin(&self, path: &str, version: Option<&str>) -> Option<Call> {
            Some(self.counters(path, version, None)?.begin())
        }
    }

    fn answers(method: &Method) -> Vec<(&'static str, u64)> {
        method.answered().filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn only_methods_of_the_api_are_remembered() {
        let calls = Calls::default();
        assert!(calls.methods().len() > 40, "the services have so many methods");
        assert!(calls.begin("/etcdserverpb.KV/Bogus", None).is_none() && calls.begin("/", None).is_none());
        let mut call = calls.begin("/etcdserverpb.Watch/Watch", None).unwrap();
        let watch = Arc::clone(&call.method);
        call.answer = Some(Code::Unavailable);
        drop(call);
        assert_eq!((watch.kind, watch.started.load(Ordering::Relaxed)), ("bidi_stream", 1));
        assert_eq!((answers(&watch), watch.took.read().count()), (vec![("Unavailable", 1)], 1));
    }

    #[test]
    fn the_wait_for_a_lock_is_counted_but_not_timed() {
        let calls = Calls::default();
        for path in ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"] {
            calls.begin(path, None).unwrap().note_sent();
            assert_eq!(answers(&calls.methods()[path]), [("OK", 1)]);
            assert_eq!(calls.methods()[path].took.read().count(), 0);
        }
    }

    #[test]
    fn codes_stand_at_their_numbers() {
        for (number, name) in (0..).zip(CODES) {
            let code = Code::from_i32(number);
            assert_eq!(code as i32, number);
            // The library spells one of them as English people do.
            assert_eq!(format!("{code:?}").to_lowercase().replace("cancelled", "canceled"), name.to_lowercase());
        }
    }

    #[test]
    fn a_call_that_its_client_gave_up_is_late_if_its_time_was_over() {
        let give_up = |began: Instant, allowed: &str, answer: Option<Code>| {
            let headers = [("grpc-timeout".parse().unwrap(), allowed.parse().unwrap())].into_iter().collect();
            let method = Arc::new(Method::new(UNARY));
            drop(Call { method: Arc::clone(&method), answer, began, took: None, allowed: GrpcTimeout::of(&headers) });
            answers(&method)[0].0
        };
        let second_ago = Instant::now().checked_sub(std::time::Duration::from_secs(1)).unwrap();
        assert_eq!(give_up(second_ago, "1S", None), "DeadlineExceeded");
        assert_eq!(give_up(second_ago, "9999H", None), "Canceled");
        assert_eq!(give_up(second_ago, "none", None), "Canceled");
        assert_eq!(give_up(second_ago, "1S", Some(Code::Unavailable)), "Unavailable", "it was answered");
    }

    #[test]
    fn versions_of_clients_are_told_apart_up_to_a_bound() {
        let calls = Calls::default();
        calls.begin("/etcdserverpb.KV/Range", Some("3.5"));
        calls.begin("/etcdserverpb.Watch/Watch", Some("3.5"));
        calls.begin("/etcdserverpb.KV/Range", None);
        calls.begin("/etcdserverpb.KV/Range", Some("a\"b"));
        calls.begin("/etcdserverpb.KV/Range", Some(&"1".repeat(VERSION_MAX + 1)));
        calls.begin("/etcdserverpb.KV/Bogus", Some("3.5"));
        let versions = calls.versions();
        assert_eq!((versions["3.5"], versions[UNKNOWN], versions[OTHER]), ([1, 1], [1, 0], [2, 0]));
        for number in 0..2 * VERSIONS_MAX {
            calls.begin("/etcdserverpb.KV/Range", Some(&number.to_string()));
        }
        assert_eq!(calls.versions().len(), VERSIONS_MAX);
        assert!(calls.versions()[OTHER][0] > 2);
    }
}
