//! Samples of the instances that each side lists, and the verdict on their gaps.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::nacos::gaps::{Sample, gaps, outside, within};
use serde_json::Value;

use super::fleet::{Fleet, NAMESPACES, SERVICES, service};
use super::server::Server;
use super::{Side, now};
use crate::clients::nacos_move::ring::CLIENTS;
use crate::command_line::say;

/// The pause between two samples of a side.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// The longest time in which a side may lack a living instance.
const LIMIT_MILLISECONDS: u64 = 2000;
/// The number of gaps that are printed for each side.
const PRINTED_GAPS: usize = 8;

/// The observer of one side.
pub(super) struct Observer<'a> {
    /// It stays with one server until that fails, since taking turns would hide the gaps of a single one.
    servers: &'a [Server],
    /// The catalog has all instances of a namespace in one response. Without it, each service costs a request.
    has_catalog: bool,
    samples: Vec<Sample>,
    /// The times at which a reading failed.
    failures: Vec<u64>,
}

fn usable_ports(hosts: &Value) -> Vec<u64> {
    let is_usable = |host: &&Value| ["enabled", "healthy", "valid"].into_iter().all(|flag| host[flag] != false);
    hosts.as_array().into_iter().flatten().filter(is_usable).filter_map(|host| host["port"].as_u64()).collect()
}

/// The ports of the healthy and enabled instances of all services, from the queries that clients use.
pub(super) fn queried_ports(server: &Server) -> anyhow::Result<BTreeSet<u64>> {
    let mut ports = BTreeSet::new();
    for (name, namespace) in (0..SERVICES).map(service) {
        let list = server.json(&format!("/v1/ns/instance/list?serviceName={name}&namespaceId={namespace}"))?;
        ports.extend(usable_ports(&list["hosts"]));
    }
    Ok(ports)
}

/// The same, from the catalog. All namespaces are read at once, which keeps a sample short.
pub(super) fn catalog_ports(server: &Server) -> anyhow::Result<BTreeSet<u64>> {
    let route = "/v1/ns/catalog/services?withInstances=true&pageNo=1";
    let paths = NAMESPACES.map(|namespace| format!("{route}&pageSize={SERVICES}&namespaceId={namespace}"));
    let pages = std::thread::scope(|scope| {
        let readers = paths.map(|path| scope.spawn(move || server.json(&path)));
        readers.map(|reader| reader.join().ok())
    });
    let mut ports = BTreeSet::new();
    for page in pages {
        let page = page.context("a reader of the catalog has panicked")??;
        for entry in page.as_array().context("the catalog is no list")? {
            ports.extend(usable_ports(&entry["clusterMap"]["DEFAULT"]["hosts"]));
        }
    }
    Ok(ports)
}

impl<'a> Observer<'a> {
    pub(super) fn new(servers: &'a [Server], has_catalog: bool) -> Observer<'a> {
        Observer { servers, has_catalog, samples: Vec::new(), failures: Vec::new() }
    }

    pub(super) fn sample(&mut self) {
        let server = &self.servers[self.failures.len() % self.servers.len()];
        let start = now();
        let listed = if self.has_catalog { catalog_ports(server) } else { queried_ports(server) };
        match listed {
            Ok(ports) => self.samples.push(Sample { time: start..now(), ports }),
            Err(_) => self.failures.push(now()),
        }
    }

    /// The outage of a restart at this time. It ends with the first request that finds an instance, since Nacos answers before it takes registrations.
    pub(super) fn outage(&self, restart: u64) -> anyhow::Result<Range<u64>> {
        let failure = self
            .failures
            .iter()
            .find(|time| **time >= restart)
            .context("the restart has not interrupted the old server")?;
        let first = self.first_after(*failure, |ports| !ports.is_empty());
        Ok(restart..first.context("the old server lists nothing after its restart")?.start)
    }

    /// The times of the request and the response of the first such sample.
    fn first_after(&self, time: u64, is_wanted: impl Fn(&BTreeSet<u64>) -> bool) -> Option<&Range<u64>> {
        self.samples
            .iter()
            .find(|sample| sample.time.end >= time && is_wanted(&sample.ports))
            .map(|sample| &sample.time)
    }

    /// Prints how long a gap can hide between two samples, and fails if the samples are too rare for a verdict.
    fn check_resolution(&self, side: Side, down: &Range<u64>) -> anyhow::Result<()> {
        let mut spans: Vec<_> =
            self.samples.windows(2).map(|pair| outside(&(pair[0].time.start..pair[1].time.end), down)).collect();
        spans.sort_unstable();
        let longest = spans.last().with_context(|| format!("the observer has no samples of {side}"))?;
        let median = spans[spans.len() / 2];
        let blind = spans.iter().filter(|span| **span > LIMIT_MILLISECONDS).count();
        say(&format!("    {} samples, {} failed readings", self.samples.len(), self.failures.len()))?;
        say(&format!("    resolution: median {median} ms, worst {longest} ms, {blind} times above the limit"))?;
        ensure!(blind == 0, "the samples of {side} are too rare for a verdict: use an idle machine");
        Ok(())
    }

    /// Prints the longest gaps of this side, and fails unless all are certainly within the limit. `begin` is the start of the run.
    pub(super) fn judge(
        &self,
        side: Side,
        fleet: &Fleet,
        old: &Observer<'_>,
        outage: &Range<u64>,
        begin: u64,
    ) -> anyhow::Result<()> {
        let first = self.samples.first().map_or(0, |sample| sample.time.start);
        let last = self.samples.last().map_or(0, |sample| sample.time.end);
        let down = if side == Side::Old { outage.clone() } else { Range::default() };
        let mut charged = Vec::new();
        let mut excused = Vec::new();
        for (&port, instance) in &fleet.instances {
            let Some(registered) = instance.registered else { continue };
            let life = registered.max(first)..instance.stopped.unwrap_or(last).min(last);
            // Only the restart excuses the loss of the old server's own client. At any other time, the bridge may have deregistered it.
            let excuse = if instance.side == Side::Old && registered < outage.end {
                outage.start
                    ..old.first_after(outage.end, |ports| ports.contains(&port)).map_or(life.end, |time| time.start)
            } else {
                down.clone()
            };
            for gap in gaps(&self.samples, port, &life) {
                // The members must keep a copy through the restart, once they have it.
                let is_lost_copy = side == Side::Members && gap.certain.start > life.start;
                let excuse = if is_lost_copy { Range::default() } else { excuse.clone() };
                charged.push((
                    outside(&gap.certain, &excuse),
                    outside(&gap.possible, &excuse),
                    gap.certain.start,
                    port,
                ));
                excused.push(within(&gap.certain, &excuse));
            }
        }
        charged.sort_unstable_by_key(|gap| gap.1);
        excused.retain(|length| *length > 0);
        let above = charged.iter().filter(|gap| gap.0 > LIMIT_MILLISECONDS).count();
        let undecided = charged.iter().filter(|gap| gap.1 > LIMIT_MILLISECONDS).count().saturating_sub(above);
        let bound = charged.iter().map(|gap| gap.1).max().unwrap_or(0);
        say(&format!(
            "  gaps at {side}: {above} above {LIMIT_MILLISECONDS} ms, {undecided} undecided, none seen above {bound} ms"
        ))?;
        for (least, most, start, port) in charged.iter().rev().take(PRINTED_GAPS) {
            let instance = &fleet.instances[port];
            let name = format!(
                "{}:{port}, client {} of {}",
                service(instance.service).0,
                CLIENTS[instance.client].0,
                instance.side
            );
            say(&format!("    {least} to {most} ms, at {} s: {name}", start.saturating_sub(begin) / 1000))?;
        }
        let longest = excused.iter().max().unwrap_or(&0);
        say(&format!(
            "    not charged, since the old server was down or had lost its own client: {} gaps, up to {longest} ms",
            excused.len()
        ))?;
        let resolution = self.check_resolution(side, &down);
        ensure!(above == 0, "{above} gaps at {side} are longer than {LIMIT_MILLISECONDS} ms");
        ensure!(undecided == 0, "{undecided} gaps at {side} may be longer than {LIMIT_MILLISECONDS} ms");
        resolution
    }
}
