//! The benchmark's keys, which are the same in every run.
//!
//! Keys are stored contiguously in the order of their use, so that loading them does not distort the measurement.

use test_kit::Random;

/// Keys in the order of their use.
pub(crate) struct Keys {
    bytes: Vec<u8>,
    /// The end offset of each key, which is also the start of the next.
    ends: Vec<usize>,
}

impl Keys {
    fn new<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut all = Keys { bytes: Vec::new(), ends: Vec::new() };
        for key in keys {
            all.bytes.extend_from_slice(key);
            all.ends.push(all.bytes.len());
        }
        all
    }

    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn get(&self, index: usize) -> &[u8] {
        let start = if index == 0 { 0 } else { self.ends[index - 1] };
        &self.bytes[start..self.ends[index]]
    }

    /// All keys, in the order of their use.
    pub(crate) fn all(&self) -> Vec<&[u8]> {
        (0..self.len()).map(|index| self.get(index)).collect()
    }

    /// How many bytes all keys have together.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The same keys in another order.
    pub(crate) fn shuffled(&self, seed: u64) -> Keys {
        let mut order: Vec<usize> = (0..self.len()).collect();
        let mut numbers = Random::new(seed);
        for end in (1..order.len()).rev() {
            order.swap(end, numbers.index(end + 1));
        }
        Keys::new(order.into_iter().map(|index| self.get(index)))
    }
}

/// Keys like those of a large Kubernetes cluster: `<application>-<hash>-<suffix>` in 200 namespaces.
pub(crate) fn paths(count: usize) -> Keys {
    const KINDS: [&str; 12] = [
        "pods",
        "events",
        "configmaps",
        "secrets",
        "leases",
        "replicasets",
        "deployments",
        "endpointslices",
        "services/specs",
        "services/endpoints",
        "serviceaccounts",
        "jobs",
    ];
    const APPLICATIONS: [&str; 10] = [
        "web",
        "frontend",
        "checkout",
        "payment-gateway",
        "user-profile",
        "search",
        "ingest-worker",
        "scheduler",
        "metrics-agent",
        "cache",
    ];
    const LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
    let mut numbers = Random::new(1);
    let text = |numbers: &mut Random, length: usize| -> String {
        (0..length).map(|_| char::from(LETTERS[numbers.index(LETTERS.len())])).collect()
    };
    // About 40 keys share each hash, like the pods of one replica set.
    let hashes: Vec<String> = (0..count / 40 + 1).map(|_| text(&mut numbers, 10)).collect();
    let mut keys = std::collections::BTreeSet::new();
    while keys.len() < count {
        let kind = KINDS[numbers.index(KINDS.len())];
        let application = APPLICATIONS[numbers.index(APPLICATIONS.len())];
        let namespace = numbers.index(200);
        let hash = &hashes[numbers.index(hashes.len())];
        let end = text(&mut numbers, 5);
        keys.insert(format!("/registry/{kind}/team-{namespace:03}/{application}-{hash}-{end}").into_bytes());
    }
    Keys::new(keys.iter().map(Vec::as_slice)).shuffled(4)
}

/// Keys of 16 random bytes.
pub(crate) fn random(count: usize) -> Keys {
    let mut numbers = Random::new(2);
    let keys: Vec<[u8; 16]> = (0..count)
        .map(|_| {
            let mut key = [0; 16];
            key[..8].copy_from_slice(&numbers.number().to_be_bytes());
            key[8..].copy_from_slice(&numbers.number().to_be_bytes());
            key
        })
        .collect();
    Keys::new(keys.iter().map(<[u8; 16]>::as_slice))
}
