//! The cause of the last leader change, from the members' election diaries.
//!
//! | module | job |
//! |---|---|
//! | `timeline` | merges the diaries |
//! | `answer` | finds the last leader change and its cause, as typed statements |
//! | `sentences` | tells those statements in English |

mod answer;
mod sentences;
mod timeline;

use node::DiaryEntry;
use serde::Serialize;

pub use self::answer::{Cause, Condition, Election, KnownLeader, Statement, conditions, statements};
pub use self::sentences::{answer, conditions_in_words, stated_cause};
pub use self::timeline::{EventGroup, group, merge};
use crate::Report;

/// The path of all entries of a member: its limit is more than any diary holds.
pub const WHOLE_DIARY: &str = "/diary?limit=1000000";

/// The source of a member's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Origin {
    /// It answered.
    Answer,
    /// Its files were read.
    Files,
    /// There is nothing to be had.
    Nothing,
}

/// One member and its diary.
#[derive(Clone, Debug)]
pub struct MemberDiary {
    /// Its name.
    pub name: String,
    /// The source of `entries`.
    pub origin: Origin,
    /// Why it did not answer.
    pub problem: Option<String>,
    /// Its present standing, if it answered.
    pub report: Option<Report>,
    /// Its entries, in the order in which it wrote them.
    pub entries: Vec<DiaryEntry>,
}
