//! Answers to `conclave why` about Eureka's applications and instances, from the state and the decision log. Changes nothing.

use frontend::explain::decisions::EXPLAINED_RECORDS;
use frontend::{Decision, Explanation, SubjectForm, UnknownSubject};
use state::State;

use super::model::{Entry, Scope, Status, application_name};
use super::read::{application, entries, entry, own_row};
use super::rows::{LAST_SCOPE, id_key};
use crate::explain::is_subject;
use crate::tables::{self, DECISIONS, Publication, RECENT, decode};

/// The subject of an application.
pub const APPLICATION_SUBJECT: SubjectForm =
    SubjectForm { form: "APP", meaning: "an application, and the last changes of its instances" };

/// The subject of an instance.
pub const INSTANCE_SUBJECT: SubjectForm =
    SubjectForm { form: "APP/ID", meaning: "an instance: why it has its status, or why it is gone" };

/// The scope of the last write through Eureka.
#[must_use]
pub fn last_scope(state: &State) -> Option<Scope> {
    tables::get(state, RECENT, LAST_SCOPE)
}

/// Explains an [`APPLICATION_SUBJECT`] or an [`INSTANCE_SUBJECT`].
///
/// # Errors
/// The subject has an empty part, or neither the state nor the decision log has it.
pub fn explain(state: &State, scope: &Scope, subject: &str) -> Result<Explanation, UnknownSubject> {
    let (name, id) = subject.split_once('/').map_or((subject, None), |(name, id)| (name, Some(id)));
    if name.is_empty() || id == Some("") {
        return Err(UnknownSubject::Invalid);
    }
    let name = application_name(name);

    let in_scope = format!("instance/{}/{}/", scope.namespace, scope.group);
    let own = format!("{name}/{}", id.unwrap_or_default());
    let decisions = DECISIONS.newest(state, EXPLAINED_RECORDS, |decision| {
        let is_own = if id.is_some() { is_subject(decision, &own) } else { decision.subject.starts_with(&own) };
        (is_own && decision.evidence.starts_with(&in_scope)) || is_about_address(decision, &in_scope, &name, id)
    });

    let (title, present) = match id {
        Some(id) => (format!("instance {id} of application {name}"), describe_instance(state, scope, &name, id)),
        None => (format!("application {name}"), describe_application(state, scope, &name)),
    };
    if present.is_none() && decisions.is_empty() {
        return Err(UnknownSubject::NotFound(title));
    }

    let (condition, details) = present.unwrap_or_else(|| ("is gone".to_owned(), Vec::new()));
    let mut summary = format!("{title} {condition}.");
    summary[..1].make_ascii_uppercase();
    let mut explanation = Explanation::new(summary, decisions);
    explanation.answer.extend(details);
    Ok(explanation)
}

/// Whether a record about an address belongs to the application, and to the foreign instance with this ID.
fn is_about_address(decision: &Decision<'_>, in_scope: &str, application: &str, id: Option<&str>) -> bool {
    let parts = || {
        let (service, address) = decision.subject.strip_prefix(in_scope)?.rsplit_once('/')?;
        Some((service, address.rsplit_once(':')?))
    };
    parts().is_some_and(|(service, (ip, port))| {
        let is_meant = |id: &str| {
            let cluster = id.strip_prefix(&format!("{ip}:{service}:{port}"));
            cluster.is_some_and(|cluster| cluster.is_empty() || cluster.starts_with(':'))
        };
        application_name(service) == application && id.is_none_or(is_meant)
    })
}

/// The end of the first sentence, and one sentence for each instance that is not `UP`.
fn describe_application(state: &State, scope: &Scope, name: &str) -> Option<(String, Vec<String>)> {
    let all = Some(entries(state, &application(state, scope, name)?)).filter(|all| !all.is_empty())?;
    let count = |status: Status| (status, all.iter().filter(|entry| entry.standing.status() == status).count());
    let counts = Status::ALL.into_iter().rev().map(count).filter(|(_, count)| *count > 0);
    let counts: Vec<String> = counts.map(|(status, count)| format!("{count} {status}")).collect();
    let others = all.iter().filter(|entry| entry.standing.status() != Status::Up).take(EXPLAINED_RECORDS);
    let details = others.map(|entry| format!("Instance {} {}.", entry.registration.id, condition(entry)));
    let replicas = all.iter().filter(|entry| entry.standing.is_replica).take(EXPLAINED_RECORDS);
    let replicas = replicas.map(|entry| format!("Instance {} renews at a Eureka server.", entry.registration.id));
    Some((format!("has these instances: {}", counts.join(", ")), details.chain(replicas).collect()))
}

/// The end of the first sentence, and a sentence about the instance's life.
fn describe_instance(state: &State, scope: &Scope, name: &str, id: &str) -> Option<(String, Vec<String>)> {
    let entry = entry(state, scope, name, id)?;
    let registration = &entry.registration;
    let life = if entry.standing.is_replica {
        "It renews at a Eureka server, and stays while that server shows its life.".to_owned()
    } else if let Some((_, row)) = own_row(state, &id_key(scope, name, id)) {
        let client = decode::<Publication>(row).client;
        let seconds = registration.lease_seconds();
        format!("It was registered by {client}, and ends after {seconds} s without a renewal.")
    } else {
        let service = scope.service(&registration.service_name());
        format!("Another protocol registered it in service {service}, so Eureka's clients cannot renew or cancel it.")
    };
    Some((condition(&entry), vec![life]))
}

fn condition(entry: &Entry) -> String {
    let status = entry.standing.status();
    let cause = match (entry.standing.overridden() == Some(status), entry.is_foreign, status) {
        (true, ..) => ": an override sets that status",
        (false, _, Status::Up) => "",
        (false, true, Status::Down) => ": it is unhealthy",
        (false, true, _) => ": it is disabled, or its weight is 0",
        (false, false, Status::OutOfService) => ": a registration does not end that status, only an override does",
        (false, false, _) => ": its client sent that status, or the end of an override left it",
    };
    format!("is {status}{cause}")
}
