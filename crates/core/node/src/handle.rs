//! The member's interface for front ends (the servers of the protocols): they submit requests and read the state.
//!
//! Only this file sets the fields of a [`Handle`]. Other modules add methods for their own part of [`Shared`].

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use bytes::Bytes;
use state::{LeaseId, State, TableId};
use tokio::sync::{oneshot, watch};

use crate::activity::{Activity, Meter, Stopwatch};
use crate::cutoff::{Cutoff, Cutoffs, last_view};
use crate::diary::DiaryStore;
use crate::hub::{Hub, Mailbox};
use crate::inbox::{Class, Inbox, QueuedEvent};
use crate::memory::{Memory, Share, assured_bytes};
use crate::old_states::Savers;
use crate::pending::Pending;
use crate::questions::Questions;
use crate::reach::Reach;
use crate::timings::Timings;
use crate::traffic::Traffic;
use crate::view::View;
use crate::{
    Diary, Failure, Limits, Members, MembershipChange, NodeId, PeerTraffic, ProtocolId, Reason, Refused, Status,
};
use member::join::{JoinAnswer, JoinRequest};
use member::{Answer, Archived, Event, Histogram, Remaining, RequestTag, StreamId};

/// The reply to a request that the leader has evaluated. It may hold an error of the protocol.
#[derive(Clone)]
pub struct Reply {
    /// The reply in the protocol's encoding.
    pub bytes: Bytes,
    /// A state in which the request's entry is applied.
    pub view: Arc<View>,
}

/// A committed change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    /// The member that the change is about.
    pub member: NodeId,
    /// The membership, with the change in it.
    pub members: Arc<Members>,
}

/// The result of renewing a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewed {
    /// Its full time to live, which begins anew.
    pub ttl_milliseconds: u64,
}

/// The parts that the handles share with the member's threads. Each part synchronizes itself.
pub(crate) struct Shared {
    pub(crate) inbox: Inbox,
    pub(crate) view: ArcSwap<View>,
    pub(crate) cutoffs: Cutoffs,
    pub(crate) status: watch::Sender<Arc<Status>>,
    /// See [`Handle::leadership_changes`].
    leadership: watch::Sender<Arc<Status>>,
    /// When the status last ceased to name a leader.
    leader_lost_at: Mutex<Option<tokio::time::Instant>>,
    /// When the status last began to name a leader, or one of another term.
    leader_found_at: Mutex<tokio::time::Instant>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) limits: Limits,
    pub(crate) timings: Timings,
    pub(crate) traffic: Traffic,
    pub(crate) activity: Arc<Activity>,
    /// See [`Handle::has_caught_up`].
    pub(crate) caught_up: AtomicBool,
    pub(crate) started: Instant,
    /// Until when this member may act as leader, in nanoseconds since `started`.
    pub(crate) confirmed_until: AtomicU64,
    /// When a leader last provably heard this member, in nanoseconds since `started`.
    pub(crate) heard_at: AtomicU64,
    heartbeat: Duration,
    pub(crate) memory: Arc<Memory>,
    pub(crate) savers: Savers,
    pub(crate) data_folder: PathBuf,
    pub(crate) questions: Arc<Questions>,
    pub(crate) reach: Mutex<Reach>,
    diary: DiaryStore,
    next_tag: AtomicU64,
    next_stream: AtomicU64,
}

impl Shared {
    pub(crate) fn new(
        inbox: Inbox,
        view: View,
        status: Status,
        limits: Limits,
        heartbeat: Duration,
        diary: DiaryStore,
        data_folder: &Path,
    ) -> Arc<Shared> {
        let hub = Hub::new(view.revision(), limits.mailbox_changes, assured_bytes(&limits) / 8);
        let hub = Arc::new(if limits.is_memory_tight() { hub.with_half_limit() } else { hub });

        Arc::new(Shared {
            inbox,
            view: ArcSwap::from_pointee(view),
            cutoffs: Cutoffs::default(),
            leadership: watch::Sender::new(Arc::new(status.clone())),
            leader_lost_at: Mutex::default(),
            leader_found_at: Mutex::new(tokio::time::Instant::now()),
            status: watch::Sender::new(Arc::new(status)),
            hub,
            limits,
            timings: Timings::default(),
            traffic: Traffic::default(),
            activity: Activity::new(limits.slow_request),
            caught_up: AtomicBool::new(false),
            started: Instant::now(),
            confirmed_until: AtomicU64::new(0),
            heard_at: AtomicU64::new(0),
            heartbeat,
            memory: Memory::of(&limits),
            savers: Savers::default(),
            data_folder: data_folder.to_owned(),
            questions: Arc::default(),
            reach: Mutex::default(),
            diary,
            next_tag: AtomicU64::new(1),
            // Start at a random ID, because a leader remembers failed streams across a restart of this member.
            next_stream: AtomicU64::new(crate::random() >> 1 | 1),
        })
    }
}

impl Shared {
    pub(crate) fn leader_lost_at(&self) -> Option<tokio::time::Instant> {
        *self.leader_lost_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn leader_found_at(&self) -> tokio::time::Instant {
        *self.leader_found_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the status, and wakes the receivers that the change concerns.
    pub(crate) fn publish_status(&self, status: Status) {
        let status = Arc::new(status);
        self.leadership.send_if_modified(|shown| {
            // This comes first, so that no reader takes the new leader for an old one.
            if status.leader.is_some() && (status.leader, status.term) != (shown.leader, shown.term) {
                *self.leader_found_at.lock().unwrap_or_else(PoisonError::into_inner) = tokio::time::Instant::now();
            }

            // Update both channels under this lock, so that a reader of both never goes back to an older leader.
            self.status.send_replace(Arc::clone(&status));
            let old = std::mem::replace(shown, status);
            if old.leader.is_some() && shown.leader.is_none() {
                *self.leader_lost_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(tokio::time::Instant::now());
            }
            let mut members = old.members.iter().zip(&shown.members);
            (old.id, old.role, old.term, old.leader) != (shown.id, shown.role, shown.term, shown.leader)
                || old.members.len() != shown.members.len()
                || members
                    .any(|(old, new)| (old.id, old.connected, &old.client) != (new.id, new.connected, &new.client))
        });
    }

    /// A number that no other request of this member has.
    pub(crate) fn tag(&self) -> RequestTag {
        RequestTag(self.next_tag.fetch_add(1, Ordering::Relaxed))
    }
}

/// Access to the member from any task. It is cheap to clone, and every front end and connection has one.
#[derive(Clone)]
pub struct Handle {
    shared: Arc<Shared>,
    share: Share,
    /// See [`Handle::until`].
    cutoff: Option<Arc<Cutoff>>,
    /// See [`Handle::client`].
    meter: Option<Arc<Meter>>,
}

impl Handle {
    /// Flips one bit of the member's state, to test the detection of divergence. Debug builds only.
    #[cfg(debug_assertions)]
    pub fn damage(&self) {
        self.shared.inbox.post(Event::Damage(state::Damage::Divergence));
    }

    /// Flips one bit without updating the running hash, as faulty RAM would. Debug builds only.
    #[cfg(debug_assertions)]
    pub fn corrupt_silently(&self) {
        self.shared.inbox.post(Event::Damage(state::Damage::Decay));
    }

    pub(crate) fn new(shared: Arc<Shared>) -> Handle {
        let share = shared.memory.share(ProtocolId(0));
        Handle { shared, share, cutoff: None, meter: None }
    }

    /// The handle of a new connection. It has its own share of the memory, and its requests are scheduled fairly with
    /// those of other connections.
    #[must_use]
    pub fn connection(&self, protocol: ProtocolId) -> Handle {
        Handle {
            shared: Arc::clone(&self.shared),
            share: self.shared.memory.share(protocol),
            cutoff: self.cutoff.clone(),
            meter: None,
        }
    }

    /// The handle of a client's connection: as [`Handle::connection`], and its slow requests are listed with this
    /// client.
    #[must_use]
    pub fn client(&self, protocol: ProtocolId, meter: &Arc<Meter>) -> Handle {
        self.track(protocol, meter);
        let mut handle = self.connection(protocol);
        handle.meter = Some(Arc::clone(meter));
        handle
    }

    /// The counters of this handle's connection. `None` unless the handle comes from [`Handle::client`].
    #[must_use]
    pub fn meter(&self) -> Option<&Arc<Meter>> {
        self.meter.as_ref()
    }

    /// Returns a handle that works until the state meets `condition`, or is [dropped](State::dropped). Then it keeps the
    /// last earlier view, and its requests fail as on a stopping member. The event loop tests each new state, so the
    /// condition must be cheap.
    ///
    /// Returns `None` if the state meets the condition already.
    #[must_use]
    pub fn until(&self, condition: impl Fn(&State) -> bool + Send + Sync + 'static) -> Option<Handle> {
        let cutoff = self.shared.cutoffs.add(&self.shared.view, move |state| state.is_dropped() || condition(state))?;
        let mut handle = self.clone();
        handle.cutoff = Some(cutoff);
        Some(handle)
    }

    /// Resolves once the state has met the condition of [`Handle::until`]. For other handles it never does.
    pub async fn cut_off(&self) {
        let Some(cutoff) = &self.cutoff else { return std::future::pending().await };
        cutoff.wait().await;
    }

    /// Resolves once the state meets `condition`, which must be cheap: see [`Handle::until`].
    pub async fn wait_for_state(&self, condition: impl Fn(&State) -> bool + Send + Sync + 'static) {
        let is_met = move |state: &State| !state.is_dropped() && condition(state);
        if let Some(cutoff) = self.shared.cutoffs.add(&self.shared.view, is_met) {
            cutoff.wait().await;
        }
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// This connection's share of `limits.client_memory_bytes`.
    #[must_use]
    pub fn share(&self) -> &Share {
        &self.share
    }

    /// The budget of memory for all connections.
    #[must_use]
    pub fn memory(&self) -> &Arc<Memory> {
        &self.shared.memory
    }

    /// Whether this member leads, and a majority has confirmed that within `timing.election_min`. The call reads the
    /// clock, so the result becomes false even if the event loop stalls.
    #[must_use]
    pub fn is_confirmed_leader(&self) -> bool {
        self.shared.started.elapsed().as_nanos() < self.shared.confirmed_until.load(Ordering::Acquire).into()
    }

    /// The time since a leader last provably heard this member's [keepalives](Handle::touch). `None` while that proof is
    /// as recent as a working link allows: within 400 ms and four heartbeats.
    #[must_use]
    pub fn unheard_for(&self) -> Option<Duration> {
        let heard_at = Duration::from_nanos(self.shared.heard_at.load(Ordering::Acquire));
        let age = self.shared.started.elapsed().saturating_sub(heard_at);
        (age >= Duration::from_millis(400) + 4 * self.shared.heartbeat).then_some(age)
    }

    /// The newest committed state this member has applied. Not a linearizable read: see [`Handle::barrier`]. After a
    /// start it may be older than a state that clients have seen, until [`Handle::has_caught_up`].
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        // Load the view first: a cutoff is set before the view that meets its condition is published.
        let newest = self.shared.view.load_full();
        last_view(self.cutoff.as_ref()).map_or(newest, Arc::clone)
    }

    /// Hands a request to the leader, wherever it is, and resolves once it is committed and applied here.
    ///
    /// The request is queued before this returns, so requests of one `stream` are decided in the order of the
    /// calls. When one of them fails, all later ones of that stream fail too: nothing overtakes a lost request.
    ///
    /// # Errors
    /// The future resolves to [`Failure::NotApplied`] or [`Failure::Unknown`]. Only in the second case may the request
    /// have taken effect.
    pub fn submit(&self, protocol: ProtocolId, stream: StreamId, request: Bytes) -> Pending<Reply> {
        if last_view(self.cutoff.as_ref()).is_some() {
            return Pending::failed(Failure::NotApplied(Reason::Stopping));
        }
        if !self.may_submit() {
            self.abort_stream(stream);
            return Pending::failed(Failure::NotApplied(Reason::NoLeader));
        }

        let limit = self.shared.limits.request_bytes;
        if request.len() > limit {
            let bytes = request.len() as u64;
            let limit = limit as u64;
            self.abort_stream(stream);
            self.note_limit("limits.request_bytes");
            return Pending::failed(Failure::NotApplied(Reason::TooLarge { bytes, limit }));
        }

        let weight = request.len();
        let event = |tag| Event::Submit { tag, protocol, client: self.share.number(), stream, request };
        let pending = self.post(weight, event, |answer, view| match answer {
            Answer::Decided(bytes) => Reply { bytes, view },
            other => unreachable!("a submission is answered with a decision, not {other:?}"),
        });
        if pending.is_refused() {
            self.abort_stream(stream);
        }
        pending
    }

    /// Fails the rest of a stream after one of its requests was refused, so that no later request overtakes that one.
    fn abort_stream(&self, stream: StreamId) {
        if stream != StreamId::NONE {
            self.shared.inbox.post(Event::Break { stream });
        }
    }

    /// Resolves to a view with all writes that were committed before this call, for a linearizable read.
    pub fn barrier(&self) -> Pending<Arc<View>> {
        self.read(|_, view| view)
    }

    /// Keeps a lease alive; the leader answers. `None`: there is no such lease.
    pub fn renew(&self, lease: LeaseId) -> Pending<Option<Renewed>> {
        self.post(
            0,
            |tag| Event::Renew { tag, lease },
            |answer, _| match answer {
                Answer::Lease(found) => found.map(|found| Renewed { ttl_milliseconds: found.granted_milliseconds }),
                other => unreachable!("a renewal is answered with a lease, not {other:?}"),
            },
        )
    }

    /// How long a lease has left, according to the leader. `None`: there is no such lease.
    pub fn remaining(&self, lease: LeaseId) -> Pending<Option<Remaining>> {
        self.post(
            0,
            |tag| Event::Remaining { tag, lease },
            |answer, _| match answer {
                Answer::Lease(found) => found,
                other => unreachable!("a TTL request is answered with a lease, not {other:?}"),
            },
        )
    }

    /// A linearizable read of the membership. [`View::members`] has the local, possibly stale one.
    pub fn members(&self) -> Pending<Arc<Members>> {
        self.read(|_, view| view.members.clone())
    }

    /// Changes the membership through the leader. Resolves once the change is committed and applied here. A change of
    /// voters may still be in its joint configuration then.
    ///
    /// # Errors
    /// The outer error is as for [`Handle::submit`]. The inner error is the leader's refusal.
    pub fn change_members(&self, change: MembershipChange) -> Pending<Result<Changed, Refused>> {
        self.post(
            0,
            |tag| Event::Change { tag, change },
            |answer, view| match answer {
                Answer::Changed { member } => Ok(Changed { member, members: view.members.clone() }),
                Answer::Refused(refused) => Err(refused),
                other => unreachable!("a change of the membership is not answered with {other:?}"),
            },
        )
    }

    /// Handles the join request of a member with an empty disk. On the leader, it starts the next step of the join. It
    /// does not wait for the commit.
    pub fn answer_join(&self, request: JoinRequest) -> Pending<JoinAnswer> {
        let event = |tag| Event::Join { tag, request: Box::new(request) };
        self.post(0, event, |answer, _| match answer {
            Answer::Join(answer) => *answer,
            other => unreachable!("a request to join is not answered with {other:?}"),
        })
    }

    /// This member's own request to join. `None` once it has data, or without `membership.auto_join`.
    pub fn join_request(&self) -> Pending<Option<JoinRequest>> {
        let event = |tag| Event::NextJoinRequest { tag };
        self.post(0, event, |answer, _| match answer {
            Answer::JoinRequest(request) => request.map(|request| *request),
            other => unreachable!("`NextJoinRequest` is not answered with {other:?}"),
        })
    }

    /// Reports the outcome of [`Handle::join_request`], for the log and the status.
    pub fn join_answered(&self, reason: String) {
        self.shared.inbox.post(Event::JoinAnswered { reason });
    }

    /// Finishes an upgrade: enables the formats that all members support. No member can be downgraded afterwards.
    ///
    /// # Errors
    /// As [`Handle::change_members`].
    pub fn finish_upgrade(&self) -> Pending<Result<Changed, Refused>> {
        self.post(
            0,
            |tag| Event::FinishUpgrade { tag },
            |answer, view| match answer {
                Answer::Changed { member } => Ok(Changed { member, members: view.members.clone() }),
                Answer::Refused(refused) => Err(refused),
                other => unreachable!("the end of an upgrade is not answered with {other:?}"),
            },
        )
    }

    /// Transfers the leadership to `to`, or to the best candidate. Resolves to the new leader.
    ///
    /// # Errors
    /// As [`Handle::change_members`].
    pub fn transfer_leadership(&self, to: Option<NodeId>) -> Pending<Result<NodeId, Refused>> {
        self.post(
            0,
            |tag| Event::Lead { tag, to },
            |answer, _| match answer {
                Answer::Led { by } => Ok(by),
                Answer::Refused(refused) => Err(refused),
                other => unreachable!("a hand-over is not answered with {other:?}"),
            },
        )
    }

    /// Reports the progress of the continuous backup to the member.
    pub fn archived(&self, archived: Archived) {
        self.shared.inbox.post(Event::Archived(archived));
    }

    /// Records a lease's keepalive without waiting. It is passed to the leader within one heartbeat interval.
    pub fn touch(&self, lease: LeaseId) {
        self.shared.inbox.touch(lease);
    }

    /// The member's status.
    #[must_use]
    pub fn status(&self) -> Arc<Status> {
        self.shared.status.borrow().clone()
    }

    /// The member's status, and every change of it. While a value is borrowed, [`Handle::leadership_changes`] must not
    /// be read.
    #[must_use]
    pub fn status_changes(&self) -> watch::Receiver<Arc<Status>> {
        self.shared.status.subscribe()
    }

    /// The member's status. Receivers wake only for a new role, term or leader, or when members, their connections or
    /// their client addresses change. [`Handle::status_changes`] wakes ten times a second.
    #[must_use]
    pub fn leadership_changes(&self) -> watch::Receiver<Arc<Status>> {
        self.shared.leadership.subscribe()
    }

    /// This member's diary, up to this call.
    ///
    /// # Errors
    /// Its files cannot be read.
    pub async fn diary(&self) -> io::Result<Diary> {
        let shared = self.shared.clone();
        tokio::task::spawn_blocking(move || shared.diary.read()).await.map_err(io::Error::other)?
    }

    /// A new ordered stream of requests. The caller releases it with [`Handle::forget`].
    #[must_use]
    pub fn stream(&self) -> StreamId {
        StreamId(self.shared.next_stream.fetch_add(1, Ordering::Relaxed))
    }

    /// Releases the state of a finished stream.
    pub fn forget(&self, stream: StreamId) {
        self.shared.inbox.post(Event::Forget { stream });
    }

    /// A new mailbox for the watches of one connection or watch stream.
    #[must_use]
    pub fn mailbox(&self) -> Mailbox {
        self.shared.hub.mailbox().until(self.cutoff.clone())
    }

    /// The number of unread changes in the mailboxes that watch this table.
    #[must_use]
    pub fn changes_waiting(&self, table: TableId) -> usize {
        self.shared.hub.waiting(table)
    }

    /// How long writes of the log took, each with its sync.
    #[must_use]
    pub fn log_writes(&self) -> Histogram {
        self.shared.timings.log_writes.read()
    }

    /// The durations of the event loop's turns.
    #[must_use]
    pub fn turns(&self) -> Histogram {
        self.shared.timings.turns.read()
    }

    /// The durations of saving snapshots, including pauses and verification.
    #[must_use]
    pub fn snapshot_writes(&self) -> Histogram {
        self.shared.timings.snapshots.read()
    }

    /// Bytes of records that were written to the log since this member started.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.shared.timings.log_bytes.load(Ordering::Relaxed)
    }

    /// The traffic with each peer since this member started.
    #[must_use]
    pub fn traffic(&self) -> BTreeMap<NodeId, PeerTraffic> {
        self.shared.traffic.read()
    }

    /// The member's limits.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.shared.limits
    }

    /// The quota in force.
    #[must_use]
    pub fn quota(&self) -> crate::Quota {
        self.shared.status.borrow().quota
    }

    /// Queues a linearizable read. All reads of one turn share a read index request.
    fn read<T>(&self, convert: fn(Answer, Arc<View>) -> T) -> Pending<T> {
        let (completion, receiver) = oneshot::channel();
        let stopwatch = self.meter.as_ref().map(|meter| Stopwatch::start(meter, "read index", false));
        let posted = self.shared.inbox.post_read(completion, Class::of(self.share.protocol(), false));
        Pending::posted(posted.map(|()| receiver), convert, self.cutoff.clone(), stopwatch, None)
    }

    /// Queues a request that counts as `weight` bytes in the inbox. `convert` makes the result from the member's reply.
    fn post<T>(
        &self,
        weight: usize,
        event: impl FnOnce(RequestTag) -> Event,
        convert: fn(Answer, Arc<View>) -> T,
    ) -> Pending<T> {
        let tag = self.shared.tag();
        let (completion, receiver) = oneshot::channel();
        let event = event(tag);
        let class = match &event {
            Event::Submit { protocol, .. } => Class::of(*protocol, false),
            other => Class::of(self.share.protocol(), matches!(other, Event::Renew { .. })),
        };
        let stopwatch = self.meter.as_ref().map(|meter| match &event {
            Event::Submit { .. } => Stopwatch::start(meter, "write", true),
            Event::Renew { .. } | Event::Remaining { .. } => Stopwatch::start(meter, "lease", false),
            _ => Stopwatch::start(meter, "membership", false),
        });
        let posted = QueuedEvent { event, completion: Some((tag, completion)), weight, class };
        let posted = self.shared.inbox.post_request(posted);
        let abandonable = Some((Arc::clone(&self.shared), tag));
        Pending::posted(posted.map(|()| receiver), convert, self.cutoff.clone(), stopwatch, abandonable)
    }
}
