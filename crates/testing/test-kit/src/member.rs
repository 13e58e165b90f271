//! Start, stop and status of a member in the test's process.

use std::pin::Pin;
use std::sync::Arc;

use frontend::{BoxFuture, Listen, OpenContext, Pages, ProtocolView, bind};
use node::{Handle, MemberRole, Running, Status};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::{Plan, WAIT_TIMEOUT, capture_log, eventually};

/// A boxed future is compiled once, here. The body of an `async fn` is compiled in each crate that awaits it.
type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Awaits `work`, and panics after [`WAIT_TIMEOUT`].
pub async fn within<T>(work: impl Future<Output = T>) -> T {
    timeout(WAIT_TIMEOUT, work).await.expect("the event comes within the timeout of a test")
}

/// Waits for a status of a member. After [`WAIT_TIMEOUT`], it panics with the event and the last status.
pub async fn wait_for_status(handle: &Handle, event: &str, mut wanted: impl FnMut(&Status) -> bool) -> Arc<Status> {
    let mut changes = handle.status_changes();
    let seen = timeout(WAIT_TIMEOUT, changes.wait_for(|status| wanted(status))).await;
    let Ok(Ok(status)) = seen else { panic!("{event} did not come: {:?}", handle.status()) };
    Arc::clone(&status)
}

/// A member that runs.
pub struct Member {
    /// The view of each front end of its plan.
    pub views: Vec<Arc<dyn ProtocolView>>,
    /// The pages of each front end for the admin address. A test that needs them serves them.
    pub pages: Vec<Pages>,
    /// Its front ends stop when this becomes true.
    pub shutdown: watch::Sender<bool>,
    servers: Vec<JoinHandle<()>>,
    running: Running,
    /// Its options, addresses and folder.
    pub plan: Plan,
}

impl Plan {
    /// Starts the member and opens its ports. It does not wait for a leader.
    pub fn start(&self) -> Boxed<'_, Member> {
        Box::pin(async move {
            capture_log();
            let base = self.folder();
            let encrypted_peers = self.options.encryption.is_some();
            let mut opened = Vec::new();
            for planned in &self.front_ends {
                let mut ports = Vec::new();
                for (port, address) in planned.front_end.ports.iter().zip(&planned.addresses) {
                    ports.push(bind(&Listen::at(address)).await.expect("the port is free").named(port.name));
                }
                let opening = OpenContext {
                    settings: &planned.settings,
                    base,
                    data: base,
                    ports,
                    encrypted_peers,
                    surroundings: frontend::security::access::Surroundings::default(),
                    console: &[],
                };
                opened.push((planned.front_end.open)(opening).await.expect("the settings are valid"));
            }
            let running = node::start(self.options.clone(), self.protocols.clone()).await.expect("the member starts");
            let shutdown = watch::Sender::new(false);
            let mut member = Member {
                views: Vec::new(),
                pages: Vec::new(),
                shutdown,
                servers: Vec::new(),
                running,
                plan: self.clone(),
            };
            for front_end in opened {
                let serving = front_end.serve(member.handle(), member.shutdown.subscribe()).expect("the ports listen");
                member.views.push(serving.view);
                member.pages.push(serving.pages);
                member.spawn(serving.work);
            }
            member
        })
    }
}

impl Member {
    /// Its handle.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.running.handle()
    }

    /// The address of a port of its first front end, by the port's place in the description.
    #[must_use]
    pub fn address(&self, port: usize) -> String {
        self.plan.front_ends[0].addresses[port].clone()
    }

    /// The view of its first front end.
    #[must_use]
    pub fn view(&self) -> Arc<dyn ProtocolView> {
        Arc::clone(&self.views[0])
    }

    /// Whether it is the leader now.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.handle().status().role == MemberRole::Leader
    }

    /// Makes it the leader. On a busy machine, a hand-over can give up and need another order.
    pub async fn take_over(&self) {
        let handle = self.handle();
        let id = handle.status().id;
        eventually("the hand-over", async || handle.transfer_leadership(Some(id)).await == Ok(Ok(id))).await;
    }

    /// Runs a server that the test has built. It must end by itself after [`Member::shutdown`].
    pub fn spawn(&mut self, server: BoxFuture<'static, ()>) {
        self.servers.push(tokio::spawn(server));
    }

    /// Waits until there is a leader, and this member has applied all that is committed.
    pub fn until_ready(&self) -> Boxed<'static, ()> {
        let handle = self.handle();
        Box::pin(async move {
            wait_for_status(&handle, "a leader", |status| status.can_commit).await;
            eventually("a linearizable read", async || handle.barrier().await.is_ok()).await;
            within(handle.until_caught_up()).await;
        })
    }

    /// Waits until this member has no leader and no peer. While a peer is connected, its vote can still elect this member.
    pub async fn until_alone(&self) {
        let is_alone = |status: &Status| {
            status.leader.is_none() && status.members.iter().filter(|member| member.connected).count() == 1
        };
        wait_for_status(&self.handle(), "the loss of the quorum", is_alone).await;
    }

    /// Stops its front ends, and then the member. The plan starts it again on its data.
    pub fn stop(self) -> Boxed<'static, Plan> {
        let Member { shutdown, servers, running, plan, .. } = self;
        Box::pin(async move {
            shutdown.send_replace(true);
            for server in servers {
                within(server).await.expect("the front end does not panic");
            }
            running.stop().await;
            plan
        })
    }

    /// Stops the member, starts it on its data, and waits until it is ready.
    pub async fn restart(self) -> Member {
        let member = self.stop().await.start().await;
        member.until_ready().await;
        member
    }
}

/// Declares a test's own `Member` around a [`Member`], so that the test can add the methods of its protocol.
///
/// `$cluster` is a `fn(count, keys) -> Cluster`. Each further field comes with the function that reads it from the running member.
#[macro_export]
macro_rules! protocol_member {
    ($cluster:ident $(, $field:ident: $kind:ty = $read:expr)*) => {
        pub(crate) struct Member {
            /// The main port.
            pub(crate) address: String,
            pub(crate) view: std::sync::Arc<dyn frontend::ProtocolView>,
            $(pub(crate) $field: $kind,)*
            running: $crate::Member,
        }

        impl std::ops::Deref for Member {
            type Target = $crate::Member;

            fn deref(&self) -> &$crate::Member {
                &self.running
            }
        }

        #[allow(dead_code, reason = "not every protocol needs each method")]
        impl Member {
            pub(crate) fn new(running: $crate::Member) -> Member {
                $(let $field: fn(&$crate::Member) -> $kind = $read;)*
                Member { address: running.address(0), view: running.view(), $($field: $field(&running),)* running }
            }

            /// The only member of an ensemble, with these keys and their values.
            pub(crate) async fn alone(keys: &[(&str, &str)]) -> Member {
                Member::new($cluster(1, keys).start_one().await)
            }

            pub(crate) async fn three(keys: &[(&str, &str)]) -> [Member; 3] {
                $cluster(3, keys).start_array().await.map(Member::new)
            }

            pub(crate) async fn stop(self) -> $crate::Plan {
                self.running.stop().await
            }

            pub(crate) async fn restart(self) -> Member {
                Member::new(self.running.restart().await)
            }
        }
    };
}
