//! Recovery steps that span several modules: reads of the log, received snapshots, and the results of the hash check.

use raft::{Entries, Fetch, Index, Input, Reader, SnapshotMeta};
use state::State;

use super::Member;
use crate::clock::Monotonic;
use crate::member::consensus::conflict::Conflict;
use crate::member::repair::digests::{Claim, Divergence, HashCheck};
use crate::{Batch, DiaryKind, Now, Reason};

impl Member {
    /// Passes the result of a log read to its reader. An unreadable entry that is not yet applied is fatal.
    pub(super) fn fetched(&mut self, now: Now, fetch: Fetch, entries: Result<Entries<Batch>, String>) {
        if let Err(reason) = &entries
            && self.consensus.raft().must_be_readable(&fetch)
        {
            let description = format!("cannot read log entry {}: {reason}", fetch.first.index);
            if fetch.first.index > self.machine.applied() {
                return self
                    .environment
                    .fail(DiaryKind::Fatal, format!("{description}. Restart this member, which checks its log"));
            }
            self.storage.note_unreadable_entry(&mut self.environment, &self.consensus, fetch.first.index, description);
        }

        if let Reader::Peer(id) = fetch.reader {
            self.storage.catch_up.keep_log_for(id);
        }

        match fetch.reader {
            Reader::Driver => self.repair.state.fetched_for_repair(
                &mut self.environment,
                &self.consensus,
                now,
                &fetch,
                &entries.unwrap_or_default(),
            ),
            Reader::Repair(member) | Reader::SetAside(member) => {
                self.repair.log.fetched_for_log_repair(
                    &mut self.environment,
                    &mut self.consensus,
                    member,
                    fetch.first,
                    entries.unwrap_or_default(),
                );
            }
            Reader::Apply | Reader::Peer(_) => self.consensus.step(Input::Fetched(fetch, entries.unwrap_or_default())),
        }
    }

    /// Whether a peer's input must be dropped. A new conflict also stops the service to clients.
    pub(super) fn stops_at(&mut self, conflict: Conflict) -> bool {
        if conflict == Conflict::New {
            self.requests.forwarder.stop(&Reason::Diverged);
        }
        conflict != Conflict::None
    }

    pub(super) fn snapshot_failed(&mut self, now: Now, reason: &str) {
        self.storage.snapshots.snapshot_failed(&mut self.environment, &self.storage.space, now, reason);
        self.repair.state.check_repair_from_disk(&mut self.environment, &self.consensus, now);
    }

    /// Installs a peer's snapshot, or uses it for a repair. Outside a repair, an outdated snapshot is dropped.
    pub(super) fn snapshot_received(&mut self, now: Now, meta: SnapshotMeta, state: State) {
        self.repair.state.end_loading();
        let conflict = self.consensus.conflicts_with_snapshot(&mut self.environment, meta.last);
        // The unused state goes into `discarded`, because freeing it on this thread could take long.
        if self.stops_at(conflict) {
            return self.environment.effects.discarded.push(state);
        }
        let is_repairing = self.repair.state.replaces_state();
        let unused = if is_repairing {
            self.repair_from_snapshot(now, &meta, state)
        } else {
            Some(self.adopt_snapshot(now, meta, state))
        };
        self.environment.effects.discarded.extend(unused);
    }

    /// Installs a peer's snapshot whose state does not fit beside this member's: drops the state, and has the file read.
    ///
    /// The state goes only once the file is durable and Raft continues from it, or once it is known to be wrong. So a
    /// crash at any later point starts from that file. Meanwhile the member votes and stores entries, as during a repair.
    pub(super) fn snapshot_stored(&mut self, now: Now, meta: SnapshotMeta) {
        let last = meta.last;
        let conflict = self.consensus.conflicts_with_snapshot(&mut self.environment, last);
        if self.stops_at(conflict) || self.repair.state.is_loading() || self.leader.is_active() {
            return;
        }

        if last.index > self.machine.applied() {
            if !self.consensus.install_snapshot(&meta) {
                return;
            }
            self.skip_to(now, meta);
        } else if !self.repair.state.replaces_state() || last.index < self.consensus.raft().positions().base.index {
            // The state is newer, or the log no longer continues from this snapshot.
            return;
        }

        self.repair.state.begin_loading(&mut self.environment, now, last);
        self.requests.forwarder.stop(if self.repair.state.is_diverged() { &Reason::Diverged } else { &Reason::Behind });
        self.storage.snapshots.abandon();
        self.machine.drop_state(&mut self.environment, &self.connections, &mut self.lease_ages);
        self.environment.effects.publish = Some(self.published());
    }

    pub(super) fn snapshot_unreadable(&mut self, now: Now, reason: &str) {
        self.environment.diary.note(DiaryKind::Damage, format!("cannot read the received snapshot: {reason}"));
        self.repair.state.end_loading();
        self.repair.state.check_repair_from_disk(&mut self.environment, &self.consensus, now);
    }

    /// Installs a snapshot if it is newer than this member's state. Returns the state that is no longer needed.
    fn adopt_snapshot(&mut self, now: Now, meta: SnapshotMeta, state: State) -> State {
        let last: Index = meta.last.index;
        if last <= self.machine.applied() || self.leader.is_active() {
            return state;
        }
        if !self.consensus.install_snapshot(&meta) {
            return state;
        }
        let before = self.machine.replace(&mut self.lease_ages, state);
        self.skip_to(now, meta);
        self.requests.forwarder.applied(last.0);
        before
    }

    /// Repairs the state from a snapshot. A snapshot that is not ahead of the applied index is kept for a replay of the
    /// log. Returns the state that is no longer needed, if any.
    fn repair_from_snapshot(&mut self, now: Now, meta: &SnapshotMeta, state: State) -> Option<State> {
        let last: Index = meta.last.index;
        if last <= self.machine.applied() {
            return self.repair.state.keep_for_replay(last, state);
        }
        if !self.consensus.install_snapshot(meta) {
            return Some(state);
        }
        self.skip_to(now, meta.clone());
        Some(self.replace_state(now, last, state))
    }

    /// Continues after an installed snapshot. It does not show which requests took effect in the entries that it covers.
    fn skip_to(&mut self, now: Now, meta: SnapshotMeta) {
        self.machine.jump_to(meta.last.index);
        self.membership_applied(now, &meta.membership);

        let responses = self.leader.abandon_unsettled(meta.last.index);
        self.respond_from(now, responses);
        self.requests.forwarder.snapshot_installed(meta.last);

        self.storage.snapshots.replaced_by(meta);
    }

    pub(super) fn handle_digest(&mut self, now: Now, claim: Claim) {
        let Member { environment, connections, machine, .. } = self;
        let check = self.repair.digests.handle_digest(
            environment,
            connections,
            machine,
            now,
            claim,
            self.repair.state.replaces_state(),
        );
        self.hash_checked(now, check);
    }

    pub(super) fn handle_compare(&mut self, now: Now, claim: Claim) {
        let Member { environment, connections, machine, .. } = self;
        let check = self.repair.digests.handle_compare(
            environment,
            connections,
            machine,
            now,
            claim,
            self.repair.state.replaces_state(),
        );
        self.hash_checked(now, check);
    }

    pub(super) fn handle_compared(&mut self, now: Now, claim: Claim) {
        let check = self.repair.digests.handle_compared(claim);
        self.hash_checked(now, check);
    }

    /// Acts on a result of the hash check.
    pub(super) fn hash_checked(&mut self, now: Now, check: HashCheck) {
        match check {
            HashCheck::Nothing => {}
            HashCheck::Judge => {
                let verdict = self.repair.digests.judge(&self.environment, &self.consensus, &self.cluster.state);
                self.hash_checked(now, verdict);
            }
            HashCheck::Cleared => {
                if self.repair.state.cleared(&mut self.environment, now) {
                    self.requests.forwarder.start_again();
                }
            }
            HashCheck::Diverged(divergence) => self.diverged(now, divergence),
            HashCheck::Suspect(divergence) => {
                if self.repair.state.suspend_serving(&mut self.environment, divergence) {
                    self.stop_serving(now);
                }
            }
        }
    }

    /// Starts a repair, because the hash check has shown that this member's state is wrong.
    pub(super) fn diverged(&mut self, now: Now, divergence: Divergence) {
        let Member { environment, consensus, machine, storage, .. } = self;
        let is_new = self.repair.state.diverged(
            environment,
            consensus,
            machine,
            &storage.disks,
            divergence,
            self.leader.is_active(),
        );
        if is_new {
            self.give_up_state(now, now.monotonic());
        }
    }

    /// Starts a repair, because rows are corrupted in this member's memory.
    pub(super) fn handle_state_corruption(&mut self, now: Now) {
        if let Some(ask_at) = self.repair.state.handle_state_corruption(
            &mut self.environment,
            &self.consensus,
            &self.storage.snapshots,
            now,
        ) {
            self.give_up_state(now, ask_at);
        }
    }

    fn stop_serving(&mut self, now: Now) {
        self.repair.state.begin(&mut self.environment, now);
        self.requests.forwarder.stop(&Reason::Diverged);
        self.storage.snapshots.abandon();
    }

    /// Abandons this member's state. From `ask_at` on, the member requests the leader's snapshot.
    fn give_up_state(&mut self, now: Now, ask_at: Monotonic) {
        self.stop_serving(now);
        self.repair.state.give_up(ask_at);
        if self.leader.is_active() {
            self.cluster.leadership_ended();
            let responses = self.leader.resign(&mut self.environment);
            self.respond_from(now, responses);
            // Raft still leads, and its transfer must not wait for the abandoned requests.
            self.leader.report_unfinished_work(&mut self.consensus);
            self.start_leading(now);
        }

        // These replies may come from the wrong state.
        let responses = self.leader.abandon_unsettled(Index(u64::MAX));
        self.respond_from(now, responses);
    }

    /// Replays the log on a received state, and installs that state once it has caught up.
    pub(super) fn continue_repair(&mut self, now: Now) {
        if let Some((taken_at, state)) =
            self.repair.state.continue_repair(&mut self.environment, &self.consensus, &self.machine)
        {
            let before = self.replace_state(now, taken_at, state);
            self.environment.effects.discarded.push(before);
        }
    }

    /// Installs the repaired state, and returns the old one. The new state comes from the snapshot at `taken_at`, and
    /// has reached the applied index.
    fn replace_state(&mut self, now: Now, taken_at: Index, state: State) -> State {
        let before = self.machine.replace(&mut self.lease_ages, state);
        if self.repair.state.is_diverged() {
            // This member's own earlier snapshots may be wrong too.
            self.storage.snapshots.request_now();
        }
        self.repair.state_replaced(&mut self.environment, now, taken_at);
        self.machine.republish();
        self.requests.forwarder.start_again();
        // A leader that found no successor during the repair becomes active again.
        self.start_leading(now);
        before
    }
}
