//! Comparison of a response with a recorded one.

use serde_json::Value;

use super::deliberate::ADDED_FIELDS;

/// The recordings have `<int>` for each number. Only these fields may have a fraction, because typed clients refuse it elsewhere.
const FRACTIONS: [&str; 6] = ["cpu", "distroThreshold", "factor", "load", "mem", "threshold"];

/// All differences below `path`. Lists have no order.
///
/// A recorded text such as `<int>` stands for any value of that type, and a final `<str>` for any end of a text.
/// With `is_shape`, a list that is not empty may have any length but 0.
pub(crate) fn differences(path: &str, recorded: &Value, got: &Value, is_shape: bool) -> Vec<String> {
    let is_equal = match (recorded, got) {
        (Value::Object(fields), Value::Object(others)) => {
            let changed = fields.iter().flat_map(|(name, field)| match others.get(name) {
                Some(other) => differences(&format!("{path}/{name}"), field, other, is_shape),
                None => vec![format!("{path}/{name}: missing")],
            });
            let added =
                others.keys().filter(|name| !fields.contains_key(*name) && !ADDED_FIELDS.contains(&name.as_str()));
            return changed.chain(added.map(|name| format!("{path}/{name}: not recorded"))).collect();
        }
        (Value::Array(items), Value::Array(others)) if is_shape && !items.is_empty() && !others.is_empty() => {
            return others.iter().flat_map(|other| differences(&format!("{path}/*"), &items[0], other, true)).collect();
        }
        (Value::Array(items), Value::Array(others)) => return unordered(path, items, others),
        (Value::Number(number), Value::Number(other)) => number.as_f64() == other.as_f64(),
        _ => match recorded.as_str() {
            Some("<int>") if path.rsplit('/').next().is_some_and(|name| FRACTIONS.contains(&name)) => got.is_number(),
            Some("<int>") => got.is_i64() || got.is_u64(),
            Some("<bool>") => got.is_boolean(),
            Some("<dict>") => got.is_object(),
            text => match text.and_then(|text| text.strip_suffix("<str>")) {
                Some(start) => got.as_str().is_some_and(|text| text.starts_with(start)),
                None => recorded == got,
            },
        },
    };
    if is_equal { Vec::new() } else { vec![format!("{path}: {got} in the place of {recorded}")] }
}

/// Pairs each recorded item with the most similar one that is left.
fn unordered(path: &str, items: &[Value], others: &[Value]) -> Vec<String> {
    if items.len() != others.len() {
        return vec![format!("{path}: {} items in the place of {}", others.len(), items.len())];
    }
    let mut left = Vec::from_iter(others);
    let mut found = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let pairs = left.iter().map(|other| differences(&format!("{path}/{index}"), item, other, false));
        if let Some((place, nearest)) = pairs.enumerate().min_by_key(|(_, differences)| differences.len()) {
            left.remove(place);
            found.extend(nearest);
        }
    }
    found
}
