//! The rule for the data that the members have when an operator starts a bridge. It changes nothing.
//!
//! A new bridge needs members without data. Otherwise a user that the old servers have deleted since a rehearsal could log in, and
//! a repeated command would bring old contents back. A bridge goes on with other addresses only if they show the same data.

use std::collections::{BTreeMap, BTreeSet};

use frontend::{AdminClient, CommandError};
use state::State;

use super::follow::fetch;
use crate::bridge::pages::{COPIES, OWN};
use crate::tables::accounts::ADMINISTRATOR;
use crate::tables::bridge::digests;

/// The most items that one list names.
const NAMED_MAX: usize = 50;

// The operator's flags. A description here would replace that of the command.
#[derive(Clone, Copy, clap::Args)]
pub(super) struct Consent {
    /// Delete the members' configurations, namespaces and users, such as those of a rehearsal, and begin anew
    #[arg(long, conflicts_with_all = ["status", "finish", "abandon"])]
    pub(super) replace: bool,
    /// Do not ask before data of the members are deleted or replaced
    #[arg(long)]
    pub(super) yes: bool,
}

/// The effect of a new bridge on the members' data.
#[derive(Default)]
pub(super) struct Effect {
    /// The items that are deleted, replaced or added. The operator must agree if there are any.
    pub(super) lines: Vec<String>,
    /// Whether all data, and the present bridge, must go first.
    pub(super) begins_anew: bool,
}

/// `bridged` are the addresses of the present bridge, and `found` are the data at the new `addresses`.
pub(super) async fn effect(
    members: &dyn AdminClient,
    bridged: Option<&str>,
    addresses: &str,
    found: &State,
    consent: Consent,
) -> Result<Effect, CommandError> {
    let is_same = |bridged: &str| servers(bridged) == servers(addresses);
    if bridged.is_some_and(is_same) && !consent.replace {
        return Ok(Effect::default());
    }

    let copies: BTreeMap<String, String> =
        if bridged.is_some() { fetch(members, COPIES, None).await? } else { BTreeMap::new() };
    if let Some(bridged) = bridged
        && !consent.replace
    {
        return with_other_addresses(bridged, &copies, found);
    }

    // Eureka shares the services, so they stay. The bridge merges those of the old servers into them.
    let own: BTreeSet<String> = fetch(members, OWN, None).await?;
    let (services, mut items): (BTreeSet<_>, BTreeSet<_>) =
        own.into_iter().partition(|one| one.starts_with("service/"));
    items.extend(copies.into_keys());
    // Members with logins have an administrator from their start.
    items.remove(&format!("user/{ADMINISTRATOR}"));
    if !items.is_empty() && !consent.replace {
        return Err(refusal("the members have Nacos data already", &listed("at the members", &items)));
    }

    let lines = [listed("delete", &items), listed("overwrite, if the old servers have it", &services)].concat();
    Ok(Effect { lines, begins_anew: !items.is_empty() || bridged.is_some() })
}

fn with_other_addresses(
    bridged: &str,
    copies: &BTreeMap<String, String>,
    found: &State,
) -> Result<Effect, CommandError> {
    let found = digests(found, |_, _| true);
    let differing = copies.iter().filter(|(subject, digest)| found.get(*subject) != Some(digest));
    let differing: BTreeSet<String> = differing.map(|(subject, _)| subject.clone()).collect();

    if differing.len() * 2 > copies.len() {
        let cause = format!("these servers seem to be another installation than {bridged}, because most data differ");
        return Err(refusal(&cause, &listed("differs", &differing)));
    }

    // A clone of the old servers may still have a user who was deleted since.
    let added = found.into_keys().filter(|subject| !copies.contains_key(subject)).collect();
    let lines = [listed("replace or delete", &differing), listed("add", &added)].concat();
    Ok(Effect { lines, begins_anew: false })
}

fn servers(addresses: &str) -> BTreeSet<&str> {
    addresses.split(',').map(str::trim).collect()
}

fn refusal(cause: &str, lines: &[String]) -> CommandError {
    let advice = "Add --replace to delete the members' data, and to begin anew. Nothing was changed";
    CommandError::Remote(format!("{cause}. {advice}\n{}", lines.join("\n")))
}

fn listed(label: &str, subjects: &BTreeSet<String>) -> Vec<String> {
    let named = subjects.iter().take(NAMED_MAX).map(|subject| format!("{label}: {subject:?}"));
    let unnamed = subjects.len().saturating_sub(NAMED_MAX);
    named.chain((unnamed > 0).then(|| format!("{label}: {unnamed} more items"))).collect()
}
