//! Parsing of a server's `INFO`, and of the hello messages of Redis's Sentinels. Any bytes may come.

use std::time::Duration;

use crate::controller::{Address, Hello, Info, Link, ListedReplica, Loaded, Upstream};

/// The longest host, run ID or replication ID.
const WORD_BYTES_MAX: usize = 255;

/// The request for only the sections that [`info`] reads. The whole `INFO` is more than twice as long, and costs a server more CPU time.
pub(super) const SHORT_INFO: &[&str] = &["INFO", "server", "persistence", "replication", "keyspace"];

/// The fields of `INFO`, each name with its value.
struct Fields<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Fields<'a> {
    fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.get(name) == Some(value)
    }

    fn required<T>(&self, name: &'static str, read: impl FnOnce(&'a str) -> Option<T>) -> Result<T, &'static str> {
        self.get(name).and_then(read).ok_or(name)
    }

    /// The values of fields such as `slave0` and `slave1`.
    fn numbered(&self, prefix: &str) -> impl Iterator<Item = &'a str> {
        let is_numbered = move |name: &str| name.strip_prefix(prefix).is_some_and(|rest| rest.parse::<u32>().is_ok());
        self.0.iter().filter(move |(name, _)| is_numbered(name)).map(|(_, value)| *value)
    }
}

/// The error is the name of a required field that is missing or invalid.
pub(super) fn info(text: &str) -> Result<Info, &'static str> {
    let fields = Fields(text.lines().filter_map(|line| line.split_once(':')).collect());
    let run_id = fields.required("run_id", word)?.to_owned();
    let upstream = match fields.get("role") {
        Some("master") => None,
        Some("slave") => Some(upstream(&fields)?),
        _ => return Err("role"),
    };

    // Zeros stand for no ID, and would make unrelated servers look related.
    let id = |name| fields.get(name).and_then(word).filter(|id| id.bytes().any(|digit| digit != b'0'));
    let number = |name| fields.get(name).and_then(offset);
    let loaded = match (number("aof_base_size"), number("rdb_last_load_keys_loaded")) {
        (Some(0), _) | (None, None) => Loaded::Unknown,
        (Some(_), _) => Loaded::AppendOnlyFile,
        (None, Some(0)) => Loaded::Nothing,
        (None, Some(_)) => Loaded::Snapshot,
    };

    Ok(Info {
        run_id,
        uptime: Duration::from_secs(number("uptime_in_seconds").unwrap_or(0)),
        replication_id: id("master_replid").unwrap_or_default().to_owned(),
        previous_replication_id: id("master_replid2").unwrap_or_default().to_owned(),
        offset: fields.required("master_repl_offset", offset)?,
        upstream,
        replicas: fields.numbered("slave").filter_map(listed_replica).collect(),
        is_loading: fields.is("loading", "1") || fields.is("async_loading", "1"),
        is_fenced: fields.get("min_slaves_good_slaves").is_some(),
        keys: fields.numbered("db").filter_map(keys).fold(0, u64::saturating_add),
        previous_offset: number("second_repl_offset").unwrap_or(0).saturating_sub(1),
        loaded,
        write_error: None,
        rewrite: None,
        ip: None,
        lookup_error: None,
    })
}

/// Reads `keys=1,expires=0,avg_ttl=0`.
fn keys(line: &str) -> Option<u64> {
    line.split(',').find_map(|part| part.strip_prefix("keys="))?.parse().ok()
}

/// Whether the last write of the RDB file or the append-only file has failed.
pub(super) fn has_disk_error(text: &str) -> bool {
    text.contains("rdb_last_bgsave_status:err") || text.contains("aof_last_write_status:err")
}

/// Whether the server with this `INFO` takes [`SHORT_INFO`]. Before Redis 7, `INFO` takes one section at most.
pub(super) fn takes_sections(text: &str) -> bool {
    let version = text.lines().find_map(|line| line.strip_prefix("redis_version:"));
    version.and_then(|version| version.split('.').next()?.parse::<u32>().ok()).is_some_and(|major| major >= 7)
}

fn upstream(fields: &Fields<'_>) -> Result<Upstream, &'static str> {
    let host = fields.required("master_host", word)?;
    let port = fields.required("master_port", |port| port.parse().ok())?;
    let down_for = fields.get("master_link_down_since_seconds").and_then(|seconds| seconds.parse::<u32>().ok());
    let link = match down_for {
        _ if fields.is("master_link_status", "up") => Link::Up,
        Some(seconds) => Link::DownFor(Duration::from_secs(seconds.into())),
        None => Link::NeverUp,
    };
    Ok(Upstream {
        master: Address::new(host, port),
        link,
        is_syncing: fields.is("master_sync_in_progress", "1"),
        offset: fields.required("slave_repl_offset", offset)?,
        priority: fields.required("slave_priority", |priority| priority.parse().ok())?,
        is_writable: fields.is("slave_read_only", "0"),
        is_hidden: fields.is("replica_announced", "0"),
    })
}

/// Reads `ip=…,port=…,state=…,offset=…,lag=…`. Tools such as `redis-cli --rdb` are listed with port 0, and are no replicas.
fn listed_replica(line: &str) -> Option<ListedReplica> {
    let parts = Fields(line.split(',').filter_map(|part| part.split_once('=')).collect());
    Some(ListedReplica {
        address: address(parts.get("ip")?, parts.get("port")?)?,
        is_online: parts.is("state", "online"),
        lag_seconds: parts.get("lag").and_then(|lag| lag.parse::<u32>().ok()).unwrap_or(0).into(),
    })
}

/// Reads `ip,port,id,epoch,name,master ip,master port,master epoch`.
pub(super) fn hello(text: &str) -> Option<Hello> {
    let parts: Vec<&str> = text.split(',').collect();
    let [host, port, _id, _epoch, _name, master_host, master_port, master_epoch] = parts[..] else { return None };
    Some(Hello {
        sentinel: address(host, port)?,
        master: address(master_host, master_port)?,
        master_epoch: master_epoch.parse::<i64>().ok()?.try_into().ok()?,
    })
}

fn address(host: &str, port: &str) -> Option<Address> {
    Some(Address::new(word(host)?, port.parse().ok().filter(|port| *port != 0)?))
}

/// Hosts and IDs reach rows, events and `INFO`, so they are short and have no spaces or line breaks.
fn word(text: &str) -> Option<&str> {
    let is_word = (1..=WORD_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_word.then_some(text)
}

/// A replica reports -1 before it has an offset.
fn offset(text: &str) -> Option<u64> {
    text.parse::<i64>().ok().map(|offset| offset.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MASTER: &str = "# Server\r\nrun_id:aa\r\nloading:0\r\nrole:master\r\nmin_slaves_good_slaves:1\r\n\
        slave0:ip=::1,port=7001,state=online,offset=90,lag=1\r\nslave1:ip=10.0.0.9,port=0,state=online,offset=0,lag=0\r\n\
        slave2:ip=cache-2,port=7002,state=wait_bgsave,offset=0,lag=0\r\nslave3:ip=a b,port=7003,state=online\r\n\
        slave_expires_tracked_keys:0\r\nmaster_replid:bb\r\nmaster_replid2:0000\r\nmaster_repl_offset:99\r\ndb0:keys=1\r\n\
        db3:keys=2,expires=1\r\nsecond_repl_offset:41\r\nuptime_in_seconds:12\r\n";
    const REPLICA: &str = "run_id:cc\r\nasync_loading:1\r\nrole:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:0\r\n\
        master_link_status:down\r\nmaster_sync_in_progress:1\r\nslave_repl_offset:98\r\nmaster_link_down_since_seconds:3\r\n\
        slave_priority:7\r\nslave_read_only:0\r\nreplica_announced:0\r\nmaster_replid:bb\r\nmaster_repl_offset:98\r\n";

    #[test]
    fn a_master_lists_only_replicas_with_a_valid_address() {
        let listed = |host, port, is_online, lag_seconds| ListedReplica {
            address: Address::new(host, port),
            is_online,
            lag_seconds,
        };
        let expected = Info {
            run_id: "aa".to_owned(),
            uptime: Duration::from_secs(12),
            replication_id: "bb".to_owned(),
            offset: 99,
            replicas: vec![listed("::1", 7001, true, 1), listed("cache-2", 7002, false, 0)],
            is_fenced: true,
            keys: 3,
            previous_offset: 40,
            ..Info::default()
        };
        assert_eq!(info(MASTER), Ok(expected));
    }

    #[test]
    fn a_server_tells_the_source_of_its_first_data() {
        let cases = [
            ("rdb_last_load_keys_loaded:0", Loaded::Nothing),
            ("rdb_last_load_keys_loaded:7", Loaded::Snapshot),
            ("rdb_last_load_keys_loaded:0\naof_base_size:89", Loaded::AppendOnlyFile),
            ("rdb_last_load_keys_loaded:0\naof_base_size:0", Loaded::Unknown),
        ];
        for (lines, loaded) in cases {
            assert_eq!(info(&format!("{MASTER}{lines}")).unwrap().loaded, loaded, "{lines}");
        }
    }

    #[test]
    fn a_replica_tells_its_link() {
        let expected = Upstream {
            master: Address::new("127.0.0.1", 0),
            link: Link::DownFor(Duration::from_secs(3)),
            is_syncing: true,
            offset: 98,
            priority: 7,
            is_writable: true,
            is_hidden: true,
        };
        let read = info(REPLICA).unwrap();
        assert_eq!((read.upstream, read.is_loading, read.keys), (Some(expected), true, 0));
        let link = |from, to| info(&REPLICA.replace(from, to)).unwrap().upstream.unwrap().link;
        assert_eq!([link("seconds:3", "seconds:-1"), link("status:down", "status:up")], [Link::NeverUp, Link::Up]);
    }

    #[test]
    fn a_missing_or_invalid_field_is_named() {
        assert_eq!(info(""), Err("run_id"));
        assert_eq!(info(&MASTER.replace("id:aa", &format!("id:{}", "a".repeat(256)))), Err("run_id"));
        assert_eq!(info("run_id:aa\r\nredis_mode:sentinel\r\n"), Err("role"));
        assert_eq!(info(&REPLICA.replace("port:0", "port:65536")), Err("master_port"));
        assert_eq!(info(&REPLICA.replace("slave_repl_offset:98", "slave_repl_offset:x")), Err("slave_repl_offset"));
    }

    #[test]
    fn a_hello_has_eight_valid_fields() {
        let sentinel = Address::new("10.0.0.1", 26379);
        let master = Address::new("10.0.0.2", 6379);
        assert_eq!(hello("10.0.0.1,26379,id,9,m,10.0.0.2,6379,4"), Some(Hello { sentinel, master, master_epoch: 4 }));
        for invalid in ["", "a,1,id,9,m,b,2", "a,1,id,9,m,b,0,4", "a,1,id,9,m,b\r\n,2,4", "a,1,id,9,m,b,2,-1"] {
            assert_eq!(hello(invalid), None, "{invalid:?}");
        }
    }
}
