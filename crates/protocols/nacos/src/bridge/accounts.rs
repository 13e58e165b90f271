//! Copies of the users, roles and permissions of the old servers. Their rounds go by the clock, and wait for no content.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use prost::Message as _;
use state::State;

use super::compare::Comparison;
use super::data::is_mass_loss;
use super::{Run, Side, keep_refusal, pause};
use crate::auth::OTHER_ADMINISTRATOR;
use crate::migration::answers;
use crate::migration::client::Failure;
use crate::migration::convert::{self, Findings};
use crate::prepare::moving::{Change, PutAccount};
use crate::tables::accounts::{self, ACCOUNTS, ADMINISTRATOR, User, role_key, user_key};
use crate::tables::bridge::{self, is_marked, marked};
use crate::tables::namespaces::stored_id;

/// The time from one round to the next. A round has three or four requests, and one more for each further page.
const INTERVAL: Duration = Duration::from_secs(2);

/// A hash of bcrypt whose bits are all zero, so no known password has it.
const NO_PASSWORD: &str = "$2a$10$.....................................................";

const EMPTY_DATABASE: &str = "the old servers seem to have an empty database, so the members keep their copies: restore it, or create any user there";

pub(super) async fn run(run: &Run) {
    let mut login = Login::default();
    loop {
        let next = Instant::now() + INTERVAL;
        run.note(Side::Accounts, round(run, &mut login).await);
        pause(super::PAUSE).await;
        while Instant::now() < next && !is_finishing(&run.shared.member.view()) {
            pause(super::PAUSE).await;
        }
    }
}

fn is_finishing(state: &State) -> bool {
    bridge::bridge(state).is_some_and(|row| row.finishing.is_some())
}

/// Whether the bridge's own password still works. Its token outlasts a new password, but the next leader must log in.
#[derive(Default)]
struct Login {
    /// The hash of the bridge's user in the last round.
    hash: Option<String>,
    is_refused: bool,
}

impl Login {
    async fn check(&mut self, run: &Run, found: &convert::Accounts, findings: &mut Findings) -> Result<(), Failure> {
        let user = run.bridge.old.username.as_ref().and_then(|name| found.users.get(name));
        let hash = user.map(|user| user.secrets.password_hash.clone());
        if self.hash.is_some() && self.hash != hash {
            self.is_refused = run.quick.client().is_password_refused().await?;
        }
        self.hash = hash;

        if self.is_refused {
            let cause =
                "its password has changed, so the next leader cannot log in. Repeat the start command with the new one";
            findings.refuse("the user of the bridge".to_owned(), cause);
        }
        Ok(())
    }
}

async fn round(run: &Run, login: &mut Login) -> Result<Findings, Failure> {
    let mut findings = Findings::default();
    let Some(found) = read(run, &mut findings).await? else { return Ok(findings) };
    login.check(run, &found, &mut findings).await?;
    let changes = account_changes(&*run.newest_view().await?, found, &mut findings);
    for put in changes {
        let key = put.key.clone();
        let stored = run.change(Change::PutAccount(put)).await;
        if keep_refusal(&mut findings, &subject(&key), stored)?.is_none()
            && key != user_key(ADMINISTRATOR)
            && is_marked(&run.shared.member.view(), ACCOUNTS, &key)
        {
            // The earlier copy may hold a withdrawn right.
            run.change(Change::PutAccount(PutAccount { key, row: None })).await?;
        }
    }
    Ok(findings)
}

/// Reads both sides afresh, and names each user and role that differs.
pub(super) async fn compare(run: &Run, comparison: &mut Comparison) -> Result<(), Failure> {
    let found = read(run, &mut comparison.findings).await?;
    compare_with(&*run.newest_view().await?, found, comparison);
    Ok(())
}

fn compare_with(state: &State, found: Option<convert::Accounts>, comparison: &mut Comparison) {
    let users = accounts::users(state).map(|(name, _)| user_key(&name));
    let keys = users.chain(accounts::roles(state).map(|(name, _)| role_key(&name)));
    for key in keys.filter(|key| !is_marked(state, ACCOUNTS, key)) {
        comparison.only_here(&subject(&key));
    }
    let Some(found) = found else { return };
    comparison.count("users", found.users.len());
    comparison.count("roles", found.roles.len());
    comparison.count("permissions", found.roles.values().map(|role| role.permissions.len()).sum());
    for put in account_changes(state, found, &mut comparison.findings) {
        comparison.differs(&subject(&put.key), difference(state, &put));
    }
}

fn difference(state: &State, put: &PutAccount) -> &'static str {
    match (state.get(ACCOUNTS, &put.key), &put.row) {
        (None, _) => "the members lack it",
        (_, None) => "the old servers lack it",
        _ if is_user(&put.key) => "its password or its roles differ",
        _ => "its permissions differ",
    }
}

/// `None` if the old servers demand no login, or list no users.
async fn read(run: &Run, findings: &mut Findings) -> Result<Option<convert::Accounts>, Failure> {
    // The old servers log each refused request, so the question is not repeated.
    let demands_login = run.bridge.old.username.is_some()
        && (run.demands_login.load(Ordering::Relaxed) || run.quick.demands_login().await?);
    run.demands_login.store(demands_login, Ordering::Relaxed);
    let source = if demands_login { run.quick.accounts().await? } else { None };
    if source.is_none() && !marked(&run.shared.member.view(), ACCOUNTS).is_empty() {
        let cause = "the old servers demand no login or list no users any more, so the copies keep their rights";
        findings.refuse("accounts".to_owned(), cause);
    }
    let Some(source) = source else { return Ok(None) };
    if has_empty_database(run, &source).await? {
        return Err(Failure::Broken(EMPTY_DATABASE.to_owned()));
    }
    Ok(Some(convert::accounts(source, &run.shared.settings, findings)))
}

/// Fails if the accounts show an empty database. It reads them afresh, since their last round may precede the loss.
pub(super) async fn check_database(run: &Run) -> Result<(), Failure> {
    if marked(&run.shared.member.view(), ACCOUNTS).is_empty() {
        return Ok(());
    }
    read(run, &mut Findings::default()).await.map(drop)
}

/// Whether the old servers have lost their database. A copy would lock all moved clients out, and could bring Nacos's default password.
///
/// An operator can also delete all accounts at once, but that leaves the administrator's hash and the data.
async fn has_empty_database(run: &Run, source: &answers::Accounts) -> Result<bool, Failure> {
    let has_others = source.users.iter().chain(&source.bindings).any(|account| account.username != ADMINISTRATOR);
    if has_others || !source.permissions.is_empty() {
        return Ok(false);
    }
    let copied = marked(&run.shared.member.view(), ACCOUNTS);
    if copied.iter().filter(|key| is_user(key)).count() < 2 || copied.iter().all(|key| is_user(key)) {
        return Ok(false);
    }
    let hash = accounts::user(&run.shared.member.view(), ADMINISTRATOR).map(|user| user.secrets.password_hash);
    if source.users.first().map(|user| &user.hash) != hash.as_ref() {
        return Ok(true);
    }
    let namespaces = run.quick.namespaces().await?;
    Ok(namespaces.iter().all(|namespace| stored_id(&namespace.id).is_empty() && namespace.config_count == 0))
}

fn is_user(key: &[u8]) -> bool {
    !key.starts_with(&role_key(""))
}

fn subject(key: &[u8]) -> String {
    let kind = if is_user(key) { "user" } else { "role" };
    format!("{kind}/{}", String::from_utf8_lossy(key.get(1..).unwrap_or_default()))
}

/// The changes that make the copied accounts equal to those of the old servers. Removals come first.
fn account_changes(state: &State, mut found: convert::Accounts, findings: &mut Findings) -> Vec<PutAccount> {
    let mut missing: BTreeSet<Vec<u8>> = marked(state, ACCOUNTS).into_iter().collect();
    // Without the administrator, authentication would end.
    let lacks_administrator = !found.users.contains_key(ADMINISTRATOR) && missing.remove(&user_key(ADMINISTRATOR));
    let successor = if lacks_administrator { successor(state, &found, findings) } else { None };

    if !is_finishing(state) {
        let locked = lock_after_mass_loss(state, |name| found.users.contains_key(name), findings);
        found.users.extend(locked);
    }

    for (name, user) in &mut found.users {
        // As in Nacos, tokens outlast a new password.
        if let Some(present) = accounts::user(state, name) {
            user.secrets.token_key = present.secrets.token_key;
        }
        user.roles.retain(|role| {
            let key = role_key(role);
            let is_own =
                !found.roles.contains_key(role) && !missing.contains(&key) && state.get(ACCOUNTS, &key).is_some();
            if is_own {
                let cause = "only the members give it permissions, so copied users do not get it: use another name";
                findings.refuse(subject(&key), cause);
            }
            !is_own
        });
    }

    // An earlier import leaves this row without a mark.
    missing.extend(state.get(ACCOUNTS, OTHER_ADMINISTRATOR).map(|_| OTHER_ADMINISTRATOR.to_vec()));
    let mut rows = found.rows();
    rows.retain(|key, row| {
        !missing.remove(key) || state.get(ACCOUNTS, key).is_none_or(|present| present.value() != row.as_slice())
    });
    rows.extend(successor.map(|user| (user_key(ADMINISTRATOR), user.encode_to_vec())));

    let removals = missing.into_iter().map(|key| PutAccount { key, row: None });
    removals.chain(rows.into_iter().map(|(key, row)| PutAccount { key, row: Some(row) })).collect()
}

/// The new row of the copied user `nacos`, after the old servers have deleted or demoted it. `None` if the row stays.
///
/// Its password and its tokens must end, so it gets a new key and the password of the bridge's administrator.
fn successor(state: &State, found: &convert::Accounts, findings: &mut Findings) -> Option<User> {
    let present = accounts::user(state, ADMINISTRATOR)?;
    let name = bridge::bridge(state)?.old.username.unwrap_or_default();
    let user = found.users.get(&name);
    let password = if user.is_some() { format!("the password of {name:?}") } else { "its last password".to_owned() };
    let cause =
        format!("it is no administrator of the old servers any more. The members need it, and it has {password}");
    findings.refuse(format!("user/{ADMINISTRATOR}"), cause);
    let secrets = user?.secrets.clone();
    (secrets.password_hash != present.secrets.password_hash).then(|| User { secrets, roles: present.roles.clone() })
}

/// The rows that stay after a mass loss of users. They have no password and no role.
///
/// They keep the keys of their tokens, so that running clients work again once the old servers' database is back.
fn lock_after_mass_loss(
    state: &State,
    is_listed: impl Fn(&str) -> bool,
    findings: &mut Findings,
) -> Vec<(String, User)> {
    let mut users: Vec<_> =
        accounts::users(state).filter(|(name, _)| is_marked(state, ACCOUNTS, &user_key(name))).collect();
    let copied = users.len();
    users.retain(|(name, _)| name != ADMINISTRATOR && !is_listed(name));
    if !is_mass_loss(users.len(), copied) {
        return Vec::new();
    }
    let cause =
        format!("the old servers lack {} of {copied} users: they are locked, and --finish deletes them", users.len());
    findings.refuse("accounts".to_owned(), cause);
    for (_, user) in &mut users {
        NO_PASSWORD.clone_into(&mut user.secrets.password_hash);
        user.roles.clear();
    }
    users
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bridge::data::tests::{bridged, decide, verdict};
    use crate::command::{Kind, Verdict};
    use crate::prepare::accounts::{AccountCommand, AccountReply, Change as AccountChange};
    use crate::tables::accounts::Secrets;

    /// Users whose hash and token key are `secret`.
    fn listed(names: &[&str], secret: &str) -> convert::Accounts {
        let secrets = Secrets { password_hash: secret.to_owned(), token_key: secret.into() };
        let users = names
            .iter()
            .map(|name| ((*name).to_owned(), User { secrets: secrets.clone(), roles: vec!["team".to_owned()] }));
        convert::Accounts { users: users.collect(), ..Default::default() }
    }

    /// Returns the number of changes.
    fn copy(state: &mut State, names: &[&str], secret: &str) -> usize {
        let changes = account_changes(state, listed(names, secret), &mut Findings::default());
        changes
            .into_iter()
            .map(|put| verdict(state, Change::PutAccount(put).unguarded()))
            .filter(|one| *one == Verdict::Done)
            .count()
    }

    #[test]
    fn copied_users_follow_the_old_servers_and_keep_their_tokens_while_other_users_stay() {
        let mut state = bridged();
        let all = ["nacos", "a", "b", "c", "d"];
        let is_done = |state: &mut State, name: &str, change| {
            let command =
                AccountCommand { name: name.to_owned(), max_accounts: 9, max_grants: 9, change: Some(change) };
            AccountReply::decode(decide(state, Kind::Account(command))).unwrap().is_done
        };
        assert!(is_done(&mut state, "own", AccountChange::CreateUser(Secrets::default())));
        assert_eq!(
            [copy(&mut state, &all, "one"), copy(&mut state, &all, "one"), copy(&mut state, &["nacos"], "one")],
            [5, 0, 4]
        );
        assert!(!is_done(&mut state, "a", AccountChange::SetPassword(Secrets::default())));
        copy(&mut state, &["a", "b", "c"], "two");
        assert_eq!(accounts::users(&state).map(|(name, _)| name).collect::<Vec<_>>(), ["a", "b", "c", "nacos", "own"]);
        let Secrets { password_hash, token_key } = accounts::user(&state, "a").unwrap().secrets;
        assert_eq!((password_hash.as_str(), &token_key[..]), ("two", &b"one"[..]));
    }

    #[test]
    fn the_comparison_names_each_account_that_differs() {
        let mut state = bridged();
        let all = ["nacos", "gone", "password", "roles"];
        copy(&mut state, &all, "one");
        let mut transaction = state.begin(0);
        transaction.put(ACCOUNTS, &role_key("own"), &[], state::LeaseId::NONE);
        transaction.finish();
        let mut comparison = Comparison::default();
        compare_with(&state, Some(listed(&all, "one")), &mut comparison);
        assert!(comparison.differences.is_empty() && comparison.own.iter().eq(["role/own"]));

        verdict(
            &mut state,
            Change::PutAccount(PutAccount { key: role_key("team"), row: Some(Vec::new()) }).unguarded(),
        );
        let mut found = listed(&["nacos", "new", "roles"], "one");
        found.users.extend(listed(&["password"], "two").users);
        found.users.get_mut("roles").unwrap().roles.clear();
        found.roles.entry("team".to_owned()).or_default().permissions.push(accounts::Permission::default());
        compare_with(&state, Some(found), &mut comparison);
        let lines: Vec<_> = comparison.differences.iter().map(|(subject, how)| format!("{subject}: {how}")).collect();
        assert_eq!(
            lines,
            [
                "role/team: its permissions differ",
                "user/gone: the old servers lack it",
                "user/new: the members lack it",
                "user/password: its password or its roles differ",
                "user/roles: its password or its roles differ"
            ]
        );
    }

    #[test]
    fn a_demoted_administrator_loses_its_password_and_its_tokens() {
        let mut state = bridged();
        let old = bridge::OldServers { username: Some("boss".to_owned()), ..Default::default() };
        assert_eq!(verdict(&mut state, Change::Begin(old).unguarded()), Verdict::Done);
        copy(&mut state, &["nacos", "boss"], "one");
        copy(&mut state, &["boss"], "two");
        let Secrets { password_hash, token_key } = accounts::user(&state, "nacos").unwrap().secrets;
        assert_eq!((password_hash.as_str(), &token_key[..]), ("two", &b"two"[..]));
        assert!(state.get(ACCOUNTS, OTHER_ADMINISTRATOR).is_some());
        assert_eq!(copy(&mut state, &["boss"], "two"), 0);
        copy(&mut state, &["nacos", "boss"], "two");
        assert!(state.get(ACCOUNTS, OTHER_ADMINISTRATOR).is_none());
    }

    #[test]
    fn a_mass_loss_keeps_no_right_and_no_password() {
        let mut state = bridged();
        let all = ["nacos", "a", "b", "c"];
        copy(&mut state, &all, "one");
        let team = PutAccount { key: role_key("team"), row: Some(Vec::new()) };
        verdict(&mut state, Change::PutAccount(team).unguarded());
        copy(&mut state, &["nacos"], "one");
        let locked = accounts::user(&state, "a").unwrap();
        assert!(locked.roles.is_empty() && accounts::roles(&state).next().is_none());
        assert_eq!(locked.secrets.password_hash, NO_PASSWORD);
        assert_eq!(copy(&mut state, &["nacos"], "one"), 0);
        copy(&mut state, &all, "two");
        assert_eq!(accounts::user(&state, "a").unwrap().secrets.token_key, b"one");
        verdict(&mut state, Change::Finish(false).unguarded());
        copy(&mut state, &["nacos"], "two");
        assert_eq!(accounts::users(&state).count(), 1);
    }

    #[test]
    fn a_copied_user_does_not_get_a_role_of_the_members_by_its_name() {
        let mut state = bridged();
        let mut transaction = state.begin(0);
        transaction.put(ACCOUNTS, &role_key("team"), &[], state::LeaseId::NONE);
        transaction.finish();
        copy(&mut state, &["a"], "one");
        assert!(accounts::user(&state, "a").unwrap().roles.is_empty());
    }
}
