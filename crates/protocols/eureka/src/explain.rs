//! Answers to `conclave why eureka/SUBJECT`, from the registry and its decision log. Changes nothing.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use registry::eureka::{self, Scope};
use state::State;

use crate::settings::Settings;

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] = &[eureka::APPLICATION_SUBJECT, eureka::INSTANCE_SUBJECT];

/// Explains an application or one of its instances.
///
/// Every member explains, also one without settings for Eureka. So the namespace and the group are those of Eureka's last write.
pub(crate) fn explain(state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
    let scope = eureka::last_scope(state).unwrap_or_else(|| {
        let defaults = Settings::default();
        Scope::new(&defaults.namespace, &defaults.group)
    });
    eureka::explain(state, &scope, subject)
}
