//! Enumeration of the cases of recovery: all of them, not a sample. Members, logs, snapshots and repairs are real.
//! Disks are in memory, and network and disks take no time.
//!
//! | module | job |
//! |---|---|
//! | `cluster`, `machine` | members with `membership.auto_join`, their connections and their disks |
//! | `oracle` | the rule: each acknowledged write is served, or its loss is reported and no copy is erased |
//! | `damage` | the families of damaged entries and files, of crashes during a repair, and of second faults |
//! | `sequences` | the family of lost disks, old copies, joins, drills, recoveries and restores |

mod cluster;
mod damage;
mod machine;
mod oracle;
mod sequences;

pub use self::oracle::Outcome;

/// A result whose error describes the broken rule.
type Verdict<T = ()> = Result<T, String>;

/// A numbered set of cases.
pub struct Family {
    /// The family's name on the command line.
    pub name: &'static str,
    /// The number of its cases.
    pub cases: u64,
    /// Builds the initial cluster that the cases share.
    prepare: fn() -> Verdict<Case>,
}

/// Runs the case with a number.
type Case = Box<dyn Fn(u64) -> Verdict<Outcome>>;

/// All families. The first is that of Alagappan et al. (FAST 2018): four entries on three members, damaged in all 4,096
/// ways.
pub const FAMILIES: [Family; 9] = [
    Family { name: "entries", cases: 1 << 12, prepare: damage::equal_logs },
    Family { name: "lagging", cases: 1 << 10, prepare: damage::lagging_member },
    Family { name: "uncommitted", cases: 1 << 13, prepare: damage::uncommitted_entry },
    Family { name: "terms", cases: 1 << 12, prepare: damage::two_terms },
    Family { name: "files", cases: damage::FILE_CASES, prepare: damage::files },
    Family { name: "crashes", cases: damage::CRASH_CASES, prepare: damage::crashes },
    Family { name: "second-faults", cases: damage::SECOND_FAULT_CASES, prepare: damage::second_faults },
    Family { name: "folders", cases: 1 << 12, prepare: damage::merged_folders },
    Family { name: "sequences", cases: sequences::CASES, prepare: || Ok(Box::new(sequences::run)) },
];

/// The cases of a run, by their outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// See [`Outcome::Served`].
    pub served: u64,
    /// See [`Outcome::Named`].
    pub named: u64,
}

impl Family {
    /// Runs these cases.
    ///
    /// # Errors
    /// The first case that breaks the rule of `oracle`, and the command that repeats it.
    pub fn run(&self, numbers: impl IntoIterator<Item = u64>) -> Result<Tally, String> {
        let case = (self.prepare)()?;
        let name = self.name;
        let mut tally = Tally::default();
        for number in numbers {
            match case(number) {
                Ok(Outcome::Served) => tally.served += 1,
                Ok(Outcome::Named) => tally.named += 1,
                Err(broken) => {
                    return Err(format!(
                        "{name}, case {number}: {broken}repeat it with: cargo xtask recovery {name} {number}"
                    ));
                }
            }
        }
        Ok(tally)
    }
}
