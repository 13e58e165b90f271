//! Which protocol's code runs on this thread, for the hook that sees a panic. It may not know what the hook does.

use std::cell::Cell;

use crate::ProtocolId;

thread_local! {
    static DECIDING: Cell<Option<ProtocolId>> = const { Cell::new(None) };
}

/// The protocol whose decision runs on this thread. A panic in it is rolled back.
#[must_use]
pub fn deciding_protocol() -> Option<ProtocolId> {
    DECIDING.get()
}
