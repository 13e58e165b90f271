//! Encoding of progress reports.

use crate::ProgressReport;
use crate::codec::{Reader, Writer};

/// The kind bytes of `PeerMessage::Progress` and `PeerMessage::BulkPing`.
pub(super) const REPORT: u8 = 20;
pub(super) const BULK_PING: u8 = 21;

pub(super) fn write(writer: &mut Writer, report: &ProgressReport) {
    writer.u8(REPORT);
    writer.u64(report.unix_milliseconds);
    writer.u64(report.elections_milliseconds);
    writer.flag(report.misses_receiver);
    writer.flag(report.is_busy);
    writer.flag(report.is_disk_stalled);
    writer.flag(report.is_behind);
    writer.flag(report.has_stepped_down);
}

pub(super) fn read(reader: &mut Reader) -> Option<ProgressReport> {
    Some(ProgressReport {
        unix_milliseconds: reader.u64()?,
        elections_milliseconds: reader.u64()?,
        misses_receiver: reader.flag()?,
        is_busy: reader.flag()?,
        is_disk_stalled: reader.flag()?,
        is_behind: reader.flag()?,
        has_stepped_down: reader.flag()?,
    })
}
