//! The changes that a step has decided and not yet written. A refusal drops all of them together.

use std::time::Duration;

use node::Context;

use crate::prepare::balance;
use crate::prepare::broker_events::BrokerEvent;
use crate::prepare::log_writer::LogWriter;
use crate::prepare::sessions::{self, SessionChange};
use crate::records::{PartitionRecord, Record};

#[derive(Default)]
pub(in crate::prepare) struct Effects {
    /// The records that are not in the writer yet.
    records: Vec<Record>,
    /// The partitions that a client has reassigned in this step, and that had a move.
    reassigned: Vec<PartitionRecord>,
    session: Option<SessionChange>,
    /// The changes of brokers in this step, for the decision log.
    events: Vec<BrokerEvent>,
}

impl Effects {
    pub(in crate::prepare) fn records(&self) -> &[Record] {
        &self.records
    }

    pub(in crate::prepare) fn append(&mut self, record: Record) {
        self.records.push(record);
    }

    pub(in crate::prepare) fn append_all(&mut self, records: impl IntoIterator<Item = Record>) {
        self.records.extend(records);
    }

    pub(in crate::prepare) fn discard_records(&mut self) {
        self.records.clear();
    }

    /// A step changes one session at most: the last call counts.
    pub(in crate::prepare) fn change_session(&mut self, change: SessionChange) {
        self.session = Some(change);
    }

    /// Gives up the balancer's move of a partition that a client has reassigned.
    pub(in crate::prepare) fn give_up_move(&mut self, partition: PartitionRecord) {
        self.reassigned.push(partition);
    }

    pub(super) fn note_event(&mut self, event: BrokerEvent) {
        self.events.push(event);
    }

    pub(super) fn flush_records(&mut self, writer: &mut LogWriter<'_, '_>) {
        self.records.drain(..).for_each(|record| writer.append(&record));
    }

    /// Writes all effects at the end of a step. The session follows the records, because it needs their last offset.
    pub(super) fn commit(mut self, context: &Context, mut writer: LogWriter<'_, '_>, session_timeout: Duration) {
        self.flush_records(&mut writer);
        balance::give_up_moves(context, &mut writer, &self.reassigned);
        if writer.concerns_moves {
            balance::reconcile(context, &mut writer);
        }
        writer.close_batch();
        if let Some(change) = self.session {
            let last_offset = writer.next_offset() - 1;
            sessions::change(context, writer.transaction, change, session_timeout, last_offset);
        }
        self.events.into_iter().for_each(|event| event.record(context, writer.transaction));
    }
}
