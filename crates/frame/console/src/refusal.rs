//! Errors of pages, and the page that shows one.

use admin::Unavailable;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use maud::html;

use crate::Context;
use crate::html::Page;
use crate::query::Query;
use crate::words::{Text, login as words, shell};

/// The result of a page.
pub(crate) type Answer = Result<Response, Refusal>;

/// The reason why a request gets an error page.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The user needs a login to this protocol, or an operator's session. The detail may be empty.
    LoginNeeded {
        protocol: Option<String>,
        detail: String,
    },
    /// The user has logged in, and lacks a right that another login may have.
    NoPermission {
        protocol: Option<String>,
        detail: String,
    },
    /// `console.mode` allows no change.
    ReadOnly,
    /// The request lacks the parameter of this name.
    Missing(String),
    /// The sentence may hold users' text.
    Failed {
        status: StatusCode,
        sentence: String,
    },
    Unavailable(Unavailable),
    /// The member still reads its log.
    Starting,
}

impl From<Unavailable> for Refusal {
    fn from(reason: Unavailable) -> Refusal {
        Refusal::Unavailable(reason)
    }
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, sentence: impl Into<String>) -> Refusal {
        Refusal::Failed { status, sentence: sentence.into() }
    }

    pub(crate) fn invalid(sentence: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::BAD_REQUEST, sentence)
    }

    pub(crate) fn not_found(sentence: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::NOT_FOUND, sentence)
    }

    pub(crate) fn respond(self, context: &Context) -> Response {
        let language = context.language;
        let error = |status, sentence: &str| Page::error(status, language.of(title(status)), sentence);
        let with_login = |heading: Text, protocol: Option<&str>, sentence: &str| {
            let link = context.login_link(protocol);
            Page::error(StatusCode::FORBIDDEN, language.of(heading), sentence)
                .append(html! { p { a #login-link .button href=(link) { (language.of(words::LOG_IN)) } } })
        };

        let page = match self {
            Refusal::LoginNeeded { protocol, detail } => {
                let usual = if protocol.is_some() { words::NEEDS_LOGIN } else { words::NEEDS_OPERATOR };
                let sentence = if detail.is_empty() { language.of(usual) } else { &detail };
                with_login(words::LOGIN_REQUIRED, protocol.as_deref(), sentence)
            }
            Refusal::NoPermission { protocol, detail } => {
                with_login(words::NO_PERMISSION, protocol.as_deref(), &detail)
            }
            Refusal::ReadOnly => error(StatusCode::FORBIDDEN, language.of(words::READ_ONLY)),
            Refusal::Missing(name) => error(StatusCode::BAD_REQUEST, &words::missing_parameter(language, name)),
            Refusal::Failed { status, sentence } => {
                let is_outdated = status == StatusCode::CONFLICT || context.method == Method::POST;
                let link = if is_outdated { crate::pages::data::subject_link(&context.query) } else { None };
                let again = html! {
                    @if let Some(link) = link {
                        p { a #open-again .button href=(link) { (language.of(shell::OPEN_AGAIN)) } }
                    }
                };
                error(status, &sentence).append(again)
            }
            Refusal::Unavailable(reason) => error(reason.status(), &reason.to_string()),
            Refusal::Starting => {
                error(StatusCode::SERVICE_UNAVAILABLE, &words::starting(language, context.admin().member()))
            }
        };
        page.append(context.typed_texts()).respond(&context.viewer())
    }
}

fn title(status: StatusCode) -> Text {
    match status {
        StatusCode::BAD_REQUEST => words::INVALID,
        StatusCode::FORBIDDEN => words::NOT_ALLOWED,
        StatusCode::NOT_FOUND | StatusCode::GONE => words::NOT_FOUND,
        StatusCode::CONFLICT => words::CONFLICT,
        StatusCode::PAYLOAD_TOO_LARGE => words::TOO_LARGE,
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => words::UNAVAILABLE,
        _ => words::FAILED,
    }
}

impl Query {
    /// The first value with this name, which the page cannot do without.
    pub(crate) fn required(&self, name: &str) -> Result<&[u8], Refusal> {
        self.bytes(name).ok_or_else(|| Refusal::Missing(name.to_owned()))
    }
}
