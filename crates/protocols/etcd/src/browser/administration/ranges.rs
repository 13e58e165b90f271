//! Key ranges of permissions for people: their form, and their rows. Checks no right.

use bytes::Bytes;
use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Input, InputKind, Row, Sentence, TaskRequest,
};

use crate::auth::permit::{self, Access};
use crate::local::prefix_end;
use crate::view::escaped;
use crate::wire::authpb::Permission;
use crate::wire::authpb::permission::Type;

/// As a key, the first of all keys. As the end of a range, no end.
const ZERO: Bytes = Bytes::from_static(b"\0");

fn choice(name: &'static str, title: Text, options: &[(&str, Text)]) -> Input {
    let choices = options.iter().map(|(value, title)| ((*value).to_owned(), Sentence::from(*title))).collect();
    Input::new(name, title, InputKind::Choice(choices)).initial(options[0].0).required().logged()
}

pub(super) fn inputs() -> Vec<Input> {
    let accesses = [
        (Type::Read.as_str_name(), Text::new("Read", "只读")),
        (Type::Write.as_str_name(), Text::new("Write", "只写")),
        (Type::Readwrite.as_str_name(), Text::new("Read and write", "读写")),
    ];
    let ranges = [
        ("prefix", Text::new("All keys with this prefix", "具有此前缀的所有键")),
        ("key", Text::new("This key alone", "仅此键")),
        ("range", Text::new("From this key to the range end", "从此键到范围终点")),
        ("from", Text::new("All keys from this one on", "从此键起的所有键")),
        ("all", Text::new("All keys", "所有键")),
    ];
    let end = Text::new("Only for a range, which does not include its end.", "仅用于范围，范围不包含其终点。");
    vec![
        choice("access", Text::new("Access", "权限类型"), &accesses),
        choice("covers", Text::new("Applies to", "适用范围"), &ranges),
        Input::new("key", Text::new("Key or prefix", "键或前缀"), InputKind::Line).logged(),
        Input::new("range_end", Text::new("Range end", "范围终点"), InputKind::Line).hint(end).logged(),
    ]
}

/// The permission of a form with [`inputs`]. A field that the choice would ignore is refused, and so is an empty prefix.
pub(super) fn permission(request: &TaskRequest) -> BrowseResult<Permission> {
    let invalid = |message| BrowseError::new(BrowseErrorKind::Invalid, message);
    let [key, end] = ["key", "range_end"].map(|input| Bytes::copy_from_slice(request.bytes(input)));
    let (range_end, key) = match (request.text("covers"), key.is_empty(), end.is_empty()) {
        ("prefix", false, true) => (prefix_end(&key), key),
        ("key", false, true) | ("range", false, false) => (end, key),
        ("from", false, true) => (ZERO, key),
        ("all", true, true) => (ZERO, ZERO),
        ("all", ..) => return Err(invalid("a permission for all keys has no key and no range end: leave both empty")),
        (_, true, _) => return Err(invalid("the key is empty: type one, or choose all keys")),
        _ => return Err(invalid("a range needs a range end, and the other choices have none")),
    };
    if !permit::is_grantable(&key, &range_end) {
        return Err(invalid("the range is empty: its end must come after its key"));
    }
    let access = Type::from_str_name(request.text("access")).ok_or_else(|| invalid("invalid access"))?;
    Ok(Permission { perm_type: access.into(), key, range_end })
}

/// The name of a permission's range in links and the log. No two ranges have the same.
pub(in crate::browser) fn name(permission: &Permission) -> String {
    format!("\"{}\"..\"{}\"", permission.key.escape_ascii(), permission.range_end.escape_ascii())
}

pub(in crate::browser) fn row(permission: &Permission) -> Row {
    let Permission { key, range_end, .. } = permission;
    let is_prefix = *range_end == prefix_end(key);
    Row::new(key)
        .field("is_prefix", is_prefix)
        .field("range_end", (!is_prefix && !range_end.is_empty()).then(|| escaped(range_end)))
        .field("may_read", permit::allows(permission, Access::Read))
        .field("may_write", permit::allows(permission, Access::Write))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_gives_the_range_that_it_names_or_is_refused() {
        let range = |texts: [&str; 3]| {
            let inputs = ["covers", "key", "range_end"].into_iter().zip(texts).chain([("access", "READ")]);
            let inputs = inputs.map(|(name, text)| (name, text.into())).collect();
            permission(&TaskRequest { inputs, ..TaskRequest::default() }).ok().as_ref().map(name)
        };
        assert_eq!(range(["prefix", "/app/", ""]).unwrap(), r#""/app/".."/app0""#);
        assert_eq!(range(["key", "\"", ""]).unwrap(), r#""\"".."""#);
        assert_eq!(range(["range", "a", "c"]).unwrap(), r#""a".."c""#);
        assert_eq!(range(["from", "a", ""]).unwrap(), r#""a".."\x00""#);
        assert_eq!(range(["all", "", ""]).unwrap(), r#""\x00".."\x00""#);
        for refused in
            [["prefix", "", ""], ["prefix", "a", "b"], ["range", "a", ""], ["range", "c", "a"], ["all", "a", ""]]
        {
            assert_eq!(range(refused), None, "{refused:?}");
        }
    }
}
