//! Replies about sets, from one state. Changes nothing.

use std::iter::once;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node::{Charge, Handle, View};
use resp::{Answer, Client, Mode, Value, select_sections};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::{Shared, fields};
use crate::prepare::no_such_master;
use crate::tables::{self, ReplicaSet, SETS};

/// The sets that a list takes before other connections get the thread.
const SETS_PER_TURN: usize = 64;
/// The memory of one set beside its name and host: in the reply to `MASTERS`, and in other lists.
const MASTER_BYTES: usize = 3 << 10;
const LINE_BYTES: usize = 256;

/// The state that one command reads.
pub(super) struct Snapshot<'a> {
    shared: &'a Shared,
    member: &'a Handle,
    view: Arc<View>,
    /// The leader has confirmed that the state is the newest.
    is_confirmed: bool,
}

impl Shared {
    /// The newest state while there is a quorum. Otherwise the last one, because the servers still work.
    pub(super) async fn snapshot<'a>(&'a self, client: &'a Client) -> Snapshot<'a> {
        let member = &client.member;
        let confirmed = timeout(self.settings.read_timeout, member.barrier_unless_leaderless()).await.ok().flatten();
        let is_confirmed = confirmed.is_some();
        if !is_confirmed {
            self.stale_reads.fetch_add(1, Ordering::Relaxed);
        }
        let view = confirmed.unwrap_or_else(|| member.view());
        self.settle(&view).await;
        Snapshot { shared: self, member, view, is_confirmed }
    }

    /// Waits for the events up to this state. The feed ends when the member stops, and the reply must still leave.
    pub(super) async fn settle(&self, view: &View) {
        let _ = timeout(self.settings.read_timeout, self.feed.settled(view)).await;
    }
}

impl Snapshot<'_> {
    fn set(&self, name: &[u8]) -> Option<ReplicaSet> {
        let is_reserved = name == self.shared.settings.lock_set.as_bytes();
        tables::replica_set(&self.view, name).or_else(|| if is_reserved { self.shared.lock_set() } else { None })
    }

    /// The reply of `answer`, if the set exists.
    pub(super) fn about(&self, name: &[u8], answer: impl FnOnce(&Self, &[u8], &ReplicaSet) -> Value) -> Value {
        self.set(name).map_or_else(no_such_master, |set| answer(self, name, &set))
    }

    /// It names a master that is down too.
    pub(super) fn master_address(&self, name: &[u8]) -> Value {
        self.set(name).map_or(Value::NullArray, |set| {
            let address = set.topology.master.address;
            Value::bulks([address.host, address.port.to_string()])
        })
    }

    pub(super) fn master(&self, name: &[u8], set: &ReplicaSet) -> Value {
        let leads = self.shared.member.is_confirmed_leader();
        fields::master(name, set, self.shared.peers().len(), leads, self.shared.observations.of_set(name).as_ref())
    }

    pub(super) fn replicas(&self, name: &[u8], set: &ReplicaSet) -> Value {
        let observations = self.shared.observations.of_set(name);
        let announced = set.topology.replicas.iter().filter(|replica| !replica.is_hidden);
        Value::Array(announced.map(|replica| fields::replica(set, replica, observations.as_ref())).collect())
    }

    pub(super) fn sentinels(&self, _: &[u8], set: &ReplicaSet) -> Value {
        Value::Array(self.shared.peers().iter().map(|peer| fields::sentinel(set, peer)).collect())
    }

    /// A failover needs the quorum of the ensemble, whatever the set's option says.
    pub(super) fn quorum(&self) -> Value {
        let usable = 1 + self.shared.peers().iter().filter(|peer| peer.is_connected).count();
        if self.is_confirmed {
            Value::simple(format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached"))
        } else {
            Value::error(format!(
                "NOQUORUM {usable} usable Sentinels. No leader with a majority of the members answers"
            ))
        }
    }

    pub(super) async fn masters(&self) -> Answer {
        let others = self.shared.peers().len();
        let observations = &self.shared.observations;
        let leads = self.shared.member.is_confirmed_leader();
        let master = |name: &[u8], set: &ReplicaSet| {
            fields::master(name, set, others, leads, observations.of_set(name).as_ref())
        };
        let masters = self.list(MASTER_BYTES, master).await;
        masters.map_or_else(Answer::Reply, |(masters, charge)| Answer::Reserved(Value::Array(masters), charge))
    }

    pub(super) async fn role(&self) -> Answer {
        let names = self.list(LINE_BYTES, |name, _| Value::bulk(name)).await;
        let role = |names| Value::Array(vec![Value::bulk("sentinel"), Value::Array(names)]);
        names.map_or_else(Answer::Reply, |(names, charge)| Answer::Reserved(role(names), charge))
    }

    pub(super) async fn info(&self, sections: &[Bytes]) -> Answer {
        let sentinels = self.shared.peers().len() + 1;
        let line = |name: &[u8], ReplicaSet { topology, .. }: &ReplicaSet| {
            let name = String::from_utf8_lossy(name);
            let address = &topology.master.address;
            let host = &address.host;
            let port = address.port;
            let replicas = topology.replicas.len();
            let status = if topology.master.is_down { "odown" } else { "ok" };
            format!("name={name},status={status},address={host}:{port},slaves={replicas},sentinels={sentinels}")
        };
        let (lines, charge) = match self.list(LINE_BYTES, line).await {
            Ok(listed) => listed,
            Err(error) => return error.into(),
        };
        let head = format!(
            "{}# Sentinel\r\nsentinel_masters:{}\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n\
             sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n",
            self.shared.server.info(Mode::Sentinel, 0),
            lines.len()
        );
        let lines = lines.into_iter().enumerate().map(|(number, line)| format!("master{number}:{line}\r\n"));
        Answer::Reserved(select_sections(&once(head).chain(lines).collect::<String>(), sections), charge)
    }

    /// An item for each set, by name. The reserved set comes last, because some tools take the first set for the only one.
    async fn list<T>(
        &self,
        item_bytes: usize,
        item: impl Fn(&[u8], &ReplicaSet) -> T,
    ) -> Result<(Vec<T>, Charge), Value> {
        let charge = self.reserve(item_bytes).await?;
        let mut items = Vec::new();
        let mut last = Vec::new();
        while let Some(name) = self.list_after(&last, |name, set| items.push(item(name, set))) {
            last = name;
            yield_now().await;
        }
        items.extend(self.shared.lock_set().map(|set| item(self.shared.settings.lock_set.as_bytes(), &set)));
        Ok((items, charge))
    }

    /// Visits the sets of one turn. Returns the last name if there may be more.
    fn list_after(&self, last: &[u8], mut visit: impl FnMut(&[u8], &ReplicaSet)) -> Option<Vec<u8>> {
        let mut rows = self.view.range(SETS, Bound::Excluded(last), Bound::Unbounded);
        let mut visited = 0;
        loop {
            let (name, row) = rows.next()?;
            let mut set: ReplicaSet = tables::decode(row.value());
            set.topology.master.is_down |= self.shared.has_missed_failover(name);
            visit(name, &set);
            visited += 1;
            if visited == SETS_PER_TURN {
                return Some(name.to_vec());
            }
        }
    }

    /// Charges a list. The connection holds its input meanwhile, so it waits for at most the protocol's reserve, and not for ever.
    async fn reserve(&self, item_bytes: usize) -> Result<Charge, Value> {
        let row_bytes = usize::try_from(self.view.table_bytes(SETS)).expect("the rows are in memory");
        let bytes = 2 * row_bytes + (self.view.len(SETS) + 1) * item_bytes;
        let share = self.member.share();
        let reserved =
            timeout(self.shared.settings.port.receive_timeout, share.reserve(bytes.min(share.reserve_bytes())));
        let mut charge = reserved.await.map_err(|_| {
            Value::out_of_memory(format!("no memory for a reply of {bytes} bytes: raise limits.client_memory_bytes"))
        })?;
        charge.resize(bytes);
        Ok(charge)
    }
}
