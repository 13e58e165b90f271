//! Options of the front end and rules of the leader. Every limit is a field here, with the name that errors and logs mention.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use frontend::security::credentials::{Reloaded, UserFile};
use frontend::{ListenerSettings, TlsPolicy};
use settings::translation::request_limits::REQUEST_FRAME_BYTES;
use settings::{GIB, KIB, milliseconds, seconds};

use super::ZooKeeperSettings;
use crate::auth::gssapi::Naming;
use crate::serve::WORD_CHOICES;
use crate::tables::members::Advertised;

/// The default of ZooKeeper's `jute.maxbuffer`.
const USUAL_REQUEST_BYTES: usize = 0xf_ffff;

/// The default for clients of Keeper, which has no limit. It holds the removal of ClickHouse's window of 10,000 inserts.
const KEEPER_REQUEST_BYTES: usize = 4 << 20;

settings::section! {
    /// What the leader decides by: must be the same on all members.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Rules {}
    pub(super) const RULE_KEYS: "zookeeper" in ZooKeeperSettings[rules] {
        /// Allow TTL nodes (`extendedTypesEnabled`). The same on all members.
        extended_types: bool = true => Flag;
        /// Enforce hard quotas (`enforceQuota`). The same on all members.
        enforce_quotas: bool = false => Flag;
    }
}

settings::section! {
    /// What one member's front end goes by.
    #[derive(Clone, Debug)]
    pub struct ZooKeeperOptions {
        /// Limits of connections and requests, and the files and the mode of TLS. The defaults are those of the real server.
        listener: ListenerSettings = ListenerSettings {
            connections_per_address: 60,
            default_tls_mode: TlsPolicy::Off,
            ..ListenerSettings::new(USUAL_REQUEST_BYTES)
        };
        /// Bytes of the unanswered requests of one connection. Beyond it the connection is not read. One request always fits.
        outstanding_bytes: usize = 4 << 20;
        /// The digests, as `user:hash`, that satisfy `required_schemes` beside `super_digest`. By default every digest does, as in
        /// the real server.
        digest_users: Option<Reloaded<BTreeSet<String>>> = None;
        /// The password of each user of SASL's DIGEST-MD5 (a `Server` section of JAAS). Without any, each such login fails.
        sasl_users: UserFile = UserFile::default();
        /// The keys of the service. Without them, each Kerberos login fails.
        kerberos_keytab: Option<Reloaded<kerberos::Keytab>> = None;
        /// The acceptor that the TLS files of `listener` give.
        tls: Option<Arc<tls::Acceptor>> = None;
        /// Where the member keeps its data, for reports only (`dataDir`).
        data_folder: String = String::new();
    }
    pub(super) const KEYS: "zookeeper" in ZooKeeperSettings[options] {
        /// Basic time unit (`tickTime`), for the limits of session timeouts.
        tick: Duration = seconds(2) => Time(milliseconds(10), seconds(60));
        /// Minimum session timeout (`minSessionTimeout`).
        session_timeout_min: Option<Duration> = None => OptionalTime(milliseconds(20), seconds(3600), "two ticks");
        /// Maximum session timeout (`maxSessionTimeout`).
        session_timeout_max: Option<Duration> = None => OptionalTime(milliseconds(20), seconds(86_400), "twenty ticks");
        /// Maximum number of unanswered requests of one connection (`globalOutstandingLimit`). Further requests wait in the client.
        outstanding_requests: usize = 1000 => Count(1, 1_000_000);
        // A larger response still goes out whole.
        /// Maximum size of queued responses for one slow client. Further requests wait until it reads.
        output_bytes: usize = 4 << 20 => Bytes(64 * KIB, GIB) [Tuning];
        /// Memory for the watches from one client address. Further watches are refused.
        watch_bytes: usize = 96 << 20 => Bytes(64 * KIB, 64 * GIB);
        /// Memory for the watches from all client addresses together. Further watches are refused.
        total_watch_bytes: Option<usize> = None => OptionalBytes(64 * KIB, 1024 * GIB, "that of 16 addresses");
        /// Timeout for the first request of a connection.
        /// Later requests and responses have this time or the session timeout, whichever is longer.
        receive_timeout: Duration = seconds(10) => Time(milliseconds(100), seconds(600)) [Tuning];
        /// Time without a leader after which all connections close. Each closes earlier, after a sixth of its session timeout.
        leaderless_timeout: Duration = seconds(10) => Time(milliseconds(100), seconds(600));
        /// Interval at which empty containers and expired nodes are deleted (`znode.container.checkIntervalMs`).
        container_check: Duration = seconds(60) => Time(milliseconds(10), seconds(86_400));
        /// Superuser as `user:hash` (`DigestAuthenticationProvider.superDigest`).
        super_digest: Option<String> = None => OptionalText [PasswordHash];
        /// Maximum size of a list of children. Clients have their own limit: `jute.maxbuffer`.
        list_bytes: Option<usize> = None => OptionalBytes(KIB, GIB, "no limit") [Tuning];
        // ClickHouse cannot go on without a whole queue. The default holds more than 100,000 entries.
        /// Maximum size of other lists, and of several reads in one request. ClickHouse Keeper clients read whole replica queues at once.
        keeper_answer_bytes: usize = 64 << 20 => Bytes(KIB, GIB) [Tuning];
        // `srvr` is always allowed, and `isro` with a read-only mode.
        /// Allowed four-letter words (`4lw.commands.whitelist`), separated by commas; `*` allows all.
        /// `auto` allows all but cons, crst, dump, srst, stmk, wchc and wchp.
        words: BTreeSet<String> = BTreeSet::from([crate::serve::AUTO.to_owned()]) => Words(&WORD_CHOICES);
        /// Linearizable reads, as if a `sync` preceded each read.
        linearizable_reads: bool = false => Flag;
        /// Clients that have seen a newer zxid than the cluster has get "session expired", and are not refused. Only for tests.
        expire_newer_sessions: bool = false => Flag;
        /// Clients may change the membership (`reconfigEnabled`). The ACL of `/zookeeper/config` applies: by default only `super` may.
        reconfig: bool = false => Flag;
        /// Client addresses in `/zookeeper/config`: `none`, `members`, or a list `1=host:port,2=host:port`.
        /// `auto` is `members` with `reconfig`, else `none`.
        advertised_addresses: Option<String> = Some("auto".to_owned()) => OptionalText;
        /// Serve read-only clients without a quorum (`readonlymode.enabled`).
        read_only_mode: bool = false => Flag [Local];
        /// Disable access control lists (`skipACL`). The same on all members.
        skip_access_lists: bool = false => Flag;
        /// Authentication schemes, one of which is mandatory (`enforce.auth.schemes`), separated by commas.
        required_schemes: BTreeSet<String> = BTreeSet::new() => Words(&["digest", "sasl", "x509"]);
        /// Names of this ensemble for `addauth ensemble` (`ensembleAuthName`), separated by commas.
        /// Clients that expect another name are disconnected.
        ensemble_names: Option<String> = None => OptionalText;
        /// Superuser by certificate subject (`X509AuthenticationProvider.superUser`).
        super_x509: Option<String> = None => OptionalText;
        /// Superuser by SASL name (`superUser`).
        super_sasl: Option<String> = None => OptionalText;
        /// Rules for the first part of a Kerberos client's name (`security.auth_to_local`). The same on all members.
        kerberos_auth_to_local: Option<String> = Some("DEFAULT".to_owned()) => OptionalText;
        /// Leave the host out of a Kerberos client's name (`kerberos.removeHostFromPrincipal`). The same on all members.
        kerberos_remove_host: bool = false => Flag;
        /// Leave the realm out of a Kerberos client's name (`kerberos.removeRealmFromPrincipal`). The same on all members.
        kerberos_remove_realm: bool = false => Flag;
        /// Maximum difference between the clocks of a member and a Kerberos client (`clockskew` in krb5.conf).
        kerberos_clock_skew: Duration = seconds(300) => Time(seconds(1), seconds(3600)) [Tuning];
        /// Maximum number of Kerberos logins in the replay cache. Beyond it, clients whose clock is behind all entries are refused.
        kerberos_replay_entries: usize = 100_000 => Count(1000, 10_000_000) [Tuning];
    }
}

impl ZooKeeperOptions {
    /// What is wrong with these options, if something is.
    ///
    /// # Errors
    /// The key and what may stand there.
    pub fn check(&self) -> Result<(), String> {
        Naming::new(self)?;
        self.advertised().map(|_| ()).map_err(|error| format!("zookeeper.advertised_addresses: {error}"))
    }

    /// The largest request of a client of Keeper. `member_bytes` is `limits.request_bytes`.
    pub(crate) fn keeper_request_bytes(&self, member_bytes: usize) -> usize {
        let room = member_bytes.saturating_sub(usize::try_from(REQUEST_FRAME_BYTES).unwrap_or(usize::MAX));
        match self.listener.max_request_bytes {
            USUAL_REQUEST_BYTES => room.clamp(USUAL_REQUEST_BYTES, KEEPER_REQUEST_BYTES),
            stated => stated,
        }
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
        Duration::from_millis(self.session_bounds().1.into()).max(self.receive_timeout)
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
