//! One login on a port: its place in the limit on failed logins, and its line in the audit log.
//!
//! Good clients can share an address with one that guesses, so no login is refused for its address. An address with too many failures
//! gets one check after the other, with a pause after each new wrong password. A client with a stale password repeats it, which is no
//! guess: it does not queue, and only its answer comes late.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use node::Meter;
use tokio::time::{sleep, sleep_until, timeout};

use super::attempts::{ADDRESSES_MAX, Attempts, network_of};
use crate::Scope;
use crate::security::audit::{Audit, Kind, Outcome};

/// The time for which a failure counts.
const INTERVAL: Duration = Duration::from_secs(60);

/// The pause between a wrong password and the next check of a slowed address.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// The delay of the answer to that password.
const ANSWER_DELAY: Duration = Duration::from_secs(1);

/// No login queues longer. So the queue drains, and ends before the timeouts of Kafka's and etcd's clients.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The wrong passwords that are remembered for one slowed address.
const REMEMBERED: usize = 32;

/// The failed logins of one protocol.
#[derive(Debug)]
pub struct LoginLimit {
    failures: Mutex<Failures>,
    /// Its keys are random, so a mark tells nothing about a password.
    marks: RandomState,
}

#[derive(Debug)]
struct Failures {
    /// `None`: there is no limit.
    attempts: Option<Attempts>,
    slowed: BTreeMap<IpAddr, Slowed>,
}

#[derive(Debug)]
struct Slowed {
    failed_at: Instant,
    /// The last failure with a new password.
    guessed_at: Instant,
    wrong: VecDeque<u64>,
    queue: Arc<tokio::sync::Mutex<()>>,
}

/// A user with a password. `None` where the client proves its password without sending it.
pub type Sent<'a> = Option<(&'a [u8], &'a [u8])>;

impl LoginLimit {
    /// An address is slowed after this number of failures in a minute. 0 means never.
    #[must_use]
    pub fn new(attempts: usize) -> LoginLimit {
        let attempts = (attempts > 0).then(|| Attempts::new(attempts, INTERVAL));
        LoginLimit { failures: Mutex::new(Failures { attempts, slowed: BTreeMap::new() }), marks: RandomState::new() }
    }

    /// Waits until a password from this address may be checked. A right one waits too, or its quick answer would give it away.
    pub async fn turn(&self, address: IpAddr, sent: Sent<'_>) {
        let network = network_of(address);
        let is_new = |slowed: &&Slowed| sent.is_none_or(|sent| !slowed.wrong.contains(&self.marks.hash_one(sent)));
        let Some(queue) = self.lock().slowed.get(&network).filter(is_new).map(|slowed| Arc::clone(&slowed.queue))
        else {
            return;
        };
        let turn = async {
            let _first = queue.lock().await;
            // The check before this one has just begun, and its result counts.
            tokio::task::yield_now().await;
            let guessed_at = self.lock().slowed.get(&network).map(|slowed| slowed.guessed_at);
            if let Some(next) = guessed_at.map(|at| at + CHECK_PAUSE).filter(|next| *next > Instant::now()) {
                sleep_until(next.into()).await;
            }
        };
        let _ = timeout(WAIT_MAX, turn).await;
    }

    /// Counts a wrong password, writes its line, and waits until the client may hear of it.
    pub async fn fail(&self, address: IpAddr, sent: Sent<'_>, audit: Audit) {
        let is_slowed = self.count(address, sent, Instant::now());
        audit.operation("login").slowed(is_slowed).end(Outcome::Denied);
        if is_slowed {
            sleep(ANSWER_DELAY).await;
        }
    }

    /// Returns whether the address is slowed.
    fn count(&self, address: IpAddr, sent: Sent<'_>, now: Instant) -> bool {
        let Failures { attempts, slowed } = &mut *self.lock();
        let network = network_of(address);
        let mark = sent.map(|sent| self.marks.hash_one(sent));

        // An address stays slowed until it has had no failure for a whole interval.
        let is_recent = |slowed: &Slowed| now < slowed.failed_at + INTERVAL;
        if let Some(known) = slowed.get_mut(&network).filter(|known| is_recent(known)) {
            known.failed_at = now;
            if mark.is_none_or(|mark| !known.wrong.contains(&mark)) {
                known.guessed_at = now;
                known.wrong.truncate(REMEMBERED - 1);
                if let Some(mark) = mark {
                    known.wrong.push_front(mark);
                }
            }
            return true;
        }

        let is_slowed = attempts.as_mut().is_some_and(|attempts| attempts.take(address, now).is_err());
        if is_slowed {
            slowed.retain(|_, known| is_recent(known));
            if slowed.len() < ADDRESSES_MAX {
                let wrong = mark.into_iter().collect();
                slowed.insert(network, Slowed { failed_at: now, guessed_at: now, wrong, queue: Arc::default() });
            }
        }
        is_slowed
    }

    fn lock(&self) -> MutexGuard<'_, Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A password on its way through the check, on a connection of this thread's protocol.
#[must_use]
pub struct Login<'a> {
    /// `None` for the console, which has its own limit and lines.
    meter: Option<&'a Meter>,
    /// The client behind a trusted proxy.
    forwarded: Option<IpAddr>,
    sent: Sent<'a>,
}

impl<'a> Login<'a> {
    /// Waits for the turn of the client's address. A connection that has proven this user before does not wait.
    pub async fn begin(meter: Option<&'a Meter>, forwarded: Option<IpAddr>, sent: Sent<'a>) -> Login<'a> {
        if let Some(meter) =
            meter.filter(|meter| sent.is_none_or(|(user, _)| meter.user().map(str::as_bytes) != Some(user)))
            && let Some(scope) = Scope::current()
        {
            // Boxed, so that the future of a request stays small.
            Box::pin(scope.logins.turn(forwarded.unwrap_or(meter.address.ip()), sent)).await;
        }
        Login { meter, forwarded, sent }
    }

    /// The password is right. Clients that send it with each request get one line for each connection.
    pub fn succeed(self, user: &str) {
        if let Some(meter) = self.meter.filter(|meter| meter.user() != Some(user)) {
            meter.note_user(user);
            self.audit(meter, user).operation("login").end(Outcome::Ok);
        }
    }

    /// The password is wrong. Name the user only if it exists: people type passwords into the wrong field.
    pub async fn fail(self, known_user: Option<&str>) {
        if let Some((meter, scope)) = self.meter.zip(Scope::current()) {
            let audit = self.audit(meter, known_user.unwrap_or_default());
            Box::pin(scope.logins.fail(self.forwarded.unwrap_or(meter.address.ip()), self.sent, audit)).await;
        }
    }

    fn audit(&self, meter: &Meter, user: &str) -> Audit {
        let audit = Audit::of_meter(Kind::Login, meter).user(user);
        match self.forwarded.filter(|client| *client != meter.address.ip()) {
            Some(client) => audit.address(&client),
            None => audit,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUESSER: [u8; 4] = [192, 0, 2, 1];

    #[test]
    fn an_address_is_slowed_until_it_has_had_no_failure_for_an_interval() {
        let limit = LoginLimit::new(2);
        let start = Instant::now();
        let at = |seconds| limit.count(GUESSER.into(), None, start + Duration::from_secs(seconds));
        assert_eq!([0, 1, 2, 50, 100, 160].map(at), [false, false, true, true, true, false]);
        assert!(!limit.count([192, 0, 2, 2].into(), None, start));
        let unlimited = LoginLimit::new(0);
        assert!((0..100).all(|_| !unlimited.count(GUESSER.into(), None, start)));
    }

    #[tokio::test]
    async fn a_stale_password_neither_queues_nor_delays_others() {
        let limit = LoginLimit::new(1);
        let start = Instant::now();
        let address = IpAddr::from(GUESSER);
        let stale = Some((&b"app"[..], &b"stale"[..]));
        assert_eq!(
            [0, 1, 2].map(|seconds| limit.count(address, stale, start + Duration::from_secs(seconds))),
            [false, true, true]
        );
        assert_eq!(limit.lock().slowed[&address].guessed_at, start + Duration::from_secs(1));
        let queue = Arc::clone(&limit.lock().slowed[&address].queue);
        let _guesser = queue.lock().await;
        let has_turn =
            async |sent| crate::ports::framed::poll_once(std::pin::pin!(limit.turn(address, sent))).await.is_some();
        assert!(has_turn(stale).await && !has_turn(Some((b"app", b"guess"))).await);
    }

    #[tokio::test]
    async fn guesses_on_many_connections_are_checked_one_after_the_other() {
        const GUESSES: u32 = 4;
        let limit = Arc::new(LoginLimit::new(1));
        let start = Instant::now();
        assert_eq!([(); 2].map(|()| limit.count(GUESSER.into(), None, start)), [false, true]);
        let mut guesses = tokio::task::JoinSet::new();
        for _ in 0..GUESSES {
            let limit = Arc::clone(&limit);
            guesses.spawn(async move {
                limit.turn(GUESSER.into(), None).await;
                limit.count(GUESSER.into(), None, Instant::now())
            });
        }
        guesses.join_all().await;
        assert!(start.elapsed() >= CHECK_PAUSE * GUESSES);
    }
}
