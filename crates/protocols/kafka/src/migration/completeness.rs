//! The check that the newest of some folders has every change that the controllers acknowledged.
//!
//! A majority of the voters has stored each acknowledged change. So the newest log of any majority has all of them, as in an election.
//! Fewer folders prove nothing: even a leader does not know whether another one came after it.
//!
//! A static voter that runs on as a broker still counts for the leader's majority, but writes to another folder. So its old folder proves
//! nothing. Without a majority of other folders, only the whole log of the leader has all changes.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use super::listed;
use super::replica::Replica;
use crate::tables::Tables;

/// Lines for the report.
///
/// # Errors
/// Changes may be missing, and that is not allowed.
pub(super) fn check(
    newest: &Replica<'_>,
    all: &[Replica<'_>],
    allows_incomplete: bool,
    now: SystemTime,
) -> Result<Vec<String>, String> {
    let voters = &newest.voters;
    let whole = all.iter().filter(|replica| replica.cut.is_none());
    let proven: BTreeSet<i32> = whole.filter_map(|replica| newest.voter_of(replica)).collect();
    let mut lines = Vec::new();
    let retired = all.iter().filter_map(|replica| newest.voter_of(replica).filter(|id| runs_on(newest, *id, replica)));
    let retired: BTreeSet<i32> = retired.collect();
    // A leader forgets its role in an election that it cannot win. Its folder is then known only as one of all.
    let is_leader = newest.has_led() || newest.leader.is_none() && proven == *voters;
    let is_proven = proven.difference(&retired).count() > voters.len() / 2 || is_leader && newest.cut.is_none();

    if let Some(id) = retired.first()
        && !is_proven
    {
        let sign = newest.cut.clone();
        let sign = sign.unwrap_or_else(|| format!("{} is not the folder of the active controller", newest.folder));
        let doubt = format!(
            "acknowledged changes may be missing: voter {id} runs on as a broker, and {sign}. Name the whole folders of all nodes"
        );
        if !allows_incomplete {
            return Err(format!("{doubt}, or accept the loss with --allow-incomplete"));
        }
        lines.push(format!("WARNING: {doubt}"));
    } else if proven.len() > voters.len() / 2 {
        lines.push(format!(
            "{} has every acknowledged change: it has the newest log of {} of the {} voters",
            newest.folder,
            proven.len(),
            voters.len()
        ));
    } else if newest.is_export && newest.cut.is_none() {
        lines.push(format!("{} is an export: it lacks all changes after its backup", newest.folder));
    } else {
        let wanted = match voters.len() {
            0 => "Name the folders of all controllers".to_owned(),
            count => format!("Name whole folders of at least {} of the voters {}", count / 2 + 1, listed(voters)),
        };
        let doubt = match (sign_of_loss(newest), allows_incomplete) {
            (Some(sign), false) => {
                return Err(format!(
                    "acknowledged changes may be missing: {sign}. {wanted}, or accept the loss with --allow-incomplete"
                ));
            }
            (Some(sign), true) => sign,
            (None, _) => format!("no meta.properties shows that {} belongs to the only voter", newest.folder),
        };
        lines.push(format!("WARNING: acknowledged changes may be missing: {doubt}. {wanted}"));
    }

    let written = newest.timestamp.and_then(|time| u64::try_from(time).ok()).map(Duration::from_millis);
    if let Some(age) = written.and_then(|written| now.duration_since(SystemTime::UNIX_EPOCH).ok()?.checked_sub(written))
    {
        lines.push(format!(
            "The last record is {} s old. If the controllers stopped later than that, the folders are old copies",
            age.as_secs()
        ));
    }

    if let Some(pending) = &newest.pending {
        lines.push(format!(
            "Left out {} records of a transaction that did not end. Kafka's next controller would abort it too",
            pending.len()
        ));
    }
    Ok(lines)
}

/// Whether a voter serves as a broker by a registration that its own folder lacks.
fn runs_on(newest: &Replica<'_>, voter: i32, own: &Replica<'_>) -> bool {
    Tables(&newest.state).broker(voter).is_some_and(|broker| !broker.fenced && broker.broker_epoch >= own.end_offset)
}

/// Why a log without a majority may lack changes. `None`: the quorum has one voter, and the folder may be its own.
fn sign_of_loss(replica: &Replica<'_>) -> Option<String> {
    if replica.cut.is_some() {
        return replica.cut.clone();
    }
    let folder = replica.folder;
    let Some(node) = folder.identity.node_id else {
        return (replica.voters.len() != 1).then(|| format!("no meta.properties beside {folder} names its node"));
    };
    if !replica.voters.is_empty() && replica.voter_of(replica).is_none() {
        return Some(format!("{folder} belongs to node {node}, which is a broker or an observer and may lag"));
    }
    Some(match replica.leader.filter(|leader| *leader != node) {
        Some(leader) => format!("{folder} belongs to node {node}, which followed controller {leader} and may lag"),
        None => format!("another controller may have led after node {node} of {folder}"),
    })
}
