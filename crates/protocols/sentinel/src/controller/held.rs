//! Servers that an earlier version has held. No server becomes held any more.
//!
//! A held server is a replica of nothing: it keeps its data, and refuses writes. It stays so until `SENTINEL KEEP`, or until an operator
//! sends it `REPLICAOF`.

use super::{Address, Command, Controller, Failover, Info, Phase, Server, Topology};

/// Why `SENTINEL KEEP` is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeepRefusal {
    NothingHeld,
    InProgress,
    /// The address is neither the master nor a held server, or that server is down.
    OtherServer,
}

impl Topology {
    /// The held servers, each with the text about its data.
    pub(crate) fn held(&self) -> impl Iterator<Item = (&Server, &str)> {
        self.replicas.iter().filter_map(|replica| Some((replica, replica.held.as_deref()?)))
    }

    /// `SENTINEL KEEP`: this server is the master, and all others copy it.
    pub(crate) fn keep(&mut self, address: &Address) -> Result<(), KeepRefusal> {
        if self.held().next().is_none() {
            return Err(KeepRefusal::NothingHeld);
        }
        if self.failover.is_some() {
            return Err(KeepRefusal::InProgress);
        }
        let is_named = |server: &Server| server.address == *address && !server.is_down;
        if !is_named(&self.master) && !self.held().any(|(server, _)| is_named(server)) {
            return Err(KeepRefusal::OtherServer);
        }

        if *address != self.master.address {
            // Its promotion is the same as after an abort, and fences earlier leaders.
            self.switch_to(address);
            let phase = Phase::Reverting.into();
            self.failover = Some(Failover { phase, target: Some(address.clone()), ..Failover::default() });
            // No reason of a failover fits. The record of the command has the cause.
            self.last_reason = None;
        }
        for replica in &mut self.replicas {
            replica.held = None;
            replica.needs_repoint = true;
        }
        self.provisional = None;
        self.version += 1;
        Ok(())
    }

    /// Whether the failover under way is that of [`Topology::keep`].
    pub(crate) fn is_reinstating(&self) -> bool {
        self.failover.as_ref().is_some_and(|failover| failover.target.as_ref() == Some(&self.master.address))
    }
}

impl Controller {
    /// Whether an operator has given the held server a master, or it has copied one. The file of a new process may only name one.
    pub(super) fn is_released(&self, replica: &Server) -> bool {
        let was_detached = self.observed(&replica.address).is_some_and(|observed| observed.was_detached);
        let has_master = |info: &&Info| !info.is_master() && !info.is_detached();
        self.info(replica).filter(has_master).is_some_and(|info| was_detached || info.is_linked())
    }

    /// Holds the server again if it has another role, as after a restart.
    pub(super) fn hold(&mut self, replica: &Server) {
        let has_other_role = self.info(replica).is_some_and(|info| !info.is_detached() && !info.is_loading);
        if has_other_role && !self.is_released(replica) && self.is_deviation_confirmed(&replica.address) {
            self.send(&replica.address, Command::Hold);
        }
    }
}
