//! Options of the front end and rules of the leader. Every limit is a field here, with the name that errors and logs mention.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use frontend::{ListenerSettings, TlsPolicy};

use crate::tables::members::Advertised;

/// What the leader decides by: must be the same on all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Whether nodes may have a time to live (`extendedTypesEnabled` of the real server). On by default.
    pub extended_types: bool,
    /// Whether what goes beyond a hard quota is refused (`enforceQuota`). Off by default, as in the real server.
    pub enforce_quotas: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Rules { extended_types: true, enforce_quotas: false }
    }
}

/// What one member's front end goes by.
#[derive(Clone, Debug)]
pub struct ZooKeeperOptions {
    /// The unit of the session bounds and of `tickTime` in reports. 2 s by default.
    pub tick: Duration,
    /// The shortest session timeout a client can get; two ticks if not set.
    pub session_timeout_min: Option<Duration>,
    /// The longest session timeout a client can get; twenty ticks if not set.
    pub session_timeout_max: Option<Duration>,
    /// Limits of connections and requests, and the files and the mode of TLS. The defaults are those of the real server.
    pub listener: ListenerSettings,
    /// Requests of one connection that wait for their answers. At the bound the connection is not read on. 1000 by
    /// default.
    pub outstanding_requests: usize,
    /// Bytes of those requests. At the bound the connection is not read on. 4 MiB by default; one request of any
    /// allowed size always fits.
    pub outstanding_bytes: usize,
    /// Bytes of answers that wait for one slow client. At the bound nothing more is done for it until it reads.
    /// 4 MiB by default; an answer larger than that still goes out whole.
    pub output_bytes: usize,
    /// Bytes of memory for the watches from one address.
    /// Further watches are refused (SystemError). 96 MiB by default.
    pub watch_bytes: usize,
    /// The same for all addresses together, in place of sixteen times `watch_bytes`.
    pub total_watch_bytes: Option<usize>,
    /// How long a connection may take to send its first request. 10 s by default.
    pub handshake_timeout: Duration,
    /// How long connections are kept when no leader can be reached. Then they are closed, so that clients try
    /// another member. 10 s by default.
    pub leaderless_timeout: Duration,
    /// How often the leader looks for containers that emptied and nodes whose time to live is over
    /// (`znode.container.checkIntervalMs`). 60 s by default.
    pub container_check: Duration,
    /// The four-letter words that are answered (`4lw.commands.whitelist`), beside `srvr`, and `isro` where there is a
    /// read-only mode, which always are. `auto`, the default, stands for all words. With `encrypted_peers` or
    /// `required_schemes`, it leaves out those that show paths or sessions, or change something.
    pub words: BTreeSet<String>,
    /// Whether the members use TLS between each other.
    pub encrypted_peers: bool,
    /// The digests, as `user:hash`, that satisfy `required_schemes` beside `super_digest`. By default every digest does, as in
    /// the real server.
    pub digest_users: Option<BTreeSet<String>>,
    /// `user:hash` of who may do anything (`DigestAuthenticationProvider.superDigest`). Nobody by default.
    pub super_digest: Option<String>,
    /// The subject of a client's certificate who may do anything (`X509AuthenticationProvider.superUser`). Nobody by
    /// default.
    pub super_x509: Option<String>,
    /// The user who may do anything once proven by SASL (`superUser`). Nobody by default.
    pub super_sasl: Option<String>,
    /// Passwords of those who may prove themselves by SASL's DIGEST-MD5, by user (a `Server` section of JAAS). Without
    /// any, whoever tries is refused. Nobody by default.
    pub sasl_users: BTreeMap<String, String>,
    /// Whether every read first makes sure that it sees all that was written before it was asked, wherever that was.
    /// Costs a round among the members, shared by all reads of the moment. Off by default, as in the real server.
    pub linearizable_reads: bool,
    /// Whether clients may change the membership (`reconfigEnabled`), if the access list of `/zookeeper/config` lets
    /// them: at first, only `super`. Off by default, as in the real server.
    pub reconfig: bool,
    /// Whether a member that is cut off from the majority serves clients that allow it (`readonlymode.enabled`): they
    /// read what it knows, and change nothing. Off by default, as in the real server.
    pub read_only_mode: bool,
    /// Whether everybody may do anything, whatever access lists say (`skipACL`). Off by default, as in the real server.
    pub skip_access_lists: bool,
    /// Schemes by one of which a client must have proven itself before it asks for anything else
    /// (`enforce.auth.schemes`, `sessionRequireClientSASLAuth`). None by default.
    pub required_schemes: BTreeSet<String>,
    /// Names of this ensemble; a client that says by the scheme `ensemble` that it looks for another one is sent away
    /// (`ensembleAuthName`). Separated by commas; none by default: nobody is sent away.
    pub ensemble_names: Option<String>,
    /// The client addresses that `/zookeeper/config` shows: `none`, `members`, or `ID=host:port` for each member, separated
    /// by commas. `auto`, the default, is `members` with `reconfig`, and `none` without it.
    pub advertised_addresses: Option<String>,
    /// Bytes of one answer that lists children, or of any other list. Larger ones are refused (MarshallingError) and logged.
    /// If not set, a list of children is sent whatever its size, for its client has a limit of its own (`jute.maxbuffer`);
    /// `keeper_answer_bytes` bounds the other lists.
    pub list_bytes: Option<usize>,
    /// Bytes of an answer that is built whole, and so takes memory: several reads in one request, ephemeral nodes, and what
    /// only clients of ClickHouse Keeper ask for. Those read a whole queue in one request, cannot go on without it, and take
    /// 256 MiB in one list. 64 MiB by default, a queue of more than 100,000 entries.
    pub keeper_answer_bytes: usize,
    /// The acceptor that the TLS files of `listener` give.
    pub tls: Option<Arc<tls::Acceptor>>,
    /// Where the member keeps its data, for reports only (`dataDir`).
    pub data_folder: String,
}

impl Default for ZooKeeperOptions {
    fn default() -> Self {
        ZooKeeperOptions {
            tick: Duration::from_secs(2),
            session_timeout_min: None,
            session_timeout_max: None,
            listener: ListenerSettings {
                connections_per_address: 60,
                default_tls_mode: TlsPolicy::Off,
                ..ListenerSettings::new(0xf_ffff)
            },
            outstanding_requests: 1000,
            outstanding_bytes: 4 * 1024 * 1024,
            output_bytes: 4 * 1024 * 1024,
            watch_bytes: 96 * 1024 * 1024,
            total_watch_bytes: None,
            handshake_timeout: Duration::from_secs(10),
            leaderless_timeout: Duration::from_secs(10),
            container_check: Duration::from_secs(60),
            words: BTreeSet::from([crate::serve::AUTO.to_owned()]),
            encrypted_peers: false,
            digest_users: None,
            super_digest: None,
            super_x509: None,
            super_sasl: None,
            sasl_users: BTreeMap::new(),
            linearizable_reads: false,
            reconfig: false,
            read_only_mode: false,
            skip_access_lists: false,
            required_schemes: BTreeSet::new(),
            ensemble_names: None,
            advertised_addresses: Some("auto".to_owned()),
            list_bytes: None,
            keeper_answer_bytes: 64 * 1024 * 1024,
            tls: None,

            data_folder: String::new(),
        }
    }
}

impl ZooKeeperOptions {
    /// What is wrong with these options, if something is.
    ///
    /// # Errors
    /// The key and what may stand there.
    pub fn check(&self) -> Result<(), String> {
        self.advertised().map(|_| ()).map_err(|error| format!("zookeeper.advertised_addresses: {error}"))
    }

    /// The client addresses that are told.
    pub(crate) fn advertised(&self) -> Result<Advertised, String> {
        Advertised::parse(self.advertised_addresses.as_deref().unwrap_or("none"), self.reconfig)
    }

    /// The shortest and the longest session timeout, in milliseconds.
    #[must_use]
    pub fn session_bounds(&self) -> (u32, u32) {
        let milliseconds = |duration: Duration| u32::try_from(duration.as_millis()).unwrap_or(i32::MAX.cast_unsigned());
        let shortest = milliseconds(self.session_timeout_min.unwrap_or(self.tick * 2));
        let longest = milliseconds(self.session_timeout_max.unwrap_or(self.tick * 20));
        (shortest, longest.max(shortest))
    }

    /// The longest time that any client has to send a request or to read an answer.
    pub(crate) fn client_deadline_max(&self) -> Duration {
        Duration::from_millis(self.session_bounds().1.into()).max(self.handshake_timeout)
    }

    /// How long connections are kept when there is no leader. A member that can serve without one waits as long as the
    /// real server does before it believes that it is cut off.
    pub(crate) fn disconnect_timeout(&self) -> Duration {
        const READ_ONLY_GRACE: Duration = Duration::from_secs(2);
        if self.read_only_mode { self.tick.max(READ_ONLY_GRACE) } else { self.leaderless_timeout }
    }

    /// The session timeout a client gets that wants `wanted` milliseconds.
    pub(crate) fn negotiate(&self, wanted: i32) -> u32 {
        let (shortest, longest) = self.session_bounds();
        u32::try_from(wanted).unwrap_or(0).clamp(shortest, longest)
    }
}
