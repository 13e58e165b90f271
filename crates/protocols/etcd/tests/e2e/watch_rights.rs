//! Open watches beside a plain check of the rights, while a user's role and its permissions change.

use std::collections::BTreeSet;

use conclave_etcd::wire::authpb::Permission;
use conclave_etcd::wire::authpb::permission::Type;
use conclave_etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_etcd::wire::etcdserverpb::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::auth::with_token;
use super::{TestServer, create, events, next};

const KEYS: [&str; 3] = ["a", "b", "c"];
/// A key, and the end of its range or none.
type Range = (&'static str, &'static str);
const RANGES: [Range; 4] = [("a", ""), ("b", ""), ("a", "c"), ("b", "d")];

#[derive(Clone, Debug)]
enum Step {
    /// Grants the role this permission, or revokes it.
    TogglePermission(Range),
    /// Grants the user the role, or revokes it.
    ToggleRole,
    Watch(&'static str),
    Put(&'static str),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => select(&RANGES[..]).prop_map(Step::TogglePermission),
        1 => Just(Step::ToggleRole),
        6 => select(&KEYS[..]).prop_map(Step::Watch),
        6 => select(&KEYS[..]).prop_map(Step::Put),
    ]
}

struct Rights {
    has_role: bool,
    ranges: BTreeSet<Range>,
}

impl Rights {
    fn allow(&self, key: &str) -> bool {
        self.has_role && self.ranges.iter().any(|&(start, end)| key == start || (start..end).contains(&key))
    }
}

struct OpenWatch {
    key: &'static str,
    /// The right was missing at some time since the last event. The server may not have seen that, if it is back.
    was_withdrawn: bool,
    responses: Streaming<WatchResponse>,
    _requests: mpsc::Sender<WatchRequest>,
}

async fn play(steps: Vec<Step>) {
    let live = TestServer::start().await;
    let (root, alice) = live.guard().await;
    let mut rights = Rights { has_role: true, ranges: [RANGES[0]].into() };
    let mut watches: Vec<OpenWatch> = Vec::new();

    for step in steps {
        match step {
            Step::TogglePermission(range @ (key, end)) if rights.ranges.remove(&range) => {
                let request =
                    AuthRoleRevokePermissionRequest { role: "role".into(), key: key.into(), range_end: end.into() };
                live.auth().role_revoke_permission(with_token(&root, request)).await.unwrap();
            }
            Step::TogglePermission(range @ (key, end)) => {
                let perm = Some(Permission { perm_type: Type::Read.into(), key: key.into(), range_end: end.into() });
                let request = AuthRoleGrantPermissionRequest { name: "role".into(), perm };
                live.auth().role_grant_permission(with_token(&root, request)).await.unwrap();
                rights.ranges.insert(range);
            }
            Step::ToggleRole if rights.has_role => {
                let request = AuthUserRevokeRoleRequest { name: "alice".into(), role: "role".into() };
                live.auth().user_revoke_role(with_token(&root, request)).await.unwrap();
                rights.has_role = false;
            }
            Step::ToggleRole => {
                let request = AuthUserGrantRoleRequest { user: "alice".into(), role: "role".into() };
                live.auth().user_grant_role(with_token(&root, request)).await.unwrap();
                rights.has_role = true;
            }
            Step::Watch(key) => {
                let (requests, stream) = mpsc::channel(1);
                requests.send(create(key, 0)).await.unwrap();
                let request = with_token(&alice, ReceiverStream::new(stream));
                let mut responses = WatchClient::new(live.channel.clone()).watch(request).await.unwrap().into_inner();
                assert_eq!(next(&mut responses).await.canceled, !rights.allow(key), "{key}");
                if rights.allow(key) {
                    watches.push(OpenWatch { key, was_withdrawn: false, responses, _requests: requests });
                }
            }
            Step::Put(key) => {
                let put = PutRequest { key: key.into(), ..PutRequest::default() };
                let revision =
                    live.kv().put(with_token(&root, put)).await.unwrap().into_inner().header.unwrap().revision;
                let concerned: Vec<OpenWatch> = watches.extract_if(.., |watch| watch.key == key).collect();
                for mut watch in concerned {
                    let response = next(&mut watch.responses).await;
                    if response.canceled {
                        assert!(watch.was_withdrawn && response.events.is_empty(), "{response:?}");
                    } else {
                        assert!(rights.allow(key), "{response:?}");
                        assert_eq!(events(response)[0].kv.as_ref().unwrap().mod_revision, revision);
                        watches.push(OpenWatch { was_withdrawn: false, ..watch });
                    }
                }
            }
        }
        watches.iter_mut().for_each(|watch| watch.was_withdrawn |= !rights.allow(watch.key));
    }

    drop(watches);
    live.stop().await;
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3))]

    #[test]
    fn an_open_watch_gets_exactly_the_changes_that_its_user_may_read(steps in vec(step(), 200)) {
        tokio::runtime::Runtime::new().unwrap().block_on(play(steps));
    }
}
