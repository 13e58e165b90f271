//! Actions of the console that take an instance out of service, and put it back. Decides nothing: the leader sets the status.

use frontend::view::Text;
use frontend::view::browser::{Action, BrowseError, BrowseErrorKind, BrowseResult, Caller, newest_state};
use registry::eureka::{self, Entry, SetStatus, Status, Target};

use crate::front_end::PROTOCOL;
use crate::serve::{Shared, decide};

const TAKE_OUT: &str = "take_out_of_service";
const PUT_BACK: &str = "put_in_service";

/// The action that fits the status of an instance. Its argument is the ID.
///
/// Only an instance that is up is taken out: it is then right to put it back as `UP`.
pub(super) fn offered(entry: &Entry) -> Option<Action> {
    let (name, title, effect) = if entry.standing.overridden().is_some_and(|status| status != Status::Up) {
        let effect = Text::new(
            "The override ends. The instance becomes UP, unless its client has reported another status.",
            "覆盖状态将被清除。除非客户端上报了其他状态，实例将变为 UP。",
        );
        (PUT_BACK, Text::new("Put in service", "启用"), effect)
    } else if entry.standing.status() == Status::Up {
        let effect = Text::new(
            "The instance gets the status OUT_OF_SERVICE, so clients stop calling it. It stays registered.",
            "实例状态将变为 OUT_OF_SERVICE，客户端将停止调用它。实例仍保持注册。",
        );
        (TAKE_OUT, Text::new("Take out of service", "停用"), effect)
    } else {
        return None;
    };
    Some(Action { argument: entry.registration.id.clone().into_bytes(), ..Action::new(name, title, effect) })
}

/// `name` is the application or the instance, and `argument` the ID.
pub(super) async fn run(
    shared: &Shared,
    caller: &Caller,
    name: &[u8],
    action: &str,
    argument: &[u8],
) -> BrowseResult<()> {
    if ![TAKE_OUT, PUT_BACK].contains(&action) {
        return Err(BrowseError::not_found("action"));
    }

    let member = shared.member.connection(PROTOCOL);
    let view = newest_state(&member).await?;
    let entry = std::str::from_utf8(name).ok().zip(std::str::from_utf8(argument).ok()).and_then(|(name, id)| {
        let of_instance = name.strip_suffix(id).and_then(|rest| rest.strip_suffix('/'));
        [name]
            .into_iter()
            .chain(of_instance)
            .find_map(|application| eureka::entry(&view, &shared.scope, application, id))
    });
    drop(view);
    let entry = entry.ok_or_else(|| BrowseError::not_found("instance"))?;

    let status = entry.standing.status();
    if offered(&entry).is_none_or(|offered| offered.name != action) {
        return Err(BrowseError::new(
            BrowseErrorKind::Conflict,
            format!("the instance has the status {status} by now"),
        ));
    }

    let ends_override = action == PUT_BACK;
    let status = match entry.standing.overridden() {
        _ if !ends_override => Status::OutOfService,
        Some(overridden) if overridden == status => Status::Up,
        // The client has reported this status, which wins over an override.
        _ => status,
    };

    let application = entry.registration.application;
    let id = entry.registration.id;
    let change = SetStatus {
        target: Target { scope: shared.scope.clone(), application, id },
        status: status.into(),
        ends_override,
        dirty_milliseconds: None,
        client: format!("console user at {}", caller.address.ip()),
    };
    Ok(decide(shared, &member, change.into()).await?)
}
