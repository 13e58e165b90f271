//! The choice whether `conclave member recover-majority` fences the other members of the old cluster.
//!
//! Invariant: **the command never chooses by itself while the old cluster is silent.** Without a fence, lost members that return
//! are a second cluster. With one, a drill behind a cut link stops the real cluster later. Both cases look the same from here.

use std::time::Duration;

use admin::ADMIN;
use admin::take_over::{Cluster, Replaced};
use anyhow::{bail, ensure};
use settings::translation::{Address, EVERY_INTERFACE};

use super::recover::{Choices, answer_to};
use crate::config::{Configuration, PEER};
use crate::terminal;

/// A member of the old cluster that takes longer to answer counts as lost.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Decides what becomes of the old cluster. Its members know the survivor by the admin address `listed`.
pub(super) async fn choose(
    old: Cluster,
    configuration: &Configuration,
    listed: &str,
    choices: Choices,
) -> anyhow::Result<Replaced> {
    if old.members.is_empty() {
        return Ok(Replaced { cluster: old, fence: false, is_drill: false });
    }

    let names = old.members.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    let has_quorum = check_lost(&old, choices.fence == Some(true), choices.force).await?;
    let fence = match choices.fence {
        Some(fence) => fence,
        None if has_quorum => false,
        None => ask(&names, choices.yes)?,
    };

    if fence {
        check_reachable(configuration, listed)?;
        terminal::print_line(&format!("These members stop for good once they reach {listed}: {names}"));
    }
    Ok(Replaced { cluster: old, fence, is_drill: has_quorum && !fence })
}

/// Warns and gives true if the old cluster has a quorum. Only a fence is refused then: drills make a second cluster on purpose.
pub(super) async fn check_lost(old: &Cluster, fence: bool, force: bool) -> anyhow::Result<bool> {
    let Some(name) = crate::commands::common::take_over::serving_member(old, ANSWER_TIMEOUT).await else {
        return Ok(false);
    };
    let found = format!("the old cluster still has a quorum: {name} serves its clients");
    ensure!(
        !fence || force,
        "{found}. Nothing was changed. Start this member again, or use --no-fence for a drill. With --force, the running cluster \
         stops for good"
    );
    let result =
        if fence { "That cluster stops for good" } else { "This command makes a second cluster (split brain)" };
    terminal::print_line(&format!("warning: {found}. {result}"));
    Ok(true)
}

/// The question has no default answer.
fn ask(names: &str, is_unattended: bool) -> anyhow::Result<bool> {
    if !is_unattended {
        let question =
            format!("Fence {names}, so that they stop for good if they return? Type yes, or no for a drill: ");
        match answer_to(&question)?.as_str() {
            "yes" => return Ok(true),
            "no" => return Ok(false),
            _ => {}
        }
    }
    bail!("nothing was changed. Add --fence to stop {names} for good if they return, or --no-fence for a drill")
}

/// The old members learn of the fence only at the survivor's admin address.
fn check_reachable(configuration: &Configuration, listed: &str) -> anyhow::Result<()> {
    let present = &configuration.own().addresses[ADMIN];
    ensure!(
        listed == present,
        "cannot fence: the old members ask {listed}, but this member now has members.admin = {present:?}. Nothing was changed. \
         Stop them yourself, and use --no-fence"
    );

    let loopback = |address: &str| Address::read(address).filter(Address::is_loopback);
    if loopback(listed).is_some() {
        let host = |address: &String| Address::read(address).filter(|peer| !peer.is_loopback()).map(|peer| peer.host);
        let own = host(&configuration.own().addresses[PEER]);
        ensure!(
            configuration.members.iter().all(|member| host(&member.addresses[PEER]) == own),
            "cannot fence: the old members run on other machines, and know this one by members.admin = {listed:?}. Nothing was \
             changed. Stop them yourself, and use --no-fence"
        );
    } else if let Some(listened) = configuration.listen_on(ADMIN).and_then(|listen| loopback(listen.address)) {
        bail!(
            "cannot fence: the old members ask {listed}, but this member listens only on {listened}. Nothing was changed. Set \
             listen.admin = \"{}\" in its file, and repeat the command",
            Address::on(EVERY_INTERFACE, listened.port)
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The refusal for m1, if its peer and that of m2 are on these hosts.
    fn refusal(peers: [&str; 2], admin: &str, listen: &str) -> String {
        let [own, other] = peers;
        let text = format!(
            "ensemble = 'e'\nmember = 'm1'\ndata = 'd'\nlisten.admin = '{listen}'\nmembers = [\
             {{ id = 1, name = 'm1', peer = '{own}:1', admin = '{admin}' }}, {{ id = 2, name = 'm2', peer = '{other}:3', admin = '{other}:4' }}]"
        );
        let configuration = crate::config::parse(std::path::Path::new("m1.toml"), &text).unwrap().configuration;
        let moved = check_reachable(&configuration, "moved:2").unwrap_err();
        assert!(moved.to_string().contains("the old members ask moved:2"), "{moved}");
        check_reachable(&configuration, admin).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_fence_needs_an_admin_address_that_the_old_members_reach() {
        assert_eq!(refusal(["a", "b"], "a:2", "0.0.0.0:2"), "");
        assert_eq!(refusal(["a", "a"], "127.0.0.1:2", "127.0.0.1:2"), "");
        assert_eq!(refusal(["127.0.0.1", "127.0.0.2"], "127.0.0.1:2", "127.0.0.1:2"), "");
        for peers in [["a", "b"], ["a", "a"]] {
            assert!(refusal(peers, "a:2", "127.0.0.1:2").contains("Set listen.admin = "), "{peers:?}");
        }
        assert!(refusal(["a", "b"], "localhost:2", "0.0.0.0:2").contains("use --no-fence"));
    }
}
