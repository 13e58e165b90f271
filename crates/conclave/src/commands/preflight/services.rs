//! The check `old-service`: whether a service that this member replaces starts at the next boot, and takes its port.

use std::fs;
use std::path::Path;

use super::finding::{Check, Finding};
use crate::config::{Configuration, Port};
use crate::protocols::FRONT_ENDS;
use crate::server::deferred_start;

/// The folder in which systemd keeps a link for each enabled service.
const ENABLED: &str = "/etc/systemd/system";

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let mut taken = Vec::new();
    // During a live import the old service must go on.
    for &front_end in FRONT_ENDS.iter().filter(|front_end| !deferred_start::awaits(configuration, front_end)) {
        let bindings = configuration.bindings(Port::of(front_end));
        let addresses = || bindings.iter().flat_map(|binding| binding.address.split(','));
        let standard = front_end.ports.iter().map(|port| port.number);
        let bound = standard.filter(|number| addresses().any(|address| address.ends_with(&format!(":{number}"))));
        taken.extend(bound.map(|number| (front_end.name, number)));
    }
    judge(&enabled(Path::new(ENABLED)), &taken)
}

/// The names of all services that start at boot. Without systemd there are none.
fn enabled(folder: &Path) -> Vec<String> {
    let targets = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let targets = targets.filter(|path| path.extension().is_some_and(|kind| kind == "wants" || kind == "requires"));
    let links = targets.flat_map(|target| fs::read_dir(target).into_iter().flatten().flatten());
    links.filter_map(|link| link.file_name().into_string().ok()).collect()
}

/// `taken` are the usual ports of other systems on which this member listens, with the names of these systems.
fn judge(services: &[String], taken: &[(&str, u16)]) -> Vec<Finding> {
    let finding = |service: &String| {
        let (_, port) = taken.iter().find(|(name, _)| service.contains(name) && !service.contains("conclave"))?;
        let message = format!(
            "{service} starts at boot and can take port {port}: `systemctl disable --now {service}` stops it for good"
        );
        Some(Finding::warning(Check::OldService, message))
    };
    services.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enabled_services_of_the_same_ports_are_told() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("multi-user.target.wants");
        fs::create_dir(&target).unwrap();
        for service in ["etcd.service", "conclave-etcd.service", "ssh.service"] {
            fs::write(target.join(service), "").unwrap();
        }
        fs::write(folder.path().join("zookeeper.service"), "").unwrap();
        let found = judge(&enabled(folder.path()), &[("etcd", 2379), ("zookeeper", 2181)]);
        let expected = "etcd.service starts at boot and can take port 2379: `systemctl disable --now etcd.service` stops it for good";
        assert_eq!(found, [Finding::warning(Check::OldService, expected)]);
        assert_eq!(judge(&enabled(folder.path()), &[("zookeeper", 2181)]), []);
        assert_eq!(enabled(&folder.path().join("missing")), [""; 0]);
    }
}
