//! The panic hook: a panic aborts the process, unless it is in a protocol's code.
//!
//! The hook does not catch anything. Tokio ends the task of a connection, the member rolls a decision back, and
//! [`crate::server::supervisor`] starts a server again.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::{PanicHookInfo, set_hook, take_hook};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use frontend::Scope;
use tracing::error;

use super::scopes::Scopes;

/// After a panic in these crates, the member's own data may be wrong.
const MEMBER_CRATES: [&str; 5] = ["raft", "log", "state", "member", "node"];

/// Every panic aborts the process from now on, after its message.
pub(crate) fn abort_on_panic() {
    let print = take_hook();
    set_hook(Box::new(move |panic| {
        print(panic);
        std::process::abort();
    }));
}

/// Panics in the code of protocols are logged and counted from now on, and unwind. Others go to the hook that is installed.
pub(crate) fn contain(scopes: Arc<Scopes>) {
    let abort = take_hook();
    set_hook(Box::new(move |panic| {
        let deciding = node::deciding_protocol().map(|protocol| Arc::clone(scopes.of(protocol)));
        match deciding.or_else(Scope::current) {
            Some(scope) if !panic.location().is_some_and(|location| is_members(location.file())) => {
                report(&scope, panic);
            }
            _ => abort(panic),
        }
    }));
}

/// Whether a source file belongs to one of [`MEMBER_CRATES`].
fn is_members(file: &str) -> bool {
    let mut folders = file.split('/').skip_while(|folder| *folder != "crates");
    folders.nth(1) == Some("core") && folders.next().is_some_and(|name| MEMBER_CRATES.contains(&name))
}

fn report(scope: &Scope, panic: &PanicHookInfo<'_>) {
    let panics = scope.panics.fetch_add(1, Ordering::Relaxed) + 1;
    let message = panic.payload_as_str().unwrap_or_default();
    // An earlier panic held a lock that the connections share. All of them would fail until the server has new locks.
    if message.contains("PoisonError") {
        scope.broken.notify_waiters();
    }
    if scope.panic_lines.allows(Instant::now()) {
        let backtrace = Some(Backtrace::capture()).filter(|trace| trace.status() == BacktraceStatus::Captured);
        let location = panic.location().map(ToString::to_string);
        let backtrace = backtrace.map(|trace| trace.to_string());
        error!(location, panics, backtrace, "panic in {}, the member continues: {message:.1000}", scope.name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_member_are_told_from_those_of_protocols_and_libraries() {
        for file in
            ["crates/core/state/src/tree/node.rs", "crates/core/node/src/hub.rs", "/build/crates/core/log/src/lib.rs"]
        {
            assert!(is_members(file), "{file}");
        }
        for file in [
            file!(),
            "crates/frame/frontend/src/log/mod.rs",
            "/registry/log-0.4.28/src/lib.rs",
            "library/core/src/node.rs",
        ] {
            assert!(!is_members(file), "{file}");
        }
        assert!(file!().starts_with("crates/"), "the compiler names files from the workspace's root");
        let crates = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../core");
        assert!(MEMBER_CRATES.iter().all(|name| crates.join(name).is_dir()));
    }
}
