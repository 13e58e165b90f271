//! The comparison of both sides after the last copy, and the decision to end the bridge. Copies nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::pages::WAYS_OUT;
use super::watch::Watch;
use super::{PAUSE, Run, Side, accounts, configs, namespaces, old_services, services};
use crate::migration::client::{Failure, RefusalKind};
use crate::migration::convert::{Findings, WriteLimits, keep_refusal};
use crate::prepare::moving::Change;
use crate::tables::bridge::Compared;

const KINDS: [&str; 8] =
    ["namespaces", "configurations", "variants", "services", "instances", "users", "roles", "permissions"];
/// The size of the lines that name items. Further items are only counted.
const LINES_BYTES: usize = 512 << 10;
const STILL_REGISTERED: &str = "applications still register at the old servers";
const DIFFERENT: &str = "the two sides differ: stop all changes at the old servers, and try again";

#[derive(Default)]
pub(super) struct Comparison {
    counts: BTreeMap<&'static str, usize>,
    pub(super) differences: BTreeMap<String, String>,
    /// The items that only the members have.
    pub(super) own: BTreeSet<String>,
    /// The items that are left out, and remarks.
    pub(super) findings: Findings,
}

impl Comparison {
    /// Adds to the number of compared items of one of the [`KINDS`].
    pub(super) fn count(&mut self, kind: &'static str, count: usize) {
        *self.counts.entry(kind).or_default() += count;
    }

    pub(super) fn differs(&mut self, subject: &str, how: &str) {
        self.differences.insert(subject.to_owned(), how.to_owned());
    }

    pub(super) fn only_here(&mut self, subject: &str) {
        self.own.insert(subject.to_owned());
    }

    pub(super) fn merge(&mut self, parts: Vec<Comparison>) {
        for part in parts {
            for (kind, count) in part.counts {
                self.count(kind, count);
            }
            self.differences.extend(part.differences);
            self.own.extend(part.own);
            self.findings.refused.extend(part.findings.refused);
            self.findings.notes.extend(part.findings.notes);
        }
    }

    /// A refusal of the copy explains the difference of its item.
    fn add_refusals(&mut self, findings: &Findings) {
        for (subject, cause) in &findings.refused {
            self.differences.remove(subject);
            self.findings.refuse(subject.clone(), cause.clone());
        }
    }

    fn obstacle(&self, skips_refused: bool) -> Option<&'static str> {
        if !self.differences.is_empty() {
            return Some(DIFFERENT);
        }
        (!skips_refused && !self.findings.refused.is_empty())
            .then_some("some items are refused: change them, or add --skip-refused")
    }

    fn lines(&self, most_bytes: usize) -> Vec<String> {
        let counts = KINDS.map(|kind| format!("{} {kind}", self.counts.get(kind).unwrap_or(&0)));
        let mut lines = vec![
            format!("compared: {}", counts.join(", ")),
            format!(
                "differences: {}, left out: {}, only at the members: {}",
                self.differences.len(),
                self.findings.refused.len(),
                self.own.len()
            ),
        ];

        let differences = self.differences.iter().map(|(subject, how)| format!("differs: {subject:?}: {how}"));
        let refusals = self.findings.refusals().map(|line| format!("left out: {line}"));
        let notes = self.findings.notes.iter().map(|note| format!("note: {note}"));
        let own = self.own.iter().map(|subject| format!("only at the members: {subject:?}"));

        let mut bytes = 0;
        let mut omitted = 0;
        for line in differences.chain(refusals).chain(notes).chain(own) {
            let line = format!("{line:.1000}");
            bytes += line.len();
            if bytes <= most_bytes {
                lines.push(line);
            } else {
                omitted += 1;
            }
        }
        lines.extend((omitted > 0).then(|| format!("{omitted} more lines are omitted")));
        lines
    }
}

/// Ends the bridge after a round that has examined all data, or tells the operator why not. Returns false for another attempt.
pub(super) async fn finish(run: &Run, watch: &mut Watch, skips_refused: bool, is_last_attempt: bool) -> bool {
    let change = match find_obstacle(run, watch, skips_refused, is_last_attempt).await {
        Ok(Some(DIFFERENT)) if !is_last_attempt => return false,
        Ok(Some(obstacle)) => Change::Resume(obstacle.to_owned()),
        Ok(None) => Change::End("was finished".to_owned()),
        Err(cause) => Change::Resume(format!("the bridge is broken: {cause}. {WAYS_OUT}")),
    };
    // The command shows the report beside an obstacle.
    run.report_once().await;
    run.change(change).await.is_ok()
}

async fn find_obstacle(
    run: &Run,
    watch: &mut Watch,
    skips_refused: bool,
    is_last_attempt: bool,
) -> Result<Option<&'static str>, Failure> {
    wait_for_rounds(run).await?;
    run.newest_view().await?;
    let has_moved = || old_services(&run.shared.member.view(), &run.bridge).is_empty();
    if !has_moved() {
        return Ok(Some(STILL_REGISTERED));
    }

    let mut comparison = Comparison::default();
    let ids = namespaces::compare(run, &mut comparison).await?;
    configs::compare(run, &ids, &mut comparison).await?;
    services::compare(run, &ids, &mut comparison).await?;
    accounts::compare(run, &mut comparison).await?;

    // The comparison takes its time, and a configuration may have changed behind it.
    let ids = namespaces::ids(run, &run.patient.namespaces().await?);
    let mut late = configs::unequal(run, &ids).await?;
    late.extend(watch.changed());
    // After a mass loss, the members keep their copies.
    late.retain(|key| !comparison.own.contains(&key.subject()));
    for key in late {
        let mut again = Comparison::default();
        let outcome = configs::compare_config(run, &key, &mut again).await;
        keep_refusal(&mut comparison.findings, &key.subject(), outcome)?;
        comparison.differences.append(&mut again.differences);
    }

    for findings in run.lock_health().iter().filter_map(|health| health.refusals.as_ref()) {
        comparison.add_refusals(findings);
    }
    if comparison.findings.has(RefusalKind::ServerError) && !is_last_attempt {
        return Ok(Some(DIFFERENT));
    }

    let lines = comparison.lines(LINES_BYTES.min(WriteLimits::of(run.shared.member.limits()).room_bytes() / 2));
    run.change(Change::Compared(Compared { time_milliseconds: 0, lines })).await?;
    Ok(if has_moved() { comparison.obstacle(skips_refused) } else { Some(STILL_REGISTERED) })
}

/// Waits until the instances and the accounts have had a round that began after this call.
async fn wait_for_rounds(run: &Run) -> Result<(), Failure> {
    let rounds = || [Side::Instances, Side::Accounts].map(|side| run.lock_health()[side as usize].rounds);
    let before = rounds();
    while rounds().into_iter().zip(before).any(|(now, before)| now < before + 2) {
        tokio::time::sleep(PAUSE / 10).await;
    }
    let cause = run.lock_health().iter().find_map(|health| Some(health.failing.as_ref()?.cause.clone()));
    cause.map_or(Ok(()), |cause| Err(Failure::Broken(cause)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_can_be_skipped_only_if_a_refusal_explains_it() {
        let mut comparison = Comparison::default();
        comparison.only_here("own");
        assert_eq!(comparison.obstacle(false), None);
        comparison.differs("a", "the members lack it");
        assert_eq!(comparison.obstacle(true), Some(DIFFERENT));
        let mut findings = Findings::default();
        findings.refuse("a".to_owned(), "too large");
        comparison.add_refusals(&findings);
        assert_eq!([false, true].map(|skips| comparison.obstacle(skips).is_some()), [true, false]);
        assert_eq!(comparison.lines(LINES_BYTES)[2..], ["left out: \"a\": too large", "only at the members: \"own\""]);
    }

    #[test]
    fn a_comparison_names_thousands_of_items_and_counts_those_beyond_its_limit() {
        let mut comparison = Comparison::default();
        for number in 1000..3000 {
            comparison.findings.refuse(number.to_string(), "no");
        }
        assert_eq!(comparison.lines(LINES_BYTES).len(), 2002);
        assert_eq!(comparison.lines(200).last().unwrap(), "1990 more lines are omitted");
    }
}
