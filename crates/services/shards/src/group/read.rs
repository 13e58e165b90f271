//! Lists, explanations and dry runs of a group, with names instead of the planner's numbers. It changes nothing.

use std::ops::Bound;

use placement::{Action, NodeId, NodeState, Planner, ShardId, Step};
use serde::Serialize;

use super::draft::Draft;
use super::entry::Entry;
use super::{Group, refresh, status, workers};
use crate::keys::{self, NAME_RULE};
use crate::spec::Spec;
use crate::values::{Health, Shard, Worker};

/// A worker that has a key or holds a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WorkerView {
    /// Its name.
    pub name: String,
    /// Its last good value.
    pub value: Worker,
    /// Whether it takes replicas.
    pub state: WorkerState,
    /// The reason why it is silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<String>,
    /// Its replicas.
    pub load: Load,
    /// Its replicas, and those that it has yet to drop.
    pub shards: usize,
}

/// Whether a worker takes replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// It is registered.
    Live,
    /// It is registered, and its replicas leave.
    Draining,
    /// It has no key.
    Absent {
        /// The start of its delay.
        since_unix_milliseconds: u64,
    },
    /// Its key does not count.
    Ignored {
        /// The reason, as in the status.
        reason: String,
    },
}

/// The replicas of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Load {
    /// Replicas, incoming and leaving ones included.
    pub replicas: u32,
    /// Primaries.
    pub primaries: u32,
    /// The reported sizes of the replicas.
    pub bytes: u64,
    /// Secondaries that are not in sync yet.
    pub incoming: u32,
}

impl From<placement::Load> for Load {
    fn from(placement::Load { replicas, primaries, bytes, incoming }: placement::Load) -> Load {
        Load { replicas, primaries, bytes, incoming }
    }
}

/// A shard that the spec makes, or that workers still drop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ShardView {
    /// Its name.
    pub name: String,
    /// Its stored value. It is empty, with epoch 0, until the shard gets its first worker.
    pub value: Shard,
    /// The replicas that it should have: 0 if the spec has removed it.
    pub wanted: u8,
    /// Its health.
    pub health: Health,
    /// The workers that owe a report.
    pub awaited: Vec<String>,
    /// Its reported size.
    pub bytes: Option<u64>,
}

/// The state of a shard, and the deciders' answers for its next replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// The answer of `conclave why`.
    pub lines: Vec<String>,
    /// The main reason, in one line.
    pub summary: String,
    /// All workers, grouped by answer.
    pub answers: Vec<Answer>,
}

/// Workers that get the same answer for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Answer {
    /// Their names.
    pub workers: Vec<String>,
    /// `YES`, `THROTTLE` or `NO`.
    pub answer: &'static str,
    /// The name of the decider. It is empty for `YES`.
    pub decider: &'static str,
    /// The decider's reason.
    pub reason: String,
}

/// The changes that a dry run assumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WhatIf {
    /// Another spec.
    pub spec: Option<Spec>,
    /// Workers that register.
    pub add: Vec<(String, Worker)>,
    /// Workers that lose their replicas: a registered one drains, and the delay of an absent one ends.
    pub remove: Vec<String>,
}

/// All that the group would do if nothing else changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The new replicas that have not started yet, first primaries included.
    pub moves: Vec<Move>,
    /// The number of hand-overs.
    pub hand_overs: u64,
    /// The known sizes of all moves.
    pub bytes: u64,
    /// The fewest copies that give each worker its share.
    pub lower_bound: u64,
    /// The number of replicas that no worker can take.
    pub unplaced: u64,
    /// The load of each worker, by name.
    pub workers: Vec<WorkerChange>,
}

/// A planned replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Move {
    /// The shard's name.
    pub shard: String,
    /// The worker whose replica it replaces, or `None` if the shard lacks one.
    pub from: Option<String>,
    /// The worker that gets it.
    pub to: String,
    /// Its size, if that is known.
    pub bytes: Option<u64>,
    /// The reason.
    pub cause: String,
}

/// The load of a worker now and at the end of the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WorkerChange {
    /// Its name.
    pub name: String,
    /// The load now.
    pub before: Load,
    /// The load at the end.
    pub after: Load,
}

impl Group {
    /// All workers, by name.
    pub fn workers(&self) -> Vec<WorkerView> {
        let view = |(name, record): (&String, &workers::Record)| {
            let node = self.planner.node_id(name);
            // A reader does not know the leader's limit of workers, but the status has its result.
            let stored = self.status().filter(|status| status.revision >= self.outside_revision);
            let ignored = record.ignored().or_else(|| Some(stored?.ignored.get(name)?.as_str()));
            let state = match (ignored, node.map(|node| self.planner.node(node).state)) {
                (Some(reason), _) => WorkerState::Ignored { reason: reason.to_owned() },
                (None, Some(NodeState::Live)) => WorkerState::Live,
                (None, Some(NodeState::Draining)) => WorkerState::Draining,
                (None, _) => WorkerState::Absent {
                    since_unix_milliseconds: record.absent_since_milliseconds.unwrap_or(self.now_milliseconds),
                },
            };

            let load = node.map(|node| self.planner.load(node).into()).unwrap_or_default();
            WorkerView {
                name: name.clone(),
                value: record.value.clone(),
                state,
                silent: self.silence(name),
                load,
                shards: record.shards.len(),
            }
        };
        self.workers.all().map(view).collect()
    }

    /// All shards, by the set's name and the number.
    pub fn shards(&self) -> impl Iterator<Item = ShardView> {
        let next_set = |id: &ShardId| {
            let end = Bound::Excluded(ShardId { set: id.set, number: u32::MAX });
            self.entries.range((end, Bound::Unbounded)).next().map(|(&id, _)| id)
        };
        let mut firsts: Vec<ShardId> = std::iter::successors(self.entries.keys().next().copied(), next_set).collect();
        firsts.sort_by_key(|id| self.planner.set_name(id.set));
        let entries = firsts.into_iter().flat_map(|id| self.entries_of(id.set));
        entries.filter_map(|(&id, entry)| self.view(id, entry))
    }

    /// The shard of this name.
    pub fn shard(&self, name: &str) -> Option<ShardView> {
        let id = self.shard_id(name)?;
        self.view(id, self.entries.get(&id)?)
    }

    /// `None`: only a stray report names the shard.
    fn view(&self, id: ShardId, entry: &Entry) -> Option<ShardView> {
        let facts = self.facts(id, entry);
        (facts.wanted > 0 || entry.key.is_some() || entry.assignees().next().is_some()).then(|| ShardView {
            name: self.shard_name(id),
            value: entry.value().cloned().unwrap_or_default(),
            wanted: facts.wanted,
            health: entry.tally.health(),
            awaited: Draft::new(facts).map(|it| it.awaited().map(str::to_owned).collect()).unwrap_or_default(),
            bytes: refresh::bytes(entry),
        })
    }

    /// Asks the deciders about a shard now. It makes no plan. `None`: the group has no such shard.
    pub fn explain(&self, name: &str, now_milliseconds: u64) -> Option<Explanation> {
        let id = self.shard_id(name)?;
        let stored = self.shard(name)?.value;
        let plain = |lines: Vec<String>| Explanation { summary: lines[0].clone(), lines, answers: Vec::new() };
        if self.spec().is_none() {
            return Some(plain(vec![format!("{name} does not change, because the group has no accepted spec.")]));
        }
        let Some(draft) = self.draft(id) else { return Some(plain(vec![status::damage(name) + "."])) };

        let waits = self.waits(name, &draft);
        let Some(mut explanation) = self.planner.explain(id, now_milliseconds) else {
            return Some(plain([format!("The spec has removed {name}.")].into_iter().chain(waits).collect()));
        };

        // The planner counts a successor as the primary.
        explanation.primary = if draft.has_new_epoch() { None } else { stored.primary.clone() };
        explanation.epoch = Some(stored.epoch).filter(|&epoch| epoch > 0);
        let is_held_up = draft.shard.releasing.is_some() || (!draft.is_served() && draft.failed().next().is_some());
        let summary = if is_held_up { waits.first().cloned() } else { None };
        // The next attempt may need no further worker.
        if draft.awaits_retry() && explanation.advises_new_node {
            explanation.advice = None;
        }
        let summary = summary.or_else(|| draft.describe_lost_data().next()).unwrap_or_else(|| explanation.summary());
        explanation.notes.splice(0..0, waits);

        let mut lines = explanation.lines();
        lines.extend((!stored.cause.is_empty()).then(|| format!("Last step: {}.", stored.cause)));
        let answers = explanation.groups.into_iter().map(|group| Answer {
            workers: group.nodes,
            answer: group.answer.name(),
            decider: group.decider,
            reason: group.reason,
        });
        Some(Explanation { lines, summary, answers: answers.collect() })
    }

    /// The sentence that says why the deciders refuse a worker to which the shard is pinned.
    pub(crate) fn pin_refusal(&self, name: &str, worker: &str, now_milliseconds: u64) -> Option<String> {
        self.planner.explain(self.shard_id(name)?, now_milliseconds)?.pin_refusals.remove(worker)
    }

    /// Sentences on the reports and the permissions for which a shard waits.
    fn waits(&self, name: &str, draft: &Draft<'_>) -> Vec<String> {
        let Shard { epoch, primary, releasing, successor, .. } = &draft.shard;
        let mut lines = Vec::new();
        if let Some(releasing) = releasing {
            let next = successor.as_ref().map(|next| format!(" Then {next} becomes primary.")).unwrap_or_default();
            lines.push(format!("{releasing} must report epoch {epoch}, or its worker key must end.{next}"));
        }
        lines.extend(draft.describe_failures(name));
        lines.extend(draft.starting().map(|primary| format!("{primary} is starting, and does not serve yet.")));
        lines.extend(draft.describe_lost_data());
        for worker in draft.shard.replicas.iter().chain(&draft.shard.dropping) {
            lines.extend(self.silence(worker).map(|reason| format!("{worker} is silent: {reason}.")));
        }
        let awaited: Vec<&str> = draft.awaited().filter(|&worker| Some(worker) != releasing.as_deref()).collect();
        if !awaited.is_empty() {
            lines.push(format!("A report is awaited from {}.", awaited.join(", ")));
        }
        if let Some(refusal) = draft.promotion_refusal()
            && primary.is_none()
        {
            lines.push(format!("The spec's `promote` does not apply: {refusal}."));
        }
        lines
    }

    /// Plans on a copy of the group, with the code of the real run. The error names the assumption that is refused.
    pub fn dry_run(&self, what_if: &WhatIf, now_milliseconds: u64) -> Result<Plan, String> {
        let mut planner = match &what_if.spec {
            Some(spec) => {
                self.check_spec(spec)?;
                let mut copy = self.clone();
                copy.put_in_force(Some(spec.clone()));
                copy.refresh();
                copy.planner
            }
            None if self.spec().is_none() => return Err(format!("the group {} has no accepted spec", self.name)),
            None => self.planner.clone(),
        };

        for (name, worker) in &what_if.add {
            if !keys::is_name(name) {
                return Err(format!("cannot add the worker {name:?}: {NAME_RULE}"));
            }
            if self.workers.is_registered(name) {
                return Err(format!("cannot add the worker {name}: it is registered"));
            }
            planner.put_node(workers::node(name, worker));
        }

        for name in &what_if.remove {
            let id = planner.node_id(name);
            let id = id.ok_or_else(|| format!("cannot remove the worker {name}: the group has no such worker"))?;
            let mut node = planner.node(id).clone();
            node.state = match node.state {
                NodeState::Absent { .. } => NodeState::Absent { since_milliseconds: 0 },
                NodeState::Live | NodeState::Draining => NodeState::Draining,
            };
            planner.put_node(node);
        }

        Ok(plan(&mut planner, now_milliseconds))
    }
}

fn plan(planner: &mut Planner, now_milliseconds: u64) -> Plan {
    let run = planner.dry_run(now_milliseconds);
    let name = |node: NodeId| planner.node(node).name.clone();
    let moves = run.moves.iter().map(|&placement::Move { shard, from, to, bytes, cause }| Move {
        shard: keys::shard_name(planner.set_name(shard.set), shard.number),
        from: from.map(name),
        to: name(to),
        bytes,
        cause: planner.cause_text(&Step { shard, action: Action::Add { node: to, replaces: from }, cause }),
    });
    let workers = run.nodes.iter().map(|change| WorkerChange {
        name: name(change.node),
        before: change.before.into(),
        after: change.after.into(),
    });
    Plan {
        moves: moves.collect(),
        hand_overs: run.hand_overs.len() as u64,
        bytes: run.moves.iter().filter_map(|planned| planned.bytes).fold(0, u64::saturating_add),
        lower_bound: run.lower_bound,
        unplaced: run.unplaced.iter().map(|unplaced| u64::from(unplaced.replicas)).sum(),
        workers: workers.collect(),
    }
}
