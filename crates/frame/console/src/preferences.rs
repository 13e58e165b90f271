//! Language, theme and time zone of a request: from its query, its cookies, or the browser's languages.

#[cfg(test)]
mod tests;

use axum::http::header::{ACCEPT_LANGUAGE, COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::query::Query;
use crate::words::Language;
use crate::zone::Zone;

/// The name of the language in a query.
pub(crate) const LANGUAGE: &str = "lang";
/// The name of the theme in a query.
pub(crate) const THEME: &str = "theme";
/// The name of the time zone in a query.
pub(crate) const ZONE: &str = "zone";
/// The name of the browser's time zone in the form of a login.
pub(crate) const LOGIN_ZONE: &str = "login_zone";
/// The name of the cookie with the protocol of the last login.
const LAST_LOGIN: &str = "last_login";
/// The start of the name of a cookie. The name in the query follows.
const COOKIE_PREFIX: &str = "conclave_";
const COOKIE_SECONDS: u32 = 365 * 24 * 3600;

/// The colours of the pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Theme {
    /// Light or dark, as the operating system says.
    #[default]
    System,
    Light,
    Dark,
}

impl Theme {
    pub(crate) const ALL: [Theme; 3] = [Theme::System, Theme::Light, Theme::Dark];

    /// Its name in `?theme=`, in the cookie and in the style sheet.
    pub(crate) fn code(self) -> &'static str {
        match self {
            Theme::System => "system",
            Theme::Light => "light",
            Theme::Dark => "dark",
        }
    }
}

/// The choices of a person.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Preferences {
    pub(crate) language: Language,
    pub(crate) theme: Theme,
}

impl Preferences {
    /// The query wins over the cookie, and the cookie over `Accept-Language`. An unknown value counts as absent.
    pub(crate) fn of(query: &Query, headers: &HeaderMap) -> Preferences {
        let choices = |name: &'static str| query.text(name).into_iter().chain(cookie(headers, name));
        Preferences {
            language: choices(LANGUAGE).find_map(language).or_else(|| accepted_language(headers)).unwrap_or_default(),
            theme: choices(THEME).find_map(theme).unwrap_or_default(),
        }
    }
}

/// The query wins over the cookie. Without a choice, the browser's zone at its last login counts.
pub(crate) fn zone(query: &Query, headers: &HeaderMap) -> Zone {
    let choices = [query.text(ZONE), cookie(headers, ZONE), cookie(headers, LOGIN_ZONE)];
    choices.into_iter().flatten().find_map(Zone::parse).unwrap_or_default()
}

/// The protocol of the browser's last login.
pub(crate) fn last_login(headers: &HeaderMap) -> Option<&str> {
    cookie(headers, LAST_LOGIN)
}

/// Adds cookies for the time zone of a login, and for the protocol that has accepted it.
pub(crate) fn remember_login(protocol: &str, form: &Query, response: &mut HeaderMap) {
    let zone = form.text(LOGIN_ZONE).and_then(Zone::parse).map(Zone::code);
    set_cookies(&[(LAST_LOGIN, Some(protocol)), (LOGIN_ZONE, zone.as_deref())], response);
}

/// Adds a cookie to a response for each choice in the query. It has no `Path`, so it holds behind a proxy at any path.
pub(crate) fn remember(query: &Query, response: &mut HeaderMap) {
    let zone = query.text(ZONE).and_then(Zone::parse).map(Zone::code);
    let choices = [
        (LANGUAGE, query.text(LANGUAGE).and_then(language).map(Language::code)),
        (THEME, query.text(THEME).and_then(theme).map(Theme::code)),
        (ZONE, zone.as_deref()),
    ];
    set_cookies(&choices, response);
}

fn set_cookies(choices: &[(&str, Option<&str>)], response: &mut HeaderMap) {
    for (name, code) in choices {
        let Some(code) = code else { continue };
        let cookie = format!("{COOKIE_PREFIX}{name}={code}; Max-Age={COOKIE_SECONDS}; HttpOnly; SameSite=Lax");
        response.append(SET_COOKIE, HeaderValue::try_from(cookie).expect("names and codes are ASCII"));
    }
}

/// The language of a tag such as `zh-CN`.
fn language(tag: &str) -> Option<Language> {
    let code = tag.split('-').next()?;
    Language::ALL.into_iter().find(|language| language.code().eq_ignore_ascii_case(code))
}

fn theme(code: &str) -> Option<Theme> {
    Theme::ALL.into_iter().find(|theme| theme.code() == code)
}

/// The items of a header that holds a list. An item that is not UTF-8 hides no other one.
fn items(headers: &HeaderMap, name: HeaderName, separator: u8) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter();
    let items = lines.flat_map(move |line| line.as_bytes().split(move |byte| *byte == separator));
    items.filter_map(|item| str::from_utf8(item).ok()).map(str::trim)
}

fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    items(headers, COOKIE, b';')
        .find_map(|item| item.strip_prefix(COOKIE_PREFIX)?.strip_prefix(name)?.strip_prefix('='))
}

/// The known language with the highest weight. Of equal ones, the first wins.
fn accepted_language(headers: &HeaderMap) -> Option<Language> {
    let weighted = items(headers, ACCEPT_LANGUAGE, b',').filter_map(|item| {
        let (tag, weight) = item.split_once(';').unwrap_or((item, "q=1"));
        let weight: f32 = weight.trim().strip_prefix("q=")?.parse().ok()?;
        if weight > 0.0 { Some((language(tag.trim())?, weight)) } else { None }
    });
    weighted.min_by(|(_, one), (_, other)| other.total_cmp(one)).map(|(language, _)| language)
}
