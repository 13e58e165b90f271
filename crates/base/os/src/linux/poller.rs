//! Event sources of an event loop, over epoll: readable sockets, a wake-up and one timer. It may not know what the sockets carry.
//!
//! Several threads may wait at once. Each event wakes one of them, and is reported once (edge-triggered).

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::event::{EventfdFlags, Timespec, eventfd};
use rustix::io::retry_on_intr;
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime};

use crate::Ready;

/// The tokens of the poller's own files. No socket has them.
const WAKE: u64 = u64::MAX;
const TIMER: u64 = u64::MAX - 1;
/// The most events of one wait.
const EVENTS_MAX: usize = 32;
const READABLE: EventFlags = EventFlags::IN.union(EventFlags::RDHUP).union(EventFlags::ET);
const CLOSING: EventFlags = EventFlags::RDHUP.union(EventFlags::HUP).union(EventFlags::ERR);
const AT_ONCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

/// An epoll instance, with a counter for wake-ups and a timer.
pub struct Poller {
    epoll: OwnedFd,
    wake: OwnedFd,
    timer: OwnedFd,
}

/// One thread's memory for the events of a wait.
#[derive(Default)]
pub struct Events(Vec<epoll::Event>);

impl Poller {
    /// Fails without three free file descriptors.
    pub fn new() -> io::Result<Poller> {
        let poller = Poller {
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            wake: eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?,
            timer: timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?,
        };
        // Neither file is ever read: each write and each expiry is an edge of its own.
        epoll::add(&poller.epoll, &poller.wake, EventData::new_u64(WAKE), READABLE)?;
        epoll::add(&poller.epoll, &poller.timer, EventData::new_u64(TIMER), READABLE)?;
        Ok(poller)
    }

    /// Reports this socket from now on, also for the bytes that it holds already.
    pub fn add(&self, socket: &TcpStream, token: u64) -> io::Result<()> {
        Ok(epoll::add(&self.epoll, socket, EventData::new_u64(token), READABLE)?)
    }

    /// Reports the socket again if it still holds bytes. A reader that stops early must call this.
    pub fn rearm(&self, socket: &TcpStream, token: u64) -> io::Result<()> {
        Ok(epoll::modify(&self.epoll, socket, EventData::new_u64(token), READABLE)?)
    }

    /// A reader must call this after each event. Only the fallback needs it: epoll reports the next bytes by itself.
    #[inline]
    pub fn finish_read(&self, _socket: &TcpStream, _token: u64) {}

    /// Reports the socket no more.
    pub fn remove(&self, socket: &TcpStream) {
        // It fails only if the socket was never added.
        let _ = epoll::delete(&self.epoll, socket);
    }

    /// Ends one thread's wait, or the next one.
    pub fn wake(&self) {
        rustix::io::write(&self.wake, &1_u64.to_ne_bytes()).expect("the counter takes 2^64 wake-ups");
    }

    /// The timer expires once, after this time. Its earlier setting ends.
    pub fn set_timer(&self, after: Duration) {
        // Zero would stop the timer.
        let it_value = after.max(Duration::from_nanos(1)).try_into().expect("the time is short");
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &Itimerspec { it_interval: AT_ONCE, it_value })
            .expect("the timer and the time are valid");
    }

    /// The events so far. With `blocks`, it waits for the first one.
    pub fn wait(&self, events: &mut Events, blocks: bool) -> impl Iterator<Item = Ready> {
        let events = &mut events.0;
        events.reserve_exact(EVENTS_MAX);
        retry_on_intr(|| epoll::wait(&self.epoll, spare_capacity(events), (!blocks).then_some(&AT_ONCE)))
            .expect("the poller and its buffer are valid");
        events.drain(..).map(|epoll::Event { flags, data, .. }| match data.u64() {
            WAKE => Ready::Woken,
            TIMER => Ready::Timer,
            token => Ready::Socket { token, is_closing: flags.intersects(CLOSING) },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::TcpListener;

    use super::*;

    fn ready(poller: &Poller, blocks: bool) -> Vec<Ready> {
        poller.wait(&mut Events::default(), blocks).collect()
    }

    #[test]
    fn unread_bytes_are_reported_again_only_after_a_rearm() {
        let poller = Poller::new().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut far = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (near, _) = listener.accept().unwrap();
        far.write_all(b"x").unwrap();
        near.peek(&mut [0]).unwrap();
        let [open, closing] = [false, true].map(|is_closing| vec![Ready::Socket { token: 7, is_closing }]);
        poller.add(&near, 7).unwrap();
        assert_eq!([ready(&poller, true), ready(&poller, false)], [open.clone(), vec![]]);
        poller.rearm(&near, 7).unwrap();
        assert_eq!(ready(&poller, true), open);
        far.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(ready(&poller, true), closing);
    }
}
