//! Labels in English and Chinese, which a protocol gives for its collections, figures, fields and problems.

use super::Problem;

/// A title, a label or a sentence in both languages of the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Text {
    /// The English text.
    pub english: &'static str,
    /// The text in simplified Chinese.
    pub chinese: &'static str,
}

impl Text {
    /// A text in both languages.
    #[must_use]
    pub const fn new(english: &'static str, chinese: &'static str) -> Text {
        Text { english, chinese }
    }
}

/// The texts of one kind of [`Problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProblemLabel {
    /// See [`Problem::kind`].
    pub kind: &'static str,
    /// See [`Problem::text`].
    pub text: Text,
    /// See [`Problem::advice`].
    pub advice: Text,
}

impl ProblemLabel {
    /// A critical problem of this kind, without a case yet.
    #[must_use]
    pub fn critical(&self) -> Problem {
        Problem::critical(self.kind, self.text.english, self.advice.english)
    }

    /// A warning of this kind, without a case yet.
    #[must_use]
    pub fn warning(&self) -> Problem {
        Problem::warning(self.kind, self.text.english, self.advice.english)
    }
}

/// The labels of a protocol: see [`crate::Description::labels`]. The console shows a name without a label as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    /// The labels of figures and fields, by name. A label has no unit: the console takes that from the end of the name,
    /// which is `_bytes`, `_seconds`, `_milliseconds`, or `_unix_milliseconds` for a point in time.
    pub fields: &'static [(&'static str, Text)],
    /// The texts of problems.
    pub problems: &'static [ProblemLabel],
}

impl Labels {
    /// The label of a figure or a field.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<Text> {
        self.fields.iter().find(|(other, _)| *other == name).map(|(_, label)| *label)
    }

    /// The texts of a kind of problem.
    #[must_use]
    pub fn problem(&self, kind: &str) -> Option<&'static ProblemLabel> {
        self.problems.iter().find(|label| label.kind == kind)
    }
}

/// Declares a protocol's `LABELS`, and a [`ProblemLabel`] for each kind of problem. Each text stands in English, then in Chinese.
///
/// ```
/// conclave_frontend::labels! {
///     problems {
///         FULL = "full": "members that refuse connections", "拒绝连接的节点";
///             advice: "Raise counter.connections.", "请调大 counter.connections。";
///     }
///     fields {
///         total: "Total", "总数";
///     }
/// }
/// assert_eq!(LABELS.problem("full"), Some(&FULL));
/// ```
#[macro_export]
macro_rules! labels {
    (
        problems { $($problem:ident = $kind:literal: $($text:literal),+; advice: $($advice:literal),+;)* }
        fields { $($field:ident: $($label:literal),+;)* }
    ) => {
        $(pub(crate) const $problem: $crate::view::ProblemLabel = $crate::view::ProblemLabel {
            kind: $kind,
            text: $crate::view::Text::new($($text),+),
            advice: $crate::view::Text::new($($advice),+),
        };)*

        pub(crate) const LABELS: $crate::view::Labels = $crate::view::Labels {
            fields: &[$((stringify!($field), $crate::view::Text::new($($label),+))),*],
            problems: &[$($problem),*],
        };
    };
}
