//! `kafka.group_limits`: the bounds for the settings of groups, under the names that they have in a controller's file.

use std::collections::BTreeMap;

use super::schema::{GROUP_SETTINGS, Values, parts};

/// Numbers among the settings of groups that have no bounds in Kafka's configuration.
const UNBOUNDED: [&str; 2] = ["streams.acceptable.recovery.lag", "streams.initial.rebalance.delay.ms"];

/// Bounds by their names, as in `group.consumer.max.session.timeout.ms`.
#[derive(Debug, Default)]
pub(crate) struct GroupLimits(BTreeMap<String, i64>);

impl GroupLimits {
    /// The bounds in the value of the key.
    ///
    /// # Errors
    /// A sentence that names the key.
    pub(crate) fn parse(text: Option<&str>) -> Result<GroupLimits, String> {
        let mut limits = GroupLimits::default();
        for part in parts(text.unwrap_or_default()) {
            let invalid = |cause: &str| format!("kafka.group_limits has {part:?}, which {cause}");
            let (name, number) = part
                .split_once('=')
                .and_then(|(name, number)| {
                    Some((name.trim(), number.trim().parse::<i32>().ok().filter(|number| *number >= 0)?))
                })
                .ok_or_else(|| invalid("is invalid: use NAME=NUMBER"))?;
            if !bounded().any(|(setting, _)| names(setting).iter().any(|known| known == name)) {
                return Err(invalid("is unknown: use names like group.consumer.max.session.timeout.ms"));
            }
            if limits.0.insert(name.to_owned(), number.into()).is_some() {
                return Err(invalid("is a duplicate: remove one"));
            }
        }

        if limits.0.is_empty() {
            return Ok(limits);
        }
        for (setting, values) in bounded() {
            if let Values::Whole(lowest, highest) = limits.apply(setting, values)
                && lowest > highest
            {
                let [min, max] = names(setting);
                return Err(format!("kafka.group_limits: {min} = {lowest} exceeds {max} = {highest}. Set both"));
            }
        }
        Ok(limits)
    }

    /// The values of a setting within these bounds.
    pub(super) fn apply(&self, setting: &str, values: Values) -> Values {
        let Values::Whole(lowest, highest) = values else { return values };
        let [min, max] = names(setting).map(|name| self.0.get(&name).copied());
        Values::Whole(min.unwrap_or(lowest), max.unwrap_or(highest))
    }
}

fn bounded() -> impl Iterator<Item = (&'static str, Values)> {
    let settings = GROUP_SETTINGS.iter().map(|&(name, values, _)| (name, values));
    settings.filter(|(name, values)| matches!(values, Values::Whole(..)) && !UNBOUNDED.contains(name))
}

/// The names of the lower and the upper bound of a setting.
fn names(setting: &str) -> [String; 2] {
    let (kind, rest) = setting.split_once('.').unwrap_or_default();
    ["min", "max"].map(|bound| format!("group.{kind}.{bound}.{}", rest.trim_start_matches("num.")))
}
