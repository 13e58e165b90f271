//! Many clients of etcd log in at once. The tests count work and hold it back, so the speed of the machine decides nothing.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::wire::etcdserverpb::AuthUserAddRequest;
use conclave_e2e::etcd::wire::etcdserverpb::auth_client::AuthClient;
use conclave_e2e::storm::etcd::logins::checked;
use etcd_client::{Client, ConnectOptions};
use test_kit::eventually;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::transport::Channel;

/// Clients that log in at once.
const LOGINS: usize = 400;

/// Users that they log in as.
const USERS: usize = 10;

/// The default of `etcd.login_threads`.
const THREADS: u64 = 2;

/// Adds root and these users, and turns authentication on.
async fn enable_authentication(address: &str, users: impl Iterator<Item = String>) {
    let mut client = Client::connect([address], None).await.unwrap();
    for name in users.chain(["root".to_owned()]) {
        client.user_add(name, "password", None).await.unwrap();
    }
    client.role_add("root").await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.auth_enable().await.unwrap();
}

async fn log_in(address: String, user: String) -> Result<Client, etcd_client::Error> {
    Client::connect([address], Some(ConnectOptions::new().with_user(user, "password"))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn many_logins_after_a_failover_cost_few_password_checks() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let others: Vec<_> = ensemble.members().iter().filter(|member| member.name != leader).cloned().collect();
    let addresses: Vec<String> = others.iter().map(|member| member.etcd.clone()).collect();
    enable_authentication(&addresses[0], (0..USERS).map(|user| format!("user{user}"))).await;
    let before = checked(&addresses).unwrap();

    ensemble.kill(&leader).unwrap();
    for member in &others {
        ensemble.leader_other_than(&member.name, &leader).unwrap();
    }
    let login = |number: usize| log_in(addresses[number % addresses.len()].clone(), format!("user{}", number % USERS));
    let mut logins: JoinSet<_> = (0..LOGINS).map(login).collect();
    while let Some(done) = timeout(WAIT_TIMEOUT, logins.join_next()).await.unwrap() {
        done.unwrap().unwrap();
    }
    // All threads of a member may check the same user at once.
    let checks = checked(&addresses).unwrap() - before;
    assert!(checks <= (USERS * addresses.len()) as u64 * THREADS, "{checks} checks for {USERS} users");
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_go_on_while_logins_wait() {
    let ensemble = Ensemble::start(1).unwrap();
    let addresses = ensemble.etcd();
    // A check of this hash has 2^31 rounds, which takes days.
    let hashed_password = STANDARD.encode(format!("$2a$31${}", ".".repeat(53)));
    let slow = AuthUserAddRequest { name: "slow".to_owned(), hashed_password, ..AuthUserAddRequest::default() };
    let channel = Channel::from_shared(format!("http://{}", addresses[0])).unwrap().connect().await.unwrap();
    AuthClient::new(channel).user_add(slow).await.unwrap();
    enable_authentication(&addresses[0], std::iter::empty()).await;
    let mut root = log_in(addresses[0].clone(), "root".to_owned()).await.unwrap();
    let before = checked(&addresses).unwrap();

    let mut logins: JoinSet<_> = (0..LOGINS).map(|_| log_in(addresses[0].clone(), "slow".to_owned())).collect();
    eventually("a check on each thread", async || checked(&addresses).unwrap() >= before + THREADS).await;
    for _ in 0..20 {
        timeout(WAIT_TIMEOUT, root.put("probe", "", None)).await.unwrap().unwrap();
    }
    assert!(logins.try_join_next().is_none(), "all logins still wait");
    assert_eq!(checked(&addresses).unwrap(), before + THREADS);
}
