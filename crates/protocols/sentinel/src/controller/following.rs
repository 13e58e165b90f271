//! Following Redis's Sentinels: while their hellos are heard, the controller changes no server, and records the master that they name.

use super::observed::Observed;
use super::{Address, Command, Controller, Hello, Info, Mode, Record, Server};

impl Controller {
    /// Whether the controller may change servers. A hello forbids it even before the row says so.
    pub(super) fn is_in_charge(&self) -> bool {
        self.topology().mode() == Mode::Active && self.sentinels().announcement().is_none()
    }

    pub(super) fn follow_sentinels(&mut self) {
        let mode = self.topology().mode();
        if self.expire_sentinels() {
            if mode != Mode::Active {
                let mut topology = self.topology().clone();
                topology.set_mode(Mode::Active);
                let record = Record::new("took charge of failovers".to_owned(), "no Sentinel sends hellos", "");
                self.commit(topology, vec![Record { is_routine: mode == Mode::Listening, ..record }]);
            }
            return;
        }

        let Some(hello) = self.sentinels().announcement().cloned() else { return };
        let evidence = format!("Sentinel {} names {} in epoch {}", hello.sentinel, hello.master, hello.master_epoch);
        // Sentinels do not know a failover that has changed a role, so it must end first.
        if self.topology().is_changing_roles() {
            return;
        }

        self.repoint_demoted_master();
        if !self.leadership().is_idle() {
            return;
        }

        if self.topology().failover.is_some() {
            self.begin_abort(format!("other Sentinels manage the set: {evidence}"));
            self.abort();
        } else if mode == Mode::Following {
            self.record_announced_master(&hello, &evidence);
        } else {
            let mut topology = self.topology().clone();
            topology.set_mode(Mode::Following);
            let record = Record::new("left failovers to other Sentinels".to_owned(), "they send hellos", &evidence);
            self.commit(topology, vec![record]);
        }
    }

    /// The last step of a planned failover. Without it, the old master would hold its clients as a replica of nothing.
    fn repoint_demoted_master(&mut self) {
        let is_demoted = |replica: &&Server| replica.was_master && self.info(replica).is_some_and(Info::is_detached);
        if let (Some(replica), Some(_)) = (self.topology().replicas.iter().find(is_demoted), self.healthy_master()) {
            let address = replica.address.clone();
            let master = self.topology().master.address.clone();
            self.send(&address, Command::Repoint(master));
        }
    }

    /// Any client of a server can publish a hello. So it only picks among the servers of the set, and the server must confirm its role.
    fn record_announced_master(&mut self, hello: &Hello, evidence: &str) {
        let mut topology = self.topology().clone();
        let run_id = self.observed(&hello.master).and_then(Observed::info).map(|info| &info.run_id);
        let named =
            self.topology().servers().find(|server| server.address == hello.master || Some(&server.run_id) == run_id);
        let Some((named, info)) = named.and_then(|server| Some((server, self.info(server)?))) else { return };

        let mut records = Vec::new();
        if named.address != topology.master.address {
            // A Sentinel that missed failovers must not bring back an old master.
            let is_newer = hello.master_epoch > topology.epoch;
            let master = self.info(&self.topology().master);
            let is_vacant = self.health().fault().is_some() || master.is_some_and(|master| !master.is_master());
            if !info.is_master() || !(is_newer || is_vacant) {
                return;
            }
            let action = format!("switched the master from {} to {}", topology.master.address, named.address);
            records.push(Record::new(action, "other Sentinels made a failover", evidence));
            topology.switch_to(&named.address);
            topology.note_replication_id(&info.replication_id);
        }

        topology.epoch = self.topology().epoch.max(hello.master_epoch);
        if topology != *self.topology() {
            self.commit(topology, records);
        }
    }

    /// The announced master, if it is not in the row but a server of the row follows it.
    pub(super) fn announced_newcomer(&self) -> Option<&Address> {
        let address = &self.sentinels().announcement()?.master;
        let mut infos = self.topology().servers().filter_map(|server| self.info(server));
        (!self.topology().contains(address) && infos.any(|info| info.follows(address))).then_some(address)
    }
}
