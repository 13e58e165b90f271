//! The subjects of the decision logs that a user may see: those of the items that it may read, also if they are gone.

use frontend::view::browser::SubjectTest;

use super::{CONFIGURATIONS, INSTANCES, LOCKS, SERVICES, split};
use crate::auth::{ReadRights, Resource};
use crate::serve::Caller;

pub(super) fn readable(caller: &Caller) -> SubjectTest<'static> {
    let rights = ReadRights::of(&caller.member.view(), caller.user.as_deref());
    Box::new(move |subject| resource(subject).is_some_and(|resource| rights.allows(resource)))
}

/// The subject of an item, whether it exists or not. The subject of an instance has no cluster.
pub(super) fn of_item(collection: &str, name: &[u8]) -> Option<String> {
    let name = str::from_utf8(name).ok()?;
    match collection {
        CONFIGURATIONS => Some(format!("config/{name}")),
        SERVICES => Some(format!("service/{name}")),
        INSTANCES => Some(format!("instance/{}", name.rsplit_once('@')?.0)),
        LOCKS => Some(format!("lock/{name}")),
        _ => None,
    }
}

/// `None` for the subjects of Eureka and of the bridge.
fn resource(subject: &str) -> Option<Resource<'_>> {
    let (kind, rest) = subject.split_once('/')?;
    if kind == "lock" {
        return Some(Resource::Lock { key: rest });
    }
    let [namespace, group, name] = split(rest.as_bytes())?;
    match kind {
        "config" => Some(Resource::Config { namespace, group, name }),
        "service" => Some(Resource::Naming { namespace, group, name }),
        "instance" => Some(Resource::Naming { namespace, group, name: name.rsplit_once('/')?.0 }),
        _ => None,
    }
}
