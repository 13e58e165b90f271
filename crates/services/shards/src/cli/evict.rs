//! Eviction of a worker that keeps its lease and does not work.
//!
//! A plain revocation would delete the worker's key while its process may be serving. So the key outlives the lease:
//!
//! 1. The key loses its lease, and `evicted/W` is created. The worker is now ignored, and asked to release its shards.
//! 2. The lease is revoked. From now on no keep-alive is answered, so the worker stops within the TTL.
//! 3. Both keys get a new lease of that TTL, which nobody renews.
//!
//! A worker may write its key with the old lease between 1 and 2, so that 2 deletes it. `evicted/W` then stands for
//! the key. If the command ends early, no key has a lease and nothing fails over. Another run goes on from `evicted/W`.

use anyhow::{Context as _, anyhow, bail, ensure};
use etcd::wire::etcdserverpb::lease_client::LeaseClient;
use etcd::wire::etcdserverpb::request_op::Request;
use etcd::wire::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, RequestOp};
use serde::{Deserialize, Serialize};

use super::remote::{NEWEST, Remote};
use crate::group::{Compare, Transaction};
use crate::keys::Key;
use crate::{store, values};

/// The value of `evicted/W`.
#[derive(Serialize, Deserialize)]
struct Eviction {
    /// Of the worker's key.
    create_revision: u64,
    lease: i64,
    ttl_seconds: i64,
}

/// Returns the seconds after which the worker's key ends.
pub(super) async fn evict(remote: &mut Remote<'_>, group: &str, worker: &str) -> anyhow::Result<i64> {
    let stored = remote.get(group, Key::Evicted(worker), NEWEST).await?.0;
    let eviction =
        match stored.as_ref().and_then(|stored| Some((values::decode::<Eviction>(&stored.value)?, stored.lease))) {
            Some((eviction, 0)) => {
                // The worker may have given its key the old lease again.
                let key = Key::Worker(worker).path(group);
                let revision = eviction.create_revision;
                let compares = vec![Compare::CreateRevision { key: key.clone(), revision }];
                let mut transaction = store::request(Transaction { compares, ..Transaction::default() });
                transaction.success.push(attach(key, 0));
                remote.member.write(transaction).await?;
                eviction
            }
            Some(_) => bail!("an eviction of {worker} is under way: wait for the end of its TTL. Nothing was written"),
            None => begin(remote, group, worker).await?,
        };
    let again = || format!("the eviction of {worker} is not complete: run the command again");
    finish(remote, group, worker, &eviction).await.with_context(again)?;
    Ok(eviction.ttl_seconds)
}

/// Changes the lease of a key, and keeps its value.
fn attach(key: String, lease: i64) -> RequestOp {
    let put = PutRequest { key: key.into(), lease, ignore_value: true, ..PutRequest::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

async fn begin(remote: &mut Remote<'_>, group: &str, worker: &str) -> anyhow::Result<Eviction> {
    let stored = remote.get(group, Key::Worker(worker), NEWEST).await?.0;
    let key = Key::Worker(worker).path(group);
    let stored =
        stored.with_context(|| format!("{worker} has no key in {group}: see `conclave placement status {group}`"))?;
    ensure!(stored.lease != 0, "{worker} has no lease: stop its process, and delete {key}. Nothing was written");

    let request = remote.member.request(LeaseTimeToLiveRequest { id: stored.lease, keys: true });
    let lease = LeaseClient::new(remote.member.channel()).lease_time_to_live(request).await;
    let lease =
        lease.map_err(|status| anyhow!("cannot read the lease of {worker}: {}", status.message()))?.into_inner();
    // The revocation would end these keys at once, and they may be locks or workers of other groups.
    if let Some(other) = lease.keys.iter().find(|other| other[..] != *key.as_bytes()) {
        let other = String::from_utf8_lossy(other);
        bail!("the lease of {worker} also holds {other}: stop the worker's process instead. Nothing was written");
    }

    let create_revision = stored.create_revision.try_into()?;
    let eviction = Eviction { create_revision, lease: stored.lease, ttl_seconds: lease.granted_ttl };
    let compares = vec![Compare::ModRevision { key: key.clone(), revision: stored.mod_revision.try_into()? }];
    let puts = vec![(Key::Evicted(worker).path(group), values::encode(&eviction))];
    let mut transaction = store::request(Transaction { compares, puts, deletes: Vec::new() });
    transaction.success.push(attach(key, 0));

    let is_written = eviction.ttl_seconds > 0 && remote.member.write(transaction).await?.succeeded;
    ensure!(is_written, "the key of {worker} has just changed. Nothing was written: run the command again");
    Ok(eviction)
}

async fn finish(remote: &mut Remote<'_>, group: &str, worker: &str, eviction: &Eviction) -> anyhow::Result<()> {
    let mut leases = LeaseClient::new(remote.member.channel());
    let id = eviction.lease;
    match leases.lease_revoke(remote.member.request(LeaseRevokeRequest { id })).await {
        Err(status) if !status.message().ends_with("lease not found") => bail!("{}", status.message()),
        _ => {}
    }
    let granted =
        leases.lease_grant(remote.member.request(LeaseGrantRequest { ttl: eviction.ttl_seconds, id: 0 })).await;
    let lease = granted.map_err(|status| anyhow!("{}", status.message()))?.into_inner().id;
    let key = Key::Worker(worker).path(group);
    let evicted = Key::Evicted(worker).path(group);
    let compares = vec![Compare::CreateRevision { key: key.clone(), revision: eviction.create_revision }];
    let mut transaction = store::request(Transaction { compares, ..Transaction::default() });
    transaction.success = vec![attach(key, lease), attach(evicted.clone(), lease)];
    transaction.failure = vec![attach(evicted, lease)];
    remote.member.write(transaction).await.map(drop)
}

#[cfg(test)]
mod tests {
    use etcd::wire::etcdserverpb::kv_client::KvClient;
    use test_kit::Cluster;

    use super::*;

    #[tokio::test]
    async fn an_evicted_key_outlives_its_lease_by_the_ttl_also_after_an_interruption() {
        let node = Cluster::of(1).serving(&etcd::FRONT_END, &[]).start_one().await;
        let access = etcd::Access::to(&node.address(0));
        let mut remote = Remote::reach(&access).await.unwrap();
        let channel = remote.member.channel();
        let leases = || LeaseClient::new(channel.clone());
        let put = async |group: &str, worker: &str, lease| {
            let key = Key::Worker(worker).path(group).into();
            KvClient::new(channel.clone())
                .put(PutRequest { key, value: "{}".into(), lease, ..Default::default() })
                .await
                .unwrap();
        };
        let ttl = async |id| {
            leases().lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await.unwrap().into_inner()
        };
        for (id, worker) in [(1, "plain"), (2, "interrupted"), (3, "racing"), (4, "shared")] {
            leases().lease_grant(LeaseGrantRequest { ttl: 3600, id }).await.unwrap();
            put("g", worker, id).await;
        }
        begin(&mut remote, "g", "interrupted").await.unwrap();
        put("g", "interrupted", 2).await;
        let racing = begin(&mut remote, "g", "racing").await.unwrap();
        put("g", "racing", 3).await;
        leases().lease_revoke(LeaseRevokeRequest { id: racing.lease }).await.unwrap();
        for (id, worker) in [(1, "plain"), (2, "interrupted"), (3, "racing")] {
            assert_eq!(evict(&mut remote, "g", worker).await.unwrap(), 3600);
            let lease = remote.get("g", Key::Evicted(worker), NEWEST).await.unwrap().0.unwrap().lease;
            let key = remote.get("g", Key::Worker(worker), NEWEST).await.unwrap().0;
            assert_eq!(key.map(|key| (key.lease, key.value.to_vec())), (id != 3).then(|| (lease, b"{}".to_vec())));
            assert_eq!((ttl(id).await.ttl, ttl(lease).await.granted_ttl), (-1, 3600));
        }
        finish(&mut remote, "g", "racing", &Eviction { create_revision: 1, lease: 3, ttl_seconds: 3600 })
            .await
            .unwrap();
        put("other", "shared", 4).await;
        put("g", "leaseless", 0).await;
        for (worker, reason) in
            [("shared", "also holds"), ("leaseless", "has no lease"), ("x", "has no key"), ("plain", "under way")]
        {
            assert!(evict(&mut remote, "g", worker).await.unwrap_err().to_string().contains(reason), "{worker}");
        }
    }
}
