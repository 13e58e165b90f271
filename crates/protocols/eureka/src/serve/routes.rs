//! Routes: the call that a method and a path name.

use std::borrow::Cow;

use axum::http::Method;
use percent_encoding::percent_decode_str;
use registry::eureka::application_name;

use super::lists::Query;
use crate::error::Error;

/// The kind of a request, for the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Register,
    Renew,
    Cancel,
    SetStatus,
    RemoveStatus,
    Metadata,
    Applications,
    Delta,
    Vip,
    SecureVip,
    Application,
    Instance,
    Replication,
    Other,
}

impl Operation {
    /// All operations. `operation as usize` is the place in this list.
    pub(crate) const ALL: [Operation; 14] = [
        Operation::Register,
        Operation::Renew,
        Operation::Cancel,
        Operation::SetStatus,
        Operation::RemoveStatus,
        Operation::Metadata,
        Operation::Applications,
        Operation::Delta,
        Operation::Vip,
        Operation::SecureVip,
        Operation::Application,
        Operation::Instance,
        Operation::Replication,
        Operation::Other,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Operation::Register => "register",
            Operation::Renew => "renew",
            Operation::Cancel => "cancel",
            Operation::SetStatus => "set_status",
            Operation::RemoveStatus => "remove_status",
            Operation::Metadata => "metadata",
            Operation::Applications => "applications",
            Operation::Delta => "delta",
            Operation::Vip => "vip",
            Operation::SecureVip => "secure_vip",
            Operation::Application => "application",
            Operation::Instance => "instance",
            Operation::Replication => "replication",
            Operation::Other => "other",
        }
    }
}

/// One instance, as a path names it.
pub(super) struct Target<'a> {
    /// In any case.
    pub(super) app: Cow<'a, str>,
    pub(super) id: Cow<'a, str>,
}

/// A call, with the names in its path.
pub(super) enum Route<'a> {
    /// The path `/`, where Eureka has its dashboard.
    Home,
    /// A probe of Spring's actuator.
    Health {
        needs_state: bool,
    },
    /// A batch of a Eureka server.
    Batch,
    Read(Query),
    /// Holds the application, in upper case.
    Register(String),
    Renew(Target<'a>),
    Cancel(Target<'a>),
    SetStatus(Target<'a>),
    RemoveStatus(Target<'a>),
    Metadata(Target<'a>),
}

impl<'a> Route<'a> {
    /// Each path is valid with and without the context path. Allocates nothing for a renewal whose path has no escapes.
    pub(super) fn of(method: &Method, path: &'a str, context_path: Option<&str>) -> Result<Route<'a>, Error> {
        let below = context_path.and_then(|context| path.strip_prefix(context.trim_end_matches('/')));
        match below.filter(|rest| rest.is_empty() || rest.starts_with('/')).map(|rest| Route::at_root(method, rest)) {
            None | Some(Err(Error::NotFound(_))) => Route::at_root(method, path),
            Some(route) => route,
        }
    }

    fn at_root(method: &Method, path: &'a str) -> Result<Route<'a>, Error> {
        // A client's URL may end with a slash, to which it adds another one.
        let mut segments = path.split('/').filter(|segment| !segment.is_empty()).peekable();
        let is_read = method == Method::GET || method == Method::HEAD;
        // HAProxy probes with OPTIONS.
        let is_probe = is_read || method == Method::OPTIONS;

        match segments.next() {
            Some("eureka") => {}
            None if is_probe => return Ok(Route::Home),
            Some(first) if is_probe => {
                let rest: Vec<&str> = segments.take(3).collect();
                return match (first, &rest[..]) {
                    ("health", []) | ("actuator", ["health"] | ["health", "liveness"]) => {
                        Ok(Route::Health { needs_state: false })
                    }
                    ("actuator", ["health", "readiness"]) => Ok(Route::Health { needs_state: true }),
                    _ => Err(unknown(path)),
                };
            }
            _ => return Err(unknown(path)),
        }

        segments.next_if_eq(&"v2");
        let mut parts = [""; 5];
        let mut count = 0;
        for (part, segment) in parts.iter_mut().zip(segments) {
            *part = segment;
            count += 1;
        }

        let method = if is_read { "GET" } else { method.as_str() };
        let target = |app: &'a str, id: &'a str| Target { app: decoded(app), id: decoded(id) };
        Ok(match (method, &parts[..count]) {
            ("PUT", &["apps", app, id]) => Route::Renew(target(app, id)),
            ("GET", &["apps"]) => Route::Read(Query::Applications),
            ("GET", &["apps", "delta"]) => Route::Read(Query::Delta),
            ("GET", &["apps", app]) => Route::Read(Query::Application(application(app))),
            ("GET", &["apps", app, id]) => {
                Route::Read(Query::Instance { app: Some(application(app)), id: decoded(id).into() })
            }
            ("GET", &["instances", id]) => Route::Read(Query::Instance { app: None, id: decoded(id).into() }),
            ("GET", &["vips", vip]) => Route::Read(Query::Vip(decoded(vip).into())),
            ("GET", &["svips", vip]) => Route::Read(Query::SecureVip(decoded(vip).into())),
            ("POST", &["apps", app]) => Route::Register(application(app)),
            ("POST", &["peerreplication", "batch"]) => Route::Batch,
            ("DELETE", &["apps", app, id]) => Route::Cancel(target(app, id)),
            ("PUT", &["apps", app, id, "status"]) => Route::SetStatus(target(app, id)),
            ("DELETE", &["apps", app, id, "status"]) => Route::RemoveStatus(target(app, id)),
            ("PUT", &["apps", app, id, "metadata"]) => Route::Metadata(target(app, id)),
            (
                _,
                &["apps"]
                | &["apps" | "instances" | "vips" | "svips", _]
                | &["apps", _, _]
                | &["apps", _, _, "status" | "metadata"],
            ) => return Err(Error::WrongMethod(method.to_owned())),
            _ => return Err(unknown(path)),
        })
    }

    pub(super) fn operation(&self) -> Operation {
        match self {
            Route::Home | Route::Health { .. } => Operation::Other,
            Route::Batch => Operation::Replication,
            Route::Read(Query::Applications) => Operation::Applications,
            Route::Read(Query::Delta) => Operation::Delta,
            Route::Read(Query::Application(_)) => Operation::Application,
            Route::Read(Query::Instance { .. }) => Operation::Instance,
            Route::Read(Query::Vip(_)) => Operation::Vip,
            Route::Read(Query::SecureVip(_)) => Operation::SecureVip,
            Route::Register(_) => Operation::Register,
            Route::Renew(_) => Operation::Renew,
            Route::Cancel(_) => Operation::Cancel,
            Route::SetStatus(_) => Operation::SetStatus,
            Route::RemoveStatus(_) => Operation::RemoveStatus,
            Route::Metadata(_) => Operation::Metadata,
        }
    }
}

fn unknown(path: &str) -> Error {
    Error::NotFound(format!("unknown path {path}: the client's URL must end with /eureka, and /eureka/apps lists all"))
}

/// In a path, `+` is no blank.
fn decoded(segment: &str) -> Cow<'_, str> {
    percent_decode_str(segment).decode_utf8_lossy()
}

fn application(segment: &str) -> String {
    application_name(&decoded(segment))
}
