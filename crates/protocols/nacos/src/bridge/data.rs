//! Rounds that copy namespaces, configurations, accounts and persistent services from the old servers. They never write there.
//!
//! Each round compares the contents of all configurations. It examines the other data of a part of the items, in turns.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use prost::Message as _;
use registry::{Action, Deregister, Publisher, ServiceName, UpdateService};
use state::State;

use super::{Run, Side, keep_refusal, pause};
use crate::command::{Kind, Policy, Publish, Remove, Verdict, Write};
use crate::migration::answers;
use crate::migration::client::Failure;
use crate::migration::convert::{self, CLIENT, Findings};
use crate::prepare::moving::{AddVersion, Change, PutAccount};
use crate::serve::config::{check_key, retention};
use crate::tables::accounts::{self, ACCOUNTS, ADMINISTRATOR, role_key, user_key};
use crate::tables::bridge::{self, is_marked, marked};
use crate::tables::configs::{self, Author, Config, ConfigKey, Variant};
use crate::tables::namespaces::stored_id;
use crate::tables::{CONFIGS, HISTORY, NAMESPACES};

/// A round examines about this many items of a list, and each item once in [`TURNS_MIN`] to [`TURNS_MAX`] rounds.
const EXAMINED: usize = 10;
const TURNS_MIN: usize = 4;
const TURNS_MAX: usize = 50;
/// The pause after a round, as a multiple of its time. It bounds the load on the old servers' database.
const REST_FACTOR: u32 = 2;
const REST_MAX: Duration = Duration::from_secs(120);

pub(super) async fn run(run: &Run) {
    let mut is_copied = bridge::report(&run.shared.member.view()).is_some_and(|report| report.is_copied);
    let mut earlier = Findings::default();
    for number in 0.. {
        let (started, finishing) =
            (Instant::now(), bridge::bridge(&run.shared.member.view()).and_then(|row| row.finishing));
        let turn = (is_copied && finishing.is_none()).then_some(number);
        let mut round = Round { run, turn, earlier: &earlier, findings: Findings::default() };
        let outcome = round.all().await.map(|()| round.findings);
        if let Ok(findings) = &outcome {
            is_copied = true;
            earlier = Findings { refused: findings.refused.clone(), notes: Vec::new() };
        }
        let failure = outcome.as_ref().err().map(ToString::to_string);
        let rests = turn.is_some() && failure.is_none();
        run.note(Side::Data, outcome);
        if let Some(skips_refused) = finishing {
            run.finish(failure, skips_refused).await;
        }
        let next = Instant::now() + (started.elapsed() * REST_FACTOR).min(REST_MAX);
        let is_finishing = || bridge::bridge(&run.shared.member.view()).is_some_and(|row| row.finishing.is_some());
        pause(super::PAUSE).await;
        while rests && Instant::now() < next && !is_finishing() {
            pause(super::PAUSE).await;
        }
    }
}

struct Round<'a> {
    run: &'a Run,
    /// `None` if it examines all items.
    turn: Option<usize>,
    earlier: &'a Findings,
    findings: Findings,
}

impl Round<'_> {
    async fn all(&mut self) -> Result<(), Failure> {
        let (run, mut namespaces) = (self.run, BTreeSet::from([String::new()]));
        run.newest_view().await?;
        for namespace in run.patient.namespaces().await? {
            if namespaces.insert(stored_id(&namespace.id).to_owned()) {
                let subject = format!("namespace/{}", namespace.id);
                keep_refusal(&mut self.findings, &subject, copy_namespace(run, namespace).await)?;
            }
        }
        namespaces.extend(run.bridge.old.namespaces.iter().cloned());
        if self.is_due(0, 1) {
            self.accounts().await?;
        } else {
            let is_account = |subject: &str| {
                ["user/", "role/", "permission/", "accounts"].iter().any(|kind| subject.starts_with(kind))
            };
            self.findings
                .refused
                .extend(self.earlier.refused.clone().into_iter().filter(|(subject, _)| is_account(subject)));
        }
        self.configs(&namespaces).await?;
        self.services(&namespaces).await
    }

    async fn services(&mut self, namespaces: &BTreeSet<String>) -> Result<(), Failure> {
        let (run, mut services) = (self.run, BTreeSet::new());
        for namespace in namespaces {
            services.extend(run.patient.services(namespace).await?);
        }
        for (place, name) in services.iter().enumerate() {
            let subject = convert::service_subject(name);
            if self.is_due(place, services.len()) {
                keep_refusal(&mut self.findings, &subject, copy_service(run, name).await)?;
            } else {
                self.repeat(&subject);
            }
        }
        let deregistrations = of_deleted_services(&run.shared.member.view(), namespaces, &services);
        for action in deregistrations {
            run.change_registry(action).await?;
        }
        Ok(())
    }

    /// Whether this round examines the item at a place of a list.
    fn is_due(&self, place: usize, count: usize) -> bool {
        self.turn.is_none_or(|turn| (turn + place).is_multiple_of((count / EXAMINED).clamp(TURNS_MIN, TURNS_MAX)))
    }

    /// Keeps the refusal of an item that is not examined.
    fn repeat(&mut self, subject: &str) {
        let cause = self.earlier.refused.get(subject);
        self.findings.refused.extend(cause.map(|cause| (subject.to_owned(), cause.clone())));
    }

    async fn configs(&mut self, namespaces: &BTreeSet<String>) -> Result<(), Failure> {
        let (run, mut listed) = (self.run, Vec::new());
        let mut missing: BTreeSet<Vec<u8>> = marked(&run.shared.member.view(), CONFIGS).into_iter().collect();
        let copied = missing.len();
        // A forwarded change may have begun a namespace that nobody created.
        let used = missing.iter().filter_map(|key| ConfigKey::decode(key)).map(|key| key.namespace);
        for namespace in &used.chain(namespaces.iter().cloned()).collect::<BTreeSet<_>>() {
            // An item that slips between two pages is read alone before it is removed.
            let configs = run.patient.configs(namespace, self.turn.is_none()).await?.into_iter();
            listed
                .extend(configs.map(|config| (ConfigKey::new(namespace, &config.group, &config.data_id), config.md5)));
        }
        for (place, (key, md5)) in listed.iter().enumerate() {
            let present =
                configs::checksums(&run.shared.member.view(), key).named("").map(|checksum| checksum.md5.clone());
            let is_equal = missing.remove(&key.encode()) && present == *md5;
            if self.is_due(place, listed.len()) || !is_equal || self.earlier.refused.contains_key(&key.subject()) {
                keep_refusal(&mut self.findings, &key.subject(), copy_config(run, key, true).await)?;
            }
        }
        if is_mass_loss(missing.len(), copied) {
            let cause =
                format!("the old servers lack {} of {copied}, which stay: delete them at the members", missing.len());
            self.findings.refused.insert("configurations".to_owned(), cause);
            return Ok(());
        }
        for key in missing.iter().filter_map(|key| ConfigKey::decode(key)) {
            keep_refusal(&mut self.findings, &key.subject(), copy_config(run, &key, false).await)?;
        }
        Ok(())
    }

    async fn accounts(&mut self) -> Result<(), Failure> {
        let run = self.run;
        // The old servers log each request without a login, so the question is not repeated.
        if run.bridge.old.username.is_none()
            || !(run.demands_login.load(Ordering::Relaxed) || run.patient.demands_login().await?)
        {
            return Ok(());
        }
        run.demands_login.store(true, Ordering::Relaxed);
        let Some(source) = run.patient.accounts().await? else { return Ok(()) };
        let found = convert::accounts(source, &run.shared.settings, &mut self.findings);
        let (changes, lost) = account_changes(&run.shared.member.view(), found);
        if let Some(lost) = lost {
            self.findings.refused.insert("accounts".to_owned(), format!("the old servers lack {lost}, which stay"));
        }
        for put in changes {
            keep_refusal(&mut self.findings, "accounts", run.change(Change::PutAccount(put)).await)?;
        }
        Ok(())
    }
}

/// A server with an empty database looks as if an operator had deleted everything.
fn is_mass_loss(missing: usize, all: usize) -> bool {
    missing >= 3 && missing * 2 > all
}

/// The changes that make the copied accounts equal to those of the old servers, and the size of a mass loss.
fn account_changes(state: &State, found: convert::Accounts) -> (Vec<PutAccount>, Option<usize>) {
    let mut missing: BTreeSet<Vec<u8>> = marked(state, ACCOUNTS).into_iter().collect();
    let (copied, mut changes) = (missing.len(), Vec::new());
    let users = found.users.into_iter().map(|(name, mut user)| {
        // As in Nacos, tokens outlast a new password.
        if let Some(present) = accounts::user(state, &name) {
            user.secrets.token_key = present.secrets.token_key;
        }
        (user_key(&name), user.encode_to_vec())
    });
    for (key, row) in found.roles.into_iter().map(|(name, role)| (role_key(&name), role.encode_to_vec())).chain(users) {
        if !missing.remove(&key) || state.get(ACCOUNTS, &key).is_none_or(|present| present.value() != row) {
            changes.push(PutAccount { key, row: Some(row) });
        }
    }
    // Without the administrator, authentication would end.
    missing.remove(&user_key(ADMINISTRATOR));
    if is_mass_loss(missing.len(), copied) {
        return (changes, Some(missing.len()));
    }
    changes.extend(missing.into_iter().map(|key| PutAccount { key, row: None }));
    (changes, None)
}

async fn copy_namespace(run: &Run, source: answers::Namespace) -> Result<(), Failure> {
    let put = convert::namespace(source, &run.shared.settings.config)?;
    let is_new = run.shared.member.view().get(NAMESPACES, put.id.as_bytes()).is_none();
    if is_new && run.submit(Kind::CreateNamespace(put)).await? == Verdict::TooMany {
        return Err(Failure::Refused("too many namespaces: raise nacos.max_namespaces".to_owned()));
    }
    Ok(())
}

/// Makes the formal and the beta variant equal to those of the old servers.
async fn copy_config(run: &Run, key: &ConfigKey, is_listed: bool) -> Result<(), Failure> {
    check_key(key)?;
    let settings = &run.shared.settings.config;
    // Before the old servers are read: a change that a member forwards meanwhile then wins.
    let [formal, beta] =
        [Variant::Formal, Variant::Beta].map(|variant| configs::config(&run.shared.member.view(), key, &variant));
    let found = run.patient.config(key).await?;
    // The list may be from another server. A removal must pass the check for a mass loss.
    if is_listed && found.is_none() {
        return Err(Failure::Refused("the old servers list it, but do not show it".to_owned()));
    }
    let is_bare = found.as_ref().is_some_and(|found| found.is_bare);
    let mut found = found.map(|found| convert::config(key, &Variant::Formal, found, settings)).transpose()?;
    match (&mut found, &formal) {
        (Some(found), Some(present)) if is_bare => found.details.clone_from(&present.details),
        (Some(_), None) if !is_bare => copy_history(run, key).await?,
        _ => {}
    }
    let is_kept = found.is_some();
    replace(run, key, formal, found).await?;
    if is_kept && !is_marked(&run.shared.member.view(), CONFIGS, &key.encode()) {
        run.change(Change::Mark(key.encode())).await?;
    }
    if is_bare {
        return Ok(());
    }
    let found = run.patient.beta(key).await?.map(|found| convert::config(key, &Variant::Beta, found, settings));
    replace(run, key, beta, found.transpose()?).await
}

/// Writes nothing if the variant has changed since `present` was read.
async fn replace(run: &Run, key: &ConfigKey, present: Option<Config>, found: Option<Config>) -> Result<(), Failure> {
    let compared = |config: &Config| {
        let Config { md5, beta_addresses, mut details, .. } = config.clone();
        // A publication cannot empty these two.
        if found.as_ref().is_some_and(|found| found.details.app_name.is_empty()) {
            details.app_name.clear();
        }
        if found.as_ref().is_some_and(|found| found.details.config_tags.is_empty()) {
            details.config_tags.clear();
        }
        (md5, beta_addresses, details)
    };
    if present.as_ref().map(compared) == found.as_ref().map(compared) {
        return Ok(());
    }
    let (retention, max_variants) = (retention(&run.shared), run.shared.settings.config.max_variants as u64);
    let (cas_md5, variant) = present.map(|present| (present.md5, present.variant)).unwrap_or_default();
    let change = if let Some(config) = found {
        let must_exist = !cas_md5.is_empty();
        let policy = if must_exist { Policy::Overwrite } else { Policy::Abort }.into();
        let writes = vec![Write { key: key.encode(), config, cas_md5, must_exist, ..Write::default() }];
        Change::Publish(Publish { writes, policy, retention, max_variants })
    } else {
        let author = Author { user: String::new(), address: "the old servers".to_owned() };
        Change::Remove(Remove { keys: vec![key.encode()], variant, author, retention, cas_md5: Some(cas_md5) })
    };
    run.change(change).await
}

/// Goes on behind the versions that an earlier leader has copied. A version that either side refuses is left out.
async fn copy_history(run: &Run, key: &ConfigKey) -> Result<(), Failure> {
    let settings = &run.shared.settings.config;
    let present = {
        let view = run.shared.member.view();
        let mut rows = view.prefix(HISTORY, &key.encode());
        std::iter::from_fn(|| rows.next().map(drop)).count()
    };
    let (mut ignored, listed) = (Findings::default(), run.patient.history(key, settings.history_versions).await);
    for id in keep_refusal(&mut ignored, "", listed)?.flatten().unwrap_or_default().iter().skip(present) {
        let found = keep_refusal(&mut ignored, "", run.patient.version(key, id).await)?.flatten();
        if let Some(version) = found.and_then(|found| convert::version(key, found, settings)) {
            let add = AddVersion { key: key.encode(), version, retention: retention(&run.shared) };
            keep_refusal(&mut ignored, "", run.change(Change::AddVersion(Box::new(add))).await)?;
        }
    }
    Ok(())
}

/// Copies the settings and the persistent instances of a service. The rounds of instances name those that are refused.
async fn copy_service(run: &Run, name: &ServiceName) -> Result<(), Failure> {
    let found = match run.patient.service(name).await {
        // The servers delete a service a minute after its last instance.
        Err(Failure::Refused(_)) if !run.patient.services(stored_id(&name.namespace)).await?.contains(name) => {
            return Ok(());
        }
        found => found?,
    };
    let wanted = convert::service(name, found, &run.shared.settings, &mut Findings::default())?;
    let changes = service_changes(&run.shared.member.view(), name, wanted);
    for action in changes {
        run.change_registry(action).await?;
    }
    Ok(())
}

/// Deregisters the persistent copies of services that the old servers have deleted between two turns.
fn of_deleted_services(state: &State, namespaces: &BTreeSet<String>, listed: &BTreeSet<ServiceName>) -> Vec<Action> {
    let persistent = registry::services(state, None, None).filter(|(_, service)| service.persistent);
    let names: Vec<_> =
        persistent.map(|(name, _)| name).filter(|name| namespaces.contains(stored_id(&name.namespace))).collect();
    let changes =
        names.iter().filter(|name| !listed.contains(name)).map(|name| service_changes(state, name, Vec::new()));
    let changes: Vec<_> = changes.filter(|changes| !changes.is_empty()).collect();
    if listed.is_empty() || is_mass_loss(changes.len(), names.len()) { Vec::new() } else { changes.concat() }
}

/// Leaves out the commands that would change nothing, or replace a client's own instance. The members check the health themselves.
fn service_changes(state: &State, name: &ServiceName, wanted: Vec<Action>) -> Vec<Action> {
    let (present, mut listed) = (registry::service(state, name), registry::publications(state, name));
    listed.retain(|listed| listed.publisher == Publisher::Persistent);
    let mut changes = Vec::new();
    for action in wanted {
        match (action, &present) {
            (Action::CreateService(create), Some(present)) => {
                let registry::CreateService { service, protect_threshold, metadata, selector, client, .. } = create;
                if (protect_threshold, &metadata) != (present.protect_threshold, &present.metadata) {
                    changes.push(UpdateService { service, protect_threshold, metadata, selector, client }.into());
                }
            }
            (Action::SetCluster(set), Some(present)) if present.clusters.get(&set.name) == Some(&set.cluster) => {}
            (Action::Register(mut register), _) => {
                let place = listed.iter().position(|listed| listed.instance.address == register.instance.address);
                let present = place.map(|place| listed.swap_remove(place));
                register.instance.healthy =
                    present.as_ref().map_or(register.instance.healthy, |one| one.instance.healthy);
                if present.is_none_or(|present| present.client == CLIENT && present.instance != register.instance) {
                    changes.push(register.into());
                }
            }
            (action, _) => changes.push(action),
        }
    }
    let gone = listed.into_iter().filter(|listed| listed.client == CLIENT).map(|listed| listed.instance.address);
    changes.extend(gone.map(|address| Deregister { service: name.clone(), address, client: CLIENT.to_owned() }.into()));
    changes
}

#[cfg(test)]
mod tests {
    use node::{Context, NodeId, Protocol as _};

    use super::*;
    use crate::command::Outcome;
    use crate::prepare::Nacos;
    use crate::prepare::accounts::{AccountCommand, AccountReply, Change as AccountChange};
    use crate::tables::accounts::{Secrets, User};
    use crate::tables::bridge::OldServers;
    use crate::tables::{COUNTERS, SPECS};

    fn decide(state: &mut State, command: Kind) -> bytes::Bytes {
        let context = Context { random: 7, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = state.begin(0);
        let reply = Nacos.prepare(&context, &mut transaction, &command.request());
        transaction.finish();
        reply
    }

    fn verdict(state: &mut State, command: Kind) -> Verdict {
        Outcome::decode(decide(state, command)).unwrap().verdict()
    }

    fn bridged() -> State {
        let mut state = State::new(&SPECS);
        state.enable_tables(|_| true);
        assert_eq!(verdict(&mut state, Change::Begin(OldServers::default()).unguarded()), Verdict::Done);
        state
    }

    /// Copies users whose hash and token key are `secret`, and returns the number of changes.
    fn copy(state: &mut State, names: &[&str], secret: &str) -> usize {
        let secrets = Secrets { password_hash: secret.to_owned(), token_key: secret.into() };
        let users = names.iter().map(|name| ((*name).to_owned(), User { secrets: secrets.clone(), roles: Vec::new() }));
        let (changes, _) = account_changes(state, convert::Accounts { users: users.collect(), ..Default::default() });
        changes
            .into_iter()
            .map(|put| verdict(state, Change::PutAccount(put).unguarded()))
            .filter(|one| *one == Verdict::Done)
            .count()
    }

    #[test]
    fn copied_users_follow_the_old_servers_and_keep_their_tokens_while_other_users_stay() {
        let (mut state, all) = (bridged(), ["nacos", "a", "b", "c", "d"]);
        let is_done = |state: &mut State, name: &str, change| {
            let command =
                AccountCommand { name: name.to_owned(), max_accounts: 9, max_grants: 9, change: Some(change) };
            AccountReply::decode(decide(state, Kind::Account(command))).unwrap().is_done
        };
        assert!(is_done(&mut state, "own", AccountChange::CreateUser(Secrets::default())));
        assert_eq!(
            [copy(&mut state, &all, "one"), copy(&mut state, &all, "one"), copy(&mut state, &[], "one")],
            [5, 0, 0]
        );
        assert!(!is_done(&mut state, "a", AccountChange::SetPassword(Secrets::default())));
        copy(&mut state, &["a", "b", "c"], "two");
        assert_eq!(accounts::users(&state).map(|(name, _)| name).collect::<Vec<_>>(), ["a", "b", "c", "nacos", "own"]);
        let Secrets { password_hash, token_key } = accounts::user(&state, "a").unwrap().secrets;
        assert_eq!((password_hash.as_str(), &token_key[..]), ("two", &b"one"[..]));
    }

    #[test]
    fn no_bridge_begins_while_an_older_member_can_join() {
        let mut state = State::new(&SPECS);
        state.enable_tables(|_| false);
        assert_eq!(verdict(&mut state, Change::Begin(OldServers::default()).unguarded()), Verdict::Unknown);
        assert!(bridge::bridge(&state).is_none());
    }

    #[test]
    fn a_forwarded_change_is_checked_again_if_the_bridge_has_ended() {
        let (mut state, key) = (bridged(), ConfigKey::new("", "G", "a").encode());
        let publish = |policy: Policy, cas_md5: &str, md5: &str| {
            let config = Config { md5: md5.to_owned(), ..Config::default() };
            let writes = vec![Write { key: key.clone(), config, cas_md5: cas_md5.to_owned(), ..Write::default() }];
            Change::Publish(Publish { writes, policy: policy.into(), ..Publish::default() })
        };
        let remove =
            Change::Remove(Remove { keys: vec![key.clone()], cas_md5: Some("x".to_owned()), ..Remove::default() });
        for (change, expected) in [
            // The members may be behind the old servers.
            (remove.clone(), Verdict::Done),
            (publish(Policy::Overwrite, "", "1"), Verdict::Done),
            (publish(Policy::Abort, "", "2"), Verdict::Done),
            (publish(Policy::Overwrite, "x", "3"), Verdict::Done),
            (Change::End(String::new()), Verdict::Done),
            // The last round has copied it.
            (publish(Policy::Overwrite, "x", "3"), Verdict::Done),
            (publish(Policy::Overwrite, "x", "4"), Verdict::Changed),
            (publish(Policy::Abort, "", "4"), Verdict::Exists),
            (remove, Verdict::Changed),
            (publish(Policy::Overwrite, "3", "4"), Verdict::Done),
        ] {
            assert_eq!(verdict(&mut state, change.unguarded()), expected);
        }
    }

    #[test]
    fn configurations_have_one_owner_at_a_time() {
        let (mut state, key) = (bridged(), ConfigKey::new("", "G", "a").encode());
        let publish = Publish { writes: vec![Write { key, ..Write::default() }], ..Publish::default() };
        let bridge = bridge::bridge(&state).unwrap();
        let both = |state: &mut State| {
            [Kind::Publish(publish.clone()), Change::Publish(publish.clone()).of(&bridge)]
                .map(|command| verdict(state, command))
        };
        assert_eq!(both(&mut state), [Verdict::Unknown, Verdict::Done]);
        verdict(&mut state, Change::End(String::new()).unguarded());
        assert_eq!(both(&mut state), [Verdict::Done, Verdict::Absent]);
        assert_eq!(state.len(COUNTERS), 1, "the password and the marks are gone");
    }
}
