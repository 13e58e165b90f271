//! Limit on the open files and sockets of this process.

use rustix::process::{Resource, getrlimit};

/// Open files and sockets, and the most that there may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenFiles {
    pub(crate) open: u64,
    pub(crate) limit: u64,
}

/// With fewer than these, the clients of one busy service can reach the limit.
const FEW: u64 = 8192;

/// Raises the limit as far as the system allows it to this user.
///
/// Each client is an open file. [`node::FileBudget`] keeps a part of the limit for the log, and clients beyond the rest are refused.
pub(crate) fn raise_limit() {
    // Where this is refused the limit stays as it is, and the advice below names it.
    let _ = os::raise_open_files_limit();
}

impl OpenFiles {
    /// As it is now.
    pub(crate) fn now() -> OpenFiles {
        let open = std::fs::read_dir("/proc/self/fd").map_or(0, |files| files.count() as u64);
        OpenFiles { open, limit: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) }
    }

    /// What to do about a limit that is low.
    pub(crate) fn advice(self) -> Option<String> {
        let OpenFiles { limit, .. } = self;
        if limit >= FEW {
            return None;
        }

        Some(format!(
            "too few open files: the limit is {limit}, and each client needs one. Allow {FEW} or more: LimitNOFILE= (systemd) or \
             `ulimit -n`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_limit_is_named_with_the_knob_and_a_high_one_is_not() {
        let advice = OpenFiles { open: 3, limit: 1024 }.advice().unwrap();
        assert!(advice.contains("the limit is 1024") && advice.contains("LimitNOFILE="), "{advice}");
        assert_eq!(OpenFiles { open: 3, limit: 8192 }.advice(), None);
    }

    #[test]
    fn open_files_are_counted() {
        let before = OpenFiles::now();
        assert!(before.open > 0 && before.open <= before.limit, "{before:?}");
    }
}
