//! A cluster whose leader serves no brokers.

use node::NodeId;
use test_kit::eventually;

use crate::client::{Member, cluster};
use crate::stalled::start_broker;

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_is_the_active_controller_if_the_leader_serves_no_brokers() {
    let settings = [("kafka.session_timeout", "10m"), ("kafka.fast_fencing", "false")];
    let mut cluster = cluster(3, &settings).quick_elections();
    cluster.plans[0].front_ends.clear();
    cluster.advertise(0, "kafka", None);
    let [one, two, three] = cluster.start_array().await;
    let handles = [one.handle(), two.handle(), three.handle()];
    let first = Some(NodeId(1));
    let controllers = [two, three].map(Member::new);
    let first_leads = || handles.iter().all(|handle| handle.status().leader == first);
    eventually("a broker starts while the first member leads", async || {
        if !first_leads() {
            for handle in &handles {
                _ = handle.transfer_leadership(first).await;
            }
            return false;
        }
        start_broker(&controllers).await;
        // After a change of the leader, the answers prove nothing.
        first_leads()
    })
    .await;
}
