//! The Maintenance service: how this member is doing.

use frontend::security::audit::Outcome;
use node::{MemberRole, View};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use super::cluster::status_of_refused;
use super::{Shared, large, snapshot};
use crate::error::{Refusal, status_of, unconfirmed};
use crate::prepare::alarms;
use crate::tables::{KEYS, signed};
use crate::wire::etcdserverpb::alarm_request::AlarmAction;
use crate::wire::etcdserverpb::downgrade_request::DowngradeAction;
use crate::wire::etcdserverpb::maintenance_server::Maintenance;
use crate::wire::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse, DowngradeInfo,
    DowngradeRequest, DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use crate::wire::identity::member_id;

/// The version of the API that is spoken here. Clients decide by it which requests they may send.
pub(crate) const API_VERSION: &str = "3.6.0";

/// Blocks of a snapshot that may wait for the client.
const SNAPSHOT_BLOCKS_AHEAD: usize = 4;

#[tonic::async_trait]
impl Maintenance for Shared {
    type SnapshotStream = ReceiverStream<Result<SnapshotResponse, Status>>;

    /// The alarm of the quota stands for the leader, that of a full disk for the member that has it, and both only as long
    /// as space is short: clearing them changes nothing.
    async fn alarm(&self, request: Request<AlarmRequest>) -> Result<Response<AlarmResponse>, Status> {
        match request.get_ref().action() {
            AlarmAction::Get => self.require_user(&request)?,
            AlarmAction::Activate | AlarmAction::Deactivate => self.require_root(&request)?,
        }
        match request.get_ref().action() {
            AlarmAction::Get => {
                self.view(false).await?;
                let alarms = self.alarms(request.get_ref().alarm());
                Ok(Response::new(AlarmResponse { header: Some(self.header()), alarms }))
            }
            AlarmAction::Activate | AlarmAction::Deactivate => {
                self.submit_recorded(&self.caller(&request)?, request.get_ref()).await
            }
        }
    }

    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        self.require_user(&request)?;
        let standing = self.handle.status();
        let space = alarms::Space::of(&self.handle.view(), self.handle.limits(), &self.handle.quota());
        let bytes = signed(space.bytes);
        let no_leader = standing.leader.is_none().then(|| Refusal::NoLeader.text().to_owned());
        let alarms = self.alarms(AlarmType::None).into_iter().map(|alarm| {
            let name = alarm.alarm().as_str_name();
            format!("memberID:{} alarm:{name} ", alarm.member_id)
        });

        Ok(Response::new(StatusResponse {
            header: Some(self.header()),
            version: API_VERSION.to_owned(),
            db_size: bytes,
            leader: standing.leader.map_or(0, |leader| member_id(&standing.ensemble, leader)),
            raft_index: standing.commit,
            raft_term: standing.term,
            raft_applied_index: standing.applied,
            errors: no_leader.into_iter().chain(alarms).collect(),
            db_size_in_use: bytes,
            is_learner: standing.role == MemberRole::Learner,
            storage_version: API_VERSION.to_owned(),
            db_size_quota: signed(space.quota_bytes),
            downgrade_info: Some(DowngradeInfo::default()),
        }))
    }

    /// Memory needs no defragmentation: this succeeds, as clients expect, and does nothing.
    async fn defragment(&self, request: Request<DefragmentRequest>) -> Result<Response<DefragmentResponse>, Status> {
        self.require_root(&request)?;
        Ok(Response::new(DefragmentResponse { header: None }))
    }

    /// The running hash over everything this member holds, folded to 32 bits.
    async fn hash(&self, request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        self.require_root(&request)?;
        let hash = folded(self.handle.view().hash());
        Ok(Response::new(HashResponse { header: Some(self.header()), hash }))
    }

    async fn hash_kv(&self, request: Request<HashKvRequest>) -> Result<Response<HashKvResponse>, Status> {
        self.require_root(&request)?;
        let wanted = request.into_inner().revision;
        let view = self.handle.view();
        let header = self.header_at(signed(view.revision()), view.term);
        let revision = match u64::try_from(wanted) {
            Ok(0) | Err(_) => view.revision(),
            Ok(revision) if revision > view.revision() => return Err(Refusal::FutureRevision.into()),
            Ok(revision) if revision < view.compacted_of(KEYS) => return Err(Refusal::Compacted.into()),
            Ok(revision) => revision,
        };
        let compact_revision = signed(view.compacted_of(KEYS));
        let hash = self.run_in_background(move || hash_of_keys(&view, revision)).await??;
        let hash_revision = signed(revision);
        Ok(Response::new(HashKvResponse { header: Some(header), hash, compact_revision, hash_revision }))
    }

    async fn snapshot(&self, request: Request<SnapshotRequest>) -> Result<Response<Self::SnapshotStream>, Status> {
        crate::serve::call::reserve_answer(large::HELD_BYTES).await?;
        // etcdctl repeats the call without end after `Unavailable`, and a backup job would never fail.
        let view = self.handle.confirmed_view().await.map_err(|why| unconfirmed(Code::FailedPrecondition, &why))?;
        let audit = self.administer(&request)?.revision(view.revision());
        let header = self.header_at(signed(view.revision()), view.term);
        // A backup is never evicted: it releases its state by itself.
        let (pieces, responses) = self.pieces(SNAPSHOT_BLOCKS_AHEAD, Box::pin(std::future::pending()));
        let member = self.handle.clone();
        let begun = self.spawn_background(move || snapshot::send(&member, view, header, pieces)).await;
        audit.end(Outcome::of(begun.is_ok()));
        begun?;
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    /// Only the leader is asked, as in the real server: clients find it by the status of the members.
    async fn move_leader(&self, request: Request<MoveLeaderRequest>) -> Result<Response<MoveLeaderResponse>, Status> {
        self.require_root(&request)?;
        let standing = self.handle.status();
        if standing.role != MemberRole::Leader {
            return Err(Refusal::NotLeader.into());
        }
        let wanted = request.get_ref().target_id;
        let voters = standing.members.iter().filter(|member| member.voter);
        let target = voters.map(|member| member.id).find(|id| member_id(&standing.ensemble, *id) == wanted);
        let target = target.ok_or(Refusal::BadTransferee)?;
        if target != standing.id {
            let audit = self.administer(&request)?.subjects(standing.member(target).map(|member| &member.name));
            let outcome = self.handle.transfer_leadership(Some(target)).await;
            audit.end(outcome.as_ref().map_or_else(Outcome::from, |leader| Outcome::of(leader.is_ok())));
            outcome.map_err(|failure| status_of(&failure))?.map_err(|refused| status_of_refused(&refused))?;
        }
        Ok(Response::new(MoveLeaderResponse { header: Some(self.header()) }))
    }

    /// There is no older version to go back to.
    async fn downgrade(&self, request: Request<DowngradeRequest>) -> Result<Response<DowngradeResponse>, Status> {
        self.require_root(&request)?;
        match request.get_ref().action() {
            DowngradeAction::Validate | DowngradeAction::Enable => Err(Refusal::InvalidDowngradeVersion.into()),
            DowngradeAction::Cancel => Err(Refusal::NoDowngrade.into()),
        }
    }
}

impl Shared {
    /// The alarms that stand, of one kind or (`NONE`) of all.
    pub(crate) fn alarms(&self, kind: AlarmType) -> Vec<AlarmMember> {
        let view = self.handle.view();
        let mut alarms = alarms::raised(&view, kind);
        if kind == AlarmType::Corrupt {
            return alarms;
        }
        let standing = self.handle.status();
        let nospace =
            |id| AlarmMember { member_id: member_id(&standing.ensemble, id), alarm: AlarmType::Nospace.into() };
        let full = standing.members.iter().filter(|member| member.disk_full).map(|member| nospace(member.id));
        let mut stand: Vec<AlarmMember> = full.filter(|alarm| !alarms.contains(alarm)).collect();
        stand.append(&mut alarms);
        let of_quota = stand.iter().all(|alarm| alarm.alarm() != AlarmType::Nospace)
            && alarms::is_short_of_space(&view, self.handle.limits(), &self.handle.quota());
        if of_quota {
            stand.insert(0, nospace(standing.leader.unwrap_or(standing.id)));
        }
        stand
    }
}

fn folded(hash: u128) -> u32 {
    let bytes = hash.to_le_bytes();
    bytes.chunks_exact(4).fold(0, |folded, chunk| folded ^ u32::from_le_bytes([chunk[0], chunk[1], chunk[2], chunk[3]]))
}

/// A checksum over all keys as they were at a revision: equal on all members.
fn hash_of_keys(view: &View, revision: u64) -> Result<u32, Refusal> {
    use std::ops::Bound::Unbounded;
    let mut rows = view.range_at(KEYS, Unbounded, Unbounded, revision).map_err(|_| Refusal::Compacted)?;
    let mut hash = 0;
    while let Some((key, row)) = rows.next() {
        // Lengths before contents, so that no two different tables read alike.
        let numbers = [row.created(), row.modified(), row.version(), row.lease().0.cast_unsigned()];
        let lengths = [key.len() as u64, row.value().len() as u64];
        for number in lengths.into_iter().chain(numbers) {
            hash = crc32c::crc32c_append(hash, &number.to_le_bytes());
        }
        hash = crc32c::crc32c_append(hash, key);
        hash = crc32c::crc32c_append(hash, row.value());
    }
    Ok(hash)
}
