//! Changes of a spec that the commands make, with their checks against the group.

use anyhow::{Context as _, anyhow, bail, ensure};
use serde_json::{Map, Value, json};

use super::change::{Change, Goal};
use crate::group::{Group, KeyValue, ShardView, WhatIf};
use crate::json;
use crate::keys::Key;
use crate::spec::Spec;
use crate::survey::Survey;

/// The names that a note lists.
const NAMES_SHOWN: usize = 5;

/// A spec as JSON, so that a change keeps all other fields as they are written.
pub(super) struct Draft {
    object: Map<String, Value>,
    /// The spec before the change, as it is stored and as it is read.
    stored: Vec<u8>,
    before: Spec,
}

impl Draft {
    /// Refuses a spec that the leader refuses: no change of it would take effect.
    pub(super) fn of(stored: &[u8], group: &Group) -> anyhow::Result<Draft> {
        let read = || {
            let before = Spec::parse(stored)?;
            group.spec().map_or(Ok(()), |accepted| before.check_change(accepted))?;
            Ok(Draft { object: json::object(stored)?, stored: stored.to_vec(), before })
        };
        read().map_err(|error: String| {
            anyhow!(
                "the stored spec of {} is invalid: {error}. Nothing was written: apply a valid spec first",
                group.name()
            )
        })
    }

    /// Sets or removes one member of an object, such as a shard in `pin`. An empty object is removed.
    fn set(&mut self, field: &str, member: &str, value: Option<Value>) {
        let mut members = match self.object.remove(field) {
            Some(Value::Object(members)) => members,
            _ => Map::new(),
        };
        match value {
            Some(value) => members.insert(member.to_owned(), value),
            None => members.remove(member),
        };
        if !members.is_empty() {
            self.object.insert(field.to_owned(), members.into());
        }
    }

    /// Adds a worker to `drain`, or removes it. An empty list is removed.
    fn set_drained(&mut self, worker: &str, is_drained: bool) {
        let others = self.before.drain.iter().map(String::as_str).filter(|name| *name != worker);
        let names: Vec<&str> = others.chain(is_drained.then_some(worker)).collect();
        if names.is_empty() {
            self.object.remove("drain");
        } else {
            self.object.insert("drain".to_owned(), names.into());
        }
    }

    fn bytes(&self) -> Vec<u8> {
        serde_json::to_vec(&self.object).expect("the keys of an object are strings")
    }

    /// The new value of `spec`. Without a change, it has the stored bytes.
    pub(super) fn finish(self) -> anyhow::Result<Vec<u8>> {
        Spec::parse(&self.bytes()).map_err(|error| anyhow!("the changed spec is invalid: {error}"))?;
        Ok(if json::object(&self.stored).as_ref() == Ok(&self.object) { self.stored } else { self.bytes() })
    }
}

fn note(sentence: String, goal: Goal) -> Change {
    Change { notes: vec![sentence], goal }
}

fn find_shard(survey: &Survey<'_>, name: &str) -> anyhow::Result<ShardView> {
    survey.group.shard(name).with_context(|| format!("the group {} has no shard {name}", survey.group.name()))
}

fn check_replica(shard: &ShardView, worker: &str) -> anyhow::Result<()> {
    let replicas = &shard.value.replicas;
    let places = if replicas.is_empty() { "no worker".to_owned() } else { replicas.join(", ") };
    ensure!(
        replicas.iter().any(|other| other == worker),
        "{worker} has no replica of {}, which is on {places}",
        shard.name
    );
    Ok(())
}

fn check_running(survey: &Survey<'_>, worker: &str) -> anyhow::Result<()> {
    let group = survey.group.name();
    ensure!(
        survey.is_running(worker),
        "{worker} is no running worker of {group}: see `conclave placement status {group}`"
    );
    Ok(())
}

pub(super) fn drain(draft: &mut Draft, survey: &Survey<'_>, worker: &str) -> anyhow::Result<Change> {
    let group = survey.group.name();
    if !draft.before.drain.contains(worker) {
        ensure!(
            survey.workers.contains_key(worker),
            "the group {group} has no worker {worker}: see `conclave placement status {group}`"
        );
        draft.set_drained(worker, true);
    }
    let sentence = format!("{worker} takes no replica until `conclave placement undrain {group} {worker}`.");
    Ok(note(sentence, Goal::Empty(worker.to_owned())))
}

pub(super) fn undrain(draft: &mut Draft, worker: &str) -> Change {
    if !draft.before.drain.contains(worker) {
        return note(format!("The spec's `drain` does not list {worker}."), Goal::Green);
    }
    draft.set_drained(worker, false);
    note(format!("{worker} takes replicas again."), Goal::Green)
}

/// The stored spec after [`drain`] or [`undrain`], for the console.
pub(crate) fn with_drain(stored: &[u8], survey: &Survey<'_>, worker: &str, drains: bool) -> anyhow::Result<Vec<u8>> {
    let mut draft = Draft::of(stored, survey.group)?;
    if drains {
        drain(&mut draft, survey, worker)?;
    } else {
        undrain(&mut draft, worker);
    }
    draft.finish()
}

/// Pins a shard to its present workers, with `to` in the place of `from`.
pub(super) fn pin(draft: &mut Draft, survey: &Survey<'_>, name: &str, from: &str, to: &str) -> anyhow::Result<Change> {
    let shard = find_shard(survey, name)?;
    let group = survey.group.name();
    check_replica(&shard, from)?;
    ensure!(from != to, "{name} is on {to} already");
    check_running(survey, to)?;
    ensure!(survey.moves(&shard.value).is_empty(), "a move of {name} is under way: wait for its end");

    let primary = shard.value.primary.as_ref();
    let primary =
        primary.with_context(|| format!("{name} has no primary: see `conclave why placement/{group}/{name}`"))?;

    let mut pin = shard.value.replicas.clone();
    pin.sort_by_key(|worker| worker != primary);
    let is_hand_over = pin.iter().any(|worker| worker == to);
    ensure!(!is_hand_over || from == primary, "{to} has a replica of {name} already");
    for worker in &mut pin {
        if worker == from {
            to.clone_into(worker);
        } else if worker == to {
            from.clone_into(worker);
        }
    }

    draft.set("pin", name, Some(pin.clone().into()));
    if !is_hand_over {
        check_deciders(draft, survey, name, to)?;
    }

    let sentence = format!("{name} is pinned to {} until `conclave placement unpin {group} {name}`.", pin.join(", "));
    Ok(note(sentence, Goal::Pinned(name.to_owned(), pin)))
}

/// A pin holds only if the deciders agree. So this plans on a copy of the group that has accepted the pin.
fn check_deciders(draft: &Draft, survey: &Survey<'_>, shard: &str, to: &str) -> anyhow::Result<()> {
    let mut group = survey.group.clone();
    let now = survey.now_unix_milliseconds;
    let key = Key::Accepted.path(group.name());
    let value = draft.bytes();
    let revision = group.revision() + 1;
    group.put(KeyValue {
        key: key.as_bytes(),
        value: &value,
        create_revision: 1,
        mod_revision: revision,
        has_lease: false,
    });
    group.advance(revision, now);

    let plan = group.dry_run(&WhatIf::default(), now).map_err(|error| anyhow!(error))?;
    if plan.moves.iter().any(|planned| planned.shard == shard && planned.to == to) {
        return Ok(());
    }

    let reason = group.pin_refusal(shard, to, now);
    let reason = reason.unwrap_or_else(|| format!("See `conclave why placement/{}/{shard}`", group.name()));
    bail!("the deciders refuse this move of {shard}. {}", reason.trim_end_matches('.'))
}

pub(super) fn unpin(draft: &mut Draft, shard: &str) -> Change {
    if !draft.before.pin.contains_key(shard) {
        return note(format!("`pin` does not list {shard}."), Goal::Green);
    }
    draft.set("pin", shard, None);
    note(format!("{shard} may move again."), Goal::Green)
}

/// Names the present epoch, so the order ends with the shard's next primary.
pub(super) fn promote(
    draft: &mut Draft,
    survey: &Survey<'_>,
    name: &str,
    worker: &str,
    accepts_data_loss: bool,
) -> anyhow::Result<Change> {
    let shard = find_shard(survey, name)?;
    if let Some(old) = &shard.value.releasing {
        bail!("{old} may still be serving {name}: wait for its report, or use `conclave placement evict` if it hangs");
    }
    if let Some(primary) = &shard.value.primary {
        bail!(
            "{name} has the primary {primary}: use `conclave placement move` to pass the role on, or `evict` if it hangs"
        );
    }
    check_replica(&shard, worker)?;
    check_running(survey, worker)?;

    let intact: Vec<&str> =
        shard.value.in_sync.iter().map(String::as_str).filter(|it| !survey.is_wiped(&shard.value, it)).collect();
    let remedy = match intact.len() {
        count if count == shard.value.in_sync.len() => "start one of those".to_owned(),
        0 => "bring the old data back".to_owned(),
        _ => format!("start {}", intact.join(" or ")),
    };
    ensure!(
        accepts_data_loss,
        "{worker} may lack acknowledged writes of {name}, which only {} had: {remedy}, or add --accept-data-loss",
        shard.value.in_sync.join(", ")
    );

    draft.set("promote", name, Some(json!({ "worker": worker, "epoch": shard.value.epoch })));
    Ok(note(format!("{worker} becomes the primary of {name}. The writes that it lacks are lost."), Goal::Green))
}

/// Whether a file gives `replicas`. A lower number there is meant, while a missing field is often a slip.
pub(super) fn names_replicas(file: &[u8]) -> bool {
    json::object(file).is_ok_and(|object| json::fields(&object).any(|field| field.name() == "replicas"))
}

/// The sentence on the copies that a spec with fewer replicas drops. The error asks for consent if they hold data.
pub(super) fn dropped_copies(accepted: &Spec, spec: &Spec, has_consent: bool) -> Result<Option<String>, String> {
    let kept =
        accepted.shards.iter().map(|(set, &count)| u64::from(spec.shards.get(set).map_or(0, |&new| new.min(count))));
    let copies = kept.sum::<u64>() * u64::from(accepted.replicas.saturating_sub(spec.replicas));
    let old = accepted.replicas;
    let new = spec.replicas;
    let count = super::text::counted(copies, "copy", "copies");
    let fact = format!("`replicas` falls from {old} to {new}, which drops {count}");
    match copies {
        0 => Ok(None),
        _ if has_consent || !spec.is_stateful() => Ok(Some(fact + ".")),
        _ => Err(format!("{fact}: set `replicas` to {old}, or add --drop-replicas")),
    }
}

/// Sentences on the drains and pins that end with a new spec. A file knows nothing of those that the commands have added.
pub(super) fn ended_orders(accepted: &Spec, spec: &Spec) -> Vec<String> {
    let drains = accepted.drain.difference(&spec.drain);
    let pins = accepted.pin.keys().filter(|shard| !spec.pin.contains_key(*shard) && spec.has_shard(shard));
    let sentence = |verb: &str, names: Vec<&String>| {
        let shown: Vec<&str> = names.iter().take(NAMES_SHOWN).map(|name| name.as_str()).collect();
        let more = names.len().checked_sub(NAMES_SHOWN + 1).map(|more| format!(" and {} more", more + 1));
        (!shown.is_empty())
            .then(|| format!("The spec no longer {verb} {}{}.", shown.join(", "), more.unwrap_or_default()))
    };
    [sentence("drains", drains.collect()), sentence("pins", pins.collect())].into_iter().flatten().collect()
}
