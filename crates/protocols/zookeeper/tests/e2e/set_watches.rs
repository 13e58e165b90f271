//! Watches that a client takes along to its next connection.

use crate::client::{AUTH, CREATE, Member, buffer, create, create_closed, patient_options};

const SET_WATCHES: i32 = 101;

/// A record that asks for one watch which waits for a node to be created, and was not told of anything yet.
fn waiting_for(path: &str) -> Vec<u8> {
    let none = 0_i32.to_be_bytes();
    let one = 1_i32.to_be_bytes();
    [&0_i64.to_be_bytes()[..], &none, &one, &buffer(path.as_bytes()), &none].concat()
}

#[tokio::test]
async fn what_was_missed_is_told_only_to_clients_that_may_read_it() {
    let member = Member::start(patient_options()).await;
    let mut owner = member.client().await;
    let credentials = [&0_i32.to_be_bytes()[..], &buffer(b"digest"), &buffer(b"bob:secret")].concat();
    assert_eq!(owner.call(AUTH, &credentials).await.code, 0);
    assert_eq!(owner.call(CREATE, &create_closed("/closed")).await.code, 0);
    assert_eq!(owner.call(CREATE, &create("/open", 0)).await.code, 0);
    let mut other = member.client().await;
    assert_eq!(other.call(SET_WATCHES, &waiting_for("/closed")).await.code, 0, "the answer comes without an event");
    for (client, path) in [(&mut other, "/open"), (&mut owner, "/closed")] {
        let asked = client.ask(SET_WATCHES, &waiting_for(path)).await;
        assert_eq!(client.next().await.map(|event| event.xid), Some(-1), "the event of {path}");
        assert_eq!(client.next().await.map(|answer| answer.xid), Some(asked));
    }
}
