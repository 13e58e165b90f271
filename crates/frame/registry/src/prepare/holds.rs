//! Decisions about silent clients: the stages of their leases, and the start and the end of holds. Removes no instance.
//!
//! Invariants:
//!
//! - Without a hold, both parts of a lease last as long as the whole one.
//! - A client is held at most once between two signs of its life.

use prost::Message as _;
use state::{LeaseId, Row};

use super::instances::clamp_ttl;
use super::{Decider, RECORDS_PER_DECISION, Reason};
use crate::command::{EndHold, SetPresence};
use crate::model::SessionId;
use crate::presence::{Census, Clients, Hold, Presence, Stage};
use crate::read::has_session;
use crate::tables::{self, IDS, INSTANCES, PROTOCOL, decode, is_superseded};

/// The delay after which a sign of life is late. With it, a cut of all clients starts a hold within 15 seconds.
const TOLERANCE_MILLISECONDS: u64 = 5000;

impl Decider<'_, '_> {
    /// Starts the time of a client that sends a sign of life in each interval.
    pub(super) fn hear(&mut self, clients: Clients, lease: LeaseId, ttl_milliseconds: u64, interval_milliseconds: u64) {
        let hold_milliseconds = self.limits().hold_milliseconds;
        if hold_milliseconds == 0 {
            self.transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
            return self.forget_presence(clients, lease);
        }
        let due = interval_milliseconds.saturating_add(TOLERANCE_MILLISECONDS.min(interval_milliseconds / 2));
        let first = due.clamp(ttl_milliseconds / 3, ttl_milliseconds * 3 / 4);
        self.transaction.grant(lease, first, PROTOCOL.0);
        let presence = Presence { clients: clients.into(), ttl_milliseconds, hold_milliseconds, ..Presence::default() };
        self.enter(lease, presence, Stage::Prompt);
    }

    pub(super) fn forget_presence(&mut self, clients: Clients, lease: LeaseId) {
        if let Some(old) = Presence::of(self.state(), clients, lease) {
            self.transaction.delete(IDS, &old.key(lease));
        }
    }

    /// Moves a client to a stage.
    pub(super) fn enter(&mut self, lease: LeaseId, presence: Presence, stage: Stage) {
        let clients = presence.clients();
        let new = Presence { stage: stage.into(), ..presence };
        if Presence::of(self.state(), clients, lease) != Some(new) {
            self.forget_presence(clients, lease);
            self.transaction.put(IDS, &new.key(lease), &new.encode_to_vec(), lease);
        }
        self.end_empty_hold(clients);
    }

    /// A hold ends with its last silent client.
    fn end_empty_hold(&mut self, clients: Clients) {
        if let Some(of_hold) = self.lease_of_hold(clients)
            && Census::of(self.state(), clients).silent == 0
        {
            self.transaction.revoke(of_hold);
        }
    }

    pub(super) fn set_presence(&mut self, change: SetPresence) {
        let session = SessionId(change.session);
        if change.is_silent {
            self.note_silence(Clients::Sessions, session.lease());
        } else if has_session(self.state(), session) {
            self.hear(Clients::Sessions, session.lease(), clamp_ttl(change.ttl_milliseconds), 0);
        }
    }

    /// Makes a prompt client late. A session whose client has moved or deregistered is no sign of a failed path.
    pub(super) fn note_silence(&mut self, clients: Clients, lease: LeaseId) {
        let Some(presence) = tables::get(self.state(), IDS, &clients.key(Stage::Prompt, lease)) else { return };
        // The last silent client may have deregistered.
        self.end_empty_hold(clients);
        let first = self.first_row(lease).filter(|(table, _)| *table == INSTANCES);
        let is_listed =
            first.and_then(|(_, key)| self.state().get(INSTANCES, &key)).is_some_and(|row| !is_superseded(row));
        self.enter(lease, presence, if is_listed { Stage::Late } else { Stage::Leaving });
        self.suspect_path(clients);
    }

    /// The client of a silent session has a new one. It gets the time of a session to publish its other instances there.
    pub(super) fn note_move(&mut self, lease: LeaseId) {
        let presence = Presence::of(self.state(), Clients::Sessions, lease);
        if let Some(presence) = presence.filter(|presence| matches!(presence.stage(), Stage::Late | Stage::Held)) {
            self.transaction.grant(lease, presence.ttl_milliseconds, PROTOCOL.0);
            self.enter(lease, presence, Stage::Leaving);
        }
    }

    /// A part of a lease has ended after `spent_milliseconds`. Says whether the lease goes on in its next stage.
    pub(super) fn goes_on(&mut self, lease: LeaseId, presence: Presence, spent_milliseconds: u64) -> bool {
        if presence.stage() != Stage::Prompt {
            return self.hold(lease, presence);
        }
        self.transaction.grant(lease, presence.ttl_milliseconds.saturating_sub(spent_milliseconds).max(1), PROTOCOL.0);
        self.note_silence(presence.clients(), lease);
        true
    }

    /// The time of a client is over. Says whether a hold keeps it.
    pub(super) fn hold(&mut self, lease: LeaseId, presence: Presence) -> bool {
        let clients = presence.clients();
        let is_suspected = presence.stage() == Stage::Late && self.suspect_path(clients);
        if !is_suspected || (clients == Clients::Renewals && self.take_successor(lease, presence.ttl_milliseconds)) {
            self.enter(lease, presence, Stage::Leaving);
            return false;
        }
        self.transaction.grant(lease, presence.hold_milliseconds, PROTOCOL.0);
        self.enter(lease, Presence { was_held: true, ..presence }, Stage::Held);
        let Census { silent, all, .. } = Census::of(self.state(), clients);
        let action =
            format!("stays listed without a sign of life, for at most {} s", presence.hold_milliseconds / 1000);
        let cause = "many clients fell silent together, so their path may have failed";
        let evidence = format!("{silent} of {all} clients are silent");
        self.record_first_instance(lease, Reason { action: &action, cause, evidence: &evidence, is_routine: false });
        true
    }

    /// Starts a hold if many clients are silent. Says whether one is in force.
    fn suspect_path(&mut self, clients: Clients) -> bool {
        let hold: Option<Hold> = tables::get(self.state(), IDS, &clients.hold_key());
        if hold.is_some_and(|hold| hold.is_ending) {
            return false;
        }
        let is_suspected = Census::of(self.state(), clients).suspects_path();
        if is_suspected && hold != Some(Hold::default()) {
            self.put_hold(clients, Hold::default(), clients.review_milliseconds());
        }
        is_suspected || hold.is_some()
    }

    pub(super) fn lease_of_hold(&self, clients: Clients) -> Option<LeaseId> {
        self.state().get(IDS, &clients.hold_key()).map(Row::lease)
    }

    fn put_hold(&mut self, clients: Clients, hold: Hold, ttl_milliseconds: u64) {
        let lease = self.lease_of_hold(clients).unwrap_or_else(|| self.state().unused_lease(self.random()));
        self.transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
        self.put_if_changed(IDS, &clients.hold_key(), &hold.encode_to_vec(), lease);
    }

    /// Clients return one by one after their path has healed. So a hold ends only at the second review that finds few of them silent.
    pub(super) fn review_hold(&mut self, clients: Clients) {
        let hold: Hold = tables::get(self.state(), IDS, &clients.hold_key()).unwrap_or_default();
        let is_calm = !Census::of(self.state(), clients).suspects_path();
        if hold.is_ending || (hold.is_calm && is_calm) {
            self.let_go(clients, hold.is_ordered);
        } else {
            self.put_hold(clients, Hold { is_calm, ..hold }, clients.review_milliseconds());
        }
    }

    pub(super) fn end_hold(&mut self, end: EndHold) {
        if let Ok(clients) = Clients::try_from(end.clients) {
            self.let_go(clients, true);
        }
    }

    /// One step of the end of a hold. Held leases end at once, and late ones keep their time.
    fn let_go(&mut self, clients: Clients, is_ordered: bool) {
        let Some(of_hold) = self.lease_of_hold(clients) else { return };

        for _ in 0..RECORDS_PER_DECISION {
            let first = |stage| {
                let mut rows = self.state().prefix(IDS, &clients.prefix(stage));
                rows.next().map(|(key, row)| (key.to_vec(), row.lease(), decode::<Presence>(row)))
            };
            let next = first(Stage::Held).or_else(|| first(Stage::Late).filter(|_| is_ordered));
            let Some((key, lease, presence)) = next else {
                self.transaction.revoke(of_hold);
                return;
            };

            // These clients count as dead, so their overrides get no longer time.
            let leaving = Presence { stage: Stage::Leaving.into(), was_held: false, ..presence };
            self.transaction.delete(IDS, &key);
            self.transaction.put(IDS, &leaving.key(lease), &leaving.encode_to_vec(), lease);
            if presence.stage() == Stage::Held {
                self.transaction.grant(lease, 1, PROTOCOL.0);
            }

            let cause = if is_ordered { "an operator ended the hold" } else { "few other clients are still silent" };
            self.record_first_instance(
                lease,
                Reason { action: "is no longer held", cause, evidence: "no sign of life", is_routine: false },
            );

            if self.transaction.is_spent() {
                break;
            }
        }

        self.put_hold(clients, Hold { is_ending: true, is_ordered, ..Hold::default() }, 0);
    }
}
