//! A proxy before both ports of a server, which counts requests. It knows the framing of HTTP/1.1 and HTTP/2, and nothing of Nacos's API.

use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{sleep, spawn};
use std::time::Duration;

use conclave_e2e::nacos::{free_addresses_of_a_server, grpc_address};

/// The bytes before the first frame of HTTP/2.
const PREFACE_BYTES: usize = 24;
/// The type of the frame that opens a call of gRPC.
const HEADERS_FRAME: u8 = 1;

#[derive(Default)]
struct Counts {
    requests: AtomicU64,
    /// In both directions.
    bytes: AtomicU64,
}

/// The proxy. It ends with the process.
pub(super) struct Meter {
    pub(super) address: String,
    counts: Arc<Counts>,
}

impl Meter {
    pub(super) fn start(server: &str) -> anyhow::Result<Meter> {
        let [address, grpc] = free_addresses_of_a_server()?;
        let counts = Arc::new(Counts::default());
        for (own, target, is_grpc) in [(&address, server.to_owned(), false), (&grpc, grpc_address(server)?, true)] {
            let listener = TcpListener::bind(own)?;
            let counts = Arc::clone(&counts);
            spawn(move || {
                for client in listener.incoming().map_while(Result::ok) {
                    // While the server is down, the client sees its connection closed.
                    let _ = connect(client, &target, is_grpc, &counts);
                }
            });
        }
        Ok(Meter { address, counts })
    }

    /// Counts for this time, and returns the requests and the bytes of a second.
    pub(super) fn measure(&self, time: Duration) -> [f64; 2] {
        let counters = [&self.counts.requests, &self.counts.bytes];
        for counter in counters {
            counter.store(0, Ordering::Relaxed);
        }
        sleep(time);
        counters.map(|counter| counter.load(Ordering::Relaxed) as f64 / time.as_secs_f64())
    }
}

/// One direction of a connection. It passes on each byte that is read from it.
struct Direction {
    from: TcpStream,
    to: TcpStream,
    counts: Arc<Counts>,
}

impl Read for Direction {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(buffer)?;
        self.to.write_all(&buffer[..length])?;
        self.counts.bytes.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }
}

impl Drop for Direction {
    fn drop(&mut self) {
        // It fails for a connection that has ended by itself.
        let _ = self.to.shutdown(Shutdown::Both);
    }
}

fn connect(client: TcpStream, target: &str, is_grpc: bool, counts: &Arc<Counts>) -> io::Result<()> {
    let server = TcpStream::connect(target)?;
    server.set_nodelay(true)?;
    client.set_nodelay(true)?;
    let mut responses = Direction { from: server.try_clone()?, to: client.try_clone()?, counts: Arc::clone(counts) };
    let requests = BufReader::new(Direction { from: client, to: server, counts: Arc::clone(counts) });
    let counts = Arc::clone(counts);
    spawn(move || io::copy(&mut responses, &mut io::sink()));
    spawn(move || if is_grpc { count_calls(requests, &counts) } else { count_request_lines(requests, &counts) });
    Ok(())
}

fn count_request_lines(requests: BufReader<Direction>, counts: &Counts) -> io::Result<()> {
    for line in requests.split(b'\n') {
        counts.requests.fetch_add(u64::from(line?.ends_with(b" HTTP/1.1\r")), Ordering::Relaxed);
    }
    Ok(())
}

fn count_calls(mut requests: BufReader<Direction>, counts: &Counts) -> io::Result<()> {
    requests.read_exact(&mut [0; PREFACE_BYTES])?;
    loop {
        let mut head = [0; 9];
        requests.read_exact(&mut head)?;
        counts.requests.fetch_add(u64::from(head[3] == HEADERS_FRAME), Ordering::Relaxed);
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        io::copy(&mut (&mut requests).take(u64::from(length)), &mut io::sink())?;
    }
}
