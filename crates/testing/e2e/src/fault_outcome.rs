//! The outcome of a scenario of the fault lab, and the rule by which Conclave's is worse than the original's.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The harm that outlasts a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses {
    /// The writes or instances that the audit has checked.
    pub checked: u64,
    /// Acknowledged writes that are gone.
    pub lost_writes: u64,
    /// Locks that were free while their holder still relied on them, and masters that took writes beside another one.
    pub double_holders: u64,
    /// Instances, routes, leases and sessions that ended while their owner lived.
    pub dropped: u64,
}

impl Losses {
    fn counts(self) -> [(u64, &'static str); 3] {
        [(self.lost_writes, "lost"), (self.double_holders, "double"), (self.dropped, "dropped")]
    }
}

impl std::iter::Sum for Losses {
    fn sum<I: Iterator<Item = Losses>>(all: I) -> Losses {
        all.fold(Losses::default(), |sum, next| Losses {
            checked: sum.checked + next.checked,
            lost_writes: sum.lost_writes + next.lost_writes,
            double_holders: sum.double_holders + next.double_holders,
            dropped: sum.dropped + next.dropped,
        })
    }
}

/// The measurements of one scenario on one side.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The result of the audit.
    pub losses: Losses,
    /// The longest time in which one client got no service.
    pub gap_seconds: f64,
    /// The requests of all clients that ended with an error or a timeout.
    pub failed_requests: usize,
    /// The services that were still missing at the end of the fault.
    pub missing: Vec<String>,
    /// The reason why service or full redundancy did not return after the fault.
    pub not_recovered: Option<String>,
    /// The kinds of problems that `conclave status` showed.
    pub problems: BTreeSet<String>,
    /// The services that were missing for 15 s while `conclave status` named no cause.
    pub unexplained: BTreeSet<String>,
}

impl Outcome {
    /// The ways in which this outcome is worse than `bar`.
    ///
    /// Two runs do not send the same number of writes. So where both lose some, a difference of a tenth does not count.
    #[must_use]
    pub fn worse_than(&self, bar: &Outcome) -> Vec<String> {
        let allowed =
            Losses { lost_writes: bar.losses.lost_writes.saturating_add(bar.losses.lost_writes / 10), ..bar.losses };
        let counts = self.losses.counts().into_iter().zip(allowed.counts());
        let mut faults: Vec<String> = counts
            .filter(|((own, _), (allowed, _))| own > allowed)
            .map(|((own, name), (allowed, _))| format!("{own} {name}, and the limit is {allowed}"))
            .collect();
        if bar.missing.is_empty() && !self.missing.is_empty() {
            faults.push(format!("no service while the fault lasts: {}", self.missing.join(", ")));
        }
        match (&self.not_recovered, &bar.not_recovered) {
            (Some(reason), None) => faults.push(format!("no recovery: {reason}")),
            (None, _) if self.losses.checked == 0 => faults.push("the audit has checked nothing".to_owned()),
            _ => {}
        }
        faults.extend(self.unexplained.iter().map(|service| format!("`conclave status` names no cause: {service}")));
        faults
    }
}

/// A cell of the table: the seconds without service, then the losses.
impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.not_recovered, self.missing.is_empty()) {
            (Some(_), _) => write!(formatter, "stuck")?,
            (None, false) => write!(formatter, "down")?,
            (None, true) => write!(formatter, "{:.0}", self.gap_seconds)?,
        }
        let mut losses = self.losses.counts().into_iter().filter(|(count, _)| *count > 0);
        losses.try_for_each(|(count, name)| write!(formatter, ", {count} {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::{Losses, Outcome};

    fn losing(lost_writes: u64) -> Outcome {
        Outcome { losses: Losses { checked: 1000, lost_writes, ..Losses::default() }, ..Outcome::default() }
    }

    #[test]
    fn one_lost_write_is_worse_than_none() {
        assert_eq!(losing(1).worse_than(&losing(0)), ["1 lost, and the limit is 0"]);
        assert!(losing(110).worse_than(&losing(100)).is_empty());
        assert_eq!(losing(111).worse_than(&losing(100)).len(), 1);
    }

    #[test]
    fn an_outage_is_worse_only_where_the_original_recovers() {
        let down = Outcome { missing: vec!["writes".to_owned()], ..losing(0) };
        let stuck = Outcome { not_recovered: Some("no master".to_owned()), ..down.clone() };
        assert_eq!(down.worse_than(&losing(0)), ["no service while the fault lasts: writes"]);
        assert_eq!(stuck.worse_than(&down), ["no recovery: no master"]);
        assert!(down.worse_than(&down).is_empty() && stuck.worse_than(&stuck).is_empty());
    }

    #[test]
    fn the_original_excuses_neither_a_silent_status_nor_an_empty_audit() {
        let silent = Outcome { unexplained: ["writes".to_owned()].into(), ..losing(0) };
        assert_eq!(silent.worse_than(&silent), ["`conclave status` names no cause: writes"]);
        assert_eq!(Outcome::default().worse_than(&Outcome::default()), ["the audit has checked nothing"]);
    }
}
