//! Random steps. They name topics and brokers by small numbers; the state decides what comes of them.

use crate::prepare::Random;

/// Brokers 1 to 5.
pub(super) const BROKERS: i32 = 5;
const TOPICS: usize = 6;

/// A setting and its value.
type Setting = (&'static str, &'static str);

/// One request, or the death of a broker.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    /// A broker starts and serves, if it is not there. It may know the epoch of its last orderly stop.
    Start {
        broker: i32,
        clean: bool,
    },
    /// A broker that is there registers again, since the first answer was lost. There may be a mistake in the request.
    Register {
        broker: i32,
        mistake: Option<usize>,
    },
    /// A heartbeat.
    Beat {
        broker: i32,
        want_fence: bool,
        want_shut_down: bool,
    },
    /// A broker is gone without a word.
    Die {
        broker: i32,
    },
    Unregister {
        broker: i32,
    },
    /// A log directory of a broker fails.
    LoseDirectory {
        broker: i32,
        directory: usize,
    },
    /// A broker tells its cordoned directories: those whose bits are set.
    Cordon {
        broker: i32,
        directories: usize,
    },
    /// A broker tells where it placed a replica.
    Assign {
        broker: i32,
        topic: usize,
        partition: i32,
        directory: usize,
    },
    CreateTopic {
        topic: usize,
        partitions: Vec<Vec<i32>>,
        settings: Vec<Setting>,
    },
    /// Asks whether a topic could be created. The controller would choose the brokers.
    PlanTopic {
        topic: usize,
        partitions: i32,
        replicas: i16,
        settings: Vec<Setting>,
    },
    /// By its name, its ID, both in one item, both in two, or twice by its name.
    DeleteTopic {
        topic: usize,
        by: usize,
    },
    CreatePartitions {
        topic: usize,
        partitions: Vec<Vec<i32>>,
    },
    /// Asks whether a topic could have so many partitions.
    PlanPartitions {
        topic: usize,
        count: i32,
    },
    /// A leader tells its in-sync set: those of its replicas whose bits are set. Epochs may be off by a few.
    AlterPartition {
        topic: usize,
        partition: i32,
        members: u32,
        leader_epoch: i32,
        partition_epoch: i32,
        broker_epoch: bool,
        recovering: bool,
    },
    /// No replicas: the reassignment is cancelled.
    Reassign {
        topic: usize,
        partition: i32,
        replicas: Option<Vec<i32>>,
        resize: bool,
    },
    ListReassignments {
        topic: Option<usize>,
    },
    /// Of one partition, or of all.
    Elect {
        partition: Option<(usize, i32)>,
        unclean: bool,
    },
    /// 0 set, 1 delete, 2 append, 3 subtract.
    Configure {
        kind: i8,
        name: String,
        setting: &'static str,
        operation: i8,
        value: &'static str,
    },
    /// All settings of a topic at once.
    Replace {
        topic: usize,
        settings: Vec<Setting>,
    },
    Upgrade {
        feature: &'static str,
        level: i16,
        kind: i8,
    },
    ProducerIds {
        broker: i32,
    },
    Quota {
        entity: Vec<(&'static str, Option<&'static str>)>,
        key: &'static str,
        value: Option<f64>,
    },
    Credential {
        user: &'static str,
        mechanism: i8,
        iterations: i32,
        delete: bool,
    },
    CreateAcl {
        resource: i8,
        name: &'static str,
        pattern: i8,
        principal: &'static str,
        host: &'static str,
        operation: i8,
        permission: i8,
    },
    DeleteAcls {
        resource: i8,
        name: Option<&'static str>,
        pattern: i8,
        principal: Option<&'static str>,
    },
    /// The request of a client, by a user that needs ACLs.
    ByAlice(Box<Step>),
}

pub(super) fn topic_name(topic: usize) -> String {
    ["one", "two", "three", "dotted.name", "dotted_name", "__internal"][topic % TOPICS].to_owned()
}

const SETTINGS: [Setting; 20] = [
    ("min.insync.replicas", "1"),
    ("min.insync.replicas", "2"),
    ("min.insync.replicas", "3"),
    ("min.insync.replicas", "0"),
    ("unclean.leader.election.enable", "true"),
    ("unclean.leader.election.enable", "FALSE"),
    ("unclean.leader.election.enable", "maybe"),
    ("cleanup.policy", "compact"),
    ("cleanup.policy", "delete,compact"),
    ("cleanup.policy", "delete,,compact"),
    ("cleanup.policy", "delete, delete"),
    ("cleanup.policy", ""),
    ("retention.ms", "-1"),
    ("retention.ms", " 1000 "),
    ("retention.ms", "soon"),
    ("segment.bytes", "1000"),
    ("compression.type", "zstd"),
    ("min.compaction.lag.ms", "5"),
    ("max.compaction.lag.ms", "4"),
    ("no.such.setting", "1"),
];

/// Brokers check their own settings, so the controller takes each.
const BROKER_SETTINGS: [Setting; 10] = [
    ("min.insync.replicas", "1"),
    ("min.insync.replicas", "2"),
    ("unclean.leader.election.enable", "true"),
    ("unclean.leader.election.enable", "false"),
    ("log.retention.minutes", "3"),
    ("log.cleanup.policy", "compact"),
    ("cordoned.log.dirs", "/data"),
    ("cordoned.log.dirs", "/data , /more"),
    ("cordoned.log.dirs", " "),
    ("no.such.setting", "1"),
];

const GROUP_SETTINGS: [Setting; 9] = [
    ("consumer.session.timeout.ms", "50000"),
    ("consumer.session.timeout.ms", "1000"),
    ("consumer.heartbeat.interval.ms", "x"),
    ("share.auto.offset.reset", "earliest"),
    ("share.auto.offset.reset", "by_duration:P1D"),
    ("share.isolation.level", "read_committed"),
    ("streams.num.standby.replicas", "3"),
    ("streams.assignor.name", "unknown"),
    ("errors.deadletterqueue.topic.name", "__dead"),
];

const METRICS_SETTINGS: [Setting; 8] = [
    ("interval.ms", "100"),
    ("interval.ms", "99"),
    ("interval.ms", "often"),
    ("metrics", "org.apache.kafka.,other"),
    ("metrics", "one,one"),
    ("match", "client_id=a.*"),
    ("match", "client_id=["),
    ("match", "color=red"),
];

/// Hosts of ACLs. Clients come from 127.0.0.1.
const HOSTS: [&str; 9] =
    ["*", "*", "::ffff:127.0.0.0/104", "127.0.0.0/8", "127.000.0.1/32", "10.0.0.0/8", "::/0", "127.0.0.1/33", "a/b"];

/// Features, with levels around those that exist.
const FEATURES: [(&str, &[i16]); 7] = [
    ("metadata.version", &[22, 23, 24, 25, 26, 27, 29, 30, 31, 32, 33, 99]),
    ("eligible.leader.replicas.version", &[0, 1, 1, 1, 2]),
    ("group.version", &[0, 1, 2]),
    ("transaction.version", &[0, 1, 2, -1]),
    ("share.version", &[0, 1, 2, 3]),
    ("kraft.version", &[0, 1, 2]),
    ("no.such.version", &[0, 1]),
];

/// The steps of a seed.
pub(super) fn draw(seed: u64, steps: usize) -> Vec<Step> {
    let mut dice = Generator(Random(seed.wrapping_mul(0x9e37_79b9).wrapping_add(1)));
    let start = (1..=BROKERS).map(|broker| Step::Start { broker, clean: false });
    let create = (0..4).map(|topic| {
        let replicas = (0..3).map(|next| 1 + (topic + next) % BROKERS).collect();
        let topic = usize::try_from(topic).unwrap_or_default();
        Step::CreateTopic { topic, partitions: vec![replicas], settings: vec![("min.insync.replicas", "2")] }
    });
    start.chain(create).chain(std::iter::from_fn(|| Some(dice.step()))).take(steps).collect()
}

struct Generator(Random);

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.0.below(limit)
    }

    fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn broker(&mut self) -> i32 {
        self.pick(&[1, 2, 3, 4, 5])
    }

    fn partition(&mut self) -> i32 {
        self.pick(&[0, 0, 0, 1])
    }

    /// Most of the time brokers that exist, each once.
    fn replicas(&mut self) -> Vec<i32> {
        let mut replicas: Vec<i32> = (1..=BROKERS).collect();
        for place in (1..replicas.len()).rev() {
            replicas.swap(place, self.below(place + 1));
        }
        let count = self.pick(&[1, 2, 3, 3, 3, 4]);
        replicas.truncate(count);
        if self.one_in(25) {
            replicas.push(self.pick(&[1, 9]));
        }
        replicas
    }

    fn settings(&mut self) -> Vec<Setting> {
        let count = self.below(3);
        let mut settings: Vec<Setting> = Vec::new();
        for _ in 0..count {
            let setting = self.pick(&SETTINGS);
            if !settings.iter().any(|(name, _)| *name == setting.0) {
                settings.push(setting);
            }
        }
        settings
    }

    fn step(&mut self) -> Step {
        match self.below(100) {
            0..26 => self.life(),
            26..48 => self.alter_partition(),
            48..52 => {
                let step = self.administration();
                if matches!(step, Step::CreateAcl { .. } | Step::DeleteAcls { .. }) {
                    return step;
                }
                Step::ByAlice(Box::new(step))
            }
            _ => self.administration(),
        }
    }

    /// What brokers do.
    fn life(&mut self) -> Step {
        let broker = self.broker();
        match self.below(29) {
            0..10 => Step::Start { broker, clean: self.one_in(2) },
            10..12 => {
                let mistake = self.below(12);
                Step::Register { broker, mistake: (mistake < 9).then_some(mistake) }
            }
            12..18 => Step::Beat { broker, want_fence: self.one_in(2), want_shut_down: self.one_in(7) },
            18 => Step::Die { broker },
            19 if self.one_in(2) => Step::Unregister { broker },
            20 | 21 => Step::LoseDirectory { broker, directory: self.below(2) },
            22..25 => {
                let topic = self.below(TOPICS);
                let partition = self.partition();
                Step::Assign { broker, topic, partition, directory: self.pick(&[0, 0, 0, 1, 1, 2, 3]) }
            }
            25..28 => Step::Cordon { broker, directories: self.pick(&[0, 0, 0, 1, 2, 3]) },
            _ => Step::ProducerIds { broker },
        }
    }

    fn alter_partition(&mut self) -> Step {
        Step::AlterPartition {
            topic: self.below(TOPICS),
            partition: self.partition(),
            members: if self.one_in(3) { u32::MAX } else { u32::try_from(self.below(32)).unwrap_or_default() | 1 },
            leader_epoch: if self.one_in(20) { self.pick(&[-1, 1]) } else { 0 },
            partition_epoch: if self.one_in(20) { self.pick(&[-1, 1]) } else { 0 },
            broker_epoch: !self.one_in(20),
            recovering: self.one_in(20),
        }
    }

    /// Requests of clients.
    fn administration(&mut self) -> Step {
        let topic = self.below(TOPICS);
        let partition = self.partition();
        match self.below(48) {
            0..9 => Step::CreateTopic { topic, partitions: self.partitions(), settings: self.settings() },
            9 => {
                let partitions = self.pick(&[-1, 0, 1, 7, -2]);
                let replicas = self.pick(&[-1, 0, 1, 3, 6, -2]);
                Step::PlanTopic { topic, partitions, replicas, settings: self.settings() }
            }
            10..12 => Step::DeleteTopic { topic, by: self.below(5) },
            12..14 => Step::CreatePartitions { topic, partitions: vec![self.replicas()] },
            14 => Step::PlanPartitions { topic, count: self.pick(&[0, 1, 2, 3, 9]) },
            15..22 => {
                let replicas = (!self.one_in(4)).then(|| self.replicas());
                Step::Reassign { topic, partition, replicas, resize: !self.one_in(4) }
            }
            22 => Step::ListReassignments { topic: self.one_in(2).then_some(topic) },
            23..28 => {
                Step::Elect { partition: (!self.one_in(5)).then_some((topic, partition)), unclean: self.one_in(2) }
            }
            28..36 => self.configure(topic),
            36 => Step::Replace { topic, settings: self.settings() },
            37..39 => {
                let (feature, levels) = self.pick(&FEATURES);
                Step::Upgrade { feature, level: self.pick(levels), kind: self.pick(&[0, 1, 1, 1, 2, 2, 3]) }
            }
            39..42 => self.quota(),
            42 | 43 => Step::Credential {
                user: self.pick(&["alice", "bob", ""]),
                mechanism: self.pick(&[1, 2, 3]),
                iterations: self.pick(&[4096, 8192, 100, 20_000]),
                delete: self.one_in(3),
            },
            // Kafka's controller has no answer but an internal error to the types that only filters have.
            44..47 => Step::CreateAcl {
                resource: self.pick(&[2, 2, 2, 3, 4]),
                name: self.pick(&["one", "two", "t", "*", "kafka-cluster"]),
                pattern: self.pick(&[3, 4]),
                principal: self.pick(&["User:alice", "User:alice", "User:*", "alice"]),
                host: self.pick(&HOSTS),
                operation: self.pick(&[2, 3, 4, 5, 6, 7, 8, 10, 11]),
                permission: self.pick(&[2, 3, 3, 3, 3]),
            },
            _ => Step::DeleteAcls {
                resource: self.pick(&[1, 2, 3]),
                name: self.pick(&[None, Some("one"), Some("one-more")]),
                pattern: self.pick(&[1, 2, 3, 4]),
                principal: self.pick(&[None, Some("User:alice")]),
            },
        }
    }

    fn partitions(&mut self) -> Vec<Vec<i32>> {
        let first = self.replicas();
        let others = self.below(3);
        let mut partitions = vec![first];
        for _ in 0..others {
            let mut next = self.replicas();
            if !self.one_in(20) {
                next = partitions[0].iter().rev().copied().collect();
            }
            partitions.push(next);
        }
        partitions
    }

    fn configure(&mut self, topic: usize) -> Step {
        let (kind, name, settings): (i8, String, &[Setting]) = match self.below(10) {
            0 | 1 => (4, String::new(), &BROKER_SETTINGS),
            2 => (4, self.pick(&["1", "3001", "77", "x", "-1"]).to_owned(), &BROKER_SETTINGS),
            3 => (32, self.pick(&["group", ""]).to_owned(), &GROUP_SETTINGS),
            4 => (16, self.pick(&["subscription", ""]).to_owned(), &METRICS_SETTINGS),
            5 if self.one_in(4) => (self.pick(&[2, 5]), String::new(), &SETTINGS),
            _ => (2, topic_name(topic), &SETTINGS),
        };
        let (setting, value) = self.pick(settings);
        Step::Configure { kind, name, setting, operation: self.pick(&[0, 0, 0, 0, 1, 2, 3]), value }
    }

    fn quota(&mut self) -> Step {
        let user = self.pick(&[None, Some("alice"), Some("")]);
        let entity = match self.below(7) {
            0 => vec![("ip", Some("127.0.0.1"))],
            1 => vec![("user", user), ("client-id", Some("c"))],
            2 => vec![("user", user), ("ip", None)],
            3 => vec![("group", user)],
            4 => vec![("ip", self.pick(&[None, Some("1:2"), Some("::1")]))],
            _ => vec![("user", user)],
        };
        let key = self.pick(&["producer_byte_rate", "request_percentage", "connection_creation_rate", "nothing"]);
        let value = self.pick(&[None, Some(1000.0), Some(1.5), Some(-1.0), Some(3e9), Some(1e19)]);
        Step::Quota { entity, key, value }
    }
}
