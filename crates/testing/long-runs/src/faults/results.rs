//! The newest outcome of each scenario on disk, the verdict on it, and the table of all.

use std::path::{Path, PathBuf};

use conclave_e2e::fault_outcome::{Losses, Outcome};

use super::scenario::Scenario;
use super::system::{Engines, Side, System};

/// Parts of the names of scenarios, each with parts of the kinds of problems that fit. The first match counts.
const CAUSES: [(&str, &[&str]); 7] = [
    ("clients-cut", &["clients_unreachable", "instances_held"]),
    ("quorum-lost", &["no_quorum"]),
    ("disk-full", &["disk"]),
    ("sync-stalled", &["stalled"]),
    (
        "primary",
        &["sets_", "master", "replicas", "primar", "broker", "partitions", "stalled_followers", "leader_cannot_reach"],
    ),
    ("engines", &["sets_", "primar", "broker", "partitions", "clients_unreachable"]),
    ("", &["_links", "_members", "cannot_join", "lost_entries", "clock_skew", "leader_cannot_reach"]),
];

/// The folder with outcomes and logs.
pub(super) struct Results<'a>(pub(super) &'a Path);

impl Results<'_> {
    /// The folder for the logs of the lab that begins with this scenario.
    pub(super) fn logs(&self, system: &System, side: Side, scenario: &Scenario) -> PathBuf {
        self.0.join(system.name).join(side.name()).join(scenario.name)
    }

    /// The file of an outcome. `cargo xtask` gives a fingerprint of the lab and the originals, so a change of either voids it.
    pub(super) fn file(&self, system: &System, side: Side, scenario: &Scenario) -> PathBuf {
        let lab = std::env::var("CONCLAVE_LAB_FINGERPRINT").unwrap_or_default();
        self.logs(system, side, scenario).with_extension(format!("{lab}.json"))
    }

    pub(super) fn read(&self, system: &System, side: Side, scenario: &Scenario) -> Option<Outcome> {
        serde_json::from_slice(&std::fs::read(self.file(system, side, scenario)).ok()?).ok()
    }

    /// The reasons why Conclave fails a scenario.
    pub(super) fn failures(&self, system: &System, scenario: &Scenario) -> Vec<String> {
        let Some(own) = self.read(system, Side::Conclave, scenario) else { return vec!["no outcome".to_owned()] };
        let mut bar = match self.read(system, Side::Original, scenario) {
            Some(original) => original,
            None if system.original.is_some() && !scenario.is_guard => {
                return vec!["no outcome of the original: run `--side original`".to_owned()];
            }
            None => without_original(system.engines, &own),
        };
        // A lease or session may end while its client is cut off. Whether it does depends on timing, in the original too.
        if scenario.name == "clients-cut" && system.engines == Engines::None {
            bar.losses.dropped = own.losses.dropped;
        }
        if scenario.is_guard {
            bar.losses = Losses::default();
            bar.not_recovered = None;
        }
        if scenario.must_serve {
            bar.missing.clear();
        }
        let missed = scenario.longest_gap_seconds.filter(|limit| own.gap_seconds > f64::from(*limit));
        let late = missed.map(|limit| format!("{:.0} s without service, and the limit is {limit}", own.gap_seconds));
        own.worse_than(&bar).into_iter().chain(wrong_cause(scenario, &own)).chain(late).collect()
    }

    /// A row for each scenario, and a column for each protocol. The original's outcome stands in brackets.
    pub(super) fn table(&self, plan: &[(&System, Vec<Scenario>)], shown: fn(&Outcome) -> String) -> String {
        let names: Vec<&str> = plan.iter().map(|(system, _)| system.name).collect();
        let mut lines =
            vec![format!("| scenario | {} |", names.join(" | ")), format!("|---|{}", "---|".repeat(names.len()))];
        for scenario in plan.iter().flat_map(|(_, scenarios)| scenarios) {
            let cell = |(system, _): &(&System, _)| {
                let own = self.read(system, Side::Conclave, scenario).as_ref().map(shown);
                let original =
                    self.read(system, Side::Original, scenario).map(|original| format!("({})", shown(&original)));
                own.into_iter().chain(original).collect::<Vec<_>>().join(" ")
            };
            let line = format!("| {} | {} |", scenario.name, plan.iter().map(cell).collect::<Vec<_>>().join(" | "));
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines.join("\n")
    }
}

/// The bar where no original sets one: everything recovers, and only asynchronous engines lose writes. Leases may end.
pub(super) fn without_original(engines: Engines, own: &Outcome) -> Outcome {
    let losses = match engines {
        Engines::Asynchronous => own.losses,
        Engines::None | Engines::Synchronous => Losses { dropped: own.losses.dropped, ..Losses::default() },
    };
    Outcome { losses, missing: own.missing.clone(), ..Outcome::default() }
}

/// The failure if an outage lasts as long as the fault, and `conclave status` shows no problem that fits.
pub(super) fn wrong_cause(scenario: &Scenario, own: &Outcome) -> Option<String> {
    let (_, causes) = CAUSES.iter().find(|(part, _)| scenario.name.contains(part))?;
    let fits = own.problems.iter().any(|kind| causes.iter().any(|cause| kind.contains(cause)));
    (!fits && !own.missing.is_empty())
        .then(|| format!("`conclave status` shows {:?}, and none of {causes:?}", own.problems))
}
