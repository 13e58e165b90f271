//! The recipes of `docs/add-protocol.md` and `docs/machines.md`, on machines whose files the operator has edited. Each runs twice.

use super::{FIRST_CLUSTER, fails, is_answered, over_tls, shows, steps, wait_for_output, wait_for_status};
use crate::machines::{HOSTS, Machines};
use crate::manual::blocks;

const ADD_PROTOCOL: &str = include_str!("../../../../../../docs/add-protocol.md");
const MACHINES: &str = include_str!("../../../../../../docs/machines.md");
const MEMBERSHIP: &str = include_str!("../../../../../../docs/membership.md");

/// Revokes the first operator, and changes a setting.
const EDITS: &str = r#"cd /etc/conclave
echo alice:secret > operators
printf '\n# Ours.\n[limits]\nlearners = 7\n' >> conclave.toml
"#;

const FILE: &str = "/etc/conclave/conclave.toml";

#[test]
fn a_cluster_gets_a_protocol_and_other_machines_and_keeps_the_edits() {
    let machines = Machines::start();
    machines.add("10.0.0.4");
    let [init, start, _, _, _, _, _] = steps(FIRST_CLUSTER);
    machines.succeeds(&(init.replace("--protocols all", "--protocols etcd,rocketmq") + &start));
    wait_for_status(&machines, "1 voter may fail");
    for host in HOSTS {
        machines.succeeds(&format!("ssh root@{host} sh -e <<'END'\n{EDITS}END"));
    }

    let [protocol] = steps(ADD_PROTOCOL);
    machines.succeeds(&format!("{protocol}cp clients/* ."));
    let again = "conclave config init --protocols zookeeper; for script in add-zookeeper m1; do ssh root@10.0.0.1 sh < $script.sh; done";
    assert_eq!(machines.succeeds(again).matches("/etc/conclave: up to date").count(), 2);
    for host in HOSTS {
        serves_with_the_edits(&machines, host);
    }
    shows(&machines.succeeds(&format!("ssh root@10.0.0.1 cat {FILE}")), &["# Ours."]);

    let [add, replace, remove] = steps(MACHINES);
    machines.succeeds(&add.repeat(2));
    serves_with_the_edits(&machines, "10.0.0.4");
    shows(&list(&machines), &["(4 members)", "zookeeper 10.0.0.4:2181"]);

    // A pasted block goes on after an error.
    fails(&machines, &format!("set +e\n{}", remove.replace("remove m4 --config", "remove m9 --config")), "m9");
    machines.succeeds(&remove);
    fails(&machines, &remove, "m4");
    shows(&list(&machines), &["(3 members)"]);
    // The member that still answers stays.
    fails(&machines, "ssh root@10.0.0.1 sh < join-m3.sh | ssh root@10.0.0.4 sh", "so it is not replaced");
    fails(&machines, "ssh root@10.0.0.4 sh < join-m3.sh | ssh root@10.0.0.3 sh", "conclave.toml");

    machines.succeeds(
        "ssh root@10.0.0.3 'systemctl stop conclave; find /etc/conclave /var/lib/conclave -mindepth 1 -delete'",
    );
    wait_until_ready(&machines, "10.0.0.1");
    fails(&machines, "ssh root@10.0.0.3 sh < m3.sh", "use join-m3.sh");
    machines.succeeds(&replace.repeat(2));
    serves_with_the_edits(&machines, "10.0.0.3");
    wait_for_status(&machines, "1 voter may fail");

    // This member leaves out RocketMQ, whose section it gets all the same.
    let by_hand = blocks(MEMBERSHIP).into_iter().find(|block| block.commands.contains("member add")).unwrap().commands;
    let by_hand = by_hand.replace("conclave member", "ssh root@10.0.0.1 conclave member").replace("m1.toml", FILE);
    shows(&machines.succeeds(&by_hand), &["m4.toml: OK"]);
}

/// Gives the four machines the names node1 to node4. As on Debian, a machine's own name leads to loopback.
const NAMES: &str = r#"for n in 1 2 3 4; do
    ln -s 10.0.0.$n /run/machines/node$n
    echo "10.0.0.$n node$n" | tee -a /etc/hosts >> /run/names
done
for n in 1 2 3 4; do sed "s/10.0.0.$n/127.0.1.1/" /run/names | ssh node$n 'cat >> /etc/hosts'; done
"#;

#[test]
fn machines_whose_own_names_lead_to_loopback_form_a_cluster_that_grows() {
    let machines = Machines::start();
    machines.add("10.0.0.4");
    machines.succeeds(NAMES);
    let by_name = |step: &str| machines.succeeds(&step.replace("10.0.0.", "node"));
    let [init, start, _, _, _, _, _] = steps(FIRST_CLUSTER);
    by_name(&init.replace("--protocols all", "--protocols etcd"));
    // The connection ends just before the script starts its member.
    machines.succeeds("sed '/^systemctl enable/,$d' m1.sh | ssh root@node1 sh");
    by_name(&start);
    wait_for_status(&machines, "1 voter may fail");

    let [protocol] = steps(ADD_PROTOCOL);
    let [add, _, _] = steps(MACHINES);
    by_name(&format!("{protocol}cp clients/* .\nconclave config init --hosts node1,node2,node3,node4"));
    wait_until_ready(&machines, "node1");
    fails(&machines, "ssh root@node4 sh < m4.sh", "use join-m4.sh");
    by_name(&add);
    for host in ["node1", "node4"] {
        is_answered(&machines, &over_tls(host, 2181, Some("zookeeper-app")), "ruok", "imok");
        machines.succeeds(&format!("curl --silent --cacert members-ca.pem https://{host}:7282/"));
    }

    // The line in `[listen]` stays.
    let close =
        format!("sed -i '/^zookeeper = .node/d' {FILE}; grep '^zookeeper = ' {FILE}; systemctl restart conclave");
    shows(&machines.succeeds(&format!("ssh node4 \"{close}\"")), &["[::]:2181"]);
    fails(&machines, &over_tls("node4", 2181, Some("zookeeper-app")), "Connection refused");
}

fn wait_until_ready(machines: &Machines, host: &str) {
    wait_for_output(
        machines,
        &format!("curl --silent --output /dev/null --write-out '%{{http_code}}' {host}:7281/health"),
        "200",
    );
}

fn list(machines: &Machines) -> String {
    machines.succeeds(&format!("ssh root@10.0.0.1 conclave member list --config {FILE}"))
}

fn serves_with_the_edits(machines: &Machines, host: &str) {
    assert_eq!(machines.succeeds(&format!("ssh root@{host} cat /etc/conclave/operators")), "alice:secret\n");
    shows(&machines.succeeds(&format!("ssh root@{host} cat {FILE}")), &["learners = 7", &format!("{host}:7282")]);
    is_answered(machines, &over_tls(host, 2181, Some("zookeeper-app")), "ruok", "imok");
    fails(machines, &over_tls(host, 2181, Some("etcd-app")), "alert unknown ca");
}
