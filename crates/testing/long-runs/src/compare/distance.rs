//! The real round trip through a relay, which is longer than the delay that the relay adds.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use conclave_e2e::statistics::median;
use test_kit::Relay;

use super::lines::VALUE;

const SAMPLES: usize = 201;

/// The median in milliseconds.
pub(crate) fn round_trip(distance: Duration) -> anyhow::Result<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = Relay::delaying("127.0.0.1:0", listener.local_addr()?.to_string(), distance / 2)?.address;
    let mut near = TcpStream::connect(address)?;
    let (mut far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let mut message = [0; VALUE];
    std::thread::spawn(move || while far.read_exact(&mut message).and_then(|()| far.write_all(&message)).is_ok() {});
    let mut took = Vec::new();
    for _ in 0..SAMPLES {
        let begin = Instant::now();
        near.write_all(&message)?;
        near.read_exact(&mut message)?;
        took.push(begin.elapsed().as_secs_f64() * 1000.0);
    }
    Ok(median(took))
}
