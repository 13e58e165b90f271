//! The lines that show progress and lag.

use std::time::{SystemTime, UNIX_EPOCH};

use frontend::migration::live::Meter;
use zookeeper_data::Replay;

const MIB: u64 = 1024 * 1024;

/// The work so far.
pub(super) struct Progress {
    /// Rows that the present pass has copied or compared.
    pub(super) rows: u64,
    /// Transactions that the leader sent.
    pub(super) transactions: u64,
    /// Bytes of all orders.
    pub(super) bytes: u64,
    meter: Meter<3>,
}

impl Progress {
    pub(super) fn begin() -> Progress {
        Progress { rows: 0, transactions: 0, bytes: 0, meter: Meter::begin() }
    }

    /// A line, if it is time for one. The members have just taken the last transaction of `replay`.
    pub(super) fn line(&mut self, replay: &Replay, is_passing: bool) -> Option<String> {
        let [rows, transactions, bytes] = self.meter.rates([self.rows, self.transactions, self.bytes])?;
        let zxid = replay.zxid();
        let mib = bytes / MIB;
        if is_passing {
            let done = self.rows;
            let nodes = replay.tree().nodes.len();
            return Some(format!(
                "copying at zxid {zxid:#x}: {done} rows of {nodes} nodes; per second {rows} rows, {mib} MiB"
            ));
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let age = i64::try_from(now).unwrap_or(i64::MAX).saturating_sub(replay.time()).max(0);
        let lag = if transactions > 0 { age } else { 0 };
        let all = self.transactions;
        Some(format!(
            "following at zxid {zxid:#x}, {lag} ms behind: {all} transactions; per second {transactions} transactions, {mib} MiB"
        ))
    }
}
