//! The settings of `conclave kafka balance set`: their keys, ranges and defaults.

use std::time::Duration;

use settings::{GIB, KIB, Kind, MIB};

use crate::error::shown;
use crate::prepare::is_topic_name;
use crate::records::fields::{Field, Malformed, structure};

/// The highest value of `concurrent_moves`. The start and the end of a move read all other moves.
const MOST_MOVES: u32 = 500;

/// The most bytes of `exclude_topics`.
const EXCLUDED_BYTES: usize = 16 << 10;

const EXCLUDE_TOPICS: &str = "exclude_topics";

/// The value of `exclude_topics` that names no topic.
const NO_TOPICS: &str = "none";

/// Which moves for balance start without a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RebalanceMode {
    Off,
    /// An empty broker gets its share.
    NewBrokers,
    /// Also for racks, disks, bytes and preferred leaders.
    Always,
}

/// The settings of balancing. They are stored in the cluster, and apply to moves under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BalanceSettings {
    pub(crate) rebalance: RebalanceMode,
    /// Whether the replicas of a fenced broker or a failed log directory are replaced.
    pub(crate) heal: bool,
    pub(crate) heal_delay: Duration,
    /// For each broker and direction.
    pub(crate) throttle_bytes_per_second: u64,
    pub(crate) moves_per_broker: u32,
    pub(crate) concurrent_moves: u32,
    /// Sorted names. A name that ends with `*` is a prefix.
    pub(crate) exclude_topics: Vec<String>,
    pub(crate) disk_low_percent: u8,
    pub(crate) disk_high_percent: u8,
    pub(crate) threshold_percent: u8,
}

impl Default for BalanceSettings {
    fn default() -> BalanceSettings {
        BalanceSettings {
            rebalance: RebalanceMode::Off,
            heal: false,
            heal_delay: Duration::from_secs(30 * 60),
            throttle_bytes_per_second: 50 * MIB,
            moves_per_broker: 2,
            concurrent_moves: 20,
            exclude_topics: Vec::new(),
            disk_low_percent: 85,
            disk_high_percent: 90,
            threshold_percent: 10,
        }
    }
}

structure! {
    /// `KEY=VALUE`, as an operator types it.
    Assignment { key: String; value: String; }
}

/// All keys but [`EXCLUDE_TOPICS`].
const KEYS: [(&str, Kind<BalanceSettings>); 9] = [
    ("rebalance", Kind::Choice(show_rebalance, set_rebalance, &["off", "new_brokers", "always"])),
    (
        "heal",
        Kind::Choice(|all| if all.heal { "on" } else { "off" }, |all, word| all.heal = word == "on", &["off", "on"]),
    ),
    ("heal_delay", Kind::Time(|all| &mut all.heal_delay, Duration::ZERO, Duration::from_secs(30 * 24 * 3600))),
    ("throttle", Kind::Bytes(|all| &mut all.throttle_bytes_per_second, KIB, 1024 * GIB)),
    ("moves_per_broker", Kind::Count(|all| &mut all.moves_per_broker, 1, MOST_MOVES as u64)),
    ("concurrent_moves", Kind::Count(|all| &mut all.concurrent_moves, 1, MOST_MOVES as u64)),
    ("disk_low", Kind::Count(|all| &mut all.disk_low_percent, 1, 100)),
    ("disk_high", Kind::Count(|all| &mut all.disk_high_percent, 1, 100)),
    ("threshold", Kind::Count(|all| &mut all.threshold_percent, 1, 100)),
];

fn show_rebalance(settings: &BalanceSettings) -> &'static str {
    match settings.rebalance {
        RebalanceMode::Off => "off",
        RebalanceMode::NewBrokers => "new_brokers",
        RebalanceMode::Always => "always",
    }
}

fn set_rebalance(settings: &mut BalanceSettings, word: &'static str) {
    settings.rebalance = match word {
        "new_brokers" => RebalanceMode::NewBrokers,
        "always" => RebalanceMode::Always,
        _ => RebalanceMode::Off,
    };
}

impl Assignment {
    /// The key in its own spelling: `Heal-Delay` is `heal_delay`.
    pub(crate) fn plain_key(&self) -> String {
        self.key.trim().to_ascii_lowercase().replace('-', "_")
    }
}

impl BalanceSettings {
    /// These settings with other values. The last value of a key counts.
    ///
    /// # Errors
    /// A sentence that names the key, the value and what is allowed.
    pub(crate) fn with(&self, assignments: &[Assignment]) -> Result<BalanceSettings, String> {
        let mut changed = self.clone();
        assignments.iter().try_for_each(|assignment| changed.assign(assignment))?;
        let low = changed.disk_low_percent;
        let high = changed.disk_high_percent;
        if low > high {
            return Err(format!("disk_low={low} exceeds disk_high={high}: set both"));
        }
        Ok(changed)
    }

    /// All keys with their values, in the form that [`BalanceSettings::with`] takes.
    pub(crate) fn assignments(&self) -> Vec<Assignment> {
        let mut copy = self.clone();
        let topics = if self.exclude_topics.is_empty() { NO_TOPICS.to_owned() } else { self.exclude_topics.join(",") };
        // The comma tells a topic of that name from the word.
        let topics = if self.exclude_topics == [NO_TOPICS] { topics + "," } else { topics };
        let values = KEYS.iter().map(|(key, kind)| (*key, kind.show(&mut copy))).chain([(EXCLUDE_TOPICS, topics)]);
        values.map(|(key, value)| Assignment { key: key.to_owned(), value }).collect()
    }

    /// Whether `exclude_topics` names a topic.
    pub(crate) fn excludes(&self, topic: &str) -> bool {
        let names =
            |excluded: &String| excluded.strip_suffix('*').map_or(excluded == topic, |at| topic.starts_with(at));
        self.exclude_topics.iter().any(names)
    }

    fn assign(&mut self, assignment: &Assignment) -> Result<(), String> {
        let key = assignment.plain_key();
        let value = assignment.value.trim();
        if key == EXCLUDE_TOPICS {
            self.exclude_topics = topics(value)?;
            return Ok(());
        }
        let Some((_, kind)) = KEYS.iter().find(|(known, _)| *known == key) else {
            let known = KEYS.map(|(known, _)| known).join(", ");
            return Err(format!("the key {:?} is unknown: use {known} or {EXCLUDE_TOPICS}", shown(&key)));
        };
        let plain = match (&*key, &*value.to_ascii_lowercase()) {
            ("heal", "true") => "on",
            ("heal", "false") => "off",
            ("throttle", _) => value.trim_end_matches("/s"),
            ("disk_low" | "disk_high" | "threshold", _) => value.trim_end_matches('%'),
            _ => value,
        };
        kind.read(self, plain).map_err(|cause| format!("{key}={} {cause}", shown(value)))
    }
}

fn topics(value: &str) -> Result<Vec<String>, String> {
    if value.len() > EXCLUDED_BYTES {
        let bytes = value.len();
        return Err(format!(
            "{EXCLUDE_TOPICS} has {bytes} bytes, the limit is {EXCLUDED_BYTES}: use prefixes like logs.*"
        ));
    }
    let names = value.split(',').map(str::trim).filter(|name| !name.is_empty() && value != NO_TOPICS);
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    let is_valid = |name: &str| name == "*" || is_topic_name(name.strip_suffix('*').unwrap_or(name));
    if let Some(name) = names.iter().find(|name| !is_valid(name)) {
        return Err(format!(
            "{EXCLUDE_TOPICS} has {:?}, which is invalid: use names of topics or prefixes like logs.*, separated by commas",
            shown(name)
        ));
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}

/// The stored form is the text of the values that differ from their defaults.
impl Field for BalanceSettings {
    fn write(&self, out: &mut Vec<u8>, version: i16) {
        let defaults = BalanceSettings::default().assignments();
        let mut stated = self.assignments();
        stated.retain(|assignment| !defaults.contains(assignment));
        stated.write(out, version);
    }

    fn read(input: &mut &[u8], version: i16) -> Result<BalanceSettings, Malformed> {
        let mut settings = BalanceSettings::default();
        for assignment in <Vec<Assignment>>::read(input, version)? {
            // A key or a value of a later release leaves the default.
            drop(settings.assign(&assignment));
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::{read_row, row_value};

    fn with(pairs: &[(&str, &str)]) -> Result<BalanceSettings, String> {
        let assignment = |&(key, value): &(&str, &str)| Assignment { key: key.into(), value: value.into() };
        BalanceSettings::default().with(&pairs.iter().map(assignment).collect::<Vec<_>>())
    }

    #[test]
    fn settings_are_read_as_people_type_them_and_survive_their_row() {
        let settings = with(&[
            (" Rebalance", "NEW_BROKERS "),
            ("heal", "True"),
            ("heal-delay", "90s"),
            ("throttle", "1MiB/s"),
            ("disk_high", "70 %"),
            ("disk_low", "60"),
            ("exclude_topics", "orders, logs.*,orders,"),
        ]);
        let settings = settings.unwrap();
        assert_eq!((settings.rebalance, settings.heal), (RebalanceMode::NewBrokers, true));
        assert_eq!((settings.heal_delay.as_secs(), settings.throttle_bytes_per_second), (90, MIB));
        assert_eq!(
            ["orders", "orders2", "logs.a", "logs"].map(|name| settings.excludes(name)),
            [true, false, true, false]
        );
        for settings in [settings, with(&[("exclude_topics", "none,")]).unwrap(), BalanceSettings::default()] {
            assert_eq!(read_row::<BalanceSettings>(&row_value(&settings)), settings);
            assert_eq!(BalanceSettings::default().with(&settings.assignments()), Ok(settings));
        }
    }

    #[test]
    fn a_bad_setting_is_refused_with_its_key() {
        let long = "a,".repeat(EXCLUDED_BYTES);
        for (key, value, expected) in [
            ("speed", "1", "the key \"speed\" is unknown: use rebalance, heal,"),
            ("rebalance", "on", "rebalance=on is invalid: use one of off, new_brokers, always"),
            ("throttle", "0", "throttle=0 is out of range: allowed are 1KiB to 1024GiB"),
            ("concurrent_moves", "501", "concurrent_moves=501 is out of range: allowed are 1 to 500"),
            ("disk_low", "95", "disk_low=95 exceeds disk_high=90"),
            ("exclude_topics", "a b", "exclude_topics has \"a b\", which is invalid"),
            ("exclude_topics", &long, "exclude_topics has 32768 bytes"),
        ] {
            let error = with(&[(key, value)]).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
