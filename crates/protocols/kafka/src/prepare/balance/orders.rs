//! Orders of the operator, and the planner's progress, as changes of the row [`Balance`].

use node::Context;
use state::Transaction;

use super::record;
use crate::command::balance::{Advance, BalanceCommand, MOST_STEPS};
use crate::explain::broker_subject;
use crate::tables::Tables;
use crate::tables::balance::{Assignment, BALANCE_SUBJECT, Balance, RebalanceMode};

/// The most brokers that drain, and the most that are getting their share.
const MOST_BROKERS: usize = 4096;

const ORDERED: &str = "an operator asked for it";

/// A change of the row, for the decision log.
struct Event {
    subject: String,
    action: &'static str,
    cause: &'static str,
    evidence: String,
}

impl Event {
    fn ordered(action: &'static str) -> Event {
        Event { subject: BALANCE_SUBJECT.to_owned(), action, cause: ORDERED, evidence: String::new() }
    }

    fn of_broker(broker: i32, action: &'static str) -> Event {
        Event { subject: broker_subject(broker), ..Event::ordered(action) }
    }
}

/// Changes the row by a command. The same order again changes nothing.
///
/// # Errors
/// The reason for the refusal of the whole command.
pub(super) fn carry_out(
    context: &Context,
    transaction: &mut Transaction<'_>,
    command: &BalanceCommand,
) -> Result<(), String> {
    let before = Tables(transaction.state()).balance();
    let mut balance = before.clone();
    let events = apply(&mut balance, command, transaction.time_milliseconds())?;
    // A second `balance run` raises the version, so that an older plan does not end it.
    if balance != before || *command == BalanceCommand::Run {
        balance.version += 1;
        balance.write(transaction);
        for Event { subject, action, cause, evidence } in events {
            record(context, transaction, &subject, action, cause, &evidence);
        }
    }
    Ok(())
}

fn apply(balance: &mut Balance, command: &BalanceCommand, now_milliseconds: u64) -> Result<Vec<Event>, String> {
    let event = match command {
        BalanceCommand::Set(assignments) => set(balance, assignments)?,
        BalanceCommand::Run => {
            balance.run_since_unix_milliseconds = now_milliseconds.max(1);
            balance.is_stopped = false;
            balance.has_uneven_bytes = false;
            Event::ordered("began a run")
        }
        BalanceCommand::Stop => {
            balance.run_since_unix_milliseconds = 0;
            balance.is_stopped = true;
            balance.filling.clear();
            Event::ordered("stopped")
        }
        &BalanceCommand::Drain(broker) => drain(balance, broker)?,
        &BalanceCommand::Undrain(broker) => {
            balance.draining.retain(|&draining| draining != broker);
            Event::of_broker(broker, "stopped draining")
        }
        BalanceCommand::Full(brokers) => return Ok(set_full(balance, brokers)),
        BalanceCommand::Advance(progress) => return advance(balance, progress),
        BalanceCommand::Steps(steps) if steps.steps.len() > MOST_STEPS => {
            return Err(format!("the command has {} steps, the limit is {MOST_STEPS}", steps.steps.len()));
        }
        BalanceCommand::Steps(steps) => return check_plan(balance, steps.version).map(|()| Vec::new()),
    };
    Ok(vec![event])
}

fn set(balance: &mut Balance, assignments: &[Assignment]) -> Result<Event, String> {
    let before = balance.settings.assignments();
    balance.settings = balance.settings.with(assignments)?;
    let turns_on = |assignment: &Assignment| match &*assignment.plain_key() {
        "rebalance" => balance.settings.rebalance != RebalanceMode::Off,
        "heal" => balance.settings.heal,
        _ => false,
    };
    if assignments.iter().any(turns_on) {
        balance.is_stopped = false;
    }
    let changed = before.into_iter().zip(balance.settings.assignments()).filter(|(old, new)| old != new);
    let changed: Vec<_> = changed.map(|(old, new)| format!("{}={} (was {})", new.key, new.value, old.value)).collect();
    let action = if changed.is_empty() { "resumed" } else { "got other settings" };
    Ok(Event { evidence: changed.join("; "), ..Event::ordered(action) })
}

fn drain(balance: &mut Balance, broker: i32) -> Result<Event, String> {
    if broker < 0 {
        return Err(format!("{broker} is no ID of a broker: use its node.id"));
    }
    if let Err(place) = balance.draining.binary_search(&broker) {
        if balance.draining.len() >= MOST_BROKERS {
            return Err(format!(
                "{MOST_BROKERS} brokers are draining, which is the limit: undrain those that are gone"
            ));
        }
        balance.draining.insert(place, broker);
    }
    balance.filling.retain(|&filling| filling != broker);
    balance.is_stopped = false;
    Ok(Event::of_broker(broker, "began to drain"))
}

fn set_full(balance: &mut Balance, brokers: &[i32]) -> Vec<Event> {
    let before = std::mem::replace(&mut balance.full, brokers.iter().copied().take(MOST_BROKERS).collect());
    let event = |action, cause| move |&broker: &i32| Event { cause, ..Event::of_broker(broker, action) };
    let full = balance.full.iter().filter(|broker| !before.contains(broker));
    let freed = before.iter().filter(|broker| !balance.full.contains(broker));
    let full = full.map(event("is avoided by new partitions", "its disk is above disk_low"));
    full.chain(freed.map(event("takes new partitions again", "its disk is not known to be above disk_low"))).collect()
}

fn advance(balance: &mut Balance, progress: &Advance) -> Result<Vec<Event>, String> {
    check_plan(balance, progress.version)?;
    if progress.filling.len() > MOST_BROKERS {
        return Err(format!("{} brokers are new, the limit is {MOST_BROKERS}", progress.filling.len()));
    }
    let mut filling = progress.filling.clone();
    filling.sort_unstable();
    filling.dedup();
    let new = filling.iter().filter(|broker| balance.filling.binary_search(broker).is_err());
    let began = |&broker| Event { cause: "it has no replica", ..Event::of_broker(broker, "began to get its share") };
    let mut events: Vec<Event> = new.map(began).collect();
    balance.filling = filling;
    if progress.ends_run && balance.is_running() {
        balance.run_since_unix_milliseconds = 0;
        balance.has_uneven_bytes = progress.has_uneven_bytes;
        let evidence = if progress.has_uneven_bytes { "the bytes of a broker are beyond threshold" } else { "" };
        events.push(Event {
            cause: "its plan has no step left",
            evidence: evidence.to_owned(),
            ..Event::ordered("ended its run")
        });
    }
    Ok(events)
}

/// A plan holds only for the orders that it has seen.
fn check_plan(balance: &Balance, version: u64) -> Result<(), String> {
    if balance.is_stopped {
        return Err("balancing is stopped".to_owned());
    }
    if version != balance.version {
        return Err(format!("the plan is for version {version} of the orders, but they have {}", balance.version));
    }
    Ok(())
}
