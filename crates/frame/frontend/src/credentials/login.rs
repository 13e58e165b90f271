//! One login on a port: its place in the limit on failed logins, and its line in the audit log. Knows no account.
//!
//! Good clients can share an address with one that guesses, so no login is refused for its address. An address with too many failures
//! gets one check after the other, with a pause after each wrong password. The answers to those come late, which keeps the queue short.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use node::Meter;
use tokio::time::{sleep, sleep_until};

use super::attempts::{ADDRESSES_MAX, Attempts, network_of};
use crate::Scope;
use crate::audit::{Audit, Kind, Outcome};

/// The time for which a failure counts.
const INTERVAL: Duration = Duration::from_secs(60);

/// The pause between a wrong password and the next check of a slowed address.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// The delay of the answer to that password.
const ANSWER_DELAY: Duration = Duration::from_secs(1);

/// The failed logins of one protocol.
#[derive(Debug)]
pub struct LoginLimit(Mutex<Failures>);

#[derive(Debug)]
struct Failures {
    /// `None`: there is no limit.
    attempts: Option<Attempts>,
    /// The last failure of each slowed address, and the lock on which its logins queue.
    slowed: BTreeMap<IpAddr, (Instant, Arc<tokio::sync::Mutex<()>>)>,
}

impl LoginLimit {
    /// An address is slowed after this number of failures in a minute. 0 means never.
    #[must_use]
    pub fn new(attempts: usize) -> LoginLimit {
        let attempts = (attempts > 0).then(|| Attempts::new(attempts, INTERVAL));
        LoginLimit(Mutex::new(Failures { attempts, slowed: BTreeMap::new() }))
    }

    /// Waits until a password from this address may be checked. A right one waits too, or its quick answer would give it away.
    pub async fn turn(&self, address: IpAddr) {
        let network = network_of(address);
        let Some((_, queue)) = self.lock().slowed.get(&network).cloned() else { return };
        let _first = queue.lock().await;
        // The check before this one has just begun, and its result counts.
        tokio::task::yield_now().await;
        let failed_at = self.lock().slowed.get(&network).map(|(failed_at, _)| *failed_at);
        if let Some(next) = failed_at.map(|at| at + CHECK_PAUSE).filter(|next| *next > Instant::now()) {
            sleep_until(next.into()).await;
        }
    }

    /// Counts a wrong password, writes its line, and waits until the client may hear of it.
    pub async fn fail(&self, address: IpAddr, audit: Audit) {
        let is_slowed = self.count(address, Instant::now());
        audit.operation("login").slowed(is_slowed).end(Outcome::Denied);
        if is_slowed {
            sleep(ANSWER_DELAY).await;
        }
    }

    /// Returns whether the address is slowed.
    fn count(&self, address: IpAddr, now: Instant) -> bool {
        let Failures { attempts, slowed } = &mut *self.lock();
        let network = network_of(address);
        // An address stays slowed until it has had no failure for a whole interval.
        let is_recent = |failed_at: &Instant| now < *failed_at + INTERVAL;
        if let Some((failed_at, _)) = slowed.get_mut(&network).filter(|(failed_at, _)| is_recent(failed_at)) {
            *failed_at = now;
            return true;
        }
        let is_slowed = attempts.as_mut().is_some_and(|attempts| attempts.take(address, now).is_err());
        if is_slowed {
            slowed.retain(|_, (failed_at, _)| is_recent(failed_at));
            if slowed.len() < ADDRESSES_MAX {
                slowed.insert(network, (now, Arc::default()));
            }
        }
        is_slowed
    }

    fn lock(&self) -> MutexGuard<'_, Failures> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A password on its way through the check, on a connection of this thread's protocol.
#[must_use]
pub struct Login<'a> {
    /// `None` for the console, which has its own limit and lines.
    meter: Option<&'a Meter>,
    /// The client behind a trusted proxy.
    forwarded: Option<IpAddr>,
}

impl<'a> Login<'a> {
    /// Waits for the turn of the client's address. A connection that has proven this user before does not wait.
    pub async fn begin(meter: Option<&'a Meter>, forwarded: Option<IpAddr>, user: &str) -> Login<'a> {
        if let Some(meter) = meter.filter(|meter| meter.user() != Some(user))
            && let Some(scope) = Scope::current()
        {
            // Boxed, so that the future of a request stays small.
            Box::pin(scope.logins.turn(forwarded.unwrap_or(meter.address.ip()))).await;
        }
        Login { meter, forwarded }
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
            Box::pin(scope.logins.fail(self.forwarded.unwrap_or(meter.address.ip()), audit)).await;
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
        let (limit, start) = (LoginLimit::new(2), Instant::now());
        let at = |seconds| limit.count(GUESSER.into(), start + Duration::from_secs(seconds));
        assert_eq!([0, 1, 2, 50, 100, 160].map(at), [false, false, true, true, true, false]);
        assert!(!limit.count([192, 0, 2, 2].into(), start));
        let unlimited = LoginLimit::new(0);
        assert!((0..100).all(|_| !unlimited.count(GUESSER.into(), start)));
    }

    #[tokio::test]
    async fn guesses_on_many_connections_are_checked_one_after_the_other() {
        const GUESSES: u32 = 4;
        let (limit, start) = (Arc::new(LoginLimit::new(1)), Instant::now());
        assert_eq!([(); 2].map(|()| limit.count(GUESSER.into(), start)), [false, true]);
        let mut guesses = tokio::task::JoinSet::new();
        for _ in 0..GUESSES {
            let limit = Arc::clone(&limit);
            guesses.spawn(async move {
                limit.turn(GUESSER.into()).await;
                limit.count(GUESSER.into(), Instant::now())
            });
        }
        guesses.join_all().await;
        assert!(start.elapsed() >= CHECK_PAUSE * GUESSES);
    }
}
