//! `conclave import follow zookeeper`: the data of running ZooKeeper servers, and then every transaction, until the clients switch.
//!
//! The follower keeps the whole tree in memory and sends rows as the tree has them now, so an order can be repeated at any time. After a
//! restart it gets the tree again, and the members write only rows that differ.
//!
//! ZooKeeper cannot be made to refuse writes, and an observer may miss the last acknowledged ones. So the last transactions come from
//! the log of the server that stops last.
//!
//! | module | what it knows |
//! |---|---|
//! | [`source`] | the connection to the leader, and whether the servers are stopped |
//! | [`mirror`] | the tree as rows: all of them in parts, or those that changed |
//! | [`recheck`] | whether the servers were started again after the end |
//! | [`progress`] | the lines that show progress and lag |

mod mirror;
mod progress;
mod recheck;
mod source;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Error, bail, ensure};
use frontend::migration::live::{Batch, IS_OVER, ImportWriter, Stage, Target, WriteOutcome};
use frontend::{CommandError, Followed, Scratch};
use tokio::sync::mpsc::Receiver;
use zookeeper_data::{DataError, Replay, ServerFolder, Verification};

use self::mirror::{Cursor, Mirror};
use self::progress::Progress;
pub(crate) use self::recheck::check_source;
use self::source::{Event, QuorumServer};
use super::LOGINS;
use crate::prepare::PROTOCOL;

/// Copy nodes and sessions from running ZooKeeper servers, and follow their transactions until the switch. It can be stopped and started
/// again at any time
#[derive(clap::Parser)]
#[command(name = "zookeeper")]
pub(crate) struct FollowArguments {
    /// All servers, as in their server.N lines in zoo.cfg. With --finish, leave it out if the servers are stopped already
    #[arg(long, value_name = "HOST:PORT:PORT,…", value_delimiter = ',', required_unless_present = "finish")]
    quorum: Vec<QuorumServer>,
    /// Compare all nodes, wait until all servers are stopped, and end. The last transactions come from this data folder (`dataDir`)
    /// of the server that stops last. `conclave import open zookeeper` is next
    #[arg(long, value_name = "DIR")]
    finish: Option<PathBuf>,
    /// Folder of the transaction logs (`dataLogDir`), if it is another one
    #[arg(long, value_name = "DIR", requires = "finish")]
    log_dir: Option<PathBuf>,
}

/// Passes over all rows before the differences are taken for a fault.
const PASSES: usize = 4;

/// Events that are taken before the members get their changes.
const EVENTS_AT_A_TIME: usize = 4096;

/// The position while the rows are those of one moment of the source. Between two such moments it is empty.
const WHOLE: &[u8] = &[1];

/// A pass over all rows, which makes those of the members equal to the tree.
#[derive(Default)]
struct Pass {
    cursor: Cursor,
    /// Passes before this one, over the same tree. The first one copies, and later ones compare.
    before: usize,
    found: WriteOutcome,
}

/// Takes the tree of the source to the members.
struct Follower {
    import_writer: ImportWriter,
    /// The newest zxid that the members or the clients of the source may have seen.
    revision: u64,
    /// The servers' addresses for their quorum, by which the members recognise them.
    addresses: Vec<String>,
    mirror: Option<Mirror>,
    pass: Option<Pass>,
    /// With `--finish`: the folder of the server that stops last.
    folder: Option<ServerFolder>,
    /// The position at the end, which tells where the servers were.
    last_position: Vec<u8>,
    progress: Progress,
}

/// Follows until it is told to finish, or for ever.
pub(crate) fn follow(arguments: FollowArguments, target: Arc<dyn Target>) -> Followed {
    Box::pin(async move {
        run(arguments, target).await.map_err(|error| {
            let failure = if error.is::<DataError>() { CommandError::Data } else { CommandError::Remote };
            failure(format!("{error:#}"))
        })
    })
}

async fn run(arguments: FollowArguments, target: Arc<dyn Target>) -> anyhow::Result<String> {
    let FollowArguments { quorum, finish, log_dir } = arguments;
    let folder = finish.as_deref().map(|data| ServerFolder::open(data, log_dir.as_deref())).transpose()?;
    let mut follower = Follower::begin(target, folder).await?;
    follower.import_writer.check_server_count(quorum.len()).map_err(Error::msg)?;
    follower.addresses = quorum.iter().map(|server| server.quorum.clone()).collect();
    if let Some(data) = &finish {
        follower.last_position = recheck::position(&quorum, data, log_dir.as_deref());
    }
    follower.import_writer.print(&format!("note: {LOGINS}"));
    let events = source::start(quorum, follower.folder.is_some()).context("cannot start a thread")?;
    follower.follow(events).await
}

impl Follower {
    async fn begin(target: Arc<dyn Target>, folder: Option<ServerFolder>) -> anyhow::Result<Follower> {
        let import_writer = ImportWriter::begin(target, PROTOCOL).await.map_err(Error::msg)?;
        let revision = match import_writer.status() {
            Some(standing) if standing.stage == Stage::Open => bail!(IS_OVER),
            standing => standing.map_or(1, |standing| standing.revision),
        };
        let last_position = WHOLE.to_vec();
        let progress = Progress::begin();
        Ok(Follower {
            import_writer,
            revision,
            addresses: Vec::new(),
            mirror: None,
            pass: None,
            folder,
            last_position,
            progress,
        })
    }

    /// Ends with a report once the servers are stopped and both sides are equal.
    async fn follow(mut self, mut events: Receiver<Event>) -> anyhow::Result<String> {
        let mut waiting = Vec::new();
        let mut is_stopped = false;
        loop {
            if self.pass.is_none() && is_stopped {
                return self.end().await;
            }

            if self.pass.is_none() || !events.is_empty() {
                ensure!(events.recv_many(&mut waiting, EVENTS_AT_A_TIME).await > 0, "the connection's thread ended");
            }
            for event in waiting.drain(..) {
                is_stopped |= matches!(event, Event::Stopped);
                // Only now are the addresses known to be right.
                if matches!(event, Event::Joined { .. }) && !self.addresses.is_empty() {
                    self.import_writer.claim(&self.addresses).await.map_err(Error::msg)?;
                }
                self.take(event)?;
            }

            self.place_changes().await?;
            self.place_part(is_stopped).await?;

            let is_passing = self.pass.is_some();
            if let Some(line) = self.mirror.as_ref().and_then(|mirror| self.progress.line(mirror.replay(), is_passing))
            {
                self.import_writer.print(&line);
            }
        }
    }

    fn take(&mut self, event: Event) -> anyhow::Result<()> {
        match event {
            Event::Joined { address, epoch_zxid, tree } => {
                self.import_writer.print(&format!("connected to the leader at {address}"));
                if let Some(tree) = tree {
                    self.take_tree(tree, epoch_zxid)?;
                }
                self.revision = self.revision.max(epoch_zxid);
            }
            Event::Transaction(transaction) => {
                self.mirror.as_mut().expect("a tree comes before its transactions").apply(transaction);
                self.progress.transactions += 1;
            }
            Event::Lost(why) => self.import_writer.print(&format!("waiting for ZooKeeper: {why}")),
            Event::Failed(why) => bail!(why),
            Event::Stopped => self.take_last()?,
        }
        self.revision = self.revision.max(self.mirror.as_ref().map_or(0, |mirror| mirror.replay().zxid()));
        Ok(())
    }

    /// Goes on with this tree instead of the one before.
    fn take_tree(&mut self, tree: Replay, epoch_zxid: u64) -> anyhow::Result<()> {
        let zxid = tree.zxid().max(epoch_zxid);
        let revision = self.revision;
        ensure!(
            zxid.max(1) >= revision,
            "the server is at zxid {zxid:#x}, and its ensemble was copied up to {revision:#x} already. \
             Use the same ensemble, and for --finish the data folder of the server that stopped last. Or add --replace to begin anew"
        );
        self.mirror = Some(Mirror::new(tree));
        self.pass = Some(Pass::default());
        self.progress.rows = 0;
        Ok(())
    }

    /// Takes the transactions that only the stopped server has.
    fn take_last(&mut self) -> anyhow::Result<()> {
        let folder = self.folder.clone().expect("the source stops only with --finish");
        let epoch_zxid = folder.epoch_zxid()?;
        if let Some(mirror) = &mut self.mirror
            && let Some(transactions) = folder.transactions_behind(mirror.replay().zxid())?
        {
            self.import_writer
                .print(&format!("all servers are stopped; {} more transactions in the log", transactions.len()));
            transactions.into_iter().for_each(|transaction| mirror.apply(transaction));
            let replay = mirror.replay();
            if replay.verification().is_ok() && replay.zxid().max(epoch_zxid) >= self.revision {
                self.revision = self.revision.max(epoch_zxid);
                return Ok(());
            }
        }
        self.import_writer.print("all servers are stopped; reading the whole data folder");
        self.mirror = None;
        self.take_tree(folder.read(&Scratch::new(&std::env::temp_dir()))?, epoch_zxid)?;
        self.revision = self.revision.max(epoch_zxid);
        Ok(())
    }

    /// Whether the members have all rows of the tree, but for its last changes.
    fn is_copied(&self) -> bool {
        self.pass.as_ref().is_none_or(|pass| pass.before > 0)
    }

    async fn place(&mut self, batch: &Batch, is_whole: bool) -> anyhow::Result<WriteOutcome> {
        let position = if is_whole { WHOLE } else { &[] };
        self.progress.bytes += batch.bytes() as u64;
        self.import_writer.write(batch, self.revision, position, false).await.map_err(Error::msg)
    }

    /// Sends the rows that changed. There is at least one order, which notes the revision.
    async fn place_changes(&mut self) -> anyhow::Result<()> {
        let Some(mirror) = &mut self.mirror else { return Ok(()) };
        mirror.replay().verification()?;
        let batches = mirror.changes()?;
        for (number, batch) in (1..).zip(&batches) {
            self.place(batch, number == batches.len() && self.is_copied()).await?;
        }
        Ok(())
    }

    /// Sends the next part of a pass.
    async fn place_part(&mut self, is_stopped: bool) -> anyhow::Result<()> {
        let is_copied = self.is_copied();
        let (Some(mirror), Some(mut pass)) = (&self.mirror, self.pass.take()) else { return Ok(()) };
        let part = mirror.part(&pass.cursor)?;
        self.progress.rows += part.rows;
        pass.found.add(self.place(&part.batch, is_copied).await?);
        match part.next {
            Some(cursor) => self.pass = Some(Pass { cursor, ..pass }),
            None => self.end_pass(&pass, is_stopped).await?,
        }
        Ok(())
    }

    /// With `--finish`, passes go on until one finds no difference.
    async fn end_pass(&mut self, pass: &Pass, is_stopped: bool) -> anyhow::Result<()> {
        self.place(&Batch::new(PROTOCOL), true).await?;
        let zxid = self.revision;
        let WriteOutcome { changed, first } = &pass.found;
        if self.folder.is_none() {
            self.import_writer.print(&format!("following at zxid {zxid:#x}; rows that differed: {changed}"));
        } else if *changed > 0 {
            ensure!(pass.before + 1 < PASSES, "differences come back: {first}");
            self.import_writer.print(&format!("rows that differed: {changed}, first {first}; comparing all nodes"));
            self.pass = Some(Pass { before: pass.before + 1, ..Pass::default() });
            self.progress.rows = 0;
        } else if !is_stopped {
            self.import_writer
                .print("no differences. Stop the ZooKeeper servers one by one, and the one of --finish last");
        }
        Ok(())
    }

    /// Has the members note that nothing is missing.
    async fn end(mut self) -> anyhow::Result<String> {
        let mirror = self.mirror.as_ref().expect("the stopped server has given a tree");
        let placed = self.import_writer.write(&mirror.counts(), self.revision, &self.last_position, true).await;
        let placed = placed.map_err(Error::msg)?;
        ensure!(placed.changed == 0, "the copy differs from ZooKeeper: {}. Run the command again", placed.first);
        let verification = match mirror.replay().verification()? {
            Verification::Digest(_) => "the digest of the server matches",
            Verification::Missing => "there was no digest to compare",
        };
        Ok(format!(
            "equal at zxid {:#x}: nodes {}, sessions {}; {verification}\n\
             Run `conclave import open zookeeper`. To go back to ZooKeeper instead, start its servers. \
             After that, a switch needs --finish again\n",
            self.revision,
            mirror.nodes(),
            mirror.replay().tree().sessions.len()
        ))
    }
}
