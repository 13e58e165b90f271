//! The rows with default settings: one key changes again and again, on one server after the other.

use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::small_disk::SmallDisk;
use test_kit::Wait;

use super::clients::{Item, Protocol};
use super::session::{Session, batches};
use super::side::{Members, Side};
use super::{Arguments, chosen, line, name_of};

/// The targets, in MiB. That of a restart is on top of the peak before it.
const TARGET: u64 = 128;
const TARGET_WHILE_DOWN: u64 = 160;
const TARGET_OF_RESTART: u64 = 64;

const DISK_BYTES: u64 = 1 << 30;

/// An original on the small disk has stopped if it takes no write for this long.
const STOPPED_AFTER: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scenario {
    /// Three members.
    Rewrite,
    /// Three members. A follower is killed before the changes, and returns after them.
    Down,
    /// One member is killed after the changes, and starts again.
    Restart,
    /// One member on a disk of [`DISK_BYTES`].
    Disk,
}

pub(super) struct Row {
    pub(super) name: &'static str,
    scenario: Scenario,
    changes: usize,
    value_bytes: usize,
}

pub(super) const ROWS: &[Row] = &[
    Row { name: "rewrite-large", scenario: Scenario::Rewrite, changes: 5000, value_bytes: 100_000 },
    Row { name: "down-large", scenario: Scenario::Down, changes: 5000, value_bytes: 100_000 },
    Row { name: "restart-large", scenario: Scenario::Restart, changes: 900, value_bytes: 500_000 },
    Row { name: "disk-large", scenario: Scenario::Disk, changes: 6000, value_bytes: 200_000 },
    Row { name: "rewrite-small", scenario: Scenario::Rewrite, changes: 100_000, value_bytes: 256 },
    Row { name: "down-small", scenario: Scenario::Down, changes: 100_000, value_bytes: 256 },
    Row { name: "restart-small", scenario: Scenario::Restart, changes: 100_000, value_bytes: 256 },
    Row { name: "disk-small", scenario: Scenario::Disk, changes: 100_000, value_bytes: 256 },
];

impl Row {
    pub(super) fn has_small_disk(&self) -> bool {
        self.scenario == Scenario::Disk
    }
}

/// The result of one side. Sizes are in MiB.
struct Measured {
    peak: u64,
    target: u64,
    remark: String,
}

/// Prints a line for each side. Fails if Conclave's ZooKeeper port misses its target.
pub(super) fn run(row: &Row, arguments: &Arguments) -> anyhow::Result<()> {
    let mut own: Option<u64> = None;
    let mut failures = Vec::new();
    for side in chosen(&arguments.side) {
        let name = name_of(&side);
        match measure(row, side, arguments) {
            Ok(Measured { peak, target, remark }) => {
                let shown = match own {
                    _ if side == Side::Conclave => format!("Target: {target}. {remark}"),
                    Some(own) if side.is_original() => {
                        format!("Conclave takes {} %. {remark}", 100 * own / peak.max(1))
                    }
                    _ => remark,
                };
                line(row.name, &name, &peak.to_string(), &shown)?;
                if side == Side::Conclave {
                    own = Some(peak);
                    failures.extend((peak > target).then(|| format!("{peak} MiB are above the target of {target}")));
                }
            }
            Err(error) => failures.push(format!("{name}: {error:#}")),
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

fn measure(row: &Row, side: Side, arguments: &Arguments) -> anyhow::Result<Measured> {
    let folder = tempfile::tempdir()?;
    let _disk = row.has_small_disk().then(|| SmallDisk::over(folder.path(), DISK_BYTES)).transpose()?;
    let count = if matches!(row.scenario, Scenario::Rewrite | Scenario::Down) { 3 } else { 1 };
    let mut members = Members::start(side, tempfile::tempdir_in(&folder)?, count, arguments.test_build)?;
    let leader = Wait::new("a leader").until(|| members.leader())?;
    let mut session = Session::new(side.protocol(), vec![members.addresses[leader].clone()]);
    let item = |version| Item { number: 0, version, bytes: row.value_bytes };
    session.must_write(&[item(0)])?;

    let mut target = TARGET;
    let mut remark = String::new();
    if row.scenario == Scenario::Down {
        members.kill((leader + 1) % count)?;
        target = TARGET_WHILE_DOWN;
    }
    let may_stop = row.has_small_disk() && side.is_original();
    if may_stop {
        session.timeout = STOPPED_AFTER;
    }
    // The writes of a batch have no order, so the last one goes alone.
    let last = row.changes * usize::from(arguments.scale) / 100;
    for batch in batches((1..last).map(item)).chain([vec![item(last)]]) {
        if let Err(error) = session.must_write(&batch).and_then(|()| members.measure()) {
            let remark = format!("Writes stop after {} of {last} changes", batch[0].version - 1);
            return if may_stop {
                Ok(Measured { peak: members.peak, target, remark })
            } else {
                Err(error.context(remark))
            };
        }
    }
    if row.scenario == Scenario::Restart {
        members.kill(0)?;
        let before = std::mem::take(&mut members.peak);
        ensure!(side != Side::Conclave || before <= TARGET, "it ran in {before} MiB, above the target of {TARGET}");
        target = before + TARGET_OF_RESTART;
        remark = format!("It ran in {before}");
    }
    members.restart()?;
    for address in &members.addresses {
        Session::new(side.protocol(), vec![address.clone()]).read_back(&[item(last)])?;
    }
    if let Some(ensemble) = members.ensemble().filter(|_| row.has_small_disk()) {
        for protocol in Protocol::ALL {
            let new = Item { number: 1, version: 0, bytes: protocol.value_bytes(0) };
            Session::new(protocol, vec![protocol.address(&ensemble.members()[0])]).must_write(&[new])?;
        }
        "All protocols still write".clone_into(&mut remark);
    }
    members.measure()?;
    Ok(Measured { peak: members.peak, target, remark })
}
