//! Answers to `conclave why counter/NAME`, from the state and the record of decisions. Changes nothing.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::State;

use crate::tables::{self, DECISIONS, TOTALS};

pub(crate) const SUBJECTS: &[SubjectForm] = &[SubjectForm { form: "NAME", meaning: "a counter, by its name" }];

pub(crate) fn explain(state: &State, name: &str) -> Result<Explanation, UnknownSubject> {
    let decisions = DECISIONS.about(state, name);
    let summary = match state.get(TOTALS, name.as_bytes()) {
        Some(row) => format!("Counter {name} has the total {}.", tables::decode(row.value())),
        None if decisions.is_empty() => return Err(UnknownSubject::NotFound(format!("counter {name}"))),
        None => format!("Counter {name} is deleted."),
    };
    Ok(Explanation::new(summary, decisions))
}
