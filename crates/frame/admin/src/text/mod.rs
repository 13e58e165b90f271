//! Formats of text for people.
//!
//! | module | job |
//! |---|---|
//! | `time_format` | dates, times of day and durations |
//! | `shell` | words of commands to paste |

pub(crate) mod shell;
pub mod time_format;
