//! Loads by etcd's protocol, and the real etcd.

mod client;
pub(crate) mod load;
pub(crate) mod peers;
mod pipeline;
pub(crate) mod updates;
pub(crate) mod watchers;

/// Whether the member at this address is the leader.
pub(crate) async fn leads(address: &str) -> anyhow::Result<bool> {
    let status = etcd_client::Client::connect([address], None).await?.status().await?;
    Ok(status.header().is_some_and(|header| header.member_id() == status.leader()))
}

/// The term of the member at this address.
pub(crate) async fn term(address: &str) -> anyhow::Result<u64> {
    Ok(etcd_client::Client::connect([address], None).await?.status().await?.raft_term())
}
