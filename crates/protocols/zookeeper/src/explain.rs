//! Answers `conclave why zookeeper/session/ID` from a state and the record of decisions.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::{LeaseId, State};

use crate::tables::sessions::{ephemeral_nodes, subject};
use crate::tables::{DECISIONS, Tree};

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] = &[SubjectForm {
    form: "session/0xID",
    meaning: "a session, by its hexadecimal ID as in a client's log or in `ephemeralOwner`",
}];

/// Explains a session that is alive, or one whose end is still in the record of decisions.
pub(crate) fn explain(state: &State, text: &str) -> Result<Explanation, UnknownSubject> {
    let id = parse_session(text).ok_or(UnknownSubject::Invalid)?;
    let tree = Tree(state);
    if let Some((session, _)) = tree.session(id) {
        let mut explanation = Explanation::new(format!("Session {:#x} is alive.", id.0), Vec::new());
        explanation
            .answer
            .push(format!("It expires after {} ms without a request or ping.", session.timeout_milliseconds));
        explanation.answer.extend(tree.session_owner(id).map(|owner| format!("Its last connection was {owner}.")));
        explanation.answer.push(format!("It has {}.", ephemeral_nodes(state, id)));
        return Ok(explanation);
    }
    let decisions = DECISIONS.about(state, &subject(id));
    let is_ending = state.lease(id).is_some_and(|lease| lease.owner == crate::PROTOCOL.0);
    if decisions.is_empty() && !is_ending {
        return Err(UnknownSubject::NotFound(format!("ZooKeeper session {:#x}", id.0)));
    }
    let mut explanation = Explanation::new(format!("Session {:#x} has ended.", id.0), decisions);
    if is_ending {
        explanation.answer.push(format!("The leader is still deleting {}.", ephemeral_nodes(state, id)));
    }
    Ok(explanation)
}

/// Imported sessions of servers from number 128 on have the highest bit set, so the ID is read without a sign.
pub(crate) fn parse_session(text: &str) -> Option<LeaseId> {
    let digits = match text.strip_prefix("session/") {
        Some(id) => id.strip_prefix("0x").unwrap_or(id),
        None => text.strip_prefix("0x")?,
    };
    if digits.starts_with('+') {
        return None;
    }
    let id = u64::from_str_radix(digits, 16).ok()?;
    Some(LeaseId(id.cast_signed()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_named_as_clients_print_it() {
        for text in ["session/0x1a2b", "session/1A2B", "0x00001a2b"] {
            assert_eq!(parse_session(text), Some(LeaseId(0x1a2b)), "{text}");
        }
        assert_eq!(parse_session(&subject(LeaseId(-2))), Some(LeaseId(-2)));
        for text in ["", "1a2b", "session/", "session/0x", "session/+1", "session/-1", "0x10000000000000000", "/a"] {
            assert_eq!(parse_session(text), None, "{text}");
        }
    }
}
