//! The lines that show progress and lag.

use frontend::migration::live::Meter;

use super::Position;
use super::source::Head;

const MIB: u64 = 1024 * 1024;

/// What was done so far.
pub(super) struct Progress {
    /// Where etcd stood when it was last asked.
    pub(super) head: Head,
    /// Keys that were copied or compared.
    pub(super) keys: u64,
    /// Changes that were taken.
    pub(super) changes: u64,
    /// Bytes of all orders.
    pub(super) bytes: u64,
    meter: Meter<3>,
}

impl Progress {
    pub(super) fn begin() -> Progress {
        let head = Head { cluster: 0, revision: 0, keys: 0 };
        Progress { head, keys: 0, changes: 0, bytes: 0, meter: Meter::begin() }
    }

    /// A line, if it is time for one.
    pub(super) fn line(&mut self, position: &Position) -> Option<String> {
        let rates = self.meter.rates([self.keys, self.changes, self.bytes])?;
        Some(self.describe(position, rates))
    }

    fn describe(&self, position: &Position, [keys, changes, bytes]: [u64; 3]) -> String {
        let bytes = bytes / MIB;
        let behind = self.head.revision.saturating_sub(position.revision);
        let revision = position.revision;
        if position.copied.is_some() {
            let read = self.keys;
            let all = self.head.keys;
            let mib = self.bytes / MIB;
            format!(
                "copying at revision {revision}: {read} of {all} keys, {mib} MiB; per second {keys} keys, {bytes} MiB"
            )
        } else {
            let taken = self.changes;
            format!(
                "following at revision {revision}, {behind} behind: {taken} changes; per second {changes} changes, {bytes} MiB"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_position_lag_and_rates() {
        let mut position = Position { revision: 90, copied: Some(Vec::new()), ..Position::default() };
        let mut progress = Progress::begin();
        progress.head = Head { cluster: 1, revision: 100, keys: 5000 };
        progress.keys = 4000;
        progress.changes = 20;
        progress.bytes = 8 * MIB;
        let line = progress.describe(&position, [1000, 5, 2 * MIB]);
        assert_eq!(line, "copying at revision 90: 4000 of 5000 keys, 8 MiB; per second 1000 keys, 2 MiB");
        position.copied = None;
        let line = progress.describe(&position, [0, 5, 0]);
        assert_eq!(line, "following at revision 90, 10 behind: 20 changes; per second 5 changes, 0 MiB");
    }
}
