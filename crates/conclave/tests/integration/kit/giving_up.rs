//! Clients of all protocols give up a write while their member has no leader.

use frontend::FrontEnd;
use frontend::definition::sample::{Sample, SampleAnswer};
use test_kit::{Cluster, Member, eventually};

use super::connection::Connection;
use super::protocols::FRONT_ENDS;

const VALUE_BYTES: usize = 100;

#[tokio::test(flavor = "multi_thread")]
async fn a_write_whose_client_has_given_up_is_not_applied_by_the_next_leader() {
    let cluster = FRONT_ENDS.iter().fold(Cluster::of(2), |cluster, protocol| cluster.serving(protocol, &[]));
    let mut members = cluster.start_array().await;
    // Kafka's requests go to the leader.
    members.sort_by_key(Member::is_leader);
    let [other, member] = members;
    let mut clients = Vec::new();
    for protocol in FRONT_ENDS {
        clients.push(writer(&member, protocol, "before").await);
    }

    let other = other.stop().await;
    member.until_alone().await;
    for mut client in clients {
        client.queue(Sample::Write { key: "given-up", bytes: VALUE_BYTES });
        client.closed(true).await.expect("the member notices that the client has left");
    }

    let members = [member, other.start().await];
    let leader = eventually("a leader", async || members.iter().find(|member| member.is_leader())).await;
    for protocol in FRONT_ENDS {
        let mut client = writer(leader, protocol, "after").await;
        let answer =
            client.ask(Sample::Read { key: "given-up", bytes: VALUE_BYTES }).await.expect("the member answers");
        assert_eq!(answer, Some(SampleAnswer::Missing), "{}", protocol.name);
    }
}

/// A new connection that has written this key.
async fn writer(member: &Member, protocol: &FrontEnd, key: &str) -> Connection {
    let planned = member.plan.front_ends.iter().find(|planned| planned.front_end.name == protocol.name);
    let address = planned.expect("it is served").addresses[0].parse().expect("it is an address");
    let attempt = async || {
        let mut connection = Connection::connect_to(address, protocol, None, 0).await?;
        for request in [Sample::Opening, Sample::Write { key, bytes: VALUE_BYTES }] {
            let answer = connection.ask(request).await?;
            anyhow::ensure!(answer == Some(SampleAnswer::Done), "{request:?} is answered with {answer:?}");
        }
        anyhow::Ok(connection)
    };
    eventually(&format!("the write of {key} by {}", protocol.name), attempt).await
}
