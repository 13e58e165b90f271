//! Several members as the Sentinels of one set: the same answers and events, the loss of the quorum, and the reserved set.

use node::{MemberAddress, MembershipChange, NodeId};
use resp::Value;
use tokio::task::JoinSet;

use crate::client::{Client, columns, row};
use crate::member::Member;
use crate::{eventually, within};

/// Makes a member the leader, and waits until all members know it.
async fn lead(members: &[Member], leader: &Member) {
    // A new leader refuses the hand-over until it has heard from the successor.
    eventually("the hand-over", async || {
        leader.handle().transfer_leadership(Some(leader.id)).await.unwrap() == Ok(leader.id)
    })
    .await;
    for member in members {
        eventually("the new leader is known", async || member.handle().status().leader == Some(leader.id)).await;
        member.until_ready().await;
    }
}

#[tokio::test]
async fn only_the_leader_flags_the_master_of_a_set_that_it_cannot_reach_at_all() {
    let members = Member::ensemble(&[], [false; 3]).await;
    members[0].add_set("m").await;
    members[0]
        .edit("m", |topology| {
            topology.master.is_down = true;
            for replica in &mut topology.replicas {
                replica.is_down = true;
            }
        })
        .await;
    eventually("the leader flags the master", async || {
        let mut flags = Vec::new();
        for member in &members {
            flags.extend(columns(&member.client().await.call("SENTINEL MASTERS").await, "flags"));
        }
        flags.sort();
        flags == ["master", "master", "s_down,o_down,master,disconnected"]
    })
    .await;
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn every_member_publishes_the_same_events_and_answers_with_the_new_master() {
    let members = Member::ensemble(&[], [false; 3]).await;
    let mut subscribers = Vec::new();
    let mut clients = Vec::new();
    for member in &members {
        subscribers.push((member.subscriber("+s*").await, member.subscriber("[-+]sdown").await));
        clients.push(member.client().await);
    }
    members[0].add_set("m").await;
    members[1].edit("m", |topology| topology.replicas[1].is_down = true).await;
    members[2].switch("m").await;
    for client in &mut clients {
        assert_eq!(client.master("m").await, "127.0.0.2:0");
    }
    let replica = |number, master| format!("slave 127.0.0.{number}:0 127.0.0.{number} 0 @ m 127.0.0.{master} 0");
    for (all, down) in &mut subscribers {
        for expected in [
            format!("+slave {}", replica(2, 1)),
            format!("+slave {}", replica(3, 1)),
            format!("+sdown {}", replica(3, 1)),
            "+switch-master m 127.0.0.1 0 127.0.0.2 0".to_owned(),
            format!("+slave {}", replica(1, 2)),
            format!("+slave {}", replica(3, 2)),
        ] {
            assert_eq!(all.event().await, expected);
        }
        assert_eq!(down.event().await, format!("+sdown {}", replica(3, 1)));
    }
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_tool_may_send_its_commands_to_every_member_and_each_names_the_others() {
    let members = Member::ensemble(&[], [false; 3]).await;
    let mut all = Vec::new();
    for member in &members {
        let mut client = member.client().await;
        client.ok("SENTINEL MONITOR m 127.0.0.1 0 2").await;
        client.ok("SENTINEL SET m parallel-syncs 4").await;
        let id = client.call("SENTINEL MYID").await.as_str().unwrap().to_owned();
        all.push(format!("{id} {id} {} sentinel 0 ? 0", member.address.replace(':', " ")));
    }
    for (place, member) in members.iter().enumerate() {
        let mut client = member.client().await;
        let mut others = all.clone();
        others.remove(place);
        let shown = "name runid ip port flags last-hello-message voted-leader voted-leader-epoch";
        assert_eq!(columns(&client.call("SENTINEL SENTINELS m").await, shown), others);
        assert_eq!(columns(&client.call("SENTINEL MASTERS").await, "num-other-sentinels parallel-syncs"), ["2 4"]);
        let quorum = Value::simple("OK 3 usable Sentinels. Quorum and failover authorization can be reached");
        assert_eq!(client.call("SENTINEL CKQUORUM m").await, quorum);
    }
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_member_without_a_quorum_answers_from_its_last_state() {
    let [last, one, other] = Member::ensemble(&[], [true; 3]).await;
    last.add_set("m").await;
    tokio::join!(one.stop(), other.stop());
    last.until_alone().await;
    // `sentinel.read_timeout` is an hour, so these reads do not wait for it.
    let mut client = last.client().await;
    assert_eq!(client.master("m").await, "127.0.0.1:0");
    assert_eq!(columns(&client.call("SENTINEL MASTERS").await, "name flags"), ["m master", "conclave master"]);
    assert_eq!(columns(&client.call("SENTINEL SENTINELS m").await, "flags"), ["s_down,sentinel,disconnected"; 2]);
    client.refused("SENTINEL CKQUORUM m", "NOQUORUM 1 usable Sentinels. ").await;
    last.stop().await;
}

#[tokio::test]
async fn the_reserved_set_follows_the_leader_on_every_member() {
    let members = Member::ensemble(&[("sentinel.lock_set", "locks")], [true, true, false]).await;
    lead(&members, &members[0]).await;
    let mut listeners = Vec::new();
    for member in &members {
        let mut client = member.client().await;
        assert_eq!(client.master("locks").await, members[0].lock_address());
        listeners.push((client, member.subscriber("+switch-master").await));
    }
    // The third member has no port for locks, so the first one stands in.
    for (leader, old, new) in [(1, 0, 1), (2, 1, 0)] {
        lead(&members, &members[leader]).await;
        let old = members[old].lock_address();
        let new = members[new].lock_address();
        for (client, subscriber) in &mut listeners {
            assert_eq!(subscriber.event().await, format!("+switch-master locks {old} {new}").replace(':', " "));
            assert_eq!(client.master("locks").await, new);
        }
    }
    let mut client = members[2].client().await;
    let shown = "flags num-slaves num-other-sentinels quorum";
    assert_eq!(row(&client.call("SENTINEL MASTER locks").await, shown), "master 0 2 2");
    assert_eq!(client.call("SENTINEL REPLICAS locks").await, Value::Array(Vec::new()));
    for verb in ["MONITOR locks 127.0.0.1 0 2", "SET locks quorum 1", "REMOVE locks", "FAILOVER locks"] {
        client.refused(&format!("SENTINEL {verb}"), "ERR the set locks is reserved").await;
    }
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_new_member_is_announced_as_a_sentinel() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    let mut subscriber = member.subscriber("+sentinel").await;
    let address = test_kit::free_address();
    let client = [("sentinel".to_owned(), address.clone())].into();
    let added = MemberAddress { id: NodeId(2), name: "m2".into(), peer: test_kit::free_address(), client, priority: 0 };
    within(member.handle().change_members(MembershipChange::Add { member: added, learner: true }))
        .await
        .unwrap()
        .unwrap();
    let event = subscriber.event().await;
    let end = format!(" {} @ m 127.0.0.1 0", address.replace(':', " "));
    assert!(event.starts_with("+sentinel sentinel ") && event.ends_with(&end), "{event}");
    member.stop().await;
}

#[tokio::test]
async fn a_leader_without_the_port_is_no_problem_because_a_follower_monitors() {
    let members = Member::first_unlisted().await;
    lead(&members, &members[0]).await;
    members[1].add_set("m").await;
    let mut client = members[1].client().await;
    eventually("the check of the quorum passes", async || !client.call("SENTINEL CKQUORUM m").await.is_error()).await;
    let problems = members[1].view.summary().problems;
    assert!(problems.iter().all(|problem| !problem.is_of_cluster), "{problems:?}");
    for member in members {
        member.stop().await;
    }
}

/// After a failover, each new connection of redis-py asks for all sets.
#[tokio::test]
async fn clients_that_ask_for_all_sets_at_once_wait_for_memory_and_stay_connected() {
    const SETS: usize = 100;
    const ROUNDS: usize = 50;
    let member = Member::with_memory(1 << 20).await;
    let mut first = member.client().await;
    for number in 0..SETS {
        first.ok(&format!("SENTINEL MONITOR {number:01000} 127.0.1.{number} 0 2")).await;
    }
    let mut clients = Vec::new();
    for _ in 0..8 {
        let mut client = member.client().await;
        // The replies exceed the buffers of the socket.
        for _ in 0..ROUNDS {
            client.send("SENTINEL MASTERS").await;
        }
        clients.push(client);
    }
    eventually("a client waits for memory", async || {
        member.handle().memory().uses().values().any(|used| used.waits > 0)
    })
    .await;
    let read = |mut client: Client| async move {
        for _ in 0..ROUNDS {
            assert_eq!(client.receive().await.as_array().map(<[Value]>::len), Some(SETS));
        }
    };
    clients.into_iter().map(read).collect::<JoinSet<()>>().join_all().await;
    member.stop().await;
}
