//! The list of a member's ports with the rights of a stranger, and the problem of an open port.

use frontend::view::Problem;
use serde::{Deserialize, Serialize};

/// The kind of that problem.
pub(crate) const OPEN_PORTS: &str = "open_ports";

/// The kind of the problem of [`PortAccess::warnings`].
pub(crate) const WIDE_ACCESS: &str = "wide_access";

/// One port of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortAccess {
    /// Its name in `[[members]]`, or the key of its address.
    pub port: String,
    /// The addresses at which it listens, separated by commas.
    pub address: String,
    /// The end of the sentence "a stranger can".
    pub stranger_can: String,
    /// A stranger on another machine can change data there.
    pub is_open: bool,
    /// Its clients need credentials.
    pub is_guarded: bool,
    /// A sentence for each setting that lets more clients in than it seems to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The step of the setup without which each client certificate has all rights, as a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_step: Option<String>,
}

/// The open ports, if another port is guarded: its operator then takes the cluster for secure.
#[must_use]
pub fn open_beside_guarded(ports: &[PortAccess]) -> Problem {
    let advice = "An anonymous client can fill the quota there, or reach the guarded data. Give each a login (peer: TLS) or remove it: \
                  see docs/security.md.";
    let mut problem = Problem::warning(OPEN_PORTS, "open ports beside guarded ones", advice).local();
    if ports.iter().any(|port| port.is_guarded) {
        ports.iter().filter(|port| port.is_open).for_each(|port| problem.add(|| port.port.clone()));
    }
    problem
}

/// The ports that have warnings.
pub(crate) fn wide_access(ports: &[PortAccess]) -> Problem {
    let advice: Vec<String> =
        ports.iter().flat_map(|port| &port.warnings).map(|warning| format!("{warning}.")).collect();
    let mut problem = Problem::warning(WIDE_ACCESS, "ports that let more clients in than it seems", &advice.join(" "));
    ports.iter().filter(|port| !port.warnings.is_empty()).for_each(|port| problem.add(|| port.port.clone()));
    problem.local()
}

/// The ports that have an open step. No alert has this problem, because a cluster with one application may stay so.
pub(crate) fn open_steps(ports: &[PortAccess]) -> Option<Problem> {
    let mut steps: Vec<&str> = ports.iter().filter_map(|port| port.open_step.as_deref()).collect();
    steps.dedup();
    let advice = format!("{} See docs/security.md.", steps.join(" "));
    let mut problem = Problem::warning("open_steps", "ports on which each client certificate has all rights", &advice);
    ports.iter().filter(|port| port.open_step.is_some()).for_each(|port| problem.add(|| port.port.clone()));
    (problem.count > 0).then_some(problem)
}
