//! The configuration, the clock and the outputs that every module uses.

use raft::LogId;

use super::diary::writer::DiaryWriter;
use super::event::MemberEffects;
use crate::clock::{AwakeClock, Duration};
use crate::message::LeaderRequest;
use crate::{DiaryKind, MemberOptions, Now, Protocols, Quota};

/// The most bytes of log that one turn applies, so that a member that is far behind keeps exchanging heartbeats. A
/// smaller `entry_bytes` lowers the limit. A turn can always apply one entry of any size.
const APPLIED_PER_TURN: usize = 1024 * 1024;

/// A member's configuration, clock and outputs. The fields are open, so that a module can borrow them separately.
pub(in crate::member) struct Environment {
    pub(in crate::member) options: MemberOptions,
    pub(in crate::member) protocols: Protocols,
    /// The quota in force, which `storage::memory` keeps up to date.
    pub(in crate::member) quota: Quota,
    pub(in crate::member) clock: AwakeClock,
    pub(in crate::member) diary: DiaryWriter,
    /// The effects since the last *drain*, in which the shell collects them.
    pub(in crate::member) effects: MemberEffects,
    /// The status has changed, so the next drain reports it.
    pub(in crate::member) status_due: bool,
    /// Work is left over from this turn, so the next turn is due at once.
    pub(in crate::member) needs_next_turn: bool,
    request_timeout: Duration,
}

impl Environment {
    pub(in crate::member) fn new(
        options: MemberOptions,
        protocols: Protocols,
        log_end: LogId,
        now: Now,
    ) -> Environment {
        let names = options.members.iter().map(|member| (member.id, member.name.clone())).collect();
        let mut clock = AwakeClock::default();
        clock.advance(now);
        Environment {
            protocols,
            quota: Quota::of(&options.limits),
            clock,
            diary: DiaryWriter::new(options.id, names, log_end, now),
            effects: MemberEffects::default(),
            status_due: true,
            needs_next_turn: false,
            request_timeout: Duration::from(options.limits.request_timeout),
            options,
        }
    }

    /// How long a request may wait for its response.
    pub(in crate::member) fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// How much of the log a turn may apply, in bytes.
    pub(in crate::member) fn applied_per_turn(&self) -> usize {
        self.options.limits.entry_bytes.min(APPLIED_PER_TURN)
    }

    /// Whether a request may overtake others: see [`crate::Protocol::is_urgent`].
    pub(in crate::member) fn is_urgent(&self, leader_request: &LeaderRequest) -> bool {
        let LeaderRequest::Decide { protocol, request, .. } = leader_request else { return false };
        self.protocols.is_urgent(*protocol, request)
    }

    /// Records a fatal error, which makes the shell stop the member.
    pub(in crate::member) fn fail(&mut self, kind: DiaryKind, reason: String) {
        self.diary.note(kind, format!("stops by itself: {reason}"));
        self.effects.fatal = Some(reason);
    }
}
