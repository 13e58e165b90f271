//! The corruption matrix: each file of a data folder gets flipped bits, is truncated, becomes unreadable, or is lost.
//!
//! With three members, no acknowledged write may be lost, even while the only other running member lags. A single
//! member must have the right data, or refuse to start and name the file. Nothing may panic.
//!
//! The real recovery code runs on folders in memory. It has few distinct outcomes, so the ensemble runs once for each
//! outcome, not for each fault.

mod ensemble;

use std::collections::BTreeMap;

use ensemble::{Ensemble, Folders, start};
use log::memory::MemoryStorage;

/// A fault of one file, with its byte offset.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Flip(usize),
    Cut(usize),
    /// Reads of this byte fail.
    Unread(usize),
    Lose,
}

/// Which of the two folders of a member a file is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Log,
    Snapshots,
}

impl Place {
    fn of(self, folders: &Folders) -> &MemoryStorage {
        match self {
            Place::Log => &folders.log,
            Place::Snapshots => &folders.snapshots,
        }
    }
}

fn with_fault(folders: &Folders, place: Place, file: &str, fault: Fault) -> Folders {
    let folders = folders.fork();
    let storage = place.of(&folders);
    match fault {
        Fault::Flip(at) => storage.edit(file, |bytes| bytes[at] ^= 1 << (at % 8)),
        Fault::Cut(at) => storage.edit(file, |bytes| bytes.truncate(at)),
        Fault::Unread(at) => storage.make_unreadable(file, at..at + 1),
        Fault::Lose => storage.lose(file),
    }
    folders
}

/// All faults of all files: each offset of a small file, and a dense sample for a large one.
fn matrix(folders: &Folders) -> Vec<(Place, String, Fault)> {
    const SMALL: usize = 2048;
    let mut matrix = Vec::new();
    for place in [Place::Log, Place::Snapshots] {
        for file in place.of(folders).names() {
            let length = place.of(folders).content(&file).unwrap().len();
            let (flips, cuts) = if length <= SMALL { (1, 1) } else { (13, 61) };
            matrix.extend((0..length).step_by(flips).map(|at| (place, file.clone(), Fault::Flip(at))));
            matrix.extend((0..length).step_by(cuts).map(|at| (place, file.clone(), Fault::Cut(at))));
            matrix.extend((0..length).step_by(1024).map(|at| (place, file.clone(), Fault::Unread(at))));
            matrix.push((place, file, Fault::Lose));
        }
    }
    matrix
}

/// The outcomes of recovery, each with its number of faults and one example. `None` is a refusal to start.
type Outcomes = BTreeMap<Option<String>, (usize, String, Folders)>;

fn outcomes(folders: &Folders, id: u64, members: u64) -> Outcomes {
    let mut outcomes = Outcomes::new();
    for (place, file, fault) in matrix(folders) {
        let with_fault = with_fault(folders, place, &file, fault);
        let outcome = match start(&with_fault.fork(), id, members) {
            Ok(found) => Some(found.outline()),
            Err(refusal) => {
                assert!(refusal.contains(&file) || refusal.contains("log missing"), "{fault:?} of {file}: {refusal}");
                None
            }
        };
        let example = format!("{fault:?} of {place:?}/{file}");
        outcomes.entry(outcome).or_insert((0, example, with_fault)).0 += 1;
    }
    outcomes
}

#[test]
fn corruption_on_one_of_three_members_loses_no_acknowledged_write() {
    let (mut before, lagging) = Ensemble::with_a_follower_left_behind(3);
    before.stop();
    let damaged = before.ids().into_iter().find(|&id| id != lagging).unwrap();
    let outcomes = outcomes(&before.folders[&damaged], damaged, 3);
    assert!(outcomes.len() > 5, "too few distinct outcomes: {}", outcomes.len());
    let mut repaired = 0;
    for (outcome, (count, example, folders)) in outcomes {
        let case = format!("{example} ({count} like it), which starts as {outcome:?}");
        let mut ensemble = before.fork();
        ensemble.folders.insert(damaged, folders);
        // Start without the third member: the damaged and the lagging member must not elect a leader that lacks writes.
        for id in [damaged, lagging] {
            ensemble.start(id);
        }
        ensemble.run(3_000);
        ensemble.check_answers(&case);
        for id in ensemble.ids() {
            ensemble.start(id);
        }
        ensemble.run(5_000);
        ensemble.check_converged(&case);
        repaired += usize::from(outcome.is_some() && ensemble.was_missing(damaged));
    }
    assert!(repaired > 0, "at least one repair fetches entries from peers");
}

#[test]
fn a_member_whose_newest_segment_is_gone_joins_as_new_and_never_with_an_empty_vote() {
    for members in [1, 3] {
        let mut before = Ensemble::new(members);
        before.fill();
        before.stop();
        let folders = &before.folders[&1];
        let newest = folders.log.names().into_iter().rfind(|name| name.ends_with(".segment")).unwrap();
        for fault in [Fault::Lose, Fault::Cut(0), Fault::Cut(64), Fault::Cut(4096)] {
            let with_fault = with_fault(folders, Place::Log, &newest, fault);
            let untouched: Vec<_> = with_fault.log.names().iter().map(|name| with_fault.log.content(name)).collect();
            let refusal = start(&with_fault, 1, members).map(|found| found.outline()).unwrap_err();
            assert!(refusal.contains("add it again with an empty data folder"), "{fault:?}: {refusal}");
            let after: Vec<_> = with_fault.log.names().iter().map(|name| with_fault.log.content(name)).collect();
            assert!(untouched == after, "{fault:?}: a refused folder is not changed");
        }
    }
}

#[test]
fn a_single_member_recovers_all_data_or_refuses_and_names_the_file() {
    let mut before = Ensemble::new(1);
    before.fill();
    before.stop();
    let outcomes = outcomes(&before.folders[&1], 1, 1);
    assert!(outcomes.contains_key(&None) && outcomes.len() > 1);
    for (outcome, (count, example, folders)) in outcomes {
        let Some(outcome) = outcome else { continue };
        let mut ensemble = before.fork();
        ensemble.folders.insert(1, folders);
        ensemble.start(1);
        ensemble.run(2_000);
        ensemble.check_converged(&format!("{example} ({count} like it), which starts as {outcome}"));
    }
}

#[test]
fn a_temporarily_unreadable_snapshot_loses_no_data() {
    for members in [1, 3] {
        let mut before = Ensemble::new(members);
        before.fill();
        before.stop();
        let folders = &before.folders[&1];
        let right = start(&folders.fork(), 1, members).unwrap().outline();
        let with_fault = folders.fork();
        let names = with_fault.snapshots.names();
        for name in &names {
            with_fault.snapshots.make_unreadable(name, 100..200);
        }
        let refusal = start(&with_fault, 1, members).map(|found| found.outline()).unwrap_err();
        let newest = names.iter().rfind(|name| name.starts_with("snapshot-")).unwrap();
        assert!(refusal.contains(newest) && refusal.contains("Restart the member"), "{refusal}");
        assert_eq!(with_fault.snapshots.names(), names, "nothing is set aside");
        with_fault.snapshots.make_readable(false);
        assert_eq!(start(&with_fault, 1, members).unwrap().outline(), right, "the log was not truncated");
    }
}
