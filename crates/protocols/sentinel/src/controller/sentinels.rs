//! The hellos of Redis's Sentinels: the master that they announce, and the time since the last hello.

use std::time::Duration;

use super::{Hello, Mode};

/// Sentinels send a hello every 2 seconds. A new set waits for one.
const LISTEN_FOR: Duration = Duration::from_secs(3);
/// Sentinels that were heard count as stopped after this silence.
const STOPPED_AFTER: Duration = Duration::from_secs(10);

/// The knowledge of Redis's Sentinels.
#[derive(Clone, Debug, Default)]
pub(super) struct Sentinels {
    /// The hello with the highest epoch, and its time.
    announcement: Option<(Hello, Duration)>,
    /// Since this time the driver is subscribed, and has heard no hello.
    quiet_since: Option<Duration>,
}

impl Sentinels {
    pub(super) fn hear(&mut self, hello: Hello, now: Duration) {
        self.quiet_since = self.quiet_since.map(|_| now);
        let is_outdated = |(known, at): &(Hello, Duration)| {
            known.master_epoch <= hello.master_epoch || now.saturating_sub(*at) >= STOPPED_AFTER
        };
        if self.announcement.as_ref().is_none_or(is_outdated) {
            self.announcement = Some((hello, now));
        }
    }

    pub(super) fn listen(&mut self, is_listening: bool, now: Duration) {
        self.quiet_since = is_listening.then(|| self.quiet_since.unwrap_or(now));
    }

    pub(super) fn announcement(&self) -> Option<&Hello> {
        self.announcement.as_ref().map(|(hello, _)| hello)
    }

    /// The time from which no Sentinel runs, unless a hello comes before.
    pub(super) fn absent_at(&self, mode: Mode) -> Option<Duration> {
        let was_heard = mode == Mode::Following || self.announcement.is_some();
        Some(self.quiet_since? + if was_heard { STOPPED_AFTER } else { LISTEN_FOR })
    }

    /// Keeps a stall of this member from counting as silence.
    pub(super) fn discount_stall(&mut self, stall: Duration) {
        self.quiet_since = self.quiet_since.map(|time| time + stall);
    }

    /// Returns whether the Sentinels count as stopped, and forgets their announcement if so.
    pub(super) fn expire(&mut self, mode: Mode, now: Duration) -> bool {
        let are_absent = self.absent_at(mode).is_some_and(|time| now >= time);
        if are_absent {
            self.announcement = None;
        }
        are_absent
    }
}
