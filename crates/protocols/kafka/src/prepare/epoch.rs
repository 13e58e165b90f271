//! Epochs of the metadata log: each leader begins one. The first one also begins the log.

use frontend::migration::live::history_start;
use node::Context;
use state::{LeaseId, State, Transaction};

use super::cluster::{BROKER, MIN_IN_SYNC};
use super::log_writer::{LogWriter, append_epoch, append_voters};
use crate::command::Voter;
use crate::records::{ConfigRecord, FeatureLevelRecord, ProducerIdsRecord, Record};
use crate::releases::{KAFKA_3_9, first_features};
use crate::settings::Rules;
use crate::tables::{
    BROKERS, LOG, METADATA_VERSION, PARTITIONS, PRODUCERS, PROTOCOL, QUORUM, Quorum, TOPICS, Tables, partition_key,
    read_row, row_value,
};

/// So many revisions without a record are the mark of a restored backup, like a [`history_start`]. A quiet cluster
/// never comes so far: [`note_revision`] notes the revision before.
const RESTORED: u64 = 500_000_000;
const QUIET: u64 = RESTORED / 10;

/// Partitions whose epochs rise between two looks at the budget, after the restore of a backup.
const CHUNK: usize = 32;

/// The most batches that one step drops.
const TRIMMED: usize = 1024;

/// How far a restored cluster is ahead of its backup, so that nothing that brokers know from the time after it looks newer.
const OFFSETS_AHEAD: i64 = 1_000_000_000;
const EPOCHS_AHEAD: i32 = 100_000;
const PRODUCERS_AHEAD: i64 = 1_000_000_000;

/// Why nothing but [`begin`] can be decided yet.
pub(super) fn not_ready_reason(tables: Tables<'_>) -> Option<&'static str> {
    match tables.quorum() {
        None => Some("the metadata log has not begun"),
        Some(quorum) if !quorum.raised_to.is_empty() => Some(IS_RAISING),
        Some(_) => None,
    }
}

/// Whether this is a restored backup whose next epoch has yet to begin. Any record would remove that mark.
pub(super) fn is_restored(tables: Tables<'_>) -> bool {
    tables.quorum().is_some_and(|quorum| is_from_backup(tables.0, quorum.revision))
}

/// Whether a restore or a load has come after this revision.
fn is_from_backup(state: &State, revision: u64) -> bool {
    state.revision().saturating_sub(revision) >= RESTORED || revision < history_start(state, PROTOCOL)
}

const IS_RAISING: &str = "the epochs of the partitions in the restored backup are still being raised";

/// A member leads, or the members changed. `false`: a backup was restored, and this was only a step. The next one goes on, also under
/// another leader.
pub(super) fn begin(
    context: &Context,
    transaction: &mut Transaction<'_>,
    rules: &Rules,
    leader: i32,
    voters: Vec<Voter>,
    cluster_id: String,
) -> bool {
    let Some(mut quorum) = Tables(transaction.state()).quorum() else {
        let mut quorum = Quorum { cluster_id, leader, voters, epoch: 1, term: context.term, ..Quorum::default() };
        quorum.has_access_index = true;
        append_epoch(transaction, &mut quorum);
        let records = first_records(rules);
        let mut writer = LogWriter::new(transaction, quorum);
        records.iter().for_each(|record| writer.append(record));
        writer.close_batch();
        return true;
    };

    let is_restored = is_from_backup(transaction.state(), quorum.revision);
    if is_restored {
        if !raise_epochs(transaction, &mut quorum) {
            return false;
        }
        skip_log(transaction, &mut quorum);
    }

    let begins_again = is_too_new(Tables(transaction.state()), rules);
    if begins_again {
        // Old brokers cannot read the record of the higher level, so they must begin with a snapshot.
        skip_log(transaction, &mut quorum);
    }

    if is_restored || begins_again || quorum.term != context.term || quorum.leader != leader {
        quorum.leader = leader;
        quorum.voters = voters;
        quorum.term = context.term;
        quorum.epoch += 1;
        append_epoch(transaction, &mut quorum);
    } else if quorum.voters != voters {
        quorum.voters = voters;
        append_voters(transaction, &mut quorum);
    }

    if begins_again {
        let features = Tables(transaction.state()).features();
        let mut writer = LogWriter::new(transaction, quorum);
        for (name, _) in features {
            let level = if name == METADATA_VERSION { KAFKA_3_9 } else { 0 };
            writer.append(&FeatureLevelRecord { name, level }.into());
        }
        writer.close_batch();
    }
    true
}

/// Whether the cluster is meant for brokers of 3.9, refuses them, and has nothing that a lower level would lose.
/// The first fetch of such a broker begins the log, so the operator learns of `kafka.first_release` only afterwards.
fn is_too_new(tables: Tables<'_>, rules: &Rules) -> bool {
    rules.first_release == "3.9"
        && tables.metadata_version() > KAFKA_3_9
        && [BROKERS, TOPICS].iter().all(|table| tables.0.is_empty(*table))
}

fn first_records(rules: &Rules) -> Vec<Record> {
    let features = first_features(rules.first_release).into_iter();
    let mut records: Vec<Record> =
        features.map(|(name, level)| FeatureLevelRecord { name: name.to_owned(), level }.into()).collect();
    records.push(
        ConfigRecord {
            resource_type: BROKER,
            resource_name: String::new(),
            name: MIN_IN_SYNC.to_owned(),
            value: Some(rules.min_in_sync.to_string()),
        }
        .into(),
    );
    records
}

/// After the restore of a backup: brokers may know epochs from the time after it, so those of all partitions rise. Does one step, and
/// tells whether it was the last one.
///
/// The row `Quorum` says how far it is. `revision` stays as it was until the end. So a leader of an older release, which does not know
/// of steps, finds a restored backup, and raises all epochs at once.
fn raise_epochs(transaction: &mut Transaction<'_>, quorum: &mut Quorum) -> bool {
    let revision = transaction.state().revision();
    if is_from_backup(transaction.state(), quorum.raised_at) {
        // A backup from the middle of the steps was restored in its turn: brokers may know the epochs that rose before it.
        quorum.raised_to.clear();
    }

    let is_last = loop {
        let partitions = Tables(transaction.state()).partitions_behind(&[], &quorum.raised_to, CHUNK);
        let is_last = partitions.len() < CHUNK;
        for mut partition in partitions {
            partition.leader_epoch = partition.leader_epoch.saturating_add(EPOCHS_AHEAD);
            partition.partition_epoch = partition.partition_epoch.saturating_add(EPOCHS_AHEAD);
            let key = partition_key(partition.topic_id, partition.partition_id);
            transaction.put(PARTITIONS, &key, &row_value(&partition), LeaseId::NONE);
            quorum.raised_to = key.to_vec();
        }
        if is_last || transaction.is_spent() {
            break is_last;
        }
    };

    if is_last {
        quorum.raised_to = Vec::new();
        quorum.raised_at = 0;
    } else {
        quorum.raised_at = revision;
        transaction.put(QUORUM, &[], &row_value(quorum), LeaseId::NONE);
    }
    is_last
}

/// After a backup became a cluster of its own: brokers may know offsets, epochs and producer IDs from the time after it. All of them go on
/// beyond those. For a state that no ensemble shares, so all is done at once.
pub(crate) fn skip_ahead(transaction: &mut Transaction<'_>, quorum: &mut Quorum) {
    while !raise_epochs(transaction, quorum) {}
    skip_log(transaction, quorum);
}

/// Offsets and producer IDs go on beyond those that brokers may know from the time after a backup. Brokers begin anew with a snapshot.
fn skip_log(transaction: &mut Transaction<'_>, quorum: &mut Quorum) {
    quorum.end_offset += OFFSETS_AHEAD;
    quorum.start_offset = quorum.end_offset;
    quorum.epoch = quorum.epoch.saturating_add(EPOCHS_AHEAD);
    let all = std::ops::Bound::Unbounded;
    transaction.delete_range(LOG, all, all);
    if let Some(block) = Tables(transaction.state()).producer_ids() {
        let next_producer_id = block.next_producer_id.saturating_add(PRODUCERS_AHEAD);
        let block = ProducerIdsRecord { next_producer_id, ..block };
        transaction.put(PRODUCERS, &[], &row_value(&block), LeaseId::NONE);
    }
}

/// Notes the revision of a cluster without records, so that it is never taken for a restored backup.
pub(super) fn note_revision(transaction: &mut Transaction<'_>) {
    let revision = transaction.state().revision();
    if let Some(quorum) = Tables(transaction.state()).quorum()
        && revision - quorum.revision >= QUIET
    {
        transaction.put(QUORUM, &[], &row_value(&Quorum { revision, ..quorum }), LeaseId::NONE);
    }
}

/// Drops the batches that end below an offset. The last one stays: it tells the epoch. `false`: this was only a step.
pub(super) fn trim(transaction: &mut Transaction<'_>, before: i64) -> bool {
    let tables = Tables(transaction.state());
    let Some(mut quorum) = tables.quorum() else { return true };
    let furthest = tables.0.nth(LOG, TRIMMED).map_or(i64::MAX, |(key, _)| read_row(&key));
    let first_kept = tables.log_from(before.min(furthest).min(quorum.end_offset - 1)).next();
    let Some(first_kept) = first_kept.map(|batch| batch.base_offset) else { return true };
    if first_kept > quorum.start_offset {
        quorum.start_offset = first_kept;
        let end = std::ops::Bound::Excluded(&first_kept.to_be_bytes()[..]);
        transaction.delete_range(LOG, std::ops::Bound::Unbounded, end);
        transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE);
    }
    before <= furthest
}
