//! Sentinel's events, as the difference between two rows of a set.

use crate::controller::{Address, Server, Topology};
use crate::tables::{Event, Events, ReplicaSet};

/// The host and the port, as events have them.
fn host_and_port(address: &Address) -> String {
    format!("{} {}", address.host, address.port)
}

/// `master NAME IP PORT`.
pub(super) fn describe_master(name: &str, topology: &Topology) -> String {
    format!("master {name} {}", host_and_port(&topology.master.address))
}

/// `slave IP:PORT IP PORT @ NAME MASTERIP MASTERPORT`.
fn describe_replica(name: &str, topology: &Topology, replica: &Address) -> String {
    format!("slave {replica} {} @ {name} {}", host_and_port(replica), host_and_port(&topology.master.address))
}

fn target(topology: &Topology) -> Option<&Address> {
    topology.failover.as_ref()?.target.as_ref()
}

impl Events {
    pub(super) fn push(&mut self, channel: &str, message: String) {
        self.list.push(Event { channel: channel.to_owned(), message });
    }

    /// Appends the events of a change. `None` stands for no row.
    pub(super) fn note_change(&mut self, name: &str, before: Option<&ReplicaSet>, after: Option<&ReplicaSet>) {
        match (before, after) {
            (None, Some(set)) => {
                self.push(
                    "+monitor",
                    format!("{} quorum {}", describe_master(name, &set.topology), set.options.quorum),
                );
            }
            (Some(set), None) => self.push("-monitor", describe_master(name, &set.topology)),
            (Some(ReplicaSet { topology: before, .. }), Some(ReplicaSet { topology: after, .. })) => {
                if before.master.address == after.master.address {
                    self.note_master(name, before, after);
                    for replica in &after.replicas {
                        self.note_replica(name, after, before.replica(&replica.address), replica);
                    }
                } else {
                    self.note_switch(name, before, after);
                }
            }
            (None, None) => {}
        }
    }

    /// The master stays. One verdict stands for both of Sentinel's, the subjective and the objective one.
    fn note_master(&mut self, name: &str, before: &Topology, after: &Topology) {
        let master = || describe_master(name, after);
        if before.master.is_down != after.master.is_down {
            let channels = if after.master.is_down { ["+sdown", "+odown"] } else { ["-sdown", "-odown"] };
            for channel in channels {
                self.push(channel, master());
            }
        }
        if has_restarted(&before.master, &after.master) {
            self.push("+reboot", master());
        }
        match (&before.failover, &after.failover) {
            (None, Some(_)) => self.push("+try-failover", master()),
            (Some(_), None) if !before.is_reinstating() => self.push("-failover-abort-no-good-slave", master()),
            _ => {}
        }
        if let Some(chosen) = target(after).filter(|chosen| target(before) != Some(*chosen)) {
            self.push("+selected-slave", describe_replica(name, after, chosen));
        }
    }

    /// Clients forget the replicas at a switch, so each one is announced again.
    fn note_switch(&mut self, name: &str, before: &Topology, after: &Topology) {
        let old = &before.master.address;
        let new = &after.master.address;
        if before.epoch != after.epoch {
            self.push("+new-epoch", after.epoch.to_string());
        }
        // Without a failover in the row, Redis's Sentinels have changed the master.
        if before.failover.is_some() {
            self.push("+promoted-slave", describe_replica(name, before, new));
            self.push("+failover-end", describe_master(name, before));
        }
        self.push("+switch-master", format!("{name} {} {}", host_and_port(old), host_and_port(new)));
        for replica in &after.replicas {
            self.note_replica(name, after, None, replica);
        }
    }

    fn note_replica(&mut self, name: &str, topology: &Topology, before: Option<&Server>, after: &Server) {
        let was_down = before.is_some_and(|before| before.is_down);
        let events = [
            ("+slave", before.is_none()),
            ("+reboot", before.is_some_and(|before| has_restarted(before, after))),
            ("+sdown", !was_down && after.is_down),
            ("-sdown", was_down && !after.is_down),
            ("+convert-to-slave", before.is_some_and(|before| before.was_master) && !after.was_master),
            ("+slave-reconf-done", before.is_some_and(|before| before.needs_repoint) && !after.needs_repoint),
        ];
        for (channel, _) in events.into_iter().filter(|(_, has_happened)| *has_happened) {
            self.push(channel, describe_replica(name, topology, &after.address));
        }
    }
}

fn has_restarted(before: &Server, after: &Server) -> bool {
    !before.run_id.is_empty() && !after.run_id.is_empty() && before.run_id != after.run_id
}
