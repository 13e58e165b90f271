//! The moves in which the members run beside the old servers, and merge their items: RocketMQ, Eureka and Sentinel.

use std::fs;
use std::net::TcpStream;

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::http::Client as EurekaClient;
use conclave_e2e::eureka::server::RealServer;
use conclave_e2e::free_addresses;
use conclave_e2e::redis::{self, Client as RedisClient, Reply, Server, debian_server, master_address};
use conclave_e2e::rocketmq::{SET, controller, exchange, frame, wait_for};
use conclave_e2e::zookeeper::server::Purpose;
use serde_json::{Value, json};
use test_kit::wait_until;

use crate::eureka::{instances, lasting, wait_for_list};
use crate::storage::{text, well};

const REGISTER_BROKER: u32 = 103;
const CLEAN_BROKER_DATA: u32 = 1011;
const APPLY_BROKER_ID: u32 = 1013;

/// Starts the only member again, with one address in the place of another in its file.
fn restart_with(new: &mut Ensemble, from: &str, to: &str) {
    let file = new.member("m1").config.clone();
    let settings = fs::read_to_string(&file).unwrap();
    assert!(settings.contains(from), "{from} is missing in\n{settings}");
    new.kill("m1").unwrap();
    fs::write(file, settings.replace(from, to)).unwrap();
    new.restart("m1").unwrap();
}

/// Repeats a request about the broker set until it succeeds. The route of a broker lasts as long as the returned connection.
fn ask_rocketmq(server: &str, code: u32, mut fields: Value, body: &str) -> TcpStream {
    fields["clusterName"] = json!("C1");
    fields["brokerName"] = json!(SET);
    wait_until("a successful request", || {
        let mut stream = TcpStream::connect(server)?;
        let (header, _) = exchange(&mut stream, &frame(code, &fields, body))?;
        let header: Value = serde_json::from_slice(&header)?;
        ensure!(header["code"] == 0, "{header}");
        Ok(stream)
    })
}

fn wait_for_replica_ids(member: &str, ids: &[u64]) {
    let listed = |set: &Value| {
        let lists = ["inSyncReplicas", "notInSyncReplicas"].into_iter().filter_map(|list| set[list].as_array());
        let mut listed: Vec<u64> = lists.flatten().filter_map(|replica| replica["brokerId"].as_u64()).collect();
        listed.sort_unstable();
        listed
    };
    wait_for(member, &format!("the replicas {ids:?}"), |set| listed(set) == ids).unwrap();
}

#[test]
fn a_move_from_rocketmq_can_be_rehearsed() {
    let folder = tempfile::tempdir().unwrap();
    let [old, other] = free_addresses();
    let _controllers = [("old", &old), ("other", &other)]
        .map(|(name, address)| controller(&folder.path().join(name), address).unwrap());
    let brokers = free_addresses::<4>();
    let add = |server: &str, id: usize, address: &str| {
        let fields = json!({"appliedBrokerId": id.to_string(), "registerCheckCode": format!("{address};1")});
        ask_rocketmq(server, APPLY_BROKER_ID, fields, "");
    };
    let delete = |server: &str, id: &str| {
        let fields = json!({"brokerControllerIdsToClean": id, "isCleanLivingBroker": "false"});
        ask_rocketmq(server, CLEAN_BROKER_DATA, fields, "");
    };
    add(&old, 1, &brokers[0]);
    add(&old, 2, &brokers[1]);
    add(&other, 1, &brokers[3]);
    let mut new = Ensemble::start_with(1, &[&format!("rocketmq.previous_controllers={other}")]).unwrap();
    let member = new.member("m1").rocketmq.clone();
    let route = || {
        let body = json!({"topicConfigSerializeWrapper": {"topicConfigTable": {}}}).to_string();
        ask_rocketmq(&member, REGISTER_BROKER, json!({"brokerId": "0", "brokerAddr": brokers[0]}), &body)
    };

    // Another installation has a set of the same name.
    let _route = route();
    wait_until("the refusal", || new.member("m1").log().contains("another installation"));
    wait_for_replica_ids(&member, &[]);

    // The rehearsal.
    restart_with(&mut new, &other, &old);
    let _route = route();
    wait_for_replica_ids(&member, &[1, 2]);

    // Only an operator makes the set stop waiting for a replica, and no import brings that replica back.
    delete(&member, "2");
    add(&old, 3, &brokers[2]);
    wait_for_replica_ids(&member, &[1, 3]);
    delete(&old, "3");
    add(&old, 4, &brokers[3]);
    wait_for_replica_ids(&member, &[1, 3, 4]);
    let why = || well(&["why", &format!("rocketmq/{SET}"), "--data", text(&new.data())]);
    wait_until("the cause", || why().contains("sends the members no heartbeats"));
}

#[test]
fn a_move_from_eureka_can_be_rehearsed() {
    let servers = [(); 2].map(|()| RealServer::start(Purpose::Test).unwrap());
    let [mut old, mut other] = servers.each_ref().map(|server| EurekaClient::new(&server.address));
    let [old_url, other_url] = servers.each_ref().map(|server| format!("http://{}/eureka", server.address));
    let register = |server: &mut EurekaClient, id: &str| server.register(&lasting("orders", id, 80)).unwrap();
    register(&mut old, "gone");
    register(&mut old, "kept");
    register(&mut other, "trial");

    // The rehearsal.
    let mut new = Ensemble::start_with(1, &[&format!("eureka.peers={old_url}"), "eureka.peer_interval=1s"]).unwrap();
    let address = new.member("m1").eureka.clone();
    let wait_for_instances = |expected: &[&str]| wait_for_list(&mut EurekaClient::when_up(&address).unwrap(), expected);
    wait_for_instances(&["gone UP", "kept UP"]);

    // The old system goes on, while the members follow another installation. Copies stay for their lease of an hour.
    restart_with(&mut new, &old_url, &other_url);
    assert_eq!(old.status("DELETE", "/apps/ORDERS/gone").unwrap(), 200);
    register(&mut old, "later");
    wait_for_instances(&["gone UP", "kept UP", "trial UP"]);

    // The move itself. No old server has got an instance from the members.
    restart_with(&mut new, &other_url, &old_url);
    wait_for_instances(&["gone UP", "kept UP", "later UP", "trial UP"]);
    let mut listed = instances(&old.json("/apps").unwrap());
    listed.sort();
    assert_eq!(listed, ["kept UP", "later UP"]);
    assert_eq!(instances(&other.json("/apps").unwrap()), ["trial UP"]);

    // A copy that an operator removes does not come back in later rounds.
    let mut member = EurekaClient::when_up(&address).unwrap();
    for id in ["gone", "trial"] {
        assert_eq!(member.status("DELETE", &format!("/apps/ORDERS/{id}")).unwrap(), 200);
    }
    register(&mut old, "last");
    wait_for_instances(&["kept UP", "last UP", "later UP"]);
}

#[test]
fn a_move_from_sentinel_can_be_rehearsed() {
    let masters = [(); 3].map(|()| Server::start(&debian_server(), &[]).unwrap());
    let monitor =
        |name: &str, master: &Server| format!("sentinel monitor {name} {} 1", master.address().replace(':', " "));
    let sentinel = |lines: &[String]| Server::start_sentinel(&debian_server(), lines).unwrap();
    let old = sentinel(&[monitor("kept", &masters[0]), monitor("gone", &masters[1])]);
    let other = sentinel(&[monitor("kept", &masters[2])]);
    let new = redis::ensemble(1).unwrap();
    let address = &new.members()[0].sentinel;
    let mut member = RedisClient::connect(address).unwrap();
    let add_sets = |from: &Server| -> Vec<Reply> {
        let commands = well(&["config", "from-sentinel", text(&from.configuration()), "--sets"]);
        let mut member = RedisClient::connect(address).unwrap();
        let mut send =
            |line: &str| member.call(&line.split(' ').map(|word| word.trim_matches('"')).collect::<Vec<_>>()).unwrap();
        commands.lines().map(&mut send).collect()
    };

    // The rehearsal, and the way back.
    add_sets(&old);
    assert_eq!(master_address(&mut member, "gone").unwrap(), masters[1].address());
    for name in ["kept", "gone"] {
        member.ok(&["SENTINEL", "REMOVE", name]).unwrap();
    }

    // The old system goes on, and the move itself follows.
    old.client().unwrap().ok(&["SENTINEL", "REMOVE", "gone"]).unwrap();
    add_sets(&old);
    assert!(master_address(&mut member, "gone").is_err());

    // Neither a repetition nor another installation changes a set.
    member.ok(&["SENTINEL", "SET", "kept", "parallel-syncs", "5"]).unwrap();
    assert!(format!("{:?}", add_sets(&old)).contains("keeps its options"));
    let replies = format!("{:?}", add_sets(&other));
    assert!(replies.contains("Duplicate master name"), "{replies}");
    assert_eq!(master_address(&mut member, "kept").unwrap(), masters[0].address());
    assert_eq!(member.ok(&["SENTINEL", "MASTER", "kept"]).unwrap().field("parallel-syncs"), Some("5"));
}
