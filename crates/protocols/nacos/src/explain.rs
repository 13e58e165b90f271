//! Answers to `conclave why nacos/SUBJECT`, from the state, the record of decisions and this member's clients. Changes nothing.

use std::collections::BTreeMap;

use frontend::{Explanation, SubjectForm, UnknownSubject};
use registry::ServiceName;
use state::State;

use crate::serve::Shared;
use crate::serve::config::Listener;
use crate::tables::configs::{self, ConfigKey, Variant};
use crate::tables::{DECISIONS, locks};

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] = &[
    SubjectForm {
        form: "config/NAMESPACE/GROUP/DATAID",
        meaning: "a configuration, and the versions of its listeners",
    },
    registry::SERVICE_SUBJECT,
    registry::INSTANCE_SUBJECT,
    SubjectForm { form: "lock/KEY", meaning: "a lock, by its key" },
    SubjectForm { form: crate::bridge::SUBJECT, meaning: "the bridge to old Nacos servers" },
];

/// The most items of a list in a sentence, and the most versions that get a sentence.
const LISTED_MAX: usize = 8;

/// Explains a configuration, a service, an instance or a lock.
pub(crate) fn explain(state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
    if let Some(key) = config_key(subject) {
        of_config(state, &key)
    } else if subject == crate::bridge::SUBJECT {
        crate::bridge::explain(state)
    } else if let Some(key) = subject.strip_prefix("lock/") {
        of_lock(state, subject, key)
    } else {
        registry::explain(state, subject)
    }
}

/// Sentences about the listeners or subscribers that are connected to this member. Each one follows the member's name.
pub(crate) fn explain_local(shared: &Shared, subject: &str) -> Vec<String> {
    if let Some(key) = config_key(subject) {
        return versions(&shared.configs.listeners_of_key(&shared.member.view(), &key));
    }
    let Some([namespace, group, name]) = parts(subject, "service/") else { return Vec::new() };
    let service = ServiceName::new(namespace, group, name);
    let subscribers = shared.naming.subscribers_of(&service);
    let waiting = subscribers.iter().filter(|subscriber| subscriber.is_push_pending);
    let waiting = list(waiting.map(|subscriber| client(&subscriber.address.to_string(), &subscriber.application)));
    vec![format!("subscribers: {}. With an unacknowledged push: {waiting}.", subscribers.len())]
}

fn parts<'a>(subject: &'a str, prefix: &str) -> Option<[&'a str; 3]> {
    let (namespace, rest) = subject.strip_prefix(prefix)?.split_once('/')?;
    let (group, name) = rest.split_once('/')?;
    (!group.is_empty() && !name.is_empty() && !subject.contains(char::is_control)).then_some([namespace, group, name])
}

fn config_key(subject: &str) -> Option<ConfigKey> {
    parts(subject, "config/").map(|[namespace, group, data_id]| ConfigKey::new(namespace, group, data_id))
}

fn of_config(state: &State, key: &ConfigKey) -> Result<Explanation, UnknownSubject> {
    let subject = key.subject();
    let name = subject.trim_start_matches("config/");
    let decisions = DECISIONS.about(state, &subject);
    let mut variants = configs::checksums(state, key).variants;
    variants.retain(|checksum| !checksum.variant.is_empty());
    let summary = match configs::config(state, key, &Variant::Formal) {
        Some(config) => format!("Configuration {name} has the MD5 {} (bytes: {}).", config.md5, config.content.len()),
        None if !variants.is_empty() => format!("Configuration {name} has only beta or tagged variants."),
        None if decisions.is_empty() => return Err(UnknownSubject::NotFound(format!("Nacos configuration {name}"))),
        None => format!("Configuration {name} is deleted."),
    };
    let mut explanation = Explanation::new(summary, decisions);
    explanation.answer.extend(variants.iter().map(|checksum| {
        let addresses = printable(&checksum.beta_addresses);
        let clients = if addresses.is_empty() { String::new() } else { format!(", for the clients at {addresses}") };
        format!("Variant {} has the MD5 {}{clients}.", checksum.variant, checksum.md5)
    }));
    Ok(explanation)
}

fn of_lock(state: &State, subject: &str, key: &str) -> Result<Explanation, UnknownSubject> {
    let decisions = DECISIONS.about(state, subject);
    let name = printable(key);
    let summary = match locks::get(state, key) {
        Some((lock, _)) => format!(
            "Lock {name} is held by the client {} at {}, for {} ms, with the fencing token {}.",
            lock.owner, lock.address, lock.duration_milliseconds, lock.token
        ),
        None if decisions.is_empty() => return Err(UnknownSubject::NotFound(format!("Nacos lock {name}"))),
        None => format!("Lock {name} is free."),
    };
    Ok(Explanation::new(summary, decisions))
}

/// One sentence for each version that listeners have. Outdated versions come first.
fn versions(listeners: &[Listener]) -> Vec<String> {
    let mut by_version: BTreeMap<(bool, &str), Vec<&Listener>> = BTreeMap::new();
    for listener in listeners {
        by_version.entry((listener.is_current, &listener.md5)).or_default().push(listener);
    }
    let outdated = listeners.iter().filter(|listener| !listener.is_current).count();
    let total = format!("listeners: {}. Outdated: {outdated}.", listeners.len());
    let sentences = by_version.into_iter().take(LISTED_MAX).map(|((is_current, md5), listeners)| {
        let version = if md5.is_empty() { "no content".to_owned() } else { format!("the MD5 {}", printable(md5)) };
        let clients = list(listeners.into_iter().map(|listener| {
            let push = if listener.is_push_pending { " with an unacknowledged push" } else { "" };
            client(&listener.address, &listener.application) + push
        }));
        format!("{} clients with {version}: {clients}.", if is_current { "current" } else { "outdated" })
    });
    std::iter::once(total).chain(sentences).collect()
}

fn client(address: &str, application: &str) -> String {
    let address = printable(address);
    if application.is_empty() { address } else { format!("{address} ({})", printable(application)) }
}

/// The start of a client's text, with escapes for the characters that control a terminal.
fn printable(text: &str) -> String {
    plumbing::human::printable(&format!("{text:.200}"))
}

/// The first items, separated by commas.
fn list(mut items: impl Iterator<Item = String>) -> String {
    let first: Vec<String> = items.by_ref().take(LISTED_MAX).collect();
    match items.count() {
        _ if first.is_empty() => "none".to_owned(),
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
