//! Panics and stalls that tests of real processes ask for, in any protocol and without its help. Debug builds only.

use std::panic::{catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use node::{Context, LeaseRenewal, Protocol, ProtocolId, Step};
use state::{LeaseId, State, TableId, TableSpec, Transaction};
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};

use crate::{BoxFuture, Scope};

const ASKED: &str = "a test asked for this panic";

/// The places where a protocol can be made to panic.
#[derive(Debug, Default)]
pub struct Faults {
    /// In its next decision, after the writes.
    pub decision: Fault,
    /// In the task of its next connection.
    pub connection: Fault,
    /// In the task of its next connection, at a poisoned lock.
    pub poison: Fault,
    /// In its next page on the admin address.
    pub page: Fault,
    /// In its main task, at once.
    pub serving: Notify,
    /// In the member's code on one of its threads, at once.
    pub member: Notify,
    block: Notify,
    blocked: Notify,
}

impl Faults {
    /// Blocks all worker threads of the protocol for ever, and returns when they are blocked.
    pub async fn block_threads(&self) {
        self.block.notify_one();
        self.blocked.notified().await;
    }
}

/// One panic on demand.
#[derive(Debug, Default)]
pub struct Fault(AtomicBool);

impl Fault {
    /// The next [`Fault::trigger`] panics.
    pub fn arm(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// # Panics
    /// Once after each [`Fault::arm`].
    #[track_caller]
    pub fn trigger(&self) {
        assert!(!self.take(), "{ASKED}");
    }

    fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// The main task of a protocol, with [`Faults::serving`] and [`Faults::block_threads`].
pub async fn with_serving_fault(work: BoxFuture<'static, ()>, scope: Arc<Scope>) {
    tokio::select! {
        () = work => {}
        () = scope.faults.serving.notified() => panic!("{ASKED}"),
        () = scope.faults.member.notified() => node::panic_on_demand(),
        () = scope.faults.block.notified() => {
            let runtime = Handle::current();
            let scope = Arc::clone(&scope);
            // From another thread: a task that a worker spawns may wait for that very worker.
            std::thread::spawn(move || block_workers(&runtime, &scope));
            std::future::pending::<()>().await;
        }
    }
}

fn block_workers(runtime: &Handle, scope: &Scope) {
    for _ in 0..runtime.metrics().num_workers() {
        let (started, has_started) = oneshot::channel();
        runtime.spawn(async move {
            let _ = started.send(());
            loop {
                std::thread::park();
            }
        });
        // It fails only if the member stops.
        let _ = has_started.blocking_recv();
    }
    scope.faults.blocked.notify_one();
}

/// The panic that a test wants in place of a connection's task. Other tasks are not wrapped, because that would double their size.
pub(crate) fn connection_fault() -> Option<fn()> {
    let faults = &Scope::current()?.faults;
    if faults.connection.take() {
        return Some(|| panic!("{ASKED}"));
    }
    faults.poison.take().then_some(|| {
        let lock = Mutex::new(());
        let _ = catch_unwind(|| {
            let _held = lock.lock();
            resume_unwind(Box::new(()))
        });
        drop(lock.lock().expect(ASKED));
    })
}

/// A protocol's decisions, with [`Faults::decision`].
#[must_use]
pub fn with_decision_fault(protocol: &Arc<dyn Protocol>, scope: &Arc<Scope>) -> Arc<dyn Protocol> {
    Arc::new(Faulty { protocol: Arc::clone(protocol), scope: Arc::clone(scope) })
}

struct Faulty {
    protocol: Arc<dyn Protocol>,
    scope: Arc<Scope>,
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide the protocol's own")]
impl Protocol for Faulty {
    fn id(&self) -> ProtocolId {
        self.protocol.id()
    }

    fn tables(&self) -> &'static [TableSpec] {
        self.protocol.tables()
    }

    fn cache_tables(&self) -> &'static [TableId] {
        self.protocol.cache_tables()
    }

    fn old_version_tables(&self) -> &'static [TableSpec] {
        self.protocol.old_version_tables()
    }

    fn drop_old_versions(&self, transaction: &mut Transaction<'_>, kept_bytes: u64, floor_bytes: u64) {
        self.protocol.drop_old_versions(transaction, kept_bytes, floor_bytes);
    }

    fn note_restore(&self, transaction: &mut Transaction<'_>) {
        self.protocol.note_restore(transaction);
    }

    fn serves_old_revisions(&self) -> bool {
        self.protocol.serves_old_revisions()
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        self.protocol.lease_renewal()
    }

    fn fixed_end(&self, state: &State, lease: LeaseId) -> Option<u64> {
        self.protocol.fixed_end(state, lease)
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let reply = self.protocol.prepare(context, transaction, request);
        self.after(request);
        reply
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        let step = self.protocol.step(context, transaction, request, cursor);
        self.after(request);
        step
    }

    fn is_urgent(&self, request: &[u8]) -> bool {
        self.protocol.is_urgent(request)
    }

    fn writes_other_tables(&self) -> bool {
        self.protocol.writes_other_tables()
    }

    fn is_essential(&self, request: &[u8]) -> bool {
        self.protocol.is_essential(request)
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        self.protocol.expire(context, transaction, lease);
    }
}

impl Faulty {
    /// Heartbeats come at any time, and would take the panic from the test's request.
    fn after(&self, request: &[u8]) {
        if !self.protocol.is_urgent(request) {
            self.scope.faults.decision.trigger();
        }
    }
}
