"""Ignite's nodes find each other through the coordinator, which also carries their announcements of new caches and failed nodes."""

from runner import CLIENTS, System, java, maven, start, wait_for

JARS = maven("org.apache.ignite:ignite-zookeeper:2.17.0")
SYSTEM = System("Ignite", "2.17.0", "zookeeper", [JARS])

OPENED = ("java.io", "java.lang", "java.lang.invoke", "java.nio", "java.util", "java.util.concurrent", "java.util.concurrent.atomic")
OPENED += ("java.util.concurrent.locks", "java.time", "jdk.internal.access", "jdk.internal.misc", "sun.nio.ch")


def start_node(trial, name):
    flags = ["-DIGNITE_UPDATE_NOTIFIER=false", *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED)]
    node = start(name, *java(JARS.class_path(), *flags, CLIENTS / "IgniteNode.java", ",".join(trial.addresses), name))
    node.expect("the node has joined")
    return node


def run(trial):
    trial.step("two nodes join and fill a cache")
    first, second = start_node(trial, "first"), start_node(trial, "second")
    assert second.ask("nodes") == "[first, second]"
    assert first.ask("fill orders 1000") == "1000"
    assert second.ask("intact orders 1000") == "1000"

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    assert second.ask("fill invoices 1000") == "1000"
    assert first.ask("intact invoices 1000") == "1000"

    trial.step("the oldest node is killed, and a new one joins")
    first.kill()
    wait_for("the node to leave", lambda: second.ask("nodes") == "[second]")
    third = start_node(trial, "third")
    assert third.ask("nodes") == "[second, third]"
    assert third.ask("fill payments 1000") == "1000"

    trial.step("all entries are intact")
    for cache in ("orders", "invoices", "payments"):
        assert second.ask(f"intact {cache} 1000") == third.ask(f"intact {cache} 1000") == "1000"
