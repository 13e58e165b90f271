//! Event sources of an event loop, over `poll`: readable sockets, a wake-up and one timer. It may not know what the sockets carry.
//!
//! `poll` knows no edges. So a reported socket is not watched until its reader calls [`Poller::rearm`] or [`Poller::finish_read`].
//!
//! Invariant: **one thread at a time blocks in `poll`, and only that thread reads the signal.** Each change of the sources is
//! followed by a signal, so no thread sleeps on old sources.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use crate::Ready;

/// `poll` takes milliseconds in 31 bits.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// Several threads may wait at once. Each event is reported to one of them.
pub struct Poller {
    sources: Mutex<Sources>,
    /// Held by the thread that blocks in `poll`. Other threads queue for it.
    sleeper: Mutex<()>,
    signal_sender: UnixStream,
    signal_receiver: UnixStream,
}

#[derive(Default)]
struct Sources {
    /// By the descriptor of the caller's socket.
    sockets: BTreeMap<RawFd, Watched>,
    is_woken: bool,
    expiry: Option<Instant>,
}

struct Watched {
    /// A duplicate, which stays open while a thread polls it.
    socket: Arc<TcpStream>,
    token: u64,
    is_armed: bool,
}

/// One thread's memory for the events of a wait.
#[derive(Default)]
pub struct Events(Vec<Ready>);

impl Poller {
    /// Fails without two free file descriptors.
    pub fn new() -> io::Result<Poller> {
        let (signal_sender, signal_receiver) = UnixStream::pair()?;
        signal_sender.set_nonblocking(true)?;
        signal_receiver.set_nonblocking(true)?;
        Ok(Poller { sources: Mutex::default(), sleeper: Mutex::default(), signal_sender, signal_receiver })
    }

    /// Reports this socket from now on, also for the bytes that it holds already. It stays open until [`Poller::remove`].
    pub fn add(&self, socket: &TcpStream, token: u64) -> io::Result<()> {
        let watched = Watched { socket: Arc::new(socket.try_clone()?), token, is_armed: true };
        self.change(|sources| sources.sockets.insert(socket.as_raw_fd(), watched));
        Ok(())
    }

    /// Reports the socket again if it still holds bytes. A reader that stops early must call this.
    pub fn rearm(&self, socket: &TcpStream, token: u64) -> io::Result<()> {
        self.change(|sources| {
            let watched = sources.sockets.get_mut(&socket.as_raw_fd()).ok_or(Errno::NOENT)?;
            watched.token = token;
            watched.is_armed = true;
            Ok(())
        })
    }

    /// Reports the socket's next bytes. A reader must call this after each event.
    pub fn finish_read(&self, socket: &TcpStream, token: u64) {
        // It fails only if the socket was removed meanwhile.
        let _ = self.rearm(socket, token);
    }

    /// Reports the socket no more.
    pub fn remove(&self, socket: &TcpStream) {
        self.change(|sources| sources.sockets.remove(&socket.as_raw_fd()));
    }

    /// Ends one thread's wait, or the next one.
    pub fn wake(&self) {
        self.change(|sources| sources.is_woken = true);
    }

    /// The timer expires once, after this time. Its earlier setting ends.
    pub fn set_timer(&self, after: Duration) {
        self.change(|sources| sources.expiry = Instant::now().checked_add(after));
    }

    /// The events so far. With `blocks`, it waits for the first one.
    pub fn wait(&self, events: &mut Events, blocks: bool) -> impl Iterator<Item = Ready> {
        let _sleeper = blocks.then(|| lock(&self.sleeper));
        self.poll(&mut events.0, blocks);
        while blocks && events.0.is_empty() {
            self.poll(&mut events.0, blocks);
        }
        events.0.drain(..)
    }

    fn poll(&self, events: &mut Vec<Ready>, blocks: bool) {
        let sources = lock(&self.sources);
        let armed = sources.sockets.iter().filter(|(_, watched)| watched.is_armed);
        let armed: Vec<_> = armed.map(|(descriptor, watched)| (*descriptor, Arc::clone(&watched.socket))).collect();
        let left = sources.expiry.map_or(TIMEOUT_MAX, |expiry| expiry.saturating_duration_since(Instant::now()));
        let timeout = if blocks && !sources.is_woken { left.min(TIMEOUT_MAX) } else { Duration::ZERO };
        drop(sources);

        let mut files: Vec<_> = armed.iter().map(|(_, socket)| PollFd::new(socket, PollFlags::IN)).collect();
        files.push(PollFd::new(&self.signal_receiver, PollFlags::IN));
        match poll(&mut files, Some(&Timespec::try_from(timeout).expect("the time is short"))) {
            Ok(_) | Err(Errno::INTR | Errno::AGAIN) => {}
            Err(error) => panic!("poll failed, although its files are open: {error}"),
        }
        if blocks {
            // Signals that remain end the next `poll` at once.
            let _ = (&self.signal_receiver).read(&mut [0; 1024]);
        }

        let mut sources = lock(&self.sources);
        if std::mem::take(&mut sources.is_woken) {
            events.push(Ready::Woken);
        }
        events.extend(sources.expiry.take_if(|expiry| *expiry <= Instant::now()).map(|_| Ready::Timer));
        for ((descriptor, socket), _) in armed.iter().zip(&files).filter(|(_, file)| !file.revents().is_empty()) {
            // Another thread may have reported or replaced the socket meanwhile.
            if let Some(watched) = sources.sockets.get_mut(descriptor)
                && Arc::ptr_eq(&watched.socket, socket)
                && std::mem::take(&mut watched.is_armed)
            {
                events.push(Ready::Socket { token: watched.token, is_closing: false });
            }
        }
    }

    fn change<T>(&self, change: impl FnOnce(&mut Sources) -> T) -> T {
        let result = change(&mut lock(&self.sources));
        // It fails only if the socket is full of signals.
        let _ = (&self.signal_sender).write(&[0]);
        result
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
