//! Keys of groups at a member, through etcd's port.

use anyhow::{Context as _, ensure};
use etcd::local::prefix_end;
use etcd::wire::etcdserverpb::request_op::Request;
use etcd::wire::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp};
use etcd::wire::mvccpb;
use etcd::{Access, Member};

use super::GroupStatus;
use crate::driver::unix_milliseconds;
use crate::group::{Compare, Group, KeyValue, Limits, Transaction};
use crate::keys::{self, Key, ROOT};
use crate::store;
use crate::values::{Status, decode};

/// The keys of one response.
const PAGE_KEYS: i64 = 5000;
/// The revision that stands for the newest one in a request.
pub(super) const NEWEST: u64 = 0;

/// A connection to a member.
pub(super) struct Remote<'a> {
    access: &'a Access,
    pub(super) member: Member,
}

/// The specs of a group at one revision.
pub(super) struct Specs {
    pub(super) revision: u64,
    spec: Option<Vec<u8>>,
    /// The `mod_revision` of `spec`. 0 if it is missing.
    pub(super) spec_revision: u64,
    pub(super) accepted: Option<Vec<u8>>,
}

impl Specs {
    /// Whether the group exists. Workers alone make none.
    fn exist(&self) -> bool {
        self.spec.is_some() || self.accepted.is_some()
    }

    /// The spec, or the accepted one if that is deleted. Empty if the group has neither.
    pub(super) fn newest(&self) -> &[u8] {
        self.spec.as_deref().or(self.accepted.as_deref()).unwrap_or_default()
    }
}

fn unsigned(revision: i64) -> u64 {
    revision.try_into().unwrap_or_default()
}

fn request(key: impl Into<Vec<u8>>, revision: u64) -> RangeRequest {
    RangeRequest {
        key: key.into().into(),
        revision: revision.try_into().unwrap_or(i64::MAX),
        ..RangeRequest::default()
    }
}

fn revision_of(response: &RangeResponse) -> u64 {
    response.header.as_ref().map_or(NEWEST, |header| unsigned(header.revision))
}

impl<'a> Remote<'a> {
    pub(super) async fn reach(access: &'a Access) -> anyhow::Result<Remote<'a>> {
        Ok(Remote { access, member: access.reach().await? })
    }

    /// Connects and logs in again, at the first endpoint that is reachable now.
    pub(super) async fn reconnect(&mut self) -> anyhow::Result<()> {
        self.member = self.access.reach().await?;
        Ok(())
    }

    /// One key, and the newest revision.
    pub(super) async fn get(
        &self,
        group: &str,
        key: Key<'_>,
        revision: u64,
    ) -> anyhow::Result<(Option<mvccpb::KeyValue>, u64)> {
        let mut response = self.member.range(request(key.path(group), revision)).await?;
        Ok((response.kvs.pop(), revision_of(&response)))
    }

    /// The newest status, and the revision of that read. A group without a status has the default.
    pub(super) async fn status(&self, group: &str) -> anyhow::Result<(Status, u64)> {
        let (stored, revision) = self.get(group, Key::Status, NEWEST).await?;
        Ok((stored.and_then(|stored| decode(&stored.value)).unwrap_or_default(), revision))
    }

    /// One value, if it exists and has this form.
    pub(super) async fn value<T: serde::de::DeserializeOwned>(
        &self,
        group: &str,
        key: Key<'_>,
        revision: u64,
    ) -> anyhow::Result<Option<T>> {
        Ok(self.get(group, key, revision).await?.0.and_then(|stored| decode(&stored.value)))
    }

    /// The number of a worker's assignments.
    pub(super) async fn assignments(&self, group: &str, worker: &str, revision: u64) -> anyhow::Result<u64> {
        let prefix = Key::Assignment { worker, shard: "" }.path(group);
        let range =
            RangeRequest { range_end: prefix_end(prefix.as_bytes()), count_only: true, ..request(prefix, revision) };
        Ok(unsigned(self.member.range(range).await?.count))
    }

    /// Whether a worker has registered after `since`, as seen at `revision`.
    pub(super) async fn has_new_worker(&self, group: &str, since: u64, revision: u64) -> anyhow::Result<bool> {
        let prefix = Key::Worker("").path(group);
        let range_end = prefix_end(prefix.as_bytes());
        let min_create_revision = i64::try_from(since)?.saturating_add(1);
        let range =
            RangeRequest { range_end, min_create_revision, keys_only: true, limit: 1, ..request(prefix, revision) };
        Ok(!self.member.range(range).await?.kvs.is_empty())
    }

    pub(super) async fn specs(&self, group: &str) -> anyhow::Result<Specs> {
        let (spec, revision) = self.get(group, Key::Spec, NEWEST).await?;
        let (accepted, _) = self.get(group, Key::Accepted, revision).await?;
        let spec_revision = spec.as_ref().map_or(0, |spec| unsigned(spec.mod_revision));
        let (extension, _) = self.get(group, Key::Extension, revision).await?;
        let extension = extension.as_ref().map(|stored| (&stored.value[..], unsigned(stored.mod_revision)));
        let accepted = accepted.map(|it| crate::extension::join((&it.value, unsigned(it.mod_revision)), extension));
        let spec = spec.map(|stored| stored.value.to_vec());
        Ok(Specs { revision, spec, spec_revision, accepted })
    }

    /// All keys of a group at one revision.
    pub(super) async fn load(&self, name: &str, revision: u64) -> anyhow::Result<Group> {
        let mut group = Group::new(name, Limits::default());
        let prefix = keys::prefix(name);
        let mut start = Some(prefix.clone().into_bytes());
        while let Some(key) = start {
            let range =
                RangeRequest { range_end: prefix_end(prefix.as_bytes()), limit: PAGE_KEYS, ..request(key, revision) };
            let page = self.member.range(range).await?;
            for stored in &page.kvs {
                let create_revision = unsigned(stored.create_revision);
                let mod_revision = unsigned(stored.mod_revision);
                let has_lease = stored.lease != 0;
                group.put(KeyValue {
                    key: &stored.key,
                    value: &stored.value,
                    create_revision,
                    mod_revision,
                    has_lease,
                });
            }
            start = if page.more { page.kvs.last().map(|last| [&last.key[..], b"\0"].concat()) } else { None };
        }

        group.advance(revision, unix_milliseconds());
        Ok(group)
    }

    /// A group that has a spec.
    pub(super) async fn existing(&self, name: &str) -> anyhow::Result<(Group, Specs)> {
        let specs = self.specs(name).await?;
        ensure!(
            specs.exist(),
            "the group {name} does not exist: list the groups with `conclave placement status`, or create it with `apply`"
        );
        Ok((self.load(name, specs.revision).await?, specs))
    }

    /// All groups that have a spec. It seeks past the keys of each.
    pub(super) async fn groups(&self) -> anyhow::Result<Vec<GroupStatus>> {
        let mut groups = Vec::new();
        let mut start = ROOT.as_bytes().to_vec();
        loop {
            let range = RangeRequest {
                range_end: prefix_end(ROOT.as_bytes()),
                limit: 1,
                keys_only: true,
                ..request(start, NEWEST)
            };
            let found =
                self.member.range(range).await.context("cannot list the groups (`status GROUP` reads only one)")?;
            let Some(first) = found.kvs.first() else { return Ok(groups) };
            start = match first.key.iter().skip(ROOT.len()).position(|byte| *byte == b'/') {
                Some(slash) => prefix_end(&first.key[..=ROOT.len() + slash]).into(),
                None => [&first.key[..], b"\0"].concat(),
            };
            let Some(group) = keys::group_of(&first.key) else { continue };
            if self.specs(group).await?.exist() {
                groups.push(GroupStatus { group: group.to_owned(), status: self.status(group).await?.0 });
            }
        }
    }

    /// Writes the key `retry`.
    pub(super) async fn retry(&mut self, group: &str) -> anyhow::Result<()> {
        let puts = vec![(Key::Retry.path(group), "{}".to_owned())];
        self.member.write(store::request(Transaction { puts, ..Transaction::default() })).await.map(drop)
    }

    /// Writes a spec, unless it is stored already. Returns its `mod_revision`.
    pub(super) async fn write_spec(&mut self, group: &str, stored: &Specs, value: Vec<u8>) -> anyhow::Result<u64> {
        if stored.spec.as_ref() == Some(&value)
            && stored.accepted.as_deref().is_some_and(|accepted| is_same_json(accepted, &value))
        {
            return Ok(stored.spec_revision);
        }
        let key = Key::Spec.path(group);
        let compares = vec![Compare::ModRevision { key: key.clone(), revision: stored.spec_revision }];
        let mut transaction = store::request(Transaction { compares, puts: Vec::new(), deletes: Vec::new() });
        let put = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
        transaction.success.push(RequestOp { request: Some(Request::RequestPut(put)) });
        let response = self.member.write(transaction).await?;
        ensure!(
            response.succeeded,
            "another client has just changed the spec of {group}. Nothing was written: run the command again"
        );
        Ok(unsigned(response.header.context("the response has no revision")?.revision))
    }
}

fn is_same_json(one: &[u8], other: &[u8]) -> bool {
    crate::json::object(one).is_ok_and(|one| crate::json::object(other) == Ok(one))
}
