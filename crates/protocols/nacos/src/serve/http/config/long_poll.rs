//! Serves the long poll of API v1: its list of configurations, its timeout and its answer. Compares nothing.

use std::time::Duration;

use super::{set_header, uncached};
use crate::error::Error;
use crate::serve::config::{self, Listen};
use crate::serve::http::Call;
use crate::serve::http::parameters::{decode, encode, not_utf8};
use crate::serve::http::response::{self, Refusal, Reply, excerpt};

const PARAMETER: &str = "Listening-Configs";
const FIELD_END: char = '\u{2}';
const LINE_END: char = '\u{1}';

/// The answer leaves this long before the client's timeout.
const MARGIN: Duration = Duration::from_millis(500);

/// The shortest hold, as in Nacos. It keeps a client with a tiny timeout from polling in a tight loop.
const MIN_HOLD: Duration = Duration::from_secs(10);

/// The memory of a parsed item. Only the items beyond [`UNCHARGED_ITEMS`] are charged before they become listeners.
const ITEM_BYTES: usize = 256;
const UNCHARGED_ITEMS: usize = 10_000;

pub(super) async fn answer(call: &Call) -> Reply {
    let settings = &call.shared.settings;
    let listens = parse(call.parameters.required(PARAMETER)?, settings.config.max_listeners)?;
    let bytes = listens.len().saturating_sub(UNCHARGED_ITEMS) * ITEM_BYTES;
    let _charge = call.caller.member.share().try_reserve(bytes).map_err(Error::from)?;
    let timeout = call.header("long-pulling-timeout");
    let is_immediate =
        call.header("long-pulling-timeout-no-hangup").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let hold = match timeout {
        Some(timeout) if !is_immediate => hold(timeout)?.min(settings.http.max_long_poll),
        _ => Duration::ZERO,
    };
    let changed = config::long_poll(&call.shared, &call.caller, listens, hold).await?;
    let lines = format(&changed);
    let mut response = response::text(if lines.is_empty() { String::new() } else { format!("{lines}\n") });
    if timeout.is_none() {
        // Clients without long polling read the headers.
        let names: Vec<_> =
            changed.iter().map(|listen| format!("{}:{};", listen.key.data_id, listen.key.group)).collect();
        set_header(&mut response, "probe-modify-response", &names.concat())?;
        set_header(&mut response, "probe-modify-response-new", &lines)?;
    }
    Ok(uncached(response))
}

fn hold(timeout: &str) -> Result<Duration, Refusal> {
    let milliseconds = timeout.trim().parse().map_err(|_| {
        Refusal::invalid(format!("the header Long-Pulling-Timeout is {:?}: use milliseconds", excerpt(timeout)))
    })?;
    Ok(Duration::from_millis(milliseconds).saturating_sub(MARGIN).max(MIN_HOLD))
}

/// Clients encode the list once or twice.
fn parse(list: &str, limit: usize) -> Result<Vec<Listen>, Refusal> {
    let list = decode(list.as_bytes()).ok_or_else(|| not_utf8(PARAMETER))?;
    let mut listens = Vec::new();
    for line in list.split(LINE_END).filter(|line| !line.trim().is_empty()) {
        if listens.len() == limit {
            let message = format!(
                "the long poll names more than nacos.max_listeners_per_connection = {limit} configurations: split it"
            );
            return Err(Error::OverLimit(message).by_limit("nacos.max_listeners_per_connection").into());
        }
        let fields: Vec<_> = line.split(FIELD_END).take(5).collect();
        listens.push(match fields[..] {
            [data_id, group, md5] => Listen::new("", group, data_id, md5),
            [data_id, group, md5, tenant] => Listen::new(tenant, group, data_id, md5),
            _ => {
                let number = listens.len() + 1;
                return Err(Refusal::invalid(format!(
                    "item {number} of {PARAMETER} is invalid: write dataId%02group%02md5%01 or dataId%02group%02md5%02tenant%01"
                )));
            }
        });
    }
    if listens.is_empty() { Err(Refusal::missing(PARAMETER)) } else { Ok(listens) }
}

/// The namespace keeps the client's spelling, because the client looks up its listener by it.
fn format(changed: &[Listen]) -> String {
    let mut lines = String::new();
    for listen in changed {
        lines.push_str(&listen.key.data_id);
        lines.push(FIELD_END);
        lines.push_str(&listen.key.group);
        if !listen.tenant.is_empty() {
            lines.push(FIELD_END);
            lines.push_str(&listen.tenant);
        }
        lines.push(LINE_END);
    }
    encode(&lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_poll_is_answered_in_the_spelling_of_its_namespace() {
        for list in ["a:1\u{2}G\u{2}\u{1}b\u{2}G\u{2}00ff\u{2}public\u{1}", "a%3A1%02G%02%01b%02G%0200ff%02public%01"] {
            let listens = parse(list, 2).unwrap();
            assert_eq!((listens[0].md5.as_str(), listens[1].md5.as_str()), ("", "00ff"));
            assert_eq!(format(&listens), "a%3A1%02G%01b%02G%02public%01");
            assert!(parse(list, 1).is_err());
        }
    }

    #[test]
    fn a_malformed_long_poll_is_refused() {
        for list in ["\u{1}", "a\u{1}", "a\u{2}G\u{1}", "a\u{2}G\u{2}m\u{2}t\u{2}x\u{1}", "%ff"] {
            assert!(parse(list, 10).is_err(), "{list:?}");
        }
    }

    #[test]
    fn a_long_poll_ends_before_the_timeout_of_its_client() {
        assert_eq!(hold("30000").unwrap(), Duration::from_millis(29_500));
        assert_eq!(hold("0").unwrap(), MIN_HOLD);
        assert!(hold("-1").is_err());
    }
}
