//! Commands of Redis that the port lacks, and the clients that have sent them.

use std::net::IpAddr;
use std::time::Instant;

use frontend::view::Problem;
use node::{LimitRefusal, LimitRefusals};

use crate::browser::UNSUPPORTED_COMMANDS;

/// Only these names are reported, because another word may be a password. `INFO` and `PUBSUB` are missing only in scripts.
///
/// The list leaves out the commands by which libraries and exporters probe a server, such as `CONFIG`, `CLUSTER` and `WAIT`.
const COMMANDS: &str = "\
    APPEND BGREWRITEAOF BGSAVE BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS BLMOVE BLMPOP BRPOPLPUSH BZMPOP BZPOPMAX \
    BZPOPMIN COPY DEBUG DIGEST DUMP EXPIRETIME FCALL FCALL_RO FUNCTION GEOADD GEODIST GEOHASH GEOPOS GEORADIUS \
    GEORADIUS_RO GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEOSEARCH GEOSEARCHSTORE GETBIT HEXPIRE HEXPIREAT \
    HEXPIRETIME HGETDEL HGETEX HINCRBYFLOAT HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HRANDFIELD HSCAN HSETEX \
    HSTRLEN HTTL INCREX INFO LASTSAVE LCS LINSERT LMOVE LMPOP LPOS LPUSHX LSET MIGRATE MONITOR MOVE MSETEX OBJECT \
    PEXPIRETIME PFADD PFCOUNT PFMERGE PSYNC PUBSUB RANDOMKEY RENAMENX REPLICAOF RESTORE RPOPLPUSH RPUSHX SADD SAVE \
    SCARD SDIFF SDIFFSTORE SETBIT SETRANGE SHUTDOWN SINTER SINTERCARD SINTERSTORE SISMEMBER SLAVEOF SMEMBERS \
    SMISMEMBER SMOVE SORT SORT_RO SPOP SPUBLISH SRANDMEMBER SREM SSCAN SSUBSCRIBE SUBSTR SUNION SUNIONSTORE \
    SUNSUBSCRIBE SWAPDB SYNC TOUCH XACK XACKDEL XADD XAUTOCLAIM XCLAIM XDEL XDELEX XGROUP XINFO XLEN XPENDING XRANGE \
    XREAD XREADGROUP XREVRANGE XSETID XTRIM ZDIFF ZDIFFSTORE ZINTER ZINTERCARD ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX \
    ZPOPMIN ZRANDMEMBER ZRANGEBYLEX ZRANGESTORE ZREMRANGEBYLEX ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZUNION \
    ZUNIONSTORE";

/// The name in upper case, if the word is such a command.
pub(crate) fn command(word: &[u8]) -> Option<&'static str> {
    COMMANDS.split(' ').find(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}

/// The recent uses at one member.
#[derive(Default)]
pub(crate) struct Uses(LimitRefusals);

impl Uses {
    /// Counts a command, or a part of Lua, for a client.
    pub(crate) fn note(&self, address: IpAddr, name: &str) {
        self.0.note(Instant::now(), name, address, None);
    }

    /// One warning for each name of the last hour.
    pub(crate) fn problems(&self) -> impl Iterator<Item = Problem> {
        let now = Instant::now();
        let recent = self.0.read().into_iter().filter(move |used| used.is_recent(now));
        recent.map(|LimitRefusal { limit: name, count, clients, .. }| Problem {
            text: format!("uses of {name}, which Conclave does not support"),
            subjects: clients.iter().map(|(address, _)| address.to_string()).collect(),
            lists_causes: true,
            limit: Some(format!("the unsupported {name}")),
            ..UNSUPPORTED_COMMANDS.warning().with_count(count).local()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_command_of_the_port_is_listed() {
        assert_eq!(command(b"sAdd"), Some("SADD"));
        for (name, ..) in crate::prepare::commands() {
            assert_eq!(command(name.as_bytes()), None);
        }
    }
}
