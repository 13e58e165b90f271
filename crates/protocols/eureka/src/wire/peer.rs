//! Messages between Eureka servers, in JSON: a batch of replicated calls, its answer, and the list of a peer.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Error, Format, Instance, Limits, excerpt, read_registration, write_listed_instance};

/// The call that a client has made at the sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Action {
    Register,
    Heartbeat,
    Cancel,
    StatusUpdate,
    DeleteStatusOverride,
}

/// One call of a batch. A cancellation has only the names, and only a registration has the instance.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Item {
    pub(crate) action: Action,
    pub(crate) app_name: String,
    pub(crate) id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_dirty_timestamp: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) overridden_status: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) instance_info: Option<Box<RawValue>>,
}

/// The body of `POST peerreplication/batch`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Batch {
    pub(crate) replication_list: Vec<Item>,
}

/// The result of one [`Item`].
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Reply {
    pub(crate) status_code: u16,
    /// With 409, the receiver's newer instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) response_entity: Option<Box<RawValue>>,
}

/// The answer to a [`Batch`], in its order.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Replies {
    // An empty list can be left out.
    #[serde(default)]
    pub(crate) response_list: Vec<Reply>,
}

/// An application in the answer to `GET apps`.
#[derive(Deserialize)]
pub(crate) struct ListedApplication<'a> {
    pub(crate) name: String,
    #[serde(borrow, default)]
    pub(crate) instance: Vec<&'a RawValue>,
}

/// The name and the lease of a listed instance that [`read_nested`] refuses.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Outline {
    instance_id: Option<String>,
    host_name: Option<String>,
    pub(crate) lease_info: Option<OutlinedLease>,
}

/// See [`Outline`].
#[derive(Deserialize)]
pub(crate) struct OutlinedLease {
    #[serde(rename = "lastRenewalTimestamp")]
    pub(crate) renewed_milliseconds: i64,
    #[serde(rename = "durationInSecs", default)]
    pub(crate) duration_seconds: u32,
    #[serde(rename = "renewalIntervalInSecs", default)]
    pub(crate) interval_seconds: u32,
}

impl Outline {
    /// The ID for a report. It is empty if the instance has none.
    pub(crate) fn id(&self) -> String {
        excerpt(self.instance_id.as_deref().or(self.host_name.as_deref()).unwrap_or_default())
    }
}

pub(crate) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|error| Error::Syntax(excerpt(&error.to_string())))
}

pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(message).expect("these messages have no map")
}

/// The applications of a full list. Their instances are not read yet.
pub(crate) fn read_list(body: &[u8]) -> Result<Vec<ListedApplication<'_>>, Error> {
    #[derive(Deserialize)]
    struct List<'a> {
        #[serde(borrow)]
        applications: Applications<'a>,
    }
    #[derive(Deserialize)]
    struct Applications<'a> {
        #[serde(borrow, default)]
        application: Vec<ListedApplication<'a>>,
    }
    Ok(parse::<List<'_>>(body)?.applications.application)
}

/// Reads and checks an instance within a message, like a client's registration.
pub(crate) fn read_nested(instance: &RawValue, app: &str, limits: Limits) -> Result<Instance, Error> {
    read_registration(Format::Json, format!(r#"{{"instance":{instance}}}"#).as_bytes(), app, limits)
}

/// An instance for a message.
pub(crate) fn nested(instance: &Instance) -> Box<RawValue> {
    let mut text = Vec::new();
    write_listed_instance(Format::Json, instance, &mut text);
    serde_json::from_slice(&text).expect("the writer makes JSON")
}
