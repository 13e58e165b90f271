//! Limit on guesses of passwords. An office shares one address, so an address with too many failures is slowed, and not locked out.

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use frontend::security::credentials::Attempts;
use tokio::sync::Semaphore;

use super::lock;
use crate::Settings;

/// The time between two checks of a slowed address.
const PAUSE: Duration = Duration::from_secs(1);
/// A login is refused if other logins of its address take this number of turns before it.
const TURNS_MAX: usize = 10;

pub(super) struct Guesses {
    failures: Mutex<Attempts>,
    /// The last check of each slowed address.
    turns: Mutex<Attempts>,
    /// A form goes on after its client has left, so the number of connections does not limit the logins that wait.
    waiting: Semaphore,
}

impl Guesses {
    pub(super) fn new(settings: &Settings) -> Guesses {
        Guesses {
            failures: Mutex::new(Attempts::new(settings.login_attempts, settings.login_interval)),
            turns: Mutex::new(Attempts::new(1, PAUSE)),
            waiting: Semaphore::new(settings.sessions),
        }
    }

    /// Counts a guess, and waits until it may be checked. The error is the time for which the address stays slowed.
    pub(super) async fn take(&self, address: IpAddr) -> Result<(), Duration> {
        let counted = lock(&self.failures).take(address, Instant::now());
        let Err(slowed_for) = counted else { return Ok(()) };
        for _ in 0..TURNS_MAX {
            let turn = lock(&self.turns).take(address, Instant::now());
            let Err(pause) = turn else { return Ok(()) };
            let Ok(_place) = self.waiting.try_acquire() else { break };
            tokio::time::sleep(pause).await;
        }
        Err(slowed_for)
    }

    /// The guess was not wrong. Its turn stays used, so a right password buys no faster guesses.
    pub(super) fn give_back(&self, address: IpAddr) {
        lock(&self.failures).give_back(address);
    }
}
