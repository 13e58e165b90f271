//! The Watch service: opens a stream and leaves it to its task.

use std::sync::Arc;

use axum::body::Body;
use tokio_stream::Empty;
use tonic::{Request, Response, Status, Streaming};

use super::{Credentials, Shared, large};
use crate::serve::call;
use crate::watch::{Events, StreamClient, serve_stream};
use crate::wire::etcdserverpb::watch_server::Watch;
use crate::wire::etcdserverpb::{WatchRequest, WatchResponse};

/// All streams read the same [`Shared`]. With thousands of streams, a copy for each would miss the cache at each event.
#[tonic::async_trait]
impl Watch for Arc<Shared> {
    /// Its responses come as the body of the answer, see [`Events`].
    type WatchStream = Empty<Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Result<Response<Self::WatchStream>, Status> {
        // A token that is not valid refuses each watch, not the stream: it may become valid, as far as we know.
        let credentials = Credentials::of(&request);
        let guard = self.guard(request.metadata());
        let shared = Arc::clone(self);
        let requests = request.into_inner();
        let client = call::client()?;
        let is_json = call::is_json();
        let account = Arc::clone(&client.account);
        let asker = StreamClient { credentials, client, is_json };
        let events = Events::new(account, |responses| serve_stream(shared, asker, requests, responses, guard));
        let mut response = Response::new(tokio_stream::empty());
        large::hold(response.extensions_mut(), Body::new(events));
        Ok(response)
    }
}
