//! Capture of the log of all members in this process. The test runner shows a test's lines if it fails.

use std::io::{self, Write};
use std::sync::{LazyLock, Once};

use tokio::sync::watch::Sender;
use tokio::time::timeout;
use tracing_subscriber::fmt::TestWriter;

use crate::WAIT_TIMEOUT;

static LOG: LazyLock<Sender<String>> = LazyLock::new(Sender::default);

struct Appender;

impl Write for Appender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.send_modify(|log| log.push_str(&String::from_utf8_lossy(bytes)));
        TestWriter::new().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Captures the log from now on. [`Plan::start`](crate::Plan::start) calls it.
pub fn capture_log() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| tracing_subscriber::fmt().with_ansi(false).with_writer(|| Appender).init());
}

/// Waits for a log line with all of these parts. Tests of one process share the log, so one part should be unique to the test.
pub async fn line_with(parts: &[&str]) {
    let mut log = LOG.subscribe();
    let logged = log.wait_for(|log| log.lines().any(|line| parts.iter().all(|part| line.contains(part))));
    let is_logged = timeout(WAIT_TIMEOUT, logged).await.is_ok();
    assert!(is_logged, "no log line has {parts:?}");
}
