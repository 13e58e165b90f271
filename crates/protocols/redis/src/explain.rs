//! Answers to `conclave why redis/KEY`, from the state and the record of decisions. Shows no value, and changes nothing.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::State;

use crate::tables::{DECISIONS, Data, Entry, KEYS, OTHER_KEYS};
use crate::view::remaining_milliseconds;

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] =
    &[SubjectForm { form: "KEY", meaning: "a lock or another key; db1:KEY is one of database 1" }];

/// Explains a key. Only its expiries have records.
pub(crate) fn explain(state: &State, key: &str) -> Result<Explanation, UnknownSubject> {
    let decisions = DECISIONS.about(state, key);
    let row = [KEYS, OTHER_KEYS].into_iter().find_map(|table| state.get(table, key.as_bytes()));
    let Some(entry) = row.map(Entry::of) else {
        if decisions.is_empty() {
            return Err(UnknownSubject::NotFound(format!("Redis key {key}")));
        }
        let mut explanation = Explanation::new(format!("Key {key} does not exist."), decisions);
        explanation.answer.push("A client may have set and deleted it since: that leaves no record.".to_owned());
        return Ok(explanation);
    };
    let size = match &entry.data {
        Data::String(bytes) => format!("bytes: {}", bytes.len()),
        collection => format!("elements: {}", collection.elements()),
    };
    let end = match remaining_milliseconds(state, &entry) {
        Some(left) => format!("It expires in about {left} ms, unless a client renews it."),
        None => "It has no TTL, so it stays until a client deletes it.".to_owned(),
    };
    let mut explanation = Explanation::new(format!("Key {key} is a {} ({size}).", entry.data.type_name()), decisions);
    explanation.answer.insert(1, end);
    Ok(explanation)
}
