//! State that all services share: the handle of the member, the settings and the IDs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderValue};
use bytes::Bytes;
use frontend::Connection;
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::security::credentials::Hasher;
use grpc::budget::{Budget, SMALL_BYTES};
use node::{Failure, Handle, Memory, Reason, View};
use tokio::sync::watch::{Receiver, Sender};
use tokio::sync::{OnceCell, Semaphore, oneshot};
use tonic::{Request, Response, Status};

use super::call::{self, Client, CommonName};
use super::registry::Registry;
use super::{EtcdService, audit};
use crate::auth::{Caller, Tokens, accounts, permit};
use crate::command::{Command, HasHeader, decode_reply, encode, encode_allowing, encode_from};
use crate::error::{Refusal, limited, status_of, status_of_read_failure};
use crate::metrics::{Metrics, Proposal};
use crate::serve::background::spawn_background;
use crate::settings::EtcdOptions;
use crate::tables::{PROTOCOL, signed};
use crate::watch::{SharedScan, Watchers};
use crate::wire::etcdserverpb::ResponseHeader;
use crate::wire::identity::{cluster_id, member_id};

/// The metadata in which a client shows its token, and the name under which some clients send it.
const TOKEN: [&str; 2] = ["token", "authorization"];

/// What may stand before a token in that metadata.
const TOKEN_PREFIX: &str = "Bearer ";

/// The factor by which the memory for a reply grows when it was too little.
const REPLY_GROWTH: usize = 8;

/// Long work waits this many request timeouts for a place. Clients that start together queue behind downloads of many seconds.
const PLACE_TIMEOUTS: u32 = 10;

/// How often a member looks whether accounts changed.
const ACCOUNTS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The same while no stream is open. Each poll wakes a thread, which costs the other protocols CPU time.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What a client shows of itself with a request. A stream keeps it: what it is worth may change while the stream lives.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    token: Option<HeaderValue>,
    certified: Option<String>,
}

impl Credentials {
    pub(crate) fn of<T>(request: &Request<T>) -> Credentials {
        Credentials::shown(request.metadata().as_ref(), request.extensions().get())
    }

    /// Those of an operator who restores keys.
    pub(crate) fn of_root() -> Credentials {
        Credentials { token: None, certified: Some(crate::auth::ROOT.to_owned()) }
    }

    /// Those of a login to the console.
    ///
    /// # Errors
    /// [`Refusal::InvalidAuthToken`].
    pub(crate) fn of_token(token: &[u8]) -> Result<Credentials, Refusal> {
        let token = HeaderValue::from_bytes(token).map_err(|_| Refusal::InvalidAuthToken)?;
        Ok(Credentials { token: Some(token), certified: None })
    }

    /// Those of a request with these fields.
    pub(super) fn shown(headers: &HeaderMap, certified: Option<&CommonName>) -> Credentials {
        Credentials {
            token: TOKEN.iter().find_map(|name| headers.get(*name)).cloned(),
            certified: certified.and_then(|name| name.0.clone()),
        }
    }
}

/// The state of the services. Every service has a clone.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) handle: Handle,
    pub(crate) options: Arc<EtcdOptions>,
    pub(crate) tokens: Arc<Tokens>,
    /// Set once this member has asked the others for the tokens in use.
    pub(super) first_exchange: Arc<OnceCell<()>>,
    pub(crate) passwords: Hasher,
    pub(crate) metrics: Arc<Metrics>,
    /// The connections to the ports of the API.
    pub(crate) clients: Arc<Registry<Client>>,
    /// The open watch streams.
    pub(crate) watch_streams: Arc<Registry<Watchers>>,
    pub(crate) history_scan: Arc<SharedScan>,
    pub(crate) budget: Arc<Budget>,
    /// Places for what is done on a thread of its own: large ranges, snapshots, hashes of all keys.
    pub(crate) large_ranges: Arc<Semaphore>,
    /// Counts the changes of users, roles and permissions that this member noticed.
    pub(crate) account_changes: Receiver<u64>,
    cluster_id: u64,
    member_id: u64,
    pub(super) shutdown: Receiver<bool>,
}

impl Shared {
    pub(crate) fn new(
        handle: Handle,
        service: &EtcdService,
        account_changes: Receiver<u64>,
        shutdown: Receiver<bool>,
    ) -> Shared {
        let status = handle.status();
        let options = Arc::clone(&service.options);
        let passwords = Hasher::new(options.bcrypt_cost, options.login_threads, options.logins_waiting);
        Shared {
            tokens: Arc::clone(&service.tokens),
            first_exchange: Arc::default(),
            passwords,
            metrics: Arc::default(),
            clients: Registry::new(),
            watch_streams: Registry::new(),
            history_scan: Arc::new(SharedScan::new(handle.limits().client_memory_bytes / 8)),
            budget: budget(handle.memory(), handle.limits().client_memory_bytes),
            large_ranges: Arc::new(Semaphore::new(options.max_large_ranges)),
            account_changes,
            cluster_id: cluster_id(&status.ensemble),
            member_id: member_id(&status.ensemble, status.id),
            handle,
            options,
            shutdown,
        }
    }

    /// A new connection.
    pub(super) fn client(&self, connection: &Connection) -> Arc<Client> {
        let handle = self.handle.client(PROTOCOL, &connection.meter);
        let account = self.budget.account(handle.share().clone(), connection.client);
        Arc::new(Client {
            id: connection.id,
            address: connection.client,
            port: connection.port,
            name: CommonName(connection.wire.peer().and_then(|peer| peer.common_name)),
            connected: Instant::now(),
            meter: Arc::clone(&connection.meter),
            handle,
            options: Arc::clone(&self.options),
            account,
        })
    }

    /// A header of this member, with its newest revision.
    pub(crate) fn header(&self) -> ResponseHeader {
        let view = self.handle.view();
        self.header_at(signed(view.revision()), view.term)
    }

    pub(crate) fn header_at(&self, revision: i64, term: u64) -> ResponseHeader {
        ResponseHeader { cluster_id: self.cluster_id, member_id: self.member_id, revision, raft_term: term }
    }

    /// How clients reach this ensemble: the same way at every member.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.options.listener.tls_policy() == frontend::TlsPolicy::Off { "http" } else { "https" }
    }

    /// How members reach each other.
    pub(crate) fn peer_scheme(&self) -> &'static str {
        if self.options.encrypted_peers { "https" } else { "http" }
    }

    /// Adds to a header that says only the revision who answers.
    pub(crate) fn complete<R: HasHeader>(&self, response: &mut R, term: u64) {
        let header = response.header_mut();
        let revision = header.as_ref().map_or(0, |header| header.revision);
        *header = Some(self.header_at(revision, term));
    }

    /// Sends a request to the leader and completes its decision.
    pub(crate) async fn submit<S: Command>(
        &self,
        caller: &Caller,
        request: &S,
    ) -> Result<Response<S::Response>, Status> {
        let encoded = encode(caller, request);
        self.refuse_large(encoded.len())?;
        Ok(self.decide(caller, request, encoded).await??)
    }

    /// The same for a small request whose decision is recorded with the address of the client.
    pub(crate) async fn submit_recorded<S: Command>(
        &self,
        caller: &Caller,
        request: &S,
    ) -> Result<Response<S::Response>, Status> {
        let encoded = match call::client() {
            Ok(client) => encode_from(caller, request, client.address),
            Err(_) => encode(caller, request),
        };
        Ok(self.decide(caller, request, encoded).await??)
    }

    /// The same for a client without a connection to the port.
    pub(crate) async fn submit_from<S: Command>(
        &self,
        caller: &Caller,
        request: &S,
        client: SocketAddr,
    ) -> Result<Response<S::Response>, Status> {
        Ok(self.decide(caller, request, encode_from(caller, request, client)).await??)
    }

    /// The same for a request whose reply shows keys, about `estimate` bytes of them.
    ///
    /// The memory for the reply is reserved first, and the leader is told how much that is. It applies nothing if the reply would be
    /// larger. Then the request goes again, with more memory.
    pub(crate) async fn submit_with_reply_budget<S: Command>(
        &self,
        caller: &Caller,
        request: &S,
        estimate: usize,
    ) -> Result<Response<S::Response>, Status> {
        self.refuse_large(crate::command::encoded_len(caller, request))?;
        let most = self.options.max_txn_answer_bytes.max(self.options.listener.max_request_bytes);
        let mut allowed = estimate.saturating_add(estimate / 2).max(SMALL_BYTES);
        loop {
            call::reserve_answer(allowed.min(most)).await?;
            let encoded =
                if allowed < most { encode_allowing(caller, request, allowed) } else { encode(caller, request) };
            match self.decide(caller, request, encoded).await? {
                Err(Refusal::ReplyNotAllowed) if allowed < most => allowed *= REPLY_GROWTH,
                decided => return Ok(decided?),
            }
        }
    }

    /// The leader's decision, or why there is none.
    async fn decide<S: Command>(
        &self,
        caller: &Caller,
        request: &S,
        encoded: Bytes,
    ) -> Result<Result<Response<S::Response>, Refusal>, Status> {
        let line = audit::begin(caller, request);
        let proposal = Proposal::new(&self.metrics);
        let reply = call::submit(&self.handle, encoded).named(request.operation()).await;
        proposal.end(reply.as_ref().err());
        audit::end(line, caller, request, &reply);
        let reply = reply.map_err(|failure| status_of(&failure))?;
        call::note_answer(reply.bytes.len());
        Ok(decode_reply::<S>(reply.bytes).map_err(call::refused).map(|mut response| {
            self.complete(&mut response, reply.view.term);
            Response::new(response)
        }))
    }

    /// Makes an answer once there is memory for it. `make` gives the answer and its bytes. A call that must wait holds neither its
    /// answer nor a view: it makes the answer again, from the newest view.
    pub(super) async fn within_budget<T>(
        &self,
        mut view: Arc<View>,
        make: impl Fn(&Arc<View>) -> Result<(T, usize), Status>,
    ) -> Result<T, Status> {
        loop {
            let bytes = match make(&view)? {
                (answer, bytes) if call::try_answer(bytes) => return Ok(answer),
                (_, bytes) => bytes,
            };
            drop(view);
            call::reserve_answer(bytes).await?;
            view = self.handle.view();
        }
    }

    /// The same for an answer that is one message.
    pub(super) async fn respond<M: prost::Message>(
        &self,
        view: Arc<View>,
        make: impl Fn(&View) -> Result<M, Status>,
    ) -> Result<Response<M>, Status> {
        let measured = |view: &Arc<View>| {
            let message = make(view)?;
            let bytes = message.encoded_len();
            Ok((Response::new(message), bytes))
        };
        self.within_budget(view, measured).await
    }

    /// Does what takes long on a thread of its own, once one of the places for such work is free.
    ///
    /// # Errors
    /// `too many requests`, if none is free within [`PLACE_TIMEOUTS`] times `limits.request_timeout`.
    pub(crate) async fn spawn_background<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<oneshot::Receiver<T>, Status> {
        let time_limit = self.handle.limits().request_timeout.saturating_mul(PLACE_TIMEOUTS);
        let limit = self.options.max_large_ranges as u64;
        let place = tokio::select! {
            biased;
            place = tokio::time::timeout(time_limit, self.large_ranges.clone().acquire_owned()) => place,
            // `work` holds a state while it waits.
            () = self.handle.slow_reader() => return Err(super::chunks::evicted()),
        };
        let place = place.inspect_err(|_| call::note_limit("etcd.max_large_ranges"));
        let place = place.map_err(|_| limited(Refusal::TooManyRequests, "etcd.max_large_ranges", limit))?;
        let done = spawn_background(move || {
            let _place = place;
            work()
        });
        Ok(done?)
    }

    /// The same, for who waits until it is done.
    pub(crate) async fn run_in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        // The thread fails only if the process is on its way out.
        self.spawn_background(work).await?.await.map_err(|_| Refusal::Stopped.into())
    }

    fn refuse_large(&self, bytes: usize) -> Result<(), Status> {
        let limit = self.options.listener.max_request_bytes;
        if bytes <= limit {
            return Ok(());
        }
        call::note_limit("etcd.max_request_bytes");
        Err(limited(Refusal::RequestTooLarge, "etcd.max_request_bytes", limit as u64))
    }

    /// The state to read: not older than this call, or whatever this member has.
    pub(crate) async fn view(&self, serializable: bool) -> Result<Arc<View>, Status> {
        if serializable {
            if self.handle.status().diverged {
                return Err(status_of(&Failure::NotApplied(Reason::Diverged)));
            }
            return Ok(self.handle.view());
        }
        self.view_of_leader().await.map_err(|failure| status_of_read_failure(&failure))
    }

    /// The state to read, not older than this call.
    pub(crate) async fn view_of_leader(&self) -> Result<Arc<View>, Failure> {
        let began = Instant::now();
        let view = match call::take_barrier() {
            Some(shared) => shared.get_or_init(|| self.handle.barrier()).await.clone(),
            None => self.handle.barrier().await,
        };
        self.metrics.barrier(began, view.is_ok());
        view
    }

    /// Who makes this request.
    ///
    /// # Errors
    /// [`Refusal::InvalidAuthToken`].
    pub(crate) fn caller<T>(&self, request: &Request<T>) -> Result<Caller, Refusal> {
        self.identify(&Credentials::of(request))
    }

    /// Who shows these credentials. Nobody in particular while authentication is off, and for a client that shows
    /// nothing.
    ///
    /// # Errors
    /// [`Refusal::InvalidAuthToken`].
    pub(crate) fn identify(&self, credentials: &Credentials) -> Result<Caller, Refusal> {
        let view = self.handle.view();
        if !accounts::enabled(&view) {
            return Ok(Caller::anonymous());
        }
        if let Some(token) = &credentials.token {
            let token = token.to_str().map_err(|_| Refusal::InvalidAuthToken)?;
            let token = token.strip_prefix(TOKEN_PREFIX).unwrap_or(token);
            let read = self.tokens.read(accounts::settings(&view), token, unix_seconds());
            if read.is_none() {
                audit::of(Kind::Refusal, "").operation("token").end(Outcome::Denied);
            }
            return read.inspect(|caller| call::note_user(&caller.user)).ok_or(Refusal::InvalidAuthToken);
        }
        call::note_user(credentials.certified.as_deref().unwrap_or_default());
        Ok(Caller { user: credentials.certified.clone().unwrap_or_default(), ..Caller::anonymous() })
    }

    /// Refuses a client that does not say who it is, if that matters.
    pub(crate) fn require_user<T>(&self, request: &Request<T>) -> Result<(), Refusal> {
        permit::authenticated(&self.handle.view(), &self.caller(request)?)
    }

    /// Refuses a client that may not administrate.
    pub(crate) fn require_root<T>(&self, request: &Request<T>) -> Result<(), Refusal> {
        permit_root::<T>(&self.handle.view(), &self.caller(request)?)
    }

    /// The same for a request that gets a line in the audit log.
    pub(super) fn administer<T>(&self, request: &Request<T>) -> Result<Audit, Refusal> {
        let caller = self.caller(request)?;
        permit_root::<T>(&self.handle.view(), &caller)?;
        Ok(audit::of_message::<T>(Kind::Admin, &caller.user))
    }
}

/// Refuses a caller of the message `T` that may not administrate.
pub(super) fn permit_root<T>(view: &View, caller: &Caller) -> Result<(), Refusal> {
    permit::root(view, caller).inspect_err(|_| audit::of_message::<T>(Kind::Refusal, &caller.user).end(Outcome::Denied))
}

/// The memory of etcd's connections. `limit` is the size of `memory`.
pub(crate) fn budget(memory: &Arc<Memory>, limit: usize) -> Arc<Budget> {
    Budget::new(memory, limit, PROTOCOL, limited(Refusal::TooManyRequests, "limits.client_memory_bytes", limit as u64))
}

/// Counts changes of users, roles and permissions into `noticed`, for streams that wait for nothing else. Whatever is
/// about to be sent is checked anyway; this only ends idle streams soon.
pub(super) async fn notice_account_changes(handle: Handle, noticed: Sender<u64>) {
    let mut last = accounts::settings_row(&handle.view()).cloned();
    loop {
        // The first receiver is that of `Shared`. Each further one is a stream.
        let has_streams = noticed.receiver_count() > 1;
        tokio::time::sleep(if has_streams { ACCOUNTS_POLL_INTERVAL } else { IDLE_POLL_INTERVAL }).await;
        let now = accounts::settings_row(&handle.view()).cloned();
        if now != last {
            last = now;
            noticed.send_modify(|count| *count += 1);
        }
    }
}

/// The present, for the life of tokens.
pub(crate) fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}
