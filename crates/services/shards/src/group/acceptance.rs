//! Acceptance of a spec: `spec` is examined, copied to `accepted`, and in force once that write is back.

use placement::ShardId;

use super::{Compare, Group, KeyValue, Transaction};
use crate::keys::{self, Key};
use crate::spec::Spec;
use crate::{extension, json};

/// A key with its bytes.
#[derive(Clone, Debug, Default)]
struct Text {
    bytes: Vec<u8>,
    /// 0: the key is missing.
    mod_revision: u64,
}

impl Text {
    fn new(key: Option<KeyValue<'_>>) -> Text {
        key.map(|key| Text { bytes: key.value.to_vec(), mod_revision: key.mod_revision }).unwrap_or_default()
    }
}

/// The result of examining `spec`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Verdict {
    #[default]
    Unexamined,
    /// `spec` is missing, or equals `accepted`.
    Unchanged,
    /// The next values of `accepted` and of its extension.
    Good(String, Option<String>),
    Bad(String),
}

/// The keys `spec` and `accepted`.
#[derive(Clone, Debug, Default)]
pub(super) struct Specs {
    spec: Text,
    accepted: Text,
    extension: Text,
    is_accepted_new: bool,
    verdict: Verdict,
    pub(super) in_force: Option<Spec>,
    /// The shards that the spec in force makes.
    pub(super) shard_count: u64,
}

impl Specs {
    pub(super) fn set_spec(&mut self, key: Option<KeyValue<'_>>) {
        self.spec = Text::new(key);
        self.verdict = Verdict::Unexamined;
    }

    pub(super) fn set_accepted(&mut self, key: Option<KeyValue<'_>>) {
        self.accepted = Text::new(key);
        self.is_accepted_new = true;
        self.verdict = Verdict::Unexamined;
    }

    pub(super) fn set_extension(&mut self, key: Option<KeyValue<'_>>) {
        self.extension = Text::new(key);
        self.is_accepted_new = true;
        self.verdict = Verdict::Unexamined;
    }

    /// The accepted spec with its extension.
    fn joined(&self) -> Vec<u8> {
        let Specs { accepted, extension, .. } = self;
        extension::join((&accepted.bytes, accepted.mod_revision), Some((&extension.bytes, extension.mod_revision)))
    }

    pub(super) fn limits_changed(&mut self) {
        if self.verdict != Verdict::Unchanged {
            self.verdict = Verdict::Unexamined;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.spec.mod_revision == 0 && self.accepted.mod_revision == 0
    }

    /// The `mod_revision` of `spec`, or 0.
    pub(super) fn spec_revision(&self) -> u64 {
        self.spec.mod_revision
    }

    pub(super) fn error(&self) -> Option<String> {
        match &self.verdict {
            Verdict::Bad(error) => Some(error.clone()),
            _ if self.in_force.is_none() => Some("`accepted` cannot be read: write `spec` again".into()),
            _ => None,
        }
    }

    pub(super) fn compare_accepted(&self, group: &str) -> Compare {
        Compare::ModRevision { key: Key::Accepted.path(group), revision: self.accepted.mod_revision }
    }

    /// The compares of both keys.
    pub(super) fn compares(&self, group: &str) -> Vec<Compare> {
        let spec = Compare::ModRevision { key: Key::Spec.path(group), revision: self.spec.mod_revision };
        vec![spec, self.compare_accepted(group)]
    }
}

impl Group {
    /// Puts a changed `accepted` in force. The limits do not apply to it: a leader has already admitted it.
    pub(super) fn follow_accepted(&mut self) {
        if std::mem::take(&mut self.specs.is_accepted_new) {
            self.put_in_force(Spec::parse(&self.specs.joined()).ok());
        }
    }

    /// Replaces the spec in force, and marks the shards and the workers that the difference concerns.
    pub(super) fn put_in_force(&mut self, spec: Option<Spec>) {
        let old = self.specs.in_force.take();
        let count = |spec: &Option<Spec>, set| spec.as_ref().and_then(|it| it.shards.get(set).copied()).unwrap_or(0);
        for either in old.iter().chain(&spec) {
            for (name, &end) in &either.shards {
                let set = self.planner.set_id(name).unwrap_or_else(|| self.planner.put_set(name));
                let numbers = match self.only_shard.as_deref().and_then(keys::split_shard) {
                    None => count(&old, name).min(count(&spec, name))..end,
                    Some((only, number)) if only == name => number..end.min(number.saturating_add(1)),
                    Some(_) => continue,
                };
                for number in numbers {
                    self.entries.entry(ShardId { set, number }).or_default();
                    self.changed.insert(ShardId { set, number });
                }
            }
            self.changed.extend(self.named_shards(either));
            either.drain.iter().for_each(|worker| self.workers.touch(worker, false));
        }

        let concerns_all = |spec: &Option<Spec>| spec.as_ref().map(|spec| (spec.replicas, spec.is_stateful()));
        if concerns_all(&old) != concerns_all(&spec) {
            self.changed.extend(self.entries.keys());
        }

        if let Some(spec) = spec.as_ref().filter(|spec| spec.rules != *self.planner.rules()) {
            self.planner.set_rules(spec.rules.clone());
        }

        self.changed.extend(self.deadlines.shards());
        self.specs.shard_count = spec.as_ref().map_or(0, Spec::shard_count);
        self.specs.in_force = spec;
    }

    /// The shards in `pin` and `promote`. They depend on workers that may hold none of their replicas.
    pub(super) fn named_shards(&self, spec: &Spec) -> Vec<ShardId> {
        spec.pin.keys().chain(spec.promote.keys()).filter_map(|shard| self.shard_id(shard)).collect()
    }

    /// Checks that `spec` may be put in force now. The error is the one that `status` would have.
    pub fn check_spec(&self, spec: &Spec) -> Result<(), String> {
        match (self.spec(), &self.limits.refusal) {
            (Some(accepted), _) => spec.check_change(accepted)?,
            (None, Some(refusal)) => return Err(refusal.clone()),
            // Shards without `accepted` remain if a client has deleted that key alone.
            (None, None) => {
                let used = self.entries.iter().filter(|(_, it)| it.value().is_some_and(|it| !it.replicas.is_empty()));
                spec.check_removals(used.map(|(&id, _)| self.shard_name(id)).filter(|name| !spec.has_shard(name)))?;
            }
        }
        let replicas = spec.replica_count();
        let limit = self.limits.replicas;
        if replicas > limit.max(self.counts().replicas) {
            return Err(format!(
                "`shards` times `replicas` is {replicas}, and placement.replicas leaves {limit} for this group: \
                 use fewer, or raise it"
            ));
        }
        Ok(())
    }

    fn examine(&self) -> Result<Verdict, String> {
        let Specs { spec, accepted, extension: stored, .. } = &self.specs;
        if spec.mod_revision == 0 {
            return Ok(Verdict::Unchanged);
        }
        let parsed = Spec::parse(&spec.bytes)?;
        let (text, extension) = extension::split(&String::from_utf8_lossy(json::trim(&spec.bytes)));
        let stored = (stored.mod_revision == accepted.mod_revision).then_some(&stored.bytes[..]);
        if text.as_bytes() == accepted.bytes && extension.as_ref().map(String::as_bytes) == stored {
            return Ok(Verdict::Unchanged);
        }
        self.check_spec(&parsed)?;
        Ok(Verdict::Good(text, extension))
    }

    /// The transaction that accepts a new spec, if there is one.
    pub(super) fn acceptance(&mut self) -> Option<Transaction> {
        if self.specs.verdict == Verdict::Unexamined {
            self.specs.verdict = self.examine().unwrap_or_else(Verdict::Bad);
        }
        let Verdict::Good(text, extension) = &self.specs.verdict else { return None };
        let mut puts = vec![(Key::Accepted.path(&self.name), text.clone())];
        let mut deletes = Vec::new();
        let key = Key::Extension.path(&self.name);
        match extension {
            Some(extension) => puts.push((key, extension.clone())),
            None if self.specs.extension.mod_revision > 0 => deletes.push(key),
            None => {}
        }
        Some(Transaction { compares: self.specs.compares(&self.name), puts, deletes })
    }
}
