//! Answers that would be too large, reads that must see everything, and what tools are told.

use conclave_zookeeper::ZooKeeperOptions;
use test_kit::patient_limits;

use crate::client::{
    AUTH, CREATE, GET_CHILDREN, GET_CHILDREN_AND_STAT, GET_DATA, MULTI, Member, PING, SYNC, buffer, create, create_all,
    create_closed, patient_options, with_watch,
};

#[tokio::test]
async fn a_list_beyond_its_limit_is_refused_and_the_connection_goes_on() {
    let member = Member::start(ZooKeeperOptions { list_bytes: Some(170), ..patient_options() }).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/many", 0)).await;
    for number in 0..10 {
        assert_eq!(client.call(GET_CHILDREN, &with_watch("/many", number % 2 == 0)).await.code, 0);
        // The watch that was left, if there was one, tells of the child first.
        client.ask(CREATE, &create(&format!("/many/child-{number:08}"), 0)).await;
        while client.next().await.unwrap().xid < 0 {}
    }
    assert_eq!(client.call(GET_CHILDREN, &with_watch("/many", false)).await.code, -5);
    assert_eq!(client.call(GET_CHILDREN, &with_watch("/many", true)).await.code, -5);
    assert_eq!(client.call(CREATE, &create("/many/one-more", 0)).await.code, 0, "no watch was left by a refused read");
    assert_eq!(client.call(GET_DATA, &with_watch("/many", false)).await.code, 0);
    let metrics = member.metrics();
    assert!(metrics.contains("\nlarge_requests_rejected 2\n"), "{metrics}");
}

#[tokio::test]
async fn a_list_of_any_size_is_sent_whole_and_in_its_turn() {
    const CHILDREN: usize = 5000;
    let member = Member::start(ZooKeeperOptions { output_bytes: 64 * 1024, ..patient_options() }).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/many", 0)).await;
    let name = |number: usize| format!("{number:0250}");
    for first in (0..CHILDREN).step_by(500) {
        let paths = (first..first + 500).map(|number| format!("/many/{}", name(number)));
        assert_eq!(client.call(MULTI, &create_all(paths)).await.code, 0);
    }
    let mut names = i32::try_from(CHILDREN).unwrap().to_be_bytes().to_vec();
    names.extend((0..CHILDREN).flat_map(|number| buffer(name(number).as_bytes())));
    assert!(names.len() > 1024 * 1024);

    // What is asked meanwhile waits, and the change that the client watches for is told between the answers.
    let requests = [
        (GET_CHILDREN, with_watch("/many", true)),
        (PING, vec![]),
        (GET_CHILDREN_AND_STAT, with_watch("/many", false)),
        (CREATE, create("/many/more", 0)),
        (GET_DATA, with_watch("/many/more", false)),
    ];
    for (opcode, body) in &requests {
        client.ask(*opcode, body).await;
    }
    let mut received = Vec::new();
    while received.len() < requests.len() + 1 {
        received.push(client.next().await.unwrap());
    }
    received.retain(|reply| reply.xid != -2);
    assert!(received.iter().all(|reply| reply.code == 0));
    let [list, with_stat, event, created, data] = &received[..] else { panic!("{} answers", received.len()) };
    assert!(list.body == names, "{} bytes instead of {}", list.body.len(), names.len());
    let (listed, stat) = with_stat.body.split_at(names.len());
    assert!(listed == names && stat.len() == 68);
    assert_eq!(stat[56..60], names[..4], "the number of children");
    assert_eq!((event.xid, created.zxid), (-1, event.zxid));
    assert!(data.zxid >= created.zxid);

    client.call(AUTH, &[&0_i32.to_be_bytes()[..], &buffer(b"digest"), &buffer(b"u:p")].concat()).await;
    client.call(CREATE, &create_closed("/closed")).await;
    let paths = (0..1000).map(|number| format!("/closed/{number}"));
    assert_eq!(client.call(MULTI, &create_all(paths)).await.code, 0);
    assert_eq!(member.client().await.call(GET_CHILDREN, &with_watch("/closed", false)).await.code, -102);
}

#[tokio::test]
async fn linearizable_reads_are_answered_in_their_turn() {
    let member = Member::start(ZooKeeperOptions { linearizable_reads: true, ..patient_options() }).await;
    let mut client = member.client().await;
    for round in 0..20 {
        client.ask(CREATE, &create(&format!("/{round}"), 0)).await;
        client.ask(GET_DATA, &with_watch(&format!("/{round}"), true)).await;
        client.ask(GET_CHILDREN, &with_watch("/", false)).await;
    }
    for xid in 1..=60 {
        let reply = client.next().await.unwrap();
        assert_eq!((reply.xid, reply.code), (xid, 0));
    }
}

#[tokio::test]
async fn the_commands_of_the_admin_server_are_answered() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/e", 1)).await;
    client.call(GET_DATA, &with_watch("/e", true)).await;
    let commands: Vec<&str> = member.reports.commands().collect();
    for name in &commands {
        let answer = member.reports.answer(name).unwrap();
        assert_eq!((&answer["command"], &answer["error"]), (&(*name).into(), &serde_json::Value::Null));
    }
    for alias in ["srvr", "mntr", "cons", "wchp", "isro", "lead", "stat"] {
        assert!(member.reports.answer(alias).is_some(), "{alias}");
    }
    assert_eq!(member.reports.answer("nosuch"), None);
    // Sessions stand there by their numbers in decimal, as JSON writes them.
    let session = client.session.to_string();
    assert_eq!(member.reports.answer("monitor").unwrap()["ephemerals_count"], 1);
    assert_eq!(member.reports.answer("watches").unwrap()["session_id_to_watched_paths"][&session][0], "/e");
    assert_eq!(member.reports.answer("dump").unwrap()["session_id_to_ephemeral_paths"][&session][0], "/e");
    assert_eq!(member.reports.answer("dump").unwrap()["session_id_to_timeout"][&session], 40_000);
    assert_eq!(member.reports.answer("srvr").unwrap()["server_stats"]["server_state"], "standalone");
    let stat = member.reports.answer("stat").unwrap();
    assert_eq!(stat["connections"][0]["session_id"], client.session);
    assert_eq!(stat["secure_connections"], serde_json::json!([]));
    let snapshot = member.reports.answer("last_snapshot").unwrap();
    let zxid = i64::from_str_radix(snapshot["zxid"].as_str().unwrap(), 16).unwrap();
    assert!((1..=client.call(SYNC, &buffer(b"/")).await.zxid).contains(&zxid), "{snapshot}");
    assert!(snapshot["timestamp"].as_u64().unwrap() > 1_700_000_000, "seconds since 1970: {snapshot}");
}

#[tokio::test]
async fn alerts_find_how_long_elections_syncs_and_requests_take() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/n", 0)).await;
    client.call(GET_DATA, &with_watch("/n", false)).await;
    let metrics = member.metrics();
    let monitor = member.reports.answer("mntr").unwrap();
    for (name, least) in
        [("election_time", 1), ("fsynctime", 2), ("snapshottime", 0), ("readlatency", 1), ("updatelatency", 1)]
    {
        assert!(metrics.contains(&format!("\n{name}{{quantile=\"0.99\"}} ")), "{metrics}");
        assert!(monitor[format!("p99_{name}")].is_number(), "{monitor}");
        let of = |part: &str| {
            let value = metrics.lines().find_map(|line| line.strip_prefix(&format!("{name}_{part} ")));
            value.and_then(|value| value.parse::<f64>().ok()).unwrap_or_else(|| panic!("no {name}_{part} in {metrics}"))
        };
        assert!(of("count") >= f64::from(least) && of("sum") >= 0.0, "{metrics}");
        assert!(monitor[format!("cnt_{name}")].as_i64() >= Some(least.into()), "{monitor}");
        assert!(monitor[format!("avg_{name}")].is_number() && monitor[format!("sum_{name}")].is_number(), "{monitor}");
    }
}

#[tokio::test]
async fn probes_fail_at_a_member_that_serves_nobody() {
    let member = Member::of(3, patient_options(), patient_limits()).await;
    for probe in ["ruok", "srvr", "leader"] {
        let error = &member.reports.answer(probe).unwrap()["error"];
        assert_eq!(error, "This ZooKeeper instance is not currently serving requests", "{probe}");
    }
    for steady in ["mntr", "envi", "zabstate"] {
        assert_eq!(member.reports.answer(steady).unwrap()["error"], serde_json::Value::Null, "{steady}");
    }
}
