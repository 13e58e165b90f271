//! Refusals of clients by limits, as problems of their protocol. Nothing is counted here.

use std::net::IpAddr;
use std::time::Instant;

use frontend::ports::connection_budget;
use frontend::view::Problem;
use node::{Handle, LimitRefusal};

use crate::ProtocolOptions;

/// The refused connections and requests of one protocol since the start.
pub(crate) fn all(member: &Handle, protocol: &ProtocolOptions) -> Vec<LimitRefusal> {
    [protocol.scope.refused_connections.read(), member.limit_refusals_of(protocol.id)].concat()
}

/// One warning for each limit with a refusal in the last hour.
pub(crate) fn problems(member: &Handle, protocol: &ProtocolOptions, is_key: fn(&str) -> bool) -> Vec<Problem> {
    let now = Instant::now();
    let remedy = protocol.scope.connections.remedy();
    all(member, protocol).iter().filter_map(|refusal| problem(refusal, remedy, is_key, now)).collect()
}

/// Clients stand only in the subjects, which a monitor does not get.
fn problem(
    refusal: &LimitRefusal,
    connections_remedy: &str,
    is_key: fn(&str) -> bool,
    now: Instant,
) -> Option<Problem> {
    if !refusal.is_recent(now) {
        return None;
    }

    let limit = refusal.limit.as_str();
    let step = match limit {
        connection_budget::KEY => connections_remedy.to_owned(),
        // The problem of the full quota has the remedy, which depends on limits.memory_bytes.
        "quota.hard_bytes" => "Make room in the quota".to_owned(),
        _ if is_key(limit) => format!("Raise {limit} on all members, or change the client"),
        _ => "Change the client".to_owned(),
    };
    let advice = format!("{step}. Clients may hide the error. The warning ends an hour after the last refusal.");

    let client = |(address, user): &(IpAddr, Option<String>)| match user {
        Some(user) => format!("{address} as {user}"),
        None => address.to_string(),
    };
    let warning = Problem::warning("limit_refusals", &format!("refusals by {limit}"), &advice);
    Some(Problem {
        subjects: refusal.clients.iter().map(client).collect(),
        lists_causes: true,
        limit: Some(limit.to_owned()),
        ..warning.with_count(refusal.count).local()
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_refusal_has_the_step_for_its_limit_and_ends_after_an_hour() {
        let now = Instant::now();
        let is_key = |name: &str| name == "a.key";
        for (limit, step) in
            [("a.key", "Raise a.key "), ("a fixed limit", "Change "), (connection_budget::KEY, "Allow files.")]
        {
            let clients = vec![(IpAddr::from([10, 0, 0, 1]), Some("app".to_owned()))];
            let refusal = LimitRefusal { limit: limit.to_owned(), count: 2, total: 5, last: now, clients };
            let found = problem(&refusal, "Allow files", is_key, now).unwrap();
            assert!(found.count == 2 && found.advice.starts_with(step), "{found:?}");
            assert_eq!(found.subjects, ["10.0.0.1 as app"]);
            assert_eq!(problem(&refusal, "", is_key, now + Duration::from_secs(3600)), None);
        }
    }
}
