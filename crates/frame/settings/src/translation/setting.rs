//! One value of an original configuration with the place where it stands, so that every remark can name it.

use std::collections::BTreeMap;

/// A value as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSetting {
    /// File and line, with a colon and a space behind them; empty for the command line.
    pub place: String,
    /// The name as it was written.
    pub name: String,
    /// The value, without what the format puts around it.
    pub value: String,
}

impl SourceSetting {
    /// The setting for people. What may be a secret is left out: the text becomes a comment in a file that others read.
    #[must_use]
    pub fn shown(&self) -> String {
        let SourceSetting { place, name, value } = self;
        if holds_secret(name, value) { format!("{place}{name}") } else { format!("{place}{name}={value}") }
    }

    /// The setting without its value, for names that nobody knows: any of them may hold a secret.
    #[must_use]
    pub fn named(&self) -> String {
        format!("{}{}", self.place, self.name)
    }
}

fn holds_secret(name: &str, value: &str) -> bool {
    let name = name.to_lowercase().replace('_', "-");
    let secrets = ["password", "passwd", "secret", "superdigest", "discovery-user", "discovery-token", "credential"];
    let has_user = value.split_once("://").is_some_and(|(_, address)| address.contains('@'));
    // A value may be a list of settings, or a key in PEM.
    let value = value.to_lowercase().replace(' ', "");
    let has_secret = ["password=", "secret=", "privatekey-----"].iter().any(|mark| value.contains(mark));
    has_user || has_secret || name.ends_with("discovery") || secrets.iter().any(|secret| name.contains(secret))
}

/// The settings of an original, by their plain names.
#[derive(Clone, Debug, Default)]
pub struct SourceSettings {
    by_name: BTreeMap<String, SourceSetting>,
    /// Sentences about settings that another one replaced.
    pub replaced: Vec<String>,
}

impl SourceSettings {
    /// The last one of a name counts. An empty value counts as none.
    pub fn insert(&mut self, name: &str, setting: SourceSetting) {
        if setting.value.is_empty() {
            return;
        }
        if let Some(before) = self.by_name.insert(name.to_owned(), setting)
            && before.value != self.by_name[name].value
        {
            // Without the value: it may be a secret under an unknown name.
            self.replaced.push(format!(
                "{}: ignored, because {} overrides it",
                before.named(),
                self.by_name[name].named()
            ));
        }
    }

    /// The setting of this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&SourceSetting> {
        self.by_name.get(name)
    }

    /// The value of the setting of this name.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<&str> {
        self.get(name).map(|setting| setting.value.as_str())
    }

    /// All settings with their names, in the order of the names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &SourceSetting)> {
        self.by_name.iter().map(|(name, setting)| (name.as_str(), setting))
    }

    /// Whether there is no setting.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_within_a_value_is_not_shown() {
        let shown = |value: &str| SourceSetting { place: String::new(), name: "a".into(), value: value.into() }.shown();
        for value in ["Login required Password = \"x\";", "-----BEGIN PRIVATE KEY----- x", "http://u:x@h"] {
            assert_eq!(shown(value), "a");
        }
        assert_eq!(shown("1"), "a=1");
    }
}
