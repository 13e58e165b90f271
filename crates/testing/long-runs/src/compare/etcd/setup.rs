//! The state of a cluster before its first load: it serves, and has its users and keys.

use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::etcd::wire::{authpb, etcdserverpb as pb};
use conclave_e2e::fill::key;
use test_kit::Random;

use super::client::{Client, RANGE, put};
use super::endpoint::Endpoint;
use crate::compare::lines::KEYS;

/// The prefixes of all keys that the loads of a secure cluster touch.
const USED_PREFIXES: [&str; 2] = ["/registry/", "bench/"];

/// Waits until this member answers.
pub(crate) async fn until_serving(member: &Endpoint) -> anyhow::Result<()> {
    let request = pb::RangeRequest { key: "ready".into(), ..Default::default() };
    let ask = async || Client::connect(member).await?.call(RANGE, &request).await;
    let answered = async {
        // A member says nothing when it is ready.
        while ask().await.is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let timeout = tokio::time::timeout(conclave_e2e::WAIT_TIMEOUT, answered);
    timeout.await.with_context(|| format!("{} does not serve", member.address))
}

/// Turns authentication on. The user `app` gets [`USED_PREFIXES`], and further ones up to this number of permissions.
pub(crate) async fn enable_users(member: &Endpoint, permissions: usize) -> anyhow::Result<()> {
    let mut root = Client::connect(&member.for_root()).await?;
    for name in ["root", "app"].map(str::to_owned) {
        let options = Some(authpb::UserAddOptions { no_password: true });
        let user = pb::AuthUserAddRequest { name: name.clone(), options, ..Default::default() };
        root.call("/etcdserverpb.Auth/UserAdd", &user).await?;
        root.call("/etcdserverpb.Auth/RoleAdd", &pb::AuthRoleAddRequest { name: name.clone() }).await?;
        let grant = pb::AuthUserGrantRoleRequest { user: name.clone(), role: name };
        root.call("/etcdserverpb.Auth/UserGrantRole", &grant).await?;
    }

    let further = (USED_PREFIXES.len()..permissions).map(|number| format!("/apps/service-{number:04}/"));
    for prefix in USED_PREFIXES.map(str::to_owned).into_iter().chain(further) {
        let range_end = format!("{}0", prefix.trim_end_matches('/')).into();
        let perm_type = authpb::permission::Type::Readwrite.into();
        let perm = Some(authpb::Permission { perm_type, key: prefix.into(), range_end });
        let grant = pb::AuthRoleGrantPermissionRequest { name: "app".to_owned(), perm };
        root.call("/etcdserverpb.Auth/RoleGrantPermission", &grant).await?;
    }
    root.call("/etcdserverpb.Auth/AuthEnable", &pb::AuthEnableRequest {}).await.map(drop)
}

/// Writes the [`KEYS`] keys from which requests choose.
pub(crate) async fn fill(member: &Endpoint, value_bytes: usize) -> anyhow::Result<()> {
    let mut client = Client::connect(member).await?;
    let put_of = |number: usize| put(key(number).as_bytes(), &Random::new(number as u64).bytes(value_bytes));
    for numbers in Vec::from_iter(0..KEYS).chunks(100) {
        client.write_all(numbers.iter().copied().map(put_of).collect()).await?;
    }
    Ok(())
}
