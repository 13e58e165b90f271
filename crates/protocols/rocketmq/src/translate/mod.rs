//! `conclave config from-rocketmq`: the files of a name server and of a controller as one of ours. What has a counterpart is
//! translated, everything else is named with what users see. It starts nothing and connects to nothing.

mod encryption;
mod keys;
mod members;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use settings::text;
use settings::translation::{Document, Schema, SourceSetting, SourceSettings, properties};

use keys::Translation::{self, Bytes, Elsewhere, Flag, IdleSeconds, Needless, Permission, Restriction, Unsupported};

/// The longest `rocketmq.idle_timeout`, which stands in for "never".
const LONGEST_IDLE_SECONDS: i32 = 86_400;

/// Convert the files of a RocketMQ name server and controller to a Conclave configuration; lists unsupported settings
#[derive(clap::Parser)]
#[command(name = "from-rocketmq")]
pub(crate) struct Arguments {
    /// The properties files of this machine: of the name server, of the controller, and tls.properties
    files: Vec<PathBuf>,
    /// A system property of the servers, as in JAVA_OPT: -Dtls.server.mode=enforcing
    #[arg(short = 'D', value_name = "NAME=VALUE")]
    properties: Vec<String>,
    /// Hosts of all members, separated by commas [default: those of the controllers]
    #[arg(long, value_delimiter = ',', requires = "host")]
    members: Vec<String>,
    /// Host name or address of this member [default: that of this controller]
    #[arg(long)]
    host: Option<String>,
    /// Port for brokers and clients, if the name server keeps its own during the move [default: listenPort]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
}

/// The translation of the files and properties of one machine.
pub(crate) fn translate(arguments: &Arguments, schema: &dyn Schema) -> Result<String, String> {
    let (settings, ignored) = read(arguments)?;
    let mut document = Document::new(schema, &settings);
    "/var/lib/conclave".clone_into(&mut document.data);
    for setting in ignored {
        document.remark(&setting, "ignored: a controller listens at its address in the list of controllers");
    }
    for (name, setting) in settings.iter() {
        match keys::find(name) {
            Some((_, translation)) => single(translation, setting, &mut document),
            None => document.remarks.push(format!("{}: ignored: unknown key", setting.named())),
        }
    }
    members::translate(&settings, arguments, &mut document);
    encryption::translate(&settings, &mut document);
    document.finish()
}

/// All settings, and the ports in the files of controllers, which mean nothing.
fn read(arguments: &Arguments) -> Result<(SourceSettings, Vec<SourceSetting>), String> {
    let mut settings = SourceSettings::default();
    let mut ignored = Vec::new();
    for property in &arguments.properties {
        let (name, value) = property.split_once('=').ok_or("-D needs a name and a value: write -DNAME=VALUE")?;
        let setting = SourceSetting { place: "-D".to_owned(), name: name.to_owned(), value: value.trim().to_owned() };
        settings.insert(keys::find(name).map_or(name, |(known, _)| known), setting);
    }

    let mut take = |path: &Path, settings: &mut SourceSettings| {
        let file = file(path)?;
        let is_embedded =
            file.value("enableControllerInNamesrv").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let is_controller =
            !is_embedded && ["controllerDLegerPeers", "jRaftInitConf"].iter().any(|name| file.get(name).is_some());
        settings.replaced.extend(file.replaced.iter().cloned());
        for (name, setting) in file.iter() {
            if name == "listenPort" && is_controller {
                ignored.push(setting.clone());
            } else {
                join(settings, name, setting)?;
            }
        }
        Ok::<(), String>(())
    };

    for path in &arguments.files {
        take(path, &mut settings)?;
    }

    if let Some(named) = settings.get("tls.config.file").cloned() {
        let path = Path::new(&named.value);
        if !arguments.files.iter().any(|given| given.file_name() == path.file_name()) {
            take(path, &mut settings).map_err(|problem| format!("{}: {problem}", named.named()))?;
        }
    }
    Ok((settings, ignored))
}

/// One port serves both, so a name server and a controller must agree.
fn join(settings: &mut SourceSettings, name: &str, setting: &SourceSetting) -> Result<(), String> {
    let counts = !matches!(keys::find(name), None | Some((_, Needless(_) | Unsupported(_))));
    if let Some(other) = settings.get(name).filter(|other| counts && other.value != setting.value) {
        return Err(format!(
            "{} and {} differ, but a member has one value. Keep one of them",
            other.shown(),
            setting.shown()
        ));
    }
    settings.insert(name, setting.clone());
    Ok(())
}

/// The properties of a file, by the names of the table.
fn file(path: &Path) -> Result<SourceSettings, String> {
    let shown = path.display().to_string();
    let text = text::read(path).map_err(|problem| format!("{shown}: {problem}"))?;

    let mut settings = SourceSettings::default();
    let mut has_known = false;
    for (setting, is_read_so) in properties::read(&shown, &text) {
        if ["brokerName", "brokerClusterName"].iter().any(|name| name.eq_ignore_ascii_case(&setting.name)) {
            return Err(format!(
                "{}: this is the file of a broker. Name that of a name server or controller",
                setting.named()
            ));
        }

        let known = keys::find(&setting.name);
        has_known |= known.is_some();
        if let Some((name, Permission(_))) = known
            && !is_read_so
            && setting.value.eq_ignore_ascii_case("true")
        {
            return Err(format!(
                "{}: RocketMQ reads this line as false. Write {name}=true or {name}=false, without quotes or a note",
                setting.named()
            ));
        }

        let name = known.map_or(setting.name.as_str(), |(known, _)| known).to_owned();
        settings.insert(&name, setting);
    }

    if !has_known && !settings.is_empty() {
        return Err(format!(
            "{shown}: no line is a setting of RocketMQ's name server or controller. Name their properties file"
        ));
    }
    Ok(settings)
}

/// What one setting says by itself.
fn single(translation: Translation, setting: &SourceSetting, document: &mut Document<'_>) {
    // Values without an effect are left out of remarks: headers of exporters and addresses of proxies hold secrets.
    let named = setting.named();
    match translation {
        Elsewhere(_) => {}
        Needless(why) => document.note_needless(&setting.name, why),
        Unsupported(seen) => document.remarks.push(format!("{named}: not supported: {seen}")),
        Restriction(why) => {
            document.refuse(setting, &format!("{why}. To continue without this restriction, remove the setting"));
        }
        Flag(key) | Permission(key) => match setting.value.to_lowercase().as_str() {
            answer @ ("true" | "false") => document.set(key, answer, setting),
            _ => document.refuse(setting, "must be true or false"),
        },
        IdleSeconds(key) => match setting.value.parse::<i32>() {
            Ok(..=0) => {
                document.remark(setting, &format!("idle connections are closed after {LONGEST_IDLE_SECONDS} seconds"));
                document.put(key, &format!("{LONGEST_IDLE_SECONDS}s"));
            }
            Ok(seconds) => document.set(key, &format!("{seconds}s"), setting),
            Err(_) => document.refuse(setting, "must be a whole number of seconds"),
        },
        Bytes(key) => match setting.value.parse::<i32>() {
            Ok(bytes @ 1..) => document.set(key, &format!("{bytes}B"), setting),
            _ => document.refuse(setting, "must be a whole number of bytes"),
        },
    }
}
