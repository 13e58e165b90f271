//! Renewals, lists and deltas as fast as a side answers them.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::eureka::http::{ACCEPT_GZIP, Client};
use conclave_e2e::statistics::with_commas;

use super::side::{self, CLIENTS, SPRING_HEADERS, Side};

/// The time between two changes of [`Load::ChangingLists`].
const CHANGE_INTERVAL: Duration = Duration::from_millis(500);

/// Counts the changes, so that each has a new value.
static CHANGES: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Load {
    Renewals,
    JsonLists,
    XmlLists,
    Deltas,
    /// A member renders each change. The real server answers from a cache that is up to 30 s old.
    ChangingLists,
    /// One request at a time, at each server in turn. No two requests share a wake-up or a round to the quorum.
    LoneRenewals,
    LoneLists,
}

impl Load {
    pub(crate) const ALL: [Load; 7] = [
        Load::Renewals,
        Load::JsonLists,
        Load::XmlLists,
        Load::Deltas,
        Load::ChangingLists,
        Load::LoneRenewals,
        Load::LoneLists,
    ];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Load::Renewals => "renewals",
            Load::JsonLists => "full lists, JSON with gzip",
            Load::XmlLists => "full lists, XML with gzip",
            Load::Deltas => "deltas, JSON with gzip",
            Load::ChangingLists => "full lists, JSON with gzip, beside two changes a second",
            Load::LoneRenewals => "renewals, one at a time",
            Load::LoneLists => "full lists, JSON with gzip, one at a time",
        }
    }

    /// Sends one request, and returns the bytes of the answer's body.
    fn send(self, client: &mut Client, instance: usize) -> anyhow::Result<usize> {
        let (path, headers): (_, &[_]) = match self {
            Load::Renewals | Load::LoneRenewals => return side::renew(client, instance).map(|()| 0),
            Load::JsonLists | Load::ChangingLists | Load::LoneLists => ("/apps/", &SPRING_HEADERS),
            Load::XmlLists => ("/apps/", &[ACCEPT_GZIP]),
            Load::Deltas => ("/apps/delta", &SPRING_HEADERS),
        };
        let response = client.send("GET", path, headers, "")?;
        let encoding = response.header("content-encoding");
        ensure!(
            response.status == 200 && encoding == Some("gzip"),
            "GET {path} gives {}, {encoding:?}",
            response.status
        );
        Ok(response.body.len())
    }
}

/// The result of one round.
pub(crate) struct Figures {
    pub(crate) per_cpu_second: f64,
    pub(crate) per_second: f64,
    pub(crate) answer_bytes: f64,
}

impl fmt::Display for Figures {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} ({}/s", with_commas(self.per_cpu_second), with_commas(self.per_second))?;
        if self.answer_bytes > 0.0 {
            write!(formatter, ", {:.1} kB", self.answer_bytes / 1e3)?;
        }
        write!(formatter, ")")
    }
}

/// Runs a load for this long. Each client sends at least one request.
pub(crate) fn measure(side: &Side, load: Load, lasts: Duration) -> anyhow::Result<Figures> {
    // Real clients keep their connections, so the time to open them does not count.
    let mut clients = side.clients();
    side::on_each(&mut clients, |number, client| side::renew(client, number % side.instances))?;
    let clock = CpuClock::start(&side.processes)?;
    let begin = Instant::now();
    let is_lone = matches!(load, Load::LoneRenewals | Load::LoneLists);
    let mut senders: Vec<_> = clients.chunks_mut(if is_lone { CLIENTS } else { 1 }).collect();
    let totals = side::on_each(&mut senders, |number, own| {
        let mut requests = 0;
        let mut bytes = 0;
        let mut changes = 0;
        while requests == 0 || begin.elapsed() < lasts {
            let client = &mut own[requests % own.len()];
            if load == Load::ChangingLists && number == 0 && begin.elapsed() >= CHANGE_INTERVAL * changes {
                change(side, client)?;
                changes += 1;
            }
            bytes += load.send(client, (number + CLIENTS * requests) % side.instances)?;
            requests += 1;
        }
        Ok([requests, bytes])
    })?;
    let [requests, bytes] = [0, 1].map(|place| totals.iter().map(|total| total[place]).sum::<usize>() as f64);
    let [per_second, per_cpu_second] = [begin.elapsed(), clock.elapsed()?].map(|time| requests / time.as_secs_f64());
    Ok(Figures { per_cpu_second, per_second, answer_bytes: bytes / requests })
}

fn change(side: &Side, client: &mut Client) -> anyhow::Result<()> {
    let change = CHANGES.fetch_add(1, Ordering::Relaxed);
    // Always the same instance, so that the deltas of both sides keep the same instances.
    let path = format!("{}/metadata?version={change}", side::path(side.instances - 1));
    let status = client.status("PUT", &path)?;
    ensure!(status == 200, "PUT {path} gives {status}");
    Ok(())
}
