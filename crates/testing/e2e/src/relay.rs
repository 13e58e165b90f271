//! TCP relay on this machine whose connections can be cut, and whose answers can be held back.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::spawn;

/// Passes on what comes to one address to another one. Ends with the process.
pub struct Relay {
    /// Where it listens.
    pub address: String,
    shared: Arc<(Mutex<Connections>, Condvar)>,
}

#[derive(Default)]
struct Connections {
    /// The ends of those that dialled.
    open: Vec<TcpStream>,
    /// New connections carry nothing back yet.
    holds_answers: bool,
}

impl Relay {
    /// Begins to listen.
    ///
    /// # Errors
    /// Fails if there is no port to be had.
    pub fn start(target: String) -> io::Result<Relay> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let relay = Relay { address: listener.local_addr()?.to_string(), shared: Arc::default() };
        let accepting = Relay { address: relay.address.clone(), shared: Arc::clone(&relay.shared) };
        spawn(move || {
            for dialler in listener.incoming().map_while(Result::ok) {
                // If the target cannot be reached, the dialler sees its connection closed.
                let _ = accepting.connect(dialler, &target);
            }
        });
        Ok(relay)
    }

    /// Cuts all connections. New ones reach the target, but its answers wait for [`Relay::release_answers`].
    pub fn cut_and_hold_answers(&self) {
        let mut connections = self.lock();
        connections.holds_answers = true;
        for dialler in connections.open.drain(..) {
            // It fails for a connection that has ended by itself.
            let _ = dialler.shutdown(Shutdown::Both);
        }
    }

    /// Lets the answers through.
    pub fn release_answers(&self) {
        self.lock().holds_answers = false;
        self.shared.1.notify_all();
    }

    fn connect(&self, dialler: TcpStream, target: &str) -> io::Result<()> {
        let target = TcpStream::connect(target)?;
        let (back_from, back_to) = (target.try_clone()?, dialler.try_clone()?);
        self.lock().open.push(dialler.try_clone()?);
        spawn(move || pass(&dialler, &target));
        let shared = Arc::clone(&self.shared);
        spawn(move || {
            let (connections, released) = &*shared;
            let connections = connections.lock().unwrap_or_else(PoisonError::into_inner);
            drop(released.wait_while(connections, |connections| connections.holds_answers));
            pass(&back_from, &back_to);
        });
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Connections> {
        self.shared.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Copies until one end is closed, and closes the other.
fn pass(mut from: &TcpStream, mut to: &TcpStream) {
    // An error is the end of the connection as well.
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Both);
}
