//! Encoding of the messages that repair a log.

use raft::{Index, Span};

use crate::codec::{Reader, Writer};
use crate::{Inventory, RepairMessage};

/// The kind byte of all repair messages. A second byte selects the variant.
pub(super) const KIND: u8 = 22;
/// Bytes of a term and an index.
const LOG_ID_BYTES: usize = 16;

pub(super) fn write(writer: &mut Writer, message: &RepairMessage) {
    writer.u8(KIND);
    match message {
        RepairMessage::WantInventory => writer.u8(1),
        RepairMessage::Inventory(Inventory { snapshot, spans }) => {
            writer.u8(2);
            writer.u64(snapshot.0);
            writer.count(spans.as_slice().len());
            for span in spans.as_slice() {
                writer.log_id(span.previous);
                writer.log_id(span.last);
            }
        }
        RepairMessage::WantEntries { first, last } => {
            writer.u8(3);
            writer.log_id(*first);
            writer.u64(last.0);
        }
        RepairMessage::Entries { first, entries } => {
            writer.u8(4);
            writer.log_id(*first);
            writer.entries(entries);
        }
        RepairMessage::TermStarts(starts) => {
            writer.u8(5);
            writer.count(starts.len());
            starts.iter().for_each(|start| writer.log_id(*start));
        }
    }
}

pub(super) fn read(reader: &mut Reader) -> Option<RepairMessage> {
    Some(match reader.u8()? {
        1 => RepairMessage::WantInventory,
        2 => {
            let snapshot = Index(reader.u64()?);
            let count = reader.count(2 * LOG_ID_BYTES)?;
            let spans = (0..count).map(|_| Some(Span { previous: reader.log_id()?, last: reader.log_id()? }));
            RepairMessage::Inventory(Inventory { snapshot, spans: spans.collect::<Option<_>>()? })
        }
        3 => RepairMessage::WantEntries { first: reader.log_id()?, last: Index(reader.u64()?) },
        4 => RepairMessage::Entries { first: reader.log_id()?, entries: reader.entries()? },
        5 => {
            RepairMessage::TermStarts((0..reader.count(LOG_ID_BYTES)?).map(|_| reader.log_id()).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}
