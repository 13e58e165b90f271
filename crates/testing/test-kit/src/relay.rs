//! TCP relay on this machine. It can delay all bytes, cut its connections, change its target, hold answers back, and lose all bytes.

use std::io::{self, Read as _, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// The bytes of one read, and the most reads that are delayed in one direction of a connection.
const READ_BYTES: usize = 64 * 1024;
const DELAYED_READS: usize = 1024;

/// Passes on what comes to one address to another one. Ends with the process.
pub struct Relay {
    /// Where it listens.
    pub address: String,
    delay: Duration,
    shared: Arc<(Mutex<Connections>, Condvar)>,
}

#[derive(Default)]
struct Connections {
    /// The address that new connections reach.
    target: String,
    /// The ends of those that dialled.
    open: Vec<TcpStream>,
    /// New connections carry nothing back yet.
    holds_answers: bool,
    is_silent: Arc<AtomicBool>,
}

impl Connections {
    fn cut(&mut self) {
        for dialler in self.open.drain(..) {
            // It fails for a connection that has ended by itself.
            let _ = dialler.shutdown(Shutdown::Both);
        }
    }
}

impl Relay {
    /// Begins to listen.
    ///
    /// # Errors
    /// Fails if there is no port to be had.
    pub fn start(target: String) -> io::Result<Relay> {
        Relay::delaying("127.0.0.1:0", target, Duration::ZERO)
    }

    /// Begins to listen at this address, and delays each direction by this time.
    ///
    /// # Errors
    /// Fails if the address is in use.
    pub fn delaying(address: &str, target: String, delay: Duration) -> io::Result<Relay> {
        let listener = TcpListener::bind(address)?;
        let relay = Relay { address: listener.local_addr()?.to_string(), delay, shared: Arc::default() };
        relay.lock().target = target;
        let accepting = Relay { address: relay.address.clone(), delay, shared: Arc::clone(&relay.shared) };
        spawn(move || {
            for dialler in listener.incoming().map_while(Result::ok) {
                // If the target cannot be reached, the dialler sees its connection closed.
                let _ = accepting.connect(dialler);
            }
        });
        Ok(relay)
    }

    /// Cuts all connections. New ones reach the target, but its answers wait for [`Relay::release_answers`].
    pub fn cut_and_hold_answers(&self) {
        let mut connections = self.lock();
        connections.holds_answers = true;
        connections.cut();
    }

    /// Cuts all connections. New ones reach this target.
    pub fn switch_to(&self, target: &str) {
        let mut connections = self.lock();
        target.clone_into(&mut connections.target);
        connections.cut();
    }

    /// Loses all further bytes, and keeps the connections open.
    pub fn fall_silent(&self) {
        self.lock().is_silent.store(true, Ordering::Relaxed);
    }

    /// Lets the answers through.
    pub fn release_answers(&self) {
        self.lock().holds_answers = false;
        self.shared.1.notify_all();
    }

    fn connect(&self, dialler: TcpStream) -> io::Result<()> {
        // The lock is held meanwhile, so no connection to the old target outlasts a switch.
        let mut connections = self.lock();
        let target = TcpStream::connect(&connections.target)?;
        let delay = self.delay;
        target.set_nodelay(true)?;
        dialler.set_nodelay(true)?;
        let back_from = target.try_clone()?;
        let back_to = dialler.try_clone()?;
        connections.open.push(dialler.try_clone()?);
        let is_silent = Arc::clone(&connections.is_silent);
        spawn(move || pass(&dialler, &target, delay, &is_silent));
        let is_silent = Arc::clone(&connections.is_silent);
        let shared = Arc::clone(&self.shared);
        spawn(move || {
            let (connections, released) = &*shared;
            let connections = connections.lock().unwrap_or_else(PoisonError::into_inner);
            drop(released.wait_while(connections, |connections| connections.holds_answers));
            pass(&back_from, &back_to, delay, &is_silent);
        });
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Connections> {
        self.shared.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Copies until one end is closed, and closes the other.
fn pass(mut from: &TcpStream, to: &TcpStream, delay: Duration, is_silent: &AtomicBool) {
    let mut link = Link { to, is_silent };
    // An error is the end of the connection as well.
    let _ = if delay.is_zero() { io::copy(&mut from, &mut link).map(drop) } else { copy_later(from, link, delay) };
    let _ = to.shutdown(Shutdown::Both);
}

/// The way to one end of a connection.
struct Link<'a> {
    to: &'a TcpStream,
    is_silent: &'a AtomicBool,
}

impl Write for Link<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_silent.load(Ordering::Relaxed) { Ok(bytes.len()) } else { self.to.write(bytes) }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Writes each read `delay` later. A second thread reads on meanwhile, so the delay does not limit the throughput.
fn copy_later(from: &TcpStream, mut to: Link<'_>, delay: Duration) -> io::Result<()> {
    let mut from = from.try_clone()?;
    let (delayed, reads) = sync_channel(DELAYED_READS);
    spawn(move || {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(read @ 1..) = from.read(&mut buffer)
            && delayed.send((Instant::now() + delay, buffer[..read].to_vec())).is_ok()
        {}
    });
    reads.into_iter().try_for_each(|(due, bytes)| {
        sleep(due.saturating_duration_since(Instant::now()));
        to.write_all(&bytes)
    })
}
