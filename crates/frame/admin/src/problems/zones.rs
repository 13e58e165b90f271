//! Zones of the members, and the zones that the quorum depends on.
//!
//! The list of members has no zones. Each member tells those of its own configuration in `/status`.

use std::collections::{BTreeMap, BTreeSet};

use frontend::view::Problem;

use crate::Report;

/// The zone of a member by its own status. If it tells none, the first of the other reports that names one counts.
pub(crate) fn zone_of<'a>(name: &str, reports: &[&'a Report]) -> Option<&'a String> {
    let own = reports.iter().filter(|report| report.name == name);
    own.chain(reports).find_map(|report| report.host.as_ref()?.zones.get(name))
}

/// A member's zone, and whether it votes.
pub(crate) struct Placement<'a> {
    pub(crate) zone: Option<&'a str>,
    pub(crate) is_voter: bool,
}

/// The zones whose loss takes the quorum.
pub(crate) fn quorum_in_one_zone(members: &[Placement<'_>]) -> Option<Problem> {
    let mut voters_by_zone = BTreeMap::new();
    for zone in members.iter().filter(|member| member.is_voter).filter_map(|member| member.zone) {
        *voters_by_zone.entry(zone).or_insert(0) += 1;
    }
    let named: BTreeSet<&str> = members.iter().filter_map(|member| member.zone).collect();
    let voters = members.iter().filter(|member| member.is_voter).count();
    let quorum = voters / 2 + 1;
    let advice =
        "Spread the voters over three zones. With two zones, keep a learner in the second one for a take-over.";
    let mut problem = Problem::warning("quorum_in_one_zone", "zones whose loss takes the quorum", advice);
    for (zone, count) in voters_by_zone {
        if count >= quorum || (named.len() > 1 && voters - count < quorum) {
            problem.add(|| format!("{zone}: {count} of {voters} voters"));
        }
    }
    (problem.count > 0).then_some(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a member in that zone. Capitals are learners, and `-` is a voter without a zone.
    fn subjects(layout: &str) -> Vec<String> {
        let zones = layout.to_lowercase();
        let member = |(at, letter): (usize, char)| Placement {
            zone: (letter != '-').then(|| &zones[at..=at]),
            is_voter: !letter.is_uppercase(),
        };
        let members: Vec<_> = layout.char_indices().map(member).collect();
        quorum_in_one_zone(&members).map(|problem| problem.subjects).unwrap_or_default()
    }

    #[test]
    fn a_zone_is_named_if_the_other_voters_are_no_quorum() {
        for safe in ["", "---", "abc", "aabbc", "aabc-", "a--", "aa--", "abcAAA", "---B"] {
            assert_eq!(subjects(safe), [""; 0], "{safe}");
        }
        assert_eq!(subjects("aaa"), ["a: 3 of 3 voters"]);
        assert_eq!(subjects("aa-"), ["a: 2 of 3 voters"]);
        assert_eq!(subjects("aabBB"), ["a: 2 of 3 voters"]);
        assert_eq!(subjects("aabc"), ["a: 2 of 4 voters"]);
        assert_eq!(subjects("aabbC"), ["a: 2 of 4 voters", "b: 2 of 4 voters"]);
    }
}
