//! Names of the keys under `/conclave/placement/GROUP/`, and of groups, workers and shards.

/// The prefix of all groups.
pub const ROOT: &str = "/conclave/placement/";

/// The longest name of a group, a worker or a set.
pub const MAX_NAME_BYTES: usize = 128;

/// The rule of [`is_name`], for errors.
pub const NAME_RULE: &str = "a name has 1 to 128 of the characters A-Z, a-z, 0-9, '.', '_' and '-'";

/// Whether `text` may name a group, a worker or a set.
pub fn is_name(text: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-'))
}

/// The name of a shard, such as `orders-7`.
pub fn shard_name(set: &str, number: u32) -> String {
    format!("{set}-{number}")
}

/// The set and the number of a shard. A shard has one spelling, so `orders-07` is none.
pub fn split_shard(name: &str) -> Option<(&str, u32)> {
    let (set, digits) = name.rsplit_once('-')?;
    let is_canonical = digits.bytes().all(|byte| byte.is_ascii_digit()) && (digits == "0" || !digits.starts_with('0'));
    (is_canonical && is_name(set)).then_some((set, digits.parse().ok()?))
}

/// The prefix of all keys of a group. It ends with a slash.
pub fn prefix(group: &str) -> String {
    format!("{ROOT}{group}/")
}

/// The group that a key belongs to, also if the rest of the key has no meaning.
pub fn group_of(key: &[u8]) -> Option<&str> {
    split_group(key).map(|(group, _)| group)
}

fn split_group(key: &[u8]) -> Option<(&str, &[u8])> {
    let path = key.strip_prefix(ROOT.as_bytes())?;
    let slash = path.iter().position(|&byte| byte == b'/')?;
    let group = str::from_utf8(&path[..slash]).ok().filter(|group| is_name(group))?;
    Some((group, &path[slash + 1..]))
}

/// One key of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key<'a> {
    /// `spec`: the operator's wish.
    Spec,
    /// `accepted`: the last good spec.
    Accepted,
    /// `accepted_extension`: its fields that older releases refuse.
    Extension,
    /// `status`: health, progress and errors.
    Status,
    /// `workers/W`. The name may break [`is_name`], so that the status can list the worker as ignored.
    Worker(&'a str),
    /// `retry`: each write of it makes the leader forget all earlier failures of replicas.
    Retry,
    /// `evicted/W`: the worker is being evicted, and its process may still be serving.
    Evicted(&'a str),
    /// `shards/S`: the routing of a shard.
    Shard(&'a str),
    /// `assignments/W/S`: a worker's role in a shard.
    Assignment {
        /// The worker's name.
        worker: &'a str,
        /// The shard's name.
        shard: &'a str,
    },
    /// `reports/W/S`: a worker's answer to its assignment.
    Report {
        /// The worker's name.
        worker: &'a str,
        /// The shard's name.
        shard: &'a str,
    },
}

impl<'a> Key<'a> {
    /// The group and the meaning of a whole key. Other keys under a group's prefix belong to the application.
    pub fn parse(key: &'a [u8]) -> Option<(&'a str, Key<'a>)> {
        let (group, path) = split_group(key)?;
        let path = str::from_utf8(path).ok()?;
        let pair = |rest: &'a str| {
            rest.split_once('/').filter(|(worker, shard)| is_name(worker) && split_shard(shard).is_some())
        };
        let key = match path.split_once('/') {
            None if path == "spec" => Key::Spec,
            None if path == "accepted" => Key::Accepted,
            None if path == "accepted_extension" => Key::Extension,
            None if path == "status" => Key::Status,
            None if path == "retry" => Key::Retry,
            Some(("evicted", worker)) if is_name(worker) => Key::Evicted(worker),
            Some(("workers", worker)) => Key::Worker(worker),
            Some(("shards", shard)) if split_shard(shard).is_some() => Key::Shard(shard),
            Some(("assignments", rest)) => pair(rest).map(|(worker, shard)| Key::Assignment { worker, shard })?,
            Some(("reports", rest)) => pair(rest).map(|(worker, shard)| Key::Report { worker, shard })?,
            _ => return None,
        };
        Some((group, key))
    }

    /// The whole key in `group`.
    pub fn path(self, group: &str) -> String {
        match self {
            Key::Spec => format!("{ROOT}{group}/spec"),
            Key::Accepted => format!("{ROOT}{group}/accepted"),
            Key::Extension => format!("{ROOT}{group}/accepted_extension"),
            Key::Status => format!("{ROOT}{group}/status"),
            Key::Retry => format!("{ROOT}{group}/retry"),
            Key::Evicted(worker) => format!("{ROOT}{group}/evicted/{worker}"),
            Key::Worker(worker) => format!("{ROOT}{group}/workers/{worker}"),
            Key::Shard(shard) => format!("{ROOT}{group}/shards/{shard}"),
            Key::Assignment { worker, shard } => format!("{ROOT}{group}/assignments/{worker}/{shard}"),
            Key::Report { worker, shard } => format!("{ROOT}{group}/reports/{worker}/{shard}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_read_as_it_is_written() {
        let worker = "a.1";
        let shard = "my-orders-7";
        let pairs =
            [Key::Assignment { worker, shard }, Key::Report { worker, shard }, Key::Retry, Key::Evicted(worker)];
        for key in [Key::Spec, Key::Accepted, Key::Status, Key::Worker(worker), Key::Shard(shard)].iter().chain(&pairs)
        {
            assert_eq!(Key::parse(key.path("jobs").as_bytes()), Some(("jobs", *key)));
        }
        assert_eq!(pairs[1].path("jobs"), "/conclave/placement/jobs/reports/a.1/my-orders-7");
    }

    #[test]
    fn other_keys_have_a_group_but_no_meaning() {
        for rest in ["", "spec/", "notes", "shards/orders", "reports/a1", "reports/a 1/orders-1", "reports/a/b/c-1"] {
            let key = prefix("jobs") + rest;
            assert_eq!((group_of(key.as_bytes()), Key::parse(key.as_bytes())), (Some("jobs"), None), "{rest}");
        }
        for key in [&b"/conclave/placement/jobs"[..], b"/conclave/placement//spec", b"/conclave/placement/\xff/spec"] {
            assert_eq!(group_of(key), None);
        }
    }

    #[test]
    fn a_shard_has_one_spelling() {
        assert_eq!(split_shard("a-1-0"), Some(("a-1", 0)));
        for name in ["orders", "orders-", "-1", "orders-07", "orders-+7", "orders-4294967296", "a b-1"] {
            assert_eq!(split_shard(name), None, "{name}");
        }
    }
}
