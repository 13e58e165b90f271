//! `membership.auto_join`: the addresses and the credentials with which an empty member asks to be added.

use std::sync::Arc;

use admin::client::Credentials;
use tokio::sync::watch;

use crate::config::{ADMIN, Configuration, account};

const NO_BOOTSTRAP: &str = "this member has no data, and starts no new cluster because CONCLAVE_JOIN is true. If all data are \
                            lost, see \"All volumes lost\" in docs/kubernetes.md";

/// Asks until the member has data or stops. Without `membership.auto_join` it ends at once.
pub(crate) async fn run(configuration: Arc<Configuration>, member: node::Handle, mut stop: watch::Receiver<bool>) {
    if crate::config::joins_by_environment() {
        // A member with data ignores it.
        member.join_answered(NO_BOOTSTRAP.to_owned());
    }
    let others = configuration.members.iter().filter(|listed| listed.name != configuration.member);
    let addresses = others.map(|listed| listed.addresses[ADMIN].clone()).collect();
    let credentials = || match configuration.encryption()? {
        Some(encryption) => Ok(Some(Credentials::Member(encryption))),
        None => account::of_environment(),
    };
    tokio::select! {
        () = admin::ask_to_join(member, addresses, credentials) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}
