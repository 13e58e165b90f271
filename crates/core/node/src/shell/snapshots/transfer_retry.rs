//! Retry and resumption of a snapshot transfer over connections that break, as plain values. The shell and the simulator
//! both use them. It may not know connections, files or time.

/// So many attempts in a row that got nothing across end a way; it begins anew when the leader asks for it.
const ATTEMPTS_WITHOUT_PROGRESS: u32 = 5;

/// The sender's side: how far the attempts got so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct TransferAttempts {
    reached: u64,
    vain: u32,
}

impl TransferAttempts {
    /// An attempt broke when so many bytes were across. True if another one is to be made.
    #[must_use]
    pub fn broke(&mut self, at: u64) -> bool {
        self.vain = if at > self.reached { 0 } else { self.vain + 1 };
        self.reached = self.reached.max(at);
        self.vain < ATTEMPTS_WITHOUT_PROGRESS
    }
}

/// The receiver's side: the beginning of a file, kept while its connection is broken.
#[derive(Clone, Debug)]
pub struct PartialSnapshot<F> {
    length: u64,
    mark: u64,
    file: F,
    at: u64,
}

impl<F> PartialSnapshot<F> {
    /// Nothing was received yet of a file of this length and with this mark.
    pub fn new(length: u64, mark: u64, file: F) -> PartialSnapshot<F> {
        PartialSnapshot { length, mark, file, at: 0 }
    }

    /// This beginning, if it is one of the file that is announced now.
    #[must_use]
    pub fn of(self, length: u64, mark: u64) -> Option<PartialSnapshot<F>> {
        Some(self).filter(|partial| (partial.length, partial.mark) == (length, mark))
    }

    /// Where it goes on.
    pub fn at(&self) -> u64 {
        self.at
    }

    /// How long the whole is.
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

    /// The file alone.
    pub fn into_file(self) -> F {
        self.file
    }

    /// So many bytes more are in the file.
    pub fn received(&mut self, bytes: u64) {
        self.at += bytes.min(self.left());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_go_on_as_long_as_something_gets_across() {
        let mut attempts = TransferAttempts::default();
        for at in 1..20 {
            assert!(attempts.broke(at * 100));
        }
        let vain = (0..).take_while(|_| attempts.broke(1900)).count();
        assert_eq!(vain, 4, "the fifth in vain is the last");
    }

    #[test]
    fn a_beginning_goes_on_only_as_a_part_of_the_same_file() {
        let mut partial = PartialSnapshot::new(100, 7, ());
        partial.received(40);
        assert_eq!((partial.at(), partial.left()), (40, 60));
        assert!(partial.clone().of(100, 8).is_none() && partial.clone().of(99, 7).is_none());
        assert_eq!(partial.of(100, 7).map(|partial| partial.at()), Some(40));
    }
}
