//! Health of a master's message store, from the figures of `mqadmin brokerStatus`.
//!
//! A broker with a full or stalled disk still sends its heartbeats.

use std::time::{Duration, Instant};

use serde::Deserialize;

/// A broker refuses messages above this share of its disk: the default and the maximum of `diskSpaceWarningLevelRatio`.
const DISK_RATIO_MAX: f64 = 0.9;
/// The longest time for one append to the commit log.
const LOCK_MILLISECONDS_MAX: f64 = 5000.0;
/// The longest time until a message is on disk. An idle broker flushes every 10 seconds (`flushCommitLogThoroughInterval`).
const FLUSH_TIMEOUT: Duration = Duration::from_millis(11_500);
/// The longest time without an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The figures of a broker, as the texts that it sends.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Figures {
    commit_log_disk_ratio: String,
    consume_queue_disk_ratio: String,
    commit_log_max_offset: String,
    page_cache_lock_time_mills: String,
    /// Rounded, such as `1.5 KiB`.
    remain_how_many_data_to_flush: String,
}

/// The reason for which a living master takes no messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    FullDisk,
    StalledDisk,
    Unresponsive,
}

/// The history of one master's answers.
#[derive(Default)]
pub(crate) struct StoreHealth {
    answered_at: Option<Instant>,
    unflushed: Option<Unflushed>,
}

/// An end of the commit log that is not on disk yet.
#[derive(Clone, Copy)]
struct Unflushed {
    end: f64,
    since: Instant,
}

impl StoreHealth {
    /// Takes an answer.
    pub(crate) fn answered(&mut self, figures: &Figures, now: Instant) -> Option<Fault> {
        self.answered_at = Some(now);
        let end = number(&figures.commit_log_max_offset);
        let waiting = least_bytes(&figures.remain_how_many_data_to_flush);
        let mut ends = self.unflushed.into_iter().chain([Unflushed { end, since: now }]);
        self.unflushed = if waiting > 0.0 { ends.find(|earlier| waiting > end - earlier.end) } else { None };
        if number(&figures.commit_log_disk_ratio).max(number(&figures.consume_queue_disk_ratio)) > DISK_RATIO_MAX {
            return Some(Fault::FullDisk);
        }
        let is_locked = number(&figures.page_cache_lock_time_mills) > LOCK_MILLISECONDS_MAX;
        (is_locked || self.unflushed.is_some_and(|unflushed| now - unflushed.since >= FLUSH_TIMEOUT))
            .then_some(Fault::StalledDisk)
    }

    /// A request failed. That is no fault of a master that never answered: it may demand TLS.
    pub(crate) fn unanswered(&self, now: Instant) -> Option<Fault> {
        self.answered_at.filter(|at| now - *at >= ANSWER_TIMEOUT).map(|_| Fault::Unresponsive)
    }
}

/// 0 if the text is no number. The broker's locale may have a decimal comma.
fn number(text: &str) -> f64 {
    text.replace(',', ".").parse().unwrap_or(0.0)
}

/// The lowest number of bytes that a broker rounds to this text.
fn least_bytes(text: &str) -> f64 {
    let (value, unit) = text.split_once(' ').unwrap_or_default();
    match (0..).zip(["B", "KiB", "MiB", "GiB", "TiB"]).find(|(_, known)| *known == unit) {
        Some((0, _)) => number(value),
        Some((power, _)) => (number(value) - 0.05) * 1024_f64.powi(power),
        None => 0.0,
    }
}
