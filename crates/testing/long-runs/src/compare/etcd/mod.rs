//! Loads by etcd's protocol, and the real etcd.

pub(crate) mod client;
pub(crate) mod endpoint;
pub(crate) mod load;
pub(crate) mod peers;
mod pipeline;
pub(crate) mod resumed;
pub(crate) mod setup;
pub(crate) mod updates;
pub(crate) mod watchers;

use conclave_e2e::etcd::wire::etcdserverpb as pb;
use prost::Message as _;

use self::client::Client;
use self::endpoint::Endpoint;

/// Whether this member is the leader.
pub(crate) async fn leads(member: &Endpoint) -> anyhow::Result<bool> {
    let status = status(member).await?;
    Ok(status.header.is_some_and(|header| header.member_id == status.leader))
}

pub(crate) async fn term(member: &Endpoint) -> anyhow::Result<u64> {
    Ok(status(member).await?.raft_term)
}

async fn status(member: &Endpoint) -> anyhow::Result<pb::StatusResponse> {
    let mut client = Client::connect(&member.for_root()).await?;
    Ok(pb::StatusResponse::decode(client.call("/etcdserverpb.Maintenance/Status", &pb::StatusRequest {}).await?)?)
}
