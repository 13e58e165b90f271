//! Errors that a script can catch, and refusals that it cannot.

use crate::Value;

/// The end of a script that no `pcall` catches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The script is over [`crate::Limits::steps`].
    Steps,
    /// The script is over [`crate::Limits::memory_bytes`].
    Memory,
    /// A construct is nested too deeply.
    Depth {
        /// The construct, in the plural, such as "calls".
        of: &'static str,
        /// The most levels.
        limit: usize,
    },
    /// The script uses a part of Lua that the subset lacks, with its name.
    Unsupported(&'static str),
    /// The host ended the script, with its reason.
    Host(String),
}

/// An error inside a script.
#[derive(Clone, Debug, PartialEq)]
pub enum Error {
    /// A message. The interpreter puts the script's name and line before it.
    Message(String),
    /// A value that the script or the host raised.
    Raised(Value),
    /// The end of the script.
    Refused(Refusal),
}

/// The reason why a script has no result.
#[derive(Clone, Debug, PartialEq)]
pub enum Failure {
    /// The script does not compile.
    Syntax {
        /// The mistake, and the token near it.
        message: String,
        /// Its line, from 1.
        line: usize,
    },
    /// The script raised an error and did not catch it.
    Raised {
        /// The error, mostly a string.
        value: Value,
        /// The line that raised it, from 1.
        line: usize,
    },
    /// The script is over a limit, or outside the subset.
    Refused(Refusal),
}

impl Error {
    /// An [`Error::Message`].
    pub fn message(text: impl Into<String>) -> Error {
        Error::Message(text.into())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        Error::Refused(refusal)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::Refused(refusal)
    }
}

/// The start of a script's own text, for a message.
pub(crate) fn excerpt(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(64)]).into_owned()
}
