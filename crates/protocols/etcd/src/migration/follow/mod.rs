//! `conclave import follow etcd`: the data of a running etcd, and then every change, until the clients switch.
//!
//! Keys are copied in pages, each at the revision up to which all changes were taken, so every part that is copied is what etcd had at
//! that moment. Changes behind the last page are left to the pages to come. The follower's [`Position`] is written with the rows that it
//! describes, so the next follower goes on exactly there.
//!
//! | module | what it knows |
//! |---|---|
//! | [`source`] | the requests to etcd |
//! | [`mod@check`] | the dry run before a move |
//! | [`rows`] | keys and leases as rows, in orders that are not too large |
//! | [`accounts`] | users and roles |
//! | [`finish`] | the comparison, and the last changes |
//! | [`recheck`] | whether etcd went on after that |
//! | [`progress`] | the lines that show progress and lag |

mod accounts;
mod check;
mod finish;
mod progress;
mod recheck;
mod rows;
mod source;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Error, bail, ensure};
use frontend::migration::live::{Batch, IS_OVER, ImportWriter, Stage, Target};
use frontend::{CommandError, Followed};
use prost::Message;
use tokio::time::{interval, sleep, timeout};

pub(crate) use self::check::check;
use self::progress::Progress;
pub(crate) use self::recheck::check_source;
use self::rows::{Page, Step};
use self::source::{Accounts, Source, SourceError, Watch};
use crate::cli::connection::Access;
use crate::cli::variable;
use crate::tables::PROTOCOL;
use crate::wire::mvccpb::Event;

/// Copy keys, leases, users and roles from a running etcd, and follow its changes until the switch. It can be stopped and started again
/// at any time
#[derive(clap::Parser)]
#[command(name = "etcd")]
pub(crate) struct FollowArguments {
    /// Compare all keys, make etcd refuse writes, take over the last changes, and end. `conclave import open etcd` is next
    #[arg(long)]
    finish: bool,
    #[command(flatten)]
    access: Access,
}

/// The pause before etcd is asked again after its connection was lost.
const PAUSE: Duration = Duration::from_secs(1);

/// How often etcd is asked for its newest revision.
const LOOK: Duration = Duration::from_secs(1);

/// How often etcd is asked whether its users or roles have changed.
const ACCOUNTS_INTERVAL: Duration = Duration::from_secs(2);

/// Each copy of the users costs etcd a snapshot. The pause after it is this many times as long as the copy.
const SNAPSHOT_PAUSE_FACTOR: u32 = 10;

/// The place in the source.
#[derive(Clone, PartialEq, Message)]
struct Position {
    /// etcd's cluster. The data of another one are no continuation.
    #[prost(uint64, tag = "1")]
    cluster: u64,
    /// All changes up to this revision were taken. 0: the copy begins at the newest one.
    #[prost(uint64, tag = "2")]
    revision: u64,
    /// Only keys before this one are copied. `None`: all are.
    #[prost(bytes = "vec", optional, tag = "3")]
    copied: Option<Vec<u8>>,
    /// The URLs at which the last follower asked etcd.
    #[prost(string, repeated, tag = "4")]
    endpoints: Vec<String>,
    /// [`Source::accounts_digest`] at the last `--finish`. An older release notes none.
    #[prost(bytes = "vec", optional, tag = "5")]
    accounts_digest: Option<Vec<u8>>,
}

/// Whether the copy has reached the last key at this position.
pub(crate) fn has_copied_all(position: &[u8]) -> bool {
    Position::decode(position).is_ok_and(|position| position.copied.is_none())
}

/// Takes what the source has to the ensemble.
struct Follower {
    import_writer: ImportWriter,
    position: Position,
    /// The time to live of leases that the ensemble has, in milliseconds.
    leases: HashMap<i64, u64>,
    /// The users and roles that it has.
    accounts: Option<Accounts>,
    /// The number of keys that the next page may have.
    page_keys: i64,
    progress: Progress,
}

/// Follows until it is told to finish, or for ever.
pub(crate) fn follow(arguments: FollowArguments, target: Arc<dyn Target>) -> Followed {
    Box::pin(async move { run(&arguments, target).await.map_err(|error| CommandError::Remote(format!("{error:#}"))) })
}

async fn run(arguments: &FollowArguments, target: Arc<dyn Target>) -> anyhow::Result<String> {
    let import_writer = ImportWriter::begin(target, PROTOCOL).await.map_err(Error::msg)?;
    // An address that is wrong is told at once; later, a silent one may come back.
    let mut source = Source::reach(&arguments.access).await?;
    import_writer.check_server_count(source.member_count().await?).map_err(Error::msg)?;

    let position = match import_writer.status() {
        None => Position { cluster: source.head().await?.cluster, copied: Some(Vec::new()), ..Position::default() },
        Some(standing) if standing.stage == Stage::Open => bail!(IS_OVER),
        Some(standing) => Position::decode(&standing.position[..]).context("cannot read how far the import is")?,
    };
    let position = Position { endpoints: arguments.access.clone().or_variables(variable).urls(), ..position };
    let leases = HashMap::new();
    let progress = Progress::begin();
    let mut follower =
        Follower { import_writer, position, leases, accounts: None, page_keys: rows::FIRST_PAGE, progress };

    loop {
        let error = match follower.go_on(&source, arguments.finish).await {
            Ok(report) => return Ok(report),
            Err(error) => error,
        };

        match error.downcast_ref::<SourceError>() {
            Some(lost) if lost.is_compacted() => {
                follower.import_writer.print("etcd compacted changes before they were taken: copying what differs");
                follower.position = Position { revision: 0, copied: Some(Vec::new()), ..follower.position };
                continue;
            }
            Some(lost) if lost.is_transient() => follower.import_writer.print(&format!("connecting again: {error:#}")),
            _ => return Err(error),
        }

        source = loop {
            sleep(PAUSE).await;
            if let Ok(source) = Source::reach(&arguments.access).await {
                break source;
            }
        };
    }
}

impl Follower {
    /// Follows on one connection.
    async fn go_on(&mut self, source: &Source, finish: bool) -> anyhow::Result<String> {
        let head = source.head().await?;
        ensure!(
            head.cluster == self.position.cluster,
            "the data are those of another etcd cluster: the import began with {:x}, and this is {:x}. Add --replace to begin anew",
            self.position.cluster,
            head.cluster
        );
        ensure!(
            head.revision >= self.position.revision,
            "etcd is at revision {}, and its data were copied up to {} already: was it restored from an older backup? Add --replace to begin anew",
            head.revision,
            self.position.revision
        );

        self.progress.head = head;
        if self.position.revision == 0 {
            self.position.revision = head.revision;
        }
        let mut watch = source.watch(self.position.revision + 1).await?;
        let mut look = interval(LOOK);

        // The users come before the keys: a copy with all keys can be opened, and without users it would demand no login.
        if self.accounts.is_none() {
            self.take_accounts(source).await?;
        }
        let mut accounts_due = Instant::now() + ACCOUNTS_INTERVAL;

        loop {
            // Changes come first, so that pages are read at a revision that etcd still has.
            self.take_waiting(source, &mut watch).await?;
            if Instant::now() >= accounts_due {
                accounts_due = self.refresh_accounts(source).await?;
            }

            if let Some(from) = self.position.copied.clone() {
                self.take_page(source, &mut watch, (&from, Step::Copy)).await?;
            } else if finish {
                return self.finish(source, &mut watch).await;
            } else {
                tokio::select! {
                    events = watch.next() => self.take(source, events?).await?,
                    _ = look.tick() => self.progress.head.revision = source.revision().await?,
                }
            }
            self.tell();
        }
    }

    /// Takes the users and roles again if etcd shows a change. Returns the time of the next check.
    async fn refresh_accounts(&mut self, source: &Source) -> anyhow::Result<Instant> {
        let mut pause = ACCOUNTS_INTERVAL;
        let found = source.accounts().await?;
        if self.accounts != Some(found) {
            let begun = Instant::now();
            self.take_accounts(source).await?;
            self.import_writer.print("copied the changed users and roles");
            pause = pause.max(begun.elapsed() * SNAPSHOT_PAUSE_FACTOR);
        }
        Ok(Instant::now() + pause)
    }

    /// Takes changes that are there already, but not all: under steady writes, pages would wait for ever.
    async fn take_waiting(&mut self, source: &Source, watch: &mut Watch) -> anyhow::Result<()> {
        match timeout(Duration::ZERO, watch.next()).await {
            Ok(events) => self.take(source, events?).await,
            Err(_) => Ok(()),
        }
    }

    /// Takes the changes of whole revisions.
    async fn take(&mut self, source: &Source, events: Vec<Event>) -> anyhow::Result<()> {
        let newest = events.last().and_then(|event| event.kv.as_ref()).map_or(0, |last| last.mod_revision);
        let newest = newest.unsigned_abs();
        let copied = self.position.copied.clone();
        let is_copied = |event: &Event| match (&copied, &event.kv) {
            (Some(copied), Some(changed)) => changed.key[..] < copied[..],
            _ => true,
        };
        let events: Vec<Event> = events.into_iter().filter(is_copied).collect();
        self.learn_leases(source, events.iter().filter_map(|event| event.kv.as_ref())).await?;
        let mut batch = Batch::new(PROTOCOL);
        for event in &events {
            if batch.is_full_for(event.encoded_len()) {
                // A part of a revision is no place to go on from.
                self.place(&std::mem::replace(&mut batch, Batch::new(PROTOCOL)), newest).await?;
            }
            self.put_event(&mut batch, event)?;
        }
        self.position.revision = self.position.revision.max(newest);
        self.place(&batch, newest).await?;
        Ok(())
    }

    /// Takes the page that begins at this key, at the revision that the ensemble has reached. `None`: that one is compacted, and changes
    /// were taken instead.
    async fn take_page(
        &mut self,
        source: &Source,
        watch: &mut Watch,
        (from, step): (&[u8], Step),
    ) -> anyhow::Result<Option<Page>> {
        match self.page(source, from, step).await {
            // Changes are on their way, or the watch says that they are gone.
            Err(error) if error.downcast_ref().is_some_and(SourceError::is_compacted) => {
                let events = watch.next().await?;
                self.take(source, events).await?;
                Ok(None)
            }
            page => page.map(Some),
        }
    }

    fn tell(&mut self) {
        if let Some(line) = self.progress.line(&self.position) {
            self.import_writer.print(&line);
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::Position;
    use crate::FRONT_END;

    #[test]
    fn a_copy_is_incomplete_until_its_last_page() {
        let at =
            |copied: Option<&[u8]>| Position { revision: 9, copied: copied.map(<[u8]>::to_vec), ..Position::default() };
        let is_whole = |copied| (FRONT_END.import.has_copied_all)(&at(copied).encode_to_vec());
        assert_eq!([Some(&b""[..]), Some(b"key"), None].map(is_whole), [false, false, true]);
    }
}
