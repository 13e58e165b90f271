//! Sources of an etcd member's settings, and their precedence: the configuration file alone, or flags before variables.

use std::path::Path;

use settings::text;
use settings::translation::{SourceSetting, SourceSettings};

use super::flags::FLAGS;
use super::{command_line, variables, yaml};

const PREFIX: &str = "ETCD_";

/// All settings of a member, by the names of their flags.
pub(super) fn gather(environment: Option<&str>, flags: &[String]) -> Result<SourceSettings, String> {
    let mut settings = SourceSettings::default();
    for setting in environment.map_or_else(|| Ok(Vec::new()), of_environment)? {
        if let Some(name) = setting.name.to_uppercase().strip_prefix(PREFIX) {
            let name = name.to_lowercase().replace('_', "-");
            settings.insert(command_line::plain(&name), setting);
        }
    }
    if let Some(source) = environment
        && settings.is_empty()
    {
        let source = if source == "-" { "the environment" } else { source };
        return Err(format!(
            "{source} sets no etcd variable, such as ETCD_NAME=m1. To read an etcd configuration file, use \
             -- --config-file=FILE"
        ));
    }

    for (name, setting) in command_line::read(flags)? {
        settings.insert(command_line::plain(&name), setting);
    }

    match settings.get("config-file").cloned() {
        Some(file) => of_file(&file, &settings),
        None => Ok(settings),
    }
}

fn of_environment(source: &str) -> Result<Vec<SourceSetting>, String> {
    if source == "-" {
        let text = |text: std::ffi::OsString| text.into_string().ok();
        let pairs = std::env::vars_os().filter_map(|(name, value)| Some((text(name)?, text(value)?)));
        return Ok(pairs.map(|(name, value)| SourceSetting { place: String::new(), name, value }).collect());
    }
    let text = text::read(Path::new(source)).map_err(|problem| format!("{source}: {problem}"))?;
    variables::read(source, &text, PREFIX).map_err(|problems| problems.join("\n"))
}

/// Beside a configuration file etcd reads neither flags nor variables.
fn of_file(file: &SourceSetting, others: &SourceSettings) -> Result<SourceSettings, String> {
    let path = &file.value;
    let text = text::read(Path::new(path)).map_err(|problem| format!("{}: {problem}", file.shown()))?;
    let mut settings = SourceSettings::default();
    let mut is_known = false;
    for (name, setting) in yaml::read(path, &text)? {
        let name = command_line::plain(&name).to_owned();
        is_known |= FLAGS.iter().any(|(known, _)| *known == name);
        settings.insert(&name, setting);
    }
    if !is_known {
        return Err(format!("{path} contains no etcd key, such as `name: m1`"));
    }
    for (_, setting) in others.iter().filter(|(name, _)| *name != "config-file") {
        settings
            .replaced
            .push(format!("{}: ignored, because etcd reads only its configuration file, {path}", setting.named()));
    }
    Ok(settings)
}
