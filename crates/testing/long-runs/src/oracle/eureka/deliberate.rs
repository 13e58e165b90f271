//! The differences to the real server that are intended, each with its reason. `docs/reference/eureka.md` has them too.

use super::answer::{Difference, STATUS};
use super::random::COMMAND;
use super::request::Request;

/// The reason for a difference, if it is intended. Each rule also names the member's value, so that no other one passes.
pub(crate) fn reason(title: &str, request: &Request, difference: &Difference<'_>) -> Option<&'static str> {
    let &Difference { path, real, ours } = difference;
    let codes = |theirs, own| path == STATUS && real == Some(theirs) && ours == Some(own);
    let field = path.rsplit('/').next().unwrap_or_default();
    let is_revision = |value: &str| value.trim_matches('"').parse::<u64>().is_ok() && value.starts_with('"');
    let rules = [
        (
            field == "versions__delta" && request.path.contains("/apps") && ours.is_some_and(is_revision),
            "The version of a list is the registry's revision, which is equal on all members.",
        ),
        (
            codes("500", "400") && matches!(title, "bad status" | "timestamp that is no number"),
            "A bad parameter gets 400, since clients repeat a request after 500.",
        ),
        (
            codes("400", "204") && matches!(title, "unknown nested fields" | "data centre without a class"),
            "A registration may have unknown objects, and needs no Java class for its data centre.",
        ),
        (
            codes("204", "400") && title == "port that is no number",
            "A text in a number field gets 400. The real server reads 0, and clients then call port 0.",
        ),
        (
            (title == "colon in a key"
                && matches!((field, real, ours), ("a:b", Some(_), None) | ("a_.003ab", None, Some("\"c\"")))
                && request.wants_xml())
                || (title == "control character in a value"
                    && field == "a"
                    && ours == Some("\"\u{fffd}\"")
                    && request.wants_xml()),
            "XML has no colon in a key and no control character in a value, since the Python client refuses such a list.",
        ),
        (
            title == "empty ID" && field == "instanceId" && ours.is_none(),
            "An empty `instanceId` is left out like an absent one. The host name is the ID in both cases.",
        ),
        (
            field == "status"
                && path.starts_with("/instance[")
                && request.wants_xml()
                && matches!((real, ours), (Some("\"DOWN\""), Some("\"OUT_OF_SERVICE\"" | "\"UNKNOWN\""))),
            "A single instance in XML has the same status as in lists. The real server shows two of them as DOWN there.",
        ),
        (
            field == "actionType"
                && (title == "outdated registration after an override" || title.starts_with(COMMAND))
                && (real, ours) == (Some("\"ADDED\""), Some("\"MODIFIED\"")),
            "An outdated registration changes nothing. The real server lists the unchanged instance as ADDED again.",
        ),
        (
            field == "serviceUpTimestamp"
                && title.starts_with(COMMAND)
                && matches!((real, ours), (Some("now"), Some("0")) | (Some("\"now\""), Some("\"0\""))),
            "An outdated registration changes nothing. The real server can set `serviceUpTimestamp` then.",
        ),
        (
            title == "coordinating server" && field == "isCoordinatingDiscoveryServer" && ours == Some("\"true\""),
            "`isCoordinatingDiscoveryServer` stays as it was sent. The real server sets it only for its own instance.",
        ),
        (
            title == "no application" && (path, real, ours) == ("refusal", None, Some("Missing appName")),
            "The refusal of a registration without `app` names the field.",
        ),
    ];
    rules.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}
