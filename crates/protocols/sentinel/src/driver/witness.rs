//! Probes of servers for the leader. Every member answers them. Changes no server, and dials only addresses from its own rows.

use std::time::Duration;

use frontend::failure_detector::{Outcome, Witness};
use tokio::time::timeout;

use super::connection::{Access, LinkError};
use super::dialer::Slot;
use crate::controller::Address;
use crate::serve::Shared;
use crate::tables;

/// The bounds of a probe's timeout. Between them it is half of `down-after-milliseconds`.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT_MAX: Duration = Duration::from_secs(1);
/// The leader's wait for the other members.
pub(super) const TESTIMONY_TIMEOUT: Duration = Duration::from_millis(1500);

/// The name of a server between members. The name of a set has no space.
pub(super) fn subject(name: &[u8], server: &Address) -> String {
    format!("{} {server}", String::from_utf8_lossy(name))
}

impl Witness for Shared {
    /// The kernel accepts connections for a hung server, so the probe is a request.
    async fn observe(&self, subject: &str) -> Option<Outcome> {
        let (name, address) = subject.split_once(' ')?;
        let set = tables::replica_set(&self.member.view(), name.as_bytes())?;
        let address = set.topology.servers().find(|server| server.address.to_string() == address)?.address.clone();
        let access = Access::of(&set.options);
        let mut slot = Slot::default();
        let _spare = self.dialer.spare_unless_filled(&mut slot).await;
        let probe = async {
            let mut connection = self.dialer.open_connection(&address).await?;
            connection.log_in(&access).await?;
            connection.info(&access).await
        };
        let limit = Duration::from_millis(set.options.down_after_milliseconds / 2);
        Some(match timeout(limit.clamp(PROBE_TIMEOUT_MIN, PROBE_TIMEOUT_MAX), probe).await {
            Ok(Ok(info)) if info.write_error.is_some() => Outcome::Unanswered,
            Ok(Ok(_) | Err(LinkError::Denied(_))) => Outcome::Answered,
            Ok(Err(LinkError::Refused)) => Outcome::Refused,
            Ok(Err(LinkError::Failed(_))) | Err(_) => Outcome::Unanswered,
        })
    }

    fn unreached(&self) -> Vec<String> {
        self.observations.unreached()
    }
}
