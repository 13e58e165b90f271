//! The spec of a group: its fields, their defaults, and the changes that are refused.

use std::collections::{BTreeMap, BTreeSet};

use placement::{Allocation, Rebalance, Rules};
use plumbing::duration::whole_milliseconds;

use crate::json::{self, Field};
use crate::keys::{self, NAME_RULE};

/// The most replicas of one shard, the primary included.
pub const MAX_SHARD_REPLICAS: u8 = 15;

/// The most replicas of one group.
pub const MAX_REPLICAS: u32 = 1_000_000;

/// The most labels in `require` or `exclude`.
const MAX_FILTERS: usize = 64;

/// The most values in `zones`, and in all labels of `require` or `exclude`. The deciders compare each with each worker.
const MAX_VALUES: usize = 256;

/// The most shards in `pin` or `promote`. Each change of the workers looks at all of them.
const MAX_NAMED_SHARDS: usize = 10_000;

/// An error lists so many shards.
const LISTED_SHARDS: usize = 5;

const FIELDS: &str = "shards, stateful, replicas, zones, require, exclude, drain, disk_low, disk_high, \
    replicas_per_worker, allocation, rebalance, recoveries_per_worker, concurrent_moves, concurrent_hand_overs, \
    delay, timeout, copy_timeout, threshold, pin, promote and accept_data_loss";

const ALLOCATIONS: [(&str, Allocation); 4] = [
    ("all", Allocation::All),
    ("primaries", Allocation::Primaries),
    ("new_primaries", Allocation::NewPrimaries),
    ("none", Allocation::None),
];

const REBALANCES: [(&str, Rebalance); 4] = [
    ("all", Rebalance::All),
    ("primaries", Rebalance::Primaries),
    ("replicas", Rebalance::Replicas),
    ("none", Rebalance::None),
];

/// The value of `spec` and of `accepted`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spec {
    /// The number of shards of each set, at least 1.
    pub shards: BTreeMap<String, u32>,
    /// The replicas of each shard, the primary included.
    pub replicas: u8,
    /// The settings of the deciders and of the balancer.
    pub rules: Rules,
    /// A worker that owes a report as primary, for a release or for a drop for this time is silent.
    pub timeout_milliseconds: u64,
    /// A new copy is given up after this time.
    pub copy_timeout_milliseconds: u64,
    /// Workers that are draining, whatever their own keys say.
    pub drain: BTreeSet<String>,
    /// For a shard, the workers of its replicas, the primary first.
    pub pin: BTreeMap<String, Vec<String>>,
    /// For a shard, a stale replica that may become primary.
    pub promote: BTreeMap<String, Promotion>,
    /// Stateful shards that this spec may remove.
    pub accept_data_loss: BTreeSet<String>,
}

/// The operator's permission to promote a replica that is not in sync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promotion {
    /// The new primary.
    pub worker: String,
    /// The permission holds only while the shard has this epoch and no primary.
    pub epoch: u64,
}

impl Spec {
    /// Reads a spec. The error names the bad or unknown field, or says that the value is no JSON object.
    pub fn parse(bytes: &[u8]) -> Result<Spec, String> {
        let object = json::object(bytes)?;
        json::check_unique(bytes)?;
        let has = |name: &str| object.get(name).is_some_and(|value| !value.is_null());

        let mut spec = Spec {
            shards: BTreeMap::new(),
            replicas: 1,
            rules: Rules::default(),
            timeout_milliseconds: 60_000,
            copy_timeout_milliseconds: 3_600_000,
            drain: BTreeSet::new(),
            pin: BTreeMap::new(),
            promote: BTreeMap::new(),
            accept_data_loss: BTreeSet::new(),
        };
        json::fields(&object).try_for_each(|field| spec.read(&field))?;

        if !has("shards") {
            return Err(r#"`shards` is missing: name each set with its number of shards, as in {"orders":12}"#.into());
        }
        if !has("stateful") {
            return Err("`stateful` is missing: write true if replicas hold data, and false if not".into());
        }

        // A stateless replica copies nothing, so it moves at once and with many others.
        for field in ["delay", "concurrent_moves", "recoveries_per_worker", "concurrent_hand_overs", "copy_timeout"] {
            match field {
                _ if has(field) || spec.is_stateful() => {}
                "delay" => spec.rules.delay_milliseconds = Some(0),
                "concurrent_moves" => spec.rules.concurrent_moves = 256,
                "recoveries_per_worker" => spec.rules.recoveries_per_node = 128,
                "concurrent_hand_overs" => spec.rules.concurrent_hand_overs = 32,
                _ => spec.copy_timeout_milliseconds = spec.timeout_milliseconds,
            }
        }

        spec.check()?;
        Ok(spec)
    }

    fn read(&mut self, field: &Field<'_>) -> Result<(), String> {
        let rules = &mut self.rules;
        match field.name() {
            "shards" => self.shards = field.map(MAX_REPLICAS as usize, |count| count.number(1, MAX_REPLICAS))?,
            "stateful" => rules.is_stateful = field.flag()?,
            "replicas" => self.replicas = field.number(1, MAX_SHARD_REPLICAS)?,
            "zones" => rules.forced_zones = zones(field)?,
            "require" => rules.require = filter(field)?,
            "exclude" => rules.exclude = filter(field)?,
            "drain" => self.drain = workers(field)?.into_iter().collect(),
            "disk_low" => rules.disk_low_percent = field.number(1, 100)?,
            "disk_high" => rules.disk_high_percent = field.number(1, 100)?,
            "replicas_per_worker" => rules.replicas_per_node = Some(field.number(1, MAX_REPLICAS)?),
            "allocation" => rules.allocation = choice(field, &ALLOCATIONS)?,
            "rebalance" => rules.rebalance = choice(field, &REBALANCES)?,
            "recoveries_per_worker" => rules.recoveries_per_node = field.number(1, MAX_REPLICAS)?,
            "concurrent_moves" => rules.concurrent_moves = field.number(0, MAX_REPLICAS)?,
            "concurrent_hand_overs" => rules.concurrent_hand_overs = field.number(1, MAX_REPLICAS)?,
            "timeout" => self.timeout_milliseconds = timeout(field)?,
            "copy_timeout" => self.copy_timeout_milliseconds = timeout(field)?,
            "delay" => rules.delay_milliseconds = Some(milliseconds(field)?),
            "threshold" => rules.threshold_percent = field.number(1, 100)?,
            "pin" => self.pin = field.map(MAX_NAMED_SHARDS, workers)?,
            "promote" => self.promote = field.map(MAX_NAMED_SHARDS, promotion)?,
            "accept_data_loss" => self.accept_data_loss = field.texts()?.into_iter().collect(),
            unknown => return Err(format!("`{unknown}` is an unknown field: the fields are {FIELDS}")),
        }
        Ok(())
    }

    /// Checks the rules that concern several fields.
    fn check(&self) -> Result<(), String> {
        if let Some(set) = self.shards.keys().find(|set| !keys::is_name(set)) {
            return Err(format!("`shards` has the set {:?}, but {NAME_RULE}", json::shorten(set)));
        }
        if self.replica_count() > u64::from(MAX_REPLICAS) {
            let count = self.replica_count();
            return Err(format!("`shards` times `replicas` is {count}, and the limit is {MAX_REPLICAS} for a group"));
        }

        let low = self.rules.disk_low_percent;
        let high = self.rules.disk_high_percent;
        if low > high {
            let Rules { disk_low_percent, disk_high_percent, .. } = Rules::default();
            return Err(format!(
                "`disk_low` is {low} and `disk_high` is {high}, but the first must not be higher: \
                 set both, because they are {disk_low_percent} and {disk_high_percent} by default"
            ));
        }

        let named = self.pin.keys().map(|shard| ("pin", shard));
        for (field, shard) in named.chain(self.promote.keys().map(|shard| ("promote", shard))) {
            if !self.has_shard(shard) {
                return Err(format!("`{field}` names {:?}, which is no shard of this spec", json::shorten(shard)));
            }
        }

        for (shard, pin) in &self.pin {
            if pin.len() > usize::from(self.replicas) {
                return Err(format!("`pin.{shard}` has {} workers, but `replicas` is {}", pin.len(), self.replicas));
            }
            if BTreeSet::from_iter(pin).len() < pin.len() {
                return Err(format!("`pin.{shard}` names a worker twice"));
            }
        }
        Ok(())
    }

    /// Checks that this spec may follow `accepted`. The error names the field.
    pub fn check_change(&self, accepted: &Spec) -> Result<(), String> {
        if self.is_stateful() != accepted.is_stateful() {
            return Err(format!("`stateful` is {} and cannot change: create another group", accepted.is_stateful()));
        }
        self.check_removals(accepted.shards.iter().flat_map(|(set, &count)| {
            (self.shards.get(set).copied().unwrap_or(0)..count).map(move |number| keys::shard_name(set, number))
        }))
    }

    /// Checks that this spec may remove the shards of these names.
    pub(crate) fn check_removals(&self, removed: impl Iterator<Item = String>) -> Result<(), String> {
        if !self.is_stateful() {
            return Ok(());
        }
        let mut unlisted = removed.filter(|shard| !self.accept_data_loss.contains(shard));
        let first: Vec<String> = unlisted.by_ref().take(LISTED_SHARDS).collect();
        let more = match unlisted.count() {
            0 if first.is_empty() => return Ok(()),
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Err(format!("`accept_data_loss` must list {}{more}: this spec deletes their data", first.join(", ")))
    }

    /// Whether replicas hold data.
    pub fn is_stateful(&self) -> bool {
        self.rules.is_stateful
    }

    /// The shards of all sets.
    pub fn shard_count(&self) -> u64 {
        self.shards.values().map(|&count| u64::from(count)).sum()
    }

    /// The replicas of all shards, primaries included.
    pub fn replica_count(&self) -> u64 {
        self.shard_count() * u64::from(self.replicas)
    }

    /// Whether the spec makes a shard of this name.
    pub fn has_shard(&self, name: &str) -> bool {
        keys::split_shard(name).is_some_and(|(set, number)| self.wanted(set, number) > 0)
    }

    /// The replicas that a shard should have: 0 if the spec does not make it.
    pub(crate) fn wanted(&self, set: &str, number: u32) -> u8 {
        if self.shards.get(set).is_some_and(|&count| number < count) { self.replicas } else { 0 }
    }
}

fn zones(field: &Field<'_>) -> Result<Vec<String>, String> {
    let zones = BTreeSet::from_iter(values(field)?);
    check_values(field, zones.len())?;
    Ok(zones.into_iter().collect())
}

fn filter(field: &Field<'_>) -> Result<BTreeMap<String, Vec<String>>, String> {
    let labels = field.map(MAX_FILTERS, values)?;
    check_values(field, labels.values().map(Vec::len).sum())?;
    Ok(labels)
}

/// Elasticsearch separates these values by commas. As one value, such a list would match no worker.
fn values(field: &Field<'_>) -> Result<Vec<String>, String> {
    let values = field.texts()?;
    if values.iter().any(|value| value.contains(',')) {
        return Err(field.refuse(r#"a list of strings without commas, as in ["a","b"]"#));
    }
    Ok(values)
}

fn check_values(field: &Field<'_>, count: usize) -> Result<(), String> {
    if count > MAX_VALUES {
        return Err(format!("`{}` has {count} values, and the limit is {MAX_VALUES}", field.name()));
    }
    Ok(())
}

fn workers(field: &Field<'_>) -> Result<Vec<String>, String> {
    let names = field.texts()?;
    match names.iter().find(|name| !keys::is_name(name)) {
        Some(name) => Err(format!("`{}` has the worker {:?}, but {NAME_RULE}", field.name(), json::shorten(name))),
        None => Ok(names),
    }
}

fn promotion(field: &Field<'_>) -> Result<Promotion, String> {
    let name = field.member("worker")?;
    let worker = name.text()?;
    if !keys::is_name(&worker) {
        return Err(name.refuse("the name of a worker"));
    }
    Ok(Promotion { worker, epoch: field.member("epoch")?.number(1, u64::MAX)? })
}

fn choice<T: Copy>(field: &Field<'_>, choices: &[(&str, T)]) -> Result<T, String> {
    let text = field.value.as_str().unwrap_or_default().trim();
    choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(text)).map(|&(_, value)| value).ok_or_else(|| {
        let names: Vec<&str> = choices.iter().map(|&(name, _)| name).collect();
        field.refuse(format_args!("one of {}", names.join(", ")))
    })
}

fn timeout(field: &Field<'_>) -> Result<u64, String> {
    Some(milliseconds(field)?).filter(|&time| time >= 1_000).ok_or_else(|| field.refuse(r#"at least "1s""#))
}

/// Reads a time such as `90s`, or `1m30s` as Go prints it. A leader of an earlier release could not read a stored fraction.
fn milliseconds(field: &Field<'_>) -> Result<u64, String> {
    let read = |text: &str| whole_milliseconds(&text.to_ascii_lowercase());
    let expected = r#"a whole number with a unit (ms, s, m, h, d), as in "30s""#;
    field.value.as_str().and_then(read).ok_or_else(|| field.refuse(expected))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stateful spec of 12 shards with further fields, which may replace the first ones.
    fn parse(fields: &str) -> Result<Spec, String> {
        let merged = json::object(format!(r#"{{"shards":{{"orders":12}},"stateful":true,{fields}}}"#).as_bytes())?;
        Spec::parse(&serde_json::to_vec(&merged).unwrap())
    }

    #[test]
    fn defaults_depend_on_stateful() {
        let spec = parse(r#""zones":null"#).unwrap();
        assert_eq!((spec.replicas, spec.replica_count(), &spec.rules), (1, 12, &Rules::default()));
        assert_eq!(parse(r#""stateful":false"#).unwrap().rules.delay_milliseconds, Some(0));
        assert!(spec.has_shard("orders-11") && !spec.has_shard("orders-12"));
    }

    #[test]
    fn a_spec_is_read_as_editors_and_programs_write_it() {
        let text = "\u{feff}{\"shards\":{\"a\":1},\r\n\"stateful\":false,\"rebalance\":\" None\",\"require\":{\"disk\":\"ssd\"}}\r\n";
        let rules = Spec::parse(text.as_bytes()).unwrap().rules;
        assert_eq!((rules.rebalance, &rules.require["disk"]), (Rebalance::None, &vec!["ssd".to_owned()]));
        for (delay, expected) in [("0s", 0), ("0", 0), ("250ms", 250), (" 2 M", 120_000), ("1h0m30s", 3_630_000)] {
            assert_eq!(parse(&format!(r#""delay":"{delay}""#)).unwrap().rules.delay_milliseconds, Some(expected));
        }
    }

    #[test]
    fn an_error_names_the_field() {
        for (fields, field) in [
            (r#""shards":null"#, "shards"),
            (r#""shards":12"#, "shards"),
            (r#""shards":{"a/b":1}"#, "shards"),
            (r#""shards":{"a":0}"#, "shards.a"),
            (r#""shards":{"a":500001},"replicas":2"#, "shards"),
            (r#""stateful":null"#, "stateful"),
            (r#""stateful":"yes""#, "stateful"),
            (r#""replica":2"#, "replica"),
            (r#""replicas":16"#, "replicas"),
            (r#""replicas":1.5"#, "replicas"),
            (r#""zones":[1]"#, "zones[0]"),
            (r#""zones":"a,b,c""#, "zones"),
            (r#""exclude":{"name":["a1, a2"]}"#, "exclude.name"),
            (r#""exclude":{"disk":7}"#, "exclude.disk"),
            (r#""drain":["a b"]"#, "drain"),
            (r#""disk_low":95"#, "disk_low"),
            (r#""allocation":"some""#, "allocation"),
            (r#""timeout":"0s""#, "timeout"),
            (r#""copy_timeout":60"#, "copy_timeout"),
            (r#""concurrent_hand_overs":0"#, "concurrent_hand_overs"),
            (r#""delay":60"#, "delay"),
            (r#""delay":"60""#, "delay"),
            (r#""delay":"""#, "delay"),
            (r#""delay":"-1s""#, "delay"),
            (r#""delay":"1.5s""#, "delay"),
            (r#""delay":"99999999999999999d""#, "delay"),
            (r#""pin":{"orders-12":["a"]}"#, "pin"),
            (r#""pin":{"orders-1":["a","b"]}"#, "pin.orders-1"),
            (r#""pin":{"orders-1":["a","a"]},"replicas":2"#, "pin.orders-1"),
            (r#""promote":{"orders-1":{"worker":"a"}}"#, "promote.orders-1.epoch"),
        ] {
            let error = parse(fields).unwrap_err();
            assert!(error.starts_with(&format!("`{field}` ")), "{fields}: {error}");
        }
        for bytes in [&b""[..], b"[]", b"{", b"\xff", "[".repeat(10_000).as_bytes()] {
            assert!(Spec::parse(bytes).unwrap_err().starts_with("the value is no JSON object"));
        }
    }

    #[test]
    fn a_field_that_stands_twice_is_refused() {
        for (text, field) in [
            (r#"{"shards":{"a":1},"stateful":false,"replicas":2,"replicas":1}"#, "replicas"),
            (r#"{"shards":{"a":2,"a":1},"stateful":false}"#, "a"),
        ] {
            let error = Spec::parse(text.as_bytes()).unwrap_err();
            assert!(error.starts_with(&format!("`{field}` stands twice")), "{error}");
        }
    }

    #[test]
    fn zones_and_filters_have_a_limit() {
        let list = |count: usize| format!("{:?}", (0..count).map(|number| number.to_string()).collect::<Vec<_>>());
        assert!(parse(&format!(r#""zones":{0},"require":{{"a":{0}}}"#, list(256))).is_ok());
        let error = parse(&format!(r#""zones":{}"#, list(257))).unwrap_err();
        assert_eq!(error, "`zones` has 257 values, and the limit is 256");
        let error = parse(&format!(r#""exclude":{{"a":{0},"b":{0}}}"#, list(200))).unwrap_err();
        assert_eq!(error, "`exclude` has 400 values, and the limit is 256");
    }

    #[test]
    fn a_change_deletes_no_data_without_permission() {
        let change = |fields| parse(fields).unwrap().check_change(&parse(r#""replicas":1"#).unwrap());
        assert_eq!(change(r#""shards":{"orders":13,"users":1}"#), Ok(()));
        assert_eq!(change(r#""shards":{"orders":11},"accept_data_loss":["orders-11"]"#), Ok(()));
        let error = change(r#""shards":{"orders":10},"accept_data_loss":["orders-11"]"#).unwrap_err();
        assert_eq!(error, "`accept_data_loss` must list orders-10: this spec deletes their data");
        assert!(change(r#""shards":{}"#).unwrap_err().contains("orders-4 and 7 more"));
        assert!(change(r#""stateful":false"#).unwrap_err().starts_with("`stateful` "));
    }
}
