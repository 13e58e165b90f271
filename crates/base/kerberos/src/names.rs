//! Principals, and the rules of `auth_to_local` that shorten them.

use std::fmt;

use regex_lite::Regex;

use crate::Cause;

/// The longest principal.
const NAME_BYTES_MAX: usize = 1024;

/// `DEFAULT`, or `RULE:[components:format](filter)s/from/to/g`. Each part behind the brackets is optional.
const RULE: &str = r"^(?:DEFAULT|RULE:\[(?<count>\d+):(?<format>[^\]]*)\](?:\((?<filter>[^)]*)\))?(?:s/(?<from>[^/]*)/(?<to>[^/]*)/(?<all>g)?)?)\s*";

/// A client, as `name[/host]@REALM`. Invariant: no part is empty or has a separator, so different clients have different texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The first component.
    pub name: String,
    /// The second component.
    pub host: Option<String>,
    /// The realm.
    pub realm: String,
}

impl Principal {
    pub(crate) fn new(components: &[String], realm: &str) -> Result<Principal, Cause> {
        let parts = || components.iter().map(String::as_str).chain([realm]);
        let is_ambiguous = |letter: char| letter.is_control() || matches!(letter, '/' | '@');
        let is_plain = parts().all(|part| !part.is_empty() && !part.contains(is_ambiguous));
        if !is_plain || !matches!(components.len(), 1 | 2) || parts().map(str::len).sum::<usize>() > NAME_BYTES_MAX {
            return Err(Cause::Invalid("principal: it must be name@REALM or name/host@REALM"));
        }
        if components == ["WELLKNOWN", "ANONYMOUS"] {
            return Err(Cause::Invalid("principal: the ticket is anonymous"));
        }
        Ok(Principal { name: components[0].clone(), host: components.get(1).cloned(), realm: realm.to_owned() })
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Some(host) => write!(formatter, "{}/{host}@{}", self.name, self.realm),
            None => write!(formatter, "{}@{}", self.name, self.realm),
        }
    }
}

/// The rules of `auth_to_local`, in their order.
#[derive(Clone, Debug)]
pub struct NameRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// The first component, in the server's own realm.
    Default,
    Pattern {
        components: usize,
        format: String,
        filter: Option<Regex>,
        substitution: Option<Substitution>,
    },
}

#[derive(Clone, Debug)]
struct Substitution {
    from: Regex,
    to: String,
    /// 1, or 0 for all matches.
    limit: usize,
}

impl NameRules {
    /// Reads rules that blanks separate.
    ///
    /// # Errors
    /// Names the first invalid rule.
    pub fn parse(text: &str) -> Result<NameRules, String> {
        let syntax = Regex::new(RULE).expect("the syntax of rules is a regular expression");
        let mut rest = text.trim();
        let mut rules = Vec::new();
        while !rest.is_empty() {
            let found = syntax
                .captures(rest)
                .ok_or_else(|| format!("invalid rule {rest:?}. Write DEFAULT or RULE:[2:$1@$0](filter)s/from/to/"))?;
            let rule = Rule::of(|name| found.name(name).map(|part| part.as_str()));
            rules.push(rule.map_err(|error| format!("invalid rule {:?}: {error}", found[0].trim()))?);
            rest = &rest[found[0].len()..];
        }
        Ok(NameRules(rules))
    }

    /// The result of the first rule that applies. `None` if none applies, or if the result is empty or has `/` or `@`.
    #[must_use]
    pub fn short_name(&self, client: &Principal, own_realm: &str) -> Option<String> {
        let name = self.0.iter().find_map(|rule| rule.apply(client, own_realm))?;
        (!name.is_empty() && !name.contains(['/', '@'])).then_some(name)
    }
}

impl Rule {
    fn of<'a>(part: impl Fn(&str) -> Option<&'a str>) -> Result<Rule, String> {
        let Some((count, format)) = part("count").zip(part("format")) else { return Ok(Rule::Default) };
        // A rule for more components than a principal can have never applies.
        let components: usize = count.parse().unwrap_or(usize::MAX);
        if fill(format, |index| (index <= components).then_some("")).is_none() {
            return Err(format!("each $ in the brackets needs a number from 0 to {count}"));
        }
        let compile = |pattern: &str| Regex::new(pattern).map_err(|error| error.to_string());
        let filter = part("filter").map(|filter| compile(&format!("^(?:{filter})$"))).transpose()?;
        let substitution = part("from").map(compile).transpose()?.map(|from| {
            let to = replacement(part("to").unwrap_or_default());
            Substitution { from, to, limit: usize::from(part("all").is_none()) }
        });
        Ok(Rule::Pattern { components, format: format.to_owned(), filter, substitution })
    }

    fn apply(&self, client: &Principal, own_realm: &str) -> Option<String> {
        let Rule::Pattern { components, format, filter, substitution } = self else {
            return (client.realm == own_realm).then(|| client.name.clone());
        };
        let parts: Vec<&str> =
            [&client.realm, &client.name].into_iter().chain(&client.host).map(String::as_str).collect();
        if parts.len() - 1 != *components {
            return None;
        }

        let name = fill(format, |index| parts.get(index).copied())?;
        if filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
            return None;
        }
        Some(match substitution {
            Some(Substitution { from, to, limit }) => from.replacen(&name, *limit, to.as_str()).into_owned(),
            None => name,
        })
    }
}

/// Puts a part for each `$number`.
fn fill<'a>(format: &str, part: impl Fn(usize) -> Option<&'a str>) -> Option<String> {
    let mut pieces = format.split('$');
    let mut filled = pieces.next()?.to_owned();
    for piece in pieces {
        let text = piece.trim_start_matches(|letter: char| letter.is_ascii_digit());
        filled.push_str(part(piece[..piece.len() - text.len()].parse().ok()?)?);
        filled.push_str(text);
    }
    Some(filled)
}

/// Converts a replacement of Java, where a backslash escapes and `$1x` is the first group and an `x`.
fn replacement(java: &str) -> String {
    let mut converted = String::new();
    let mut letters = java.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next_if_eq(&'$').is_some() => converted.push_str("$$"),
            '\\' => converted.extend(letters.next()),
            '$' => match letters.next_if(char::is_ascii_digit) {
                Some(group) => converted.extend(['$', '{', group, '}']),
                None => converted.push('$'),
            },
            other => converted.push(other),
        }
    }
    converted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn principal(components: &[&str], realm: &str) -> Result<Principal, Cause> {
        Principal::new(&components.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>(), realm)
    }

    #[test]
    fn the_first_rule_that_applies_gives_the_short_name() {
        let rules = r"RULE:[2:$1@$0](.n@OWN)s/.*/hdfs/ RULE:[1:$1@$0](.*@AD\.ORG)s/@.*//
            RULE:[2:$2;$1](admin;.*)s/admin;(.*)/$1_root\$/RULE:[1:$1](a-.*)s/-/./g RULE:[1:$1@$0](whole@.*) DEFAULT";
        let rules = NameRules::parse(rules).unwrap();
        for (components, realm, short) in [
            (&["nn", "host"][..], "OWN", Some("hdfs")),
            (&["ann", "host"], "OWN", Some("ann")),
            (&["nn"], "OWN", Some("nn")),
            (&["bob"], "AD.ORG", Some("bob")),
            (&["bob"], "AD.ORG.EVIL", None),
            (&["bob", "admin"], "OTHER", Some("bob_root$")),
            (&["a-b-c"], "OWN", Some("a.b.c")),
            (&["whole"], "OWN", None),
        ] {
            assert_eq!(
                rules.short_name(&principal(components, realm).unwrap(), "OWN").as_deref(),
                short,
                "{components:?}"
            );
        }
    }

    #[test]
    fn an_invalid_rule_is_named() {
        for rule in ["default", "RULE:[1:$2]", "RULE:[1:$]", "RULE:[:$1]", "RULE:[1:$1]([)", "RULE:[1:$1]s/(//"] {
            assert!(NameRules::parse(&format!("DEFAULT {rule}")).unwrap_err().contains(rule), "{rule}");
        }
    }

    #[test]
    fn a_principal_that_could_pass_for_another_is_refused() {
        let long = "x".repeat(NAME_BYTES_MAX);
        let names: [&[&str]; 8] =
            [&[], &[""], &["a/b"], &["a@OWN"], &["a", "b", "c"], &["a\n"], &[&long], &["WELLKNOWN", "ANONYMOUS"]];
        for components in names {
            assert!(principal(components, "OWN").is_err(), "{components:?}");
        }
        assert!(principal(&["a"], "B@OWN").is_err());
    }
}
