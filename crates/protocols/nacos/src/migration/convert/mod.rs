//! Conversion of the old servers' answers into rows and commands, with the checks of the serving side. The import and the bridge
//! share it. Changes no state.

mod accounts;
mod configs;
mod naming;

use std::collections::BTreeMap;

pub(crate) use self::accounts::*;
pub(crate) use self::configs::*;
pub(crate) use self::naming::*;
use super::client::{Failure, Refusal, RefusalKind};

/// Items that are left out, and remarks about others.
#[derive(Default)]
pub(crate) struct Findings {
    /// The cause for each subject.
    pub(crate) refused: BTreeMap<String, Refusal>,
    pub(crate) notes: Vec<String>,
}

impl Findings {
    pub(crate) fn refuse(&mut self, subject: String, cause: impl Into<Refusal>) {
        self.refused.insert(subject, cause.into());
    }

    /// The value, or `None` after a refusal.
    pub(crate) fn take<T>(&mut self, subject: &str, checked: Result<T, impl Into<Refusal>>) -> Option<T> {
        checked.map_err(|cause| self.refuse(subject.to_owned(), cause)).ok()
    }

    pub(crate) fn has(&self, kind: RefusalKind) -> bool {
        self.refused.values().any(|refusal| refusal.kind == kind)
    }

    /// A line for each refusal.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = String> {
        self.refused.iter().map(|(subject, cause)| format!("{subject:?}: {cause}"))
    }
}

/// Notes the refusal of one item, and passes any other failure on.
pub(crate) fn keep_refusal<T>(
    findings: &mut Findings,
    subject: &str,
    outcome: Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    match outcome {
        Err(broken @ Failure::Broken(_)) => Err(broken),
        outcome => Ok(findings.take(subject, outcome)),
    }
}

/// Notes a namespace whose ID the server refuses. Any other failure of a list is passed on, since it hides unknown items.
pub(crate) fn keep_illegal<T>(
    findings: &mut Findings,
    namespace: &str,
    listed: Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    match listed {
        Err(failure) if !failure.is_illegal() => Err(failure),
        listed => Ok(findings.take(&crate::tables::namespaces::subject(namespace), listed)),
    }
}
