//! The part of a description that protocols and services share.

use settings::Section;
use state::State;

use crate::view::Labels;
use crate::{Explanation, ProtocolCommand, SubjectForm, UnknownSubject};

/// The names, keys, commands and explanations of a protocol or a service.
pub struct Description {
    /// Its name in configuration keys (`members.NAME`, `listen.NAME` and the section `[NAME]`), in paths and in JSON: lower-case letters.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// Gives the keys of its section `[NAME]`, with their defaults.
    pub settings: fn() -> Section,
    /// The labels of its figures, fields and problems in the console.
    pub labels: Labels,
    /// The forms of the subjects that `explain` accepts.
    pub subjects: &'static [SubjectForm],
    /// Answers `conclave why NAME/SUBJECT` from the member's state, which is old if there is no quorum. It runs on a blocking thread.
    /// A service has no decision log, so it also gets the empty subject, for `conclave why NAME`.
    pub explain: fn(&State, &str) -> Result<Explanation, UnknownSubject>,
    /// Gives the commands that it adds to the program's.
    pub commands: fn() -> Vec<ProtocolCommand>,
}
