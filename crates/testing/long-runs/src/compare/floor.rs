//! The floor of a replicated write on this machine: one sync and two round trips. Knows no server.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use conclave_e2e::relay::Relay;
use conclave_e2e::statistics::median;

use super::lines::VALUE;

const SAMPLES: usize = 201;
const PAGE_BYTES: usize = 4096;

/// The floor on loopback, and the real round trip through a relay for each of these distances.
pub(crate) fn measure(distances: impl Iterator<Item = Duration>) -> anyhow::Result<String> {
    let (sync, loopback) = (sync()?, round_trip(Duration::ZERO)?);
    let floor = sync + 2.0 * loopback;
    let mut text =
        format!("floor: {floor:.3} ms, of one sync ({sync:.3} ms) and two round trips ({loopback:.3} ms each)");
    for distance in distances.filter(|distance| !distance.is_zero()).collect::<BTreeSet<_>>() {
        text += &format!("\nround trip through the relay of {distance:?}: {:.3} ms", round_trip(distance)?);
    }
    Ok(text)
}

/// One page, into a part of a file that was written before.
fn sync() -> anyhow::Result<f64> {
    let file = tempfile::tempfile()?;
    for page in 0..SAMPLES {
        file.write_all_at(&[0; PAGE_BYTES], (page * PAGE_BYTES) as u64)?;
    }
    file.sync_all()?;
    median_milliseconds(|page| {
        file.write_all_at(&[1; PAGE_BYTES], (page * PAGE_BYTES) as u64)?;
        file.sync_data()
    })
}

fn round_trip(distance: Duration) -> anyhow::Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut address = listener.local_addr()?.to_string();
    if !distance.is_zero() {
        address = Relay::delaying("127.0.0.1:0", address, distance / 2)?.address;
    }
    let mut near = TcpStream::connect(address)?;
    let (mut far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let mut message = [0; VALUE];
    std::thread::spawn(move || while far.read_exact(&mut message).and_then(|()| far.write_all(&message)).is_ok() {});
    median_milliseconds(|_| {
        near.write_all(&message)?;
        near.read_exact(&mut message)
    })
}

fn median_milliseconds(mut step: impl FnMut(usize) -> std::io::Result<()>) -> anyhow::Result<f64> {
    let timed = (0..SAMPLES).map(|number| {
        let begin = Instant::now();
        step(number).map(|()| begin.elapsed().as_secs_f64() * 1000.0)
    });
    Ok(median(timed.collect::<Result<Vec<_>, _>>()?))
}
