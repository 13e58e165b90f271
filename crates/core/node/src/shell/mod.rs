//! The shell around the member: threads, sockets and files. This file starts and stops all parts.
//!
//! | module | job |
//! |---|---|
//! | `hand_over` | passes the leadership on before a stop |
//! | `event_loop` | runs the member's turns, and carries out their effects |
//! | `recovery` | reads and repairs the data folder at the start |
//! | `scrub` | rereads the files in the background, to find corruption |
//! | `peers` | connects to the other members, with tasks on the caller's Tokio runtime |
//! | `snapshots` | saves, loads and receives snapshots |
//! | `log` | writes Raft's entries to the write-ahead log, and reads them back |
//! | `system` | starts threads, and measures disk and memory |
//! | `data_folder` | names the folders |
//!
//! Outside tests, a module imports only modules below it in this table.

mod data_folder;
mod event_loop;
mod hand_over;
mod log;
mod peers;
mod recovery;
mod scrub;
mod snapshots;
mod system;
#[cfg(test)]
mod tests;

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::info;

pub use self::data_folder::{
    FORMER_FOLDER, LOG_FOLDER, PEERS_FOLDER, SNAPSHOT_FOLDER, former_folders, unfinished_recovery,
};
use self::event_loop::EventLoop;
pub use self::event_loop::turn::Fatal;
use self::event_loop::turn::{Clock, Core, Turns};
pub use self::log::applied::{AppliedEntries, AppliedEntry, AppliedQueue, applied_queue};
pub use self::log::intact_entries::IntactEntries;
pub use self::log::layout::LogIndex;
use self::log::reader::LogReader;
pub use self::log::writer::LogWriter;
use self::peers::snapshot_sender::SnapshotSender;
use self::peers::transport::Transport;
pub use self::recovery::dry_run::check_data_folder;
pub use self::recovery::error::RecoveryError;
pub(crate) use self::recovery::folder_lock::once_unlocked;
pub use self::recovery::log_repair::Promises;
pub use self::recovery::{Recovery, recover_from};
use self::scrub::Scrubber;
pub use self::scrub::round::{DamagedSegments, ScrubRound, ScrubStep};
pub use self::snapshots::folder::{
    IncomingSnapshot, SnapshotFile, Snapshots, check_stream, load_stream, snapshot_head, snapshot_pieces,
};
use self::snapshots::store::Store;
pub use self::snapshots::transfer_retry::{PartialSnapshot, TransferAttempts};
use self::system::large_pages::LargePages;
pub use self::system::large_pages::{forbid_large_pages, use_small_pages};
pub use self::system::memory_gauge::{held_bytes, resident_bytes};
pub use self::system::threads::lower_priority;
use self::system::{memory_gauge, threads, usage};
use crate::handle::Shared;
use crate::inbox::Inbox;
use crate::{BoundPort, Handle, Options, Protocol, View};
use crate::{diary, random};
use member::release::{NEWEST_VERSION, Release};
use member::{Event, Member, Published};

/// How long a stopping member tries to replace its missing files.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a stopping member waits for each of its threads.
const THREAD_END_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a member cannot start. The texts are for operators.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The member's ID is not in the configured list.
    #[error("unknown member ID {0}: not in [[members]]")]
    NotAMember(u64),
    /// An entry of the log would not fit a segment.
    #[error(
        "limits.segment_bytes = {segment_bytes} is too small: the minimum is {least}, eight times \
         limits.change_bytes + limits.entry_bytes"
    )]
    SegmentTooSmall {
        /// The setting.
        segment_bytes: u64,
        /// The minimum, in bytes.
        least: u64,
    },
    /// The data folder cannot be used.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The data uses a format or a table that this version does not support.
    #[error("data folder {}: this version {why}. Start a newer version", folder.display())]
    Release {
        /// The folder.
        folder: PathBuf,
        /// The unsupported feature.
        why: String,
    },
    /// The peer address cannot be listened on.
    #[error("cannot listen for peers on {address}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// The system's error.
        source: io::Error,
    },
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// The event loop's poller cannot be created.
    #[error("cannot create the event loop: {0}")]
    EventLoop(io::Error),
}

/// A running member, with its threads and tasks.
pub struct Running {
    handle: Handle,
    shared: Arc<Shared>,
    fatal: watch::Receiver<Option<Fatal>>,
    threads: Vec<JoinHandle<()>>,
    tasks: JoinSet<()>,
    transport: Arc<Transport>,
    store: Store,
    /// A message lets the scrub check the files once more. Dropping this sender ends its thread at once.
    scrubs: mpsc::Sender<()>,
    /// Resolves when that thread has ended.
    scrub_ended: oneshot::Receiver<()>,
    event_loop: StopOnDrop,
}

/// Ends the event loop, also that of a member that is dropped without [`Running::stop`].
struct StopOnDrop(Arc<Shared>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.inbox.post(Event::Stop);
    }
}

/// Starts a member: recovers its data folder, listens for peers, and starts its threads. It does not wait for a leader.
///
/// # Errors
/// See [`StartError`]. Nothing is left running after an error.
pub async fn start(options: Options, protocols: Vec<Arc<dyn Protocol>>) -> Result<Running, StartError> {
    start_with(options, protocols, None).await
}

/// [`start`] with an optional queue that passes the committed entries to a continuous backup.
///
/// # Errors
/// As [`start`].
pub async fn start_with(
    options: Options,
    protocols: Vec<Arc<dyn Protocol>>,
    archive: Option<AppliedQueue>,
) -> Result<Running, StartError> {
    let options = options.numbered();
    let own = options.own().ok_or(StartError::NotAMember(options.id.0))?.clone();
    let least = options.limits.segment_bytes_min();
    if options.limits.segment_bytes < least {
        return Err(StartError::SegmentTooSmall { segment_bytes: options.limits.segment_bytes, least });
    }
    let address = options.listen_peer.clone().unwrap_or_else(|| own.peer.clone());
    let cannot_listen = |source| StartError::Listen { address: address.clone(), source };
    let port = BoundPort::bind(&address).await.map_err(cannot_listen)?;

    let large_pages = LargePages::for_snapshots(&options.data.join(SNAPSHOT_FOLDER));
    let seed = random();
    let salt = u32::try_from(seed >> 32).expect("32 bits are left");
    let recovered = recovery::recover(&options, &own.name, &protocols, salt)?;
    let findings = recovered.findings;
    let newest = recovered.consensus.last().index.0;
    let clock = Clock::start();
    let limits = options.limits;
    let max_wait = options.timing.heartbeat.min(log::writer::RETRY_FULL_DISK_EVERY);
    let release = Release::own(&protocols, NEWEST_VERSION);
    let member = Member::restore(
        options.of_member(archive.is_some()),
        protocols,
        recovered.consensus,
        recovered.state,
        clock.now(),
        random(),
    );
    member.check_release().map_err(|why| StartError::Release { folder: options.data.clone(), why })?;
    let Published { state, index, term, members } = member.published();
    let replaying = (newest > index).then_some((newest, large_pages));
    let view = View { state, index, term, members };
    let (diary_store, diary_sender, diary_commands) = diary::open(&options.data);
    let inbox = Inbox::new(limits).map_err(StartError::EventLoop)?;
    let heartbeat = options.timing.heartbeat;
    let shared = Shared::new(inbox, view, member.status(), limits, heartbeat, diary_store.clone(), &options.data);
    let (identities, problem) = recovery::peers_folder(&options, member.join_request().is_some())?;
    for what in findings.into_iter().chain(problem) {
        shared.inbox.post(Event::DamageFound { what });
    }
    let store = Store::new(recovered.snapshots, shared.clone());
    let (fetches, reader_thread) = start_reader(&options, recovered.writer.index(), archive.as_ref(), shared.clone())?;
    let folder = recovered.writer.folder_number(&options);
    let (scrubs, stopped) = mpsc::channel();
    let scrubber = Scrubber::new(&options.data, recovered.writer.index(), store.clone(), shared.clone(), stopped);
    let transport = Transport::new(&options, own.clone(), folder, release, identities, store.clone(), shared.clone());

    let listener = port.listen().map_err(cannot_listen)?;
    let handle = Handle::new(shared.clone());
    let mut tasks = JoinSet::new();
    // Catch up without waiting for a client, because the quorum may be lost by the time of the first request.
    tasks.spawn(handle.clone().until_caught_up());
    transport.follow(&tokio::runtime::Handle::current(), &member.peers());
    transport.start(listener, &mut tasks);
    let (published, follow_published) = watch::channel(shared.view.load_full());
    tasks.spawn(shared.hub.clone().follow(follow_published));

    let sync_times = recovered.writer.times();
    let (fatal, watch_fatal) = watch::channel(None);
    let kept = store.clone();
    let core = Core {
        member,
        clock,
        shared: shared.clone(),
        turns: Turns::default(),
        writes: Vec::new(),
        fetches,
        log_index: recovered.writer.index(),
        transport: transport.clone(),
        snapshot_sender: SnapshotSender::new(store.clone(), transport.clone(), shared.clone()),
        store,
        archive,
        diary: diary_sender,
        sync_times,
        runtime: tokio::runtime::Handle::current(),
        published,
        replaying,
        fatal,
        max_wait,
    };
    let diary_thread = move || diary_store.run_writer(&diary_commands);
    let (scrubbing, scrub_ended) = oneshot::channel();
    let scrub_thread = move || {
        let _until_the_end = scrubbing;
        scrubber.run();
    };
    usage::start(&options.data, &shared).map_err(StartError::Thread)?;
    memory_gauge::start(&shared).map_err(StartError::Thread)?;
    let mut threads = vec![spawn("scrub", scrub_thread)?, spawn("diary", diary_thread)?, reader_thread];
    let event_loop = StopOnDrop(shared.clone());
    for core in std::iter::repeat_n(EventLoop::new(core, recovered.writer), event_loop::THREADS) {
        threads.push(spawn("core", move || core.run())?);
    }
    info!("member {} of cluster {} started", own.name, options.ensemble);
    Ok(Running {
        handle,
        shared,
        fatal: watch_fatal,
        threads,
        tasks,
        transport,
        store: kept,
        scrubs,
        scrub_ended,
        event_loop,
    })
}

/// Starts the thread that reads the log for the member. A continuous backup reads it on its own thread.
fn start_reader(
    options: &Options,
    index: LogIndex,
    archive: Option<&AppliedQueue>,
    shared: Arc<Shared>,
) -> Result<(mpsc::Sender<raft::Fetch>, JoinHandle<()>), StartError> {
    let reader = LogReader { folder: options.data.join(LOG_FOLDER), index };
    if let Some(archive) = archive {
        archive.read_from(reader.clone());
    }
    let (sender, fetches) = mpsc::channel();
    Ok((sender, spawn("log-reader", move || reader.run(&fetches, &shared))?))
}

impl Running {
    /// A handle for front ends.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// The connections to the peer port that have not finished their handshake.
    #[must_use]
    pub fn peer_handshakes(&self) -> Arc<crate::Slots> {
        Arc::clone(&self.transport.handshakes)
    }

    /// Resolves when the member had to stop by itself, with the reason.
    pub async fn failed(&mut self) -> Fatal {
        let stopped = self.fatal.wait_for(Option::is_some).await;
        let why = stopped.ok().and_then(|why| why.clone());
        why.unwrap_or_else(|| Fatal::Failed("its event loop has ended".into()))
    }

    /// Makes [`Running::stop`] join this thread too. The thread must end by itself when the member stops.
    pub fn stops_with(&mut self, thread: JoinHandle<()>) {
        self.threads.insert(0, thread);
    }

    /// Transfers this member's leadership, and waits until no peer sends it requests any more.
    pub async fn hand_over(&self) {
        hand_over::hand_over(&self.handle).await;
    }

    /// Stops the member: transfers its leadership, replaces missing files, fails the waiting requests, and joins its threads.
    pub async fn stop(mut self) {
        self.hand_over().await;
        if self.scrubs.send(()).is_ok() {
            let _ = timeout(REPLACE_TIMEOUT, &mut self.scrub_ended).await;
        }

        drop(self.event_loop);
        drop(self.scrubs);
        self.threads.extend(self.store.close());
        for thread in self.threads.drain(..).rev() {
            // Join the event loop first, because it feeds the diary. A hanging disk must not block the exit.
            let _ = timeout(THREAD_END_TIMEOUT, tokio::task::spawn_blocking(move || thread.join())).await;
        }
        self.shared.hub.close();
        self.tasks.shutdown().await;
        self.transport.close_down().await;
    }
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, StartError> {
    threads::spawn(name, body).map_err(StartError::Thread)
}
