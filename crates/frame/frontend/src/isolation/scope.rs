//! The scope of a protocol: its threads, its connections and its panics, which the program tracks without its help.
//!
//! Each thread of a protocol is in its [`Scope`]. So [`crate::Incoming`] finds the protocol's limits, and the panic hook finds its counter.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;

use crate::liveness::unreachable_clients::ClientPaths;
use crate::ports::connection_budget::ConnectionShare;
use crate::security::credentials::LoginLimit;

thread_local! {
    static CURRENT: OnceCell<Arc<Scope>> = const { OnceCell::new() };
}

/// One protocol in one process.
#[derive(Debug)]
pub struct Scope {
    /// The protocol's name.
    pub name: &'static str,
    /// Its share of the connections of all protocols.
    pub connections: Arc<ConnectionShare>,
    /// The connections that a limit has refused. They have no meter.
    pub refused_connections: node::LimitRefusals,
    /// The paths to its clients.
    pub paths: ClientPaths,
    /// How long a new connection may be silent.
    pub first_byte_timeout: Duration,
    /// Its failed logins.
    pub logins: LoginLimit,
    /// Panics in its code since the start.
    pub panics: AtomicU64,
    /// Limits the log lines about them.
    pub panic_lines: node::LogThrottle,
    /// Tells the program that the protocol's server must start again.
    pub broken: Notify,
    /// Panics that tests ask for.
    #[cfg(debug_assertions)]
    pub faults: crate::isolation::faults::Faults,
}

impl Scope {
    /// The scope of a protocol that has no thread yet.
    #[must_use]
    pub fn new(name: &'static str, connections: Arc<ConnectionShare>, first_byte_timeout: Duration) -> Arc<Scope> {
        Scope::with_logins(name, connections, first_byte_timeout, LoginLimit::new(0))
    }

    /// The same with a limit on failed logins.
    #[must_use]
    pub fn with_logins(
        name: &'static str,
        connections: Arc<ConnectionShare>,
        first_byte_timeout: Duration,
        logins: LoginLimit,
    ) -> Arc<Scope> {
        Arc::new(Scope {
            name,
            connections,
            refused_connections: node::LimitRefusals::default(),
            paths: ClientPaths::default(),
            first_byte_timeout,
            logins,
            panics: AtomicU64::new(0),
            panic_lines: node::LogThrottle::default(),
            broken: Notify::new(),
            #[cfg(debug_assertions)]
            faults: crate::isolation::faults::Faults::default(),
        })
    }

    /// The scope of this thread. The member's own threads have none.
    #[must_use]
    pub fn current() -> Option<Arc<Scope>> {
        CURRENT.try_with(|current| current.get().cloned()).ok().flatten()
    }

    /// This new thread runs only this protocol's code, until it ends.
    pub fn enter(self: &Arc<Scope>) {
        CURRENT.with(|current| assert!(current.set(Arc::clone(self)).is_ok(), "a thread enters one scope"));
    }

    /// Panics in its code since the start.
    #[must_use]
    pub fn panic_count(&self) -> u64 {
        self.panics.load(Ordering::Relaxed)
    }
}

/// Wraps the body of a thread that a protocol starts itself. A panic in it then ends that thread, and not the process.
pub fn inherit_scope<T>(body: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let scope = Scope::current();
    move || {
        if let Some(scope) = scope {
            scope.enter();
        }
        body()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConnectionBudget;

    #[test]
    fn only_a_wrapped_thread_inherits_the_scope() {
        let name = || Scope::current().map(|scope| scope.name);
        let names = std::thread::spawn(move || {
            Scope::new("test", ConnectionBudget::new(16, 1, "").share(), Duration::MAX).enter();
            [std::thread::spawn(inherit_scope(name)), std::thread::spawn(name)].map(|thread| thread.join().unwrap())
        });
        assert_eq!(names.join().unwrap(), [Some("test"), None]);
    }
}
