//! Explanations: the deciders' answers for one shard at this moment. They need no plan, and take time for each node.

use std::collections::{BTreeMap, BTreeSet};

use crate::deciders::{Mismatch, Room, room_below};
use crate::model::{Allocation, Node, NodeId, NodeState, Replica, Shard, ShardId};
use crate::narrow;
use crate::output::{Answer, Cause, Decider, NodeGroup, ShardExplanation};
use crate::planner::Planner;
use crate::queue::Limit;
use crate::words::{self, counted};

const WAITS_FOR_ABSENT: &str = "The shard waits for its absent replicas";

/// The next need of a shard.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// An empty first primary.
    Primary,
    /// One more replica.
    Replica,
    /// A successor for the replica on this node.
    Move(NodeId),
    /// Nothing. A replica could move for balance.
    Nothing,
}

struct Inquiry<'a> {
    planner: &'a Planner,
    shard: &'a Shard,
    now_milliseconds: u64,
    zone_limit: usize,
    awaited_node: Option<&'a Node>,
    /// The replicas that are neither lost nor being replaced.
    staying: Vec<Replica>,
    /// The node of the next copy, if the last plan has one.
    next_target: Option<NodeId>,
}

impl Planner {
    /// The state of a shard, and each node's answer for its next replica. `None` if the shard is unknown.
    pub fn explain(&self, id: ShardId, now_milliseconds: u64) -> Option<ShardExplanation> {
        let entry = &self.shards[self.position(id)? as usize];
        let shard = &entry.shard;
        let next_target = entry.plan.as_ref().and_then(|plan| plan.pending_moves(shard).next()).map(|next| next.to);

        let is_lost = |replica: &Replica| self.rules.is_lost(self.node(replica.node), now_milliseconds);
        let mut staying: Vec<Replica> = shard
            .replicas
            .iter()
            .filter(|replica| self.rules.loss(replica, is_lost(replica)).is_none())
            .copied()
            .collect();
        while staying.len() > usize::from(shard.wanted)
            && let Some(index) = staying.iter().position(|replica| replica.is_leaving)
        {
            staying.remove(index);
        }

        let zone_limit = self.zone_limits(now_milliseconds).of(shard.wanted);
        let awaited_node = self.awaited_node(now_milliseconds);
        let inquiry =
            Inquiry { planner: self, shard, now_milliseconds, zone_limit, awaited_node, staying, next_target };

        let active = shard.replicas.iter().filter(|replica| self.is_active(replica));
        let mut explanation = ShardExplanation {
            name: format!("{}-{}", self.set_name(id.set), id.number),
            wanted: shard.wanted,
            running: narrow(shard.replicas.iter().filter(|replica| self.is_running(replica)).count()),
            primary: self.running_primary(shard).map(|replica| self.node(replica.node).name.clone()),
            in_sync: active.map(|replica| self.node(replica.node).name.clone()).collect(),
            notes: shard.replicas.iter().filter_map(|replica| inquiry.note(replica)).collect(),
            ..ShardExplanation::default()
        };
        inquiry.note_pin(&mut explanation);
        inquiry.conclude(&mut explanation);
        Some(explanation)
    }
}

impl Inquiry<'_> {
    fn name(&self, id: NodeId) -> &str {
        &self.planner.node(id).name
    }

    /// The room for a new replica. A shard without a copy in a dry run gets only the room that the others leave.
    fn room(&self, id: NodeId) -> Room {
        let is_passed_over = self.planner.explains_dry_run && self.next_target.is_none();
        if is_passed_over { self.planner.nodes[id.0 as usize].at_plan.room } else { self.planner.room(id) }
    }

    fn limit(&self, need: Need) -> Limit {
        self.planner.rules.limit_of_copy(need == Need::Replica, need == Need::Nothing)
    }

    fn note(&self, replica: &Replica) -> Option<String> {
        let planner = self.planner;
        let name = self.name(replica.node);
        if let NodeState::Absent { since_milliseconds } = planner.node(replica.node).state {
            let absence = self.now_milliseconds.saturating_sub(since_milliseconds);
            let outlook = match planner.rules.delay_milliseconds {
                None => "Its replicas are not replaced.".to_owned(),
                Some(delay) if delay <= absence => format!("Its delay of {} has passed.", words::duration(delay)),
                Some(delay) => {
                    format!("Its delay of {} ends in {}.", words::duration(delay), words::duration(delay - absence))
                }
            };
            return Some(format!("{name} left {} ago. {outlook}", words::duration(absence)));
        }

        if replica.is_failed {
            Some(format!("The replica on {name} has failed."))
        } else if replica.is_leaving && self.shard.is_moving() {
            Some(format!("The replica on {name} is leaving."))
        } else if let Some(cause) = self.violation(replica) {
            Some(format!("The replica on {name} may not stay: {}.", planner.describe(cause)))
        } else if !replica.is_in_sync {
            Some(format!("{name} is not in sync."))
        } else {
            None
        }
    }

    fn note_pin(&self, explanation: &mut ShardExplanation) {
        let pin: Vec<&str> = self.shard.pin.iter().map(|&node| self.name(node)).collect();
        if !pin.is_empty() {
            explanation.notes.push(format!("It is pinned to {}.", pin.join(", ")));
        }

        for &node in self.shard.pin.iter().filter(|&&node| !self.shard.has(node)) {
            let pinned_in_zone = self.in_zone(node).filter(|replica| self.shard.pin.contains(&replica.node)).count();
            if let Some(decider) = self.refusal(node, pinned_in_zone) {
                let reason = self.reason(decider, node, Need::Replica);
                let note = format!("{} cannot take it ({}: {reason}).", self.name(node), decider.name());
                explanation.pin_refusals.insert(self.name(node).to_owned(), note.clone());
                explanation.notes.push(note);
            }
        }
    }

    /// Sentences on what holds back a hand-over for balance.
    fn hand_over_notes(&self) -> Vec<String> {
        let planner = self.planner;
        let shard = self.shard;
        if !planner.rules.balances_primaries() || self.staying.len() < 2 || shard.is_starting {
            return Vec::new();
        }
        let secondaries = self.staying.iter().map(|replica| replica.node).filter(|&node| Some(node) != shard.primary);
        let new = secondaries.filter(|&node| planner.node(node).is_new).map(|node| self.name(node));
        let mut notes: Vec<String> =
            new.map(|name| format!("A hand-over for balance to {name} waits until {name} is stable.")).collect();
        if planner.is_reached(Limit::HandOvers) {
            notes.push(format!("Hand-overs for balance wait: {}.", self.limit_reason(Limit::HandOvers)));
        }
        notes
    }

    /// The verdict for a shard whose planned node is throttled, although another node could take the replica now.
    fn planned_wait(&self, need: Need) -> Option<String> {
        if need == Need::Nothing {
            return None;
        }
        let to = self.next_target?;
        let (Answer::Throttle, Some(decider)) = self.answer(to, need) else { return None };
        Some(format!(
            "The planned copy to {} waits ({}: {})",
            self.name(to),
            decider.name(),
            self.reason(decider, to, need)
        ))
    }

    /// The staying replicas in the zone of a node.
    fn in_zone(&self, node: NodeId) -> impl Iterator<Item = &Replica> {
        let zone = &self.planner.node(node).zone;
        self.staying.iter().filter(move |replica| self.planner.node(replica.node).zone == *zone)
    }

    /// The reason for which a running replica may not stay.
    fn violation(&self, replica: &Replica) -> Option<Cause> {
        let planner = self.planner;
        let id = replica.node;
        let rules = &planner.rules;
        if !planner.is_running(replica) {
            return None;
        }
        let counts = &planner.nodes[id.0 as usize].counts;
        // Awareness is last, because a move within the zone cures the others.
        let decider = if planner.room(id).replicas + i64::from(counts.leaving) < 0 {
            Some(Decider::ShardsLimit)
        } else if planner.excess_bytes(id) > counts.leaving_bytes.cast_signed() && self.shard.bytes != Some(0) {
            Some(Decider::DiskThreshold)
        } else {
            (self.in_zone(id).count() > self.zone_limit).then_some(Decider::Awareness)
        };
        let broken =
            if rules.corrects_violations { decider.map(|decider| Cause::Violation(id, decider)) } else { None };
        rules.eviction(id, planner.node(id)).or(broken)
    }

    fn conclude(&self, explanation: &mut ShardExplanation) {
        let word = self.planner.rules.node_word;
        let is_short = self.staying.len() < usize::from(self.shard.wanted);
        if let Some((verdict, advice)) = self.obstacle() {
            explanation.needs_node = is_short;
            explanation.verdict = verdict.to_owned();
            explanation.advice = advice;
            return;
        }

        let need = if self.planner.running_primary(self.shard).is_none() {
            Need::Primary
        } else if is_short {
            Need::Replica
        } else {
            // Of several replicas that must move, one that can move tells more.
            let moves = self.staying.iter().filter(|replica| self.violation(replica).is_some());
            let best = |&need: &Need| self.planner.nodes().map(|(node, _)| self.answer(node, need).0).min();
            moves.map(|replica| Need::Move(replica.node)).min_by_key(best).unwrap_or(Need::Nothing)
        };
        if need == Need::Nothing && !self.staying.iter().all(|replica| self.planner.is_running(replica)) {
            explanation.verdict = WAITS_FOR_ABSENT.to_owned();
            return;
        }

        explanation.needs_node = need != Need::Nothing;
        if need == Need::Nothing {
            explanation.notes.extend(self.hand_over_notes());
        }
        explanation.groups = self.groups(need);

        let best = explanation.groups.iter().map(|group| group.answer).min().unwrap_or(Answer::No);
        explanation.verdict = match (need, best) {
            (Need::Nothing, Answer::No) => "No replica needs to move, and none can".to_owned(),
            (Need::Nothing, _) => "No replica needs to move. The answers for a move for balance".to_owned(),
            (_, Answer::Yes) => self.planned_wait(need).unwrap_or_else(|| format!("A {word} can take the replica")),
            (_, Answer::Throttle) => "The replica waits for other steps".to_owned(),
            (_, Answer::No) if explanation.groups.is_empty() => format!("There is no {word}"),
            (_, Answer::No) => format!("No {word} can take the replica"),
        };

        if need == Need::Nothing || best != Answer::No {
            return;
        }
        if self.planner.nodes().any(|(id, _)| self.answer(id, need).1 == Some(Decider::Enable)) {
            explanation.advice = Some("Set allocation to all.".to_owned());
        } else {
            explanation.advice = Some(self.advice(need));
            explanation.advises_new_node = true;
        }
    }

    /// The verdict and advice for a shard that no new replica helps now.
    fn obstacle(&self) -> Option<(&'static str, Option<String>)> {
        let planner = self.planner;
        let shard = self.shard;
        if shard.is_frozen {
            Some(("The shard gets no step now: a change is under way, or it is excluded", None))
        } else if shard.wanted == 0 {
            Some(("The shard needs no replica", None))
        } else if planner.running_primary(shard).is_some() {
            None
        } else if planner.has_no_source(shard) {
            let holders = shard.replicas.iter().filter(|replica| replica.is_in_sync && !replica.is_failed);
            let holders: Vec<&str> = holders.map(|replica| self.name(replica.node)).collect();
            let advice = (!holders.is_empty()).then(|| format!("Start {} again.", holders.join(" or ")));
            Some(("No running replica is in sync, so a new primary would lose data", advice))
        } else if planner.seeks_fresh_start(shard) {
            Some(("A new replica becomes the primary next, or a running one if there is no place for it", None))
        } else if shard.replicas.iter().any(|replica| planner.is_running(replica)) {
            Some(("A running replica becomes the primary next", None))
        } else {
            (!self.staying.is_empty()).then_some((WAITS_FOR_ABSENT, None))
        }
    }

    fn groups(&self, need: Need) -> Vec<NodeGroup> {
        let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for (id, node) in self.planner.nodes() {
            let (answer, decider) = self.answer(id, need);
            // A note tells of a lost node that has a replica.
            if !(self.shard.has(id) && self.planner.rules.is_lost(node, self.now_milliseconds)) {
                let reason = decider.map(|decider| self.reason(decider, id, need)).unwrap_or_default();
                groups.entry((answer, decider, reason)).or_default().push(node.name.clone());
            }
        }
        let group = |((answer, decider, reason), nodes): ((Answer, Option<Decider>, String), _)| NodeGroup {
            nodes,
            answer,
            decider: decider.map_or("", Decider::name),
            reason,
        };
        groups.into_iter().map(group).collect()
    }

    /// The replicas that count against the limit of a node's zone when it takes the new one. None does for a move
    /// within the zone, unless that move is to spread the replicas.
    fn others_in_zone(&self, node: NodeId, need: Need) -> usize {
        let planner = self.planner;
        let is_near = |replica: &Replica| planner.node(replica.node).zone == planner.node(node).zone;
        let is_vacated = |it: &Replica| is_near(it) && !it.is_leaving && !self.staying.contains(it);
        let spreads = |it: &Replica| matches!(self.violation(it), Some(Cause::Violation(_, Decider::Awareness)));
        match need {
            Need::Move(from) if self.in_zone(node).any(|it| it.node == from && !spreads(it)) => 0,
            Need::Replica if self.shard.replicas.iter().any(is_vacated) => 0,
            Need::Nothing => 0,
            _ => self.in_zone(node).filter(|replica| need != Need::Move(replica.node)).count(),
        }
    }

    /// The first decider that refuses the node for a reason of its own.
    fn refusal(&self, node: NodeId, others_in_zone: usize) -> Option<Decider> {
        let planner = self.planner;
        if self.shard.has(node) {
            return Some(Decider::SameShard);
        }
        let awareness = (others_in_zone >= self.zone_limit).then_some(Decider::Awareness);
        let retry = self.shard.avoided.contains(&node).then_some(Decider::MaxRetry);
        let room = self.room(node).refusal(self.shard.bytes.unwrap_or(0));
        [planner.rules.refusal(planner.node(node)), awareness, retry, room].into_iter().flatten().min()
    }

    fn answer(&self, node: NodeId, need: Need) -> (Answer, Option<Decider>) {
        let planner = self.planner;
        let shard = self.shard;
        let rules = &self.planner.rules;
        let is_enabled = match need {
            Need::Primary => rules.allows_start(shard),
            Need::Replica | Need::Move(_) => rules.allows_copies(),
            Need::Nothing => rules.balances_replicas() && rules.is_balance_target(planner.node(node)),
        };
        let refusal = self.refusal(node, self.others_in_zone(node, need));
        if let Some(decider) = refusal.or((!is_enabled).then_some(Decider::Enable)) {
            return (Answer::No, Some(decider));
        }

        let is_source = |replica: &&Replica| replica.is_failed || self.violation(replica).is_some();
        let limit = self.limit(need);
        let is_busy = |it: &Replica| planner.counts_as_source(it.node) && planner.is_throttled(it.node, limit);
        let is_source_busy = || shard.is_moving() || shard.replicas.iter().filter(is_source).any(is_busy);
        let throttle = if need == Need::Primary {
            None
        } else if !planner.running_primary(shard).is_some_and(|primary| primary.is_in_sync) {
            Some(Decider::ReplicaAfterPrimaryActive)
        } else if need == Need::Nothing
            && (self.awaited_node.is_some() || !shard.replicas.iter().all(|replica| planner.is_active(replica)))
        {
            Some(Decider::RebalanceOnlyWhenActive)
        } else if planner.is_throttled(node, limit) || rules.counts_all_moves && is_source_busy() {
            Some(Decider::Throttling)
        } else {
            planner.is_reached(limit).then_some(Decider::ConcurrentRebalance)
        };
        (if throttle.is_some() { Answer::Throttle } else { Answer::Yes }, throttle)
    }

    fn reason(&self, decider: Decider, id: NodeId, need: Need) -> String {
        let planner = self.planner;
        let rules = &self.planner.rules;
        let node = self.planner.node(id);
        let limit = self.limit(need);
        match decider {
            Decider::SameShard => "it has a replica of this shard".to_owned(),
            Decider::NodeAbsent => "it is absent".to_owned(),
            Decider::NodeShutdown => "it is draining".to_owned(),
            Decider::Filter => match rules.mismatch(node) {
                Some(Mismatch::Required { label, values }) => {
                    format!("its label {label} is not {} (require)", values.join(" or "))
                }
                Some(Mismatch::Excluded { label, value }) => format!("its label {label} is {value} (exclude)"),
                None => String::new(),
            },
            Decider::Awareness => {
                let replicas = counted(self.in_zone(id).count() as u64, "replica");
                limited(&format!("its {} has {replicas}", rules.zone_word), self.zone_limit as u64)
            }
            Decider::NodeRefusal => node.refusal.clone().unwrap_or_else(|| "its weight is 0".to_owned()),
            Decider::MaxRetry => "the shard has failed there".to_owned(),
            Decider::DiskThreshold => self.disk_reason(id),
            Decider::ShardsLimit => {
                let most = rules.replicas_per_node.unwrap_or(u32::MAX);
                let replicas = (i64::from(most) - self.room(id).replicas).unsigned_abs();
                let verb = if replicas == u64::from(planner.load(id).replicas) { "has" } else { "would have" };
                limited(&format!("it {verb} {}", counted(replicas, "replica")), most.into())
            }
            Decider::Enable => match rules.allocation {
                Allocation::Primaries => "allocation is primaries",
                Allocation::NewPrimaries => "allocation is new_primaries",
                Allocation::None => "allocation is none",
                Allocation::All if need == Need::Nothing && rules.balances_replicas() => "balance fills only new nodes",
                Allocation::All => "rebalance allows no copies",
            }
            .replace("node", rules.node_word),
            Decider::ReplicaAfterPrimaryActive => "the primary has not reported yet".to_owned(),
            Decider::RebalanceOnlyWhenActive => match self.awaited_node {
                Some(absent) => format!("{} is absent, and can return within its delay", absent.name),
                None => "a replica of this shard is not in sync".to_owned(),
            },
            Decider::Throttling if !planner.is_throttled(id, limit) => "the source is busy with other moves".to_owned(),
            Decider::Throttling => {
                let (verb, noun) = if rules.counts_all_moves { ("has", "move") } else { ("prepares", "replica") };
                let copies =
                    counted(planner.recoveries(id, limit), if limit == Limit::Repairs { "repair" } else { noun });
                limited(&format!("it {verb} {copies}"), rules.recoveries_per_node.into())
            }
            Decider::ConcurrentRebalance => self.limit_reason(limit),
        }
    }

    fn limit_reason(&self, limit: Limit) -> String {
        let (count, most) = self.planner.usage(limit);
        let (noun, key) = match limit {
            Limit::None | Limit::Moves => ("move", "concurrent_moves"),
            Limit::Repairs => ("repair", "concurrent_repairs"),
            Limit::HandOvers => ("primary change", "concurrent_hand_overs"),
        };
        let fact = format!("{} {} under way", counted(count, noun), if count == 1 { "is" } else { "are" });
        format!("{} ({key})", limited(&fact, most.into()))
    }

    fn disk_reason(&self, id: NodeId) -> String {
        let rules = &self.planner.rules;
        let disk = self.planner.node(id).disk.unwrap_or_default();
        let mark = rules.disk_low_percent;
        let key = "disk_low";
        let (mark, key) =
            if rules.disk_high_percent < mark { (rules.disk_high_percent, "disk_high") } else { (mark, key) };
        let percent = |bytes: u128| (bytes * 100).div_ceil(disk.total_bytes.max(1).into());
        let used = u128::from(disk.total_bytes.saturating_sub(disk.free_bytes));
        if percent(used) > mark.into() {
            return format!("{} % are used, and the limit is {mark} % ({key})", percent(used));
        }
        let taken = (room_below(disk, mark) - self.room(id).bytes).max(0).unsigned_abs();
        let coming = taken + self.shard.bytes.map_or(0, u128::from);
        let is_planned = self.room(id).bytes < self.planner.room(id).bytes;
        let when = if is_planned { " after the planned copies" } else { "" };
        format!("{} % would be used{when}, and the limit is {mark} % ({key})", percent(used + coming))
    }

    /// The changes of which one gives the replica a node.
    fn advice(&self, need: Need) -> String {
        let planner = self.planner;
        let rules = &self.planner.rules;
        let refused_by =
            |decider| planner.nodes().map(|(id, _)| id).filter(move |&id| self.answer(id, need).1 == Some(decider));

        let mut zones: BTreeSet<&str> = rules.forced_zones.iter().map(String::as_str).collect();
        let is_given_up = |id| planner.is_former(id) || planner.is_draining(id);
        zones.extend(planner.nodes().filter(|&(id, _)| !is_given_up(id)).map(|(_, node)| node.zone.as_str()));
        let known = zones.len();
        for replica in self.staying.iter().filter(|replica| self.others_in_zone(replica.node, need) >= self.zone_limit)
        {
            zones.remove(planner.node(replica.node).zone.as_str());
        }
        zones.remove("");

        let mut advice = format!("Add a {}", rules.node_word);
        if !zones.is_empty() && zones.len() < known {
            advice += &format!(" in {} {}", rules.zone_word, Vec::from_iter(zones.into_iter().take(6)).join(" or "));
        }
        if !rules.require.is_empty() || refused_by(Decider::Filter).next().is_some() {
            advice += " that matches the filter";
        }

        let lack = |id| (self.shard.bytes.map_or(0, i128::from) - self.room(id).bytes).unsigned_abs();
        if let Some(id) = refused_by(Decider::DiskThreshold).min_by_key(|&id| lack(id)) {
            advice += &format!(", or free {} on {}", words::size(lack(id)), self.name(id));
        }
        if refused_by(Decider::ShardsLimit).next().is_some() {
            advice += &format!(", or raise replicas_per_{}", rules.node_word);
        }
        for (decider, remedy) in [(Decider::MaxRetry, "fix the failure on"), (Decider::NodeRefusal, "check")] {
            if let Some(id) = refused_by(decider).find(|&id| planner.node(id).weight > 0) {
                advice += &format!(", or {remedy} {}", self.name(id));
            }
        }
        advice + "."
    }
}

fn limited(fact: &str, limit: u64) -> String {
    format!("{fact}, and the limit is {limit}")
}
