//! Deliberate defects, which show that the invariant checks can fail. They break the simulated environment, never the
//! code under test.

/// One deliberate defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// Disks report writes as durable before they are.
    AcknowledgeBeforeSync,
    /// Disks report writes as durable and never write them.
    NeverWrite,
    /// Leaders answer their own clients when an entry is appended, not when it is committed.
    ReplyEarly,
    /// Every request is handed to its member twice.
    SubmitTwice,
    /// Some replies are sent twice.
    AnswerTwice,
    /// A member serves a read from its own state, without a barrier at the leader.
    StaleBarriers,
    /// Clocks run much faster than any real one.
    RacingClocks,
    /// An open connection loses some messages.
    LossyLanes,
    /// Votes are sent but never written to the disk.
    ForgetVotes,
}
