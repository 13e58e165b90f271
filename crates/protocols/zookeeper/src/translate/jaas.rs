//! The server's section of a JAAS file, and the Kerberos keys of `zoo.cfg`. No output shows a password.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::path::Path;
use std::str::Chars;

use settings::text;
use settings::translation::{Document, SourceSettings};

/// The keys that shorten principals, theirs and ours.
const SHORTENING: [(&str, &str); 2] = [
    ("kerberos.removeHostFromPrincipal", "zookeeper.kerberos_remove_host"),
    ("kerberos.removeRealmFromPrincipal", "zookeeper.kerberos_remove_realm"),
];

/// A login module: its class, and its options.
type Module = (String, BTreeMap<String, String>);

/// Translates the logins of clients. A file that the JVM flags name may lack the section for them, as in ZooKeeper.
pub(super) fn translate(
    settings: &SourceSettings,
    file: Option<&Path>,
    is_in_flags: bool,
    document: &mut Document<'_>,
) -> Result<(), String> {
    for (theirs, ours) in SHORTENING {
        let Some(setting) = settings.get(theirs) else { continue };
        document.put(ours, &(setting.value == "true").to_string());
        if !matches!(setting.value.as_str(), "true" | "false") {
            document.remark(setting, "counts as false, because ZooKeeper takes only `true` in lower case");
        }
        if file.is_none() {
            document.remark(setting, "Kerberos needs a keytab. Pass the server's JAAS file with --jaas");
        }
    }

    let Some(file) = file else { return Ok(()) };
    let failed = |problem: &str| format!("--jaas {}: {problem}", file.display());
    let text = text::read(file).map_err(|problem| failed(&problem))?;
    let name = settings.value("sasl.serverconfig").unwrap_or("Server");
    let modules =
        section(&text, name).ok_or_else(|| failed("invalid JAAS syntax. Check its quotes, semicolons and braces"))?;
    if modules.is_empty() && is_in_flags {
        document
            .remarks
            .push(format!("warning: {} has no section {name}, so clients cannot log in by SASL", file.display()));
    } else if modules.is_empty() {
        return Err(failed(&format!(
            "the section {name} is missing. If it has another name, add sasl.serverconfig=NAME to zoo.cfg"
        )));
    }

    modules.iter().try_for_each(|module| translate_module(module, document)).map_err(|problem| failed(&problem))
}

fn translate_module((class, options): &Module, document: &mut Document<'_>) -> Result<(), String> {
    if !class.ends_with(".Krb5LoginModule") {
        let users: Vec<&str> = options.keys().filter_map(|option| option.strip_prefix("user_")).collect();
        if users.is_empty() {
            return Err(format!(
                "{class:?} is not supported. The section needs a Krb5LoginModule, or user_NAME options"
            ));
        }
        document.remarks.push(format!(
            "warning: --jaas: set zookeeper.sasl_users to a file with a line user:password for each of {users:?}"
        ));
        return Ok(());
    }

    for (option, key) in [("keyTab", "zookeeper.kerberos_keytab_file"), ("principal", "zookeeper.kerberos_principal")] {
        match options.get(option) {
            None => return Err(format!("the Krb5LoginModule has no option {option}. Add it")),
            Some(value) if value.contains("${") => {
                return Err(format!("{option}={value:?} has a Java property. Write its value instead"));
            }
            Some(value) if value == "*" => {}
            Some(value) => {
                document.put(key, value.strip_prefix("file:").or(value.strip_prefix("FILE:")).unwrap_or(value));
            }
        }
    }
    Ok(())
}

#[derive(PartialEq)]
enum Token {
    Text(String),
    Sign(char),
}

/// The modules of a section: `Name { class flag option=value; };`. `None` for invalid syntax.
fn section(text: &str, wanted: &str) -> Option<Vec<Module>> {
    use Token::{Sign, Text};
    let tokens = tokens(text)?;
    let mut modules = Vec::new();
    let mut rest = &tokens[..];
    while let [Text(name), Sign('{'), inner @ ..] = rest {
        rest = inner;
        while let [Text(class), Text(_flag), inner @ ..] = rest {
            let mut options = BTreeMap::new();
            rest = inner;
            while let [Text(option), Sign('='), Text(value), inner @ ..] = rest {
                options.insert(option.clone(), value.clone());
                rest = inner;
            }
            rest = rest.strip_prefix(&[Sign(';')])?;
            modules.extend((name == wanted).then(|| (class.clone(), options)));
        }
        rest = rest.strip_prefix(&[Sign('}'), Sign(';')])?;
    }
    rest.is_empty().then_some(modules)
}

fn tokens(text: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut letters = text.chars().peekable();
    let is_in_word = |letter: &char| !letter.is_whitespace() && !"{};=\"'/".contains(*letter);
    while let Some(letter) = letters.next() {
        match letter {
            '/' if letters.next_if_eq(&'*').is_some() => {
                while letters.next()? != '*' || letters.next_if_eq(&'/').is_none() {}
            }
            // In Java's reader a single slash begins a comment too.
            '/' => while letters.next_if(|letter| *letter != '\n').is_some() {},
            '"' | '\'' => tokens.push(Token::Text(quoted(&mut letters, letter)?)),
            '{' | '}' | ';' | '=' => tokens.push(Token::Sign(letter)),
            _ if letter.is_whitespace() => {}
            _ => tokens.push(Token::Text(
                [letter].into_iter().chain(std::iter::from_fn(|| letters.next_if(is_in_word))).collect(),
            )),
        }
    }
    Some(tokens)
}

fn quoted(letters: &mut Peekable<Chars<'_>>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        match letters.next()? {
            '\\' => text.push(letters.next()?),
            letter if letter == quote => return Some(text),
            letter => text.push(letter),
        }
    }
}
