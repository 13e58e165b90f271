//! Safety properties by name: those of the thesis (figure 3.2), and those of reads and disks.

use std::fmt::{self, Display, Formatter};

/// A property that holds under all faults. The message of an assertion that checks it begins with its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum SafetyProperty {
    /// Each term has at most one leader.
    OneLeaderPerTerm,
    /// Two logs that hold the same entry hold the same entries before it.
    LogMatching,
    /// A leader has all entries that were committed in earlier terms.
    LeaderCompleteness,
    /// All members apply the same entry at each index.
    StateMachineSafety,
    /// When a leader says that an entry is committed, the disks of a majority hold it.
    CommittedIsDurable,
    /// An entry that was reported as committed stays on the disks of a majority.
    AcknowledgedSurvives,
    /// The index of a read covers every entry that any member applied before the read began.
    FreshReads,
    /// A proposal that is reported as overwritten is never applied.
    RefusedIsRefused,
    /// The disk holds every entry that the member considers durable, and the pending writes make it equal to the log.
    MirrorEqualsDisk,
}

impl SafetyProperty {
    /// All properties.
    pub const ALL: [Self; 9] = [
        Self::OneLeaderPerTerm,
        Self::LogMatching,
        Self::LeaderCompleteness,
        Self::StateMachineSafety,
        Self::CommittedIsDurable,
        Self::AcknowledgedSurvives,
        Self::FreshReads,
        Self::RefusedIsRefused,
        Self::MirrorEqualsDisk,
    ];

    /// The name that begins the messages of its assertions.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OneLeaderPerTerm => "one leader per term",
            Self::LogMatching => "log matching",
            Self::LeaderCompleteness => "leader completeness",
            Self::StateMachineSafety => "state-machine safety",
            Self::CommittedIsDurable => "what is committed is durable on a majority",
            Self::AcknowledgedSurvives => "an acknowledged entry survives",
            Self::FreshReads => "reads are not stale",
            Self::RefusedIsRefused => "what is refused stays refused",
            Self::MirrorEqualsDisk => "the durable mirror equals the disk",
        }
    }

    /// The property that the message of a failed assertion names, if any.
    #[must_use]
    pub fn broken_by(assertion: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|property| assertion.starts_with(property.name()))
    }
}

impl Display for SafetyProperty {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
