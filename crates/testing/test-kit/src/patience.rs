//! The settings that each starter gives its members, so that no stall of a busy machine decides a test.
//!
//! A test of a deadline sets that key itself. A measurement starts its members as shipped.

use std::time::Duration;

/// The usual timeout of [`PATIENT`], for tests that build their options as values.
pub const PATIENT_TIMEOUT: Duration = Duration::from_mins(10);

/// No stall starts an election. A killed leader is still missed at once, because its connections close.
pub const STEADY: [&str; 2] = ["timing.election_min=4s", "timing.election_max=6s"];

/// Timeouts beyond [`WAIT_TIMEOUT`](crate::WAIT_TIMEOUT), or as long as their keys allow.
pub const PATIENT: &[&str] = &[
    STEADY[0],
    STEADY[1],
    "limits.first_byte_timeout=10m",
    "limits.request_timeout=10m",
    "etcd.keepalive_timeout=10m",
    "etcd.leaderless_grace=10m",
    "etcd.receive_timeout=10m",
    "eureka.idle_timeout=10m",
    "eureka.leader_timeout=1m",
    "eureka.receive_timeout=10m",
    "kafka.receive_timeout=10m",
    "nacos.confirm_timeout=1m",
    "nacos.isolation_timeout=10m",
    "nacos.keepalive_timeout=10m",
    "nacos.push_timeout=10m",
    "nacos.receive_timeout=10m",
    "redis.receive_timeout=10m",
    "rocketmq.idle_timeout=10m",
    "rocketmq.receive_timeout=10m",
    "sentinel.catch_up_timeout=10m",
    "sentinel.read_timeout=10m",
    "sentinel.receive_timeout=10m",
    "zookeeper.receive_timeout=10m",
    // Passwords are hashed with a low priority, so a busy machine starves a costly hash.
    "etcd.bcrypt_cost=4",
    "nacos.password_cost=4",
];

/// [`PATIENT`] as keys and values.
pub(crate) fn patient_keys() -> impl Iterator<Item = (&'static str, &'static str)> {
    PATIENT.iter().map(|setting| setting.split_once('=').expect("a setting is KEY=VALUE"))
}

/// A member's configuration file with [`PATIENT`], except for the keys that it sets and the protocols that it does not serve.
#[must_use]
pub fn with_patience(file: &str) -> String {
    let mut patient = file.to_owned();
    for (key, value) in patient_keys() {
        let (section, name) = key.split_once('.').expect("each key is in a section");
        let applies = matches!(section, "timing" | "limits") || file.contains(&format!("{section} = "));
        if !applies || file.contains(&format!("{name} = ")) {
            continue;
        }

        let is_number = value.parse::<u64>().is_ok();
        let line = if is_number { format!("{name} = {value}\n") } else { format!("{name} = {value:?}\n") };
        let header = format!("\n[{section}]\n");
        match patient.find(&header) {
            Some(start) => patient.insert_str(start + header.len(), &line),
            None => patient.insert_str(0, &format!("{section}.{line}")),
        }
    }
    patient
}

#[cfg(test)]
mod tests {
    use super::with_patience;

    #[test]
    fn a_file_keeps_its_own_keys_and_gets_those_of_its_protocols() {
        let file = "members = [{ redis = \"a:1\" }]\n[limits]\nrequest_timeout = \"1s\"\n";
        let patient = r#"redis.receive_timeout = "10m"
timing.election_max = "6s"
timing.election_min = "4s"
members = [{ redis = "a:1" }]
[limits]
first_byte_timeout = "10m"
request_timeout = "1s"
"#;
        assert_eq!(with_patience(file), patient);
        assert_eq!(with_patience(patient), patient);
    }
}
