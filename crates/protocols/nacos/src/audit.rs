//! The lines of Nacos in the audit log: the names of commands and their subjects.

use frontend::security::audit::{self, Audit};
use node::Reply;
use prost::Message as _;

use crate::command::{Kind, Outcome, Verdict};
use crate::prepare::accounts::{AccountCommand, AccountReply, Change};
use crate::prepare::locks::LockReply;
use crate::prepare::moving;
use crate::serve::Caller;
use crate::tables::configs::ConfigKey;

/// The line of a request, with its own user: one connection can have several.
pub(crate) fn of(caller: &Caller, kind: audit::Kind) -> Audit {
    let audit = Audit::of(kind, &caller.member).user(caller.user.as_deref().unwrap_or_default());
    match caller.forwarded().filter(|client| caller.member.meter().is_some_and(|meter| meter.address.ip() != *client)) {
        Some(client) => audit.address(&client),
        None => audit,
    }
}

/// The line of a command, and the function that tells whether its reply is a success.
pub(crate) fn of_command(caller: &Caller, command: &Kind) -> (Audit, fn(&Reply) -> bool) {
    if let Kind::Account(account) = command {
        let is_done = |reply: &Reply| AccountReply::decode(reply.bytes.clone()).is_ok_and(|reply| reply.is_done);
        return (of_account(of(caller, audit::Kind::Admin), account), is_done);
    }
    let audit = of(caller, audit::Kind::Write).named(&command.operation());
    let subject = |key: &Vec<u8>| ConfigKey::decode(key).map(|key| key.subject());
    let audit = match command {
        Kind::Lock(_) => {
            return (audit, |reply| LockReply::decode(reply.bytes.clone()).is_ok_and(|reply| reply.token() != 0));
        }
        // The operation has the first one.
        Kind::Publish(publish) => audit.subjects(publish.writes.iter().skip(1).filter_map(|write| subject(&write.key))),
        Kind::Remove(remove) => audit.subjects(remove.keys.iter().skip(1).filter_map(subject)),
        Kind::Move(request) => match &request.change {
            Some(moving::Change::Remove(remove)) => audit.subjects(remove.keys.iter().skip(1).filter_map(subject)),
            _ => audit,
        },
        _ => audit,
    };
    (audit, |reply| Outcome::decode(reply.bytes.clone()).is_ok_and(|outcome| outcome.verdict() == Verdict::Done))
}

fn of_account(audit: Audit, command: &AccountCommand) -> Audit {
    let audit = audit.subject(&command.name);
    match &command.change {
        Some(Change::CreateAdministrator(_) | Change::CreateUser(_)) => audit.operation("CreateUser"),
        Some(Change::SetPassword(_)) => audit.operation("SetPassword"),
        Some(Change::DeleteUser(())) => audit.operation("DeleteUser"),
        Some(Change::Bind(user)) => audit.operation("BindRole").subject(user),
        Some(Change::Unbind(user)) => audit.operation("UnbindRole").subject(user),
        Some(Change::Grant(right)) => audit.operation("GrantPermission").subjects([&right.resource, &right.action]),
        Some(Change::Revoke(right)) => audit.operation("RevokePermission").subjects([&right.resource, &right.action]),
        None => audit,
    }
}
