//! A decision that deletes so many rows that a turn would take long: its delta is known at once, and applied to the working state
//! by and by, as other members do it too. Meanwhile this leader decides nothing else. Heartbeats, votes, reads and what proves that
//! leases live go on. It may not know what was asked for.

use bytes::Bytes;
#[cfg(debug_assertions)]
use state::State;
use state::{Gradual, LeaseId};

use super::verdict::{Decision, Growth, Verdict, stands_against};
use super::{Desk, Leading};
use crate::ProtocolId;
use crate::member::asking::Asker;

/// The decision under way. Until it is through the working state is the one before it, so nobody sees half of it, and nothing
/// rests on it.
pub(super) struct Large {
    gradual: Gradual,
    delta: Bytes,
    cause: Cause,
}

/// Why it is made.
pub(super) enum Cause {
    /// Somebody asked for it, and is to have this reply.
    Asked { asker: Asker, protocol: ProtocolId, request: Bytes, reply: Bytes },
    /// A lease of this protocol ran out.
    RanOut { lease: LeaseId, owner: ProtocolId },
}

impl Large {
    /// The lease that is held for ended.
    pub(super) fn ends(&self) -> Option<LeaseId> {
        match self.cause {
            Cause::RanOut { lease, .. } => Some(lease),
            Cause::Asked { .. } => None,
        }
    }

    /// What it holds, to damage it on purpose.
    #[cfg(debug_assertions)]
    pub(super) fn state_mut(&mut self) -> &mut State {
        self.gradual.state_mut()
    }

    /// Who waits for it.
    pub(super) fn into_asker(self) -> Option<Asker> {
        match self.cause {
            Cause::Asked { asker, .. } => Some(asker),
            Cause::RanOut { .. } => None,
        }
    }
}

impl Leading {
    /// Begins with a decision that was only written down: the working state is the one before it.
    pub(super) fn begin_large(&mut self, desk: &Desk<'_>, delta: Bytes, cause: Cause) {
        self.undo(desk);
        let gradual = Gradual::new(&self.working, [delta.clone()]);
        self.large = Some(Large { gradual, delta, cause });
    }

    /// Goes on with the decision under way, as far as one turn should. Once it is through it is the last one of its entry. Gives
    /// the protocol whose lease ended by it.
    pub(super) fn go_on(&mut self, desk: &Desk<'_>) -> Option<ProtocolId> {
        let large = self.large.as_mut()?;
        let most = desk.limits.deleted_per_turn.max(1) as u64;
        if !large.gradual.go_on(most).expect("a delta applies to the state that it was prepared on") {
            return None;
        }
        let Large { gradual, delta, cause } = self.large.take().expect("it was there just now");
        let before = std::mem::replace(&mut self.working, gradual.finish());
        if let Cause::Asked { asker, protocol, request, .. } = &cause
            && let Some(protocol) = desk.protocols.iter().find(|known| known.id() == *protocol)
            && let Some(refusal) = stands_against(desk, protocol.as_ref(), &before, &self.working, Some(&delta))
            && !protocol.is_essential(request)
        {
            self.working = before;
            self.refuse(*asker, refusal);
            return None;
        }
        self.turn.is_closed = true;
        let going = self.note(Some(delta), desk.awake);
        match cause {
            Cause::Asked { asker, reply, .. } => {
                self.reply(asker, reply, going);
                None
            }
            Cause::RanOut { lease, owner } => self.working.lease(lease).is_none().then_some(owner),
        }
    }

    pub(super) fn refuse(&mut self, asker: Asker, refusal: Growth) {
        match refusal {
            Growth::OverQuota(_) => self.refused.over_quota += 1,
            Growth::NoSpace(_) => self.refused.no_space += 1,
        }
        self.turn.verdicts.push(Verdict { asker, decision: Decision::Refused(refusal), is_begun: false });
    }

    /// Gives a protocol's reply, once the lease `going` has lost all its rows if the decision left it some.
    pub(super) fn reply(&mut self, asker: Asker, reply: Bytes, going: Option<LeaseId>) {
        let verdict = Verdict { asker, decision: Decision::Reply(reply), is_begun: going.is_some() };
        match going {
            Some(lease) => self.going.entry(lease).or_default().push(verdict),
            None => self.turn.verdicts.push(verdict),
        }
    }
}
