//! Principal mapping (KIP-371): from the subject of a certificate to a user, by `kafka.tls_principal_rules`.

use regex_lite::{Captures, Regex};

use crate::java_regex;

/// One rule, and the comma behind it. Empty rules do not count.
const RULE: &str = r"^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))?\s*(?:,|$)";

/// The first rule that matches a subject decides.
pub(crate) struct PrincipalRules(Vec<Rule>);

enum Rule {
    /// The user is the subject.
    Default,
    Replace {
        part: Regex,
        whole: Regex,
        replacement: Vec<Piece>,
        case: fn(&str) -> String,
    },
}

enum Piece {
    Character(char),
    Group(usize),
}

impl PrincipalRules {
    /// The rules in the value of the key.
    ///
    /// # Errors
    /// A sentence that names the key.
    pub(crate) fn parse(text: Option<&str>) -> Result<PrincipalRules, String> {
        let form = Regex::new(RULE).expect("the pattern is valid");
        let mut rest = text.unwrap_or("DEFAULT");
        let mut rules = Vec::new();
        while !rest.is_empty() {
            let invalid = |cause: &str| format!("kafka.tls_principal_rules is invalid at {rest:?}: {cause}");
            let parts = form.captures(rest).ok_or_else(|| invalid("use DEFAULT or RULE:pattern/replacement/[LU]"))?;
            if parts.get(1).is_some() {
                rules.push(Rule::Default);
            } else if parts.get(2).is_some() {
                rules.push(Rule::read(&parts[2], &parts[3], &parts[4]).map_err(|cause| invalid(&cause))?);
            }
            rest = &rest[parts[0].len()..];
        }
        if rules.is_empty() {
            return Err("kafka.tls_principal_rules has no rule: add one, or remove the key".to_owned());
        }
        Ok(PrincipalRules(rules))
    }

    /// The user with this subject. `None`: no rule matches.
    pub(crate) fn user(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { part, whole, replacement, case } => {
                whole.is_match(subject).then(|| case(&replace_all(part, subject, replacement)))
            }
        })
    }
}

impl Rule {
    fn read(pattern: &str, replacement: &str, case: &str) -> Result<Rule, String> {
        let (part, whole) = java_regex::read(pattern)?;
        let case = match case {
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => str::to_owned,
        };
        Ok(Rule::Replace { replacement: pieces(replacement, &part)?, part, whole, case })
    }
}

/// A replacement as Java reads it. In Kafka, the number of a group that does not exist stays text.
fn pieces(replacement: &str, pattern: &Regex) -> Result<Vec<Piece>, String> {
    let mut characters = replacement.chars().peekable();
    let mut pieces = Vec::new();
    let digit = |character: Option<&char>| character?.to_digit(10).map(|digit| digit as usize);
    while let Some(character) = characters.next() {
        pieces.push(match character {
            '\\' => Piece::Character(characters.next().unwrap_or(character)),
            '$' if characters.next_if_eq(&'{').is_some() => {
                let name: String = characters.by_ref().take_while(|character| *character != '}').collect();
                let group = pattern.capture_names().position(|known| known == Some(&name));
                Piece::Group(group.ok_or_else(|| format!("the pattern has no group {name:?}"))?)
            }
            '$' => {
                digit(characters.peek()).ok_or("`$` needs the number of a group")?;
                let mut group = None;
                while let Some(longer) = digit(characters.peek()).map(|digit| group.unwrap_or(0) * 10 + digit)
                    && longer < pattern.captures_len()
                {
                    group = Some(longer);
                    characters.next();
                }
                group.map_or(Piece::Character('$'), Piece::Group)
            }
            _ => Piece::Character(character),
        });
    }
    Ok(pieces)
}

/// Unlike `Regex::replace_all`, Java also replaces an empty match right behind another match. Brokers must get the same user.
fn replace_all(pattern: &Regex, text: &str, replacement: &[Piece]) -> String {
    let mut replaced = String::new();
    let mut copied = 0;
    let mut from = Some(0);
    while let Some(groups) = from.and_then(|from| pattern.captures_at(text, from)) {
        let found = groups.get(0).expect("group 0 is the match");
        replaced += &text[copied..found.start()];
        expand(replacement, &groups, &mut replaced);
        copied = found.end();
        from = if found.is_empty() {
            text[copied..].chars().next().map(|next| copied + next.len_utf8())
        } else {
            Some(copied)
        };
    }
    replaced + &text[copied..]
}

fn expand(replacement: &[Piece], groups: &Captures<'_>, out: &mut String) {
    for piece in replacement {
        match piece {
            Piece::Character(character) => out.push(*character),
            Piece::Group(group) => out.extend(groups.get(*group).map(|group| group.as_str())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_names_the_user() {
        let several = "RULE:^CN=(.*?),OU=Services.*$/$1/L, RULE:^CN=(.*?),OU=(.*?),O=.*$/$1@$2/U,";
        for (rules, subject, user) in [
            (several, "CN=Broker,OU=Services,O=x", Some("broker")),
            (several, "CN=ada,OU=staff,O=x", Some("ADA@STAFF")),
            (several, "CN=eve", None),
            ("RULE:CN=a/b/,DEFAULT", "CN=ab", Some("CN=ab")),
            (r"RULE:CN=(\w+)\/(?<host>.*)/${host}\/$12$4\$/", "CN=a/b", Some("b/a2$4$")),
            ("RULE:.*/x/", "CN=a", Some("xx")),
        ] {
            assert_eq!(PrincipalRules::parse(Some(rules)).unwrap().user(subject).as_deref(), user, "{rules}");
        }
        assert_eq!(PrincipalRules::parse(None).unwrap().user("CN=a,O=b").as_deref(), Some("CN=a,O=b"));
    }

    #[test]
    fn invalid_rules_are_refused() {
        for rules in [
            "",
            " , ",
            "default",
            "RULE:a/b",
            "RULE:a/b/X",
            "RULE:(a/b/",
            "RULE:a/$/",
            "RULE:a/${b}/",
            "RULE:(?=a)a/b/",
        ] {
            let error = PrincipalRules::parse(Some(rules)).err().unwrap();
            assert!(error.starts_with("kafka.tls_principal_rules "), "{rules}: {error}");
        }
    }
}
