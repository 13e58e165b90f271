//! TCP proxy on this machine that breaks once, in the middle of a large transfer.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::spawn;

/// Passes on what comes to one address to another one. The first connection over which so many bytes came from whoever
/// dialled is cut; all others are left alone. Ends with the process.
pub struct CuttingProxy {
    /// Where it listens.
    pub address: String,
    cut: Arc<AtomicBool>,
}

impl CuttingProxy {
    /// Begins to listen.
    ///
    /// # Errors
    /// Fails if there is no port to be had.
    pub fn start(target: String, after_bytes: u64) -> io::Result<CuttingProxy> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?.to_string();
        let cut = Arc::new(AtomicBool::new(false));
        let told = cut.clone();
        spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let target = target.clone();
                let told = told.clone();
                // Whoever cannot be reached is not reached: the dialler sees its connection closed.
                spawn(move || pass(&stream, &target, after_bytes, &told));
            }
        });
        Ok(CuttingProxy { address, cut })
    }

    /// Whether the connection was cut.
    #[must_use]
    pub fn has_cut(&self) -> bool {
        self.cut.load(Ordering::SeqCst)
    }
}

fn pass(dialler: &TcpStream, target: &str, after_bytes: u64, cut: &AtomicBool) -> io::Result<()> {
    let target = TcpStream::connect(target)?;
    let back_from = target.try_clone()?;
    let back_to = dialler.try_clone()?;
    spawn(move || {
        let _ = io::copy(&mut &back_from, &mut &back_to);
        let _ = back_to.shutdown(Shutdown::Both);
    });
    let mut passed = 0;
    let mut piece = vec![0; 64 * 1024];
    loop {
        let count = (&mut &*dialler).read(&mut piece)?;
        if count == 0 {
            return target.shutdown(Shutdown::Both);
        }
        (&mut &target).write_all(&piece[..count])?;
        passed += count as u64;
        if passed >= after_bytes && !cut.swap(true, Ordering::SeqCst) {
            target.shutdown(Shutdown::Both)?;
            return dialler.shutdown(Shutdown::Both);
        }
    }
}
