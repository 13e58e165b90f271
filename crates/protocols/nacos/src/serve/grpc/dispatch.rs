//! Dispatch of unary calls by their type, within the memory of their connection.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use axum::body::Body;
use axum::http::Response;
use bytes::Bytes;
use grpc::budget::{Reserved, SMALL_BYTES, with_guard};
use grpc::unary;
use http_body::Frame;
use http_body_util::StreamBody;
use tonic::Status;

use super::connection::{response, trailers};
use super::reader::Reader;
use super::transit::{Loan, Pieces};
use super::{Call, Session, Stage, config, locks, naming, unknown};
use crate::auth::{Credentials, authenticate};
use crate::error::{CLIENT_MEMORY, Error};
use crate::serve::transport::Transport;
use crate::serve::{Caller, ports};
use crate::wire::connection::ServerCheck;
use crate::wire::{self, NoFields, Payload};

/// The memory of a parsed JSON value beside its text.
const VALUE_BYTES: usize = 96;

#[derive(Clone, Copy)]
enum Subject {
    Health,
    Config,
    Naming,
    Subscription,
    Locks,
}

/// Whether a request may be answered twice. Its first answer is dropped if there is no memory for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeat {
    Allowed,
    Never,
}

const HEALTH_CHECK: &str = "HealthCheckRequest";
const SERVER_CHECK: &str = "ServerCheckRequest";

/// The types that need a set-up, the frequent ones first.
const REQUEST_TYPES: &[(&str, Subject, Repeat)] = &[
    (HEALTH_CHECK, Subject::Health, Repeat::Never),
    ("ConfigQueryRequest", Subject::Config, Repeat::Allowed),
    ("ServiceQueryRequest", Subject::Naming, Repeat::Allowed),
    ("ConfigBatchListenRequest", Subject::Config, Repeat::Never),
    ("InstanceRequest", Subject::Naming, Repeat::Never),
    ("SubscribeServiceRequest", Subject::Subscription, Repeat::Allowed),
    ("ConfigPublishRequest", Subject::Config, Repeat::Never),
    ("ConfigRemoveRequest", Subject::Config, Repeat::Never),
    ("ConfigFuzzyWatchRequest", Subject::Config, Repeat::Never),
    ("BatchInstanceRequest", Subject::Naming, Repeat::Never),
    ("PersistentInstanceRequest", Subject::Naming, Repeat::Never),
    ("ServiceListRequest", Subject::Naming, Repeat::Allowed),
    ("NamingFuzzyWatchRequest", Subject::Naming, Repeat::Never),
    ("LockOperationRequest", Subject::Locks, Repeat::Never),
];

/// A response before it is encoded.
pub(super) struct Answer {
    pub(super) payload: Payload,
    /// Takes the place of the empty `hosts` in `payload`.
    pub(super) list: Option<Arc<Loan>>,
}

impl From<Payload> for Answer {
    fn from(payload: Payload) -> Answer {
        Answer { payload, list: None }
    }
}

/// Answers a call whose message came in one frame.
pub(in crate::serve) async fn answer_message(transport: Arc<Transport>, message: Bytes) -> unary::Response {
    answer(&transport, message, None).await.unwrap_or_else(|status| unary::Response::Http(status.into_http()))
}

/// Answers any other call. Its message is read once there is memory for it.
pub(in crate::serve) async fn answer_body(transport: Arc<Transport>, body: Body) -> Response<Body> {
    let answered = async {
        let limit = ("nacos.max_request_bytes", transport.shared.settings.listener.max_request_bytes);
        let (message, reserved) =
            Reader::new(body, limit, transport.member.clone()).charged_message(&transport).await?;
        answer(&transport, message, reserved).await
    };
    match answered.await {
        Ok(unary::Response::Message(message)) => in_pieces(std::iter::once(Ok(message))),
        Ok(unary::Response::Http(response)) => response,
        Err(status) => status.into_http(),
    }
}

fn in_pieces(pieces: impl Iterator<Item = Result<Bytes, Status>> + Send + 'static) -> Response<Body> {
    let frames = pieces.map(|piece| piece.map(Frame::data)).chain([Ok(trailers(&Status::ok("")))]);
    response(Body::new(StreamBody::new(tokio_stream::iter(frames))))
}

/// The encoded response. `reserved` is the memory of the request, and then that of the response.
async fn answer(
    transport: &Transport,
    message: Bytes,
    mut reserved: Option<Reserved>,
) -> Result<unary::Response, Status> {
    let answered = match Payload::read(message, transport.shared.settings.connection.max_setup_bytes) {
        Ok(request) => {
            let is_health_check = request.metadata.type_name == HEALTH_CHECK;
            match dispatch(transport, request, &mut reserved).await {
                // The clients for Go and Python take the code 301 for a passed check, and would never connect again.
                Err(Error::Unregistered(cause))
                    if is_health_check && transport.has_failed_check.swap(true, Ordering::Relaxed) =>
                {
                    return Err(Status::unavailable(cause));
                }
                answered => answered,
            }
        }
        Err(error) => Err(error),
    };
    let Answer { payload, list } = answered.unwrap_or_else(|error| {
        error.note_limit(&transport.member);
        wire::error_response(&error).into()
    });

    if let Some(loan) = list {
        let around =
            payload.around_hosts(loan.bytes).ok_or_else(|| Status::resource_exhausted("the answer is too large"))?;
        return Ok(unary::Response::Http(in_pieces(Pieces::new(around, loan, &transport.account))));
    }

    if payload.is_refusal() {
        transport.member.count_refusal();
    }

    let message = unary::encode(&payload)?;
    if message.len() <= SMALL_BYTES {
        return Ok(unary::Response::Message(message));
    }
    let mut reserved = reserved.unwrap_or_else(|| transport.account.charge(0));
    reserved.resize(message.len());
    Ok(unary::Response::Message(with_guard(message, reserved)))
}

async fn dispatch(transport: &Transport, request: Payload, reserved: &mut Option<Reserved>) -> Result<Answer, Error> {
    let shared = &transport.shared;
    let started = Instant::now();
    let Payload { metadata, body } = request;

    if metadata.type_name == SERVER_CHECK {
        let checked = Box::pin(check_server(transport)).await;
        shared.counters.grpc_request(SERVER_CHECK, started.elapsed());
        return checked.map(Answer::from);
    }

    let session = session_of(transport).await?;
    session.note_activity(started);
    let known = REQUEST_TYPES.iter().find(|(name, ..)| *name == metadata.type_name);
    let &(type_name, subject, repeat) = known.ok_or_else(|| unknown(&metadata.type_name))?;
    let values = charge_values(transport, &body.value)?;

    let caller = Caller {
        address: metadata.client_ip.parse().unwrap_or(session.address),
        user: None,
        labels: Arc::clone(&session.labels),
        member: transport.member.clone(),
        stream: node::StreamId::NONE,
        session: Some(Arc::clone(&session)),
    };
    let mut call = Call { shared, caller, session: &session, type_name, headers: metadata.headers, body: body.value };
    if !matches!(subject, Subject::Health) {
        call.caller.user = user_of(&call).await;
        transport.member.note_user(call.caller.user.as_deref());
    }

    let mut answered = run(&call, subject).await;
    let bytes = answered.as_ref().map_or(0, |answer| answer.payload.body.value.len());
    if bytes > SMALL_BYTES && repeat == Repeat::Allowed {
        // A call never waits for memory while it holds some.
        drop((values, reserved.take()));
        *reserved = transport.account.try_reserve(bytes);
        if reserved.is_none() {
            drop(answered);
            *reserved = Some(Box::pin(transport.account.reserve(bytes)).await);
            answered = run(&call, subject).await;
        }
    }

    if repeat == Repeat::Allowed {
        transport.member.note_local_read(started, || node::Operation::new(type_name));
    }
    shared.counters.grpc_request(type_name, started.elapsed());
    answered
}

/// Boxes the futures of the subjects, like the rare waits in this file, so that a call holds only its own.
async fn run(call: &Call<'_>, subject: Subject) -> Result<Answer, Error> {
    let payload = match subject {
        Subject::Health => Ok(wire::success("HealthCheckResponse", &NoFields {})),
        Subject::Config => Box::pin(config::answer(call)).await,
        Subject::Naming => Box::pin(naming::answer(call)).await,
        Subject::Subscription => return Box::pin(naming::subscribe(call)).await,
        Subject::Locks => {
            call.session.note_lock();
            Box::pin(locks::answer(call)).await
        }
    };
    payload.map(Answer::from)
}

/// A refusal makes the client try its next server.
async fn check_server(transport: &Transport) -> Result<Payload, Error> {
    transport.member.caught_up_soon().await.map_err(|error| Error::Unavailable(error.to_string()))?;
    let fields = ServerCheck { connection_id: &transport.name(), support_ability_negotiation: true };
    Ok(wire::success("ServerCheckResponse", &fields))
}

/// Waits for a set-up that is under way: older clients get no acknowledgement of it, and call at once.
async fn session_of(transport: &Transport) -> Result<Arc<Session>, Error> {
    let mut stage = transport.stage.borrow().clone();
    if matches!(stage, Stage::Opening) {
        let mut changes = transport.stage.subscribe();
        let settled = Box::pin(changes.wait_for(|stage| !matches!(stage, Stage::Opening))).await;
        stage = settled.map_or(Stage::Closed, |stage| stage.clone());
    }
    match stage {
        Stage::Open(session) if !session.is_closed() => Ok(session),
        Stage::NoStream => Err(ports::note_split_connection(transport)),
        _ => Err(Error::Unregistered("Connection is unregistered. Cause: its stream has ended.".to_owned())),
    }
}

/// Invalid credentials count as none. The operation then refuses in the type of its response, after which a client logs in again.
async fn user_of(call: &Call<'_>) -> Option<String> {
    let credentials = Credentials {
        token: call.header("accessToken").or_else(|| call.header("Authorization")),
        username: call.header("username"),
        password: call.header("password"),
    };
    credentials.token.or(credentials.username)?;
    Box::pin(authenticate(call.shared, &call.caller, credentials)).await.ok().flatten()
}

/// Charges what the values of a body take once they are parsed. A list of empty objects takes 30 times its text.
fn charge_values(transport: &Transport, json: &[u8]) -> Result<Option<Reserved>, Error> {
    if json.len() <= SMALL_BYTES {
        return Ok(None);
    }
    let values = wire::count_values(json);
    let limit = transport.member.share().limit() / VALUE_BYTES;
    if values > limit {
        return Err(Error::TooLarge(format!(
            "request too large: it has {values} JSON values, and limits.client_memory_bytes allows {limit}"
        ))
        .by_limit(CLIENT_MEMORY));
    }
    Ok(Some(transport.account.charge(values * VALUE_BYTES)))
}
