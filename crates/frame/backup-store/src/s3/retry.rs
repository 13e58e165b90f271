//! Retries of reads with exponential backoff, beyond the quick ones of the client.

use std::io;
use std::time::{Duration, Instant};

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// A failed request.
pub(super) struct Failure {
    pub(super) error: io::Error,
    /// The same request may succeed later.
    pub(super) may_pass: bool,
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure { error, may_pass: false }
    }
}

/// Whether a status of HTTP tells of a timeout, of throttling, or of a fault of the server.
pub(super) fn is_temporary(status: u16) -> bool {
    matches!(status, 408 | 429 | 500 | 502..=504)
}

/// The time for which one read is tried.
#[derive(Clone, Copy)]
pub(super) struct Retry(Duration);

impl Retry {
    /// A member tries its whole step again by itself.
    pub(super) const NEVER: Retry = Retry(Duration::ZERO);
    pub(super) const FOR_RESTORE: Retry = Retry(Duration::from_secs(300));

    pub(super) fn run<T>(self, mut attempt: impl FnMut() -> Result<T, Failure>) -> io::Result<T> {
        let began = Instant::now();
        let mut pause = PAUSE_MIN;
        loop {
            match attempt() {
                Err(failure) if failure.may_pass && began.elapsed() < self.0 => std::thread::sleep(pause),
                result => return result.map_err(|failure| failure.error),
            }
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}
