//! Serves all reads: the full list, the delta, and look-ups of an application, a virtual address or an instance. Changes nothing.
//!
//! A read passes a barrier, so a change is in the next answer of every member. Nothing is cached by time. Without a leader, the
//! member answers from its own state. A client would drop its copy after an empty list or a 404, and would trust a delta. So the
//! member answers these with 503. Pending registrations are part of its answers, and can make it answer a delta.
//!
//! | module | content |
//! |---|---|
//! | `answers`, `document` | whole answers for the newest revision, and their bodies |
//! | `renderer`, `index`, `sections` | the work after a change, on one blocking thread at a time |
//! | `parts` | compressed pieces, gzip, and the cache of plain bytes |

mod answers;
mod document;
mod index;
mod parts;
mod renderer;
mod sections;
mod settings;

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue};
use grpc::budget::SMALL_BYTES;
use registry::eureka;

use self::answers::{Answers, Found, Key};
use self::document::Document;
use self::parts::PlainCache;
use self::renderer::Renderer;
pub(crate) use self::settings::{KEYS, ListSettings};
use super::barrier::Barrier;
use super::{Caller, Response, Shared, pending};
use crate::error::Error;
use crate::wire::Format;

/// The lists beside the newest one may keep this part of `limits.memory_bytes`.
const OTHER_LISTS_PER_MEMORY: u64 = 16;

/// A read. Its names are percent-decoded, and those of applications are in upper case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Query {
    Applications,
    Delta,
    Vip(String),
    SecureVip(String),
    Application(String),
    /// Without `app`, the instance of any application.
    Instance {
        app: Option<String>,
        id: String,
    },
}

impl Query {
    fn is_whole_list(&self) -> bool {
        matches!(self, Query::Applications | Query::Delta)
    }

    fn name_bytes(&self) -> usize {
        match self {
            Query::Applications | Query::Delta => 0,
            Query::Vip(name) | Query::SecureVip(name) | Query::Application(name) => name.len(),
            Query::Instance { app, id } => app.as_ref().map_or(0, String::len) + id.len(),
        }
    }

    fn not_found(&self) -> Error {
        let subject = if matches!(self, Query::Instance { .. }) { "instance" } else { "application" };
        Error::NotFound(format!("no such {subject} is registered: /eureka/apps lists all"))
    }
}

/// The caches and the renderer of a member.
#[derive(Default)]
pub(crate) struct Lists {
    barrier: Barrier,
    answers: Mutex<Answers>,
    plain: Arc<PlainCache>,
    renderer: Arc<tokio::sync::Mutex<Renderer>>,
    renderings: AtomicU64,
    rendered_instances: AtomicU64,
    unconfirmed_answers: AtomicU64,
}

/// The metrics of reads. The counts begin at the member's start.
pub(crate) struct Figures {
    /// The memory of the cached answers, compressed and plain.
    pub(crate) cache_bytes: u64,
    pub(crate) renderings: u64,
    pub(crate) rendered_instances: u64,
    /// Answers from the member's own state, without a leader.
    pub(crate) unconfirmed_answers: u64,
}

impl Lists {
    pub(crate) fn figures(&self) -> Figures {
        let answer_bytes = lock(&self.answers).bytes();
        Figures {
            cache_bytes: (answer_bytes + self.plain.bytes()) as u64,
            renderings: self.renderings.load(Ordering::Relaxed),
            rendered_instances: self.rendered_instances.load(Ordering::Relaxed),
            unconfirmed_answers: self.unconfirmed_answers.load(Ordering::Relaxed),
        }
    }
}

/// Answers a read in the format and the encoding that its headers ask for. The body is charged to the caller.
pub(crate) async fn answer(caller: &Caller, mut query: Query, headers: &HeaderMap) -> Result<Response, Error> {
    let shared = &caller.shared;
    caller.member.caught_up_soon().await.map_err(|error| Error::Unavailable(error.to_string()))?;
    let is_confirmed = shared.lists.barrier.confirm(&caller.member).await;
    if !is_confirmed && query == Query::Delta {
        if !lock(&shared.pending).answers_delta() {
            return Err(unconfirmed());
        }
        // The full list is a delta without removals. Its hash tells the client about those.
        query = Query::Applications;
    }
    let accept = headers.get(ACCEPT).map(HeaderValue::as_bytes).unwrap_or_default();
    let format =
        if matches!(query, Query::Instance { .. }) { Format::of_weights(accept) } else { Format::of_accept(accept) };
    let key = (query, format);
    let accepts_gzip = accepts_gzip(headers);

    let mut document = find(shared, &key, is_confirmed).await?;
    let bytes = document.held_bytes(accepts_gzip);
    let mut reserved = None;
    if bytes > SMALL_BYTES {
        reserved = caller.account.try_reserve(bytes);
        if reserved.is_none() {
            // A call that waits for memory keeps no old document alive.
            drop(document);
            let mut awaited = caller.account.reserve(bytes).await;
            document = find(shared, &key, is_confirmed).await?;
            awaited.resize(document.held_bytes(accepts_gzip));
            reserved = Some(awaited);
        }
    }
    if !is_confirmed {
        shared.lists.unconfirmed_answers.fetch_add(1, Ordering::Relaxed);
    }

    let is_gzipped = document.gzip(accepts_gzip).is_some();
    let mut response = Response::new(document.body(accepts_gzip, reserved, shared.settings.lists.list_cache_bytes));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(format.content_type()));
    if is_gzipped {
        response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    Ok(response)
}

fn unconfirmed() -> Error {
    Error::Unavailable("no leader confirms this member's registry: use another member, or start a majority".to_owned())
}

/// Whether `Accept-Encoding` names gzip, and not with the weight 0.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|coding| {
        let (name, parameter) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = parameter.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|weight| weight > 0.0)
    })
}

/// The answer as of the member's present state or a later one.
async fn find(shared: &Arc<Shared>, key: &Key, is_confirmed: bool) -> Result<Arc<Document>, Error> {
    let revision = {
        // Both numbers only grow, and are read under one lock. So their sum orders the answers.
        let pending = lock(&shared.pending);
        eureka::revision(&shared.member.view(), &shared.scope) + pending.changes
    };
    let cached = lock(&shared.lists.answers).get(key, revision);
    let found = match cached {
        Some(found) => found,
        None => render_in_turn(shared, key, revision).await?,
    };
    match found {
        Some(document) if is_confirmed || !document.is_empty => Ok(document),
        None if is_confirmed => Err(key.0.not_found()),
        _ => Err(unconfirmed()),
    }
}

/// Waits for the renderer. A rendering ends and is cached, also if its client has left before.
async fn render_in_turn(shared: &Arc<Shared>, key: &Key, revision: u64) -> Result<Found, Error> {
    let mut renderer = Arc::clone(&shared.lists.renderer).lock_owned().await;
    let cached = lock(&shared.lists.answers).get(key, revision);
    if let Some(found) = cached {
        return Ok(found);
    }
    let shared = Arc::clone(shared);
    let key = key.clone();
    let rendered = tokio::task::spawn_blocking(move || render(&shared, &mut renderer, key)).await;
    rendered.map_err(|_| Error::Internal("the request failed: see the member's log".to_owned()))
}

/// Renders from the newest state, so that the answer also serves the reads that have arrived meanwhile.
fn render(shared: &Shared, renderer: &mut Renderer, key: Key) -> Found {
    let lists = &shared.lists;
    let scope = &shared.scope;
    let pending = lock(&shared.pending);
    let view = shared.member.view();
    let registrations = pending.all();
    let revision = eureka::revision(&view, scope) + pending.changes;
    drop(pending);
    lock(&lists.answers).advance(revision);
    if let Some(memory_bytes) = shared.member.limits().memory_bytes
        && key.0.is_whole_list()
    {
        limit_other_lists(lists, renderer, &key, memory_bytes / OTHER_LISTS_PER_MEMORY);
    }
    let (document, instances) = if registrations.is_empty() {
        renderer.render(&view, scope, &key, &lists.plain)
    } else {
        // The versions in a preview are not those of the registry, so its sections must not be used again.
        Renderer::default().render(&pending::preview(&view, scope, &registrations), scope, &key, &lists.plain)
    };
    lists.renderings.fetch_add(1, Ordering::Relaxed);
    lists.rendered_instances.fetch_add(instances as u64, Ordering::Relaxed);
    let found = document.map(Arc::new);
    lock(&lists.answers).insert(key, found.clone(), shared.settings.lists.lookup_cache_bytes);
    found
}

/// Forgets the whole lists beside `key` if they exceed `limit` bytes. With random metadata, each is as large as the registry.
fn limit_other_lists(lists: &Lists, renderer: &mut Renderer, key: &Key, limit: u64) {
    let section_bytes: usize = renderer.other_lists(key).map(|sections| sections.deflated_bytes()).sum();
    let mut answers = lock(&lists.answers);
    if (section_bytes + answers.list_bytes) as u64 > limit {
        answers.forget_lists();
        renderer.other_lists(key).for_each(|sections| *sections = sections::Sections::default());
    }
}

/// A hash of a name that is the same in each run. No answer's content depends on it.
pub(super) fn fingerprint(name: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
