//! Pushes of instance lists: to subscribers that do not read, and after changes that leave a list as it is.

use serde_json::{Value, json};

use crate::client::{Payload, Transport};
use crate::naming::{LONG_SESSIONS, batch, hosts, pushed, registration, subscription};
use crate::{Client, Member, within};

/// Two lists of [`large`] fill the room of large lists, and 13 the whole budget.
const BUDGET_BYTES: usize = 4 << 20;

fn large(instances: u16) -> Value {
    let mut request = batch("orders", 1..instances + 1);
    for instance in request["instances"].as_array_mut().unwrap() {
        instance["metadata"] = json!({ "key": "x".repeat(8000) });
    }
    request
}

#[tokio::test]
async fn subscribers_that_do_not_read_hold_up_no_answer_and_no_other_subscriber() {
    let keys = [LONG_SESSIONS[0], ("nacos.unread_timeout", "1h"), ("nacos.keepalive_interval", "1h")];
    let member = Member::with_memory(&keys, BUDGET_BYTES).await;
    let mut reader = Client::connect(&member, "naming").await;
    let mut stalled = Vec::new();
    for (instances, subscribers) in [(40, 13), (41, 1), (42, 1), (43, 0)] {
        reader.ok("BatchInstanceRequest", large(instances)).await;
        for _ in 0..subscribers {
            let transport = Transport::with_window(&member.grpc_address, Some(32 << 10)).await;
            let (sender, pushes) = transport.stream().await.unwrap();
            sender.send(Payload::new("ConnectionSetupRequest", &"{}")).unwrap();
            let answer = transport.call(Payload::new("SubscribeServiceRequest", &subscription("orders", ""))).await;
            assert_eq!(answer.unwrap().body["serviceInfo"]["hosts"].as_array().unwrap().len(), usize::from(instances));
            stalled.push((transport, sender, pushes));
        }
        reader.ok("SubscribeServiceRequest", subscription("orders", "")).await;
        pushed(&mut reader, &(1..=u64::from(instances)).collect::<Vec<_>>()).await;
        assert_eq!(hosts(&reader, "orders").await.len(), usize::from(instances));
    }
    let held: usize = member.handle().memory().uses().values().map(|used| used.bytes).sum();
    assert!(held < BUDGET_BYTES / 2, "{held}");

    // Each gets the last list, or an error after which a client connects again.
    for (_transport, sender, mut pushes) in stalled {
        while let Ok(push) = within(pushes.message()).await {
            let push = push.unwrap().read();
            if push.body["serviceInfo"]["hosts"].as_array().unwrap().len() == 43 {
                break;
            }
            sender.send(push.acknowledgement()).unwrap();
        }
    }
}

#[tokio::test]
async fn a_list_is_pushed_although_the_cache_has_no_room_for_it() {
    let member = Member::alone(&[LONG_SESSIONS[0], ("nacos.list_cache_bytes", "1KiB")]).await;
    let mut client = Client::connect(&member, "naming").await;
    client.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    client.ok("BatchInstanceRequest", large(3)).await;
    pushed(&mut client, &[1, 2, 3]).await;
}

#[tokio::test]
async fn a_second_connection_with_the_same_instance_causes_no_push() {
    let member = Member::alone(LONG_SESSIONS).await;
    let mut client = Client::connect(&member, "naming").await;
    let moved = Client::connect(&member, "naming").await;
    client.ok("InstanceRequest", registration("orders", 80)).await;
    for (service, ports) in [("orders", &[80][..]), ("stock", &[])] {
        client.ok("SubscribeServiceRequest", subscription(service, "")).await;
        pushed(&mut client, ports).await;
    }
    // Pushes come in the order of the changes, or of the names.
    for service in ["orders", "stock"] {
        moved.ok("InstanceRequest", registration(service, 80)).await;
    }
    assert_eq!(client.push().await.body["serviceInfo"]["name"], "stock");
}
