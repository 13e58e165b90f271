//! A trial: one story under Conclave and under the model of Sentinel, and the rules that judge it.

use std::cmp::Ordering;
use std::fmt::Write as _;
use std::mem::take;
use std::time::Duration;

use super::super::server::{Model, address};
use super::super::world::World;
use super::sentinels::Sentinels;
use super::side::{Coordinator as _, Pace, Side, conclave, is_writable, keys};
use super::story::{Event, Habit, Story};
use crate::controller::Loaded;

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// Conclave loses more acknowledged writes than Sentinel.
    KeepsLess,
    /// Conclave keeps a restarted master that has provably less than a running replica. Sentinel does that too, so only this rule shows it.
    KeepsWorseMaster,
    TwoMasters,
    /// Conclave's set takes no write, or lacks a replica, for good. Sentinel's set has healed.
    NeedsPerson,
}

/// The end of a story that breaks no rule, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    KeptMore,
    KeptTheSame,
    /// Both sides have lost writes. The story's own faults have destroyed each copy of those that Conclave has lost beyond Sentinel's.
    Destroyed,
    /// Sentinel had promoted a replica while Conclave still waited. Then the master returned with a worse disk, and nothing
    /// showed that, or it took writes without a quorum. Or a further fault left no running server with these writes.
    WaitedInVain,
    /// Without a quorum, a master returned with less data and took writes. So either choice loses some, and offsets count only bytes.
    Diverged,
    /// Without a quorum, one Sentinel still repoints a server, and a member does not. Conclave then had to promote that server.
    /// Or Sentinel promoted it, with writes that none of Conclave's running servers had.
    NotRepointed,
    /// Both sides had kept a master that lacked these writes, and nothing showed that. Sentinel got them back by a later failover,
    /// because it compares offsets of different histories.
    LostByBoth,
    /// Nothing showed which replica had more. One had loaded an append-only file. Or they had different histories after a run of
    /// the master that no leader saw. Conclave then took the one that had not restarted, or their offsets were equal, so that
    /// Sentinel chose by run ID.
    Incomparable,
    /// The master failed again in a slow load, or before a leader saw it serve. Sentinel refused the replica, whose link had been
    /// down for the whole load, and waited. Conclave promoted it, without the writes that only the master had.
    RefusedBySentinel,
    /// The story is sound with a slightly longer and with a slightly shorter `down_after`. So an event fell into the milliseconds
    /// of a failover, which takes no time in the model of Sentinel.
    Raced,
}

/// The change of `down_after` for [`Outcome::Raced`].
const RACE: Duration = Duration::from_millis(100);

/// Conclave's servers before an event in which it may choose a master.
struct Choice {
    servers: Vec<Model>,
    /// The row lacks the last replication ID of the master.
    is_history_unseen: bool,
    /// The run IDs of the replicas that the row marks as behind.
    lagging: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Trial {
    pub(super) story: Story,
    pub(super) conclave: Side<World>,
    sentinel: Side<Sentinels>,
    pace: Pace,
    /// Sentinel had lost more than Conclave when the model began anew.
    has_kept_more: bool,
    /// The writes that a full copy has erased from one of Conclave's servers, while it had a quorum.
    erased: Vec<u64>,
    /// The last master that both sides have named, or that Conclave has promoted without a loss.
    sound_master: usize,
    /// The writes that this master lacked when it returned, after only Sentinel had replaced it.
    lost_in_wait: Vec<u64>,
    /// The writes that it then took without a quorum. A sound choice keeps these, or the former ones that a running server has.
    taken_after_wait: Vec<u64>,
    /// The writes that no running server had, from a time when only Conclave's set had no master until it had one again.
    out_of_reach: Vec<u64>,
    /// The writes that a master has taken without a quorum, while it lacked earlier ones.
    diverged: Vec<u64>,
    /// The writes that the running master of both sides lacked, after a long wait or once Conclave had accepted it.
    lost_by_both: Vec<u64>,
    /// See [`Trial::hidden_writes`].
    hidden: Vec<u64>,
    /// The writes that no running server had when Conclave chose a master.
    stopped_at_choice: Vec<u64>,
    /// The writes that Conclave's new master lacked, if its link had been down for a whole slow load.
    lost_after_load: Vec<u64>,
    /// The writes that only Conclave's master has taken, because Sentinel's had no replica for `min-replicas-to-write`.
    refused: Vec<u64>,
    /// The last time at which Conclave's master took a write while there was a quorum.
    served_at: Duration,
}

impl Trial {
    pub(super) fn of(story: &Story, pace: Pace) -> Trial {
        let pace = pace.with(&story.habits);
        let world = conclave(pace.servers(&story.servers), &pace);
        let sentinels = Sentinels::new(pace.servers(&story.servers), 0, pace, world.now);
        let mut trial = Trial {
            story: Story { events: Vec::new(), ..story.clone() },
            conclave: Side::new(world, story, pace),
            sentinel: Side::new(sentinels, story, pace),
            pace,
            has_kept_more: false,
            erased: Vec::new(),
            sound_master: 0,
            lost_in_wait: Vec::new(),
            taken_after_wait: Vec::new(),
            out_of_reach: Vec::new(),
            diverged: Vec::new(),
            lost_by_both: Vec::new(),
            hidden: Vec::new(),
            stopped_at_choice: Vec::new(),
            lost_after_load: Vec::new(),
            refused: Vec::new(),
            served_at: Duration::ZERO,
        };
        story.events.iter().for_each(|event| trial.take(*event));
        trial
    }

    pub(super) fn take(&mut self, event: Event) {
        self.story.events.push(event);
        let is_diverging = !self.story.has_quorum() && !self.conclave.lost().is_empty();
        let earlier = self.conclave.acknowledged.clone();
        let masters = |trial: &Trial| [trial.conclave.coordinator.master(), trial.sentinel.coordinator.named_master()];
        let [own, other] = masters(self);
        let is_history_unseen = self.conclave.servers()[own].history != self.conclave.coordinator.row.replication_id;
        let lagging = self.conclave.coordinator.row.replicas.iter().filter(|replica| replica.is_lagging);
        let lagging = lagging.map(|replica| replica.run_id.clone()).collect();
        let before = Choice { servers: self.conclave.servers().to_vec(), is_history_unseen, lagging };
        let ends_process_in_wait = self.waits_alone() && matches!(event, Event::Kill(_) | Event::Stop(_));
        if matches!(event, Event::Write | Event::Delete) && self.story.has_quorum() && self.conclave.takes_writes() {
            self.served_at = self.conclave.coordinator.now;
        }
        self.conclave.take(event);
        if self.conclave.coordinator.master() != own {
            self.hidden.extend(self.hidden_writes(&before));
            self.stopped_at_choice.extend(
                self.conclave
                    .lost()
                    .into_iter()
                    .filter(|write| before.servers.iter().all(|server| server.is_dead || !server.data.contains(write))),
            );
            if !is_writable(&before.servers[own]) && self.has_promoted_after_slow_load(&before) {
                self.lost_after_load.extend(self.conclave.lost());
            }
        }
        let diverged = self.conclave.acknowledged.difference(&earlier).filter(|_| is_diverging);
        self.diverged.extend(diverged.clone());
        if own != other && !self.lost_in_wait.is_empty() {
            self.taken_after_wait.extend(diverged);
        }
        let is_refused = self.sentinel.master().is_some() && !self.sentinel.takes_writes();
        self.refused.extend(self.conclave.acknowledged.difference(&earlier).filter(|_| is_refused));

        // Without a quorum, no coordinator can keep a replica from copying its restarted master.
        let erased = self.conclave.coordinator.servers.iter_mut().flat_map(|server| take(&mut server.erased));
        self.erased.extend(erased.filter(|_| self.story.has_quorum()));

        let returns = matches!(event, Event::Start(index, _) if index == own) || before.servers[own].is_loading;
        if own == self.sound_master && own != other && returns {
            // If Conclave has replaced that master, its choice and not its wait has cost the writes that a running server had.
            let is_kept = self.conclave.coordinator.master() == own;
            let lost = self.conclave.lost().into_iter();
            self.lost_in_wait.extend(lost.filter(|write| is_kept || self.stopped_at_choice.contains(write)));
        }

        self.sentinel.take(event);
        if ends_process_in_wait || self.waits_alone() {
            self.out_of_reach = self.conclave.out_of_reach();
        } else if self.conclave.master().is_none() {
            let out_of_reach = self.conclave.out_of_reach();
            self.out_of_reach.retain(|write| out_of_reach.contains(write));
        }
        self.align_roles();
        let [own, other] = masters(self);

        // After a failed attempt, Sentinel would sit out the next outage too. That keeps writes only by luck.
        if own == other && self.conclave.takes_writes() && self.conclave.linked() > 0 {
            self.sentinel.coordinator.next_attempt = Duration::ZERO;
        }

        if own == other || self.conclave.lost().is_empty() {
            self.sound_master = own;
        }
        let row = &self.conclave.coordinator.row;
        let is_settled = |master: &Model| event == Event::LongWait || master.run_id == row.master.run_id;
        if own == other && self.conclave.master().is_some_and(is_settled) && self.sentinel.master().is_some() {
            let lost_by_sentinel = self.sentinel.lost();
            self.lost_by_both.extend(self.conclave.lost().into_iter().filter(|write| lost_by_sentinel.contains(write)));
        }
    }

    /// The writes that Conclave's new master lacks, and that only servers had whose offsets did not compare with its own.
    /// `before` is the state before the choice.
    fn hidden_writes(&self, before: &Choice) -> Vec<u64> {
        let chosen = &before.servers[self.conclave.coordinator.master()];
        let has_offset = |server: &Model| server.loaded != Loaded::AppendOnlyFile || server.backlog_start.is_some();
        let was_linked = chosen.link_lost_at.is_some();
        let is_lagging = |server: &Model| before.lagging.contains(&server.run_id);
        let is_incomparable = |holder: &Model| {
            let has_other_history = before.is_history_unseen && holder.history != chosen.history;
            has_offset(holder) != has_offset(chosen)
                || (!has_offset(holder) && is_lagging(holder) && !is_lagging(chosen))
                || (has_other_history && (was_linked || holder.offset() == chosen.offset()))
        };
        let is_hidden = |write: &u64| {
            let mut holders = before.servers.iter().filter(|server| !server.is_dead && server.data.contains(write));
            holders.clone().next().is_some() && holders.all(is_incomparable)
        };
        self.conclave.lost().into_iter().filter(is_hidden).collect()
    }

    fn has_promoted_after_slow_load(&self, before: &Choice) -> bool {
        let world = &self.conclave.coordinator;
        let chosen = &before.servers[world.master()];
        let Some(lost_at) = chosen.link_lost_at else { return false };
        let is_long_unlinked = !chosen.is_linked && lost_at + self.pace.slow_load <= world.now;
        let was_left_behind = self.served_at > lost_at + 10 * self.pace.down_after;
        self.story.habits.contains(&Habit::SlowLoads) && is_long_unlinked && !was_left_behind
    }

    /// Whether only Conclave's set has no master.
    fn waits_alone(&self) -> bool {
        self.conclave.master().is_none() && self.sentinel.master().is_some()
    }

    /// Once a failover has ended without a loss, the two sides may have different masters. The same fault would then hit a master on one
    /// side, and a replica on the other. So the model begins anew, with Conclave's servers. It also does so once all servers are linked.
    fn align_roles(&mut self) {
        let world = &self.conclave.coordinator;
        let own_master = self.sentinel.coordinator.named_master();
        let follows = |server: &Model| !server.is_dead && server.upstream == Some(address(world.master()));
        let has_ended =
            if own_master == world.master() { self.conclave.is_whole() } else { follows(&world.servers[own_master]) };
        let lost = self.conclave.lost().len();
        let lost_by_sentinel = self.sentinel.lost().len();
        if has_ended && self.conclave.master().is_some() && lost <= lost_by_sentinel {
            self.has_kept_more |= lost < lost_by_sentinel;
            self.sentinel.coordinator = Sentinels::new(world.servers.clone(), world.master(), self.pace, world.now);
            self.sentinel.coordinator.set_quorum(self.story.has_quorum());
            self.sentinel.acknowledged.clone_from(&self.conclave.acknowledged);
        }
    }

    pub(super) fn judge(&self) -> Result<Outcome, (Finding, Box<Trial>)> {
        let is_sound = |down_after| Trial::of(&self.story, Pace { down_after, ..self.pace }).judge_endings().is_ok();
        let shifted = [self.pace.down_after - RACE, self.pace.down_after + RACE];
        match self.judge_endings() {
            Err((Finding::KeepsLess, _)) if shifted.into_iter().all(is_sound) => Ok(Outcome::Raced),
            verdict => verdict,
        }
    }

    /// Judges two endings. In one, all faults end at once. In the other, the dead servers first stay away for long.
    fn judge_endings(&self) -> Result<Outcome, (Finding, Box<Trial>)> {
        let first = self.clone().recover();
        if (0..self.story.servers.len()).all(|index| self.story.runs(index)) {
            return first;
        }

        let mut trial = self.clone();
        if !trial.story.has_quorum() {
            trial.take(Event::RegainQuorum);
        }
        trial.take(Event::LongWait);
        match (first, trial.check_roles().and_then(Trial::recover)) {
            // A race may excuse the first finding, but not the second.
            (Err((Finding::KeepsLess, _)), Err(second)) if second.0 != Finding::KeepsLess => Err(second),
            (first, second) => Ok(first?.max(second?)),
        }
    }

    /// Ends all faults, and compares the data.
    fn recover(mut self) -> Result<Outcome, (Finding, Box<Trial>)> {
        self.story.recovery().into_iter().for_each(|event| self.take(event));
        let trial = self.check_roles()?;
        trial.compare().map_err(|finding| (finding, Box::new(trial)))
    }

    /// Conclave may wait for `failover-timeout` before it promotes an empty or outdated server. Loads end first.
    fn check_roles(mut self) -> Result<Trial, (Finding, Box<Trial>)> {
        while self.wrong_roles().is_some() && self.story.allows(Event::EndOfLoad) {
            self.take(Event::EndOfLoad);
        }
        let deadline = self.conclave.coordinator.now + self.pace.failover_timeout;
        while let Some(finding) = self.wrong_roles() {
            if self.conclave.coordinator.now >= deadline {
                return Err((finding, Box::new(self)));
            }
            self.take(Event::LongWait);
        }
        Ok(self)
    }

    fn wrong_roles(&self) -> Option<Finding> {
        let Trial { conclave, sentinel, .. } = self;
        let masters = conclave.servers().iter().filter(|server| is_writable(server)).count();
        if masters > 1 && conclave.master().is_some() {
            return Some(Finding::TwoMasters);
        }
        let is_down = sentinel.takes_writes() && !conclave.takes_writes();
        let lacks_replica = sentinel.is_whole() && !conclave.is_whole();
        (is_down || lacks_replica).then_some(Finding::NeedsPerson)
    }

    fn compare(&self) -> Result<Outcome, Finding> {
        if !self.conclave.is_whole() {
            return Err(Finding::NeedsPerson);
        }
        if self.conclave.coordinator.has_kept_worse_master {
            return Err(Finding::KeepsWorseMaster);
        }

        let lost = self.conclave.lost();
        let lost_by_sentinel = self.sentinel.lost();
        let erased = lost.iter().filter(|write| self.erased.contains(write)).count();
        let is_lost_in_wait = |write: &u64| {
            self.lost_in_wait.contains(write) || self.out_of_reach.contains(write) || lost_by_sentinel.contains(write)
        };
        let is_lost_after_wait = |write: &u64| {
            let was_gone = self.lost_in_wait.contains(write) && self.stopped_at_choice.contains(write);
            was_gone || self.taken_after_wait.contains(write)
        };
        let is_lost_by_both = |write: &u64| self.lost_by_both.contains(write) || lost_by_sentinel.contains(write);
        // A write that Sentinel has lost too is no price of the other choice.
        let is_diverged = |write: &u64| self.diverged.contains(write) || lost_by_sentinel.contains(write);
        let is_hidden = |write: &u64| self.hidden.contains(write) || is_lost_by_both(write);
        let is_lost_after_load = |write: &u64| self.lost_after_load.contains(write) || is_lost_by_both(write);
        let is_refused = |write: &u64| self.refused.contains(write);
        let repointed = &self.sentinel.coordinator.repointed_alone;
        let is_not_repointed = repointed.contains(&self.conclave.coordinator.master())
            || (repointed.contains(&self.sentinel.coordinator.named_master())
                && lost.iter().all(|write| self.stopped_at_choice.contains(write)));
        let has_same_keys = self.conclave.master().map(keys) == self.sentinel.master().map(keys);
        match lost.len().cmp(&lost_by_sentinel.len()) {
            Ordering::Less => Ok(Outcome::KeptMore),
            Ordering::Equal if self.has_kept_more => Ok(Outcome::KeptMore),
            Ordering::Equal => Ok(Outcome::KeptTheSame),
            // With `min-replicas-to-write`, Sentinel's set may have refused a write that the same fault would have taken.
            Ordering::Greater if has_same_keys && (!lost_by_sentinel.is_empty() || lost.iter().all(is_refused)) => {
                Ok(Outcome::KeptTheSame)
            }
            Ordering::Greater if !lost_by_sentinel.is_empty() && erased <= lost_by_sentinel.len() => {
                Ok(Outcome::Destroyed)
            }
            Ordering::Greater if is_not_repointed => Ok(Outcome::NotRepointed),
            Ordering::Greater if lost.iter().all(is_lost_in_wait) => Ok(Outcome::WaitedInVain),
            Ordering::Greater if lost.iter().all(is_lost_after_wait) => Ok(Outcome::WaitedInVain),
            Ordering::Greater if !lost_by_sentinel.is_empty() && lost.iter().all(is_diverged) => Ok(Outcome::Diverged),
            Ordering::Greater if lost.iter().all(is_lost_by_both) => Ok(Outcome::LostByBoth),
            Ordering::Greater if lost.iter().all(is_hidden) => Ok(Outcome::Incomparable),
            Ordering::Greater if lost.iter().all(is_lost_after_load) => Ok(Outcome::RefusedBySentinel),
            Ordering::Greater => Err(Finding::KeepsLess),
        }
    }

    /// The causes of Conclave's decisions.
    pub(super) fn causes(&self) -> String {
        let records = self.conclave.coordinator.records.iter().filter(|record| !record.is_routine);
        let mut causes: Vec<&str> = records.map(|record| record.cause.as_str()).collect();
        causes.dedup();
        causes.join("; ")
    }

    /// The story, the servers of both sides, and Conclave's decisions.
    pub(super) fn describe(&self) -> String {
        let mut text = format!("{}\n", self.story);
        let sides = [("Conclave", self.conclave.servers()), ("Sentinel", self.sentinel.servers())];
        for (side, index, server) in sides
            .iter()
            .flat_map(|(side, servers)| servers.iter().enumerate().map(move |(index, server)| (side, index, server)))
        {
            let role = server.upstream.as_ref().map_or("master".to_owned(), |master| format!("replica of {master}"));
            let state = if server.is_dead { "dead " } else { "" };
            writeln!(text, "  {side}: {} is a {state}{role} with {:x?}", address(index), server.data).unwrap();
        }
        for record in self.conclave.coordinator.records.iter().filter(|record| !record.is_routine) {
            writeln!(text, "  {}: {}: {}", record.action, record.cause, record.evidence).unwrap();
        }
        format!("{text}  obstacle: {}", self.conclave.coordinator.obstacle())
    }
}
