//! A TCP proxy in front of a server, which stops a failover at an exact step: it holds one command, or the reply to it.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, spawn};

use super::Addresses;

/// The words of the commands that are steps of a failover, as they stand in a request.
const STEPS: [&str; 3] = ["\nSLAVEOF\r", "\nPAUSE\r", "\nUNPAUSE\r"];

/// The part of a step that a [`Trap`] holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The server does not get the command.
    Command,
    /// The server runs the command, and the sender does not get the reply.
    Reply,
}

/// The counter of steps that the gates of one set share. Clones are the same trap.
#[derive(Clone, Default)]
pub struct Trap(Arc<(Mutex<Stage>, Condvar)>);

#[derive(Default)]
enum Stage {
    #[default]
    Open,
    Armed {
        steps_left: usize,
        hold: Hold,
    },
    Holding {
        command: String,
        /// Set when the server closes the command's connection.
        is_closed: Arc<AtomicBool>,
    },
}

impl Trap {
    /// Lets `steps` commands pass that change a role, pause clients or close them. Holds the next one.
    pub fn arm(&self, steps: usize, hold: Hold) {
        *self.stage() = Stage::Armed { steps_left: steps, hold };
    }

    /// The words of the command that is held now.
    #[must_use]
    pub fn held(&self) -> Option<String> {
        if let Stage::Holding { command, .. } = &*self.stage() { Some(command.clone()) } else { None }
    }

    /// Whether the server has closed the connection of a held command, which then can never run.
    #[must_use]
    pub fn is_closed_by_server(&self) -> bool {
        matches!(&*self.stage(), Stage::Holding { is_closed, .. } if is_closed.load(Ordering::SeqCst))
    }

    /// Delivers the held bytes, even if their sender is dead by now. Holds nothing further.
    pub fn release(&self) {
        *self.stage() = Stage::Open;
        self.0.1.notify_all();
    }

    fn stage(&self) -> MutexGuard<'_, Stage> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts these bytes of a client if they are a step, and tells whether to hold them.
    fn catches(&self, bytes: &[u8], is_closed: &Arc<AtomicBool>) -> Option<Hold> {
        let mut stage = self.stage();
        let Stage::Armed { steps_left, hold } = &mut *stage else { return None };
        let hold = *hold;
        let text = String::from_utf8_lossy(bytes).to_uppercase();
        if !STEPS.iter().any(|step| text.contains(step)) {
            return None;
        }
        if *steps_left > 0 {
            *steps_left -= 1;
            return None;
        }
        let words: Vec<&str> = text.lines().filter(|line| !line.starts_with(['*', '$'])).collect();
        *stage = Stage::Holding { command: words.join(" "), is_closed: Arc::clone(is_closed) };
        Some(hold)
    }

    fn wait_for_release(&self) {
        let stage = self.0.1.wait_while(self.stage(), |stage| matches!(stage, Stage::Holding { .. }));
        drop(stage.unwrap_or_else(PoisonError::into_inner));
    }
}

/// Listens at the announced address of a server. Once this value is dropped, the port refuses connections.
pub struct Gate {
    address: String,
    is_closed: Arc<AtomicBool>,
    accepting: Option<JoinHandle<()>>,
}

impl Gate {
    /// Begins to listen.
    ///
    /// # Errors
    /// Fails if the port is taken.
    pub fn open(addresses: &Addresses, trap: &Trap) -> io::Result<Gate> {
        let listener = TcpListener::bind(&addresses.announced)?;
        let is_closed = Arc::new(AtomicBool::new(false));
        let server = addresses.direct.clone();
        let trap = trap.clone();
        let closed = Arc::clone(&is_closed);
        let accepting = spawn(move || {
            for client in listener.incoming().take_while(|_| !closed.load(Ordering::SeqCst)).flatten() {
                // If the server is down, the client sees its connection closed.
                let _ = connect(client, &server, &trap);
            }
        });
        Ok(Gate { address: addresses.announced.clone(), is_closed, accepting: Some(accepting) })
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        // A connection wakes the thread. It fails only if another one has done that.
        let _ = TcpStream::connect(&self.address);
        let _ = self.accepting.take().map(JoinHandle::join);
    }
}

fn connect(client: TcpStream, server: &str, trap: &Trap) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let [holds_reply, is_closed] = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
    let to_client = client.try_clone()?;
    let from_server = server.try_clone()?;
    let reply_trap = trap.clone();
    let is_reply_held = Arc::clone(&holds_reply);
    let has_ended = Arc::clone(&is_closed);
    spawn(move || {
        pass(&from_server, &to_client, |_| {
            if is_reply_held.swap(false, Ordering::SeqCst) {
                reply_trap.wait_for_release();
            }
        });
        has_ended.store(true, Ordering::SeqCst);
    });
    let trap = trap.clone();
    spawn(move || {
        pass(&client, &server, |bytes| match trap.catches(bytes, &is_closed) {
            Some(Hold::Command) => trap.wait_for_release(),
            Some(Hold::Reply) => holds_reply.store(true, Ordering::SeqCst),
            None => {}
        });
    });
    Ok(())
}

/// Copies until one end closes, and closes the other. `inspect` sees each piece first, and may wait.
fn pass(mut from: &TcpStream, mut to: &TcpStream, inspect: impl Fn(&[u8])) {
    let mut buffer = vec![0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        inspect(&buffer[..count]);
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    // It fails for a connection that has ended by itself.
    let _ = to.shutdown(Shutdown::Both);
}
