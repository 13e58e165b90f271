//! `conclave config from-nacos`: a server's `application.properties` and `cluster.conf` as one of our files. Settings with a
//! counterpart are translated, and all others get a remark. It starts nothing and connects to nothing.

mod console;
mod container;
mod keys;
mod members;
mod security;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;

use frontend::{CommandError, ProtocolCommand};
use settings::text;
use settings::translation::{Document, Schema, SourceSetting, SourceSettings, properties, raise_request_limits};

/// Convert the configuration of a Nacos server to a Conclave configuration; lists unsupported settings
#[derive(clap::Parser)]
#[command(name = "from-nacos")]
struct Arguments {
    /// The server's application.properties
    file: PathBuf,
    /// The server's cluster.conf [default: the one beside FILE, if it exists]
    cluster: Option<PathBuf>,
    /// A system property of the server, as in JAVA_OPT (-Dnacos.standalone=true), a variable that the file uses, or one of
    /// the container: NACOS_AUTH_ENABLE, NACOS_SERVERS, NACOS_SERVER_IP, MODE
    #[arg(short = 'D', value_name = "NAME=VALUE")]
    properties: Vec<String>,
    /// This server, as cluster.conf names it: HOST or HOST:PORT [default: nacos.inetutils.ip-address]
    #[arg(long)]
    host: Option<String>,
    /// Whether all clients must log in, or none. It is needed if Nacos asks only operators to log in
    #[arg(long, value_name = "WHO")]
    logins: Option<security::Logins>,
}

impl Arguments {
    fn cluster_file(&self) -> Option<PathBuf> {
        self.cluster.clone().or_else(|| Some(self.file.with_file_name("cluster.conf")).filter(|file| file.exists()))
    }
}

pub(crate) fn command() -> ProtocolCommand {
    ProtocolCommand::translation::<Arguments>(|arguments, schema| {
        translate(arguments, schema).map_err(CommandError::Configuration)
    })
}

fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let settings = read(arguments)?;
    let mut document = Document::new(schema, &settings);
    "/var/lib/conclave".clone_into(&mut document.data);
    "nacos".clone_into(&mut document.ensemble);
    for (name, setting) in settings.iter() {
        keys::translate(name, setting, &mut document);
    }
    if let Err(problem) = members::translate(&settings, arguments, &mut document) {
        document.problems.push(problem);
    }
    context_path(&settings, &mut document);
    content_limit(&settings, &mut document);
    security::translate(&settings, arguments.logins, crate::serve::now_milliseconds(), &mut document);
    console::translate(&settings, &mut document);
    document.finish()
}

fn context_path(settings: &SourceSettings, document: &mut Document<'_>) {
    let stated = find(settings, "nacos.server.contextPath").or_else(|| find(settings, "server.servlet.contextPath"));
    if let Some(setting) = stated.filter(|setting| setting.value.trim_matches('/') != "nacos") {
        document.set("nacos.context_path", &format!("/{}", setting.value.trim_matches('/')), setting);
    }
}

/// Nacos's default would enlarge the log files and queues of every cluster, so only a stated limit is taken.
fn content_limit(settings: &SourceSettings, document: &mut Document<'_>) {
    const MOST: u64 = 10 << 20;
    /// The texts beside a content.
    const DETAILS: u64 = 64 << 10;
    /// `limits.change_bytes` exceeds the request by more than this.
    const CHANGE_ROOM: u64 = 4 << 20;
    let Some(setting) = find(settings, "maxContent") else {
        let usual = crate::settings::Settings::default().config.max_content_bytes;
        let remark = format!(
            "nacos.max_content_bytes is {usual}, and Nacos takes {MOST}. For larger contents, add -DmaxContent=BYTES"
        );
        return document.remarks.push(remark);
    };
    let Ok(bytes) = setting.value.parse::<u64>() else { return document.refuse(setting, "must be a whole number") };
    document.set("nacos.max_content_bytes", &format!("{bytes}B"), setting);
    // A change holds the new content, and the old one for the history.
    let content = bytes.min(MOST);
    raise_request_limits(document, (content + DETAILS).max((2 * content).saturating_sub(CHANGE_ROOM)));
}

/// The settings by their plain names. System properties override the file.
fn read(arguments: &Arguments) -> Result<SourceSettings, String> {
    let shown = arguments.file.display().to_string();
    let text = text::read(&arguments.file).map_err(|problem| format!("{shown}: {problem}"))?;
    let mut found: Vec<_> = properties::read(&shown, &text).into_iter().map(|(setting, _)| setting).collect();
    if !found.iter().any(|setting| keys::is_known(&keys::plain(&setting.name))) {
        return Err(format!("{shown}: no line is a setting of Nacos. Name application.properties first"));
    }

    let in_file = found.len();
    for property in &arguments.properties {
        let (name, value) = property.split_once('=').ok_or("-D needs a name and a value: write -DNAME=VALUE")?;
        found.push(SourceSetting { place: "-D".to_owned(), name: name.to_owned(), value: value.trim().to_owned() });
    }

    let variables: Variables = found[in_file..].iter().map(|given| (given.name.clone(), given.value.clone())).collect();
    let is_variable = |name: &str| [':', '}'].iter().any(|end| text.contains(&format!("${{{name}{end}")));
    let mut settings = SourceSettings::default();
    for (place, mut setting) in found.into_iter().enumerate() {
        let name = keys::plain(&setting.name);
        let is_option = place >= in_file;
        if let Some((property, value)) = container::property(&setting)
            && is_option
        {
            settings.insert(&keys::plain(property), SourceSetting { value, ..setting });
        } else if keys::is_known(&name) || !(is_option || is_variable(&setting.name)) {
            let (value, guessed) = resolved(&setting.value, &variables, keys::takes_default(&name));
            // An empty value would count as none.
            setting.value = if value.is_empty() && name.ends_with(".contextpath") { "/".to_owned() } else { value };
            if let Some(variable) = guessed
                && !variables.keys().any(|given| keys::plain(given) == name)
            {
                settings.replaced.push(format!(
                    "{}: the default is taken. If the server has another value, add -D{variable}=VALUE",
                    setting.shown()
                ));
            }
            settings.insert(&name, setting);
        } else if !is_variable(&setting.name) {
            return Err(format!(
                "{} is no known setting, and no variable of the file: correct or remove it",
                setting.named()
            ));
        }
    }

    // These defaults are not taken: the server's environment may have turned authentication on.
    let open = settings.iter().filter(|(name, _)| keys::is_translated(name)).filter_map(|(_, setting)| {
        let Placeholder { variable, .. } = placeholder(&setting.value)?;
        Some(format!("{}: the value has a placeholder. Add -D{variable}=VALUE, as on the server", setting.named()))
    });
    let open: Vec<String> = open.chain(container::missing(&text, arguments, &settings, &variables)).collect();
    if open.is_empty() { Ok(settings) } else { Err(open.join("\n")) }
}

type Variables = BTreeMap<String, String>;

/// `${VARIABLE}` or `${VARIABLE:DEFAULT}`, and the text around it.
struct Placeholder<'a> {
    before: &'a str,
    variable: &'a str,
    default: Option<&'a str>,
    behind: &'a str,
}

/// The first one in a value.
fn placeholder(value: &str) -> Option<Placeholder<'_>> {
    let (before, rest) = value.split_once("${")?;
    let (inner, behind) = rest.split_once('}')?;
    let (variable, default) =
        inner.split_once(':').map_or((inner, None), |(variable, default)| (variable, Some(default)));
    Some(Placeholder { before, variable, default, behind })
}

/// Replaces placeholders, up to the first one without a value. Also returns a variable whose default it has taken.
fn resolved(mut value: &str, variables: &Variables, takes_default: bool) -> (String, Option<String>) {
    let mut text = String::new();
    let mut guessed = None;
    while let Some(Placeholder { before, variable, default, behind }) = placeholder(value) {
        match (variables.get(variable), default) {
            (Some(given), _) => text.extend([before, given]),
            (None, Some(default)) if takes_default && !default.contains("${") => {
                text.extend([before, default]);
                guessed = Some(variable.to_owned());
            }
            (None, _) => break,
        }
        value = behind;
    }
    (text + value, guessed)
}

/// The setting with this name, in any of Spring's spellings.
fn find<'a>(settings: &'a SourceSettings, name: &str) -> Option<&'a SourceSetting> {
    settings.get(&keys::plain(name))
}

/// The value of a flag. An invalid one stops the translation.
fn flag(settings: &SourceSettings, name: &str, document: &mut Document<'_>) -> Option<bool> {
    let setting = find(settings, name)?;
    let value = settings::translation::yes_or_no(&setting.value);
    if value.is_none() {
        document.refuse(setting, "must be true or false");
    }
    value
}
