//! Conversion of the old servers' answers into rows and commands, with the checks of the serving side. The import and the bridge
//! share it. Knows no HTTP, and changes no state.

use std::collections::BTreeMap;

use registry::{Action, CheckKind, CreateService, Register, ServiceName, SetCluster};

use super::answers;
use crate::auth::accounts::{check_name, check_permission, user_of_hash};
use crate::command::PutNamespace;
use crate::error::Error;
use crate::serve::config::settings::ConfigSettings;
use crate::serve::config::{Publication, check_namespace, check_publication};
use crate::serve::naming::names;
use crate::settings::Settings;
use crate::tables::accounts::{ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission, Role, User};
use crate::tables::configs::{Author, Config, ConfigKey, Details, Variant, Version, md5_of};
use crate::tables::namespaces::Description;

/// The client that `conclave why` names. It also tells the persistent copies from the members' own instances.
pub(crate) const CLIENT: &str = "conclave import nacos";

/// The role of the old servers' further administrators. It may read and write all data.
const ALL_DATA_ROLE: &str = "ROLE_ALL_DATA";

/// Items that are left out, and remarks about others.
#[derive(Default)]
pub(crate) struct Findings {
    /// The cause for each subject.
    pub(crate) refused: BTreeMap<String, String>,
    pub(crate) notes: Vec<String>,
}

impl Findings {
    /// The value, or `None` after a refusal.
    pub(crate) fn take<T>(&mut self, subject: &str, checked: Result<T, impl ToString>) -> Option<T> {
        checked.map_err(|cause| self.refused.insert(subject.to_owned(), cause.to_string())).ok()
    }

    /// A line for each refusal.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = String> {
        self.refused.iter().map(|(subject, cause)| format!("{subject:?}: {cause}"))
    }
}

pub(crate) fn namespace(source: answers::Namespace, settings: &ConfigSettings) -> Result<PutNamespace, Error> {
    let answers::Namespace { id, name, description } = source;
    check_namespace(&id)?;
    Ok(PutNamespace {
        id,
        description: Description { name, description },
        max_namespaces: settings.max_namespaces as u64,
    })
}

/// The formal or the beta variant of a configuration. Members serve a content of any size, so that is not checked.
pub(crate) fn config(
    key: &ConfigKey,
    variant: &Variant,
    source: answers::Config,
    settings: &ConfigSettings,
) -> Result<Config, Error> {
    let (md5, beta_addresses) = (md5_of(&source.content), source.beta_addresses());
    if key.data_id.starts_with("cipher-") && source.md5.is_some_and(|stored| stored != md5) {
        let cause = "the server's encryption plugin decrypts it: publish it again with a client that encrypts";
        return Err(Error::Invalid(cause.to_owned()));
    }
    let details = Details {
        kind: source.kind.filter(|kind| !kind.is_empty()).unwrap_or_else(|| "text".to_owned()),
        app_name: source.app_name.unwrap_or_default(),
        description: source.desc.unwrap_or_default(),
        config_tags: source.config_tags.unwrap_or_default(),
        usage: source.usage.unwrap_or_default(),
        effect: source.effect.unwrap_or_default(),
        schema: source.schema.unwrap_or_default(),
        encrypted_data_key: source.encrypted_data_key.unwrap_or_default(),
    };
    let author = Author {
        user: source.src_user.or(source.create_user).unwrap_or_default(),
        address: source.src_ip.or(source.create_ip).unwrap_or_default(),
    };
    let publication =
        Publication { key: key.clone(), content: source.content, details, beta_addresses, ..Publication::default() };
    check_publication(&ConfigSettings { max_content_bytes: usize::MAX, ..*settings }, &publication)?;
    let Publication { content, details, beta_addresses, .. } = publication;
    Ok(Config { content, md5, details, author, variant: variant.name(), beta_addresses, ..Config::default() })
}

/// `None` for a version that [`config`] refuses.
pub(crate) fn version(key: &ConfigKey, source: answers::Config, settings: &ConfigSettings) -> Option<Version> {
    let (time_milliseconds, operation) = (source.time_milliseconds()?, source.op_type.as_deref()?.trim().to_owned());
    let variant = source.gray_name.as_deref().and_then(Variant::named).unwrap_or_default();
    let config = config(key, &variant, source, settings).ok()?;
    let config = Config { created_milliseconds: time_milliseconds, modified_milliseconds: time_milliseconds, ..config };
    Some(Version { id: 0, operation, time_milliseconds, author: config.author.clone(), config })
}

pub(crate) fn service_subject(name: &ServiceName) -> String {
    format!("service/{name}")
}

pub(crate) fn check_service(name: &ServiceName) -> Result<(), Error> {
    if names::service_name(&name.namespace, &name.group, &name.name)? != *name {
        return Err(Error::Invalid("clients cannot name this service".to_owned()));
    }
    Ok(())
}

pub(crate) fn instance(source: answers::Instance, settings: &Settings) -> Result<registry::Instance, Error> {
    let answers::Instance { ip, port, cluster_name, weight, healthy, enabled, metadata, .. } = source;
    let address = names::address(&ip, port.into(), &cluster_name)?;
    let mut instance = registry::Instance { weight, healthy, enabled, metadata, ..registry::Instance::new(address) };
    names::check_instance(&mut instance, settings.naming.metadata_bytes)?;
    Ok(instance)
}

/// The commands that create a service with its clusters and persistent instances. None if it is ephemeral and has no setting.
pub(crate) fn service(
    name: &ServiceName,
    (source, instances): (answers::Service, Vec<answers::Instance>),
    settings: &Settings,
    findings: &mut Findings,
) -> Result<Vec<Action>, Error> {
    let answers::Service { ephemeral, protect_threshold, metadata, selector, cluster_map } = source;
    let (shown, is_empty, limit) = (name.to_string(), instances.is_empty(), settings.naming.metadata_bytes);
    check_service(name)?;
    names::check_metadata(&metadata, limit)?;
    let disabled = instances.iter().filter(|instance| instance.ephemeral && !instance.enabled).count();
    if disabled > 0 {
        findings.notes.push(format!("service {shown:?}: disabled ephemeral instances: {disabled}. Disable them again"));
    }
    let mut registrations = Vec::new();
    for source in instances {
        let subject = format!("instance/{name}/{}:{}", source.ip, source.port);
        let is_copied = !source.ephemeral && !source.metadata.contains_key(crate::bridge::ORIGIN);
        if let Some(instance) = findings.take(&subject, instance(source, settings)).filter(|_| is_copied) {
            let (service, client) = (name.clone(), CLIENT.to_owned());
            registrations.push(Action::from(Register { service, instance, timeouts: None, client }));
        }
    }
    let persistent = ephemeral.map_or(!registrations.is_empty(), |ephemeral| !ephemeral);
    if !["", "none"].contains(&selector.kind.as_str()) {
        findings.notes.push(format!("service {shown:?}: its selector is not copied"));
    }
    if !persistent && protect_threshold == 0.0 && metadata.is_empty() {
        if is_empty && ephemeral.is_none() {
            findings.notes.push(format!("service {shown:?} is not copied: it has no instance and no setting"));
        }
        return Ok(Vec::new());
    }
    let (service, client, selector) = (name.clone(), CLIENT.to_owned(), String::new());
    let mut actions = vec![CreateService { service, persistent, protect_threshold, metadata, selector, client }.into()];
    for (cluster_name, source) in cluster_map {
        names::cluster_name(&cluster_name)?;
        names::check_metadata(&source.metadata, limit)?;
        let cluster = cluster(&shown, source, findings);
        actions
            .push(SetCluster { service: name.clone(), name: cluster_name, cluster, client: CLIENT.to_owned() }.into());
    }
    actions.extend(registrations);
    Ok(actions)
}

fn cluster(service: &str, source: answers::Cluster, findings: &mut Findings) -> registry::Cluster {
    let (port, checks_instance_port) = (source.check_port(), source.checks_instance_port());
    let checker = source.health_checker;
    let check = match checker.kind.to_uppercase().as_str() {
        "" | "TCP" => CheckKind::Tcp,
        "HTTP" => CheckKind::Http,
        "NONE" => CheckKind::None,
        other => {
            findings.notes.push(format!("service {service:?}: a TCP check replaces the check {other:?}"));
            CheckKind::Tcp
        }
    };
    registry::Cluster {
        check: check.into(),
        check_port: (!checks_instance_port).then_some(port),
        path: checker.path,
        headers: checker.headers,
        expected_status: checker.expected_response_code.unwrap_or(200),
        metadata: source.metadata,
        default_port: port,
    }
}

/// The rows of users and roles, by their names. Each user has a new key for its tokens.
#[derive(Default)]
pub(crate) struct Accounts {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) roles: BTreeMap<String, Role>,
}

/// No user gets a right that it lacked.
pub(crate) fn accounts(source: answers::Accounts, settings: &Settings, findings: &mut Findings) -> Accounts {
    let (mut accounts, mut bound) = (Accounts::default(), BTreeMap::<String, Vec<String>>::new());
    for answers::Account { username, role, .. } in source.bindings {
        if findings.take(&format!("role/{role}"), check_name("role", &role)).is_some() {
            bound.entry(username).or_default().push(role);
        }
    }
    let has_room = |count: usize, key: &str, limit: u64| match count as u64 {
        count if count > limit => Err(Error::OverLimit(format!("the limit is nacos.{key} = {limit}"))),
        _ => Ok(()),
    };
    let (max_accounts, max_grants) = (settings.auth.max_accounts, settings.auth.max_grants);
    for answers::Account { username, hash, .. } in source.users {
        let mut roles = bound.remove(&username).unwrap_or_default();
        let administrator = roles.iter_mut().find(|role| *role == ADMINISTRATOR_ROLE);
        // A member shows a mask.
        let is_hidden = hash.trim_matches('*').is_empty();
        if is_hidden || (username == ADMINISTRATOR && administrator.is_none()) {
            let cause = if is_hidden { "the server shows no password hash" } else { "it is no administrator" };
            findings.notes.push(format!("user {username:?} is not copied: {cause}"));
            continue;
        }
        if let Some(role) = administrator.filter(|_| username != ADMINISTRATOR) {
            ALL_DATA_ROLE.clone_into(role);
            let all = Permission { resource: "*".to_owned(), action: "rw".to_owned() };
            accounts.roles.insert(ALL_DATA_ROLE.to_owned(), Role { permissions: vec![all] });
            findings.notes.push(format!("user {username:?} may change all data, but no user and no namespace"));
        }
        let checked = check_name("username", &username)
            .and_then(|()| has_room(accounts.users.len() + 1, "max_accounts", max_accounts))
            .and_then(|()| has_room(roles.len(), "max_grants", max_grants))
            .and_then(|()| user_of_hash(&hash, roles));
        if let Some(user) = findings.take(&format!("user/{username}"), checked) {
            accounts.users.insert(username, user);
        }
    }
    for answers::Account { role, resource, action, .. } in source.permissions {
        let (subject, permission) = (format!("permission/{role}/{resource}"), Permission { resource, action });
        let granted = accounts.roles.get(&role).map_or(0, |role| role.permissions.len());
        let checked = check_name("role", &role)
            .and_then(|()| check_permission(&permission))
            .and_then(|()| check_pattern(&permission.resource))
            .and_then(|()| has_room(granted + 1, "max_grants", max_grants));
        if role != ADMINISTRATOR_ROLE && findings.take(&subject, checked).is_some() {
            accounts.roles.entry(role).or_default().permissions.push(permission);
        }
    }
    accounts
}

/// Nacos reads a resource as a regular expression. Members know only `*`.
fn check_pattern(resource: &str) -> Result<(), Error> {
    let has_signs = resource.contains(['[', '(', '{', '|', '+', '?', '^', '$', '\\']);
    if has_signs || resource.split([':', '/']).any(|part| part.starts_with(".*")) {
        return Err(Error::Invalid(
            "it is a regular expression: use only *, and one permission for each choice".to_owned(),
        ));
    }
    Ok(())
}
