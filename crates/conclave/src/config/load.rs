//! Loads a configuration: reads the file, derives the defaults, and checks the result.

use std::fmt;
use std::path::Path;

use super::{Configuration, advice, file};

/// A configuration that may be used, and what is unwise in it.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// The checked configuration.
    pub(crate) configuration: Configuration,
    /// Advice: things that work and should not be so.
    pub(crate) warnings: Vec<String>,
}

/// All that is wrong with a configuration, each with its place.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refused(pub(crate) Vec<String>);

impl fmt::Display for Refused {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0.join("\n"))
    }
}

impl std::error::Error for Refused {}

/// The environment variable that names this member where its file does not, so that one file serves all members.
const MEMBER: &str = "CONCLAVE_MEMBER";

/// Reads and checks a configuration file. All problems are reported together.
pub(crate) fn load(path: &Path) -> Result<Loaded, Refused> {
    load_as(path, None)
}

/// The same for the member of this name, whatever the file says.
pub(crate) fn load_as(path: &Path, member: Option<&str>) -> Result<Loaded, Refused> {
    let shown = path.display();
    let text = settings::text::read(path).map_err(|problem| Refused(vec![format!("{shown}: {problem}")]))?;
    let named = Named { member, otherwise: std::env::var(MEMBER).ok().filter(|name| !name.is_empty()) };
    parse_as(path, &text, named)
}

/// The same for a member that is to start with the file. No port may then bypass a login.
pub(crate) fn load_to_serve(path: &Path, member: Option<&str>) -> Result<Loaded, Refused> {
    let loaded = load_as(path, member)?;
    let refusals = loaded.configuration.access_refusals();
    if refusals.is_empty() {
        return Ok(loaded);
    }
    Err(Refused(refusals.iter().map(|problem| format!("{}: {problem}", path.display())).collect()))
}

/// Who this member is, from outside of its file.
#[derive(Default)]
pub(super) struct Named<'a> {
    /// Counts more than what the file says.
    pub(super) member: Option<&'a str>,
    /// Counts if the file says nothing, and must not say anything else: of two answers one is a mistake.
    pub(super) otherwise: Option<String>,
}

/// Reads and checks the text of a configuration file that stands at `path`.
pub(crate) fn parse(path: &Path, text: &str) -> Result<Loaded, Refused> {
    parse_as(path, text, Named::default())
}

pub(super) fn parse_as(path: &Path, text: &str, named: Named<'_>) -> Result<Loaded, Refused> {
    let member = named.member.map(str::to_owned).or_else(|| named.otherwise.clone()).unwrap_or_default();
    let mut configuration =
        Configuration { base: path.parent().unwrap_or(Path::new("")).to_owned(), member, ..Configuration::default() };
    let shown = path.display().to_string();
    let mut problems = file::read(&shown, text, &mut configuration);

    match (named.member, named.otherwise) {
        (Some(member), _) => member.clone_into(&mut configuration.member),
        (None, Some(otherwise)) if otherwise != configuration.member => problems.push(format!(
            "{shown}: member = {:?} contradicts the environment variable {MEMBER} = {otherwise:?}: remove one of them",
            configuration.member
        )),
        _ => {}
    }

    if problems.is_empty() {
        configuration.derive_defaults();
        configuration.inherit();
        problems =
            advice::contradictions(&configuration).into_iter().map(|problem| format!("{shown}: {problem}")).collect();
    }
    if !problems.is_empty() {
        return Err(Refused(problems));
    }

    let warnings = advice::warnings(&configuration);
    Ok(Loaded { configuration, warnings })
}
