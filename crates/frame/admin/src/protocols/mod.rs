//! Calls into protocols. Each runs on its protocol's threads, so one that blocks or panics hurts no other route.
//!
//! | module | job |
//! |---|---|
//! | `view` | `/view` and `/metrics/NAME` |
//! | `summary` | one call for concurrent requests of a summary |
//! | `item_clients`, `sizes` | the clients of one item; the sizes of a protocol's folders |

pub(crate) mod item_clients;
pub(crate) mod sizes;
pub(crate) mod summary;
pub(crate) mod view;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use frontend::isolation::scoped_runtime::ScopedRuntime;
use frontend::view::{Browser, ResourceKind};
use frontend::{Component, FrontEnd, ProtocolView, Scope, Service};
use node::ProtocolId;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;
use tower_service::Service as _;

use self::summary::{PendingSummary, Summaries};

/// The lists and metrics of one protocol that are made at a time.
const CALLS_MAX: usize = 4;
/// A further request waits this long for its turn.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// One protocol of the program.
pub struct ProtocolOptions {
    /// Its description.
    pub front_end: &'static FrontEnd,
    /// Its number.
    pub id: ProtocolId,
    /// Its counters of connections and panics.
    pub scope: Arc<Scope>,
    /// The member has an address for it.
    pub is_served: bool,
    /// Its ports open after a live import.
    pub awaits_import: bool,
}

/// One service of the program. Every member runs it.
pub struct ServiceOptions {
    /// Its description.
    pub service: &'static Service,
    /// Its counter of panics.
    pub scope: Arc<Scope>,
}

/// One protocol or service, and its server while that runs.
pub(crate) struct ProtocolSlot {
    pub(crate) component: Component,
    pub(crate) scope: Arc<Scope>,
    /// `None` for a service.
    pub(crate) protocol: Option<ProtocolOptions>,
    server: Mutex<Option<Arc<Server>>>,
    /// For routes that need no server. The first request starts it.
    runtime: Mutex<Option<ScopedRuntime>>,
}

/// One run of a protocol's server.
pub(crate) struct Server {
    pub(crate) kinds: &'static [ResourceKind],
    view: Arc<dyn ProtocolView>,
    pages: Router,
    runtime: Handle,
    calls: Arc<Semaphore>,
    summaries: Summaries,
}

/// The admin address answers with a protocol's view and pages until this is dropped.
#[must_use]
pub struct Registration(Arc<ProtocolSlot>);

impl Drop for Registration {
    fn drop(&mut self) {
        lock(&self.0.server).take();
    }
}

/// The reason why a protocol gives no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unavailable {
    /// The member has no address for a protocol of this name.
    NotServed,
    /// The ports of the protocol with this title are closed.
    Starting(&'static str),
    /// Too many calls wait.
    Busy,
    /// Its server has stopped during the call.
    Stopped,
    /// The call has panicked.
    Panicked,
}

impl From<JoinError> for Unavailable {
    fn from(error: JoinError) -> Unavailable {
        if error.is_cancelled() { Unavailable::Stopped } else { Unavailable::Panicked }
    }
}

impl Unavailable {
    /// The status code of an answer that reports it.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Unavailable::NotServed => StatusCode::NOT_FOUND,
            Unavailable::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
            Unavailable::Starting(_) | Unavailable::Busy | Unavailable::Stopped => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl fmt::Display for Unavailable {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unavailable::NotServed => out.write_str("unknown protocol: this member does not serve it"),
            Unavailable::Starting(title) => write!(out, "starting: {title} clients are not served yet"),
            Unavailable::Busy => write!(out, "too many concurrent requests to one protocol (limit {CALLS_MAX}): retry"),
            Unavailable::Stopped => out.write_str("the protocol's server is not running: retry"),
            Unavailable::Panicked => out.write_str("the page failed: see the member's log"),
        }
    }
}

impl IntoResponse for Unavailable {
    fn into_response(self) -> Response {
        (self.status(), format!("{self}\n")).into_response()
    }
}

impl ProtocolSlot {
    pub(crate) fn of_protocol(options: ProtocolOptions) -> Arc<ProtocolSlot> {
        ProtocolSlot::new(options.front_end.into(), Arc::clone(&options.scope), Some(options))
    }

    pub(crate) fn of_service(options: ServiceOptions) -> Arc<ProtocolSlot> {
        ProtocolSlot::new(options.service.into(), options.scope, None)
    }

    fn new(component: Component, scope: Arc<Scope>, protocol: Option<ProtocolOptions>) -> Arc<ProtocolSlot> {
        Arc::new(ProtocolSlot { component, scope, protocol, server: Mutex::new(None), runtime: Mutex::new(None) })
    }

    pub(crate) fn is_served(&self) -> bool {
        self.protocol.as_ref().is_none_or(|protocol| protocol.is_served)
    }

    /// See [`FrontEnd::page_index`].
    pub(crate) fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        self.component.front_end().map_or(&[], |front_end| front_end.page_index)
    }

    pub(crate) fn name(&self) -> &'static str {
        self.component.name
    }

    /// Empty while the protocol's server does not run.
    pub(crate) fn explain_local(&self, subject: &str) -> Vec<String> {
        let server = lock(&self.server).clone();
        server.map(|server| server.view.explain_local(subject)).unwrap_or_default()
    }

    /// The last registration must be dropped by now.
    pub(crate) fn register(
        self: &Arc<Self>,
        view: Arc<dyn ProtocolView>,
        pages: Router,
        runtime: &Handle,
    ) -> Registration {
        let kinds = view.kinds();
        let runtime = runtime.clone();
        let calls = Arc::new(Semaphore::new(CALLS_MAX));
        let server = Server { kinds, view, pages, runtime, calls, summaries: Summaries::default() };
        *lock(&self.server) = Some(Arc::new(server));
        Registration(Arc::clone(self))
    }

    pub(crate) fn server(&self) -> Result<Arc<Server>, Unavailable> {
        lock(&self.server).clone().ok_or(Unavailable::Starting(self.component.title))
    }

    /// Whether the path is one of the protocol's own, or below one.
    pub(crate) fn has_page(&self, path: &str) -> bool {
        let mut rests = self.page_index().iter().filter_map(|(own, _)| path.strip_prefix(own));
        rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// One of the protocol's own pages.
    pub(crate) async fn page(&self, request: Request) -> Response {
        let server = match self.server() {
            Ok(server) => server,
            Err(starting) => return starting.into_response(),
        };
        let mut pages = server.pages.clone();
        let page = async move {
            let Ok(response) = pages.call(request).await;
            response
        };
        run_on(&server.runtime, page).await
    }

    /// These routes, run in the protocol's scope whether it is served or not.
    pub(crate) fn in_scope(self: &Arc<Self>, routes: Router) -> Router {
        routes.route_layer(from_fn_with_state(Arc::clone(self), run_in_scope))
    }

    fn runtime(&self) -> std::io::Result<Handle> {
        let mut runtime = lock(&self.runtime);
        let started = runtime.take().map_or_else(|| ScopedRuntime::start(&self.scope, Some(1)), Ok)?;
        Ok(runtime.insert(started).handle().clone())
    }
}

impl Server {
    /// Reads the view on a blocking thread. The call keeps its turn until it ends, also if the client leaves.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn ProtocolView) -> T + Send + 'static,
    ) -> Result<T, Unavailable> {
        let Ok(Ok(permit)) = timeout(TURN_TIMEOUT, Arc::clone(&self.calls).acquire_owned()).await else {
            return Err(Unavailable::Busy);
        };
        let view = Arc::clone(&self.view);
        let call = move || {
            let _permit = permit;
            page_fault();
            read(&*view)
        };
        Ok(self.runtime.spawn_blocking(call).await?)
    }

    pub(crate) fn browser(&self) -> Option<Arc<dyn Browser>> {
        self.view.browser()
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, JoinError> {
        node::spawn_for_client(&self.runtime, task).await
    }

    /// The time for which its worker threads were busy since its start.
    pub(crate) fn busy_time(&self) -> Duration {
        let metrics = self.runtime.metrics();
        (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).sum()
    }

    /// Begins a summary, or joins the one that is being made.
    pub(crate) fn summary(&self) -> PendingSummary {
        let view = Arc::clone(&self.view);
        self.summaries.request(&self.runtime, move || view.summary())
    }
}

async fn run_in_scope(State(slot): State<Arc<ProtocolSlot>>, request: Request, next: Next) -> Response {
    match slot.runtime() {
        Ok(runtime) => run_on(&runtime, next.run(request)).await,
        Err(error) => {
            let message = format!("cannot start the threads for {}: {error}\n", slot.name());
            (StatusCode::SERVICE_UNAVAILABLE, message).into_response()
        }
    }
}

/// Makes the whole page on this runtime. The task is cancelled if the client leaves.
async fn run_on(runtime: &Handle, page: impl Future<Output = Response> + Send + 'static) -> Response {
    let whole = async move {
        page_fault();
        let (head, body) = page.await.into_parts();
        to_bytes(body, usize::MAX).await.map(|bytes| Response::from_parts(head, Body::from(bytes)))
    };
    let mut task = JoinSet::new();
    task.spawn_on(whole, runtime);
    match task.join_next().await {
        Some(Ok(Ok(response))) => response,
        Some(Err(error)) => Unavailable::from(error).into_response(),
        _ => Unavailable::Panicked.into_response(),
    }
}

/// Panics if a test has asked for it.
fn page_fault() {
    #[cfg(debug_assertions)]
    Scope::current().inspect(|scope| scope.faults.page.trigger());
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
