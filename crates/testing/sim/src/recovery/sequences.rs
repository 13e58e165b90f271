//! The family of all sequences of up to three events that replace whole data folders. Clients write between them.

use backup::{Beginning, History, REVISIONS_AHEAD, Survivor};
use node::{Event, MembershipChange, NodeId, RequestTag};

use super::cluster::Cluster;
use super::damage::LONG_LOG;
use super::machine::{DataFolder, Machine, protocols};
use super::{Outcome, Verdict};
use crate::disk::Death;

/// One event of a sequence. A `usize` is an index into the production machines.
#[derive(Clone, Copy, Debug)]
enum Step {
    LostDisk(usize),
    /// A follower restarts from an old copy of its folder, while the leader is reachable.
    OldCopy,
    /// Followers restart from old copies without the leader's last writes. The leader is partitioned, and may restart.
    OldCopyWithoutLeader {
        restarts: bool,
    },
    /// Like `OldCopyWithoutLeader`, but the followers purge their logs and restart before the leader returns.
    OldCopyAndPurge,
    Join,
    /// A member is removed and becomes a cluster of its own, while the configuration files still list it.
    Drill(usize),
    /// All members stop. One gets the history of all folders, and the others join it.
    RecoverMajority(usize),
    Restore,
}

const STEPS: [Step; 13] = [
    Step::LostDisk(0),
    Step::LostDisk(1),
    Step::LostDisk(2),
    Step::OldCopy,
    Step::OldCopyWithoutLeader { restarts: false },
    Step::OldCopyWithoutLeader { restarts: true },
    Step::Join,
    Step::Drill(0),
    Step::Drill(3),
    Step::RecoverMajority(0),
    Step::RecoverMajority(2),
    Step::Restore,
    Step::OldCopyAndPurge,
];

/// Each case is judged after each step, so the shorter sequences are among these.
pub(super) const CASES: u64 = 13 * 13 * 13;

pub(super) fn run(number: u64) -> Verdict<Outcome> {
    let steps = [number / 169, number / 13, number].map(|digit| STEPS[usize::try_from(digit % 13).expect("small")]);
    let mut cluster = Cluster::new()?;
    let mut outcome = Outcome::Served;
    for (done, step) in steps.iter().enumerate() {
        let taken = cluster.write_everywhere().and_then(|()| cluster.take(*step)).and_then(|()| cluster.settle());
        outcome = taken.map_err(|broken| format!("after {:?}: {broken}", &steps[..=done]))?;
    }
    Ok(outcome)
}

impl Cluster {
    fn write_everywhere(&mut self) -> Verdict {
        self.production().into_iter().try_for_each(|machine| self.write(machine, 0).map(drop))
    }

    /// Judges the cluster after a step, and again after each member has had the chance to acknowledge a write.
    fn settle(&mut self) -> Verdict<Outcome> {
        // A write is exempt if the step itself destroyed its last copy.
        let held = self.held();
        self.acknowledged.retain(|write, _| held.contains(write));
        self.end_partitions();
        self.start_all();
        self.pass(500)?;
        self.judge(&held, false)?;
        self.write_everywhere()?;
        self.judge(&self.held(), false)
    }

    fn take(&mut self, step: Step) -> Verdict {
        let production = self.production();
        let at = |place: usize| production[place.min(production.len() - 1)];
        match step {
            Step::LostDisk(place) => drop(self.empty(at(place))),
            Step::OldCopy => self.put_back_old_copy(false, false)?,
            Step::OldCopyWithoutLeader { restarts } => self.put_back_old_copy(true, restarts)?,
            Step::OldCopyAndPurge => {
                self.put_back_old_copy(true, false)?;
                self.purge_and_restart()?;
            }
            Step::Join => {
                let id = self.machines.len() as u64 + 1;
                self.machines.push(Machine::new(id, DataFolder::empty(NodeId(id), &mut self.rng)));
            }
            Step::Drill(place) if production.len() > 2 => self.drill(at(place))?,
            Step::Drill(_) => {}
            Step::RecoverMajority(place) => self.recover_majority(at(place))?,
            Step::Restore => self.restore()?,
        }
        Ok(())
    }

    /// Gives a machine an empty folder, and returns the old folder.
    fn empty(&mut self, machine: usize) -> DataFolder {
        self.stop(machine, Death::Killed);
        let empty = DataFolder::empty(NodeId(self.machines[machine].id), &mut self.rng);
        std::mem::replace(&mut self.machines[machine].folder, empty)
    }

    fn put_back_old_copy(&mut self, cuts_leader: bool, restarts_leader: bool) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        let mut followers = self.production();
        followers.retain(|machine| *machine != leader);
        // The followers that are copied make a majority with the leader.
        let (copied, others) = followers.split_at(followers.len().div_ceil(2));
        let copies: Vec<DataFolder> = copied.iter().map(|machine| self.machines[*machine].folder.copy()).collect();
        others.iter().filter(|_| cuts_leader).for_each(|machine| self.stop(*machine, Death::Killed));
        self.write(leader, 0)?;
        if cuts_leader {
            self.isolate(leader);
        }
        for (machine, copy) in copied.iter().zip(copies).take(if cuts_leader { usize::MAX } else { 1 }) {
            self.stop(*machine, Death::Killed);
            self.machines[*machine].folder = copy;
        }
        if restarts_leader {
            self.stop(leader, Death::Killed);
        }
        self.start_all();
        self.pass(3000)?;
        followers.into_iter().filter(|_| cuts_leader).try_for_each(|machine| self.write(machine, 0).map(drop))
    }

    /// Lets the members that are not cut off purge their logs, and restarts them.
    fn purge_and_restart(&mut self) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        (0..LONG_LOG).try_for_each(|_| self.write(leader, 2000).map(drop))?;
        let mut reachable = self.production();
        reachable.retain(|machine| !self.isolated.contains(machine));
        reachable.into_iter().for_each(|machine| self.stop(machine, Death::Stopped));
        self.start_all();
        self.pass(3000)
    }

    fn drill(&mut self, machine: usize) -> Verdict {
        self.stop(machine, Death::Stopped);
        self.pass(2000)?;
        // Without a quorum, the command would be a real recovery.
        let Some(leader) = self.leader() else { return Ok(()) };
        let change = MembershipChange::Remove { id: self.machines[machine].folder.number };
        self.post(leader, Event::Change { tag: RequestTag(0), change });
        self.pass(500)?;
        self.machines[machine].is_drill = self.recover(machine, &[machine])?.is_some();
        Ok(())
    }

    pub(super) fn recover_majority(&mut self, machine: usize) -> Verdict {
        let production = self.production();
        production.iter().for_each(|machine| self.stop(*machine, Death::Stopped));
        let Some(names_a_loss) = self.recover(machine, &production)? else { return Ok(()) };
        self.acknowledged.values_mut().for_each(|was_named| *was_named |= names_a_loss);
        for other in production.into_iter().filter(|other| *other != machine) {
            let folder = self.empty(other);
            self.moved_aside.push(folder);
        }
        Ok(())
    }

    /// Runs `conclave member recover-majority`. Returns whether the command reported a loss, or `None` if it refused.
    fn recover(&mut self, machine: usize, sources: &[usize]) -> Verdict<Option<bool>> {
        let options = self.machines[machine].options(1..=self.machines.len() as u64);
        let mut survivors = Vec::new();
        for source in sources {
            let [log, snapshots] = self.machines[*source].folder.disk.handles();
            survivors.extend(Survivor::read(log, snapshots, &protocols()).map_err(|error| error.to_string())?);
        }
        let history = History::of(&mut survivors, &options, &protocols()).map_err(|error| error.to_string())?;
        if history.last.1 == 0 {
            return Ok(None);
        }
        let names_a_loss = history.lost.is_some() || !history.conflicts.is_empty();
        let beginning =
            history.into_beginning(&options, self.clock().unix_milliseconds).map_err(|error| error.to_string())?;
        let folder = DataFolder::founded(beginning, &options, &mut self.rng)?;
        self.moved_aside.push(std::mem::replace(&mut self.machines[machine].folder, folder));
        Ok(Some(names_a_loss))
    }

    /// Takes a backup, writes once more, moves all folders aside, and restores the backup. The later write counts as a
    /// reported loss, because the command prints where the backup ends.
    fn restore(&mut self) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        let state = self.member(leader).expect("the leader runs").published().state;
        let saved = self.written;
        self.write(leader, 0)?;
        self.acknowledged.range_mut(saved + 1..).for_each(|(_, was_named)| *was_named = true);
        let production = self.production();
        for &machine in &production {
            let folder = self.empty(machine);
            self.moved_aside.push(folder);
            let options = self.machines[machine].options(production.iter().map(|other| *other as u64 + 1));
            let beginning =
                Beginning::restored(&options, state.clone(), REVISIONS_AHEAD, self.clock().unix_milliseconds);
            self.machines[machine].folder = DataFolder::founded(beginning, &options, &mut self.rng)?;
        }
        Ok(())
    }
}
