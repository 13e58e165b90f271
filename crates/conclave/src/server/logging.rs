//! Log output of a member, on standard error.
//!
//! Whoever has something to say leaves it in a queue, and a thread of its own writes it. So nobody waits for whoever reads
//! standard error: a journal that hangs must not hold up heartbeats.

use std::io::{self, IsTerminal as _, Write};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::Context as _;
use tracing::warn;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

/// The form of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Plain text
    Text,
    /// One JSON object per line
    Json,
}

/// The environment variable that chooses what is logged: a level, and others for single crates if need be (`info,conclave_etcd=debug`).
const FILTER: &str = "CONCLAVE_LOG";

/// Bytes of lines that wait for standard error. A line that finds no room is dropped and counted.
const WAITING_BYTES: usize = 1 << 20;

/// How long a process that ends waits for its last lines to be taken.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The log; when it is dropped, what waits is written.
pub(crate) struct Logging(Arc<Queue>);

impl Logging {
    /// A log for the lines of another process. A thread writes them to `output`.
    pub(crate) fn relay(output: impl Write + Send + 'static) -> io::Result<Logging> {
        let queue = Arc::new(Queue::default());
        let writer = queue.clone();
        std::thread::Builder::new().name("stderr".into()).spawn(move || {
            writer.serve(output, |lost| writer.push(format!("{lost} log lines dropped: {BLOCKED}\n").as_bytes()));
        })?;
        Ok(Logging(queue))
    }

    /// Adds a whole line without waiting. It is dropped and counted if too many wait.
    pub(crate) fn push(&self, line: &[u8]) {
        self.0.push(line);
    }

    /// Waits until the lines so far are written, but not for long.
    pub(crate) fn settle(&self) {
        self.0.settle(FLUSH_TIMEOUT);
    }
}

impl Drop for Logging {
    fn drop(&mut self) {
        self.settle();
    }
}

/// Starts logging to standard error.
pub(crate) fn start(format: Format) -> anyhow::Result<Logging> {
    let filter = without_s3_retries(without_tls_warnings(filter(&std::env::var(FILTER).unwrap_or_default())?));
    let queue = Arc::new(Queue::default());
    // A line that cannot be written, on a full disk for example, is lost. Telling of that in the same place panics.
    let lines = tracing_subscriber::fmt::layer().with_writer(queue.clone()).log_internal_errors(false);
    let lines = match format {
        Format::Json => lines.json().flatten_event(true).boxed(),
        Format::Text => {
            let declined = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
            lines.with_target(false).with_ansi(io::stderr().is_terminal() && !declined).boxed()
        }
    };
    tracing_subscriber::registry().with(filter).with(lines).init();

    let writer = queue.clone();
    let serve = move || writer.serve(io::stderr(), |lost| warn!("{lost} log lines dropped: {BLOCKED}"));
    std::thread::Builder::new().name("stderr".into()).spawn(serve).context("cannot start the log thread")?;

    // What led to a panic is worth more than anything else, and the process may end with it.
    let last_words = queue.clone();
    let say = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        last_words.settle(FLUSH_TIMEOUT);
        say(panic);
    }));
    Ok(Logging(queue))
}

/// Without a choice, `info`. A word that is no level would be taken for a crate, and hide all others.
fn filter(chosen: &str) -> anyhow::Result<Targets> {
    let text: String = chosen.split_whitespace().collect();
    if text.is_empty() {
        return Ok(Targets::new().with_default(LevelFilter::INFO));
    }
    // An empty word is a level for the parser, and means `error`.
    let is_known = |part: &str| {
        part.split('=').all(|word| !word.is_empty()) && (part.contains('=') || part.parse::<LevelFilter>().is_ok())
    };
    let filter = if text.split(',').all(is_known) { text.parse().ok() } else { None };
    filter.with_context(|| format!("invalid {FILTER} = {chosen:?}: use error, warn, info or debug"))
}

/// Java's clients end each TLS 1.3 connection with an alert that rustls logs as a warning. The level `debug` keeps those lines.
fn without_tls_warnings(filter: Targets) -> Targets {
    let is_shown = |level| filter.would_enable("rustls", &level);
    if is_shown(tracing::Level::WARN) && !is_shown(tracing::Level::DEBUG) {
        filter.with_target("rustls", LevelFilter::ERROR)
    } else {
        filter
    }
}

/// The S3 client logs each retry and each refused certificate, while the backup logs a fault once. The level `debug` keeps those lines.
fn without_s3_retries(filter: Targets) -> Targets {
    ["object_store", "rustls_platform_verifier"].into_iter().fold(filter, |filter, target| {
        let is_wanted = filter.would_enable(target, &tracing::Level::DEBUG);
        if is_wanted { filter } else { filter.with_target(target, LevelFilter::OFF) }
    })
}

const BLOCKED: &str = "standard error was blocked";

/// Lines on their way to standard error.
#[derive(Default)]
struct Queue {
    lines: Mutex<Lines>,
    changed: Condvar,
}

#[derive(Default)]
struct Lines {
    waiting: Vec<u8>,
    /// Lines that found no room since the last ones were taken.
    dropped: u64,
    /// Some were taken and are not written yet.
    writing: bool,
}

impl Queue {
    fn push(&self, line: &[u8]) {
        let mut lines = self.lock();
        if lines.waiting.len() + line.len() > WAITING_BYTES {
            lines.dropped += 1;
            return;
        }
        lines.waiting.extend_from_slice(line);
        self.changed.notify_all();
    }

    /// Writes what comes, for ever, and tells how many lines were dropped as soon as it goes on.
    fn serve(&self, mut output: impl Write, tell: impl Fn(u64)) {
        loop {
            let (lines, dropped) = self.next();
            // A line that cannot be written is lost: there is no other place to say so.
            let _ = output.write_all(&lines);
            if dropped > 0 {
                tell(dropped);
            }
        }
    }

    /// The lines that wait, and how many found no room behind them.
    fn next(&self) -> (Vec<u8>, u64) {
        let mut lines = self.lock();
        lines.writing = false;
        self.changed.notify_all();
        let mut lines = self.changed.wait_while(lines, |lines| lines.waiting.is_empty()).expect(SOUND);
        lines.writing = true;
        (std::mem::take(&mut lines.waiting), std::mem::take(&mut lines.dropped))
    }

    /// Waits until everything is written, at most so long.
    fn settle(&self, time_limit: Duration) {
        let is_busy = |lines: &mut Lines| lines.writing || !lines.waiting.is_empty();
        drop(self.changed.wait_timeout_while(self.lock(), time_limit, is_busy).expect(SOUND));
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().expect(SOUND)
    }
}

const SOUND: &str = "no holder of the log's queue panics";

/// Each call brings one whole line.
impl Write for &Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    #[test]
    fn levels_are_read_as_people_type_them() {
        let chosen = |text: &str| filter(text).map(|filter| filter.to_string());
        assert_eq!([chosen("").unwrap(), chosen(" Info ").unwrap()], ["info", "info"]);
        let both = filter("warn, conclave_node=debug").unwrap();
        assert!(both.would_enable("conclave_node::shell", &tracing::Level::DEBUG));
        assert!(!both.would_enable("conclave_etcd", &tracing::Level::INFO));
        for wrong in ["verbose", "info,", "conclave=", "a=b=c"] {
            let problem = chosen(wrong).unwrap_err().to_string();
            assert_eq!(problem, format!("invalid CONCLAVE_LOG = {wrong:?}: use error, warn, info or debug"));
        }
    }

    #[test]
    fn warnings_of_the_tls_library_need_the_level_debug() {
        let warns =
            |text, target| without_tls_warnings(filter(text).unwrap()).would_enable(target, &tracing::Level::WARN);
        assert!(!warns("", "rustls::common_state") && warns("", "conclave_frontend"));
        assert!(warns("debug", "rustls::common_state") && warns("info,rustls=debug", "rustls::common_state"));
    }

    /// Shows what it was given, and hangs until it may go on.
    struct BlockingWriter {
        allowed: Receiver<()>,
        taken: Sender<Vec<u8>>,
    }

    impl Write for BlockingWriter {
        fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
            self.taken.send(piece.to_vec()).map_err(io::Error::other)?;
            self.allowed.recv().map_err(io::Error::other)?;
            Ok(piece.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn nobody_waits_for_a_reader_that_hangs_and_what_was_lost_is_told_when_it_goes_on() {
        let queue = Arc::new(Queue::default());
        let (allow, allowed) = channel();
        let (taken, written) = channel();
        let (tell, told) = channel();
        let writer = queue.clone();
        std::thread::spawn(move || {
            writer.serve(BlockingWriter { allowed, taken }, |lost| tell.send(lost).expect("the test listens"));
        });
        queue.push(b"first\n");
        assert_eq!(written.recv_timeout(TIMEOUT).unwrap(), b"first\n");
        // What comes now waits, as far as there is room.
        let line = vec![b'x'; WAITING_BYTES / 4];
        for _ in 0..7 {
            queue.push(&line);
        }
        allow.send(()).unwrap();
        assert_eq!(written.recv_timeout(TIMEOUT).unwrap().len(), WAITING_BYTES);
        allow.send(()).unwrap();
        assert_eq!(told.recv_timeout(TIMEOUT).unwrap(), 3);
        queue.settle(TIMEOUT);
        assert!(!queue.lock().writing && queue.lock().waiting.is_empty());
    }
}
