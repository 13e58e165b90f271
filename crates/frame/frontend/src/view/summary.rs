//! Summary of a protocol: a few figures, and its open problems.

use serde::{Deserialize, Serialize};

use super::value::{Fields, Value, cut};

/// The subjects that a problem keeps as examples.
const SUBJECTS_MAX: usize = 3;

/// Figures and open problems.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Figures of the replicated state. They fit on one line, and have no names of users' data.
    pub figures: Fields,
    /// Open problems, one of each kind and [limit](Problem::limit).
    pub problems: Vec<Problem>,
}

impl Summary {
    /// Adds a figure. Its name is in snake case, with the unit.
    #[must_use]
    pub fn figure(mut self, name: &'static str, value: impl Into<Value>) -> Summary {
        self.figures.push(name, value.into());
        self
    }

    /// Adds a problem, unless its count is 0.
    #[must_use]
    pub fn problem(mut self, problem: Problem) -> Summary {
        if problem.count > 0 {
            self.problems.push(problem);
        }
        self
    }

    /// The figure with this name.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.figures.get(name)
    }

    /// The cases of the problem of this kind.
    #[must_use]
    pub fn count(&self, kind: &str) -> u64 {
        self.problems.iter().filter(|problem| problem.kind == kind).map(|problem| problem.count).sum()
    }
}

/// The urgency of a problem. The most urgent is the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// An operator must act now: clients fail or soon will, or data are at risk.
    Critical,
    /// Redundancy is reduced, or a limit is near.
    Warning,
}

impl Severity {
    /// Its name in JSON and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
        }
    }
}

/// All cases of one kind of trouble that needs a person. It is one series of the metric `conclave_problems`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Its name for programs, in snake case: `replicas_behind`.
    pub kind: String,
    /// Its urgency.
    pub severity: Severity,
    /// The number of cases.
    pub count: u64,
    /// A phrase without users' data that reads well before the count: "replicas that are behind".
    pub text: String,
    /// One sentence that says what to do.
    pub advice: String,
    /// The first few cases, as [`crate::Description::explain`] accepts them.
    pub subjects: Vec<String>,
    /// The subjects are causes in words instead, which `conclave why` does not take.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lists_causes: bool,
    /// The limit that has refused clients. The subjects are then these clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// Only this member knows it. Other problems follow from the replicated state.
    pub is_local: bool,
    /// The cluster itself fails at its work. Other problems of a protocol are those of its applications, brokers or workers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_cluster: bool,
}

impl Problem {
    /// A [`Severity::Critical`] problem without a case yet.
    #[must_use]
    pub fn critical(kind: &'static str, text: &str, advice: &str) -> Problem {
        Problem { severity: Severity::Critical, ..Problem::warning(kind, text, advice) }
    }

    /// A [`Severity::Warning`] without a case yet.
    #[must_use]
    pub fn warning(kind: &'static str, text: &str, advice: &str) -> Problem {
        Problem {
            kind: kind.to_owned(),
            severity: Severity::Warning,
            count: 0,
            text: cut(text),
            advice: cut(advice),
            subjects: Vec::new(),
            lists_causes: false,
            limit: None,
            is_local: false,
            is_of_cluster: false,
        }
    }

    /// Counts one case. `subject` is called only for the first three.
    pub fn add(&mut self, subject: impl FnOnce() -> String) {
        self.count += 1;
        if self.subjects.len() < SUBJECTS_MAX {
            self.subjects.push(cut(&subject()));
        }
    }

    /// Counts further cases, without subjects.
    #[must_use]
    pub fn with_count(mut self, count: u64) -> Problem {
        self.count += count;
        self
    }

    /// Marks a problem that only this member knows. `conclave status` takes the others from the most current member alone.
    #[must_use]
    pub fn local(self) -> Problem {
        Problem { is_local: true, ..self }
    }

    /// Marks a problem in which the cluster itself fails at its work. It changes the verdict of the console.
    #[must_use]
    pub fn of_cluster(self) -> Problem {
        Problem { is_of_cluster: true, ..self }
    }
}
