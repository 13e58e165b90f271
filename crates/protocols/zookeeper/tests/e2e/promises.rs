//! ZooKeeper's guarantees on three members, while the leader hands over or one member is behind.

use conclave_zookeeper::ZooKeeperOptions;
use test_kit::{Lag, PATIENT_TIMEOUT, eventually};

use crate::client::{
    CREATE, Client, EXISTS, GET_CHILDREN, GET_DATA, Member, PERSISTENT, Received, SET_DATA, SYNC, buffer, cluster,
    connect_request, create, patient_options, set_data, with_watch,
};

const DELETE: i32 = 2;
const SET_WATCHES: i32 = 101;
const EVENT: i32 = -1;
const NO_NODE: i32 = -101;

const CREATED: i32 = 1;
const DELETED: i32 = 2;
const DATA_CHANGED: i32 = 3;
const CHILDREN_CHANGED: i32 = 4;

/// No stall of the machine closes a connection with this session timeout.
const SESSION_MILLISECONDS: i32 = 600_000;

/// The first one leads, and the last one can fall behind.
async fn three() -> ([Member; 3], Lag) {
    let options = || ZooKeeperOptions {
        leaderless_timeout: PATIENT_TIMEOUT,
        session_timeout_max: Some(PATIENT_TIMEOUT),
        ..patient_options()
    };
    let ([first, second, third], lag) = cluster(3).start_with_lag().await;
    let serve = |running| Member::serve(running, options());
    ([serve(first).await, serve(second).await, serve(third).await], lag)
}

async fn connect(member: &Member) -> Client {
    member.client_for(SESSION_MILLISECONDS).await
}

/// Moves a session, whose client has seen `zxid`. A member that misses its leader refuses, so the client tries again.
async fn reconnect(member: &Member, client: &Client, zxid: i64) -> Client {
    let request = connect_request(zxid, SESSION_MILLISECONDS, client.session, client.password);
    let raw = eventually("the session", async || {
        let mut raw = member.raw().await;
        raw.send_frame(&request).await;
        let is_answered = raw.socket.peek(&mut [0]).await.is_ok_and(|bytes| bytes > 0);
        is_answered.then_some(raw)
    });
    let moved = Client::established(raw.await).await;
    assert_eq!(moved.session, client.session);
    moved
}

/// Returns the write's zxid.
async fn write(client: &mut Client, opcode: i32, body: &[u8]) -> i64 {
    let reply = client.call(opcode, body).await;
    assert_eq!(reply.code, 0);
    reply.zxid
}

fn delete(path: &str) -> Vec<u8> {
    [buffer(path.as_bytes()), (-1_i32).to_be_bytes().to_vec()].concat()
}

/// Sends a request. Returns the kind and path of each event before its reply, and that reply.
async fn events_before(client: &mut Client, opcode: i32, body: &[u8]) -> (Vec<(i32, String)>, Received) {
    client.ask(opcode, body).await;
    let mut events = Vec::new();
    loop {
        let received = client.next().await.expect("the connection stays open");
        if received.xid != EVENT {
            return (events, received);
        }
        let kind = i32::from_be_bytes(received.body[..4].try_into().unwrap());
        events.push((kind, String::from_utf8(received.body[12..].to_vec()).unwrap()));
    }
}

/// Expects exactly these events of all acknowledged writes.
async fn expect_events(client: &mut Client, expected: &[(i32, &str)]) {
    let (events, _) = events_before(client, SYNC, &buffer(b"/")).await;
    let events: Vec<_> = events.iter().map(|(kind, path)| (*kind, path.as_str())).collect();
    assert_eq!(events, expected);
}

#[tokio::test]
async fn pipelined_writes_keep_their_order_and_none_fails_or_repeats_in_a_hand_over() {
    const WRITES_PER_LEADER: u32 = 200;
    let (members, _lag) = three().await;
    let mut client = connect(&members[1]).await;
    write(&mut client, CREATE, &create("/n", PERSISTENT)).await;

    // Each write demands the version that the write before it leaves.
    let mut version = 0_u32;
    for successor in members.iter().cycle().skip(1).take(6) {
        let writes = async {
            let mut xids = Vec::new();
            for _ in 0..WRITES_PER_LEADER {
                let body = [buffer(b"/n"), buffer(b"data"), version.to_be_bytes().to_vec()].concat();
                xids.push(client.ask(SET_DATA, &body).await);
                version += 1;
                tokio::task::yield_now().await;
            }
            xids
        };
        let (xids, ()) = tokio::join!(writes, successor.running.take_over());
        for xid in xids {
            let reply = client.next().await.expect("the connection stays open");
            assert_eq!((reply.xid, reply.code), (xid, 0));
        }
    }
}

#[tokio::test]
async fn a_read_on_a_member_that_is_behind_is_old_unless_sync_comes_first() {
    let ([leader, _other, follower], lag) = three().await;
    let mut writer = connect(&leader).await;
    let mut reader = connect(&follower).await;

    lag.hold();
    write(&mut writer, CREATE, &create("/n", PERSISTENT)).await;
    assert_eq!(reader.call(EXISTS, &with_watch("/n", false)).await.code, NO_NODE);

    let read = async {
        reader.ask(SYNC, &buffer(b"/n")).await;
        reader.ask(EXISTS, &with_watch("/n", false)).await;
        [reader.next().await.unwrap().code, reader.next().await.unwrap().code]
    };
    assert_eq!(lag.release_during(read).await, [0, 0]);
}

#[tokio::test]
async fn a_client_that_moves_to_a_member_that_is_behind_sees_no_older_state() {
    let ([leader, _other, follower], lag) = three().await;
    let mut client = connect(&leader).await;
    follower.running.until_ready().await;

    lag.hold();
    let zxid = write(&mut client, CREATE, &create("/n", PERSISTENT)).await;
    let read = async { reconnect(&follower, &client, zxid).await.call(EXISTS, &with_watch("/n", false)).await };
    let reply = lag.release_during(read).await;
    assert!(reply.code == 0 && reply.zxid >= zxid, "{reply:?} is older than {zxid}");
}

#[tokio::test]
async fn watches_fire_once_and_in_the_order_of_the_changes_on_a_member_that_catches_up() {
    let ([leader, _other, follower], lag) = three().await;
    let mut writer = connect(&leader).await;
    let mut watcher = connect(&follower).await;
    for path in ["/a", "/b", "/c"] {
        write(&mut watcher, CREATE, &create(path, PERSISTENT)).await;
        watcher.call(GET_DATA, &with_watch(path, true)).await;
    }
    watcher.call(GET_CHILDREN, &with_watch("/a", true)).await;

    // The follower gets all these changes at once.
    lag.hold();
    for path in ["/c", "/a", "/c"] {
        write(&mut writer, SET_DATA, &set_data(path, b"new")).await;
    }
    write(&mut writer, DELETE, &delete("/b")).await;
    for path in ["/a/1", "/a/2", "/b"] {
        write(&mut writer, CREATE, &create(path, PERSISTENT)).await;
    }
    lag.release();

    let expected = [(DATA_CHANGED, "/c"), (DATA_CHANGED, "/a"), (DELETED, "/b"), (CHILDREN_CHANGED, "/a")];
    expect_events(&mut watcher, &expected).await;
}

#[tokio::test]
async fn an_event_comes_before_the_data_that_it_announces_on_another_member() {
    let ([leader, _other, follower], lag) = three().await;
    let mut writer = connect(&leader).await;
    let mut watcher = connect(&follower).await;
    write(&mut watcher, CREATE, &create("/n", PERSISTENT)).await;
    watcher.call(GET_DATA, &with_watch("/n", true)).await;

    // The write and the leader's answer to `sync` arrive together, so the event and the read are due at once.
    lag.hold();
    write(&mut writer, SET_DATA, &set_data("/n", b"new")).await;
    let read = async {
        let sync = watcher.ask(SYNC, &buffer(b"/n")).await;
        let get = watcher.ask(GET_DATA, &with_watch("/n", false)).await;
        assert_eq!(watcher.next().await.unwrap().xid, EVENT);
        assert_eq!(watcher.next().await.unwrap().xid, sync);
        let reply = watcher.next().await.unwrap();
        assert!(reply.xid == get && reply.body.starts_with(&buffer(b"new")), "{reply:?}");
    };
    lag.release_during(read).await;
}

#[tokio::test]
async fn watches_that_move_to_another_member_fire_for_missed_changes_and_wait_for_later_ones() {
    let ([leader, other, follower], _lag) = three().await;
    let mut writer = connect(&leader).await;
    let mut client = connect(&other).await;
    let mut seen = 0;
    for path in ["/changed", "/deleted", "/parent", "/same"] {
        seen = write(&mut client, CREATE, &create(path, PERSISTENT)).await;
    }

    write(&mut writer, SET_DATA, &set_data("/changed", b"new")).await;
    write(&mut writer, DELETE, &delete("/deleted")).await;
    write(&mut writer, CREATE, &create("/created", PERSISTENT)).await;
    write(&mut writer, CREATE, &create("/parent/child", PERSISTENT)).await;

    // The watches on data, on missing nodes, and on children.
    let lists = [&["/changed", "/deleted", "/same"][..], &["/created", "/later"], &["/parent", "/same"]];
    let mut request = seen.to_be_bytes().to_vec();
    for paths in lists {
        request.extend(u32::try_from(paths.len()).unwrap().to_be_bytes());
        request.extend(paths.iter().flat_map(|path| buffer(path.as_bytes())));
    }
    let mut moved = reconnect(&follower, &client, seen).await;
    let (missed, _) = events_before(&mut moved, SET_WATCHES, &request).await;
    let expected =
        [(DATA_CHANGED, "/changed"), (DELETED, "/deleted"), (CREATED, "/created"), (CHILDREN_CHANGED, "/parent")];
    assert_eq!(missed, expected.map(|(kind, path)| (kind, path.to_owned())));

    for path in ["/changed", "/same"] {
        write(&mut writer, SET_DATA, &set_data(path, b"newer")).await;
    }
    for path in ["/later", "/same/child", "/parent/second"] {
        write(&mut writer, CREATE, &create(path, PERSISTENT)).await;
    }
    expect_events(&mut moved, &[(DATA_CHANGED, "/same"), (CREATED, "/later"), (CHILDREN_CHANGED, "/same")]).await;
}
