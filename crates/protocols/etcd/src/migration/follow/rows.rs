//! Keys, leases and users as rows, in orders that no limit refuses.

use std::collections::BTreeSet;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, Error};
use frontend::migration::live::{Batch, WriteOutcome, lease_order};
use prost::Message as _;
use state::{LeaseId, RowNumbers};
use tokio::task::{JoinSet, spawn_blocking};

use super::source::{KeyPage, Source};
use super::{Follower, accounts};
use crate::tables::{AUTH, KEYS, PROTOCOL};
use crate::wire::mvccpb::event::EventType;
use crate::wire::mvccpb::{Event, KeyValue};

/// Keys of the first page. Later ones have as many as make a page of [`PAGE_BYTES`].
pub(super) const FIRST_PAGE: i64 = 16;
const PAGE_KEYS_MAX: i64 = 8192;
const PAGE_BYTES: usize = 2 * 1024 * 1024;

/// Leases that etcd is asked for at a time.
const LEASES_AT_A_TIME: usize = 64;

/// The number of keys to ask for after a page of this size.
pub(super) fn next_page_keys(keys: i64, bytes: usize) -> i64 {
    if bytes > PAGE_BYTES {
        (keys / 2).max(1)
    } else if bytes < PAGE_BYTES / 2 {
        (keys * 2).min(PAGE_KEYS_MAX)
    } else {
        keys
    }
}

/// Why a page is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// To copy it: the place in the source moves on.
    Copy,
    /// To compare it with the copy.
    Compare,
}

/// A page that was read.
#[derive(Debug)]
pub(super) struct Page {
    /// Where the next one begins, if there is one.
    pub(super) next: Option<Vec<u8>>,
    /// What the ensemble had otherwise.
    pub(super) placed: WriteOutcome,
}

impl Follower {
    /// Has the ensemble change these rows. The place in the source goes with them.
    pub(super) async fn place(&mut self, batch: &Batch, revision: u64) -> anyhow::Result<WriteOutcome> {
        let position = self.position.encode_to_vec();
        let placed = self.import_writer.write(batch, revision, &position, false).await.map_err(Error::msg)?;
        self.progress.bytes += batch.bytes() as u64;
        Ok(placed)
    }

    /// Brings the page that begins at this key to the ensemble.
    pub(super) async fn page(&mut self, source: &Source, from: &[u8], step: Step) -> anyhow::Result<Page> {
        let revision = self.position.revision;
        let KeyPage { keys, next } = source.page(from, revision, self.page_keys).await?;
        self.learn_leases(source, keys.iter()).await?;

        let mut placed = WriteOutcome::default();
        let mut bytes = 0;
        let mut begin = from.to_vec();
        let mut batch = Batch::new(PROTOCOL);
        for key in &keys {
            if batch.is_full_for(key.encoded_len()) {
                bytes += batch.bytes();
                self.place_part(&mut batch, (&begin, Some(&key.key)), step, &mut placed).await?;
                begin = key.key.to_vec();
            }
            self.put_key(&mut batch, key)?;
            self.progress.keys += 1;
        }
        bytes += batch.bytes();
        self.place_part(&mut batch, (&begin, next.as_deref()), step, &mut placed).await?;
        self.page_keys = next_page_keys(self.page_keys, bytes);
        Ok(Page { next, placed })
    }

    /// Orders a part of a page: of the keys between these two, the ensemble has exactly those of the batch then.
    async fn place_part(
        &mut self,
        batch: &mut Batch,
        (from, to): (&[u8], Option<&[u8]>),
        step: Step,
        placed: &mut WriteOutcome,
    ) -> anyhow::Result<()> {
        batch.only(KEYS, from, to);
        if step == Step::Copy {
            self.position.copied = to.map(<[u8]>::to_vec);
        }
        let batch = std::mem::replace(batch, Batch::new(PROTOCOL));
        placed.add(self.place(&batch, self.position.revision).await?);
        Ok(())
    }

    pub(super) fn put_event(&mut self, batch: &mut Batch, event: &Event) -> anyhow::Result<()> {
        let changed = event.kv.as_ref().context("etcd sent an event without a key")?;
        self.progress.changes += 1;
        if event.r#type() == EventType::Delete {
            batch.remove(KEYS, &changed.key);
            return Ok(());
        }
        self.put_key(batch, changed)
    }

    fn put_key(&self, batch: &mut Batch, key: &KeyValue) -> anyhow::Result<()> {
        let number = |value: i64| {
            let name = key.key.escape_ascii();
            u64::try_from(value).with_context(|| format!("key {name}: invalid revision or version {value}"))
        };
        // A lease that is gone ends nothing: etcd keeps such keys as well.
        let lease = if self.leases.contains_key(&key.lease) { LeaseId(key.lease) } else { LeaseId::NONE };
        let created = number(key.create_revision)?;
        let modified = number(key.mod_revision)?;
        let numbers = RowNumbers { created, modified, version: number(key.version)?, lease };
        batch.row(KEYS, &key.key, &key.value, numbers);
        Ok(())
    }

    /// Asks for the leases of these keys that are not known yet, and takes them.
    pub(super) async fn learn_leases(
        &mut self,
        source: &Source,
        keys: impl Iterator<Item = &KeyValue>,
    ) -> anyhow::Result<()> {
        let unknown: BTreeSet<i64> =
            keys.map(|key| key.lease).filter(|lease| *lease != 0 && !self.leases.contains_key(lease)).collect();
        if unknown.is_empty() {
            return Ok(());
        }
        let mut batch = Batch::new(PROTOCOL);
        for (id, ttl_milliseconds) in self.ask_leases(source, unknown).await? {
            batch.lease(LeaseId(id), ttl_milliseconds);
        }
        self.place(&batch, self.position.revision).await?;
        Ok(())
    }

    async fn ask_leases(&mut self, source: &Source, ids: BTreeSet<i64>) -> anyhow::Result<Vec<(i64, u64)>> {
        let mut found = Vec::new();
        let mut asked = JoinSet::new();
        for id in ids {
            if asked.len() == LEASES_AT_A_TIME {
                found.extend(answered(&mut asked).await?);
            }
            let source = source.clone();
            asked.spawn(async move { source.lease(id).await.map(|ttl| Some((id, ttl?))) });
        }
        while !asked.is_empty() {
            found.extend(answered(&mut asked).await?);
        }
        self.leases.extend(found.iter().copied());
        Ok(found)
    }

    /// Takes all leases, also those without keys, and none that is gone.
    pub(super) async fn take_leases(&mut self, source: &Source) -> anyhow::Result<usize> {
        let mut ids = source.leases().await?;
        ids.sort_unstable_by_key(|id| lease_order(LeaseId(*id)));
        let unknown = ids.iter().copied().filter(|id| !self.leases.contains_key(id)).collect();
        self.ask_leases(source, unknown).await?;
        let mut batch = Batch::new(PROTOCOL);
        let mut begin = None;
        for &id in &ids {
            // One that ended just now is not known.
            let Some(&ttl_milliseconds) = self.leases.get(&id) else { continue };
            if batch.is_full_for(0) {
                batch.only_leases(begin, Some(LeaseId(id)));
                self.place(&std::mem::replace(&mut batch, Batch::new(PROTOCOL)), self.position.revision).await?;
                begin = Some(LeaseId(id));
            }
            batch.lease(LeaseId(id), ttl_milliseconds);
        }
        batch.only_leases(begin, None);
        self.place(&batch, self.position.revision).await?;
        Ok(ids.len())
    }

    /// Takes all users and roles.
    pub(super) async fn take_accounts(&mut self, source: &Source) -> anyhow::Result<()> {
        let told = source.accounts().await?;
        let mut batch = Batch::new(PROTOCOL);
        if !told.is_empty() {
            let snapshot = Temporary::new()?;
            source.save(&snapshot.0).await?;
            let path = snapshot.0.clone();
            let numbers = RowNumbers { created: 1, modified: 1, version: 1, lease: LeaseId::NONE };
            for (key, value) in spawn_blocking(move || accounts::rows(&path)).await?? {
                batch.row(AUTH, &key, &value, numbers);
            }
        }
        batch.only(AUTH, b"", None);
        self.place(&batch, self.position.revision).await?;
        self.accounts = Some(told);
        Ok(())
    }
}

/// The next answer to a question for a lease.
async fn answered<T: 'static>(asked: &mut JoinSet<Result<Option<T>, super::SourceError>>) -> anyhow::Result<Option<T>> {
    match asked.join_next().await {
        Some(answer) => Ok(answer??),
        None => Ok(None),
    }
}

/// A private file that is removed with this value.
struct Temporary(PathBuf);

impl Temporary {
    fn new() -> anyhow::Result<Temporary> {
        let path = env::temp_dir().join(format!("conclave-{:016x}.db", node::random()));
        let create = |path: &Path| fs::File::options().write(true).create_new(true).mode(0o600).open(path);
        create(&path).with_context(|| format!("cannot create {} (TMPDIR names another folder)", path.display()))?;
        Ok(Temporary(path))
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // It is in the folder for what may be removed at any time.
        let _ = fs::remove_file(&self.0);
    }
}
