//! Things that an operator does, by the manual's commands, and things that an operator forgets.

use anyhow::ensure;

use super::manual::{recipe, steps};
use super::site::{FILE, METRICS_PORT, NODES, SHARE, SPARE, Site};
use super::{Step, prometheus};

/// The protocol that a cluster gets later, if the run has that operation.
pub(super) const LATE_PROTOCOL: &str = "redis";

/// Two values for `limits.memory_bytes`. With these, a quota fills in seconds.
const MEMORY: [&str; 2] = ["512MiB", "576MiB"];

/// `first-cluster.md`, up to the start of the members.
pub(super) fn install(site: &Site, protocols: &str) -> anyhow::Result<()> {
    let init = recipe("first-cluster", "Write the configuration")?;
    site.run(&init.replace("--protocols all", &format!("--protocols {protocols}")))?;
    site.run(&recipe("first-cluster", "Start the members")?).map(drop)
}

/// Logins, the continuous backup, the port for etcd's metrics, and the settings that the lab's clients need.
pub(super) fn configure(site: &Site) -> anyhow::Result<()> {
    site.run(&recipe("first-cluster", "Write a first key")?)?;
    for node in NODES {
        site.set(node, "backup.folder", "/mnt/backup/{member}")?;
        site.set(node, "etcd.metrics_listen", &format!("0.0.0.0:{METRICS_PORT}"))?;
        site.set(node, "limits.memory_bytes", MEMORY[0])?;
        site.set(node, "zookeeper.words", "auto,cons")?;
        site.set(node, "kafka.cluster_id", conclave_e2e::kafka::CLUSTER_ID)?;
        site.set(node, "kafka.super_users", "User:admin;User:broker;User:ANONYMOUS")?;
    }
    site.restart_all()
}

pub(super) fn add_protocol(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(&recipe("add-protocol", "Add a protocol")?.replace("zookeeper", LATE_PROTOCOL))?;
    prometheus::scrape_all(&step.site.machines)
}

/// Two ports close on one member, which then leads. Afterwards they open again.
pub(super) fn close_protocols(step: &mut Step) -> anyhow::Result<()> {
    let node = step.node;
    let close = format!("sed '/^sentinel = /d; /^rocketmq = /d' {FILE} > /etc/conclave/new.toml");
    step.site.on(node, &format!("{close}; conclave config check --config /etc/conclave/new.toml"))?;
    step.site
        .on(node, &format!("cp {FILE} old.toml; cat /etc/conclave/new.toml > {FILE}; rm /etc/conclave/new.toml"))?;
    step.site.restart(&[node])?;
    step.site.run(&format!("conclave member lead m{node} --admin node1:7281"))?;

    step.site.on(node, &format!("cat old.toml > {FILE}"))?;
    step.site.restart(&[node])
}

/// Several in a row, so that some meet a write in flight.
pub(super) fn hand_over(step: &mut Step) -> anyhow::Result<()> {
    step.site
        .run("for n in 1 2 3 1 2 3 1 2 3; do conclave member lead m$n --admin node1:7281; sleep 0.3; done")
        .map(drop)
}

pub(super) fn rolling_restart(step: &mut Step) -> anyhow::Result<()> {
    step.site.restart_all()
}

/// Each machine installs the package again, and Ubuntu runs `needrestart` behind it. Only the operator may restart a member.
pub(super) fn upgrade(step: &mut Step) -> anyhow::Result<()> {
    for node in NODES {
        let before = step.site.member_process(node)?;
        step.site.on(node, "dpkg --install /run/share/conclave.deb; needrestart -l -r a")?;
        ensure!(step.site.member_process(node)? == before, "the installation has restarted the member of node{node}");
    }
    step.site.restart_all()?;
    step.site.run("conclave upgrade status --admin node1:7281").map(drop)
}

/// The value of `limits.memory_bytes` that the members do not have.
fn other_memory(site: &Site) -> anyhow::Result<&'static str> {
    let has_first = site.on(1, &format!("cat {FILE}"))?.contains(MEMORY[0]);
    Ok(MEMORY[usize::from(has_first)])
}

pub(super) fn change_setting(step: &mut Step) -> anyhow::Result<()> {
    let memory = other_memory(step.site)?;
    NODES.into_iter().try_for_each(|node| step.site.set(node, "limits.memory_bytes", memory))?;
    step.site.restart_all()
}

pub(super) fn forget_setting(step: &mut Step) -> anyhow::Result<()> {
    let memory = other_memory(step.site)?;
    NODES.into_iter().try_for_each(|node| step.site.set(node, "limits.memory_bytes", memory))?;
    let others: Vec<u8> = NODES.into_iter().filter(|node| *node != step.node).collect();
    step.site.restart(&others)?;

    step.await_alert(&["settings_differ"], &[])?;
    step.site.restart(&[step.node])
}

pub(super) fn renew_certificates(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(&recipe("certificates", "Renew certificates")?).map(drop)
}

/// The members' certificates reach their last seconds, in the folder and on the machines.
pub(super) fn forget_certificates(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(
        r#"mkdir -p .ca; : > .ca/index; openssl rand -hex 8 > .ca/serial
        printf '%s\n' '[ca]' default_ca=own '[own]' database=.ca/index serial=.ca/serial new_certs_dir=.ca default_md=sha256 \
            copy_extensions=copy policy=any '[any]' commonName=supplied > .ca/settings
        for n in 1 2 3; do
            cp m$n/member.pem .ca/m$n.pem
            openssl x509 -in m$n/member.pem -x509toreq -key m$n/member.key -copy_extensions copy -out .ca/request
            openssl ca -config .ca/settings -batch -notext -cert authorities/members-ca.pem -keyfile authorities/members-ca.key \
                -startdate $(date -u -d '-825 days' +%Y%m%d%H%M%SZ) -enddate $(date -u -d '100 seconds' +%Y%m%d%H%M%SZ) \
                -in .ca/request -out m$n/member.pem
            ssh node$n 'cat > /etc/conclave/member.pem' < m$n/member.pem
        done"#,
    )?;
    step.await_alert(&["certificates_expiring"], &[])?;

    // Without a renewal, the old certificates let the run go on.
    let put_back =
        "for n in 1 2 3; do tee m$n/member.pem < .ca/m$n.pem | ssh node$n 'cat > /etc/conclave/member.pem'; done";
    renew_certificates(step).or_else(|error| step.site.run(put_back).and(Err(error)))
}

/// The members need a second to read each step's files.
pub(super) fn replace_ca(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(&steps("certificates", "Replace a CA")?.join("sleep 6\n")).map(drop)
}

pub(super) fn rotate_password(step: &mut Step) -> anyhow::Result<()> {
    let rotate =
        steps("operators", "Rotate passwords")?.join("sleep 2\n").replace("redis.password", "sentinel.password");
    step.site.run(&format!("cd clients\n{rotate}")).map(drop)
}

/// A colleague leaves, and one member keeps the account.
pub(super) fn forget_account(step: &mut Step) -> anyhow::Result<()> {
    let add = steps("operators", "Add an operator")?.remove(0);
    let revoke = steps("operators", "Revoke an operator")?.remove(0);
    step.site.run(&format!("cd clients\n{add}{}", revoke.replace(&format!(" node{}", step.node), "")))?;

    step.await_alert(&["access_files_differ"], &[])?;
    step.site.run(&revoke).map(drop)
}

pub(super) fn add_and_remove_member(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(&recipe("machines", "Add a member")?)?;
    step.site.run(&format!("conclave member lead m{SPARE} --admin node1:7281"))?;
    step.site.run(&recipe("machines", "Remove a member")?).map(drop)
}

pub(super) fn replace_machine(step: &mut Step) -> anyhow::Result<()> {
    // The machine is dead until its replacement runs, which can take longer than the quickened rules wait.
    step.justified.extend(["ConclaveMemberDown", "ConclavePeerDisconnected"]);
    step.site.run("machine off node3; machine wipe node3")?;
    step.site.set_up_machine(3)?;
    step.site.run(&recipe("machines", "Replace a machine")?)?;
    step.site.backups_are_current()
}

pub(super) fn save_backup(step: &mut Step) -> anyhow::Result<()> {
    let save = steps("backup", "Save a backup")?.remove(0);
    step.site.run(&format!("cd clients; rm -f backup.snapshot\n{save}")).map(drop)
}

/// The routine of etcd's runbooks, which a cron job may still run after the move.
pub(super) fn etcd_maintenance(step: &mut Step) -> anyhow::Result<()> {
    let commands = "etcd_as_root compact $(etcd_as_root put mark '' --write-out json | jq .header.revision)
        etcd_as_root defrag; etcd_as_root alarm disarm; etcd_as_root endpoint health";
    step.site.run(commands).map(drop)
}

/// A trial cluster of one member gets the continuous backup, and must serve a write of just before.
pub(super) fn restore_drill(step: &mut Step) -> anyhow::Result<()> {
    let mark =
        step.site.run("mark=$(openssl rand -hex 8); etcd_as_root put /app/drill $mark > /dev/null; echo $mark")?;
    step.site.backups_are_current()?;
    let restored = step.site.run(&format!(
        "rm -rf .drill; conclave config init --hosts 127.0.0.1 --protocols etcd --ensemble drill --data $HOME/.drill/data --output .drill >&2
        cd .drill
        conclave restore --from {SHARE} --config m1/conclave.toml >&2
        conclave serve --config m1/conclave.toml 2> log &
        trap 'kill $!; wait' EXIT
        until conclave health --config m1/conclave.toml >&2; do sleep 0.2; done
        env -u ETCDCTL_ENDPOINTS -u ETCDCTL_CACERT etcdctl --endpoints https://127.0.0.1:2379 --cacert clients/members-ca.pem \\
            --cert clients/etcd-app.pem --key clients/etcd-app.key get /app/drill --print-value-only"
    ))?;
    ensure!(restored == mark, "the restored cluster has {restored:?} in place of {mark:?}");
    Ok(())
}
