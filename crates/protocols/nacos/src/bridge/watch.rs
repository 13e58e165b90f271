//! The choice of the configurations that a round reads.
//!
//! Long polls tell of changed contents, and the counts of the namespaces tell of new configurations. Probes and a slow pass over all
//! configurations find the other changes. If a long poll fails, the round compares the lists with all contents instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::JoinSet;

use super::configs::present_md5;
use super::data::{CONCURRENT, Job, Round, is_mass_loss, together};
use super::probes::{BetaProbe, other_details};
use super::{PAUSE, Run, accounts, configs, keep_refusal};
use crate::migration::answers::ListedConfig;
use crate::migration::client::{Failure, Refusal};
use crate::migration::convert::{Findings, keep_illegal, variant_subject};
use crate::serve::config::check_key;
use crate::serve::now_milliseconds;
use crate::tables::configs::{ConfigKey, Variant, md5_of};

/// The configurations of one long poll. With the longest names, they still fit into a form.
const POLLED: usize = 3000;
/// Each namespace is listed once in this many rounds, also if its count stays.
const LIST_ROUNDS: usize = 60;
/// The empty namespaces without a count that a round lists.
const UNCOUNTED: usize = 3;
/// The configurations that the pass examines in a round, with three requests each.
const PASSED: usize = 2;
/// The pass reads an unchanged content again after one round for each of these bytes.
const ROUND_BYTES: usize = 16 << 10;

/// The leader's knowledge of the old servers' configurations.
#[derive(Default)]
pub(super) struct Watch {
    items: BTreeMap<ConfigKey, Item>,
    polls: Vec<Poll>,
    beta_probe: BetaProbe,
    /// The configurations that the pass has yet to examine.
    pass: Vec<ConfigKey>,
    pass_start_milliseconds: u64,
}

#[derive(Default)]
struct Item {
    /// The MD5 at the old servers. `None` if they did not show the content.
    md5: Option<String>,
    /// The MD5 and the time in the last lists that had them.
    listed_md5: Option<String>,
    listed_milliseconds: Option<i64>,
    is_changed: bool,
    /// A list has it, but a read has not found it.
    is_absent: bool,
    is_bare: bool,
    /// The rounds until the pass reads the content again.
    rest: usize,
    /// The refusal of the formal variant.
    refusal: Option<Refusal>,
    /// The refusals of the other variants.
    findings: Findings,
}

#[derive(Default)]
struct Poll {
    checksums: Vec<(ConfigKey, String)>,
    /// At most one task, which ends with the set.
    task: JoinSet<Result<Vec<ConfigKey>, Failure>>,
}

impl Watch {
    /// Begins the long polls that have ended, or whose configurations have changed.
    pub(super) fn listen(&mut self, run: &Arc<Run>) {
        let known: Vec<_> =
            self.items.iter().filter_map(|(key, item)| Some((key.clone(), item.md5.clone()?))).collect();
        self.polls.resize_with(known.len().div_ceil(POLLED), Poll::default);
        for (poll, batch) in self.polls.iter_mut().zip(known.chunks(POLLED)) {
            if poll.task.is_empty() || poll.checksums != batch {
                let run = Arc::clone(run);
                let batch = batch.to_vec();
                *poll = Poll { checksums: batch.clone(), task: JoinSet::new() };
                poll.task.spawn(async move { until_changed(&run, &batch).await });
            }
        }
    }

    /// Notes the answers to the long polls. Returns false if one has failed.
    fn hear(&mut self) -> bool {
        let mut is_heard = true;
        for answer in self.polls.iter_mut().filter_map(|poll| poll.task.try_join_next()) {
            let changed = answer.ok().and_then(Result::ok);
            is_heard &= changed.is_some();
            for key in changed.unwrap_or_default() {
                self.items.entry(key).and_modify(|item| item.is_changed = true);
            }
        }
        is_heard
    }

    /// The configurations that the long polls have named since the last round.
    pub(super) fn changed(&mut self) -> Vec<ConfigKey> {
        self.hear();
        self.items.iter().filter(|(_, item)| item.is_changed).map(|(key, _)| key.clone()).collect()
    }

    /// `counts` has the numbers of configurations in the namespaces for which the old servers tell them.
    pub(super) async fn round(
        &mut self,
        round: &mut Round<'_>,
        namespaces: &BTreeSet<String>,
        counts: &BTreeMap<String, usize>,
    ) -> Result<(), Failure> {
        let run = round.run;
        let mut missing = configs::copied(&run.shared.member.view());
        let copied = missing.len();
        let namespaces = configs::with_used(namespaces, &missing);
        let used = configs::with_used(&BTreeSet::new(), &missing);
        let is_heard = self.hear();
        self.items.retain(|key, _| namespaces.contains(&key.namespace));

        for (place, namespace) in namespaces.iter().enumerate() {
            let count = counts.get(namespace).copied();
            // Without a count, the empty namespaces take turns. The others are listed together, so that a mass loss shows.
            let takes_turns = count.is_none() && !used.contains(namespace);
            let rounds = if takes_turns { namespaces.len().div_ceil(UNCOUNTED) } else { LIST_ROUNDS };
            let is_due = round.turn.is_none_or(|turn| (turn + place).is_multiple_of(rounds));

            let listed = if !is_heard {
                run.patient.configs(namespace, round.turn.is_none()).await
            } else if is_due || !(takes_turns || self.has_all(namespace, count)) {
                run.patient.config_names(namespace, round.turn.is_none()).await
            } else {
                continue;
            };

            match keep_illegal(&mut round.findings, namespace, listed)? {
                Some(listed) => self.note_list(namespace, listed, |key| {
                    let md5 = present_md5(run, key)?;
                    (missing.contains(key) && configs::present_variants(run, key).is_empty()).then_some(md5)
                }),
                None => missing.retain(|key| key.namespace != *namespace),
            }
        }

        if let Some(turn) = round.turn {
            self.probe(run, turn, &namespaces).await;
        }
        self.examine(round).await?;

        missing.retain(|key| !self.items.contains_key(key));
        if is_mass_loss(missing.len(), copied) {
            let cause =
                format!("the old servers lack {} of {copied}, which stay: delete them at the members", missing.len());
            round.findings.refuse("configurations".to_owned(), cause);
            return Ok(());
        }

        if !missing.is_empty() {
            accounts::check_database(run).await?;
        }
        for key in &missing {
            keep_refusal(&mut round.findings, &key.subject(), configs::remove_unlisted(run, key).await)?;
        }
        Ok(())
    }

    async fn probe(&mut self, run: &Run, turn: usize, namespaces: &BTreeSet<String>) {
        // A server that shows only contents has neither variants nor descriptions.
        if self.items.values().any(|item| item.is_bare) {
            return;
        }
        let batches: Vec<_> = self.polls.iter().map(|poll| poll.checksums.as_slice()).collect();
        let mut keys = self.beta_probe.differing(run, &batches).await;
        keys.retain(|key| !configs::present_variants(run, key).contains(&Variant::Beta));
        for (place, namespace) in namespaces.iter().enumerate() {
            if (turn + place).is_multiple_of(LIST_ROUNDS) && self.needs_export(namespace) {
                let all = self.within(namespace).map(|(key, _)| key.clone()).collect();
                keys.extend(other_details(run, namespace, all).await);
            }
        }
        for key in keys {
            self.items.entry(key).and_modify(|item| item.is_changed |= item.refusal.is_none());
        }
    }

    /// Times in the list tell of each change. A large refused content would be part of each export.
    fn needs_export(&self, namespace: &str) -> bool {
        self.within(namespace)
            .all(|(_, item)| item.listed_milliseconds.is_none() && (item.refusal.is_none() || item.rest == 0))
    }

    fn within(&self, namespace: &str) -> impl Iterator<Item = (&ConfigKey, &Item)> {
        self.items.range(ConfigKey::new(namespace, "", "")..).take_while(move |(key, _)| key.namespace == namespace)
    }

    /// A removal can hide a new configuration from the count.
    fn has_all(&self, namespace: &str, count: Option<usize>) -> bool {
        count == Some(self.within(namespace).count()) && self.within(namespace).all(|(_, item)| !item.is_absent)
    }

    /// A new leader starts from the MD5s of the copies without variants. The first long poll corrects them.
    fn note_list(
        &mut self,
        namespace: &str,
        listed: BTreeSet<ListedConfig>,
        copied_md5: impl Fn(&ConfigKey) -> Option<String>,
    ) {
        let mut gone: BTreeSet<ConfigKey> = self.within(namespace).map(|(key, _)| key.clone()).collect();
        for listed in listed {
            let key = ConfigKey::new(namespace, &listed.group, &listed.data_id);
            gone.remove(&key);
            let item = self.items.entry(key).or_insert_with_key(|key| {
                let md5 = copied_md5(key);
                Item { is_changed: md5.is_none(), md5, ..Item::default() }
            });

            if let Some(time) = listed.modified_milliseconds() {
                item.is_changed |= item.listed_milliseconds.replace(time).is_some_and(|earlier| earlier != time);
            }
            let md5 = listed.md5();
            if md5.is_some() {
                item.is_changed |= md5 != item.md5 && (item.refusal.is_none() || md5 != item.listed_md5);
                item.listed_md5 = md5;
            }
            item.is_changed |= item.is_absent;
        }

        for key in &gone {
            self.items.remove(key);
        }
    }

    async fn examine(&mut self, round: &mut Round<'_>) -> Result<(), Failure> {
        let run = round.run;
        let is_full = round.turn.is_none();
        if is_full || self.pass.is_empty() {
            self.pass = self.items.keys().cloned().collect();
            self.pass_start_milliseconds = now_milliseconds();
        }
        let remaining = if is_full { 0 } else { self.pass.len().saturating_sub(PASSED) };

        // Failed reads and running variants take turns of their own, so that a stopped beta does not wait for the pass.
        let mut urgent = Vec::new();
        let mut jobs: Vec<Job<'_, ()>> = Vec::new();
        for (key, item) in &mut self.items {
            item.rest = item.rest.saturating_sub(1);
            // A forwarded change may have been stored after a newer copy.
            item.is_changed |= is_full || (item.refusal.is_none() && item.md5 != present_md5(run, key));
            if item.is_changed || self.pass[remaining..].contains(key) {
                jobs.push(Box::pin(item.examine(run, key)));
                // Only a full round hurries, since an operator waits for it.
                if !is_full || jobs.len() == CONCURRENT {
                    together(std::mem::take(&mut jobs)).await?;
                }
            } else if item.md5.is_none()
                || !item.findings.refused.is_empty()
                || !configs::present_variants(run, key).is_empty()
            {
                urgent.push(key.clone());
            }
            // Most items need no request, and a long list must not hold the thread.
            tokio::task::consume_budget().await;
        }
        together(jobs).await?;

        if let Some(key) = round.turn.and_then(|turn| urgent.get(turn.checked_rem(urgent.len())?))
            && let Some(item) = self.items.get_mut(key)
        {
            if item.md5.is_none() || !item.findings.refused.is_empty() {
                item.examine(run, key).await?;
            } else if item.has_variants() {
                item.copy_variants(run, key, configs::present_variants(run, key)).await?;
            }
        }

        self.pass.truncate(remaining);
        if remaining == 0 {
            run.examined_milliseconds.store(self.pass_start_milliseconds, Ordering::Relaxed);
        }

        for (key, item) in &self.items {
            round.findings.refused.extend(item.refusal.clone().map(|cause| (key.subject(), cause)));
            round.findings.refused.extend(item.findings.refused.clone());
        }
        Ok(())
    }
}

impl Item {
    async fn examine(&mut self, run: &Run, key: &ConfigKey) -> Result<(), Failure> {
        if self.is_changed || self.rest == 0 {
            // After a failure, the next round goes on here.
            self.is_changed = true;
            let outcome = self.copy_formal(run, key).await;
            self.note_copy(outcome)?;
        }
        self.findings = Findings::default();
        if self.has_variants() {
            let variants = configs::all_variants(run, key, &mut self.findings).await?;
            self.copy_variants(run, key, variants).await?;
        }
        self.is_changed = false;
        Ok(())
    }

    /// A large content that is refused is read again only after a change.
    fn note_copy(&mut self, outcome: Result<(), Failure>) -> Result<(), Failure> {
        self.refusal = match outcome {
            Ok(()) => None,
            Err(Failure::Refused(cause)) => Some(cause),
            Err(broken) => return Err(broken),
        };
        if self.refusal.is_some() && self.rest > 0 {
            self.rest = usize::MAX;
        }
        Ok(())
    }

    /// A server that decrypts the formal variant decrypts the others too, and shows no MD5 that would tell it.
    fn has_variants(&self) -> bool {
        self.refusal.is_none() && !self.is_bare && !self.is_absent
    }

    async fn copy_formal(&mut self, run: &Run, key: &ConfigKey) -> Result<(), Failure> {
        self.md5 = None;
        self.rest = 0;
        check_key(key)?;
        let present = configs::present(run, key, &Variant::Formal);
        let found = run.patient.config(key).await?;
        let was_absent = std::mem::replace(&mut self.is_absent, found.is_none());
        let found = match found {
            Some(found) => found,
            None if was_absent => {
                return Err(Failure::refused("the old servers list it, but do not show it"));
            }
            // The next list decides: a removal must pass the check for a mass loss.
            None => return Ok(()),
        };
        // Long polls compare the MD5 of the encrypted content.
        self.md5 = match &found.md5 {
            Some(stored) if key.data_id.starts_with("cipher-") => Some(stored.clone()),
            _ => Some(md5_of(&found.content)),
        };
        self.rest = found.content.len() / ROUND_BYTES;
        self.is_bare = found.is_bare;
        configs::copy_formal(run, key, present, found).await
    }

    async fn copy_variants(&mut self, run: &Run, key: &ConfigKey, variants: Vec<Variant>) -> Result<(), Failure> {
        for variant in variants {
            let outcome = configs::copy_variant(run, key, &variant).await;
            keep_refusal(&mut self.findings, &variant_subject(key, &variant), outcome)?;
        }
        Ok(())
    }
}

/// Repeats a long poll at once after its timeout: Nacos announces a variant only to the polls that wait at that moment.
async fn until_changed(run: &Run, checksums: &[(ConfigKey, String)]) -> Result<Vec<ConfigKey>, Failure> {
    loop {
        let earliest = tokio::time::Instant::now() + PAUSE * 2;
        let changed = run.patient.listen(checksums).await?;
        if !changed.is_empty() {
            return Ok(changed);
        }
        tokio::time::sleep_until(earliest).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The names that are due after this list. The members have a copy of `a` with the content `one`.
    fn changed(watch: &mut Watch, listed: Value) -> String {
        watch.note_list("dev", serde_json::from_value(listed).unwrap(), |key| {
            (key.data_id == "a").then(|| md5_of("one"))
        });
        watch
            .items
            .iter_mut()
            .filter_map(|(key, item)| std::mem::take(&mut item.is_changed).then_some(key.data_id.as_str()))
            .collect()
    }

    #[test]
    fn only_new_and_changed_configurations_are_read_after_a_list() {
        let mut watch = Watch::default();
        let item = |name: &str, time: u64| json!({"group": "G", "dataId": name, "lastModified": time});
        assert_eq!(changed(&mut watch, json!([item("a", 1), item("b", 1)])), "b");
        assert_eq!(changed(&mut watch, json!([item("a", 2), item("b", 1)])), "a");
        assert_eq!(changed(&mut watch, json!([item("a", 2)])), "");
        assert_eq!([None, Some(1), Some(2)].map(|count| watch.has_all("dev", count)), [false, true, false]);
        assert!(!watch.needs_export("dev"));
        watch.items.values_mut().for_each(|item| item.is_absent = true);
        assert!(!watch.has_all("dev", Some(1)));
    }

    #[test]
    fn a_large_refused_content_is_read_again_only_after_a_change() {
        let mut item = Item { md5: Some(md5_of("large")), rest: 1, ..Item::default() };
        item.note_copy(Err(Failure::refused("too large"))).unwrap();
        assert_eq!((item.rest, item.has_variants()), (usize::MAX, false));
        let mut watch = Watch::default();
        watch.items.insert(ConfigKey::new("dev", "G", "b"), item);
        assert!(!watch.needs_export("dev"));
        for (content, expected) in [("large", ""), ("small", "b")] {
            assert_eq!(changed(&mut watch, json!([{"group": "G", "dataId": "b", "content": content}])), expected);
        }
    }
}
