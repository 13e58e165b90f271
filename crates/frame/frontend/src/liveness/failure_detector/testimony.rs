//! Counts the members that see a failure too, as a plain value. It does no I/O and reads no clock.

use std::fmt;

use super::Outcome;

/// The members' view of one failure, by their names. As text, it fits the record of a decision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Testimony {
    /// A quorum has replied, and either no member dissents or a majority of the observers agrees.
    pub is_confirmed: bool,
    /// The members that see the failure, the asking one first.
    pub agreeing: Vec<String>,
    /// The members that do not see it.
    pub dissenting: Vec<String>,
    /// The members that gave no answer, or do not know the process.
    pub silent: Vec<String>,
}

/// The reply of one voter.
#[derive(Clone, Copy, Debug)]
pub(super) enum Statement {
    Saw(Outcome),
    /// It is too old, or does not serve the protocol.
    CannotObserve,
    Silent,
}

/// A testimony while the replies come in.
pub(super) struct Tally {
    seen: Outcome,
    /// The voters beside the asking member.
    others: usize,
    awaited: usize,
    testimony: Testimony,
}

impl Tally {
    pub(super) fn new(own_name: String, seen: Outcome, others: usize) -> Tally {
        let testimony = Testimony { agreeing: vec![own_name], ..Testimony::default() };
        Tally { seen, others, awaited: others, testimony }
    }

    pub(super) fn count(&mut self, name: String, statement: Statement) {
        self.awaited -= 1;
        match statement {
            Statement::CannotObserve | Statement::Saw(Outcome::Unresolved) => {}
            // Silence does not confirm a refusal: only a refusal tells a dead process from a paused one.
            Statement::Saw(outcome) if [self.seen, Outcome::Refused].contains(&outcome) => {
                self.testimony.agreeing.push(name);
            }
            Statement::Saw(_) => self.testimony.dissenting.push(name),
            Statement::Silent => self.testimony.silent.push(name),
        }
    }

    /// Whether no further reply can change the result.
    pub(super) fn is_certain(&self) -> bool {
        let Testimony { agreeing, dissenting, .. } = &self.testimony;
        self.awaited == 0 || self.is_confirmed() || agreeing.len() + self.awaited <= dissenting.len()
    }

    fn is_confirmed(&self) -> bool {
        let Testimony { agreeing, dissenting, silent, .. } = &self.testimony;
        let has_quorum = 2 * (silent.len() + self.awaited) <= self.others;
        let against = dissenting.len() + self.awaited;
        // A silent member may be unable to observe, so it counts against a death only beside a dissent.
        has_quorum && (against == 0 || agreeing.len() > against + silent.len())
    }

    pub(super) fn finish(self) -> Testimony {
        Testimony { is_confirmed: self.is_confirmed(), ..self.testimony }
    }
}

impl fmt::Display for Testimony {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts =
            [("seen by", &self.agreeing), (", but not by", &self.dissenting), ("; no answer from", &self.silent)];
        for (words, names) in parts {
            match &names[..] {
                [] => {}
                [only] => write!(formatter, "{words} {only}")?,
                [first @ .., last] => write!(formatter, "{words} {} and {last}", first.join(", "))?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Answered, Refused, Unanswered, Unresolved};
    use super::Statement::{CannotObserve, Saw, Silent};
    use super::*;

    /// The result, which must be certain after exactly these replies.
    #[track_caller]
    fn after(seen: Outcome, voters: usize, statements: &[Statement]) -> Testimony {
        let mut tally = Tally::new("m1".to_owned(), seen, voters - 1);
        for (number, statement) in (2..).zip(statements) {
            assert!(!tally.is_certain());
            tally.count(format!("m{number}"), *statement);
        }
        assert!(tally.is_certain());
        tally.finish()
    }

    #[test]
    fn a_majority_confirms_without_waiting_for_the_rest() {
        assert!(after(Refused, 1, &[]).is_confirmed);
        assert!(after(Refused, 3, &[Saw(Refused)]).is_confirmed);
        assert!(after(Unanswered, 3, &[Silent, Saw(Refused)]).is_confirmed);
        let testimony = after(Unanswered, 5, &[Saw(Answered), Silent, Saw(Unanswered), Saw(Unanswered)]);
        assert!(testimony.is_confirmed);
        assert_eq!(testimony.to_string(), "seen by m1, m4 and m5, but not by m2; no answer from m3");
    }

    #[test]
    fn one_observer_is_not_enough() {
        for statements in [[Saw(Answered); 2], [Saw(Answered), Silent], [Silent; 2], [Saw(Unanswered); 2]] {
            assert!(!after(Refused, 3, &statements).is_confirmed, "{statements:?}");
        }
        assert!(!after(Refused, 5, &[Saw(Refused), Saw(Answered), Silent, Silent]).is_confirmed);
        assert!(!after(Refused, 2, &[Silent]).is_confirmed);
        assert!(!after(Refused, 5, &[Saw(Refused), Silent, Silent, Silent]).is_confirmed);
    }

    #[test]
    fn a_member_that_cannot_resolve_the_name_neither_agrees_nor_dissents() {
        assert!(!after(Unanswered, 3, &[Saw(Unresolved), Saw(Answered)]).is_confirmed);
        assert_eq!(after(Unanswered, 3, &[Saw(Unresolved); 2]), after(Unanswered, 3, &[CannotObserve; 2]));
    }

    #[test]
    fn members_that_cannot_observe_count_only_for_the_quorum() {
        assert!(after(Refused, 3, &[CannotObserve; 2]).is_confirmed);
        assert!(after(Refused, 3, &[CannotObserve, Silent]).is_confirmed);
        assert!(!after(Refused, 3, &[CannotObserve, Saw(Answered)]).is_confirmed);
    }
}
