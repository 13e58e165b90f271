//! A client of etcd on tonic's transport. The crate `etcd-client` is slow to build, so only `conclave-e2e` uses that one.

use etcd::wire::etcdserverpb::cluster_client::ClusterClient;
use etcd::wire::etcdserverpb::kv_client::KvClient;
use etcd::wire::etcdserverpb::watch_client::WatchClient;
use etcd::wire::etcdserverpb::watch_request::RequestUnion;
use etcd::wire::etcdserverpb::{
    MemberAddRequest, MemberListRequest, PutRequest, RangeRequest, RangeResponse, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use tokio_stream::StreamExt as _;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

/// Clones share their connections.
#[derive(Clone)]
pub(crate) struct Client(Channel);

impl Client {
    /// A client that spreads its calls over these addresses. It connects at its first call, and needs a runtime.
    pub(crate) fn new(addresses: &[impl AsRef<str>]) -> Client {
        let endpoint = |address: &str| Endpoint::from_shared(format!("http://{address}")).expect("it is an address");
        Client(Channel::balance_list(addresses.iter().map(|address| endpoint(address.as_ref()))))
    }

    pub(crate) async fn put(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Result<(), Status> {
        let request = PutRequest { key: key.into().into(), value: value.into().into(), ..PutRequest::default() };
        KvClient::new(self.0.clone()).put(request).await.map(drop)
    }

    /// The value of a key, as text.
    pub(crate) async fn get(&self, key: &'static str) -> Result<Option<String>, Status> {
        let response = self.range(RangeRequest { key: key.into(), ..RangeRequest::default() }).await?;
        Ok(response.kvs.first().map(|pair| String::from_utf8_lossy(&pair.value).into_owned()))
    }

    pub(crate) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Status> {
        Ok(KvClient::new(self.0.clone()).range(request).await?.into_inner())
    }

    /// Returns once the member has created the watch.
    pub(crate) async fn watch(&self, key: &'static str) -> Result<Streaming<WatchResponse>, Status> {
        let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(request).chain(tokio_stream::pending());
        let mut responses = WatchClient::new(self.0.clone()).watch(requests).await?.into_inner();
        assert!(responses.message().await?.is_some_and(|response| response.created));
        Ok(responses)
    }

    pub(crate) async fn add_member(&self, peer_url: &str) -> Result<(), Status> {
        let request = MemberAddRequest { peer_ur_ls: vec![peer_url.to_owned()], ..MemberAddRequest::default() };
        ClusterClient::new(self.0.clone()).member_add(request).await.map(drop)
    }

    /// The peer URLs of all members.
    pub(crate) async fn peer_urls(&self) -> Result<Vec<String>, Status> {
        let listed = ClusterClient::new(self.0.clone()).member_list(MemberListRequest::default()).await?;
        Ok(listed.into_inner().members.into_iter().flat_map(|member| member.peer_ur_ls).collect())
    }
}
