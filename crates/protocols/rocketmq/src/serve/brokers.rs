//! Messages to brokers: a new master, and the question whether a broker still works. Decides nothing.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use node::{Delivery, Interest};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, info};

use super::Shared;
use crate::query::replicas::{in_sync, master_fields};
use crate::tables::{self, ReplicaSet, SETS};
use crate::wire::{Frame, json};

/// The codes of requests to brokers.
pub(super) const GET_BROKER_RUNTIME_INFO: i32 = 28;
const NOTIFY_BROKER_ROLE_CHANGED: i32 = 1008;

/// How long a message may take. A broker that misses it asks for the master within five seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The most messages under way. Further ones wait.
const MESSAGES_MAX: usize = 256;

/// Whether a broker answers a cheap request within this time.
pub(super) async fn responds(address: &str, limit: Duration) -> bool {
    let answer = async {
        let mut stream = node::connect(address).await?;
        send(&mut stream, &Frame::request(GET_BROKER_RUNTIME_INFO)).await?;
        // Any answer will do, a refusal too.
        stream.read_u8().await
    };
    matches!(timeout(limit, answer).await, Ok(Ok(_)))
}

/// Sends a request, and reads its answer of at most `limit` bytes.
pub(super) async fn exchange(stream: &mut TcpStream, request: &Frame, limit: usize) -> io::Result<Frame> {
    send(stream, request).await?;
    let mut bytes = BytesMut::new();
    loop {
        if let Some(answer) = Frame::take(&mut bytes, limit).map_err(io::Error::other)? {
            return Ok(answer);
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(io::Error::other("the connection was closed"));
        }
    }
}

async fn send(stream: &mut TcpStream, frame: &Frame) -> io::Result<()> {
    let mut bytes = BytesMut::new();
    frame.encode(&mut bytes);
    stream.write_all(&bytes).await
}

/// Tells the replicas that this member hears, and the former master, of each new master. Every member does so: brokers ignore an epoch
/// that they know, and the death of a member loses no message.
pub(super) async fn notify_of_masters(shared: &Arc<Shared>) {
    let mailbox = shared.member.mailbox();
    let mut messages = JoinSet::new();
    mailbox.watch(SETS, Interest::Prefix(Bytes::new()), 0);

    let mut told: BTreeMap<String, i32> = BTreeMap::new();
    let mut masters: BTreeMap<String, Master> = BTreeMap::new();
    for (name, set) in tables::replica_sets(&shared.member.view()) {
        masters.extend(Master::of(&set).map(|master| (name.clone(), master)));
        told.insert(name, set.master_epoch);
    }

    loop {
        let sets: Vec<(String, ReplicaSet)> = match mailbox.recv().await {
            Delivery::Changes { changes, .. } => {
                let set = |change: &state::Change| {
                    let name = tables::text(&change.key).to_owned();
                    Some((name, tables::decode(change.after.as_ref()?.value())))
                };
                changes.iter().filter_map(|(_, notice)| set(notice)).collect()
            }
            Delivery::Lost { token, .. } => {
                mailbox.watch(SETS, Interest::Prefix(Bytes::new()), token);
                tables::replica_sets(&shared.member.view())
            }
        };

        for (name, set) in sets {
            if set.takeover.is_some() {
                continue;
            }
            let former = Master::of(&set).and_then(|master| masters.insert(name.clone(), master));
            let former = former.filter(|former| former.may_hang(shared, &name, &set)).map(|former| former.address);

            // The epochs of a set that was deleted and made again begin anew.
            if told.insert(name.clone(), set.master_epoch) == Some(set.master_epoch) || set.master_epoch == 0 {
                continue;
            }

            log_change(&name, &set);
            let message = message(&set);
            for address in recipients(shared, &shared.member.view(), &name, &set, former) {
                while messages.len() >= MESSAGES_MAX {
                    messages.join_next().await;
                }
                messages.spawn(tell(address, message.clone()));
            }
        }

        while messages.try_join_next().is_some() {}
    }
}

/// The master of a set in one epoch.
struct Master {
    id: u64,
    address: String,
    epoch: i32,
}

impl Master {
    fn of(set: &ReplicaSet) -> Option<Master> {
        set.master_address().map(|(id, address)| Master { id, address: address.to_owned(), epoch: set.master_epoch })
    }

    /// Whether it lost its office only now, or has kept its connection through an epoch without a master. Otherwise it may be starting
    /// again, and a broker that is told of a master before it has read its own ID never connects to that master.
    fn may_hang(&self, shared: &Shared, name: &str, set: &ReplicaSet) -> bool {
        match set.master_epoch.saturating_sub(self.epoch) {
            1 => shared.heartbeats.silence(name, self.id).is_some(),
            2 => shared.liveness.detector.is_connected(&self.address),
            _ => false,
        }
    }
}

/// A former master that hangs finds the message when it wakes up. The message names no set, so an address that a broker of another
/// set has taken gets none.
fn recipients(
    shared: &Shared,
    state: &state::State,
    name: &str,
    set: &ReplicaSet,
    former: Option<String>,
) -> Vec<String> {
    // A new replica asks for the master itself. Told before its first heartbeat, it would drop the messages that it brings.
    let is_new = |id: &u64| set.replicas.get(id).is_some_and(|replica| replica.is_new);
    let living = tables::live_replicas(state).into_iter().filter(|(of, id, ..)| of == name && !is_new(id));
    let is_taken = |address: &String| {
        let has_route = |other: &String| other != name && tables::broker_at(state, other, address).is_some();
        tables::live_replicas(state).iter().any(|(_, _, known, _)| known == address)
            || tables::sets(state).iter().any(has_route)
    };
    // A lease can outlast its process, as after a power cut. Only heartbeats prove that a broker has read its ID.
    // A recent one counts without its connection: that may just have broken, and not every broker of a large container is noted for it.
    let knows_id = |id: u64, address: &String| {
        shared.liveness.detector.is_connected(address)
            || shared.heartbeats.hears(name, id) == Some(true)
            || former.as_ref() == Some(address)
    };

    let mut addresses: Vec<String> =
        living.filter_map(|(_, id, address, _)| knows_id(id, &address).then_some(address)).collect();
    addresses.extend(former.filter(|former| !is_taken(former)));
    addresses
}

fn log_change(name: &str, set: &ReplicaSet) {
    let epoch = set.master_epoch;
    let cause = &set.cause;
    if let Some((id, address)) = set.master_address() {
        info!("RocketMQ broker set {name} has a new master: replica {id}, {address}, epoch {epoch}. Cause: {cause}");
    } else {
        info!("RocketMQ broker set {name} has no master since epoch {epoch}. Cause: {cause}");
    }
}

/// None without a master: replicas then ask for an election by themselves.
fn message(set: &ReplicaSet) -> Option<Frame> {
    set.master.map(|_| Frame::one_way(NOTIFY_BROKER_ROLE_CHANGED, master_fields(set), json::write(&in_sync(set))))
}

async fn tell(address: String, message: Option<Frame>) {
    let Some(message) = message else { return };
    let told = async {
        let mut stream = node::connect(&address).await?;
        send(&mut stream, &message).await?;
        stream.shutdown().await?;
        // The broker closes the connection once it has read all.
        let _ = stream.read_u8().await;
        Ok(())
    };
    let told: Result<io::Result<()>, _> = timeout(REQUEST_TIMEOUT, told).await;
    if let Ok(Err(error)) = told {
        debug!(broker = address, %error, "cannot tell a broker of its master");
    }
}
