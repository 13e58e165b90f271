//! The Lease service. The leader keeps the deadlines.

use grpc::budget::Resident;
use node::{Failure, Pending, Renewed, View};
use state::LeaseId;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use super::{Credentials, Shared, StreamGuard};
use crate::auth::permit::{self, Access};
use crate::error::{Refusal, status_of_read_failure};
use crate::metrics::Metrics;
use crate::serve::call;
use crate::tables::{KEYS, PROTOCOL, is_visible, lease, signed};
use crate::wire::etcdserverpb::lease_server::Lease;
use crate::wire::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, ResponseHeader,
};

/// Renewals of one stream that may be on their way to the leader at a time. More wait in the connection.
const RENEWALS_AHEAD: usize = 256;

/// The memory of the stream covers so many of them. The others take these bytes, or wait.
const RENEWALS_COVERED: usize = 32;
const RENEWALS_BYTES: usize = 48 * 1024;

#[tonic::async_trait]
impl Lease for Shared {
    type LeaseKeepAliveStream = ReceiverStream<Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> Result<Response<LeaseGrantResponse>, Status> {
        Metrics::add(&self.metrics.leases_granted);
        self.metrics.lease_ttls.note(request.get_ref().ttl);
        self.submit(&self.caller(&request)?, request.get_ref()).await
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        Metrics::add(&self.metrics.leases_revoked);
        self.submit_recorded(&self.caller(&request)?, request.get_ref()).await
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let credentials = Credentials::of(&request);
        let guard = self.guard(request.metadata());
        let (renewals, answers) = mpsc::channel(RENEWALS_AHEAD);
        let (sender, responses) = mpsc::channel(1);
        let client = call::client()?;
        let mut shared = self.clone();
        shared.handle = client.handle.clone();
        tokio::spawn(answer_renewals(shared.handle.clone(), answers, sender, guard));
        tokio::spawn(read_renewals(
            shared,
            credentials,
            request.into_inner(),
            renewals,
            Resident::new(&client.account),
        ));
        Ok(Response::new(ReceiverStream::new(responses)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let caller = self.caller(&request)?;
        let LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let view = self.view(false).await?;
        permit::authenticated(&view, &caller)?;
        if keys {
            permit::lease_keys(&view, &caller, id, Access::Read)?;
        }

        let gone = LeaseTimeToLiveResponse { header: Some(self.header()), id, ttl: -1, ..Default::default() };
        if lease(&view, id).is_none() {
            return Ok(Response::new(gone));
        }
        let remaining = self.handle.remaining(LeaseId(id)).await.map_err(|failure| status_of_read_failure(&failure))?;
        let Some(remaining) = remaining else { return Ok(Response::new(gone)) };
        let ttl = seconds(remaining.ttl_milliseconds);
        let granted_ttl = seconds(remaining.granted_milliseconds);

        let with_keys = |view: &View| {
            let mut attached = Vec::new();
            let mut rows = view.lease_rows(LeaseId(id));
            if keys {
                permit::lease_keys(view, &caller, id, Access::Read)?;
            }
            while let Some((table, key)) = rows.next()
                && keys
            {
                if table == KEYS {
                    attached.push(bytes::Bytes::copy_from_slice(key));
                }
            }
            Ok(LeaseTimeToLiveResponse { ttl, granted_ttl, keys: attached, ..gone })
        };
        self.respond(view, with_keys).await
    }

    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        let caller = self.caller(&request)?;
        let view = self.view(false).await?;
        permit::authenticated(&view, &caller)?;
        let list = |view: &View| {
            let mut leases = Vec::new();
            for (id, _) in view.leases().filter(|(_, lease)| is_visible(lease)) {
                permit::lease_keys(view, &caller, id.0, Access::Read)?;
                leases.push(LeaseStatus { id: id.0 });
            }
            Ok(LeaseLeasesResponse { header: Some(self.header()), leases })
        };
        self.respond(view, list).await
    }
}

fn seconds(milliseconds: u64) -> i64 {
    signed(milliseconds / 1000)
}

/// A renewal under way.
struct Renewal {
    id: i64,
    header: ResponseHeader,
    /// `None`: there is no such lease of this protocol, as far as this member knows.
    pending: Option<Pending<Option<Renewed>>>,
    /// Why the caller may not keep the lease alive, if he may not.
    refusal: Option<Refusal>,
}

/// Passes renewals on as they arrive; the answers are awaited elsewhere, so a stream of many leases is not slowed
/// down to one round trip each.
async fn read_renewals(
    shared: Shared,
    credentials: Credentials,
    mut requests: Streaming<LeaseKeepAliveRequest>,
    renewals: mpsc::Sender<Renewal>,
    mut resident: Resident,
) {
    loop {
        let spare = RENEWALS_AHEAD - RENEWALS_COVERED;
        if renewals.capacity() < spare
            && resident.try_grow(RENEWALS_BYTES).is_err()
            && renewals.reserve_many(spare).await.is_err()
        {
            return;
        }

        let id = match requests.message().await {
            Ok(Some(LeaseKeepAliveRequest { id })) => id,
            Ok(None) => return,
            Err(unreadable) => {
                if unreadable.code() != Code::Cancelled {
                    Metrics::add(&shared.metrics.keep_alive_stream_failures);
                }
                return;
            }
        };
        Metrics::add(&shared.metrics.leases_renewed);
        let allowed = shared.identify(&credentials).and_then(|caller| {
            let view = shared.handle.view();
            permit::authenticated(&view, &caller)?;
            permit::lease_keys(&view, &caller, id, Access::Write)
        });

        let pending = if allowed.is_ok() { renew(&shared, id) } else { None };
        let renewal = Renewal { id, header: shared.header(), pending, refusal: allowed.err() };
        if renewals.send(renewal).await.is_err() {
            return;
        }
    }
}

/// A lease of another protocol must not be kept alive by its number. One that this member does not know yet may
/// well be known to the leader.
fn renew(shared: &Shared, id: i64) -> Option<Pending<Option<Renewed>>> {
    let view = shared.handle.view();
    let foreign = view.lease(LeaseId(id)).is_some_and(|lease| lease.owner != PROTOCOL.0);
    (!foreign).then(|| shared.handle.renew(LeaseId(id)))
}

async fn answer_renewals(
    member: node::Handle,
    mut renewals: mpsc::Receiver<Renewal>,
    responses: mpsc::Sender<Result<LeaseKeepAliveResponse, Status>>,
    mut guard: StreamGuard,
) {
    loop {
        let renewal = tokio::select! {
            renewal = renewals.recv() => renewal,
            refusal = guard.refusal() => {
                let _ = responses.send(Err(refusal.into())).await;
                return;
            }
            () = responses.closed() => return,
        };
        let Some(renewal) = renewal else { return };

        let response = match renewal.refusal {
            Some(refusal) => Err(refusal.into()),
            None => answer(renewal).await.map_err(|failure| status_of_read_failure(&failure)),
        };

        // Each answer that waits behind this one keeps the state of its moment.
        let failed = response.is_err();
        let is_sent = tokio::select! {
            biased;
            sent = responses.send(response) => sent.is_ok(),
            () = async { member.slow_reader().await } => false,
        };
        if !is_sent || failed {
            return;
        }
    }
}

/// A lease that is not there has a time to live of 0.
async fn answer(renewal: Renewal) -> Result<LeaseKeepAliveResponse, Failure> {
    let renewed = match renewal.pending {
        Some(pending) => pending.await?,
        None => None,
    };
    let ttl = renewed.map_or(0, |renewed| seconds(renewed.ttl_milliseconds));
    Ok(LeaseKeepAliveResponse { header: Some(renewal.header), id: renewal.id, ttl })
}
