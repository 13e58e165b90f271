//! Comparison of a response with a recorded one. Knows no request.

use serde_json::Value;

/// The first difference, with its path. Further fields are none, because clients ignore them. Lists have no order.
///
/// A recorded text such as `<int>` stands for any value of that type. With `is_shape`, lists may have any length.
pub(crate) fn difference(recorded: &Value, got: &Value, is_shape: bool) -> Option<String> {
    let is_equal = match (recorded, got) {
        (Value::Object(fields), Value::Object(others)) => {
            return fields.iter().find_map(|(name, field)| match others.get(name) {
                Some(other) => difference(field, other, is_shape).map(|found| format!(".{name}{found}")),
                None if field.is_null() => None,
                None => Some(format!(".{name}: missing")),
            });
        }
        (Value::Array(items), Value::Array(others)) if is_shape => {
            let shape = items.first()?;
            return others.iter().find_map(|other| difference(shape, other, true)).map(|found| format!("[]{found}"));
        }
        (Value::Array(items), Value::Array(others)) => return unordered(items, others),
        (Value::Null, _) if is_shape => true,
        (Value::Number(number), Value::Number(other)) => number.as_f64() == other.as_f64(),
        _ => match recorded.as_str() {
            Some("<str>") => got.is_string(),
            Some("<int>") => got.is_i64() || got.is_u64(),
            Some("<float>") => got.is_number(),
            Some("<bool>") => got.is_boolean(),
            Some("<dict>") => got.is_object(),
            Some("<list>") => got.is_array(),
            _ => recorded == got,
        },
    };
    (!is_equal).then(|| format!(": {got} in the place of {recorded}"))
}

fn unordered(items: &[Value], others: &[Value]) -> Option<String> {
    if items.len() != others.len() {
        return Some(format!(": {} items in the place of {}", others.len(), items.len()));
    }
    let mut left: Vec<&Value> = others.iter().collect();
    for item in items {
        let Some(place) = left.iter().position(|other| difference(item, other, false).is_none()) else {
            return difference(item, left[0], false).map(|found| format!("[]{found}"));
        };
        left.remove(place);
    }
    None
}
