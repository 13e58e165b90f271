//! The dry run of `conclave kafka balance plan`: the moves of a `balance run`, perhaps with other brokers. Changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use placement::{Action, DryRun, Load, Move, Node, Step};
use uuid::Uuid;

use super::Observed;
use super::explainer::{Explainer, absences};
use super::json::{BrokerChange, BrokerLoad, NewBroker, Plan, PlanRequest, PlannedMove, Waiting};
use super::model::Model;
use super::sizes::{Sizes, room_below};
use super::status::{WAITING_LISTED, note_on_bytes, note_on_racks, notes_on_sizes};
use super::text::counted;
use crate::records::RegisterBrokerRecord;
use crate::tables::Tables;
use crate::tables::balance::Balance;

/// The moves that a plan lists. With the longest names they take 4 MB.
const MOVES_LISTED: usize = 10_000;

/// The most brokers that a dry run adds.
const MOST_NEW_BROKERS: usize = 1000;

/// # Errors
/// A sentence that names the broker that cannot be added or removed.
pub(super) fn plan(tables: Tables<'_>, observed: &Observed, request: &PlanRequest) -> Result<Plan, String> {
    let mut balance = tables.balance();
    balance.run_since_unix_milliseconds = observed.now_milliseconds.max(1);
    balance.is_stopped = false;
    plan_for(tables, observed, balance, request)
}

/// The same for other orders than a run.
pub(super) fn plan_for(
    tables: Tables<'_>,
    observed: &Observed,
    mut balance: Balance,
    request: &PlanRequest,
) -> Result<Plan, String> {
    let now = observed.now_milliseconds;
    balance.draining.extend(&request.remove);
    balance.draining.sort_unstable();
    let brokers = with_new_brokers(tables.brokers(), &request.add)?;
    let mut sizes = (*observed.sizes).clone();
    request.add.iter().for_each(|new| sizes.assume_empty(new.broker, now));

    let mut model = Model::with_absences(absences(tables, observed));
    model.put_brokers(balance, brokers, now);
    model.put_partitions(tables, &sizes, |_| false);
    if let Some(unknown) = request.remove.iter().find(|broker| !model.brokers.contains_key(broker)) {
        return Err(format!("cannot remove broker {unknown}: it is not registered, and has no replica"));
    }
    model.put_nodes(&sizes);
    for (&id, broker) in &model.brokers {
        let disk = sizes.joint_disk(id, model.balance.settings.disk_low_percent);
        model.planner.put_node(Node { disk, ..model.planner.node(broker.node).clone() });
    }
    let obstacle = model.balance_obstacle();
    model.put_rules(obstacle.is_some());
    let run = model.planner.dry_run(now);
    let mut notes = notes_on_sizes(&observed.sizes);
    let stranded = counted(run.stranded, "replica");
    notes.extend(
        (run.stranded > 0)
            .then(|| format!("The plan leaves {stranded} on draining brokers. The lower bound omits them.")),
    );
    notes.extend(model.expects_size().then(|| {
        "The plan only repairs partitions of unknown size. Repeat it after the next DescribeLogDirs.".to_owned()
    }));
    notes.extend(note_on_racks(&model.without_rack));
    notes.extend(note_on_directories(&model, &run, &sizes));
    notes.extend((run.uneven_bytes && obstacle.is_none()).then(|| note_on_bytes("The plan ends")));
    notes.extend(obstacle.map(|obstacle| format!("The plan has no moves for balance, because {obstacle}.")));
    let plan = describe(&model, &run, !observed.sizes.answers.is_empty());
    let moved = run.moves.iter().map(|one| model.partition_of(one.shard)).collect();
    let explainer = Explainer { model, sizes: Arc::new(sizes), now_milliseconds: now };
    Ok(Plan { notes, waiting: waiting(tables, explainer, &moved), ..plan })
}

/// The plan counts the room of all directories, but a replica lies in one.
fn note_on_directories(model: &Model, run: &DryRun, sizes: &Sizes) -> Option<String> {
    let mark = model.balance.settings.disk_low_percent;
    run.moves.iter().find_map(|one| {
        let broker = model.broker_of(one.to);
        (i128::from(one.bytes?) > room_below(sizes.disk(broker, mark)?, mark)).then(|| {
            let partition = model.partition_name(one.shard);
            format!("{partition} cannot move to broker {broker}: it would take a log directory past disk_low.")
        })
    })
}

fn with_new_brokers(
    mut all: Vec<RegisterBrokerRecord>,
    new: &[NewBroker],
) -> Result<Vec<RegisterBrokerRecord>, String> {
    if new.len() > MOST_NEW_BROKERS {
        return Err(format!("cannot add {} brokers: the limit is {MOST_NEW_BROKERS}", new.len()));
    }
    let has_racks = !all.is_empty() && all.iter().all(|broker| broker.rack.is_some());
    for NewBroker { broker, rack } in new {
        if *broker < 0 || all.iter().any(|known| known.broker_id == *broker) {
            return Err(format!("cannot add broker {broker}: use an ID from 0 on that no other broker has"));
        }
        if has_racks && rack.is_none() {
            return Err(format!(
                "cannot add broker {broker} without a rack, because all others have one: use {broker}:RACK"
            ));
        }
        all.push(RegisterBrokerRecord { broker_id: *broker, rack: rack.clone(), ..RegisterBrokerRecord::default() });
    }
    Ok(all)
}

fn describe(model: &Model, run: &DryRun, has_sizes: bool) -> Plan {
    let load = |load: Load| BrokerLoad {
        replicas: load.replicas,
        preferred_leaders: load.primaries,
        bytes: has_sizes.then_some(load.bytes),
    };
    let brokers = run.nodes.iter().map(|change| BrokerChange {
        broker: model.broker_of(change.node),
        rack: model.brokers[&model.broker_of(change.node)].record.as_ref().and_then(|record| record.rack.clone()),
        before: load(change.before),
        after: load(change.after),
    });
    let mut brokers: Vec<BrokerChange> = brokers.collect();
    brokers.sort_by_key(|change| change.broker);

    let planned = |&Move { shard, from, to, bytes, cause }: &Move| {
        let step = Step { shard, action: Action::Add { node: to, replaces: from }, cause };
        let partition = model.partition_name(shard);
        let cause = model.planner.cause_text(&step);
        Some(PlannedMove { partition, from: model.broker_of(from?), to: model.broker_of(to), bytes, cause })
    };

    Plan {
        move_count: run.moves.len() as u64,
        bytes: has_sizes.then(|| run.moves.iter().filter_map(|one| one.bytes).fold(0, u64::saturating_add)),
        lower_bound: run.lower_bound,
        leader_changes: run.hand_overs.len() as u64,
        brokers,
        moves: run.moves.iter().filter_map(planned).take(MOVES_LISTED).collect(),
        ..Plan::default()
    }
}

/// The first partitions that keep a replica which is lost or must leave.
fn waiting(tables: Tables<'_>, mut explainer: Explainer, moved: &BTreeSet<(Uuid, i32)>) -> Vec<Waiting> {
    let mut found = Vec::new();
    for (name, topic) in tables.topics_from(&[]) {
        let staying = tables.partitions_from(topic, 0).filter(|one| !moved.contains(&(topic, one.partition_id)));
        let explained = staying.filter_map(|partition| Waiting::of(&mut explainer, &name, &partition));
        found.extend(explained.take(WAITING_LISTED - found.len()));
    }
    found
}
