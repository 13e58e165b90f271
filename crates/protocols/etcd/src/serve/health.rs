//! gRPC's own health service. As in etcd, the server is healthy while it runs: an orchestrator restarts one that is not, and
//! that brings back no quorum. `/readyz` and `/health` tell whether reads can be answered.

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::Shared;
use crate::wire::health::health_check_response::ServingStatus;
use crate::wire::health::health_server::Health;
use crate::wire::health::{HealthCheckRequest, HealthCheckResponse};

/// The server as a whole: the one name that is asked for.
const WHOLE: &str = "";

#[tonic::async_trait]
impl Health for Shared {
    type WatchStream = ReceiverStream<Result<HealthCheckResponse, Status>>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        if request.get_ref().service != WHOLE {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(response(ServingStatus::Serving)))
    }

    /// Tells at once. Nothing changes after that until the server stops, which ends the stream.
    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let is_known = request.get_ref().service == WHOLE;
        let status = if is_known { ServingStatus::Serving } else { ServingStatus::ServiceUnknown };
        let mut guard = self.guard(request.metadata());
        let (sender, responses) = mpsc::channel(1);
        tokio::spawn(async move {
            if sender.send(Ok(response(status))).await.is_ok() {
                tokio::select! {
                    () = sender.closed() => {}
                    _ = guard.refusal() => {}
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(responses)))
    }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}
