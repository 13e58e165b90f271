//! Four-letter words, in the layouts that scripts parse.

use conclave_zookeeper::ZooKeeperOptions;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::client::{CREATE, GET_DATA, Member, Raw, create, patient_options, with_watch};

async fn say(member: &Member, word: &str) -> String {
    let mut raw = member.raw().await;
    raw.send(word.as_bytes()).await;
    String::from_utf8(raw.rest().await).unwrap()
}

#[tokio::test]
async fn reports_have_the_lines_that_scripts_look_for() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/n", 0)).await;

    assert_eq!(say(&member, "ruok").await, "imok");
    assert_eq!(say(&member, "isro").await, "rw");
    assert_eq!(say(&member, "apiv").await, "3");
    let features = say(&member, "ftfl").await;
    assert!(features.starts_with("filtered_list\t1\nmulti_read\t1\n") && features.contains("persistent_watches\t0\n"));
    let srvr = say(&member, "srvr").await;
    let names: Vec<_> = srvr.lines().map(|line| line.split_once(": ").unwrap().0).collect();
    let expected = [
        "Zookeeper version",
        "Latency min/avg/max",
        "Received",
        "Sent",
        "Connections",
        "Outstanding",
        "Zxid",
        "Mode",
        "Node count",
    ];
    assert_eq!(names, expected, "{srvr}");
    assert!(srvr.contains("\nMode: standalone\nNode count: 6\n"), "{srvr}");

    let stat = say(&member, "stat").await;
    let peer = client.raw.socket.local_addr().unwrap();
    assert!(stat.contains(&format!("\nClients:\n /{peer}[1](queued=0,recved=1,sent=1)\n")), "{stat}");

    let mntr = say(&member, "mntr").await;
    for line in ["zk_server_state\tstandalone", "zk_znode_count\t6", "zk_global_sessions\t1", "zk_ephemerals_count\t0"]
    {
        assert!(mntr.lines().any(|each| each == line), "{line} is missing in {mntr}");
    }
    for line in mntr.lines() {
        assert!(line.starts_with("zk_") && line.split('\t').count() == 2, "{line:?}");
    }
    let conf = say(&member, "conf").await;
    assert!(conf.contains("tickTime=2000\n") && conf.contains("minSessionTimeout=4000\nmaxSessionTimeout=40000\n"));
    assert!(say(&member, "envi").await.starts_with("Environment:\nzookeeper.version=3."));
}

#[tokio::test]
async fn the_version_says_when_it_was_built() {
    let member = Member::start(patient_options()).await;
    let srvr = say(&member, "srvr").await;
    let built = srvr.lines().next().unwrap().split_once(", built on ").unwrap().1;
    let form: String = built.chars().map(|char| if char.is_ascii_digit() { '0' } else { char }).collect();
    assert_eq!(form, "0000-00-00 00:00 UTC", "{built}");
    assert!(built > "2026", "{built}");
}

#[tokio::test]
async fn the_data_folder_is_reported_as_it_is_on_the_disk() {
    let member = Member::start(patient_options()).await;
    let size = |text: &str, name: &str| {
        let value =
            text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_else(|| panic!("no {name} in {text}"));
        value.trim().parse::<u64>().unwrap()
    };
    let dirs = say(&member, "dirs").await;
    let conf = say(&member, "conf").await;
    assert!(size(&dirs, "logdir_size:") > 0 && size(&conf, "dataLogSize=") > 0, "{dirs}{conf}");
    assert_eq!(size(&dirs, "datadir_size:"), size(&conf, "dataDirSize="));
    for name in ["initLimit=", "syncLimit=", "electionAlg=", "peerType="] {
        let answer = member.reports.answer("conf").unwrap();
        assert_eq!(answer[name.trim_end_matches('=')], size(&conf, name), "{answer}");
    }
}

#[tokio::test]
async fn an_address_of_the_older_kind_is_shown_as_one_on_a_port_for_both() {
    let member = Member::start(patient_options()).await;
    let Ok(listener) = TcpListener::bind("[::]:0").await else { return };
    let address = listener.local_addr().unwrap();
    let (_stop, stopped) = watch::channel(false);
    let service = conclave_zookeeper::ZooKeeperService::new(member.running.handle(), patient_options(), address);
    tokio::spawn(service.serve(vec![listener.into()], stopped));
    let mut raw = Raw { socket: TcpStream::connect(("127.0.0.1", address.port())).await.unwrap() };
    raw.send(b"cons").await;
    let cons = String::from_utf8(raw.rest().await).unwrap();
    assert!(cons.starts_with(&format!(" /{}[0](", raw.socket.local_addr().unwrap())), "{cons}");
}

#[tokio::test]
async fn what_dashboards_look_for_is_measured() {
    let member = Member::start(patient_options()).await;
    let client = member.client().await;
    let resumed = member.resume(client.session, client.password).await;
    assert_eq!(resumed.session, client.session);
    let mntr = say(&member, "mntr").await;
    let metrics = member.metrics();
    let names = [
        "quota_exceeded_error_per_namespace",
        "bytes_received_count",
        "connection_drop_count",
        "connection_revalidate_count",
        "revalidate_count",
        "diff_count",
        "snap_count",
    ];
    for name in names {
        assert!(mntr.contains(&format!("\nzk_{name}\t")), "{name} is missing in {mntr}");
        assert!(metrics.contains(&format!("\n{name} ")), "{name} is missing in {metrics}");
    }
    assert!(mntr.contains("\nzk_connection_revalidate_count\t1\n"), "{mntr}");
}

#[tokio::test]
async fn words_off_the_whitelist_are_not_answered() {
    let options = ZooKeeperOptions { words: ["ruok".to_owned()].into(), ..patient_options() };
    let member = Member::start(options).await;
    assert_eq!(say(&member, "ruok").await, "imok");
    assert_eq!(say(&member, "mntr").await, "mntr is not executed because it is not in the whitelist.\n");
    assert_eq!(say(&member, "what").await, "");
}

#[tokio::test]
async fn words_that_tools_and_clients_live_on_are_answered_off_any_whitelist() {
    for (read_only_mode, isro) in [(false, "isro is not executed because it is not in the whitelist.\n"), (true, "rw")]
    {
        let member = Member::start(ZooKeeperOptions { words: [].into(), read_only_mode, ..patient_options() }).await;
        // Who has a session knows that the member serves.
        member.client().await;
        assert!(say(&member, "srvr").await.contains("\nMode: standalone\n"));
        assert_eq!(say(&member, "isro").await, isro);
    }
}

#[tokio::test]
async fn watches_sessions_and_counters_are_reported() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/e", 1)).await;
    client.call(GET_DATA, &with_watch("/e", true)).await;
    let session = format!("{:#x}", client.session);

    assert_eq!(say(&member, "wchs").await, "1 connections watching 1 paths\nTotal watches:1\n");
    assert_eq!(say(&member, "wchc").await, format!("{session}\n\t/e\n\n"));
    assert_eq!(say(&member, "wchp").await, format!("/e\n\t{session}\n\n"));
    let dump = say(&member, "dump").await;
    assert!(dump.contains(&format!("Sessions with Ephemerals (1):\n{session}:\n\t/e\n")), "{dump}");
    let cons = say(&member, "cons").await;
    assert!(cons.contains(&format!("recved=2,sent=2,sid={session},lop=GETD,")), "{cons}");
    assert_eq!(say(&member, "crst").await, "Connection stats reset.\n");
    assert!(say(&member, "cons").await.contains("(queued=0,recved=0,sent=0,"));
    assert_eq!(say(&member, "srst").await, "Server stats reset.\n");
    assert!(say(&member, "srvr").await.contains("\nReceived: 0\nSent: 0\n"));
    let hash = say(&member, "hash").await;
    assert!(hash.split_once(": ").is_some_and(|(_, hash)| hash.trim().len() == 32), "{hash}");
    assert_eq!(say(&member, "gtmk").await, "0");
    assert_eq!(say(&member, "stmk\0\0\0\0\0\0\x01\x02").await, "258");
    assert_eq!(say(&member, "gtmk").await, "258");
}

#[tokio::test]
async fn conf_ends_with_the_version_of_the_membership() {
    let (member, _peer) = Member::with_peer(patient_options()).await;
    let _client = member.client().await;
    let conf = say(&member, "conf").await;
    assert!(conf.lines().last().unwrap().starts_with("version="), "{conf}");
}
