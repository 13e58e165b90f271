//! Two checked writers. One moves to each master that the Sentinels name. The other keeps its connection until that fails, as a pool does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::redis::{Client, Reply, master_address};

use super::super::store::{Failover, REQUEST_TIMEOUT};
use super::{NAME, sentinel};
use crate::faults::meter::{Meter, Service, locked};
use crate::faults::network::MEMBERS;
use crate::faults::system::Losses;

const PACE: Duration = Duration::from_millis(250);
/// Libraries ask before they connect again, or get an event. So a lookup comes before each new connection.
const LOOKUP_PACE: Duration = Duration::from_millis(150);
/// The newest keys stay after an audit, so that the next fault has old data to lose.
const KEPT_KEYS: usize = 100;

#[derive(Default)]
struct Record {
    /// The address that a Sentinel has named last.
    master: String,
    last_number: u64,
    /// The finished writes, and whether the master must have each.
    writes: BTreeMap<String, bool>,
    /// The writer that keeps its connection moves to the master once.
    must_move: bool,
}

#[derive(Clone, Default)]
pub(super) struct Clients(Arc<Mutex<Record>>);

impl Clients {
    pub(super) fn start(meter: &Meter) -> Clients {
        let clients = Clients::default();
        for (name, follows) in [("sentinel following writer", true), ("sentinel staying writer", false)] {
            let clients = clients.clone();
            let service = meter.service(name);
            spawn(move || {
                loop {
                    // The next round connects again.
                    let _ = clients.write_on_one_connection(follows, &service);
                    sleep(PACE);
                }
            });
        }
        let record = Arc::clone(&clients.0);
        let mut sentinels = Failover::new(MEMBERS.to_vec(), sentinel);
        spawn(move || {
            loop {
                if let Ok(master) = sentinels.call(|sentinel| master_address(sentinel, NAME)) {
                    locked(&record).master = master;
                }
                sleep(LOOKUP_PACE);
            }
        });
        clients
    }

    /// Makes the writers fit for the next fault, as a restart of the application would.
    pub(super) fn leave_replicas(&self) {
        locked(&self.0).must_move = true;
    }

    fn write_on_one_connection(&self, follows: bool, service: &Service) -> anyhow::Result<()> {
        let address = locked(&self.0).master.clone();
        let mut client = Client::connect_within(&address, REQUEST_TIMEOUT)?;
        loop {
            let mut record = locked(&self.0);
            if (follows || std::mem::take(&mut record.must_move)) && record.master != address {
                return Ok(());
            }
            record.last_number += 1;
            let key = format!("{:010}", record.last_number);
            drop(record);
            let reply = client.call(&["SET", &key, &value_of(&key)]);
            let is_acknowledged = matches!(reply, Ok(Reply::Status(_)));
            locked(&self.0).writes.insert(key, is_acknowledged);
            service.note(is_acknowledged);
            reply?;
            sleep(PACE);
        }
    }

    pub(super) fn audit(&self, master: &mut Client) -> anyhow::Result<Losses> {
        ensure!(master.info("role")? == "master", "the Sentinels name a replica");
        let writes = locked(&self.0).writes.clone();
        let mut losses = Losses::default();
        let mut kept = 0;
        let mut ended = vec!["DEL"];
        for (key, is_acknowledged) in writes.iter().rev() {
            let is_stored = master.ok(&["GET", key])?.text() == Some(&value_of(key));
            losses.checked += u64::from(*is_acknowledged);
            losses.lost_writes += u64::from(*is_acknowledged && !is_stored);
            if is_stored && kept < KEPT_KEYS {
                kept += 1;
            } else {
                ended.push(key);
            }
        }
        for key in &ended[1..] {
            locked(&self.0).writes.remove(*key);
        }
        // Keys that stay do no harm, and a second audit would no longer see the losses.
        let _ = master.call(&ended);
        Ok(losses)
    }
}

fn value_of(key: &str) -> String {
    key.repeat(200)
}
