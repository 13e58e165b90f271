//! Metrics of the process, from `/proc`.

use frontend::MetricsPage;

/// Ticks in a second, in which the system tells times: the same on every Linux.
const TICKS: f64 = 100.0;

/// Memory without a limit, as Go's client prints it.
const UNLIMITED: &str = "1.8446744073709552e+19";

/// A number of this process: its name, its kind, what it says, and the number, if the system tells it.
type Number = (&'static str, &'static str, &'static str, Option<String>);

pub(super) fn write(page: &mut MetricsPage) {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let [stat, status, limits] = ["stat", "status", "limits"].map(|name| read(&format!("/proc/self/{name}")));
    let system = read("/proc/stat");
    let network = read("/proc/self/net/netstat");
    let open = std::fs::read_dir("/proc/self/fd").ok().map(|files| files.count().to_string());
    let files = limit(&limits, "Max open files");
    let memory =
        limit(&limits, "Max address space").map(|most| if most == "unlimited" { UNLIMITED.into() } else { most });

    let numbers: [Number; 11] = [
        ("process_cpu_seconds_total", "counter", "CPU time, in seconds", processor_seconds(&stat)),
        ("process_start_time_seconds", "gauge", "Start time, in seconds since 1970", start(&stat, &system)),
        ("process_resident_memory_bytes", "gauge", "Resident memory, in bytes", resident(&status)),
        ("process_virtual_memory_bytes", "gauge", "Virtual memory, in bytes", field(&stat, 23)),
        ("process_virtual_memory_max_bytes", "gauge", "Maximum virtual memory, in bytes", memory),
        (
            "process_network_receive_bytes_total",
            "counter",
            "Bytes received from the network",
            octets(&network, "InOctets"),
        ),
        ("process_network_transmit_bytes_total", "counter", "Bytes sent to the network", octets(&network, "OutOctets")),
        ("process_open_fds", "gauge", "Open files and sockets", open.clone()),
        ("os_fd_used", "gauge", "Open files and sockets", open),
        ("process_max_fds", "gauge", "Maximum number of open files and sockets", files.clone()),
        ("os_fd_limit", "gauge", "Maximum number of open files and sockets", files),
    ];

    for (name, kind, help, value) in numbers {
        if let Some(value) = value {
            page.single(name, kind, help, value);
        }
    }
}

/// A field of `stat` by its number in the manual. The second is a name in brackets, which may hold anything.
fn field(stat: &str, number: usize) -> Option<String> {
    let behind_name = stat.rsplit_once(')')?.1;
    behind_name.split_whitespace().nth(number.checked_sub(3)?).map(str::to_owned)
}

fn processor_seconds(stat: &str) -> Option<String> {
    let ticks = |number| field(stat, number)?.parse::<f64>().ok();
    Some(((ticks(14)? + ticks(15)?) / TICKS).to_string())
}

/// The process says when it started after the system did, and the system when that was.
fn start(stat: &str, system: &str) -> Option<String> {
    let after: f64 = field(stat, 22)?.parse().ok()?;
    let system: f64 = system.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
    Some((system + after / TICKS).to_string())
}

fn resident(status: &str) -> Option<String> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some((kibibytes * 1024).to_string())
}

fn limit(limits: &str, name: &str) -> Option<String> {
    let line = limits.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next().map(str::to_owned)
}

/// Names stand in one line that begins with `IpExt:`, and their numbers in the next.
fn octets(network: &str, name: &str) -> Option<String> {
    let mut lines = network.lines().filter_map(|line| line.strip_prefix("IpExt:")).map(str::split_whitespace);
    let place = lines.next()?.position(|found| found == name)?;
    lines.next()?.nth(place).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_numbers_are_found_in_what_the_system_says() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194560 1 0 0 0 250 50 0 0 20 0 9 0 1234 56789 321 18446744073709551615";
        assert_eq!(processor_seconds(stat).as_deref(), Some("3"));
        assert_eq!(start(stat, "cpu 1 2\nbtime 1000\n").as_deref(), Some("1012.34"));
        assert_eq!(field(stat, 23).as_deref(), Some("56789"));
        assert_eq!(resident("Name:\tx\nVmRSS:\t   12 kB\n").as_deref(), Some("12288"));
        let limits = "Limit  Soft Limit  Hard Limit  Units\nMax open files   1024   4096   files\n";
        assert_eq!(limit(limits, "Max open files").as_deref(), Some("1024"));
        let network = "TcpExt: A\nTcpExt: 1\nIpExt: InNoRoutes InOctets OutOctets\nIpExt: 0 17 18\n";
        assert_eq!(octets(network, "InOctets").as_deref(), Some("17"));
        assert_eq!(octets(network, "OutOctets").as_deref(), Some("18"));
    }

    #[test]
    fn what_the_system_does_not_say_is_left_out() {
        for text in ["", "7", "7 (a)", "IpExt:", "VmRSS: much"] {
            assert_eq!((processor_seconds(text), start(text, text), octets(text, "InOctets")), (None, None, None));
            assert_eq!((resident(text), limit(text, "Max open files")), (None, None));
        }
    }
}
