//! Conversion of the old servers' answers into rows and commands, with the checks of the serving side. The import and the bridge
//! share it. Knows no HTTP, and changes no state.

mod accounts;
mod configs;
mod naming;

use std::collections::BTreeMap;

pub(crate) use self::accounts::*;
pub(crate) use self::configs::*;
pub(crate) use self::naming::*;

/// Items that are left out, and remarks about others.
#[derive(Default)]
pub(crate) struct Findings {
    /// The cause for each subject.
    pub(crate) refused: BTreeMap<String, String>,
    pub(crate) notes: Vec<String>,
}

impl Findings {
    /// The value, or `None` after a refusal.
    pub(crate) fn take<T>(&mut self, subject: &str, checked: Result<T, impl ToString>) -> Option<T> {
        checked.map_err(|cause| self.refused.insert(subject.to_owned(), cause.to_string())).ok()
    }

    /// A line for each refusal.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = String> {
        self.refused.iter().map(|(subject, cause)| format!("{subject:?}: {cause}"))
    }
}
