//! The Election service: the oldest key of a queue leads, and its value is what the leader proclaims.
//!
//! `rev` in a leader's key is the fencing token: it grows from leader to leader, and the service itself refuses
//! proclamations under an older one.

use bytes::Bytes;
use grpc::budget::Resident;
use node::{Interest, View};
use state::Row;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::wait_queue::{WaitError, created_at, operation, prefix, undecorated};
use super::{Shared, StreamGuard};
use crate::auth::Caller;
use crate::auth::permit::{self, Access};
use crate::error::Refusal;
use crate::range::key_range::after_prefix;
use crate::serve::call;
use crate::tables::{KEYS, key_value, signed};
use crate::wire::etcdserverpb::request_op::Request as Operation;
use crate::wire::etcdserverpb::{PutRequest, ResponseHeader, TxnRequest};
use crate::wire::v3electionpb::election_server::Election;
use crate::wire::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};

#[tonic::async_trait]
impl Election for Shared {
    type ObserveStream = ReceiverStream<Result<LeaderResponse, Status>>;

    /// Returns when the caller leads.
    async fn campaign(&self, request: Request<CampaignRequest>) -> Result<Response<CampaignResponse>, Status> {
        let caller = self.caller(&request)?;
        let guard = self.guard(request.metadata());
        let CampaignRequest { name, lease, value } = request.into_inner();
        let lease = self.session(&caller, lease).await?;
        let (place, header, existing) = self.enqueue(&caller, &name, lease, value.clone()).await?;
        let leader = LeaderKey { name, key: place.key.clone(), rev: place.created, lease };
        let waiting = self.waiting(&place);
        if existing.is_some_and(|existing| existing.value != value) {
            self.proclaim_as(&caller, &leader, value).await?;
        }
        self.turn(&place, guard).await.map_err(|lost| match lost {
            WaitError::Removed => not_leader(),
            WaitError::Refused(status) => status,
        })?;
        waiting.keep();
        Ok(Response::new(CampaignResponse { header: Some(header), leader: Some(leader) }))
    }

    async fn proclaim(&self, request: Request<ProclaimRequest>) -> Result<Response<ProclaimResponse>, Status> {
        let caller = self.caller(&request)?;
        let ProclaimRequest { leader, value } = request.into_inner();
        let header = self.proclaim_as(&caller, &leader.ok_or_else(no_leader_given)?, value).await?;
        Ok(Response::new(ProclaimResponse { header: Some(header) }))
    }

    async fn leader(&self, request: Request<LeaderRequest>) -> Result<Response<LeaderResponse>, Status> {
        let caller = self.caller(&request)?;
        let view = self.view(false).await?;
        let prefix = prefix(&request.into_inner().name);
        let leader = |view: &View| {
            queue_readable(view, &caller, &prefix).map_err(|refusal| undecorated(refusal.into()))?;
            self.leader_in(view, &prefix, None).ok_or_else(|| Status::unknown("election: no leader"))
        };
        self.respond(view, leader).await
    }

    async fn observe(&self, request: Request<LeaderRequest>) -> Result<Response<Self::ObserveStream>, Status> {
        let caller = self.caller(&request)?;
        let guard = self.guard(request.metadata());
        let (sender, responses) = mpsc::channel(1);
        let prefix = prefix(&request.into_inner().name);
        let mut resident = Resident::new(&call::client()?.account);
        resident.try_resize(2 * prefix.len())?;
        tokio::spawn(observe(self.clone(), caller, prefix, sender, guard, resident));
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn resign(&self, request: Request<ResignRequest>) -> Result<Response<ResignResponse>, Status> {
        let caller = self.caller(&request)?;
        let leader = request.into_inner().leader.ok_or_else(no_leader_given)?;
        let header = self.leave(&caller, &leader.key, leader.rev).await?;
        Ok(Response::new(ResignResponse { header: Some(header) }))
    }
}

impl Shared {
    /// Puts a leader's value, if he still is who he was.
    async fn proclaim_as(&self, caller: &Caller, leader: &LeaderKey, value: Bytes) -> Result<ResponseHeader, Status> {
        let put = PutRequest { key: leader.key.clone(), value, lease: leader.lease, ..PutRequest::default() };
        let request = TxnRequest {
            compare: vec![created_at(leader.key.clone(), leader.rev)],
            success: vec![operation(Operation::RequestPut(put))],
            failure: Vec::new(),
        };
        let response = self.submit(caller, &request).await.map_err(undecorated)?.into_inner();
        if response.succeeded { Ok(response.header.unwrap_or_default()) } else { Err(not_leader()) }
    }

    /// A `former` leader whose key is still there spares the look at all candidates: later ones are younger.
    fn leader_in(&self, view: &View, prefix: &[u8], former: Option<&(Bytes, i64)>) -> Option<LeaderResponse> {
        let still_leading = former.and_then(|(key, created)| {
            let row = view.get(KEYS, key).filter(|row| signed(row.created()) == *created)?;
            Some((key.clone(), row.clone()))
        });
        let (key, row) = still_leading.or_else(|| oldest(view, prefix))?;
        let header = self.header_at(signed(view.revision()), view.term);
        Some(LeaderResponse { header: Some(header), kv: Some(key_value(key, &row)) })
    }
}

/// Whether the caller may see who stands in a queue.
fn queue_readable(view: &View, caller: &Caller, prefix: &Bytes) -> Result<(), Refusal> {
    let end = after_prefix(prefix).unwrap_or_else(|| Bytes::from_static(b"\0"));
    permit::keys(view, caller, prefix, &end, Access::Read)
}

fn not_leader() -> Status {
    Status::unknown("election: not leader")
}

fn no_leader_given() -> Status {
    Status::unknown("\"leader\" field must be provided")
}

fn oldest(view: &View, prefix: &[u8]) -> Option<(Bytes, Row)> {
    let mut rows = view.prefix(KEYS, prefix);
    let mut oldest: Option<(Bytes, Row)> = None;
    while let Some((key, row)) = rows.next() {
        if oldest.as_ref().is_none_or(|(_, other)| row.created() < other.created()) {
            oldest = Some((Bytes::copy_from_slice(key), row.clone()));
        }
    }
    oldest
}

/// Tells who leads and what he proclaims, now and whenever that changes. Like the real server it may skip what was
/// true for a moment only.
async fn observe(
    shared: Shared,
    caller: Caller,
    prefix: Bytes,
    responses: mpsc::Sender<Result<LeaderResponse, Status>>,
    mut guard: StreamGuard,
    mut resident: Resident,
) {
    let mailbox = shared.handle.mailbox();
    let mut shown = None;
    let mut token = 0;
    // The key of the leader, and its creation revision.
    let mut leading: Option<(Bytes, i64)> = None;
    loop {
        // Announced before each look, so that no change falls between looking and waiting.
        token += 1;
        // New candidates are younger than the leader, so only a change of its own key matters.
        let interest = match &leading {
            Some((key, _)) => Interest::Exact(key.clone()),
            None => Interest::Prefix(prefix.clone()),
        };
        mailbox.watch(KEYS, interest, token);
        mailbox.unwatch(token - 1);
        while mailbox.try_recv().is_some() {}

        // A client that does not read must keep no old state in memory.
        let view = shared.handle.view();
        let read = queue_readable(&view, &caller, &prefix).map(|()| shared.leader_in(&view, &prefix, leading.as_ref()));
        drop(view);
        let leader = match read {
            Ok(leader) => leader,
            Err(refusal) => {
                let _ = responses.send(Err(undecorated(refusal.into()))).await;
                return;
            }
        };

        let seen = leader.as_ref().and_then(|leader| leader.kv.as_ref()).map(|kv| (kv.key.clone(), kv.mod_revision));
        let now_leading =
            leader.as_ref().and_then(|leader| leader.kv.as_ref()).map(|kv| (kv.key.clone(), kv.create_revision));
        let is_watched = now_leading == leading;
        leading = now_leading;

        if let Some(leader) = leader
            && seen != shown
        {
            shown = seen;
            // The buffer for the largest response stays until the stream ends.
            if let Err(status) = resident.try_grow(2 * prefix.len() + prost::Message::encoded_len(&leader)) {
                let _ = responses.send(Err(status)).await;
                return;
            }
            if responses.send(Ok(leader)).await.is_err() {
                return;
            }
        }
        if !is_watched {
            continue;
        }

        tokio::select! {
            _ = mailbox.recv() => {}
            () = responses.closed() => return,
            refusal = guard.refusal() => {
                let _ = responses.send(Err(refusal.into())).await;
                return;
            }
        }
    }
}
