//! Metrics of Nacos, under the names that its usual dashboard reads. `/metrics/nacos` and `/nacos/actuator/prometheus` show them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use frontend::MetricsPage;
use frontend::view::metrics::label;

use crate::serve::Shared;
use crate::tables::CONFIGS;

/// The usage of the processors is measured over at least this many clock ticks of all processors together.
const USAGE_TICKS_MIN: u64 = 100;

/// The number of calls and the sum of their times, by the type of request.
type Calls = BTreeMap<&'static str, (u64, Duration)>;

/// The paths that have a label `uri` of their own. The last one stands for all others, so clients cannot add labels.
const URIS: [&str; 12] = [
    "/v1/cs/configs",
    "/v1/cs/configs/listener",
    "/v1/ns/instance",
    "/v1/ns/instance/beat",
    "/v1/ns/instance/list",
    "/v2/cs/config",
    "/v2/ns/instance",
    "/v2/ns/instance/list",
    "/v3/client/cs/config",
    "/v3/client/ns/instance",
    "/v3/client/ns/instance/list",
    "other",
];
/// The same for the label `method`.
const METHODS: [&str; 5] = ["GET", "POST", "PUT", "DELETE", "other"];

/// The labels of an HTTP request, as places in [`URIS`] and [`METHODS`].
#[derive(Clone, Copy)]
pub(crate) struct HttpLabels(usize, usize);

impl HttpLabels {
    /// `path` lies below the context path.
    pub(crate) fn of(method: &str, path: &str) -> HttpLabels {
        let place = |all: &[&str], one| all.iter().position(|known| *known == one).unwrap_or(all.len() - 1);
        HttpLabels(place(&URIS, path), place(&METHODS, method))
    }
}

#[derive(Debug, Default)]
struct HttpRequests {
    count: AtomicU64,
    microseconds: AtomicU64,
}

/// Counts since the start.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Beats of instances over HTTP.
    pub(crate) beats: AtomicU64,
    /// Clients whose use of the ports shows a wrong address.
    pub(crate) wrong_ports: AtomicU64,
    /// gRPC calls on a connection without a set-up.
    pub(crate) split_connections: AtomicU64,
    pushes: AtomicU64,
    failed_pushes: AtomicU64,
    /// The sum over the acknowledged pushes.
    push_milliseconds: AtomicU64,
    longest_push_milliseconds: AtomicU64,
    grpc_requests: Mutex<Calls>,
    http_requests: [[HttpRequests; METHODS.len()]; URIS.len()],
    cpu: Mutex<CpuMeasurement>,
}

impl Counters {
    /// Counts an answered call. `class` is one of the known types, never a client's text.
    pub(crate) fn grpc_request(&self, class: &'static str, took: Duration) {
        let mut requests = self.grpc_requests.lock().unwrap_or_else(PoisonError::into_inner);
        let (calls, sum) = requests.entry(class).or_default();
        *calls += 1;
        *sum = sum.saturating_add(took);
    }

    /// Counts an answered request.
    pub(crate) fn http_request(&self, HttpLabels(uri, method): HttpLabels, took: Duration) {
        let requests = &self.http_requests[uri][method];
        requests.count.fetch_add(1, Ordering::Relaxed);
        requests.microseconds.fetch_add(u64::try_from(took.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Counts one attempt of a push.
    pub(crate) fn push(&self, took: Duration, is_acknowledged: bool) {
        self.pushes.fetch_add(1, Ordering::Relaxed);
        if is_acknowledged {
            let milliseconds = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
            self.push_milliseconds.fetch_add(milliseconds, Ordering::Relaxed);
            self.longest_push_milliseconds.fetch_max(milliseconds, Ordering::Relaxed);
        } else {
            self.failed_pushes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The busy part of the machine's processors since the last measurement, from 0 to 1.
    pub(crate) fn cpu_usage(&self, machine: &Machine) -> f64 {
        let mut last = self.cpu.lock().unwrap_or_else(PoisonError::into_inner);
        let all = machine.ticks.all.saturating_sub(last.ticks.all);
        if all >= USAGE_TICKS_MIN {
            let idle = machine.ticks.idle.saturating_sub(last.ticks.idle).min(all);
            *last = CpuMeasurement { ticks: machine.ticks, usage: (all - idle) as f64 / all as f64 };
        }
        last.usage
    }
}

/// The last result of [`Counters::cpu_usage`].
#[derive(Debug, Default)]
struct CpuMeasurement {
    /// The ticks at its end.
    ticks: Ticks,
    usage: f64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Ticks {
    all: u64,
    idle: u64,
}

/// Figures of the machine. They are 0 on a system without `/proc`.
#[derive(Debug)]
pub(crate) struct Machine {
    /// The load average of one minute.
    pub(crate) load: f64,
    /// The used part of the memory, from 0 to 1.
    pub(crate) memory_usage: f64,
    ticks: Ticks,
}

impl Machine {
    pub(crate) fn read() -> Machine {
        let [load, memory, stat] = ["/proc/loadavg", "/proc/meminfo", "/proc/stat"]
            .map(|path| std::fs::read_to_string(path).unwrap_or_default());
        Machine::parse(&load, &memory, &stat)
    }

    fn parse(load: &str, memory: &str, stat: &str) -> Machine {
        let numbers = |text: &str, prefix: &str| -> Vec<u64> {
            let line = text.lines().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default();
            line.split_whitespace().map_while(|word| word.parse().ok()).collect()
        };
        let memory_usage = match (&numbers(memory, "MemTotal:")[..], &numbers(memory, "MemAvailable:")[..]) {
            (&[total], &[available]) if total > 0 => 1.0 - available as f64 / total as f64,
            _ => 0.0,
        };
        // The fourth and fifth columns are idle time. The columns after the eighth repeat parts of others.
        let columns = numbers(stat, "cpu ");
        let ticks = Ticks { all: columns.iter().take(8).sum(), idle: columns.iter().skip(3).take(2).sum() };
        let load = load.split_whitespace().next().and_then(|word| word.parse().ok()).unwrap_or_default();
        Machine { load, memory_usage, ticks }
    }
}

fn count(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Writes all metrics.
pub(crate) fn write(shared: &Shared, page: &mut MetricsPage) {
    write_monitor(shared, page);
    write_requests(shared, page);
    let counters = &shared.counters;
    page.counter("nacos_beats_total", "Beats of instances over HTTP.", count(&shared.counters.beats));
    page.counter("nacos_pushes_total", "Attempts of pushes to gRPC clients.", count(&counters.pushes));
    page.counter("nacos_failed_pushes_total", "Pushes without an acknowledgement.", count(&counters.failed_pushes));
    page.counter("nacos_config_pushes_total", "Changes announced to listeners.", count(&shared.configs.pushes));
    page.counter("nacos_wrong_ports_total", "Signs of clients with a wrong port.", count(&counters.wrong_ports));
    page.counter(
        "nacos_unregistered_calls_total",
        "gRPC calls on a connection without a set-up, as behind a proxy that splits connections.",
        count(&counters.split_connections),
    );
    page.gauge("nacos_config_subscriber", "Pairs of a client and a configuration.", shared.configs.listener_count());
    let machine = Machine::read();
    page.gauge("system_cpu_usage", "Busy part of the machine's processors.", shared.counters.cpu_usage(&machine));
    page.gauge("system_load_average_1m", "Load average of the machine.", machine.load);
}

/// Nacos has one gauge for all of its figures, also for those that only rise.
fn write_monitor(shared: &Shared, page: &mut MetricsPage) {
    let view = shared.member.view();
    let status = shared.member.status();
    let counters = &shared.counters;
    let counts = registry::counts(&view);
    let waiting: usize = shared.sessions.all().iter().map(|session| session.waiting_pushes()).sum();
    let acknowledged = count(&counters.pushes).saturating_sub(count(&counters.failed_pushes));
    let average = count(&counters.push_milliseconds).checked_div(acknowledged);

    let figures = [
        ("config", "configCount", view.len(CONFIGS) as u64),
        ("config", "getConfig", count(&shared.configs.queries)),
        ("config", "publish", count(&shared.configs.publications)),
        ("config", "longPolling", shared.configs.long_poll_count() as u64),
        ("config", "listenerCount", shared.configs.listener_count() as u64),
        ("config", "notifyTask", waiting as u64),
        ("config", "notifyClientTask", waiting as u64),
        // Nacos counts here the changes that a server has yet to copy from its database.
        ("config", "dumpTask", status.commit.saturating_sub(status.applied)),
        ("core", "longConnection", shared.sessions.len() as u64),
        ("naming", "serviceCount", counts.services as u64),
        // The name of that figure in the older dashboard.
        ("naming", "domCount", counts.services as u64),
        ("naming", "ipCount", counts.instances as u64),
        ("naming", "subscriberCount", shared.naming.subscriber_count() as u64),
        ("naming", "totalPush", count(&counters.pushes)),
        ("naming", "failedPush", count(&counters.failed_pushes)),
        ("naming", "avgPushCost", average.unwrap_or(0)),
        ("naming", "maxPushCost", count(&counters.longest_push_milliseconds)),
        ("naming", "tcpHealthCheck", count(&shared.naming.tcp_checks)),
        ("naming", "httpHealthCheck", count(&shared.naming.http_checks)),
        ("naming", "leaderStatus", u64::from(status.leader == Some(status.id))),
    ];

    page.head("nacos_monitor", "gauge", "Figures of configurations, services and connections.");
    for (module, name, value) in figures {
        page.line("nacos_monitor", &format!("{},{}", label("module", module), label("name", name)), value);
    }
}

fn write_requests(shared: &Shared, page: &mut MetricsPage) {
    page.head("grpc_server_requests_seconds", "summary", "Time to answer a gRPC call.");
    let calls = shared.counters.grpc_requests.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for (class, (calls, took)) in calls {
        let labels = label("requestClass", class);
        page.line("grpc_server_requests_seconds_count", &labels, calls);
        page.line("grpc_server_requests_seconds_sum", &labels, took.as_secs_f64());
    }
    page.head("http_server_requests_seconds", "summary", "Time to answer an HTTP request.");
    for (uri, by_method) in URIS.iter().zip(&shared.counters.http_requests) {
        for (method, requests) in METHODS.iter().zip(by_method).filter(|(_, requests)| count(&requests.count) > 0) {
            let labels = format!("{},{}", label("method", method), label("uri", uri));
            let seconds = Duration::from_micros(count(&requests.microseconds)).as_secs_f64();
            page.line("http_server_requests_seconds_count", &labels, count(&requests.count));
            page.line("http_server_requests_seconds_sum", &labels, seconds);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usage_of_the_processors_counts_from_the_last_measurement() {
        let counters = Counters::default();
        let usage = |stat: &str| counters.cpu_usage(&Machine::parse("", "", stat)).to_string();
        assert_eq!(usage("cpu  100 0 0 200 100 0 0 0 77 0\ncpu0 1 1 1 1\n"), "0.25");
        assert_eq!(usage("cpu  101 0 0 200 100 0 0 0 77 0\n"), "0.25");
        assert_eq!(usage("cpu  300 0 0 200 100 0 0 0 77 0\n"), "1");
    }

    #[test]
    fn the_figures_of_the_machine_are_0_without_its_files() {
        let figures = |machine: Machine| format!("{} {}", machine.load, machine.memory_usage);
        let memory = "MemTotal:  400 kB\nMemFree: 1 kB\nMemAvailable:  100 kB\n";
        assert_eq!(figures(Machine::parse("1.50 0.2 0.1 1/2 3\n", memory, "")), "1.5 0.75");
        assert_eq!(figures(Machine::parse("", "", "")), "0 0");
    }
}
