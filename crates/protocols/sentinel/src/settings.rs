//! The keys of the section `[sentinel]`, and what they fill. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use resp::PortSettings;
use settings::{KIB, Keys, SettingKey, milliseconds, seconds};

use crate::controller::Options;
use crate::driver::{self, DriverSettings};
use crate::prepare::Limits;
use crate::tables::SetOptions;

/// The protocol's name in configuration keys and in the list of members.
pub(crate) const PROTOCOL_NAME: &str = "sentinel";

settings::section! {
    /// The section `[sentinel]` of a member's configuration.
    #[derive(Clone, Debug)]
    pub(crate) struct Settings {
        listener: ListenerSettings = ListenerSettings::new(64 << 10);
        port: PortSettings = PortSettings::default();
        driver: DriverSettings = DriverSettings::default();
        limits: Limits = Limits::default();
    }
    const OWN_KEYS: "sentinel" in Settings[] {
        /// Maximum number of replicas of one set. Further replicas are not monitored.
        replicas: usize = 32 => Count(1, 256) [Tuning];
        /// Name of the reserved set whose master is the leader's `redis` address. Lock libraries find a live member by it.
        lock_set: String = "conclave".to_owned() => Text;
        /// Time that a read waits for the leader's confirmation. Beyond it the member answers from its last state.
        read_timeout: Duration = milliseconds(500) => Time(milliseconds(10), seconds(3600)) [Tuning];
        /// `down-after-milliseconds` of a new set: the time after which a silent server is down. Redis's default is 30 s.
        down_after: Duration = seconds(5) => Time(milliseconds(100), seconds(86_400));
        /// Replace a master whose port refuses connections at once, if a replica is in step.
        /// With false, each master has `down-after-milliseconds` to return, as under Sentinel.
        fast_failover: bool = false => Flag;
        /// Time that a planned failover waits for a replica to catch up, while writes are paused. Beyond it the master stays.
        catch_up_timeout: Duration = seconds(5) => Time(milliseconds(100), seconds(3600));
        /// Time after which a replica that is down leaves its set.
        forget_after: Duration = seconds(3600) => Time(seconds(1), seconds(365 * 86_400)) [Tuning];
    }
}

impl Settings {
    /// The options for the controller of a set.
    pub(crate) fn controller_options(&self, set: &SetOptions) -> Options {
        let load_timeout = Duration::from_millis(set.reboot_down_after_milliseconds);
        Options {
            down_after: Duration::from_millis(set.down_after_milliseconds),
            failover_timeout: Duration::from_millis(set.failover_timeout_milliseconds),
            load_timeout: (!load_timeout.is_zero()).then_some(load_timeout),
            parallel_syncs: usize::try_from(set.parallel_syncs).unwrap_or(usize::MAX),
            fence: set.fence,
            fast_failover: self.fast_failover,
            replicas_max: self.replicas,
            catch_up_timeout: self.catch_up_timeout,
            forget_after: self.forget_after,
        }
    }

    /// The first `down-after-milliseconds` of a set.
    pub(crate) fn down_after_milliseconds(&self) -> u64 {
        u64::try_from(self.down_after.as_millis()).unwrap_or(u64::MAX)
    }
}

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("sentinel", listener, {
    connections: "Redis: `maxclients`.",
    max_request_bytes(4 * KIB, 512 * KIB): "Beyond it the connection is closed.",
    tls_certificate: "Redis: `tls-cert-file`.",
    tls_key: "Redis: `tls-key-file`.",
    tls_client_authorities: "Redis: `tls-ca-cert-file`.",
    tls_client_optional: "Redis: `tls-auth-clients optional`.",
});

const PORT_KEYS: &[SettingKey<Settings>] = resp::port_keys!("sentinel", port);

/// All keys.
pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, PORT_KEYS, LIMIT_KEYS, OWN_KEYS, driver::KEYS];

const LIMIT_KEYS: &[SettingKey<Settings>] = settings::keys! {
    /// Maximum number of replica sets.
    "sentinel.sets": limits.sets => Count(1, 100_000);
};
