//! The running etcd that is followed: its keys in pages, its changes as they come, its leases, and its standing.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use prost::Message as _;
use ring::digest::{self, SHA256};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use crate::cli::connection::{Access, Member};
use crate::cli::variable;
use crate::wire::etcdserverpb::alarm_request::AlarmAction;
use crate::wire::etcdserverpb::auth_client::AuthClient;
use crate::wire::etcdserverpb::cluster_client::ClusterClient;
use crate::wire::etcdserverpb::kv_client::KvClient;
use crate::wire::etcdserverpb::lease_client::LeaseClient;
use crate::wire::etcdserverpb::maintenance_client::MaintenanceClient;
use crate::wire::etcdserverpb::watch_client::WatchClient;
use crate::wire::etcdserverpb::watch_request::RequestUnion;
use crate::wire::etcdserverpb::{
    AlarmRequest, AlarmType, AuthRoleGetRequest, AuthRoleListRequest, AuthStatusRequest, AuthUserGetRequest,
    AuthUserListRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, MemberListRequest, RangeRequest, RangeResponse,
    SnapshotRequest, StatusRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use crate::wire::mvccpb::{Event, KeyValue};

/// A range from the first key on, or up to the last one.
pub(super) const UNBOUNDED: &[u8] = b"\0";

/// etcd refuses a request, or does not answer.
#[derive(Debug, thiserror::Error)]
#[error("etcd answers: {message}")]
pub(super) struct SourceError {
    code: Code,
    message: String,
}

impl SourceError {
    /// Whether the revision is compacted.
    pub(super) fn is_compacted(&self) -> bool {
        self.code == Code::OutOfRange
    }

    /// Whether a new connection may help.
    pub(super) fn is_transient(&self) -> bool {
        // Each change of a user or role ends all signed tokens, and a new connection logs in again.
        if self.message.ends_with("revision of auth store is old") {
            return true;
        }
        !matches!(
            self.code,
            Code::PermissionDenied | Code::InvalidArgument | Code::FailedPrecondition | Code::Unimplemented
        )
    }
}

impl From<Status> for SourceError {
    fn from(status: Status) -> SourceError {
        SourceError { code: status.code(), message: status.message().to_owned() }
    }
}

type Asked<T> = Result<T, SourceError>;

/// A connection to it.
#[derive(Clone)]
pub(super) struct Source(Member);

/// The keys that one request has read.
pub(super) struct KeyPage {
    pub(super) keys: Vec<KeyValue>,
    /// The start of the next page, unless this is the last one.
    pub(super) next: Option<Vec<u8>>,
}

/// Where etcd stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) cluster: u64,
    pub(super) revision: u64,
    pub(super) keys: u64,
}

/// What one member says of itself. It needs no quorum for that.
pub(super) struct MemberStatus {
    pub(super) cluster: u64,
    pub(super) revision: u64,
    /// Whether it has the alarm of [`Source::freeze`].
    pub(super) is_frozen: bool,
}

/// What tells that users or roles changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Accounts {
    /// Counts the changes. etcd 3.4 does not tell it.
    revision: Option<u64>,
    /// `auth enable` does not count as a change.
    is_enabled: Option<bool>,
    users: Vec<String>,
    roles: Vec<String>,
}

impl Accounts {
    pub(super) fn is_empty(&self) -> bool {
        self.users.is_empty() && self.roles.is_empty()
    }

    /// Whether nothing changed since these were told. Without a count, they may have changed.
    pub(super) fn are_surely(&self, earlier: &Accounts) -> bool {
        self == earlier && (self.revision.is_some() || self.is_empty())
    }
}

/// A client of this service, which takes messages of any length: etcd has limits of its own.
macro_rules! client {
    ($client:ident, $source:expr) => {
        $client::new($source.0.channel()).max_decoding_message_size(usize::MAX)
    };
}

impl Source {
    pub(super) async fn reach(access: &Access) -> anyhow::Result<Source> {
        access.clone().or_variables(variable).reach().await.map(Source)
    }

    /// The newest revision, and the number of keys then.
    pub(super) async fn head(&self) -> Asked<Head> {
        let all = RangeRequest {
            key: UNBOUNDED.into(),
            range_end: UNBOUNDED.into(),
            count_only: true,
            ..RangeRequest::default()
        };
        let RangeResponse { header, count, .. } = self.range(all).await?;
        let header = header.unwrap_or_default();
        Ok(Head { cluster: header.cluster_id, revision: header.revision.unsigned_abs(), keys: count.unsigned_abs() })
    }

    /// The newest revision. Unlike [`Source::head`], it does not make etcd walk its whole index.
    pub(super) async fn revision(&self) -> Asked<u64> {
        let one = RangeRequest { key: UNBOUNDED.into(), count_only: true, ..RangeRequest::default() };
        Ok(self.range(one).await?.header.unwrap_or_default().revision.unsigned_abs())
    }

    pub(super) async fn status(&self) -> Asked<MemberStatus> {
        let status = client!(MaintenanceClient, self).status(self.0.request(StatusRequest {})).await?.into_inner();
        let header = status.header.unwrap_or_default();
        let is_frozen = status.errors.iter().any(|error| error.contains("CORRUPT"));
        Ok(MemberStatus { cluster: header.cluster_id, revision: header.revision.unsigned_abs(), is_frozen })
    }

    /// The size of the database with its history, but without free pages.
    pub(super) async fn used_bytes(&self) -> Asked<u64> {
        let status = client!(MaintenanceClient, self).status(self.0.request(StatusRequest {})).await?.into_inner();
        let bytes = if status.db_size_in_use > 0 { status.db_size_in_use } else { status.db_size };
        Ok(bytes.unsigned_abs())
    }

    pub(super) async fn member_count(&self) -> Asked<usize> {
        let list = client!(ClusterClient, self).member_list(self.0.request(MemberListRequest::default())).await?;
        Ok(list.into_inner().members.len())
    }

    /// At most `limit` keys from this one on, as they were at a revision.
    pub(super) async fn page(&self, from: &[u8], revision: u64, limit: i64) -> Asked<KeyPage> {
        let from = if from.is_empty() { UNBOUNDED } else { from };
        let page = RangeRequest {
            key: from.to_vec().into(),
            range_end: UNBOUNDED.into(),
            revision: revision.cast_signed(),
            limit,
            ..RangeRequest::default()
        };
        let answer = self.range(page).await?;
        let next = if answer.more { answer.kvs.last().map(|last| [&last.key[..], &[0]].concat()) } else { None };
        Ok(KeyPage { keys: answer.kvs, next })
    }

    async fn range(&self, request: RangeRequest) -> Asked<RangeResponse> {
        Ok(client!(KvClient, self).range(self.0.request(request)).await?.into_inner())
    }

    /// All changes from this revision on.
    pub(super) async fn watch(&self, from: u64) -> Asked<Watch> {
        let create = WatchCreateRequest {
            key: UNBOUNDED.into(),
            range_end: UNBOUNDED.into(),
            start_revision: from.cast_signed(),
            fragment: true,
            ..WatchCreateRequest::default()
        };
        let (requests, sent) = mpsc::channel(1);
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        requests.try_send(create).expect("the channel has room for one");
        let request = self.0.request(ReceiverStream::new(sent));
        let answers = client!(WatchClient, self).watch(request).await?.into_inner();
        Ok(Watch { answers, events: Vec::new(), bytes: 0, part: Vec::new(), _requests: requests })
    }

    /// The time to live of a lease in milliseconds, if there is such a lease.
    pub(super) async fn lease(&self, id: i64) -> Asked<Option<u64>> {
        let request = self.0.request(LeaseTimeToLiveRequest { id, keys: false });
        let found = client!(LeaseClient, self).lease_time_to_live(request).await?.into_inner();
        Ok((found.granted_ttl > 0).then(|| found.granted_ttl.unsigned_abs().saturating_mul(1000)))
    }

    /// The IDs of all leases.
    pub(super) async fn leases(&self) -> Asked<Vec<i64>> {
        let found = client!(LeaseClient, self).lease_leases(self.0.request(LeaseLeasesRequest {})).await?;
        Ok(found.into_inner().leases.into_iter().map(|lease| lease.id).collect())
    }

    pub(super) async fn accounts(&self) -> Asked<Accounts> {
        let mut client = client!(AuthClient, self);
        let status = match client.auth_status(self.0.request(AuthStatusRequest {})).await {
            Ok(status) => Some(status.into_inner()),
            Err(status) if status.code() == Code::Unimplemented => None,
            Err(status) => return Err(status.into()),
        };
        let users = client.user_list(self.0.request(AuthUserListRequest {})).await?.into_inner().users;
        let roles = client.role_list(self.0.request(AuthRoleListRequest {})).await?.into_inner().roles;
        let (revision, is_enabled) = status.map(|status| (status.auth_revision, status.enabled)).unzip();
        Ok(Accounts { revision, is_enabled, users, roles })
    }

    /// A digest that changes with the users and roles. With etcd 3.4, it costs a request for each, and misses a new password.
    pub(super) async fn accounts_digest(&self) -> Asked<Vec<u8>> {
        let Accounts { revision, is_enabled, users, roles } = self.accounts().await?;
        let mut sum = digest::Context::new(&SHA256);
        if let Some(revision) = revision {
            sum.update(&revision.to_be_bytes());
            sum.update(&[u8::from(is_enabled == Some(true))]);
            return Ok(sum.finish().as_ref().to_vec());
        }

        let mut client = client!(AuthClient, self);
        for name in users {
            let request = AuthUserGetRequest { name };
            sum.update(&request.encode_length_delimited_to_vec());
            let mut answer = client.user_get(self.0.request(request)).await?.into_inner();
            answer.header = None;
            sum.update(&answer.encode_length_delimited_to_vec());
        }

        for role in roles {
            let request = AuthRoleGetRequest { role };
            sum.update(&request.encode_length_delimited_to_vec());
            let mut answer = client.role_get(self.0.request(request)).await?.into_inner();
            answer.header = None;
            sum.update(&answer.encode_length_delimited_to_vec());
        }
        Ok(sum.finish().as_ref().to_vec())
    }

    /// Copies the whole database into a file: only there are the hashes of passwords.
    pub(super) async fn save(&self, path: &Path) -> anyhow::Result<()> {
        let request = self.0.request(SnapshotRequest {});
        let answer = client!(MaintenanceClient, self).snapshot(request).await.map_err(SourceError::from)?;
        let mut pieces = answer.into_inner();
        let cannot_write = || format!("cannot write {}", path.display());
        // Nothing else is done by this program meanwhile.
        let mut file = File::options().write(true).truncate(true).open(path).with_context(cannot_write)?;
        while let Some(piece) = pieces.message().await.map_err(SourceError::from)? {
            file.write_all(&piece.blob).with_context(cannot_write)?;
        }
        Ok(())
    }

    /// Has etcd refuse writes, or take them again. Reads, watches and keep-alives go on meanwhile.
    pub(super) async fn freeze(&self, freeze: bool) -> Asked<()> {
        let action = if freeze { AlarmAction::Activate } else { AlarmAction::Deactivate };
        let alarm = AlarmRequest { action: action.into(), member_id: 0, alarm: AlarmType::Corrupt.into() };
        client!(MaintenanceClient, self).alarm(self.0.request(alarm)).await?;
        Ok(())
    }
}

/// The changes of all keys.
pub(super) struct Watch {
    answers: Streaming<WatchResponse>,
    /// Changes of whole revisions, and their bytes.
    events: Vec<Event>,
    bytes: usize,
    /// Those of a response that came in part.
    part: Vec<Event>,
    /// The watch ends with its requests.
    _requests: mpsc::Sender<WatchRequest>,
}

/// Changes that are taken together, if so many are there already.
const TOGETHER_BYTES: usize = 1024 * 1024;

impl Watch {
    /// The next changes: those of one or several revisions, each as a whole. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> anyhow::Result<Vec<Event>> {
        while self.events.is_empty() {
            self.hear().await?;
        }
        while self.bytes < TOGETHER_BYTES
            && let Ok(heard) = timeout(Duration::ZERO, self.hear()).await
        {
            heard?;
        }
        self.bytes = 0;
        Ok(std::mem::take(&mut self.events))
    }

    /// Takes one response.
    async fn hear(&mut self) -> anyhow::Result<()> {
        let ended = || SourceError { code: Code::Unavailable, message: "the watch ended".to_owned() };
        let answer = self.answers.message().await.map_err(SourceError::from)?.ok_or_else(ended)?;
        if answer.canceled {
            let code = if answer.compact_revision > 0 { Code::OutOfRange } else { Code::Unavailable };
            return Err(SourceError { code, message: answer.cancel_reason }.into());
        }
        for event in answer.events {
            self.bytes += event.len();
            self.part.push(Event::decode(event).context("cannot read an event of etcd")?);
        }
        if !answer.fragment {
            self.events.append(&mut self.part);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{SourceError, Status};

    #[test]
    fn a_token_from_before_a_change_of_users_does_not_end_the_import() {
        let is_transient = |message: &str| SourceError::from(Status::invalid_argument(message)).is_transient();
        assert!(is_transient("etcdserver: revision of auth store is old"));
        assert!(!is_transient("etcdserver: user name is empty"));
    }
}
