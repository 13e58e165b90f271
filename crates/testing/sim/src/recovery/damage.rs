//! Families of damage on the disks of three members that were killed. They then start without an operator.

use log::generation_of;
use log::inspect::{Finding, inspect};
use log::memory::MemoryStorage;

use super::cluster::Cluster;
use super::machine::Machine;
use super::oracle::{held, writes_in};
use super::{Case, Outcome, Verdict};
use crate::disk::Death;
use crate::registers::Register;

/// Bytes of a record before its body.
const RECORD_HEADER: usize = 48;

/// An entry on the disk of a machine.
type Copy = (usize, Register);

/// Four entries on three members.
pub(super) fn equal_logs() -> Verdict<Case> {
    let (cluster, copies) = four_entries()?;
    Ok(each_subset(cluster, copies))
}

/// One member lacks the last two of four entries.
pub(super) fn lagging_member() -> Verdict<Case> {
    let (mut cluster, leader) = with_writes(2, 0)?;
    let lagging = (leader + 1) % 3;
    cluster.stop(lagging, Death::Killed);
    (0..2).try_for_each(|_| cluster.write(leader, 0).map(drop))?;
    Ok(each_subset(cluster, copies(4).filter(|&(machine, write)| machine != lagging || write <= 2).collect()))
}

/// The leader has a fifth entry, which no other member has got.
pub(super) fn uncommitted_entry() -> Verdict<Case> {
    let (mut cluster, leader) = with_writes(4, 0)?;
    cluster.isolate(leader);
    let uncommitted = cluster.write(leader, 0)?;
    Ok(each_subset(cluster, copies(4).chain([(leader, uncommitted)]).collect()))
}

/// A second leader has written the last two entries, and has truncated an entry from the first leader's log.
pub(super) fn two_terms() -> Verdict<Case> {
    let (mut cluster, first) = with_writes(2, 0)?;
    cluster.isolate(first);
    let cut = cluster.write(first, 0)?;
    cluster.stop(first, Death::Killed);
    cluster.end_partitions();
    cluster.pass(2000)?;
    cluster.start(first);
    cluster.pass(1000)?;
    let second = cluster.leader().ok_or("no second leader")?;
    (0..2).try_for_each(|_| cluster.write(second, 0).map(drop))?;
    Ok(each_subset(cluster, copies(5).filter(|(_, write)| *write != cut).collect()))
}

/// The cases of [`equal_logs`] with an operator, who runs `recover-majority` on all three folders instead.
pub(super) fn merged_folders() -> Verdict<Case> {
    let (intact, copies) = four_entries()?;
    Ok(Box::new(move |number| {
        let mut cluster = with_damage(&intact, &copies, number);
        let survived = cluster.held();
        let must_repair = cluster.acknowledged.keys().all(|write| survived.contains(write));
        cluster.recover_majority(0)?;
        cluster.start(0);
        cluster.judge(&survived, must_repair)
    }))
}

fn with_writes(count: usize, padding: u16) -> Verdict<(Cluster, usize)> {
    let mut cluster = Cluster::new()?;
    let leader = cluster.leader().expect("a new cluster has a leader");
    (0..count).try_for_each(|_| cluster.write(leader, padding).map(drop))?;
    assert_eq!(cluster.acknowledged.len(), count);
    Ok((cluster, leader))
}

fn four_entries() -> Verdict<(Cluster, Vec<Copy>)> {
    Ok((with_writes(4, 0)?.0, copies(4).collect()))
}

/// The first writes on all three members.
fn copies(writes: Register) -> impl Iterator<Item = Copy> {
    (0..3).flat_map(move |machine| (1..=writes).map(move |write| (machine, write)))
}

/// The bits of a case's number choose the copies that are damaged.
fn each_subset(cluster: Cluster, copies: Vec<Copy>) -> Case {
    Box::new(move |number| start_and_judge(with_damage(&cluster, &copies, number)))
}

fn with_damage(intact: &Cluster, copies: &[Copy], number: u64) -> Cluster {
    let cluster = intact.killed(number);
    for (bit, &(machine, write)) in copies.iter().enumerate().filter(|(bit, _)| number >> bit & 1 == 1) {
        assert!(damage_entry(&cluster.machines[machine], write, bit % 3 == 0), "the machine has that entry");
    }
    cluster
}

/// Starts and checks the cluster. It must repair itself if a majority starts and those members hold every write.
fn start_and_judge(mut cluster: Cluster) -> Verdict<Outcome> {
    let survived = cluster.held();
    let has_end = |machine: &&Machine| has_end_of_log(machine);
    let starting: Vec<_> = cluster.machines.iter().filter(has_end).map(|machine| &machine.folder).collect();
    let in_reach = held(starting.iter().copied());
    let must_repair = starting.len() >= 2 && cluster.acknowledged.keys().all(|write| in_reach.contains(write));
    let is_all_refused = starting.is_empty();
    cluster.start_all();
    if let Some(machine) = cluster.crashes.take_if(|machine| cluster.machines[*machine].process.is_none()) {
        cluster.restart_after_crash(machine);
    }
    if is_all_refused {
        let is_kept = cluster.held() == survived && cluster.machines.iter().all(|machine| machine.refusal.is_some());
        return is_kept.then_some(Outcome::Named).ok_or_else(|| "a log without its end is used or changed\n".into());
    }
    cluster.judge(&survived, must_repair)
}

/// A member starts only if the last segment of its log is there.
fn has_end_of_log(machine: &Machine) -> bool {
    let mut is_open = false;
    let read = inspect(&mut machine.folder.disk.handles()[0], |finding| {
        if let Finding::End { end, .. } = finding {
            is_open = end.kind != log::inspect::EndKind::Sealed || end.records_after > 0;
        }
    });
    read.is_ok() && is_open
}

/// Changes the value of a write in the live log, or wipes its whole record. False if the log does not have it.
fn damage_entry(machine: &Machine, write: Register, wipes_record: bool) -> bool {
    let [log, _] = machine.folder.disk.handles();
    let has_write = |body: &[u8]| writes_in(body).any(|(found, _)| found == write);
    let found = records(&log).into_iter().find(|(_, _, body)| has_write(body));
    found.map(|record| damage_record(&log, &record, wipes_record)).is_some()
}

fn damage_record(log: &MemoryStorage, (file, offset, body): &(String, usize, Vec<u8>), is_wiped: bool) {
    log.edit(file, |bytes| {
        let record = &mut bytes[*offset..offset + RECORD_HEADER + body.len()];
        if is_wiped {
            record.fill(0);
        }
        record[RECORD_HEADER] ^= 0x40;
        wipe_values(record);
    });
}

/// The intact records of the live log, with their files and offsets.
fn records(log: &MemoryStorage) -> Vec<(String, usize, Vec<u8>)> {
    let mut log = log.clone();
    let mut all = Vec::new();
    let files = log::aside::segment_files(&mut log).expect("the disk works");
    for file in files.iter().filter(|file| !file.is_aside) {
        let scanned = file.scan(&mut log, 0, &mut |place, record| {
            all.push((file.name.clone(), usize::try_from(place.offset).expect("small"), record.bytes.to_vec()));
            std::ops::ControlFlow::Continue(())
        });
        scanned.expect("the disk works");
    }
    all
}

/// Keeps the oracle from taking damaged bytes for intact copies.
fn wipe_values(bytes: &mut [u8]) {
    let offsets: Vec<usize> = writes_in(bytes).map(|(_, offset)| offset).collect();
    offsets.into_iter().for_each(|offset| bytes[offset + 7] ^= 1);
}

/// A fault in the files of one member.
#[derive(Clone, Copy, Debug)]
enum FileFault {
    None,
    OldestSegmentLost,
    CoveredEntryDamaged,
    SegmentHeadersDamaged,
    LastEntryDamaged,
    NewestSegmentLost,
    NewestSnapshotDamaged,
    NewestSnapshotAndOldestSegmentLost,
    SnapshotsDamaged,
    SnapshotsLostAndEntryDamaged,
}

const FILE_FAULTS: [FileFault; 10] = [
    FileFault::None,
    FileFault::OldestSegmentLost,
    FileFault::CoveredEntryDamaged,
    FileFault::SegmentHeadersDamaged,
    FileFault::LastEntryDamaged,
    FileFault::NewestSegmentLost,
    FileFault::NewestSnapshotDamaged,
    FileFault::NewestSnapshotAndOldestSegmentLost,
    FileFault::SnapshotsDamaged,
    FileFault::SnapshotsLostAndEntryDamaged,
];
pub(super) const FILE_CASES: u64 = 1000;
/// This number of writes gives two snapshots, and a log of several segments whose first one is purged.
pub(super) const LONG_LOG: usize = 190;

impl FileFault {
    fn inject(self, machine: &Machine, last: Register) {
        let [log, snapshots] = machine.folder.disk.handles();
        let segments: Vec<String> = log.names().into_iter().filter(|name| generation_of(name).is_some()).collect();
        let saved: Vec<String> = snapshots.names().into_iter().filter(|name| name.starts_with("snapshot-")).collect();
        assert!(segments.len() >= 3 && saved.len() == 2, "{segments:?} and {saved:?}");
        let oldest = &segments[0];
        let newest = &segments[segments.len() - 1];
        match self {
            FileFault::None => {}
            FileFault::OldestSegmentLost => log.lose(oldest),
            FileFault::CoveredEntryDamaged => damage_record(&log, &records(&log)[3], false),
            FileFault::SegmentHeadersDamaged => log.edit(&segments[segments.len() - 2], |bytes| bytes[..4096].fill(0)),
            FileFault::LastEntryDamaged => assert!(damage_entry(machine, last, true)),
            FileFault::NewestSegmentLost => log.lose(newest),
            FileFault::NewestSnapshotDamaged => snapshots.edit(&saved[1], |bytes| wipe_values(bytes)),
            FileFault::NewestSnapshotAndOldestSegmentLost => {
                snapshots.lose(&saved[1]);
                log.lose(oldest);
            }
            FileFault::SnapshotsDamaged => {
                saved.iter().for_each(|name| snapshots.edit(name, |bytes| wipe_values(bytes)));
            }
            FileFault::SnapshotsLostAndEntryDamaged => {
                saved.iter().for_each(|name| snapshots.lose(name));
                assert!(damage_entry(machine, last - 5, false));
            }
        }
    }
}

/// The decimal digits of a case's number choose the fault of each member.
pub(super) fn files() -> Verdict<Case> {
    let (intact, _) = with_writes(LONG_LOG, 2000)?;
    Ok(Box::new(move |number| start_and_judge(with_file_faults(&intact, number))))
}

fn with_file_faults(intact: &Cluster, number: u64) -> Cluster {
    let cluster = intact.killed(number);
    for (machine, digit) in cluster.machines.iter().zip([number / 100, number / 10, number]) {
        FILE_FAULTS[usize::try_from(digit % 10).expect("a digit")].inject(machine, cluster.written);
    }
    cluster
}

/// Cases of `entries`: each member lacks a different entry, two lack the last one, and no member has the second one.
const REPAIRS_OF_ENTRIES: [u64; 3] = [0x421, 0x881, 0x222];
/// Cases of `files`: all lack a covered segment, and two need the snapshot of the third.
const REPAIRS_OF_FILES: [u64; 3] = [111, 947, 338];
/// An upper bound for the file operations of a start and a repair on one folder.
const OPERATIONS_MAX: u64 = 150;
pub(super) const CRASH_CASES: u64 = 6 * 3 * 2 * OPERATIONS_MAX;

/// One member crashes at one operation on its log or its snapshots, during its start or its repair.
pub(super) fn crashes() -> Verdict<Case> {
    let (short, copies) = four_entries()?;
    let (long, _) = with_writes(LONG_LOG, 2000)?;
    Ok(Box::new(move |number| {
        let operations = number % OPERATIONS_MAX;
        let rest = usize::try_from(number / OPERATIONS_MAX).expect("small");
        let folder = rest % 2;
        let machine = rest / 2 % 3;
        let repair = rest / 6;
        let mut cluster = match REPAIRS_OF_ENTRIES.get(repair) {
            Some(case) => with_damage(&short, &copies, *case),
            None => with_file_faults(&long, REPAIRS_OF_FILES[repair - REPAIRS_OF_ENTRIES.len()]),
        };
        cluster.rng = crate::rng::Rng::new(number);
        cluster.machines[machine].folder.disk.handles()[folder].halt_after(operations);
        cluster.crashes = Some(machine);
        start_and_judge(cluster)
    }))
}

/// An upper bound for the records in a log under repair.
const RECORDS_MAX: u64 = 8;
pub(super) const SECOND_FAULT_CASES: u64 = 7 * 7 * 7 * RECORDS_MAX;

/// The members start without their peers, and are killed. Then one record of each new log is damaged too.
pub(super) fn second_faults() -> Verdict<Case> {
    let (intact, copies) = four_entries()?;
    Ok(Box::new(move |number| {
        // Each member loses some of the last three entries at first.
        let position = usize::try_from(number % RECORDS_MAX).expect("small");
        let rest = number / RECORDS_MAX;
        let first: u64 = [rest, rest / 7, rest / 49].iter().fold(0, |bits, digit| bits << 4 | (digit % 7 + 1) << 1);
        let mut cluster = with_damage(&intact, &copies, first);
        (0..3).for_each(|machine| cluster.isolate(machine));
        cluster.start_all();
        let cluster = cluster.killed(number);
        for (shift, machine) in cluster.machines.iter().enumerate() {
            let [log, _] = machine.folder.disk.handles();
            let all = records(&log);
            damage_record(&log, &all[(position + shift * (position / 4)) % all.len()], position % 2 == 0);
        }
        start_and_judge(cluster)
    }))
}
