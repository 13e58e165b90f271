//! The requests of `undelete`, `restore`, `export` and `import`.
//!
//! An authenticated operator needs no login to the protocol for them: it can already read a backup, and load one.

use admin::Role;
use frontend::security::audit::{Kind, Outcome};
use frontend::view::browser::deleted::{self, Span};
use frontend::view::browser::restore::{Moment, Present, Saved, SavedQuery};
use frontend::view::browser::{BrowseError, Caller};

use super::messages::DeletionsReply;
use super::{Failure, Reply, reply};
use crate::pages::data::place::Place;
use crate::pages::data::restore;

/// Whether a certificate or a password has proved the role. `admin.anonymous_role` and the member's machine prove nothing.
fn is_authenticated_operator(sender: &admin::Caller) -> bool {
    match &sender.account {
        Some(account) => account.role == Role::Operator,
        None => sender.role == Role::Operator && !sender.name.is_empty(),
    }
}

/// An operator who logs in to the protocol gets the rights of that user.
fn with_operators_right(place: &Place, sender: &admin::Caller, caller: Caller) -> Result<Caller, Failure> {
    if !place.collection.can_restore {
        return Err(BrowseError::unsupported("restoring or exporting a folder").into());
    }
    let sees_all = caller.sees_all || (caller.login.is_none() && is_authenticated_operator(sender));
    Ok(Caller { sees_all, ..caller })
}

fn restorer(place: &Place, sender: &admin::Caller) -> Result<Caller, Failure> {
    with_operators_right(place, sender, place.changing_caller()?)
}

/// Writes a line of the audit log when an operator begins to read values with its own right.
fn audit_reading(place: &Place, caller: &Caller, operation: &str, query: &SavedQuery) {
    if caller.sees_all && query.start.is_empty() {
        let audit = place.context().audit(Kind::Admin).operation(operation);
        audit.subjects(Some(place.protocol.name())).subject(&query.prefix[..]).end(Outcome::Ok);
    }
}

pub(super) fn begin(place: &Place, sender: &admin::Caller) -> Reply {
    restorer(place, sender)?;
    reply(place.context().admin().body_bytes_max(sender.role))
}

pub(super) async fn saved(place: &Place, sender: &admin::Caller, moment: Moment, query: SavedQuery) -> Reply {
    let caller = restorer(place, sender)?;
    deleted::check(&query)?;
    audit_reading(place, &caller, "read history", &query);
    reply(restore::saved(place, &caller, moment, query).await?)
}

pub(super) async fn export(place: &Place, sender: &admin::Caller, query: SavedQuery) -> Reply {
    let caller = with_operators_right(place, sender, place.value_caller()?)?;
    deleted::check(&query)?;
    audit_reading(place, &caller, "export", &query);
    reply(place.scan(move |browser| browser.current(&caller, &query)).await?)
}

pub(super) async fn groups(place: &Place, sender: &admin::Caller, query: SavedQuery) -> Reply {
    let caller = restorer(place, sender)?;
    let deletions = place.scan(move |browser| deleted::groups(browser, &caller, &query)).await?;
    let backup = place.context().admin().archive().await.archive.map(|archive| archive.folder);
    reply(DeletionsReply { deletions, backup })
}

pub(super) async fn page(place: &Place, sender: &admin::Caller, span: Span, query: SavedQuery) -> Reply {
    let caller = restorer(place, sender)?;
    audit_reading(place, &caller, "read history", &query);
    reply(place.scan(move |browser| deleted::page(browser, &caller, span, &query)).await?)
}

pub(super) async fn compare(place: &Place, sender: &admin::Caller, items: Vec<Saved>) -> Reply {
    let compared = restore::compare(place, &restorer(place, sender)?, items).await?;
    reply(compared.into_iter().map(|(_, present)| present).collect::<Vec<Present>>())
}

pub(super) async fn write(place: &Place, sender: &admin::Caller, items: Vec<Saved>) -> Reply {
    reply(restore::write(place, &restorer(place, sender)?, items).await?)
}
