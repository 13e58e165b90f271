//! Steady writes through a Service, with a record of the acknowledged ones.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::ensure;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use conclave_e2e::admin;
use serde_json::{Value, json};

use super::api::{Api, items, text};

const PORT: u16 = 2379;
const PACE: Duration = Duration::from_millis(50);

/// The writer lists the pods again after this number of writes.
const WRITES_PER_LIST: usize = 4;

/// A write without a response in this time counts as not acknowledged.
const ATTEMPT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Record {
    /// The keys in Base64. Each is its own value.
    pub(super) keys: Vec<String>,
    /// The revision of the last write.
    pub(super) revision: u64,
    /// The time of each acknowledgement.
    times: Vec<Instant>,
    /// An acknowledgement whose revision did not grow: it comes from another cluster.
    step_back: Option<String>,
    is_paused: bool,
    is_writing: bool,
}

#[derive(Clone, Default)]
pub(super) struct Writer(Arc<Mutex<Record>>);

impl Writer {
    /// Writes to the pods of a Service in turn, until this process ends.
    pub(super) fn start(api: Api, service: &'static str) -> Writer {
        let writer = Writer::default();
        let own = writer.clone();
        std::thread::spawn(move || {
            let mut hosts = Vec::new();
            for number in 0.. {
                std::thread::sleep(PACE);
                // Like kube-proxy, the writer keeps its list while the API server gives none.
                if number % WRITES_PER_LIST == 0 {
                    hosts = api.endpoints(service).unwrap_or(hosts);
                }
                let mut record = own.record();
                record.is_writing = !record.is_paused && !hosts.is_empty();
                if record.is_writing {
                    drop(record);
                    own.write(hosts[number % hosts.len()], number);
                }
            }
        });
        writer
    }

    fn write(&self, host: Ipv4Addr, number: usize) {
        let key = BASE64_STANDARD.encode(format!("load/{number:08}"));
        let Ok(response) = call(host, "put", &json!({ "key": key, "value": key }), ATTEMPT) else { return };
        let revision = text(&response["header"]["revision"]).parse().unwrap_or(0);
        let mut record = self.record();
        if revision <= record.revision {
            let step = format!("{host} acknowledged revision {revision} after revision {}", record.revision);
            record.step_back.get_or_insert(step);
        }
        record.times.push(Instant::now());
        record.revision = revision;
        record.keys.push(key);
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The longest time without an acknowledgement between `begin` and now.
    pub(super) fn longest_pause(&self, begin: Instant) -> Duration {
        let mut times = vec![begin];
        times.extend(self.record().times.iter().filter(|time| **time > begin));
        times.push(Instant::now());
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }

    /// Returns once no write is under way.
    pub(super) fn pause(&self) -> anyhow::Result<()> {
        self.record().is_paused = true;
        test_kit::Wait::new("the end of the last write").until(|| !self.record().is_writing)
    }

    pub(super) fn resume(&self) {
        self.record().is_paused = false;
    }

    /// Checks that a member has all acknowledged writes.
    pub(super) fn check(&self, host: Ipv4Addr) -> anyhow::Result<()> {
        let record = self.record();
        ensure!(record.step_back.is_none(), "a second cluster took writes: {:?}", record.step_back);
        let promised = record.keys.clone();
        drop(record);
        let range = json!({ "key": BASE64_STANDARD.encode("load/"), "range_end": BASE64_STANDARD.encode("load0") });
        // A read may fail during an election. The first response decides.
        let found = test_kit::Wait::new("a read").until(|| call(host, "range", &range, conclave_e2e::WAIT_TIMEOUT))?;
        let found: BTreeSet<&str> = items(&found["kvs"])
            .iter()
            .filter(|pair| pair["key"] == pair["value"])
            .map(|pair| text(&pair["key"]))
            .collect();
        let lost: Vec<&String> = promised.iter().filter(|key| !found.contains(key.as_str())).collect();
        ensure!(
            lost.is_empty(),
            "{} of {} acknowledged writes are missing, first {:?}",
            lost.len(),
            promised.len(),
            lost.first()
        );
        Ok(())
    }
}

fn call(host: Ipv4Addr, method: &str, request: &Value, timeout: Duration) -> anyhow::Result<Value> {
    let url = format!("http://{host}:{PORT}/v3/kv/{method}");
    let mut response = admin::agent(timeout).post(url).send(request.to_string())?;
    let body = response.body_mut().read_to_string()?;
    ensure!(response.status() == 200, "{method}: {body}");
    Ok(serde_json::from_str(&body)?)
}
