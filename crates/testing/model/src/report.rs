//! Report of the model check for one *world*, a bounded scenario.

use std::fmt::{self, Display, Formatter};
use std::num::NonZeroUsize;
use std::time::Duration;

use raft::testing::{SafetyProperty, render};
use stateright::{Checker, Path};

use super::configuration::Configuration;
use super::properties::OWN_ASSERTIONS;
use super::transitions::{Action, ModelState, StepEffects};

/// The result of exploring one world.
#[derive(Clone, Debug)]
pub struct Report {
    /// The world that was explored.
    pub configuration: Configuration,
    /// The number of distinct states.
    pub states: usize,
    /// The number of transitions.
    pub transitions: usize,
    /// The longest path that was taken.
    pub longest: usize,
    /// The duration of the search.
    pub took: Duration,
    /// The outcome.
    pub verdict: Verdict,
}

/// The outcome of exploring one world.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// All safety properties hold in every state within the bounds.
    Exhausted,
    /// The search reached its limit of transitions without a violation.
    CutOff,
    /// This required outcome was never reached, so the world proves nothing.
    Vacuous(&'static str),
    /// A safety property is violated.
    Broken {
        /// The property's name.
        property: &'static str,
        /// The message of the failed assertion.
        message: String,
        /// The steps that lead to the violation.
        trace: String,
    },
}

impl Verdict {
    /// Whether the check passed.
    #[must_use]
    pub fn is_good(&self) -> bool {
        matches!(self, Self::Exhausted | Self::CutOff)
    }
}

impl Report {
    pub(super) fn of(
        configuration: &Configuration,
        checker: &impl Checker<Configuration>,
        took: Duration,
        most: NonZeroUsize,
    ) -> Self {
        let transitions = checker.state_count();
        let exhausted = transitions < most.get();
        Self {
            configuration: configuration.clone(),
            states: checker.unique_state_count(),
            transitions,
            longest: checker.max_depth(),
            took,
            verdict: verdict(configuration, checker, exhausted),
        }
    }
}

fn verdict(world: &Configuration, checker: &impl Checker<Configuration>, exhausted: bool) -> Verdict {
    let mut found = checker.discoveries();
    let properties = SafetyProperty::ALL.into_iter().map(SafetyProperty::name).chain([OWN_ASSERTIONS]);
    for property in properties {
        if let Some(path) = found.remove(property) {
            let message = path.last_state().violation.clone().unwrap_or_default();
            return Verdict::Broken { property, message, trace: trace(world, path) };
        }
    }
    match world.wanted.iter().find(|wanted| !found.contains_key(wanted.name())) {
        Some(missing) => Verdict::Vacuous(missing.name()),
        None if exhausted => Verdict::Exhausted,
        None => Verdict::CutOff,
    }
}

/// Renders a counterexample, with each action and its effects.
fn trace(world: &Configuration, path: Path<ModelState, Action>) -> String {
    let mut shown = format!("Initial state: {}.\n", world.beginning);
    for (state, action) in path.into_vec() {
        let Some(action) = action else { break };
        shown += &render_action(&state, action);
        let mut next = state.clone();
        // The last step panics, so only its action is rendered.
        let performed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| next.perform(world, action)));
        shown += &performed.map(|step_effects| render_effects(&step_effects)).unwrap_or_default();
    }
    shown
}

/// Describes an action that is about to be applied to `state`.
fn render_action(state: &ModelState, action: Action) -> String {
    let wire = &state.cluster.wire;
    match action {
        Action::Deliver(position) => render::envelope("→", &wire[position]),
        Action::Repeat(position) => render::envelope("→, and again later,", &wire[position]),
        Action::Drop(position) => render::envelope("✗", &wire[position]),
        Action::Write(id) => format!("{id}'s disk finishes a write\n"),
        Action::Crash(id) => format!("{id} crashes, loses its pending writes, and restarts from its disk\n"),
        Action::Silent(id) => format!("{id} loses contact with the leader\n"),
        Action::ElectionTimeout(id) => format!("{id}'s election timer expires\n"),
        Action::Campaign(id) => {
            format!("all members lose contact with the leader, and {id}'s election timer expires\n")
        }
        Action::HeartbeatTimeout(id) => format!("{id}'s heartbeat timer expires\n"),
        Action::Propose(id) => format!("{id} receives a proposal\n"),
        Action::Read(id) => format!("{id} receives a read request\n"),
        Action::Reconfigure(id) => format!("{id} receives a membership change\n"),
        Action::Transfer(id, to) => format!("{id} is asked to transfer leadership to {to}\n"),
        Action::Compact(id) => format!("{id} makes a snapshot and compacts its log\n"),
        Action::DeliverSnapshot => "a snapshot arrives\n".to_owned(),
        Action::LoseSnapshot => "a snapshot is lost\n".to_owned(),
    }
}

fn render_effects(step_effects: &StepEffects) -> String {
    step_effects.iter().map(|(id, effects)| render::effects(*id, effects)).collect()
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { configuration, states, transitions, longest, took, verdict } = self;
        writeln!(f, "{}: {}", configuration.name, configuration.beginning)?;
        writeln!(f, "    bounds: {configuration}")?;
        let seconds = took.as_secs_f64();
        writeln!(f, "    {states} states, {transitions} transitions, maximum depth {longest}, {seconds:.1} s")?;
        match verdict {
            Verdict::Exhausted => writeln!(f, "    all safety properties hold in every state within the bounds"),
            Verdict::CutOff => {
                writeln!(f, "    no violation found, but the search stopped at its limit of transitions")
            }
            Verdict::Vacuous(missing) => writeln!(f, "    VACUOUS: never {missing}"),
            Verdict::Broken { property, message, trace } => {
                writeln!(f, "    BROKEN: {property}\n{trace}{message}")
            }
        }
    }
}
