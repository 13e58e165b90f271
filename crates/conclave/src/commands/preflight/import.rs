//! The check `import`: whether a member can serve the data of a backup, and whether clients could write it again.

use std::path::Path;

use backup::check_backup;
use node::Quota;
use plumbing::human::size;

use super::finding::{Check, Finding};
use crate::config::Configuration;
use crate::protocols::FRONT_ENDS;

pub(super) fn check(backup: &Path, configuration: &Configuration) -> Vec<Finding> {
    if let Err(problem) = crate::commands::common::backup_file::check_format(backup) {
        return vec![Finding::error(Check::Import, format!("invalid backup {}: {problem}", backup.display()))];
    }
    let tables = match check_backup(backup) {
        Ok(tables) => tables,
        Err(problem) => {
            let shown = backup.display();
            let message =
                format!("invalid backup {shown}: {problem}. Make one by `conclave import` or `conclave snapshot save`");
            return vec![Finding::error(Check::Import, message)];
        }
    };

    let quota = Quota::of(&configuration.adaptive_limits());
    let bytes = tables.iter().map(|table| table.bytes + table.rows * quota.row_bytes).sum();
    let mut findings: Vec<Finding> = judge_size(backup, bytes, &quota).into_iter().collect();

    for front_end in FRONT_ENDS {
        let settings = configuration.protocols.of(front_end);
        let protocol = (front_end.protocol)(settings);
        let own = tables.iter().filter(|table| protocol.tables().iter().any(|spec| spec.id == table.id));
        let longest = own.map(|table| table.longest_bytes).max().unwrap_or_default();
        if let Some((key, limit)) = settings.largest_request() {
            findings.extend(judge_longest(front_end.title, longest, key, limit));
        }
    }
    findings
}

fn judge_size(backup: &Path, bytes: u64, quota: &Quota) -> Option<Finding> {
    let (finding, key, limit, effect): (fn(_, String) -> _, _, _, _) = if bytes > quota.hard_bytes {
        (Finding::error, "quota.hard_bytes", quota.hard_bytes, "the member would refuse writes")
    } else if bytes > quota.soft_bytes {
        (Finding::warning, "quota.soft_bytes", quota.soft_bytes, "little room is left")
    } else {
        return None;
    };
    let backup = backup.display();
    let bytes = size(bytes);
    let limit = size(limit);
    let raised = if quota.row_bytes > 0 { "the memory, and limits.memory_bytes if it is set" } else { key };
    Some(finding(Check::Import, format!("{backup} has {bytes} of data, {key} is {limit}: {effect}. Raise {raised}")))
}

fn judge_longest(protocol: &str, longest: u64, key: &str, limit: usize) -> Option<Finding> {
    if longest <= limit as u64 {
        return None;
    }

    let message = format!(
        "the longest value of {protocol} has {longest} bytes with its key, {key} is {limit}: clients could not write it again. \
         Raise {key}"
    );
    Some(Finding::warning(Check::Import, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_beyond_the_quota_are_an_error_and_long_values_a_warning() {
        let limits = node::Limits { quota_soft_bytes: 1 << 30, quota_hard_bytes: 2 << 30, ..node::Limits::default() };
        let judged = |bytes| judge_size(Path::new("b"), bytes, &Quota::of(&limits));
        let error =
            "b has 3 GiB of data, quota.hard_bytes is 2 GiB: the member would refuse writes. Raise quota.hard_bytes";
        assert_eq!(judged(3 << 30), Some(Finding::error(Check::Import, error)));
        let warning = "b has 1.5 GiB of data, quota.soft_bytes is 1 GiB: little room is left. Raise quota.soft_bytes";
        assert_eq!(judged(3 << 29), Some(Finding::warning(Check::Import, warning)));
        assert_eq!(judged(1 << 30), None);

        assert_eq!(judge_longest("etcd", 100, "etcd.max_request_bytes", 100), None);
        let long = judge_longest("etcd", 101, "etcd.max_request_bytes", 100).unwrap().message;
        assert!(
            long.starts_with("the longest value of etcd has 101 bytes")
                && long.ends_with("Raise etcd.max_request_bytes")
        );
    }
}
