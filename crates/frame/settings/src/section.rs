//! The settings of one protocol, for a program that does not know their type: it finds a key by its name, reads and shows its
//! value, and hands the whole back to the protocol.

use std::any::Any;
use std::fmt::{self, Debug, Formatter};
use std::ops::Deref;

use crate::{Keys, Mark, Presence, SettingKey, Values};

/// One key for people and for files, without its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDescription {
    /// The dotted name.
    pub name: &'static str,
    /// What may stand there.
    pub allowed: String,
    /// Whether a value stands between quotes in TOML.
    pub quoted: bool,
    /// Whether it must be stated.
    pub presence: Presence,
    /// Its further properties.
    pub marks: &'static [Mark],
    /// What it means.
    pub help: &'static str,
}

impl KeyDescription {
    /// Whether it declares this property.
    #[must_use]
    pub fn has(&self, mark: Mark) -> bool {
        self.marks.contains(&mark)
    }

    /// Whether its value is the name of a file that the member reads.
    #[must_use]
    pub fn names_file(&self) -> bool {
        self.names_own_file() || self.has(Mark::File) || self.has(Mark::Passwords) || self.has(Mark::Authorities)
    }

    /// Whether that file belongs to one member: its certificate or its private key.
    #[must_use]
    pub fn names_own_file(&self) -> bool {
        self.has(Mark::Certificate) || self.has(Mark::PrivateKey)
    }
}

/// A table of keys with the values that were read by it. Begins with the defaults.
pub struct Section(Box<dyn ErasedSection>);

impl Section {
    /// The defaults of these keys.
    #[must_use]
    pub fn new<T: Values + Clone + Default>(keys: Keys<T>) -> Section {
        Section(Box::new(TypedSection { keys, values: T::default() }))
    }

    /// The values.
    ///
    /// # Panics
    /// If the section was made for another type.
    #[must_use]
    pub fn values<T: 'static>(&self) -> &T {
        let values: &dyn Any = self.0.values();
        values.downcast_ref().expect("a protocol gets the section that it made")
    }

    /// All keys, in the order of their table.
    #[must_use]
    pub fn keys(&self) -> Vec<KeyDescription> {
        self.0.keys()
    }

    /// Reads `text` as the value of the key `name`, which is one of [`Section::keys`].
    ///
    /// # Errors
    /// What is wrong and what is allowed, without the key's name.
    pub fn read(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.0.read(name, text)
    }

    /// The present value of a key, in the form that [`Section::read`] takes.
    #[must_use]
    pub fn show(&self, name: &str) -> String {
        self.0.show(name)
    }

    /// `text` as a value of this key, or the nearest one within its range; and whether it was within.
    ///
    /// # Errors
    /// The text is no such value; the sentence does not name the key.
    pub fn clamped(&self, name: &str, text: &str) -> Result<(String, bool), String> {
        self.0.clamped(name, text)
    }
}

impl Deref for Section {
    type Target = dyn Values;

    fn deref(&self) -> &dyn Values {
        self.0.values()
    }
}

impl Clone for Section {
    fn clone(&self) -> Section {
        Section(self.0.duplicate())
    }
}

impl Debug for Section {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        let keys = self.keys();
        formatter.debug_map().entries(keys.iter().map(|key| (key.name, self.show(key.name)))).finish()
    }
}

/// What a section does whatever its type.
trait ErasedSection: Send + Sync {
    fn values(&self) -> &dyn Values;
    fn keys(&self) -> Vec<KeyDescription>;
    fn read(&mut self, name: &str, text: &str) -> Result<(), String>;
    fn show(&self, name: &str) -> String;
    fn clamped(&self, name: &str, text: &str) -> Result<(String, bool), String>;
    fn duplicate(&self) -> Box<dyn ErasedSection>;
}

struct TypedSection<T: 'static> {
    keys: Keys<T>,
    values: T,
}

impl<T> TypedSection<T> {
    fn all(&self) -> impl Iterator<Item = &'static SettingKey<T>> + use<T> {
        self.keys.iter().copied().flatten()
    }

    fn key(&self, name: &str) -> &'static SettingKey<T> {
        self.all().find(|key| key.name == name).expect("the caller took the name from the table")
    }
}

impl<T: Values + Clone + Default> ErasedSection for TypedSection<T> {
    fn values(&self) -> &dyn Values {
        &self.values
    }

    fn keys(&self) -> Vec<KeyDescription> {
        self.all().map(SettingKey::describe).collect()
    }

    fn read(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.key(name).kind.read(&mut self.values, text)
    }

    fn show(&self, name: &str) -> String {
        self.key(name).kind.show(&mut self.values.clone())
    }

    fn clamped(&self, name: &str, text: &str) -> Result<(String, bool), String> {
        let (value, is_within) = self.key(name).kind.clamped(text)?;
        self.key(name).kind.read(&mut T::default(), &value)?;
        Ok((value, is_within))
    }

    fn duplicate(&self) -> Box<dyn ErasedSection> {
        Box::new(TypedSection { keys: self.keys, values: self.values.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, key};

    #[derive(Clone, Default)]
    struct Settings {
        tries: u64,
    }

    impl Values for Settings {}

    const KEYS: Keys<Settings> =
        &[&[key("x.tries", Kind::Count(|settings| &mut settings.tries, 1, 9), Presence::Default, "Tries.")]];

    #[test]
    fn a_section_reads_shows_and_gives_back_its_values() {
        let mut section = Section::new(KEYS);
        assert_eq!(section.show("x.tries"), "0");
        section.read("x.tries", "7").expect("it is within the range");
        let copy = section.clone();
        assert!(section.read("x.tries", "10").expect_err("it is not").contains("1 to 9"));
        assert_eq!((copy.show("x.tries").as_str(), copy.values::<Settings>().tries), ("7", 7));
        assert_eq!(section.clamped("x.tries", "10"), Ok(("9".to_owned(), false)));
        assert_eq!(section.keys()[0].name, "x.tries");
    }
}
