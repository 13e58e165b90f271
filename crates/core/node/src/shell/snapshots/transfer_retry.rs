//! Retry and resumption of a snapshot transfer over connections that break. These types do no I/O, so the simulator
//! uses them too.

/// A transfer fails after this many consecutive attempts without progress. The leader may then start a new one.
const ATTEMPTS_WITHOUT_PROGRESS: u32 = 5;

/// The sender's progress over all attempts of one transfer.
#[derive(Clone, Copy, Debug, Default)]
pub struct TransferAttempts {
    /// The highest byte offset that any attempt has reached.
    reached: u64,
    without_progress: u32,
}

impl TransferAttempts {
    /// Records an attempt that failed at byte offset `at`. Returns whether to retry.
    #[must_use]
    pub fn record_failure(&mut self, at: u64) -> bool {
        self.without_progress = if at > self.reached { 0 } else { self.without_progress + 1 };
        self.reached = self.reached.max(at);
        self.without_progress < ATTEMPTS_WITHOUT_PROGRESS
    }
}

/// The receiver's partial file, which is kept while the connection is broken.
#[derive(Clone, Debug)]
pub struct PartialSnapshot<F> {
    length: u64,
    mark: u64,
    file: F,
    at: u64,
}

impl<F> PartialSnapshot<F> {
    /// An empty file for a snapshot of `length` bytes. `mark` is the snapshot's last eight bytes, which identify it.
    pub fn new(length: u64, mark: u64, file: F) -> PartialSnapshot<F> {
        PartialSnapshot { length, mark, file, at: 0 }
    }

    /// Returns this partial file if it belongs to the snapshot with this length and mark.
    #[must_use]
    pub fn of(self, length: u64, mark: u64) -> Option<PartialSnapshot<F>> {
        Some(self).filter(|partial| (partial.length, partial.mark) == (length, mark))
    }

    /// The number of received bytes, which is the offset at which the transfer resumes.
    pub fn at(&self) -> u64 {
        self.at
    }

    /// The size of the complete file in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// How many bytes are still to come.
    pub fn left(&self) -> u64 {
        self.length - self.at
    }

    /// The file.
    pub fn file(&self) -> &F {
        &self.file
    }

    /// The file, to be written to.
    pub fn file_mut(&mut self) -> &mut F {
        &mut self.file
    }

    /// Takes the file out.
    pub fn into_file(self) -> F {
        self.file
    }

    /// Records that `bytes` more are written.
    pub fn received(&mut self, bytes: u64) {
        self.at += bytes.min(self.left());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_is_retried_while_it_makes_progress() {
        let mut attempts = TransferAttempts::default();
        for at in 1..20 {
            assert!(attempts.record_failure(at * 100));
        }
        let without_progress = (0..).take_while(|_| attempts.record_failure(1900)).count();
        assert_eq!(without_progress, 4, "the fifth attempt without progress is the last");
    }

    #[test]
    fn a_partial_file_resumes_only_the_same_snapshot() {
        let mut partial = PartialSnapshot::new(100, 7, ());
        partial.received(40);
        assert_eq!((partial.at(), partial.left()), (40, 60));
        assert!(partial.clone().of(100, 8).is_none() && partial.clone().of(99, 7).is_none());
        assert_eq!(partial.of(100, 7).map(|partial| partial.at()), Some(40));
    }
}
