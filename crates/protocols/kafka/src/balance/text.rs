//! The status and the plan as text for a terminal.

use plumbing::human::{aligned, paragraphs, printable, size};

use super::json::{BrokerChange, BrokerStatus, MoveStatus, Plan, PlannedMove, Reassignment, Status, Waiting};

/// The moves that a text lists. `--json` has more.
const MOVES_SHOWN: usize = 50;

pub(super) fn status(status: &Status) -> String {
    let settings: Vec<String> = status.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let mut head = vec![progress(status), format!("Settings: {}", settings.join(" "))];
    head.extend_from_slice(&status.notes);
    let brokers = ["BROKER", "RACK", "STATE", "REPLICAS", "PREFERRED LEADERS", "SIZE", "DISK"];
    paragraphs(&[
        head,
        table(brokers, status.brokers.iter().map(broker_row)),
        moves(
            ["PARTITION", "FROM", "TO", "LAG", "CAUSE"],
            status.moves.iter().map(move_row),
            status.moves.len() as u64,
        ),
        moves(
            ["REASSIGNED BY A CLIENT", "FROM", "TO"],
            status.reassignments.iter().map(reassignment_row),
            status.reassignment_count,
        ),
        waiting(&status.waiting),
    ])
}

/// One sentence on the moves under way and those that are planned.
pub(super) fn progress(status: &Status) -> String {
    if status.settled && status.reassignment_count > 0 {
        return "No move of Conclave is under way or planned.".to_owned();
    }
    if status.settled {
        return "No move is under way or planned.".to_owned();
    }
    let stalled = match status.moves.iter().filter(|one| one.is_stalled).count() {
        0 => String::new(),
        count => format!(" ({count} stalled)"),
    };
    let under_way = format!("Under way: {}{stalled}.", counted(status.moves.len() as u64, "move"));
    if !status.is_active_controller {
        return under_way;
    }
    let moves = status.planned_moves;
    let leaders = status.planned_leader_changes;
    format!("{under_way} Planned: {} and {}.", counted(moves, "move"), counted(leaders, "leader change"))
}

pub(super) fn plan(plan: &Plan) -> String {
    let total = plan.bytes.map_or_else(String::new, |total| format!(" of {}", size(total)));
    let mut head = vec![format!(
        "The plan has {}{total} and {}. The lower bound is {}. This dry run changes nothing.",
        counted(plan.move_count, "move"),
        counted(plan.leader_changes, "leader change"),
        counted(plan.lower_bound, "move")
    )];
    head.extend_from_slice(&plan.notes);
    paragraphs(&[
        head,
        table(["BROKER", "RACK", "REPLICAS", "PREFERRED LEADERS", "SIZE"], plan.brokers.iter().map(change_row)),
        moves(["PARTITION", "FROM", "TO", "SIZE", "CAUSE"], plan.moves.iter().map(planned_row), plan.move_count),
        waiting(&plan.waiting),
    ])
}

pub(super) fn waiting(partitions: &[Waiting]) -> Vec<String> {
    partitions.iter().map(|Waiting { partition, reason }| printable(&format!("{partition}: {reason}"))).collect()
}

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn broker_row(broker: &BrokerStatus) -> [String; 7] {
    let drain = match (broker.is_draining, broker.replicas) {
        (false, _) => "",
        (true, 0) => ", drained",
        (true, _) => ", draining",
    };
    [
        broker.broker.to_string(),
        or_dash(broker.rack.clone()),
        format!("{}{drain}", broker.state),
        broker.replicas.to_string(),
        broker.preferred_leaders.to_string(),
        or_dash(broker.bytes.map(size)),
        or_dash(broker.disk_used_percent.map(|percent| format!("{percent} %"))),
    ]
}

fn move_row(one: &MoveStatus) -> [String; 5] {
    let lag = or_dash(one.lag_bytes.map(size)) + if one.is_stalled { ", stalled" } else { "" };
    [one.partition.clone(), one.from.to_string(), one.to.to_string(), lag, one.cause.clone()]
}

fn reassignment_row(one: &Reassignment) -> [String; 3] {
    let list =
        |brokers: &[i32]| or_dash(brokers.iter().map(i32::to_string).reduce(|all, next| format!("{all},{next}")));
    [one.partition.clone(), list(&one.removing), list(&one.adding)]
}

fn planned_row(one: &PlannedMove) -> [String; 5] {
    [one.partition.clone(), one.from.to_string(), one.to.to_string(), or_dash(one.bytes.map(size)), one.cause.clone()]
}

fn change_row(BrokerChange { broker, rack, before, after }: &BrokerChange) -> [String; 5] {
    let change = |before: String, after: String| if before == after { before } else { format!("{before} -> {after}") };
    [
        broker.to_string(),
        or_dash(rack.clone()),
        change(before.replicas.to_string(), after.replicas.to_string()),
        change(before.preferred_leaders.to_string(), after.preferred_leaders.to_string()),
        change(or_dash(before.bytes.map(size)), or_dash(after.bytes.map(size))),
    ]
}

fn moves<const COLUMNS: usize>(
    head: [&str; COLUMNS],
    rows: impl Iterator<Item = [String; COLUMNS]>,
    count: u64,
) -> Vec<String> {
    let mut lines = table(head, rows.take(MOVES_SHOWN));
    if count > MOVES_SHOWN as u64 {
        lines.push(format!("and {} more: use --json", count - MOVES_SHOWN as u64));
    }
    lines
}

/// Aligned columns. A table without rows has no lines.
fn table<const COLUMNS: usize>(head: [&str; COLUMNS], rows: impl Iterator<Item = [String; COLUMNS]>) -> Vec<String> {
    let lines = aligned([head.map(str::to_owned)].into_iter().chain(rows));
    if lines.len() == 1 { Vec::new() } else { lines }
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_shows_progress_brokers_and_moves() {
        let broker = |broker, rack: &str| BrokerStatus {
            broker,
            rack: Some(rack.to_owned()),
            state: "active".to_owned(),
            replicas: 12,
            ..BrokerStatus::default()
        };
        let draining =
            BrokerStatus { is_draining: true, bytes: Some(3 << 29), disk_used_percent: Some(7), ..broker(1, "a") };
        let partition = "orders-7".to_owned();
        let cause = "broker 1 is draining".to_owned();
        let shown = Status {
            settings: [("heal".to_owned(), "off".to_owned())].into(),
            is_active_controller: true,
            planned_moves: 11,
            brokers: vec![draining, broker(2, "\u{202e}b")],
            moves: vec![MoveStatus { partition, from: 1, to: 2, cause, lag_bytes: Some(900), is_stalled: true }],
            reassignment_count: 1,
            reassignments: vec![Reassignment {
                partition: "logs-0".to_owned(),
                adding: vec![3, 4],
                removing: Vec::new(),
            }],
            ..Status::default()
        };
        let expected = "\
Under way: 1 move (1 stalled). Planned: 11 moves and 0 leader changes.
Settings: heal=off

BROKER  RACK       STATE             REPLICAS  PREFERRED LEADERS  SIZE     DISK
1       a          active, draining  12        0                  1.5 GiB  7 %
2       \\u{202e}b  active            12        0                  -        -

PARTITION  FROM  TO  LAG             CAUSE
orders-7   1     2   900 B, stalled  broker 1 is draining

REASSIGNED BY A CLIENT  FROM  TO
logs-0                  -     3,4
";
        assert_eq!(status(&shown), expected);
    }
}
