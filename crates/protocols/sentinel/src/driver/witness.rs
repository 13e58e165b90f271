//! Probes of servers for the leader. Every member answers them. Changes no server, and dials only addresses from its own rows.

use std::time::Duration;

use frontend::liveness::failure_detector::{Outcome, Witness};
use tokio::time::timeout;

use super::connection::{Access, LinkError};
use super::dialer::{PROBE_ADDRESS_TIMEOUT, Slot};
use crate::controller::{Address, Info};
use crate::serve::Shared;
use crate::tables::{self, ReplicaSet};

/// The bounds of a probe's timeout. Between them it is half of `down-after-milliseconds`.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT_MAX: Duration = Duration::from_secs(1);
/// The leader's wait for the other members.
pub(super) const TESTIMONY_TIMEOUT: Duration = Duration::from_millis(1500);

/// The name of a server between members. The name of a set has no space.
pub(super) fn subject(name: &[u8], server: &Address) -> String {
    format!("{} {server}", String::from_utf8_lossy(name))
}

impl Shared {
    /// The server's `INFO`, on a connection of its own. `None`: the probe has timed out.
    pub(super) async fn probe_server(&self, set: &ReplicaSet, address: &Address) -> Option<Result<Info, LinkError>> {
        let access = Access::of(&set.options);
        let mut slot = Slot::default();
        let _spare = self.dialer.spare_unless_filled(&mut slot).await;
        let limit = Duration::from_millis(set.options.down_after_milliseconds / 2);
        let limit = limit.clamp(PROBE_TIMEOUT_MIN, PROBE_TIMEOUT_MAX);
        let probe = async {
            let dialer = self.dialer.for_set(&set.topology);
            let mut connection = dialer.open_connection(address, limit / 2, PROBE_ADDRESS_TIMEOUT).await?;
            connection.log_in(&access).await?;
            connection.info(&access).await
        };
        timeout(limit, probe).await.ok()
    }
}

impl Witness for Shared {
    /// The kernel accepts connections for a hung server, so the probe is a request.
    async fn observe(&self, subject: &str) -> Option<Outcome> {
        let (name, address) = subject.split_once(' ')?;
        let set = tables::replica_set(&self.member.view(), name.as_bytes())?;
        let address = set.topology.servers().find(|server| server.address.to_string() == address)?.address.clone();
        Some(match self.probe_server(&set, &address).await {
            Some(Ok(info)) if info.write_error.is_some() => Outcome::Unanswered,
            Some(Ok(_) | Err(LinkError::Denied(_))) => Outcome::Answered,
            Some(Err(LinkError::Refused)) => Outcome::Refused,
            Some(Err(LinkError::Unresolved(_))) => Outcome::Unresolved,
            Some(Err(LinkError::Failed(_))) | None => Outcome::Unanswered,
        })
    }

    fn unreached(&self) -> Vec<String> {
        self.observations.unreached()
    }
}
