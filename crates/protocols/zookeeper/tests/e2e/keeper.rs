//! Requests that only clients of ClickHouse Keeper send.

use conclave_zookeeper::ZooKeeperOptions;

use crate::client::{
    CREATE, Client, EPHEMERAL, EXISTS, GET_CHILDREN, GET_DATA, MULTI, Member, PERSISTENT, SET_DATA, buffer, create,
    create_all, patient_options, set_data, with_watch,
};

const SET_ACCESS: i32 = 7;

const FILTERED_LIST: i32 = 500;
const CREATE_IF_NOT_EXISTS: i32 = 502;
const REMOVE_RECURSIVE: i32 = 503;
const LIST_WITH_STATS_AND_DATA: i32 = 506;
const LIST_RECURSIVE: i32 = 507;
const MULTI_READ: i32 = 22;
const CHILDREN_CHANGED: i32 = 4;
const NODE_CREATED: i32 = 1;
const STAT_BYTES: usize = 68;

fn filtered(path: &str, watch: bool, kind: u8) -> Vec<u8> {
    [with_watch(path, watch), vec![kind]].concat()
}

/// What a list of names begins with, before the numbers of the node.
fn names(names: &[&str]) -> Vec<u8> {
    let listed = names.iter().flat_map(|name| buffer(name.as_bytes()));
    u32::try_from(names.len()).unwrap().to_be_bytes().into_iter().chain(listed).collect()
}

#[tokio::test]
async fn children_are_listed_by_kind_and_watched() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    for (path, mode) in [("/l", PERSISTENT), ("/l/p", PERSISTENT), ("/l/e", EPHEMERAL)] {
        assert_eq!(client.call(CREATE, &create(path, mode)).await.code, 0);
    }
    for (kind, expected) in [(0, &["e", "p"][..]), (1, &["p"]), (2, &["e"])] {
        let listed = client.call(FILTERED_LIST, &filtered("/l", kind == 2, kind)).await;
        assert_eq!((listed.code, &listed.body[..listed.body.len() - STAT_BYTES]), (0, &names(expected)[..]), "{kind}");
    }
    assert_eq!(client.call(FILTERED_LIST, &filtered("/none", true, 0)).await.code, -101);
    assert_eq!(client.call(FILTERED_LIST, &filtered("/l", true, 3)).await.code, -5);

    // The mark that was left tells of any child, of whatever kind.
    client.ask(CREATE_IF_NOT_EXISTS, &create("/l/new", PERSISTENT)).await;
    let event = client.next().await.unwrap();
    assert_eq!((event.xid, &event.body[..4]), (-1, &CHILDREN_CHANGED.to_be_bytes()[..]));
    assert_eq!(client.next().await.unwrap().body, buffer(b"/l/new"));
    let remove = [buffer(b"/l"), 4_u32.to_be_bytes().to_vec()].concat();
    assert_eq!(client.call(REMOVE_RECURSIVE, &remove).await.code, 0);
    assert_eq!(client.call(FILTERED_LIST, &filtered("/l", false, 0)).await.code, -101);
    let flags = client.call(GET_DATA, &with_watch("/keeper/feature_flags", false)).await;
    assert_eq!((flags.code, &flags.body[..6]), (0, &buffer(&[0b1111_1110, 0b1111_0010])[..]));
}

#[tokio::test]
async fn children_are_listed_with_their_numbers_and_data() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    for (path, mode) in [("/l", PERSISTENT), ("/l/p", PERSISTENT), ("/l/e", EPHEMERAL)] {
        assert_eq!(client.call(CREATE, &create(path, mode)).await.code, 0);
    }
    assert_eq!(client.call(SET_DATA, &set_data("/l/p", b"other")).await.code, 0);
    let stat_of = async |client: &mut Client, path| client.call(EXISTS, &with_watch(path, false)).await.body;
    let [l, p, e] =
        [stat_of(&mut client, "/l").await, stat_of(&mut client, "/l/p").await, stat_of(&mut client, "/l/e").await];
    let vector =
        |elements: &[&[u8]]| [&u32::try_from(elements.len()).unwrap().to_be_bytes(), &elements.concat()[..]].concat();
    for (kind, with, expected) in [
        (0, [1, 1], [names(&["e", "p"]), l.clone(), vector(&[&e, &p]), vector(&[&buffer(b"data"), &buffer(b"other")])]),
        (1, [0, 1], [names(&["p"]), l.clone(), vector(&[]), vector(&[&buffer(b"other")])]),
        (2, [1, 0], [names(&["e"]), l.clone(), vector(&[&e]), vector(&[])]),
        (0, [0, 0], [names(&["e", "p"]), l.clone(), vector(&[]), vector(&[])]),
    ] {
        let request = [filtered("/l", false, kind), with.to_vec()].concat();
        let listed = client.call(LIST_WITH_STATS_AND_DATA, &request).await;
        assert_eq!((listed.code, listed.body), (0, expected.concat()), "{kind} {with:?}");
    }
}

#[tokio::test]
async fn subtrees_are_listed_from_their_top_as_far_as_they_may_be_read() {
    const NOBODY_READS: i32 = 31 & !1;
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    for path in ["/t", "/t/b", "/t/a", "/t/a/x", "/t/closed", "/t/closed/y", "/tail"] {
        assert_eq!(client.call(CREATE, &create(path, PERSISTENT)).await.code, 0);
    }
    let list = [buffer(b"world"), buffer(b"anyone")].concat();
    let set_access =
        [buffer(b"/t/closed"), 1_i32.to_be_bytes().to_vec(), NOBODY_READS.to_be_bytes().to_vec(), list, vec![255; 4]];
    assert_eq!(client.call(SET_ACCESS, &set_access.concat()).await.code, 0);
    for (path, limit, expected) in [
        ("/t", u32::MAX, Ok(&["/t/a", "/t/b", "/t/a/x"][..])),
        ("/t", 2, Ok(&["/t/a", "/t/b"])),
        ("/t", 0, Ok(&[])),
        ("/tail", 9, Ok(&[])),
        ("/none", 9, Err(-101)),
        ("/t/closed", 9, Err(-102)),
    ] {
        let request = [buffer(path.as_bytes()), limit.to_be_bytes().to_vec()].concat();
        let listed = client.call(LIST_RECURSIVE, &request).await;
        let listed = if listed.code == 0 { Ok(listed.body) } else { Err(listed.code) };
        assert_eq!(listed, expected.map(names), "{path} {limit}");
    }
}

/// One read of a multiRead.
fn part(opcode: i32, record: &[u8]) -> Vec<u8> {
    [&opcode.to_be_bytes()[..], &[0, 255, 255, 255, 255], record].concat()
}

/// One result of a multiRead.
fn result(opcode: i32, code: i32, record: &[u8]) -> Vec<u8> {
    [&opcode.to_be_bytes()[..], &[0], &code.to_be_bytes()[..], record].concat()
}

const END: [u8; 9] = [255, 255, 255, 255, 1, 255, 255, 255, 255];

#[tokio::test]
async fn many_reads_are_answered_in_the_dialect_of_who_asks() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    assert_eq!(client.call(CREATE, &create("/n", PERSISTENT)).await.code, 0);
    let data = client.call(GET_DATA, &with_watch("/n", false)).await.body;
    let plain = [part(GET_DATA, &with_watch("/n", true)), part(GET_DATA, &with_watch("/none", true)), END.to_vec()];
    let more = [
        part(EXISTS, &with_watch("/none", true)),
        part(EXISTS, &with_watch("/none", true)),
        part(GET_CHILDREN, &with_watch("/none", true)),
        part(FILTERED_LIST, &filtered("/n", true, 0)),
        END.to_vec(),
    ];

    // Until it asks for what only Keeper has, a client is one of ZooKeeper.
    let answer = client.call(MULTI_READ, &plain.concat()).await;
    let failed = result(-1, -101, &(-101_i32).to_be_bytes());
    assert_eq!((answer.code, answer.body), (0, [result(GET_DATA, 0, &data), failed, END.to_vec()].concat()));
    let answer = client.call(MULTI_READ, &more.concat()).await;
    assert_eq!((answer.code, answer.body), (-5, Vec::new()));

    assert_eq!(client.call(GET_DATA, &with_watch("/keeper/api_version", false)).await.code, 0);
    let answer = client.call(MULTI_READ, &plain.concat()).await;
    let failed = result(GET_DATA, -101, &[]);
    assert_eq!((answer.code, answer.body), (0, [result(GET_DATA, 0, &data), failed, END.to_vec()].concat()));
    let answer = client.call(MULTI_READ, &more.concat()).await;
    let stat = &data[data.len() - STAT_BYTES..];
    let expected = [
        result(EXISTS, -101, &[]),
        result(EXISTS, -101, &[]),
        result(GET_CHILDREN, -101, &[]),
        result(FILTERED_LIST, 0, &[&names(&[])[..], stat].concat()),
        END.to_vec(),
    ];
    assert_eq!((answer.code, answer.body), (0, expected.concat()));

    // The second answer to `plain` left a watch on data, `more` one on a node to come and one on children; nothing
    // was left by the reads that failed otherwise.
    for (opcode, body, kind) in [
        (SET_DATA, set_data("/n", b"x"), 3),
        (CREATE, create("/none", PERSISTENT), NODE_CREATED),
        (CREATE, create("/n/child", PERSISTENT), CHILDREN_CHANGED),
    ] {
        client.ask(opcode, &body).await;
        let event = client.next().await.unwrap();
        assert_eq!((event.xid, &event.body[..4]), (-1, &i32::to_be_bytes(kind)[..]));
        assert_eq!(client.next().await.unwrap().code, 0);
    }
    client.ask(CREATE, &create("/none/child", PERSISTENT)).await;
    assert_eq!(client.next().await.unwrap().code, 0, "no watch was left on the children of what was not there");
}

#[tokio::test]
async fn a_client_of_keeper_reads_a_whole_queue_at_once() {
    let options = ZooKeeperOptions { list_bytes: Some(1_000_000), keeper_answer_bytes: 2_000_000, ..patient_options() };
    let member = Member::start(options).await;
    let mut client = member.client().await;
    assert_eq!(client.call(CREATE, &create("/entry", PERSISTENT)).await.code, 0);
    assert_eq!(client.call(SET_DATA, &set_data("/entry", &[1; 1000])).await.code, 0);
    let reads = |count| [part(GET_DATA, &with_watch("/entry", false)).repeat(count), END.to_vec()].concat();
    assert_eq!(client.call(MULTI_READ, &reads(1500)).await.code, -5, "a ZooKeeper client is allowed a megabyte");

    assert_eq!(client.call(GET_DATA, &with_watch("/keeper/api_version", false)).await.code, 0);
    let queue = client.call(MULTI_READ, &reads(1500)).await;
    assert!(queue.code == 0 && queue.body.len() > 1_500_000, "{}, {} bytes", queue.code, queue.body.len());
    assert_eq!(client.call(MULTI_READ, &reads(2000)).await.code, -5, "and one of Keeper what it is allowed");
    assert_eq!(client.call(GET_DATA, &with_watch("/entry", false)).await.code, 0, "the connection goes on");
}

#[tokio::test]
async fn a_client_of_keeper_sends_requests_of_the_announced_size() {
    let usual = patient_options().listener.max_request_bytes;
    for (stated, announced) in [(usual, 4 << 20), (2000, 2000)] {
        let mut options = patient_options();
        options.listener.max_request_bytes = stated;
        let member = Member::start(options).await;
        // A request begins with its xid and its operation.
        let write = |bytes: usize| set_data("/n", &vec![1; bytes - 8 - set_data("/n", b"").len()]);

        let mut client = member.client().await;
        assert_eq!(client.call(CREATE, &create("/n", PERSISTENT)).await.code, 0);
        let size = client.call(GET_DATA, &with_watch("/keeper/max_request_size", false)).await;
        assert_eq!(size.body[..size.body.len() - STAT_BYTES], buffer(announced.to_string().as_bytes()));
        assert_eq!(client.call(SET_DATA, &write(announced)).await.code, 0);

        let of_zookeeper = member.client().await;
        for (mut client, limit) in [(client, announced), (of_zookeeper, stated)] {
            client.raw.send(&u32::try_from(limit + 1).unwrap().to_be_bytes()).await;
            assert!(client.next().await.is_none(), "the connection closes beyond {limit}");
            test_kit::line_with(&[&format!("the limit is {limit}. See zookeeper.max_request_bytes")]).await;
        }
    }
}

#[tokio::test]
async fn a_client_of_keeper_lists_children_beyond_the_limit_of_others() {
    let member = Member::start(ZooKeeperOptions { list_bytes: Some(10_000), ..patient_options() }).await;
    let mut client = member.client().await;
    assert_eq!(client.call(CREATE, &create("/queue", PERSISTENT)).await.code, 0);
    let paths = (0..1000).map(|number| format!("/queue/{number:010}"));
    assert_eq!(client.call(MULTI, &create_all(paths)).await.code, 0);
    assert_eq!(client.call(GET_CHILDREN, &with_watch("/queue", false)).await.code, -5);

    assert_eq!(client.call(GET_DATA, &with_watch("/keeper/api_version", false)).await.code, 0);
    let listed = client.call(GET_CHILDREN, &with_watch("/queue", false)).await;
    assert_eq!((listed.code, listed.body.len()), (0, 4 + 1000 * 14));
}

#[tokio::test]
async fn many_reads_beyond_the_limit_are_refused_before_they_fill_the_memory() {
    let member = Member::start(ZooKeeperOptions { list_bytes: Some(10_000), ..patient_options() }).await;
    let mut client = member.client().await;
    assert_eq!(client.call(CREATE, &create("/n", PERSISTENT)).await.code, 0);
    assert_eq!(client.call(SET_DATA, &set_data("/n", &[1; 9000])).await.code, 0);
    let mut reads = part(GET_DATA, &with_watch("/n", false)).repeat(10_000);
    reads.extend_from_slice(&END);
    assert_eq!(client.call(MULTI_READ, &reads).await.code, -5);
    let request = [filtered("/", false, 0), vec![1, 1]].concat();
    assert_eq!(client.call(LIST_WITH_STATS_AND_DATA, &request).await.code, 0);
    assert_eq!(client.call(SET_DATA, &set_data("/n", &[1; 10_000])).await.code, 0);
    assert_eq!(client.call(LIST_WITH_STATS_AND_DATA, &request).await.code, -5);
    assert_eq!(client.call(GET_DATA, &with_watch("/n", false)).await.code, 0, "one node is always told");
}
