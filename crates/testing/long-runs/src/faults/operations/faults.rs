//! Things that happen to an operator: reboots, late names and shares, disks, pauses and clocks.

use std::thread::sleep;
use std::time::Duration;

use anyhow::ensure;

use super::site::{FILE, MOUNT_SHARE, NODES};
use super::{Step, clock};

/// Longer than five failed starts under systemd's default limit, and too short for an alert.
const LATE: Duration = Duration::from_secs(12);
const STALL: Duration = Duration::from_secs(2);

/// Mounts a file system whose server never answers, as a dead NFS server does. Once that process ends, each access fails.
const MOUNT_DEAD_SHARE: &str = "umount --lazy /mnt/backup
exec 3<> /dev/fuse
mount --no-canonicalize --internal-only -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other dead /mnt/backup
setsid --fork sleep infinity < /dev/null > /dev/null 2>&1";

/// Ends each fault of a machine that runs.
pub(super) const HEAL: &str = "pkill -CONT conclave || true
pkill -f '^sleep infinity' || true
if grep -q '^dead ' /proc/mounts; then umount --lazy --no-canonicalize /mnt/backup; fi
grep -q ' /mnt/backup ' /proc/mounts || mount --bind /run/share/backups /mnt/backup";

pub(super) fn reboot(step: &mut Step) -> anyhow::Result<()> {
    step.site.shut_down(step.node)?;
    step.site.boot(step.node)
}

pub(super) fn reboot_in_turn(step: &mut Step) -> anyhow::Result<()> {
    for node in NODES {
        step.site.shut_down(node)?;
        step.site.boot(node)?;
        step.site.whole()?;
    }
    Ok(())
}

pub(super) fn power_cut(step: &mut Step) -> anyhow::Result<()> {
    NODES.into_iter().try_for_each(|node| step.site.run(&format!("machine off node{node}")).map(drop))?;
    NODES.into_iter().try_for_each(|node| step.site.boot(node))
}

pub(super) fn crash(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(step.node, "systemctl kill --signal KILL conclave").map(drop)
}

pub(super) fn machine_stays_off(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(&format!("machine off node{}", step.node))?;
    step.await_alert(&["ConclaveMemberDown"], &["ConclavePeerDisconnected"])?;
    step.site.boot(step.node)
}

/// The DNS server has lost its power too, and gets its zone last.
pub(super) fn dns_late(step: &mut Step) -> anyhow::Result<()> {
    step.site.break_dns()?;
    power_cut(step)?;
    sleep(LATE);
    step.site.start_dns()
}

/// The members must reach each other without it, for a new leader too.
pub(super) fn dns_hangs(step: &mut Step) -> anyhow::Result<()> {
    let [_, follower, _] = step.site.whole()?;
    step.site.run("pkill -STOP dnsmasq")?;
    step.site.run(&format!("conclave member lead m{follower} --admin node1:7281"))?;
    sleep(LATE);
    step.site.whole()?;
    step.site.run("pkill -CONT dnsmasq").map(drop)
}

pub(super) fn address_late(step: &mut Step) -> anyhow::Result<()> {
    let node = step.node;
    step.site.shut_down(node)?;
    step.site.run(&format!("ip -n node{node} address flush dev eth0"))?;
    step.site.boot(node)?;
    sleep(LATE);
    step.site.run(&format!("ip -n node{node} address add {}/24 dev eth0", step.site.host(node).ip())).map(drop)
}

pub(super) fn address_changes(step: &mut Step) -> anyhow::Result<()> {
    step.site.shut_down(step.node)?;
    step.site.move_machine(step.node)?;
    step.site.boot(step.node)
}

/// A package adds systemd's module to the sources of names, in the order that Fedora has.
pub(super) fn myhostname(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(3, "sed -i 's/^hosts:.*/hosts: files myhostname dns/' /etc/nsswitch.conf")?;
    step.site.restart(&[3])?;
    step.site.on(3, &format!("conclave status --config {FILE}")).map(drop)
}

pub(super) fn share_late(step: &mut Step) -> anyhow::Result<()> {
    step.site.shut_down(step.node)?;
    step.site.run(&format!("machine on node{}", step.node))?;
    sleep(LATE);
    step.site.on(step.node, MOUNT_SHARE)?;
    step.site.whole()?;
    step.site.backups_are_current()
}

/// The member restarts meanwhile.
pub(super) fn share_hangs(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(step.node, MOUNT_DEAD_SHARE)?;
    step.site.restart(&[step.node])?;
    step.site.whole()?;
    step.site.on(step.node, HEAL)?;
    step.site.backups_are_current()
}

pub(super) fn share_fails(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(step.node, &format!("{MOUNT_DEAD_SHARE}\npkill -f '^sleep infinity'"))?;
    step.await_alert(&["backup_failing", "ConclaveBackupFails"], &[])?;
    step.site.on(step.node, HEAL)?;
    step.site.backups_are_current()
}

pub(super) fn disk_stalls(step: &mut Step) -> anyhow::Result<()> {
    let file = format!("/run/machines/node{}/stalled", step.node);
    step.site.run(&format!("touch {file}; sleep {}; rm {file}", STALL.as_secs())).map(drop)
}

/// Another program takes all free room.
pub(super) fn disk_fills(step: &mut Step) -> anyhow::Result<()> {
    let disk = format!("/run/machines/node{}/disk", step.node);
    step.site.run(&format!("mount -o remount,size=$(($(df --output=used -m {disk} | tail -1) + 1))m {disk}"))?;
    step.await_alert(&["disk_nearly_full", "disk_full", "ConclaveDiskFull"], &["short_history"])?;
    step.site.run(&format!("mount -o remount,size=4g {disk}")).map(drop)
}

/// Too short for an election.
pub(super) fn short_pause(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(step.node, "pkill -STOP conclave; sleep 0.7; pkill -CONT conclave").map(drop)
}

pub(super) fn pause(step: &mut Step) -> anyhow::Result<()> {
    step.site.on(step.node, "pkill -STOP conclave; sleep 3; pkill -CONT conclave").map(drop)
}

/// The member's clock is an hour ahead, until NTP steps it back.
pub(super) fn clock_steps(step: &mut Step) -> anyhow::Result<()> {
    let member = step.site.member_process(step.node)?;
    let scratch = step.site.home().join(".vdso");
    let date = || {
        let header =
            step.site.run(&format!("curl -sI http://node{}:7281/health | sed -n 's/^date: //ip'", step.node))?;
        let seconds = step.site.run(&format!("echo $(($(date -d '{}' +%s) - $(date +%s)))", header.trim()))?;
        anyhow::Ok(seconds.trim().parse::<i64>()?)
    };

    clock::set(member, 3600, &scratch)?;
    sleep(LATE);
    ensure!(date()? > 3000, "the member's clock has not moved");
    clock::set(member, 0, &scratch)
}

/// An application writes without end. The operator deletes its keys.
pub(super) fn quota_fills(step: &mut Step) -> anyhow::Result<()> {
    step.site.run(
        "for number in $(seq 500); do
            head -c 1000000 /dev/zero | etcd_as_root put jobs/$number 2> .refusal || break
        done
        grep 'database space exceeded' .refusal",
    )?;
    step.await_alert(&["quota", "ConclaveQuota"], &["ConclaveRefusals", "short_history"])?;
    step.site.run("etcd_as_root del --prefix jobs/").map(drop)
}
