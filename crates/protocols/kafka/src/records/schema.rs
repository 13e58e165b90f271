//! The fields of metadata records, in the order of Kafka's schemas.

use uuid::Uuid;

use super::fields::structure;

structure! {
    /// An address of a broker or a controller.
    Endpoint { name: String; host: String; port: u16; security_protocol: i16; }
}

structure! {
    /// The levels of a feature that a broker or a controller can work with.
    FeatureRange { name: String; min: i16; max: i16; }
}

structure! {
    /// A broker started. Its epoch is the offset of this record.
    RegisterBrokerRecord {
        broker_id: i32;
        is_migrating_zk_broker: bool, from 2;
        /// New at each start of the broker.
        incarnation_id: Uuid;
        broker_epoch: i64;
        endpoints: Vec<Endpoint>;
        features: Vec<FeatureRange>;
        rack: Option<String>;
        fenced: bool;
        in_controlled_shutdown: bool, from 1;
    }
    tagged {
        0 log_dirs: Vec<Uuid> = Vec::new(), from 3;
        1 cordoned_log_dirs: Option<Vec<Uuid>> = None, from 4;
    }
}

structure! {
    /// A broker is forgotten.
    UnregisterBrokerRecord { broker_id: i32; broker_epoch: i64; }
}

structure! {
    TopicRecord { name: String; topic_id: Uuid; }
}

structure! {
    /// The whole state of a partition.
    PartitionRecord {
        partition_id: i32;
        topic_id: Uuid;
        replicas: Vec<i32>;
        isr: Vec<i32>;
        removing_replicas: Vec<i32>;
        adding_replicas: Vec<i32>;
        /// -1: none.
        leader: i32;
        leader_epoch: i32;
        partition_epoch: i32;
        /// The log directory of each replica.
        directories: Vec<Uuid>, from 1;
    }
    tagged {
        /// 1: the leader was elected uncleanly and recovers.
        0 leader_recovery_state: i8 = 0;
        1 eligible_leader_replicas: Option<Vec<i32>> = None, from 2;
        2 last_known_elr: Option<Vec<i32>> = None, from 2;
    }
}

structure! {
    /// A change of a partition. Fields with their defaults stay as they are.
    PartitionChangeRecord { partition_id: i32; topic_id: Uuid; }
    tagged {
        0 isr: Option<Vec<i32>> = None;
        /// -2: as it is, -1: none. The leader epoch rises whenever this is given.
        1 leader: i32 = super::SAME_LEADER;
        2 replicas: Option<Vec<i32>> = None;
        3 removing_replicas: Option<Vec<i32>> = None;
        4 adding_replicas: Option<Vec<i32>> = None;
        5 leader_recovery_state: i8 = -1;
        6 eligible_leader_replicas: Option<Vec<i32>> = None, from 2;
        7 last_known_elr: Option<Vec<i32>> = None, from 2;
        8 directories: Option<Vec<Uuid>> = None, from 1;
    }
}

structure! {
    RemoveTopicRecord { topic_id: Uuid; }
}

structure! {
    /// A setting of a resource. No value: the setting is gone.
    ConfigRecord { resource_type: i8; resource_name: String; name: String; value: Option<String>; }
}

structure! {
    /// A credential of a user for SASL/SCRAM.
    UserScramCredentialRecord {
        name: String;
        mechanism: i8;
        salt: Vec<u8>;
        stored_key: Vec<u8>;
        server_key: Vec<u8>;
        iterations: i32;
    }
}

structure! {
    RemoveUserScramCredentialRecord { name: String; mechanism: i8; }
}

structure! {
    /// The finalized level of a feature. 0: the feature is off.
    FeatureLevelRecord { name: String; level: i16; }
}

structure! {
    /// `user`, `client-id` or `ip`, and its name. No name: the default.
    QuotaEntity { entity_type: String; entity_name: Option<String>; }
}

structure! {
    ClientQuotaRecord { entity: Vec<QuotaEntity>; key: String; value: f64; remove: bool; }
}

structure! {
    /// A block of producer IDs was given to a broker.
    ProducerIdsRecord { broker_id: i32; broker_epoch: i64; next_producer_id: i64; }
}

structure! {
    /// A change of a broker that is registered.
    BrokerRegistrationChangeRecord { broker_id: i32; broker_epoch: i64; }
    tagged {
        /// 1: fenced, -1: not any more, 0: as it is.
        0 fenced: i8 = 0;
        1 in_controlled_shutdown: i8 = 0, from 1;
        2 log_dirs: Vec<Uuid> = Vec::new(), from 2;
        3 cordoned_log_dirs: Option<Vec<Uuid>> = None, from 3;
    }
}

structure! {
    AccessControlEntryRecord {
        id: Uuid;
        resource_type: i8;
        resource_name: String;
        pattern_type: i8;
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
}

structure! {
    RemoveAccessControlEntryRecord { id: Uuid; }
}

structure! {
    NoOpRecord {}
}

structure! {
    BeginTransactionRecord {}
    tagged { 0 name: Option<String> = None; }
}

structure! {
    EndTransactionRecord {}
}

structure! {
    AbortTransactionRecord {}
    tagged { 0 reason: Option<String> = None; }
}

structure! {
    RegisterControllerRecord {
        controller_id: i32;
        incarnation_id: Uuid;
        zk_migration_ready: bool;
        endpoints: Vec<Endpoint>;
        features: Vec<FeatureRange>;
    }
}

structure! {
    UnregisterControllerRecord { controller_id: i32; }
}

structure! {
    /// Empties the eligible replicas and the last leaders of a topic's partitions, or of all if the name is empty.
    ClearElrRecord { topic_name: String; }
}

structure! {
    DelegationTokenRecord {
        owner: String;
        requester: String;
        renewers: Vec<String>;
        issue_timestamp: i64;
        max_timestamp: i64;
        expiration_timestamp: i64;
        token_id: String;
    }
}

structure! {
    RemoveDelegationTokenRecord { token_id: String; }
}

structure! {
    /// In the log of clusters that once had ZooKeeper.
    ZkMigrationStateRecord { zk_migration_state: i8; }
}
