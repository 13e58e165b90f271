//! Coverage of simulations: counts of events, faults and invariant checks.

use std::collections::BTreeMap;
use std::fmt;

use crate::fault::Fault;
use crate::invariants::Invariant;

/// The state of the ensemble when a fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// No member leads.
    NoLeader,
    /// The leader has no uncommitted entry.
    Idle,
    /// The leader has uncommitted entries.
    Busy,
    /// Several members act as leaders, in different terms.
    Rivals,
}

/// Counts by name.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    counts: BTreeMap<&'static str, u64>,
    greatest: BTreeMap<&'static str, u64>,
    faults: BTreeMap<Fault, u64>,
    situations: BTreeMap<(Fault, Situation), u64>,
    invariants: BTreeMap<Invariant, u64>,
}

/// The events that must occur in each large campaign. A campaign without one of them has left that path untested.
const ESSENTIAL: &[&str] = &[
    "damage found by the scrub",
    "damaged segments purged",
    "crashes during a write",
    "decisions in the background",
    "disks found full",
    "disks intact at the end",
    "disks with free space again",
    "elections won",
    "entries committed",
    "entries overwritten",
    "leases expired",
    "log failures",
    "messages buffered during a handshake",
    "reads answered",
    "reads of the log for peers",
    "reads of the log to apply",
    "registers found linearizable by search",
    "requests acknowledged",
    "requests not applied",
    "requests of unknown outcome",
    "requests refused",
    "snapshots received",
    "snapshots resumed",
    "starts from a snapshot",
    "starts killed",
    "starts that could not read",
    "starts that found damage",
    "starts that lacked acknowledged entries",
    "states dropped for a snapshot",
    "writes given up",
];

impl Coverage {
    /// The names of the essential events, the faults and the invariant checks that never occurred.
    #[must_use]
    pub fn never(&self) -> Vec<&'static str> {
        let essential = ESSENTIAL.iter().copied().filter(|name| self.of(name) == 0);
        let faults = Fault::ALL.iter().filter(|fault| self.of_fault(**fault) == 0).map(|fault| fault.name());
        let checked = |invariant: &Invariant| self.invariants.get(invariant).is_some_and(|&count| count > 0);
        let unseen = Invariant::ALL.iter().filter(|invariant| !checked(invariant)).map(|invariant| invariant.name());
        essential.chain(faults).chain(unseen).collect()
    }

    /// Increments a counter.
    pub fn count(&mut self, name: &'static str) {
        self.add(name, 1);
    }

    /// Increments a counter if the condition holds. The counter appears in the report in either case.
    pub fn count_if(&mut self, condition: bool, name: &'static str) {
        self.add(name, u64::from(condition));
    }

    /// Adds `count` to a counter.
    pub fn add(&mut self, name: &'static str, count: u64) {
        *self.counts.entry(name).or_default() += count;
    }

    /// Records the maximum of the values with this name.
    pub fn greatest(&mut self, name: &'static str, value: u64) {
        let greatest = self.greatest.entry(name).or_default();
        *greatest = value.max(*greatest);
    }

    /// Counts a fault.
    pub fn fault(&mut self, fault: Fault, situation: Situation) {
        *self.faults.entry(fault).or_default() += 1;
        *self.situations.entry((fault, situation)).or_default() += 1;
    }

    /// The count of a name.
    #[must_use]
    pub fn of(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }

    /// The number of injected faults of one kind.
    #[must_use]
    pub fn of_fault(&self, fault: Fault) -> u64 {
        self.faults.get(&fault).copied().unwrap_or(0)
    }

    /// The number of all injected faults.
    #[must_use]
    pub fn faults(&self) -> u64 {
        self.faults.values().sum()
    }

    /// The number of kinds of fault that were injected.
    #[must_use]
    pub fn fault_kinds(&self) -> usize {
        self.faults.len()
    }

    /// Adds counts of invariant checks.
    pub fn add_checks(&mut self, checks: Vec<(Invariant, u64)>) {
        for (invariant, count) in checks.into_iter().filter(|&(_, count)| count > 0) {
            *self.invariants.entry(invariant).or_default() += count;
        }
    }

    /// The number of checked invariants, and the total number of checks.
    #[must_use]
    pub fn checks(&self) -> (usize, u64) {
        (self.invariants.len(), self.invariants.values().sum())
    }

    /// Lists all faults and invariants, one on each line.
    #[must_use]
    pub fn list() -> String {
        let faults = Fault::ALL.iter().map(|fault| format!("  {:<34}{}\n", fault.name(), fault.meaning()));
        let invariants =
            Invariant::ALL.iter().map(|invariant| format!("  {:<46}{}\n", invariant.name(), invariant.meaning()));
        format!(
            "{} kinds of fault\n{}{} invariants\n{}",
            Fault::ALL.len(),
            faults.collect::<String>(),
            Invariant::ALL.len(),
            invariants.collect::<String>()
        )
    }

    /// Adds the counts of another simulation.
    pub fn merge(&mut self, other: &Coverage) {
        for (&name, &count) in &other.counts {
            self.add(name, count);
        }
        for (&name, &value) in &other.greatest {
            self.greatest(name, value);
        }
        for (&fault, &count) in &other.faults {
            *self.faults.entry(fault).or_default() += count;
        }
        for (&invariant, &count) in &other.invariants {
            *self.invariants.entry(invariant).or_default() += count;
        }
        for (&pair, &count) in &other.situations {
            *self.situations.entry(pair).or_default() += count;
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, count) in &self.counts {
            writeln!(formatter, "  {count:>12}  {name}")?;
        }
        for (name, value) in &self.greatest {
            writeln!(formatter, "  {value:>12}  {name}")?;
        }
        let (checked, checks) = self.checks();
        writeln!(formatter, "invariants: {checked} of {}, checked {checks} times", Invariant::ALL.len())?;
        for (invariant, count) in &self.invariants {
            writeln!(formatter, "  {count:>12}  {}", invariant.name())?;
        }
        let kinds = self.faults.len();
        let pairs = self.situations.len();
        let all = Fault::ALL.len();
        writeln!(formatter, "faults: {kinds} of {all} kinds, {pairs} pairs of kind and situation")?;
        for (fault, count) in &self.faults {
            let by = |situation| self.situations.get(&(*fault, situation)).copied().unwrap_or(0);
            let none = by(Situation::NoLeader);
            let idle = by(Situation::Idle);
            let busy = by(Situation::Busy);
            let rivals = by(Situation::Rivals);
            let name = fault.name();
            writeln!(
                formatter,
                "  {count:>12}  {name:<32} no leader {none:>7}, idle {idle:>7}, busy {busy:>7}, rivals {rivals:>5}"
            )?;
        }
        Ok(())
    }
}
