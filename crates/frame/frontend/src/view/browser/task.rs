//! Tasks of a [`super::Browser`]: work with typed inputs, a preview and a result, such as an import.
//!
//! The console asks for the inputs, shows the preview, and runs the task after a confirmation. Each step comes from a client,
//! so each one checks the caller's rights, the names and the inputs.

use super::{BrowseError, BrowseErrorKind, BrowseResult, Link, Table};
use crate::view::{Severity, Text};

/// The most items of a selection.
pub const SELECTION_MAX: usize = 200;

/// One of [`super::Collection::tasks`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    /// Its name for links and the log, in snake case.
    pub name: &'static str,
    /// The text of its button.
    pub title: Text,
    /// One sentence about its effect.
    pub effect: Text,
    /// The things that it works on.
    pub scope: Scope,
    /// Its steps, and the right that it needs in the console.
    pub kind: TaskKind,
}

/// The things that a [`Task`] works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// A folder, or the top of a collection. [`Folder::tasks`] offers it.
    Folder,
    /// One item. [`super::Entry::tasks`] and [`super::Row::tasks`] offer it.
    Item,
    /// The marked rows of a list, at least one. [`Folder::tasks`] offers it.
    Selection,
    /// The same, or the whole folder if no row is marked.
    SelectionOrFolder,
}

/// The steps of a [`Task`]. All kinds need the right to see values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskKind {
    /// Inputs, preview and run. It needs the right to make changes. With a password among its inputs, it shows no preview.
    Change,
    /// The same, with a button that warns.
    Danger,
    /// Inputs, preview, and a run that only makes a [`TaskResult::file`]. It works in read-only mode.
    Download,
    /// Inputs and preview. It is never run. It works in read-only mode, and its link holds the inputs.
    Report,
}

/// A task that the caller may run on an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// See [`Task::name`].
    pub task: &'static str,
    /// Any bytes that the protocol needs beside the item's name, such as the row of a table. They reach links and the log.
    pub argument: Vec<u8>,
}

impl From<&Task> for Offer {
    fn from(task: &Task) -> Offer {
        Offer { task: task.name, argument: Vec::new() }
    }
}

/// The things that a caller may do in a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Folder {
    /// The names of the tasks for this folder, and for selections in it.
    pub tasks: Vec<&'static str>,
    /// The caller can neither create items in it nor delete it.
    pub is_read_only: bool,
    /// Sentences above its list.
    pub notices: Vec<Notice>,
}

/// A sentence in both languages of the console. It may hold users' text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sentence {
    /// The English text.
    pub english: String,
    /// The text in simplified Chinese.
    pub chinese: String,
}

impl Sentence {
    /// A sentence in both languages.
    pub fn new(english: impl Into<String>, chinese: impl Into<String>) -> Sentence {
        Sentence { english: english.into(), chinese: chinese.into() }
    }

    /// A name, which is the same in both languages.
    #[must_use]
    pub fn name(name: &str) -> Sentence {
        Sentence::new(name, name)
    }
}

impl From<Text> for Sentence {
    fn from(text: Text) -> Sentence {
        Sentence::new(text.english, text.chinese)
    }
}

/// A sentence that may need attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// `None` for a plain statement.
    pub severity: Option<Severity>,
    /// Its text.
    pub sentence: Sentence,
}

impl Notice {
    /// A plain statement.
    pub fn plain(sentence: impl Into<Sentence>) -> Notice {
        Notice { severity: None, sentence: sentence.into() }
    }

    /// A warning.
    pub fn warning(sentence: impl Into<Sentence>) -> Notice {
        Notice { severity: Some(Severity::Warning), sentence: sentence.into() }
    }
}

/// One field of the form of a [`Task`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// Its name for [`TaskRequest::text`], in snake case.
    pub name: &'static str,
    /// Its label.
    pub title: Text,
    /// Its type.
    pub kind: InputKind,
    /// Its text at first. A flag is set if this is not empty.
    pub initial: String,
    /// A sentence below it.
    pub hint: Option<Text>,
    /// The console refuses it if it is empty.
    pub is_required: bool,
    /// The log has its text, because it names the subject. That holds only for a line, a choice and a flag.
    pub is_logged: bool,
}

/// The types of [`Input`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InputKind {
    /// One line of at most 4 KiB.
    Line,
    /// Several lines. They end with LF, or with CR LF if those of [`Input::initial`] do.
    Lines,
    /// The same in the editor, with the syntax check of this [`super::Entry::value_type`].
    Value(Option<String>),
    /// A secret of at most 4 KiB. No page, link or log has it.
    Password,
    /// One of these texts, each with its title. The console refuses any other.
    Choice(Vec<(String, Sentence)>),
    /// Yes or no.
    Flag,
    /// The bytes of a file. The text is the end of its name, such as `.zip`.
    File(&'static str),
}

impl Input {
    /// An empty field that may stay empty.
    #[must_use]
    pub const fn new(name: &'static str, title: Text, kind: InputKind) -> Input {
        Input { name, title, kind, initial: String::new(), hint: None, is_required: false, is_logged: false }
    }

    /// Sets its text at first.
    #[must_use]
    pub fn initial(self, text: impl Into<String>) -> Input {
        Input { initial: text.into(), ..self }
    }

    /// Sets the sentence below it.
    #[must_use]
    pub fn hint(self, hint: Text) -> Input {
        Input { hint: Some(hint), ..self }
    }

    /// Sets [`Input::is_required`].
    #[must_use]
    pub fn required(self) -> Input {
        Input { is_required: true, ..self }
    }

    /// Sets [`Input::is_logged`].
    #[must_use]
    pub fn logged(self) -> Input {
        Input { is_logged: true, ..self }
    }
}

/// One step of a [`Task`].
#[derive(Clone, Default, PartialEq, Eq)]
pub struct TaskRequest {
    /// See [`Task::name`].
    pub task: &'static str,
    /// The folder of the list. It is empty for the top, and for [`Scope::Item`].
    pub folder: Vec<u8>,
    /// The whole name of the item, or at most [`SELECTION_MAX`] different names that start with the folder.
    pub names: Vec<Vec<u8>>,
    /// See [`Offer::argument`].
    pub argument: Vec<u8>,
    /// The user's inputs by name. Empty while [`super::Browser::inputs`] is asked for a new form.
    pub inputs: Vec<(&'static str, Vec<u8>)>,
    /// For a run, the [`Preview::token`] that the user has confirmed.
    pub token: Vec<u8>,
}

impl TaskRequest {
    /// The name of the item, for [`Scope::Item`].
    #[must_use]
    pub fn name(&self) -> &[u8] {
        self.names.first().map_or(&[], Vec::as_slice)
    }

    /// The bytes of an input. Empty if there is none.
    #[must_use]
    pub fn bytes(&self, input: &str) -> &[u8] {
        self.inputs.iter().find(|(name, _)| *name == input).map_or(&[], |(_, bytes)| bytes)
    }

    /// The text of an input. The console takes only UTF-8, except for a file.
    #[must_use]
    pub fn text(&self, input: &str) -> &str {
        std::str::from_utf8(self.bytes(input)).unwrap_or_default()
    }

    /// Whether a flag is set.
    #[must_use]
    pub fn flag(&self, input: &str) -> bool {
        !self.bytes(input).is_empty()
    }

    /// Compares the confirmed token with that of the newest state.
    ///
    /// # Errors
    /// They differ.
    pub fn check_token(&self, newest: &[u8]) -> BrowseResult<()> {
        if self.token == newest {
            return Ok(());
        }
        Err(BrowseError::new(BrowseErrorKind::Conflict, "the data has changed since the preview: preview it again"))
    }
}

impl std::fmt::Debug for TaskRequest {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("TaskRequest").field("task", &self.task).finish_non_exhaustive()
    }
}

/// The effect that a [`Task`] would have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// Statements and warnings.
    pub notices: Vec<Notice>,
    /// The rows that it concerns.
    pub tables: Vec<Table>,
    /// The values that it changes. The console shows the first four.
    pub differences: Vec<Difference>,
    /// The reason for which it cannot run. The page then has no confirmation.
    pub refusal: Option<Sentence>,
    /// The facts that the preview rests on, such as the versions of items. It can have any size: the client gets only a hash.
    /// The console previews again just before the run, and asks the user again if the token differs.
    pub token: Vec<u8>,
}

/// A value before and after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Its heading.
    pub title: Sentence,
    /// The value now.
    pub old: Vec<u8>,
    /// The value afterwards.
    pub new: Vec<u8>,
}

/// The result of a [`Task`]. Without notices, tables and a file, the console leads on to the next page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskResult {
    /// Statements and warnings.
    pub notices: Vec<Notice>,
    /// The outcome for each row.
    pub tables: Vec<Table>,
    /// The name and the bytes of a download.
    pub file: Option<(String, Vec<u8>)>,
    /// The next page. Without it, that is the item if it still exists, or else the folder.
    pub next: Option<Link>,
    /// The names of the items that a task for several items has changed, or may have changed. Each gets a line in the log.
    pub changed: Vec<Vec<u8>>,
    /// The error that has stopped a part of the work.
    pub failure: Option<BrowseError>,
}
