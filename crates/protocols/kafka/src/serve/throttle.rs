//! The quota `controller_mutation_rate` (KIP-599) between requests: which one holds for a client, and its token bucket. As in Kafka, buckets
//! are in the memory of the active controller, so a new one begins with full ones.

use std::collections::BTreeMap;
use std::time::Instant;

use kafka_protocol::messages::ApiKey;
use ring::digest::{SHA256, digest};

use crate::records::{ClientQuotaRecord, QuotaEntity};
use crate::settings::Settings;
use crate::tables::{Tables, quota_key};

/// The most buckets. Clients choose their IDs; beyond this, the bucket with the least to refill is forgotten.
const BUCKETS: usize = 10_000;

/// The version from which clients know the error of this quota. `None`: such requests cost nothing.
pub(super) fn strict_since(key: ApiKey) -> Option<i16> {
    match key {
        ApiKey::CreateTopics => Some(6),
        ApiKey::DeleteTopics => Some(5),
        ApiKey::CreatePartitions => Some(3),
        _ => None,
    }
}

/// The quota of a client.
pub(super) struct Quota {
    /// Partitions per second.
    pub(super) rate: f64,
    /// The tokens of a full bucket.
    burst: f64,
    /// A digest of the names that share the bucket, since these can be long.
    bucket: Vec<u8>,
}

impl Quota {
    /// The most specific quota for a principal and a client ID, in Kafka's order.
    pub(super) fn find(tables: Tables<'_>, settings: &Settings, principal: &str, client: &str) -> Option<Quota> {
        let user = principal.split_once(':').map_or(principal, |(_, user)| user);
        // By its name, as the default, or not at all.
        let choices = |kind: &str, name: &str| {
            let entity =
                |name: Option<&str>| QuotaEntity { entity_type: kind.to_owned(), entity_name: name.map(str::to_owned) };
            [Some(entity(Some(name))), Some(entity(None)), None]
        };
        let users = choices("user", user);
        let clients = choices("client-id", client);
        let mut pairs = users.iter().flat_map(|user| clients.iter().map(move |client| (user, client)));
        pairs.find_map(|(of_user, of_client)| {
            let entity = of_user.iter().chain(of_client).cloned().collect();
            let wanted = ClientQuotaRecord { entity, key: "controller_mutation_rate".to_owned(), ..Default::default() };
            let rate = tables.quota(&quota_key(&wanted))?.value;
            let names = format!("{:?}", (of_user.as_ref().map(|_| user), of_client.as_ref().map(|_| client)));
            let seconds = settings.mutation_quota_window.as_secs_f64() * f64::from(settings.mutation_quota_windows);
            Some(Quota { rate, burst: rate * seconds, bucket: digest(&SHA256, names.as_bytes()).as_ref().to_vec() })
        })
    }
}

/// The buckets that were spent from. All others are full.
#[derive(Default)]
pub(super) struct Buckets(BTreeMap<Vec<u8>, Bucket>);

struct Bucket {
    tokens: f64,
    at: Instant,
    /// How long after `at` it is full again.
    refill_seconds: f64,
}

impl Buckets {
    /// The tokens that a client has now. Below 0, it is in debt.
    pub(super) fn tokens(&self, quota: &Quota, now: Instant) -> f64 {
        self.0.get(&quota.bucket).map_or(quota.burst, |bucket| {
            (bucket.tokens + quota.rate * now.duration_since(bucket.at).as_secs_f64()).min(quota.burst)
        })
    }

    pub(super) fn spend(&mut self, quota: &Quota, mutations: u64, now: Instant) {
        if mutations == 0 {
            return;
        }
        let tokens = self.tokens(quota, now) - mutations as f64;
        let refill_seconds = (quota.burst - tokens) / quota.rate;
        self.0.insert(quota.bucket.clone(), Bucket { tokens, at: now, refill_seconds });
        if self.0.len() > BUCKETS {
            let left = |bucket: &Bucket| bucket.refill_seconds - now.duration_since(bucket.at).as_secs_f64();
            let fullest = self.0.iter().min_by(|(_, one), (_, other)| left(one).total_cmp(&left(other)));
            let name = fullest.map(|(name, _)| name.clone()).unwrap_or_default();
            self.0.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kafka_protocol::messages::AlterClientQuotasRequest;
    use kafka_protocol::protocol::{Message as _, Request as _};

    use super::*;
    use crate::settings::Rules;
    use crate::testing::{Leader, encoded, requests};

    #[test]
    fn the_most_specific_quota_holds() {
        let mut leader = Leader::new(Rules::default(), "cluster");
        let find =
            |leader: &Leader, principal, client| Quota::find(leader.tables(), &Settings::default(), principal, client);
        assert!(find(&leader, "User:ada", "app").is_none());
        let user = ("user", Some("ada"));
        let any_user = ("user", None);
        let client = ("client-id", Some("app"));
        let any_client = ("client-id", None);
        // With each: whether another user, and another client ID, share the bucket.
        let rising: [(&[_], _); 8] = [
            (&[any_client], (true, false)),
            (&[client], (true, false)),
            (&[any_user], (false, true)),
            (&[any_user, any_client], (false, false)),
            (&[any_user, client], (false, false)),
            (&[user], (false, true)),
            (&[user, any_client], (false, false)),
            (&[client, user], (false, false)),
        ];
        for (rate, (entity, shared)) in (1..).map(f64::from).zip(rising) {
            let body = encoded(&requests::quota(entity, "controller_mutation_rate", Some(rate)));
            leader.request(
                "User:admin",
                AlterClientQuotasRequest::KEY,
                AlterClientQuotasRequest::VERSIONS.max,
                body,
                0,
            );
            let quota = find(&leader, "User:ada", "app").unwrap();
            assert_eq!((quota.rate, quota.burst), (rate, 11.0 * rate), "{entity:?}");
            let shares = |principal, client| find(&leader, principal, client).unwrap().bucket == quota.bucket;
            assert_eq!((shares("User:bob", "app"), shares("User:ada", "other")), shared, "{entity:?}");
        }
    }

    #[test]
    fn a_bucket_refills_at_its_rate_and_other_clients_do_not_push_its_debt_out() {
        let quota = |name: usize| Quota { rate: 2.0, burst: 22.0, bucket: name.to_be_bytes().to_vec() };
        let mut buckets = Buckets::default();
        let start = Instant::now();
        buckets.spend(&quota(0), 30, start);
        (1..=BUCKETS + 1).for_each(|other| buckets.spend(&quota(other), 1, start));
        assert_eq!(buckets.0.len(), BUCKETS);
        let tokens = [0, 5, 100].map(|seconds| buckets.tokens(&quota(0), start + Duration::from_secs(seconds)));
        assert_eq!(tokens, [-8.0, 2.0, 22.0]);
    }
}
