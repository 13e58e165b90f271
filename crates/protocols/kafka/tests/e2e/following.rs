//! A cluster whose leader serves no brokers.

use node::NodeId;
use tokio::time::{sleep, timeout};

use crate::client::{Member, TEST_TIMEOUT};
use crate::stalled::{PAUSE, start_broker};

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_is_the_active_controller_if_the_leader_serves_no_brokers() {
    let settings = [("kafka.session_timeout", "10m"), ("kafka.fast_fencing", "false")];
    let members = Member::start_three_serving(1, &settings, |_| None).await;
    let first = Some(NodeId(1));
    let first_leads = || members.iter().all(|member| member.running.handle().status().leader == first);
    let served = async {
        loop {
            while !first_leads() {
                for member in &members {
                    _ = member.running.handle().transfer_leadership(first).await;
                }
                sleep(PAUSE).await;
            }
            start_broker(&members[1..]).await;
            // After a change of the leader, the answers prove nothing.
            if first_leads() {
                break;
            }
        }
    };
    timeout(TEST_TIMEOUT, served).await.unwrap();
}
