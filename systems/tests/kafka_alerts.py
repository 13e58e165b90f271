"""Prometheus evaluates alerts for Kafka's controllers, with times cut to seconds, while two brokers use the members as their controllers."""

import json
import os
import signal
import time
from urllib.error import HTTPError

from runner import CLIENTS, System, call, http, java, maven, pip, start, wait_for, write
from runner.coordinators import SERVERS, address
from runner.delays import STRACE, SYNCS, slow_calls
from runner.neighbour import neighbour
from runner.prometheus import PROMETHEUS, Prometheus

JARS = maven("org.apache.kafka:kafka_2.13:4.4.0", "org.slf4j:slf4j-simple:1.7.36")
LIBRDKAFKA = pip("confluent-kafka==2.16.1")
SYSTEM = System("The alerts for Kafka's controllers", "4.4.0", "kafka", [PROMETHEUS, STRACE, JARS, LIBRDKAFKA])

ADMINS = [address("admin", server) for server in SERVERS]
STARTED = "Kafka Server started"
CONTROLLER = "kafka_controller_kafkacontroller"
UNCLEAN = "kafka_controller_controllerstats_uncleanleaderelections_total"
# The first three conditions are those of Strimzi's example rules and Grafana's kafka-observ-lib. The others are our own.
RULES = [
    {"alert": "NoActiveController", "expr": f"sum({CONTROLLER}_activecontrollercount) != 1", "for": "10s"},
    {"alert": "OfflinePartitions", "expr": f"sum({CONTROLLER}_offlinepartitionscount) > 0"},
    {"alert": "UncleanElection", "expr": f"sum(rate({UNCLEAN}[16s])) != 0", "for": "4s"},
    {"alert": "FencedBrokers", "expr": f"max({CONTROLLER}_fencedbrokercount) > 0", "for": "4s"},
    {"alert": "LeaderImbalance", "expr": f"max({CONTROLLER}_preferredreplicaimbalancecount) > 0", "for": "4s"},
    {"alert": "MetadataErrors", "expr": f"{CONTROLLER}_metadataerrorcount > 0"},
    {"alert": "MetadataLag", "expr": f"{CONTROLLER}_lastappliedrecordlagms > 10000"},
    {"alert": "ControllerChanges", "expr": f"max(increase({CONTROLLER}_newactivecontrollerscount[20s])) > 3"},
    {"alert": "HeartbeatTimeouts", "expr": f"increase({CONTROLLER}_timedoutbrokerheartbeatcount[16s]) > 0"},
]


def cluster(trial):
    return json.loads(http(f"http://{ADMINS[trial.coordinator.leader()]}/kafka/cluster"))


def start_broker(trial, number):
    folder = write(f"broker{number}/meta.properties", f"version=1\ncluster.id={cluster(trial)['cluster_id']}\nnode.id={number}\n").parent
    properties = f"""
        process.roles=broker
        node.id={number}
        log.dirs={folder}
        listeners=PLAINTEXT://127.0.0.1:{19090 + number}
        controller.quorum.bootstrap.servers={",".join(trial.addresses)}
        controller.listener.names=CONTROLLER
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
        initial.broker.registration.timeout.ms=300000
        log.cleaner.dedupe.buffer.size=2097152
    """
    return start(f"broker{number}", *java(JARS.class_path(), "kafka.Kafka", write(f"broker{number}.properties", properties)))


def no_fault(trial, prometheus, client):
    trial.step("no alert fires without brokers")
    prometheus.expect_quiet()

    trial.step("no alert fires while records are written")
    # A broker is fenced until it has started.
    prometheus.tolerate("FencedBrokers")
    brokers = [start_broker(trial, number) for number in (1, 2)]
    for broker in brokers:
        broker.expect(STARTED)
    prometheus.expect_quiet()
    with neighbour(trial):
        client.ask("create before")
        client.ask("send before kept")

    trial.step("no alert fires when the coordinator's leader is killed")
    trial.kill_leader()
    client.ask("create after")
    client.ask("send after kept")
    trial.restart_servers()
    # The metadata log is now quiet for longer than the allowed lag.
    prometheus.expect_quiet(scrapes=7)
    assert not prometheus.has_ever_fired("ControllerChanges") or cluster(trial)["epoch"] > 2
    return brokers


def dead_brokers(trial, prometheus, client, brokers):
    trial.step("alerts fire for a killed broker")
    brokers[0].kill()
    prometheus.expect("FencedBrokers", "LeaderImbalance")
    client.ask("send after lost")

    trial.step("alerts fire for offline partitions")
    brokers[1].kill()
    brokers[0].start()
    brokers[0].expect(STARTED)
    prometheus.expect("OfflinePartitions")

    trial.step("alerts fire for an unclean election that loses a record")
    for topic in "before", "after":
        client.ask(f"elect {topic}")
        assert client.ask(f"read {topic}") == "kept"
    brokers[1].start()
    prometheus.expect("UncleanElection")
    wait_for("both elections on each member", lambda: prometheus.values(UNCLEAN) == [2, 2, 2])
    brokers[1].expect(STARTED)
    prometheus.expect_quiet()


def failing_members(trial, prometheus, broker):
    trial.step("alerts fire for a heartbeat that waits for stalled disks")
    prometheus.tolerate("NoActiveController", "MetadataLag", "FencedBrokers")
    with slow_calls(trial.coordinator.servers, SYNCS, 10_000):
        # Only a heartbeat that changes the broker's state needs a commit.
        os.kill(broker.pid, signal.SIGTERM)
        prometheus.expect("HeartbeatTimeouts")

    trial.step("alerts fire for a lost quorum")
    # The other broker's session can end meanwhile.
    prometheus.tolerate("LeaderImbalance", "OfflinePartitions")
    trial.kill_leader()
    trial.kill_server(trial.coordinator.leader())
    prometheus.expect("NoActiveController", "MetadataLag")

    trial.step("alerts fire for repeated elections")
    trial.restart_servers()
    hand_over = [os.environ["CONCLAVE_BINARY"], "member", "lead", "--admin", ADMINS[0]]
    prometheus.expect("ControllerChanges", work=lambda: call(*hand_over, f"m{(trial.coordinator.leader() + 1) % 3 + 1}"))
    # The restarted members apply the unclean elections again, and must not count them.
    wait_for("no election on the restarted members", lambda: sorted(prometheus.values(UNCLEAN)) == [0, 0, 2])


def diverged_member(trial, prometheus):
    """Only a debug build can damage its own state."""
    follower = ADMINS[trial.coordinator.leader() - 1]
    try:
        http(f"http://{follower}/debug/damage", method="POST")
    except HTTPError as error:
        assert error.code == 404, error
        print("          MetadataErrors is not tested: that needs CONCLAVE_PROFILE=dev")
        return
    trial.step("alerts fire for a member whose state differs")
    configurations = f"http://{address('nacos', trial.coordinator.leader())}/nacos/v1/cs/configs"
    prometheus.expect("MetadataErrors", work=lambda: http(configurations, f"dataId=any&group=any&content={time.time()}"), instance=follower)


def run(trial):
    prometheus = Prometheus("kafka", ADMINS, "/metrics/kafka", RULES, raised_by_load={"ControllerChanges"})
    client = start("client", LIBRDKAFKA / "python", CLIENTS / "kafka_records.py", "127.0.0.1:19091,127.0.0.1:19092")
    brokers = no_fault(trial, prometheus, client)
    dead_brokers(trial, prometheus, client, brokers)
    failing_members(trial, prometheus, brokers[1])
    diverged_member(trial, prometheus)
    assert prometheus.untested <= {"MetadataErrors"}
