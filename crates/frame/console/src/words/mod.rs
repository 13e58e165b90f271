//! Table of the console's texts in English and Chinese, with one file for each page. The Chinese texts are model-written.
//!
//! A sentence is written whole in each language, because the order of its parts differs. The texts of a protocol come from its view.

pub(crate) mod accounts;
pub(crate) mod backups;
pub(crate) mod clients;
pub(crate) mod data;
pub(crate) mod editor;
pub(crate) mod ending;
pub(crate) mod grid;
pub(crate) mod login;
pub(crate) mod members;
pub(crate) mod overview;
pub(crate) mod shell;
pub(crate) mod slow;
pub(crate) mod tasks;
pub(crate) mod timeline;
pub(crate) mod why;

pub(crate) use frontend::view::Text;

/// A language of the pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Language {
    #[default]
    English,
    /// Simplified Chinese.
    Chinese,
}

impl Language {
    pub(crate) const ALL: [Language; 2] = [Language::English, Language::Chinese];

    /// The text in this language.
    pub(crate) fn of(self, text: Text) -> &'static str {
        self.pick(text.english, text.chinese)
    }

    /// The argument for this language.
    pub(crate) fn pick<T>(self, english: T, chinese: T) -> T {
        match self {
            Language::English => english,
            Language::Chinese => chinese,
        }
    }

    /// Its name in `?lang=` and in the cookie.
    pub(crate) fn code(self) -> &'static str {
        self.pick("en", "zh")
    }

    /// Its name in HTML. Browsers choose the font by the region.
    pub(crate) fn tag(self) -> &'static str {
        self.pick("en", "zh-CN")
    }
}

/// Defines texts. An entry without both languages does not compile.
///
/// `NAME: "english", "chinese";` becomes a constant [`Text`]. `name(value): "… {value}", "… {value}";` becomes a function
/// that takes the [`Language`] and each value.
macro_rules! words {
    ($($(#[$attribute:meta])* $name:ident $(($($value:ident),*))?: $english:literal, $chinese:literal;)*) => {
        $($crate::words::word! { $(#[$attribute])* $name $(($($value),*))?: $english, $chinese })*
    };
}

/// One entry of `words!`.
macro_rules! word {
    ($(#[$attribute:meta])* $name:ident: $english:literal, $chinese:literal) => {
        $(#[$attribute])*
        pub(crate) const $name: $crate::words::Text = $crate::words::Text { english: $english, chinese: $chinese };
    };
    ($(#[$attribute:meta])* $name:ident($($value:ident),*): $english:literal, $chinese:literal) => {
        $(#[$attribute])*
        pub(crate) fn $name(language: $crate::words::Language, $($value: impl ::std::fmt::Display),*) -> String {
            match language {
                $crate::words::Language::English => format!($english),
                $crate::words::Language::Chinese => format!($chinese),
            }
        }
    };
}

pub(crate) use {word, words};
