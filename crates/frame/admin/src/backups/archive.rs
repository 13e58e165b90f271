//! `/backup`: the place of the member's continuous backup, and the spans that can be restored from it.
//!
//! The folder may be large, or on a machine that is down. So one thread lists it, and an answer has the last listing.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::response::Json;
use backup::{ArchiveSpan, ArchiveSpans, BackupOptions, RestorePoint};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::text::time_format;
use crate::{Admin, Shared};

/// An answer waits this long for a listing that is under way.
const WAIT: Duration = Duration::from_millis(50);
/// The shortest pause between two listings.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest pause, so that a folder that hung is listed again soon.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pause is this multiple of the time that the last listing took.
const PAUSE_FACTOR: u32 = 20;
/// The newest spans that are listed.
const SPANS_MAX: usize = 32;

/// The answer of `/backup`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveReport {
    /// The member's name.
    pub member: String,
    /// `None` without `backup.folder` and `backup.url`.
    pub archive: Option<Archive>,
}

/// The continuous backup of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// The absolute path of `backup.folder`, or the URL below `backup.url`.
    pub folder: String,
    /// `backup.flush_interval`.
    pub flush_interval_milliseconds: u64,
    /// `backup.keep`; 0 keeps everything.
    pub keep_milliseconds: u64,
    /// `None` until the first listing ends.
    pub content: Option<Content>,
}

/// One listing of the folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The time at which it began.
    pub listed_unix_milliseconds: u64,
    /// The reason why the folder cannot be listed.
    pub error: Option<String>,
    /// The size of all files.
    pub bytes: u64,
    /// The newest spans, the oldest first. There is a gap between two spans of one cluster.
    pub spans: Vec<Span>,
    /// The number of older spans.
    pub spans_left_out: usize,
}

/// A part of the backup without a gap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The cluster's ID, as `conclave restore --ensemble` takes it.
    pub ensemble_id: String,
    /// Its first moment.
    pub start: Moment,
    /// Its last change.
    pub end: Moment,
    /// The number of its full copies.
    pub snapshots: u64,
    /// The error of a file at one of its ends. The other files are not checked.
    pub problem: Option<String>,
}

/// A moment that can be restored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// Its revision.
    pub revision: u64,
    /// The leader's time; 0 before the first change of the cluster.
    pub unix_milliseconds: u64,
}

impl From<ArchiveSpan> for Span {
    fn from(span: ArchiveSpan) -> Span {
        let moment = |RestorePoint { revision, unix_milliseconds, .. }| Moment { revision, unix_milliseconds };
        let ArchiveSpan { ensemble_id, start, end, snapshots, problem } = span;
        Span { ensemble_id: format!("{ensemble_id:016x}"), start: moment(start), end: moment(end), snapshots, problem }
    }
}

impl Content {
    /// Waits for the store.
    fn read(options: &BackupOptions) -> io::Result<Content> {
        let ArchiveSpans { spans, left_out: spans_left_out, listed_bytes } = backup::archive_spans(options, SPANS_MAX)?;
        let files = options.place.path().map(std::fs::read_dir).transpose()?.into_iter().flatten();
        // The member deletes expired files meanwhile.
        let sizes = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
        let bytes = sizes.fold(listed_bytes, u64::saturating_add);
        let spans = spans.into_iter().map(Span::from).collect();
        Ok(Content { bytes, spans, spans_left_out, ..Content::default() })
    }
}

/// The last listing, and the start of the next one.
#[derive(Default)]
pub(crate) struct Listing(Arc<watch::Sender<Latest>>);

#[derive(Default)]
struct Latest {
    content: Option<Content>,
    is_under_way: bool,
    paused_until: Option<Instant>,
}

impl Listing {
    /// Starts `read` if a listing is due, and returns the newest one after at most `wait`.
    async fn get(
        &self,
        wait: Duration,
        read: impl FnOnce() -> io::Result<Content> + Send + 'static,
    ) -> Option<Content> {
        let is_due = self.0.send_if_modified(|latest| {
            let is_due = !latest.is_under_way && latest.paused_until.is_none_or(|end| end <= Instant::now());
            latest.is_under_way |= is_due;
            is_due
        });
        if is_due {
            let latest = Arc::clone(&self.0);
            let began = (Instant::now(), time_format::now());
            // A runtime waits for its blocking threads at the shutdown, and this one may hang.
            let thread = std::thread::Builder::new().name("backup-list".to_owned()).spawn(move || {
                node::lower_priority();
                finish(&latest, began, read());
            });
            if let Err(error) = thread {
                finish(&self.0, began, Err(error));
            }
        }

        let mut changes = self.0.subscribe();
        drop(timeout(wait, changes.wait_for(|latest| !latest.is_under_way)).await);
        self.0.borrow().content.clone()
    }
}

fn finish(
    latest: &watch::Sender<Latest>,
    (began, listed_unix_milliseconds): (Instant, u64),
    read: io::Result<Content>,
) {
    let content = read.unwrap_or_else(|error| Content { error: Some(error.to_string()), ..Content::default() });
    let pause = (began.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
    latest.send_replace(Latest {
        content: Some(Content { listed_unix_milliseconds, ..content }),
        is_under_way: false,
        paused_until: Some(Instant::now() + pause),
    });
}

impl Admin {
    /// The answer of `/backup`. It needs no leader, and waits at most 50 ms for the folder.
    pub async fn archive(&self) -> ArchiveReport {
        let member = self.member.clone();
        let Some(options) = self.host.options.backup.clone() else {
            return ArchiveReport { member, archive: None };
        };
        let milliseconds = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let folder = options.place.path().and_then(|folder| std::path::absolute(folder).ok());
        let archive = Archive {
            folder: folder.map_or_else(|| options.place.to_string(), |folder| folder.display().to_string()),
            flush_interval_milliseconds: milliseconds(options.flush_interval),
            keep_milliseconds: milliseconds(options.keep),
            content: self.archive.get(WAIT, move || Content::read(&options)).await,
        };
        ArchiveReport { member, archive: Some(archive) }
    }
}

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Json<ArchiveReport> {
    Json(shared.admin.archive().await)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn a_folder_that_hangs_delays_no_answer_and_is_listed_once() {
        let listing = Listing::default();
        let (release, released) = std::sync::mpsc::channel();
        let hanging = move || Ok(Content { bytes: released.recv().unwrap(), ..Content::default() });
        assert_eq!(listing.get(Duration::ZERO, hanging).await, None);
        assert_eq!(listing.get(Duration::ZERO, || Ok(Content::default())).await, None);
        release.send(7).unwrap();
        let mut changes = listing.0.subscribe();
        let latest = changes.wait_for(|latest| !latest.is_under_way).await.unwrap();
        assert_eq!(latest.content.as_ref().unwrap().bytes, 7);
    }

    #[tokio::test]
    async fn a_missing_folder_is_an_error_of_the_listing() {
        let options =
            BackupOptions { place: backup::Place::folder("no/such/folder".as_ref()), ..BackupOptions::default() };
        let content = Listing::default().get(LONG, move || Content::read(&options)).await.unwrap();
        assert!(content.error.is_some() && content.spans.is_empty() && content.listed_unix_milliseconds > 0);
    }
}
