//! An exhausted quota: growth is refused, and deletions succeed.

use node::Limits;
use test_kit::patient_limits;

use crate::client::{CREATE, GET_DATA, Member, PERSISTENT, SET_DATA, create, patient_options, set_data, with_watch};

const OK: i32 = 0;
/// The server cannot do it. Every client knows this one: the code of quotas is younger than many of them.
const SYSTEM_ERROR: i32 = -1;

#[tokio::test]
async fn growth_is_refused_and_the_connection_goes_on() {
    let limits = Limits { quota_soft_bytes: 4_000, quota_hard_bytes: 8_000, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut client = member.client().await;
    assert_eq!(client.call(CREATE, &create("/n", PERSISTENT)).await.code, OK);
    assert_eq!(client.call(CREATE, &create("/m", PERSISTENT)).await.code, OK);
    assert_eq!(client.call(SET_DATA, &set_data("/n", &[7; 7_000])).await.code, OK);
    assert_eq!(client.call(SET_DATA, &set_data("/m", &[7; 3_000])).await.code, SYSTEM_ERROR);
    assert_eq!(client.call(GET_DATA, &with_watch("/m", false)).await.code, OK, "the connection goes on");

    // Somebody new makes room, and the refused write goes through.
    let mut other = member.client().await;
    assert_eq!(other.call(SET_DATA, &set_data("/n", b"small")).await.code, OK);
    assert_eq!(client.call(SET_DATA, &set_data("/m", &[7; 3_000])).await.code, OK);
}
