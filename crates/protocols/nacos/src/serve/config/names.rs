//! Checks of names, and patterns of names.

use super::{ConfigKey, Variant};
use crate::error::Error;

// The lengths are those of Nacos up to 2.2, in characters.
pub(super) const DATA_ID_LENGTH: usize = 256;
pub(super) const GROUP_LENGTH: usize = 128;
const NAMESPACE_LENGTH: usize = 128;
pub(super) const TAG_LENGTH: usize = 16;

/// The characters of a name beside the letters and digits of any script.
const MARKS: &str = "_-.:";

pub(crate) fn check_key(key: &ConfigKey) -> Result<(), Error> {
    for (parameter, name, most) in [("dataId", &key.data_id, DATA_ID_LENGTH), ("group", &key.group, GROUP_LENGTH)] {
        if name.is_empty() {
            return Err(Error::Missing(parameter));
        }
        check(parameter, name, most)?;
    }
    check_namespace(&key.namespace)
}

pub(crate) fn check_namespace(id: &str) -> Result<(), Error> {
    check("namespaceId", id, NAMESPACE_LENGTH)
}

pub(super) fn check_variant(variant: &Variant) -> Result<(), Error> {
    match variant {
        Variant::Tag(tag) => check("tag", tag, TAG_LENGTH),
        Variant::Formal | Variant::Beta => Ok(()),
    }
}

fn check(parameter: &str, name: &str, most: usize) -> Result<(), Error> {
    if !fits(name, most) {
        return Err(Error::Invalid(format!(
            "Param '{parameter}' is illegal: it has {} characters, the limit is {most}",
            name.chars().count()
        )));
    }
    if !name.chars().all(|character| character.is_alphanumeric() || MARKS.contains(character)) {
        // The text of Nacos, which tools compare.
        return Err(Error::Invalid(format!(
            "Param '{parameter}' is illegal, illegal characters should not appear in the param."
        )));
    }
    Ok(())
}

/// Whether a name has at most this many characters.
pub(super) fn fits(name: &str, most: usize) -> bool {
    name.len() <= most || name.chars().nth(most).is_none()
}

/// The name that a right must cover for all matches of a pattern. The empty name stands for all names.
pub(super) fn covering(pattern: &str) -> &str {
    if pattern.contains('*') { "" } else { pattern }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_has_a_separator_or_any_length() {
        assert_eq!(check_key(&ConfigKey::new("n-1", "G", "a.B:1.0::provider_x")), Ok(()));
        for data_id in ["", "a\0b", "a+b", "a/b", "a b", "a%b", "a".repeat(257).as_str()] {
            assert!(check_key(&ConfigKey::new("", "G", data_id)).is_err(), "{data_id}");
        }
        assert!(check_key(&ConfigKey::new("a/b", "G", "a")).is_err());
    }

    #[test]
    fn a_name_has_letters_of_any_script_and_its_length_counts_characters() {
        let [namespace, group, data_id] = [128, 128, 256].map(|length| "订".repeat(length));
        assert_eq!(check_key(&ConfigKey::new(&namespace, &group, &data_id)), Ok(()));
        assert_eq!(check_key(&ConfigKey::new("v1.0:é", "Группа", "订单.yml")), Ok(()));
        assert_eq!(check_variant(&Variant::of_tag(&"灰".repeat(16))), Ok(()));
        assert!(check_key(&ConfigKey::new("", "G", &format!("{data_id}订"))).is_err());
    }
}
