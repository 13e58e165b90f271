//! Copies of the users, roles and permissions of the old servers.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use prost::Message as _;
use state::State;

use super::data::{Round, is_mass_loss};
use super::keep_refusal;
use crate::migration::client::Failure;
use crate::migration::convert;
use crate::prepare::moving::{Change, PutAccount};
use crate::tables::accounts::{self, ACCOUNTS, ADMINISTRATOR, role_key, user_key};
use crate::tables::bridge::marked;

impl Round<'_> {
    pub(super) async fn accounts(&mut self) -> Result<(), Failure> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bridge::data::tests::{bridged, decide, verdict};
    use crate::command::{Kind, Verdict};
    use crate::prepare::accounts::{AccountCommand, AccountReply, Change as AccountChange};
    use crate::tables::accounts::{Secrets, User};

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
}
