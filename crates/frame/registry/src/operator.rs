//! The command `conclave PROTOCOL end-hold`, and its page on the admin address. Decides nothing.

use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::post;
use frontend::{AdminClient, CommandAction, CommandError, CommandResult, Pages, ProtocolCommand};
use node::{Handle, StreamId};

use crate::client::{Error, submit};
use crate::command::{EndHold, Limits};
use crate::presence::{Clients, held_count};

/// The holds of one front end.
#[derive(Clone, Copy)]
pub struct Holds {
    /// The name of the front end.
    pub protocol: &'static str,
    /// The path of the page.
    pub path: &'static str,
    /// The kinds of its clients.
    pub clients: &'static [Clients],
}

impl Holds {
    /// The page. A POST ends the holds, and answers with the number of their silent clients.
    #[must_use]
    pub fn pages(self, member: Handle) -> Pages {
        let end = move || async move {
            self.end(&member).await.map(Json).map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
        };
        Pages { changing: Router::new().route(self.path, post(end)), ..Pages::default() }
    }

    async fn end(self, member: &Handle) -> Result<u64, Error> {
        let count = held_count(&*member.barrier().await?, self.clients);
        if count > 0 {
            for clients in self.clients {
                submit(member, StreamId::NONE, Limits::default(), EndHold { clients: (*clients).into() }).await?;
            }
        }
        Ok(count)
    }

    /// The command.
    #[must_use]
    pub fn command(self, about: &'static str) -> ProtocolCommand {
        let end = clap::Command::new("end-hold")
            .about("Let instances expire that stay listed because many fell silent together");
        ProtocolCommand {
            description: clap::Command::new(self.protocol).about(about).subcommand_required(true).subcommand(end),
            action: CommandAction::Admin(Box::new(move |_, members| Box::pin(self.order(members)))),
        }
    }

    /// Any member that serves the protocol and has a leader can carry it out.
    async fn order(self, members: Arc<dyn AdminClient>) -> CommandResult {
        let mut failures = Vec::new();
        let mut may_have_ended = false;
        for member in members.members() {
            match members.request(&member, self.path, Some("{}".to_owned())).await {
                Ok(count) if count == "0" && may_have_ended => {
                    let failures = failures.join("\n");
                    return Ok(format!(
                        "No instance is held now. An unconfirmed request may have ended a hold:\n{failures}\n"
                    ));
                }
                Ok(count) if count == "0" => return Ok("No instance is held.\n".to_owned()),
                Ok(count) => {
                    return Ok(format!("The hold has ended. Silent clients whose instances expire: {count}.\n"));
                }
                Err(error) if error.status == Some(404) => {
                    failures.push(format!("{member} does not serve {}", self.path));
                }
                Err(error) => {
                    may_have_ended |= error.status.is_none_or(|status| status >= 500);
                    failures.push(format!("{member}: {error}"));
                }
            }
        }

        let outcome = if may_have_ended { "cannot confirm the end of the hold" } else { "cannot end the hold" };
        Err(CommandError::Remote(format!("{outcome}:\n{}", failures.join("\n"))))
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use frontend::{AdminError, BoxFuture};

    use super::*;

    /// The first member fails with this status, and the second counts no client.
    struct FirstFails(Option<u16>);

    impl AdminClient for FirstFails {
        fn members(&self) -> Vec<String> {
            vec!["m1".to_owned(), "m2".to_owned()]
        }

        fn request<'a>(
            &'a self,
            member: &'a str,
            _: &'a str,
            _: Option<String>,
        ) -> BoxFuture<'a, Result<String, AdminError>> {
            let error = AdminError { status: self.0, message: "failed".to_owned() };
            Box::pin(ready(if member == "m1" { Err(error) } else { Ok("0".to_owned()) }))
        }

        fn progress(&self, _: &str) {}
    }

    #[test]
    fn the_command_names_a_request_that_may_have_ended_the_hold() {
        let holds = Holds { protocol: "one", path: "/one/end-hold", clients: &[] };
        let certain = "No instance is held.\n";
        let uncertain = "No instance is held now. An unconfirmed request may have ended a hold:\nm1: failed\n";
        for (status, text) in [(None, uncertain), (Some(503), uncertain), (Some(403), certain), (Some(404), certain)] {
            let order = pin!(holds.order(Arc::new(FirstFails(status))));
            let printed = order.poll(&mut Context::from_waker(Waker::noop())).map(Result::unwrap);
            assert_eq!(printed, Poll::Ready(text.to_owned()));
        }
    }
}
