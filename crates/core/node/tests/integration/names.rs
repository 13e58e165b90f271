//! Members whose host names do not resolve.

use conclave_node::{Options, start};
use test_kit::notes::protocols;
use test_kit::{free_address, member_address, member_options, wait_for_status};

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_cannot_resolve_a_peer_dials_the_address_from_which_that_peer_connects() {
    let folder = tempfile::tempdir().unwrap();
    let listened = free_address();
    // The name is too long for a query, so its look-up fails without a name server.
    let unresolved = listened.replace("127.0.0.1", &"m".repeat(64));
    assert_ne!(unresolved, listened);
    let members = [member_address(1, &unresolved), member_address(2, &free_address())];

    let first = Options { listen_peer: Some(listened), ..member_options(1, &folder.path().join("m1"), &members) };
    let first = start(first, protocols()).await.unwrap();
    let second = start(member_options(2, &folder.path().join("m2"), &members), protocols()).await.unwrap();
    wait_for_status(&second.handle(), "a leader", |status| status.leader.is_some()).await;

    first.stop().await;
    second.stop().await;
}
