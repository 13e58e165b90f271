//! Reads etcd's records as rows: every key, lease, user and role with the numbers that it has.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::{Context as _, ensure};
use etcd_bolt::{BoltError, BoltFile, Order};
use frontend::{CommandError, Import, ImportError, ImportResult, ImportedRows};
use prost::Message;
use state::{Lease, LeaseId, RowNumbers};

use super::Contents;
use super::schema::{
    ALARM, AUTH, AUTH_ENABLED, AUTH_REVISION, AUTH_ROLES, AUTH_USERS, FINISHED_COMPACTION, KEY, LEASE, LeaseRecord,
    MEMBERS, META, RecordRevision, SCHEDULED_COMPACTION,
};
use super::source::{self, Source};
use crate::auth::accounts::{self, Settings, StoredUser};
use crate::auth::passwords;
use crate::tables::{AUTH as ACCOUNTS, KEYS, PROTOCOL};
use crate::wire::authpb::{Role, User};
use crate::wire::mvccpb::KeyValue;

/// Convert keys, leases, users and roles of etcd to a backup, with their revisions and versions
#[derive(clap::Parser)]
#[command(name = "etcd")]
pub(crate) struct ImportArguments {
    /// File of `etcdctl snapshot save`, or the data folder of a stopped etcd member
    pub(super) source: PathBuf,
    /// Folder of the member's write-ahead log (etcd's --wal-dir), to check that its database has all changes
    #[arg(long, value_name = "DIR")]
    pub(super) wal_dir: Option<PathBuf>,
}

/// Reads the source into rows, and returns them with a report.
pub(crate) fn import(arguments: &ImportArguments, import: Import) -> ImportResult {
    read(arguments, import).map_err(|error| CommandError::Data(format!("{error:#}")))
}

fn read(arguments: &ImportArguments, import: Import) -> anyhow::Result<(ImportedRows, String)> {
    let Source { file, is_sealed, note } = source::open(&arguments.source, arguments.wal_dir.as_deref())?;
    // Nothing else proves that etcd had stopped when its database was copied. Its log may have been copied earlier.
    let read = records(&file, import, !is_sealed).map_err(|error| {
        let is_of_file = error.is::<BoltError>() || matches!(error.downcast_ref(), Some(ImportError::Scratch(_)));
        match is_of_file {
            true => error,
            false => error.context(format!(
                "{}: invalid record. Delete its key in etcd, or save the snapshot again",
                arguments.source.display()
            )),
        }
    });
    let (rows, mut report) = read?;

    if let Some(note) = note {
        writeln!(report, "note: {note}")?;
    }
    let members = count(&file, MEMBERS)?;
    if members > 1 {
        writeln!(
            report,
            "note: these are the data of one of {members} members. If another member has a higher revision, import that one"
        )?;
    }
    Ok((rows, report))
}

fn records(file: &BoltFile, import: Import, may_be_torn: bool) -> anyhow::Result<(ImportedRows, String)> {
    let mut importing = Importer { file, import, revision: compacted(file)?.max(1) };
    let leases = importing.leases()?;
    importing.keys(may_be_torn)?;
    let (users, roles) = importing.accounts()?;
    let Importer { import, revision, .. } = importing;
    let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let rows = import.finish(revision, u64::try_from(time.as_millis())?)?;

    let keys = usize::try_from(rows.count(KEYS))?;
    let mut report = format!("{}\n", Contents { revision, keys, leases, users, roles });
    if rows.detached() > 0 {
        writeln!(report, "note: keys whose lease does not exist stay without one: {}", rows.detached())?;
    }
    let alarms = count(file, ALARM)?;
    if alarms > 0 {
        writeln!(report, "note: alarms are not imported: {alarms}. See `etcdctl alarm list`")?;
    }
    Ok((rows, report))
}

struct Importer<'a> {
    file: &'a BoltFile,
    import: Import,
    /// The newest one so far.
    revision: u64,
}

impl Importer<'_> {
    fn leases(&mut self) -> anyhow::Result<usize> {
        let mut records = self.file.records(LEASE.as_bytes(), Order::Ascending)?;
        let mut count = 0;
        while let Some((_, value)) = records.next()? {
            let lease = LeaseRecord::decode(value).context("invalid record of a lease")?;
            let milliseconds = |seconds: i64| seconds.max(1).unsigned_abs().saturating_mul(1000);
            let ttl_milliseconds = milliseconds(lease.ttl_seconds);
            let remaining_milliseconds = match lease.remaining_seconds {
                0 => ttl_milliseconds,
                seconds => milliseconds(seconds).min(ttl_milliseconds),
            };
            let granted = Lease { ttl_milliseconds, remaining_milliseconds, owner: PROTOCOL.0 };
            self.import.grant(LeaseId(lease.id), granted)?;
            count += 1;
        }
        Ok(count)
    }

    /// The newest record of each key counts, so older ones may be anything.
    fn keys(&mut self, may_be_torn: bool) -> anyhow::Result<()> {
        let mut records = self.file.records(KEY.as_bytes(), Order::Ascending)?;
        while let Some((name, value)) = records.next()? {
            let revision = RecordRevision::decode(name);
            let revision = revision.with_context(|| format!("invalid revision {}", name.escape_ascii()))?;
            let before = self.revision;
            self.revision = before.max(revision.main);

            // `--bump-revision` of a restore leaves a revision without a key.
            if value.is_empty() {
                continue;
            }
            // Every revision behind the compacted ones has a record, unless its page was written over during the copy.
            if may_be_torn && self.revision > before + 1 {
                let problem = format!(
                    "the changes between revision {before} and {} are missing: etcd ran while the file was copied. Use `etcdctl snapshot \
                     save`, or stop etcd first",
                    self.revision
                );
                return Err(self.file.inconsistent(problem).into());
            }

            let record = KeyValue::decode(value);
            let record = record.with_context(|| format!("invalid record of revision {}", revision.main))?;
            if revision.deleted {
                self.import.delete(KEYS, &record.key).map_err(ImportError::from)?;
            } else {
                self.key(revision, &record)?;
            }
        }
        Ok(())
    }

    fn key(&mut self, revision: RecordRevision, record: &KeyValue) -> Result<(), ImportError> {
        let put = match numbers(revision, record) {
            Ok(numbers) => self.import.put(KEYS, &record.key, &[&record.value], numbers),
            Err(problem) => Err(ImportError::Refused(problem.to_string())),
        };
        match put {
            Err(ImportError::Scratch(problem)) => Err(problem.into()),
            Err(problem) => {
                let reason = format!("key {}: {problem}", record.key.escape_ascii());
                Ok(self.import.refuse(KEYS, &record.key, &reason)?)
            }
            Ok(()) => Ok(()),
        }
    }

    /// The numbers of users and roles. Clients log in again, because the secret of their tokens is a new one.
    fn accounts(&mut self) -> anyhow::Result<(usize, usize)> {
        let enabled = source::value(self.file, AUTH, AUTH_ENABLED)?.is_some_and(|enabled| enabled == [1]);
        let revision = source::value(self.file, AUTH, AUTH_REVISION)?;
        let revision =
            revision.and_then(|revision| revision.first_chunk().copied()).map_or(1, u64::from_be_bytes).max(1);

        let mut users = 0;
        let mut records = self.file.records(AUTH_USERS.as_bytes(), Order::Ascending)?;
        while let Some((name, value)) = records.next()? {
            let name = str::from_utf8(name).context("the name of a user is not UTF-8")?;
            let User { password, mut roles, options, .. } =
                User::decode(value).with_context(|| format!("invalid record of user {name}"))?;
            let password_hash = String::from_utf8(password.into());
            let password_hash = password_hash.with_context(|| format!("invalid password hash of user {name}"))?;
            roles.sort();
            let no_password = options.is_some_and(|options| options.no_password);
            let user = StoredUser { password_hash, roles, no_password, generation: revision };
            put_account(&mut self.import, &accounts::user_key(name), &user)?;
            users += 1;
        }
        let mut roles = 0;
        let mut records = self.file.records(AUTH_ROLES.as_bytes(), Order::Ascending)?;
        while let Some((name, value)) = records.next()? {
            let name = str::from_utf8(name).context("the name of a role is not UTF-8")?;
            let mut role = Role::decode(value).with_context(|| format!("invalid record of role {name}"))?;
            role.key_permission.sort_by(|one, other| one.key.cmp(&other.key));
            put_account(&mut self.import, &accounts::role_key(name), &role)?;
            roles += 1;
        }
        if enabled || revision > 1 {
            let secret = if enabled { passwords::secret()?.to_vec() } else { Vec::new() };
            put_account(&mut self.import, accounts::SETTINGS, &Settings { enabled, revision, secret })?;
        }
        Ok((users, roles))
    }
}

fn numbers(revision: RecordRevision, record: &KeyValue) -> anyhow::Result<RowNumbers> {
    let number = |value: i64| u64::try_from(value).with_context(|| format!("invalid revision or version {value}"));
    let modified = number(record.mod_revision)?;
    ensure!(modified == revision.main, "modified at revision {modified}, but stored as {}", revision.main);
    let created = number(record.create_revision)?;
    let version = number(record.version)?;
    Ok(RowNumbers { created, modified, version, lease: LeaseId(record.lease) })
}

/// Accounts have no revisions of their own.
fn put_account(import: &mut Import, key: &[u8], account: &impl Message) -> anyhow::Result<()> {
    let numbers = RowNumbers { created: 1, modified: 1, version: 1, lease: LeaseId::NONE };
    Ok(import.put(ACCOUNTS, key, &[&account.encode_to_vec()], numbers)?)
}

/// The revision up to which etcd compacts. Of deleted keys, no record may be left that is as new.
fn compacted(file: &BoltFile) -> anyhow::Result<u64> {
    let mut newest = 0;
    for name in [FINISHED_COMPACTION, SCHEDULED_COMPACTION] {
        if let Some(revision) = source::value(file, META, name)?.as_deref().and_then(RecordRevision::decode) {
            newest = newest.max(revision.main);
        }
    }
    Ok(newest)
}

fn count(file: &BoltFile, bucket: &str) -> anyhow::Result<usize> {
    let mut records = file.records(bucket.as_bytes(), Order::Ascending)?;
    let mut count = 0;
    while records.next()?.is_some() {
        count += 1;
    }
    Ok(count)
}
