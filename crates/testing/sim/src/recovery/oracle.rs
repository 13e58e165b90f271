//! The rule for every case: **an acknowledged write that any disk held is served, or it is still on a disk and a status
//! reports the loss.**
//!
//! The oracle finds a write on a disk by the bytes of its value, without any of the repair code.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use node::{Member, Status};

use super::Verdict;
use super::cluster::{Cluster, value};
use super::machine::{DataFolder, Machine};
use crate::registers::{Register, Registers};

/// The longest time that a cluster may take to serve all writes again, in milliseconds.
const RECOVERS_WITHIN: u64 = 20_000;
/// The time for which the cluster runs on after it reports a loss, in milliseconds. The rule must still hold then.
const NAMED_FOR: u64 = 2_000;

/// The outcome of a case that passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All acknowledged writes are served.
    Served,
    /// Some writes are not served. The loss is reported, and no intact copy is erased.
    Named,
}

/// The writes whose values occur in these bytes, each with its offset.
pub(super) fn writes_in(bytes: &[u8]) -> impl Iterator<Item = (Register, usize)> {
    let [_, _, fixed @ ..] = value(0).to_le_bytes();
    let candidates = (2..bytes.len()).filter(move |at| bytes[*at] == fixed[0] && bytes[*at..].starts_with(&fixed));
    candidates.map(|at| (Register::from_le_bytes([bytes[at - 2], bytes[at - 1]]), at - 2))
}

/// The writes in the log and the snapshots of these folders. The cases wipe the values in every file that they damage.
pub(super) fn held<'a>(folders: impl IntoIterator<Item = &'a DataFolder>) -> BTreeSet<Register> {
    let mut held = BTreeSet::new();
    for storage in folders.into_iter().flat_map(|folder| folder.disk.handles()) {
        for name in storage.names().iter().filter(|name| !name.ends_with("spare") && !name.ends_with("unfinished")) {
            held.extend(writes_in(&storage.content(name).unwrap_or_default()).map(|(register, _)| register));
        }
    }
    held
}

impl Cluster {
    /// The writes on all disks.
    pub(super) fn held(&self) -> BTreeSet<Register> {
        held(self.machines.iter().map(|machine| &machine.folder).chain(&self.moved_aside))
    }

    /// Runs the cluster until it is repaired or reports a loss, and checks the rule. `held` are the writes that
    /// survived the fault.
    pub(super) fn judge(&mut self, held: &BTreeSet<Register>, must_repair: bool) -> Verdict<Outcome> {
        self.pass_until(RECOVERS_WITHIN, |cluster| cluster.is_repaired() || (!must_repair && cluster.names_a_loss()))?;
        if !self.is_repaired() {
            self.pass(NAMED_FOR)?;
        }
        self.verdict(held, must_repair).map_err(|broken| format!("{broken}\n{}", self.describe()))
    }

    fn verdict(&mut self, held: &BTreeSet<Register>, must_repair: bool) -> Verdict<Outcome> {
        let serving = self.serving();
        let still_held = self.held();
        let is_served =
            |register: &Register| !serving.is_empty() && serving.iter().all(|member| has(member, *register));
        let unserved: Vec<Register> = self.acknowledged.keys().copied().filter(|write| !is_served(write)).collect();
        // Without a quorum, `status` names the members that are missing, or the reason why empty members wait.
        let names_a_cause =
            |status: Status| lacks_quorum(&status) || (status.applied == 0 && status.obstacle.is_some());
        let lacks_members = serving.is_empty() && self.statuses().any(names_a_cause);
        let names_a_loss = self.names_a_loss();
        for register in &unserved {
            if held.contains(register) && !still_held.contains(register) {
                return Err(format!("the last copy of write {register} is erased"));
            }
            if must_repair {
                return Err(format!("write {register} is not served, although each write had an intact copy"));
            }
            let was_named = self.acknowledged.get_mut(register).expect("the write is acknowledged");
            *was_named |= names_a_loss;
            if !*was_named && !lacks_members {
                return Err(format!("write {register} is not served, and no status says so"));
            }
        }
        Ok(if unserved.is_empty() { Outcome::Served } else { Outcome::Named })
    }

    /// The members of production that answer clients.
    pub(super) fn serving(&self) -> Vec<&Member> {
        let members = self.production().into_iter().filter_map(|machine| self.member(machine));
        members.filter(|member| member.status().can_read).collect()
    }

    fn statuses(&self) -> impl Iterator<Item = Status> {
        self.production().into_iter().filter_map(|machine| self.member(machine)).map(Member::status)
    }

    fn names_a_loss(&self) -> bool {
        self.statuses().any(|status| status.loss.is_some())
    }

    /// Whether each member that runs is a voter that serves all writes.
    fn is_repaired(&self) -> bool {
        let serving = self.serving();
        let is_current = |member: &&Member| {
            let state = member.published().state;
            let members = member.published().members;
            let votes = members.get(member.status().id).is_some_and(|own| own.voter) && !members.changing;
            let mut due = self.acknowledged.iter().filter(|(_, was_named)| !**was_named);
            votes && due.all(|(register, _)| Registers::read(&state, *register).is_some())
        };
        !serving.is_empty() && serving.len() == self.statuses().count() && serving.iter().all(is_current)
    }

    fn describe(&self) -> String {
        let mut text = String::new();
        for Machine { id, process, refusal, folder, .. } in &self.machines {
            let standing = process.as_ref().map(|process| {
                let Status { role, term, applied, loss, obstacle, .. } = process.member.status();
                let raft = process.member.raft();
                let last = raft.last();
                let missing = raft.missing();
                format!(
                    "{role:?} in term {term}, applied {applied} of {last}, misses {missing:?}, {loss:?}, {obstacle:?}"
                )
            });
            let standing = standing.or(refusal.clone()).unwrap_or_else(|| "down".to_owned());
            let _ = writeln!(text, "  m{id}, number {:x}: {standing}", folder.number.0);
        }
        text
    }
}

fn has(member: &Member, register: Register) -> bool {
    Registers::read(&member.published().state, register) == Some(value(register))
}

fn lacks_quorum(status: &Status) -> bool {
    let voters = || status.members.iter().filter(|member| member.voter);
    voters().filter(|member| member.connected).count() <= voters().count() / 2
}
