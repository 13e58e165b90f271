//! Answers to `conclave why` about services and instances, from the state and the decision log. Changes nothing.

use frontend::explain::decisions::EXPLAINED_RECORDS;
use frontend::{Decision, Explanation, SubjectForm, UnknownSubject};
use state::State;

use crate::model::{Address, Publisher, ServiceName};
use crate::read::{self, Listed};
use crate::reply::kind;
use crate::tables::{self, DECISIONS, OVERRIDES, Override, address_key};

/// The subject of a service.
pub const SERVICE_SUBJECT: SubjectForm =
    SubjectForm { form: "service/NAMESPACE/GROUP/NAME", meaning: "a service, and the last changes of its instances" };

/// The subject of an instance.
pub const INSTANCE_SUBJECT: SubjectForm = SubjectForm {
    form: "instance/NAMESPACE/GROUP/NAME/IP:PORT",
    meaning: "an instance: why it is unhealthy, disabled or gone",
};

/// A subject of at most this length was not cut.
const UNCUT_BYTES: usize = 316;

/// Ends the subject at the start of an evidence. A record has no field for a second subject, so this is part of the stored format.
const SUBJECT_END: &str = ", ";

pub(crate) fn service_subject(service: &ServiceName) -> String {
    format!("service/{service}")
}

pub(crate) fn instance_subject(service: &ServiceName, address: &Address) -> String {
    format!("instance/{service}/{address}")
}

/// Whether a record has this subject. The log cuts long ones.
pub(crate) fn is_subject(decision: &Decision<'_>, subject: &str) -> bool {
    decision.subject == subject || (decision.subject.len() > UNCUT_BYTES && subject.starts_with(decision.subject))
}

/// The evidence of a record about an instance of Eureka. [`address_subject`] reads it.
pub(crate) fn evidence_at(subject: &str, evidence: &str) -> String {
    format!("{subject}{SUBJECT_END}{evidence}")
}

/// The subject of the address in a record. A record about an instance of Eureka has it at the start of its evidence.
fn address_subject<'a>(decision: &Decision<'a>) -> &'a str {
    if decision.subject.starts_with("instance/") || decision.subject.starts_with("service/") {
        decision.subject
    } else {
        decision.evidence.split_once(SUBJECT_END).map_or("", |(subject, _)| subject)
    }
}

/// Explains a [`SERVICE_SUBJECT`] or an [`INSTANCE_SUBJECT`].
///
/// # Errors
/// The subject has another form, or neither the state nor the decision log has it.
pub fn explain(state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
    let parts: Vec<&str> = subject.splitn(4, '/').collect();
    match parts[..] {
        ["service", namespace, group, name] => explain_service(state, &ServiceName::new(namespace, group, name)),
        ["instance", namespace, group, rest] => {
            let (name, address) = rest.rsplit_once('/').ok_or(UnknownSubject::Invalid)?;
            explain_instance(state, &ServiceName::new(namespace, group, name), address)
        }
        _ => Err(UnknownSubject::Invalid),
    }
}

fn explain_service(state: &State, name: &ServiceName) -> Result<Explanation, UnknownSubject> {
    let own = service_subject(name);
    let of_instances = format!("instance/{name}/");
    let decisions = DECISIONS.newest(state, EXPLAINED_RECORDS, |decision| {
        decision.subject == own
            || address_subject(decision).strip_prefix(&of_instances).is_some_and(|rest| !rest.contains('/'))
    });
    let Some(service) = read::service(state, name) else {
        if decisions.is_empty() {
            return Err(UnknownSubject::NotFound(format!("service {name}")));
        }
        return Ok(Explanation::new(format!("Service {name} is gone."), decisions));
    };
    let all = read::instances(state, name);
    let unhealthy = all.iter().filter(|listed| !listed.instance.healthy).count();
    let disabled = all.iter().filter(|listed| !listed.instance.enabled).count();
    let kind = kind(service.persistent);
    let count = all.len();
    let summary =
        format!("Service {name} is {kind}. Instances: {count}, unhealthy: {unhealthy}, disabled: {disabled}.");
    let mut explanation = Explanation::new(summary, decisions);
    explanation.answer.extend(protection(state, name));
    Ok(explanation)
}

fn explain_instance(state: &State, name: &ServiceName, address: &str) -> Result<Explanation, UnknownSubject> {
    let subject = format!("instance/{name}/{address}");
    let decisions = DECISIONS.newest(state, EXPLAINED_RECORDS, |decision| {
        is_subject(decision, &subject) || address_subject(decision) == subject
    });
    let is_meant = |listed: &Listed| listed.instance.address.to_string() == address;
    let merged: Vec<Listed> = read::instances(state, name).into_iter().filter(is_meant).collect();
    let Some(first) = merged.first() else {
        if decisions.is_empty() {
            return Err(UnknownSubject::NotFound(format!("instance {address} of service {name}")));
        }
        return Ok(Explanation::new(format!("Instance {address} of service {name} is gone."), decisions));
    };
    let summary = format!("Instance {address} of service {name} is {}.", condition(first));
    let mut explanation = Explanation::new(summary, decisions);
    let published = read::publications(state, name).into_iter().filter(is_meant);
    explanation.answer.extend(published.take(EXPLAINED_RECORDS).map(|listed| publication(&listed)));
    for listed in merged.iter().take(EXPLAINED_RECORDS) {
        let values = tables::get::<Override>(state, OVERRIDES, &address_key(name, &listed.instance.address));
        explanation.answer.extend(values.as_ref().map(ruling));
    }
    explanation.answer.extend(protection(state, name));
    Ok(explanation)
}

/// Names the keys of the metadata. Their values may hold secrets.
fn ruling(values: &Override) -> String {
    let keys: Vec<&str> = values.metadata.keys().take(EXPLAINED_RECORDS).map(String::as_str).collect();
    let keys = if keys.is_empty() { String::new() } else { format!(" ({})", keys.join(", ")) };
    format!("An operator's override sets {}{keys}. It wins over each registration at this address.", values.describe())
}

fn condition(listed: &Listed) -> &'static str {
    match (listed.instance.healthy, listed.instance.enabled) {
        (true, true) => "healthy",
        (false, true) => "unhealthy",
        (true, false) => "healthy, but disabled",
        (false, false) => "unhealthy and disabled",
    }
}

fn publication(listed: &Listed) -> String {
    let life = match listed.publisher {
        Publisher::Session(session) => format!("lives with the client's connection (session {session})"),
        Publisher::Beats => "lives by beats".to_owned(),
        Publisher::Renewals => "lives by Eureka's renewals".to_owned(),
        Publisher::Persistent => "is persistent".to_owned(),
    };
    let client = &listed.client;
    let cluster = &listed.instance.address.cluster;
    let condition = if listed.is_superseded { "superseded by a later connection" } else { condition(listed) };
    format!("The registration by {client} in cluster {cluster} {life}, and is {condition}.")
}

fn protection(state: &State, name: &ServiceName) -> Option<String> {
    let is_protected = read::select(state, name, &[], false).is_protected;
    is_protected.then(|| "The protection threshold is reached: clients get all instances as healthy.".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_evidence_of_an_instance_of_eureka_keeps_its_stored_form() {
        let address = "instance/public/G/a/10.0.0.1:80";
        let evidence = &evidence_at(address, "registered by x, y");
        assert_eq!(evidence, "instance/public/G/a/10.0.0.1:80, registered by x, y");
        let decision = Decision { subject: "A/1", action: "was removed", cause: "", evidence, is_routine: false };
        assert_eq!(address_subject(&decision), address);
    }
}
