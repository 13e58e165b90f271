//! Answers of `conclave why etcd/SUBJECT`, and the spelling of subjects. Reads one state.

use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::{LeaseId, State};

use crate::prepare::alarms;
use crate::tables::{DECISIONS, PROTOCOL};
use crate::wire::etcdserverpb::AlarmType;

/// The forms that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] = &[
    SubjectForm { form: "lease/ID", meaning: "a lease, by its hexadecimal ID as etcdctl prints it" },
    SubjectForm { form: "alarm/TYPE", meaning: "an alarm that a client activated: NOSPACE or CORRUPT" },
];

/// Bytes of a key that a record or an answer quotes.
const QUOTED_KEY_BYTES: usize = 100;

pub(crate) fn lease_subject(id: LeaseId) -> String {
    format!("lease/{}", lease_name(id))
}

pub(crate) fn alarm_subject(kind: AlarmType) -> String {
    format!("alarm/{}", kind.as_str_name())
}

/// An ID as etcdctl prints it: 16 characters, and a sign if the client chose a negative one.
pub(crate) fn lease_name(id: LeaseId) -> String {
    if id.0 < 0 { format!("-{:015x}", id.0.unsigned_abs()) } else { format!("{:016x}", id.0) }
}

/// Also takes `0x`, and any number of leading zeros.
pub(crate) fn parse_lease(text: &str) -> Option<LeaseId> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let number =
        digits.bytes().all(|byte| byte.is_ascii_hexdigit()).then(|| u64::from_str_radix(digits, 16).ok())??;
    i64::try_from(sign * i128::from(number)).ok().map(LeaseId)
}

/// The number of a lease's keys, and the first of them.
pub(crate) fn describe_keys(state: &State, id: LeaseId) -> String {
    let mut rows = state.lease_rows(id);
    let Some((_, key)) = rows.next() else { return "no keys".to_owned() };
    let (quoted, rest) = key.split_at(key.len().min(QUOTED_KEY_BYTES));
    let key = format!("\"{}\"{}", quoted.escape_ascii(), if rest.is_empty() { "" } else { "..." });
    match state.lease_row_count(id) {
        1 => format!("the key {key}"),
        count => format!("{count} keys, the first is {key}"),
    }
}

/// Explains a subject. A bare ID stands for a lease.
///
/// # Errors
/// The subject has no valid form, or names a lease of which neither the state nor the records know.
pub(crate) fn explain(state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
    if let Some(name) = subject.strip_prefix("alarm/") {
        let kind = AlarmType::from_str_name(&name.to_ascii_uppercase()).filter(|kind| *kind != AlarmType::None);
        return Ok(explain_alarm(state, kind.ok_or(UnknownSubject::Invalid)?));
    }
    let id = parse_lease(subject.strip_prefix("lease/").unwrap_or(subject)).ok_or(UnknownSubject::Invalid)?;
    let name = lease_name(id);
    let decisions = DECISIONS.about(state, &lease_subject(id));
    let summary = match state.lease(id).filter(|lease| lease.owner == PROTOCOL.0) {
        Some(lease) if lease.ttl_milliseconds > 0 => {
            let ttl = lease.ttl_milliseconds / 1000;
            let keys = describe_keys(state, id);
            let earlier = if decisions.is_empty() { "" } else { " An earlier lease with this ID has ended." };
            let mut explanation =
                Explanation::new(format!("Lease {name} is alive: TTL {ttl} s, with {keys}.{earlier}"), decisions);
            explanation.answer.push(format!("`etcdctl lease timetolive {name}` shows the time that is left."));
            return Ok(explanation);
        }
        Some(_) => format!("Lease {name} has ended. Keys left to delete: {}.", state.lease_row_count(id)),
        None if decisions.is_empty() => return Err(UnknownSubject::NotFound(format!("etcd lease {name}"))),
        None => format!("Lease {name} has ended."),
    };
    Ok(Explanation::new(summary, decisions))
}

fn explain_alarm(state: &State, kind: AlarmType) -> Explanation {
    let name = kind.as_str_name();
    let is_active = alarms::is_activated(state, kind);
    let summary = match kind {
        _ if is_active => format!("The alarm {name} is active until `etcdctl alarm disarm`."),
        AlarmType::Nospace => {
            format!(
                "No alarm {name} of a client is active. A full disk or quota also raises it: see `conclave status`."
            )
        }
        _ => format!("The alarm {name} is not active."),
    };
    Explanation::new(summary, DECISIONS.about(state, &alarm_subject(kind)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_ids_are_spelt_and_read_as_etcdctl_prints_them() {
        for (id, name) in [
            (0x694d, "000000000000694d"),
            (i64::MAX, "7fffffffffffffff"),
            (-3, "-000000000000003"),
            (i64::MIN, "-8000000000000000"),
        ] {
            assert_eq!((lease_name(LeaseId(id)).as_str(), parse_lease(name)), (name, Some(LeaseId(id))));
        }
        for text in ["694d", "694D", "0x694d", "00000000000000000000694d"] {
            assert_eq!(parse_lease(text), Some(LeaseId(0x694d)), "{text}");
        }
        for text in ["", "-", "0x", "+1", "--1", "1 ", "g", "é", "8000000000000000", "10000000000000000"] {
            assert_eq!(parse_lease(text), None, "{text}");
        }
    }
}
