//! The settings of RocketMQ's name server and controller, each with what it is here, or why it is nothing.
//! `docs/reference/rocketmq-migration.md` has the same table.

/// How a setting of theirs is translated.
#[derive(Clone, Copy)]
pub(super) enum Translation {
    /// To this key of ours, yes or no.
    Flag(&'static str),
    /// The same, where yes lets clients do more.
    Permission(&'static str),
    /// To this key of ours, from seconds. 0 means never.
    IdleSeconds(&'static str),
    /// To this key of ours, a number of bytes.
    Bytes(&'static str),
    /// Handled with others, and becomes this.
    Elsewhere(#[cfg_attr(not(test), expect(dead_code, reason = "a test compares the manual with it"))] &'static str),
    /// It has no effect here, because of this.
    Needless(&'static str),
    /// It has no counterpart, and users see this.
    Unsupported(&'static str),
    /// It keeps clients out that would get in here, because of this.
    Restriction(&'static str),
}

use Translation::{Bytes, Elsewhere, Flag, IdleSeconds, Needless, Permission, Restriction, Unsupported};

/// Names, separated by spaces, and their translation. A name that ends with `*` stands for all others that begin so.
pub(super) type Row = (&'static str, Translation);

/// All settings.
pub(super) fn rows() -> impl Iterator<Item = &'static Row> {
    [NAME_SERVER, CONTROLLER, BOTH, TLS].into_iter().flatten()
}

/// The name of a setting as the table spells it, and its translation. Letter case does not count.
pub(super) fn find(name: &str) -> Option<(&str, Translation)> {
    let mut names = rows().flat_map(|(names, translation)| names.split(' ').map(|known| (known, *translation)));
    names.find_map(|(known, translation)| match known.strip_suffix('*') {
        Some(start) => name.starts_with(start).then_some((name, translation)),
        None => known.eq_ignore_ascii_case(name).then_some((known, translation)),
    })
}

const NAME_SERVER: &[Row] = &[
    ("listenPort", Elsewhere("the port in `members.rocketmq`")),
    ("bindAddress", Elsewhere("the host in `listen.rocketmq`")),
    ("orderMessageEnable", Flag("rocketmq.order_messages")),
    ("returnOrderTopicConfigToBroker", Flag("rocketmq.order_to_brokers")),
    ("supportActingMaster", Flag("rocketmq.acting_master")),
    ("deleteTopicWithBrokerRegistration", Flag("rocketmq.delete_topics_with_registration")),
    ("enableAllTopicList", Permission("rocketmq.list_all_topics")),
    ("enableTopicList", Permission("rocketmq.list_topics")),
    ("serverChannelMaxIdleTimeSeconds", IdleSeconds("rocketmq.idle_timeout")),
    ("com.rocketmq.remoting.frameMaxLength", Bytes("rocketmq.max_request_bytes")),
    ("enableControllerInNamesrv", Elsewhere("not needed: each member is name server and controller, on one port")),
    ("kvConfigPath", Unsupported("the file is not read. Put its entries again with `mqadmin updateKvConfig`")),
    (
        "notifyMinBrokerIdChanged",
        Unsupported("brokers learn of a lost master by their own poll (`syncBrokerMemberGroupPeriod`)"),
    ),
    ("clusterTest productEnvName", Unsupported("an unknown topic gets code 17, and no other environment is asked")),
    (
        "needWaitForService waitSecondsForService",
        Needless("routes survive a restart, and a member answers once it has caught up"),
    ),
    (
        "clientRequestThreadPoolNums clientRequestThreadPoolQueueCapacity defaultThreadPoolNums \
             defaultThreadPoolQueueCapacity unRegisterBrokerQueueCapacity",
        Needless("requests beyond 64 for each connection wait in the client"),
    ),
];

const CONTROLLER: &[Row] = &[
    ("controllerType", Elsewhere("says whether the settings of DLedger or of jRaft count")),
    ("controllerDLegerGroup jRaftGroupId", Elsewhere("`ensemble`")),
    ("controllerDLegerSelfId jRaftServerId", Elsewhere("`member`")),
    (
        "controllerDLegerPeers jRaftInitConf jRaftControllerRPCAddr",
        Elsewhere("the hosts in `[[members]]`, and `rocketmq.previous_controllers`"),
    ),
    (
        "controllerStorePath mappedFileSize jRaftSnapshotIntervalSecs",
        Needless("log and snapshots are in `data`; see `limits.snapshot_log_bytes`"),
    ),
    ("enableElectUncleanMaster", Unsupported("a set waits without a master until a replica in sync is back")),
    ("notifyBrokerRoleChanged", Unsupported("brokers are always told of a new master")),
    (
        "isProcessReadEvent processReadEvent",
        Unsupported("a member answers reads from its own state, which can be late. Elections go through the leader"),
    ),
    (
        "scanInactiveMasterInterval electMasterMaxRetryCount jRaftScanWaitTimeoutMs",
        Needless("the leader looks for lost masters four times a second, until it has elected one"),
    ),
    ("jRaftElectionTimeoutMs", Needless("the section `[timing]` controls the election of the cluster's leader")),
    (
        "controllerThreadPoolNums controllerRequestThreadPoolQueueCapacity",
        Needless("requests beyond 64 for each connection wait in the client"),
    ),
    (
        "metricsExporterType metricsPromExporterHost metricsPromExporterPort metricsLabel metricsInDelta \
             metricsGrpcExporterTarget metricsGrpcExporterHeader metricGrpcExporterTimeOutInMills \
             metricGrpcExporterIntervalInMills metricLoggingExporterIntervalInMills",
        Unsupported(
            "nothing is pushed or logged. Prometheus reads `/metrics/rocketmq` of the admin address, with other \
             metric names",
        ),
    ),
];

const BOTH: &[Row] = &[
    ("rocketmqHome configStorePath", Needless("a member has one configuration file, and never writes it")),
    ("configBlackList", Needless("RocketMQ's tools can change no setting (code 16)")),
    ("scanNotActiveBrokerInterval", Needless("a silent broker is dropped when its own timeout ends")),
    (
        "enableShutdownGracefully shutdownWaitTimeSeconds",
        Needless("a member that stops always answers the requests under way"),
    ),
    (
        "rocketmq.serialize.type rocketmq.remoting.version",
        Needless("both header formats are read, and answers are JSON"),
    ),
    (
        "serverSocketSndBufSize serverSocketRcvBufSize serverSocketBacklog writeBufferHighWaterMark \
             writeBufferLowWaterMark clientSocketSndBufSize clientSocketRcvBufSize",
        Needless("the operating system sizes the buffers of sockets"),
    ),
    (
        "serverWorkerThreads serverCallbackExecutorThreads serverSelectorThreads serverOnewaySemaphoreValue \
             serverAsyncSemaphoreValue serverNettyWorkerGroupEnable serverPooledByteBufAllocatorEnable \
             useEpollNativeSelector clientWorkerThreads clientCallbackExecutorThreads clientOnewaySemaphoreValue \
             clientAsyncSemaphoreValue clientPooledByteBufAllocatorEnable disableCallbackExecutor \
             disableNettyWorkerGroup com.rocketmq.remoting.*",
        Needless("it tunes Netty"),
    ),
    (
        "connectTimeoutMillis channelNotActiveInterval scanAvailableNameSrv clientChannelMaxIdleTimeSeconds \
             clientCloseSocketIfTimeout maxReconnectIntervalTimeSeconds enableReconnectForGoAway",
        Needless("a member opens a new connection for each message to a broker"),
    ),
    ("socksProxyConfig", Unsupported("members connect to brokers directly")),
];

const TLS: &[Row] = &[
    ("tls.config.file", Elsewhere("the translation reads this file too")),
    ("tls.server.mode", Elsewhere("`rocketmq.tls_mode` is `required` for `enforcing`; no certificate for `disabled`")),
    ("tls.server.certPath tls.server.keyPath", Elsewhere("`rocketmq.tls_certificate`, `rocketmq.tls_key`")),
    (
        "tls.server.need.client.auth tls.server.trustCertPath",
        Elsewhere("`rocketmq.tls_client_authorities`, and `rocketmq.tls_client_optional` for `optional`"),
    ),
    ("tls.server.authClient", Needless("a member always verifies a client certificate that it asks for")),
    (
        "tls.test.mode.enable",
        Unsupported(
            "members make no self-signed certificate. Clients with TLS fail until `rocketmq.tls_certificate` is \
             set",
        ),
    ),
    (
        "tls.server.keyPassword",
        Unsupported("a member does not start with an encrypted key. Decrypt it with `openssl pkey`"),
    ),
    ("tls.protocols tls.ciphers", Restriction("members offer TLS 1.2 and 1.3 with the cipher suites of rustls")),
    (
        "tls.enable useTLS tls.client.keyPath tls.client.keyPassword tls.client.certPath \
             tls.client.authServer tls.client.trustCertPath",
        Unsupported(
            "members connect to brokers without TLS. With `tls.server.mode=enforcing`, a broker learns of a new \
             master up to 5 s later",
        ),
    ),
];
