//! Writes a state as a snapshot that etcd's tools restore: every key, lease, user and role with the numbers that it has. Older
//! revisions count as compacted.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::Bound;

use etcd_bolt::{BoltRecord, BoltWriter};
use prost::Message as _;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use state::{Lease, LeaseId, State};

use super::Contents;
use super::schema::{
    AUTH, AUTH_ENABLED, AUTH_REVISION, AUTH_ROLES, AUTH_USERS, CONSISTENT_INDEX, FINISHED_COMPACTION, KEY, LEASE,
    LeaseRecord, META, RecordRevision, SCHEDULED_COMPACTION, TERM,
};
use crate::auth::accounts;
use crate::tables::{KEYS, is_visible, key_value, lease, signed};
use crate::wire::authpb::{User, UserAddOptions};

/// The records of a small bucket.
type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// A key: the revision of its newest change, and the number of keys before it in the table. All that is held of each, because a
/// running member does this as well.
type Change = (u64, usize);

/// Writes the snapshot to what `open` returns for its length in bytes.
pub(crate) fn write<W: Write>(state: &State, open: impl FnOnce(u64) -> io::Result<W>) -> io::Result<(W, Contents)> {
    let changes = changes(state);
    let others = [
        (LEASE, leases(state)),
        (AUTH, settings(state)),
        (AUTH_USERS, users(state)),
        (AUTH_ROLES, roles(state)),
        (META, meta(state)),
    ];

    let mut writer = BoltWriter::new();
    writer.add_bucket(KEY, || key_records(state, &changes));
    for (name, records) in &others {
        writer.add_bucket(name, move || records.iter().map(|(key, value)| (key.clone(), value.clone())));
    }

    let to = open(writer.bytes() + SHA256_OUTPUT_LEN as u64)?;
    let mut snapshot = Checksummed { to, checksum: Context::new(&SHA256) };
    writer.write(&mut snapshot)?;
    let Checksummed { mut to, checksum } = snapshot;
    to.write_all(checksum.finish().as_ref())?;
    to.flush()?;

    let [(_, leases), _, (_, users), (_, roles), _] = &others;
    let contents = Contents {
        revision: state.revision(),
        keys: changes.len(),
        leases: leases.len(),
        users: users.len(),
        roles: roles.len(),
    };
    Ok((to, contents))
}

/// The newest change of each key, in order. Left out are keys of leases that have ended: they are being deleted.
fn changes(state: &State) -> Vec<Change> {
    let mut changes = Vec::with_capacity(state.len(KEYS));
    let mut rows = state.range(KEYS, Bound::Unbounded, Bound::Unbounded);
    let mut place = 0;
    while let Some((_, row)) = rows.next() {
        if row.lease() == LeaseId::NONE || lease(state, row.lease().0).is_some() {
            changes.push((row.modified(), place));
        }
        place += 1;
    }
    changes.sort_unstable();
    changes
}

fn key_records(state: &State, changes: &[Change]) -> impl Iterator<Item = BoltRecord> {
    let mut revision = RecordRevision { main: 0, sub: 0, deleted: false };
    changes.iter().map(move |&(main, place)| {
        revision.sub = if revision.main == main { revision.sub + 1 } else { 0 };
        revision.main = main;
        let (key, row) = state.nth(KEYS, place).expect("the place was taken from this state");
        (revision.encode(), key_value(key, row).encode_to_vec())
    })
}
fn leases(state: &State) -> Records {
    let seconds = |milliseconds: u64| signed(milliseconds.div_ceil(1000));
    let record = |(id, lease): (LeaseId, &Lease)| {
        let remaining_seconds = match lease.remaining_milliseconds {
            remaining if remaining < lease.ttl_milliseconds => seconds(remaining),
            _ => 0,
        };
        let record = LeaseRecord { id: id.0, ttl_seconds: seconds(lease.ttl_milliseconds), remaining_seconds };
        (id.0.to_be_bytes().to_vec(), record.encode_to_vec())
    };
    state.leases().filter(|(_, lease)| is_visible(lease)).map(record).collect()
}

fn settings(state: &State) -> Records {
    let settings = accounts::settings(state);
    Records::from([
        (AUTH_ENABLED.into(), vec![u8::from(settings.enabled)]),
        (AUTH_REVISION.into(), settings.revision.to_be_bytes().to_vec()),
    ])
}

fn users(state: &State) -> Records {
    let record = |name: String| {
        let user = accounts::user(state, &name).unwrap_or_default();
        let record = User {
            name: name.clone().into(),
            password: user.password_hash.into(),
            roles: user.roles,
            options: Some(UserAddOptions { no_password: user.no_password }),
        };
        (name.into(), record.encode_to_vec())
    };
    accounts::users(state).into_iter().map(record).collect()
}

fn roles(state: &State) -> Records {
    let record = |name: String| {
        let role = accounts::role(state, &name).unwrap_or_default();
        (name.into(), role.encode_to_vec())
    };
    accounts::roles(state).into_iter().map(record).collect()
}

/// In a new cluster, the log begins at entry 1 of term 1.
fn meta(state: &State) -> Records {
    let compacted = RecordRevision { main: state.revision(), sub: 0, deleted: false }.encode();
    let first = 1_u64.to_be_bytes().to_vec();
    Records::from([
        (CONSISTENT_INDEX.into(), first.clone()),
        (FINISHED_COMPACTION.into(), compacted.clone()),
        (SCHEDULED_COMPACTION.into(), compacted),
        (TERM.into(), first),
    ])
}

/// Has the checksum of what was written.
struct Checksummed<W> {
    to: W,
    checksum: Context,
}

impl<W: Write> Write for Checksummed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.to.write(bytes)?;
        self.checksum.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}
