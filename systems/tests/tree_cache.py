"""Curator's TreeCache follows many nodes with long names, such as those of Dubbo 2. It hides a refused watch, so the test counts the nodes."""

from runner import CLIENTS, System, java, maven, start, wait_for
from runner.neighbour import neighbour

JARS = maven("org.apache.curator:curator-recipes:5.9.0")
SYSTEM = System("Curator's TreeCache", "5.9.0", "zookeeper", [JARS])

NODES = "40000"


def run(trial):
    # The names of all children are one response of 20 MB.
    command = java(JARS.class_path("logback-*"), "-Djute.maxbuffer=33554432", CLIENTS / "CachedTree.java", heap="768m")
    client = start("client", *command, ",".join(trial.addresses), NODES)

    trial.step("40,000 nodes with names of 500 bytes are cached")
    client.ask("create first")
    with neighbour(trial):
        client.ask("cache")
    assert client.ask("count first") == NODES

    trial.step("the coordinator's leader is killed, and then the client's server")
    trial.kill_leader()
    trial.restart_servers()
    server = client.ask("server")
    trial.kill_server(trial.addresses.index(server))
    trial.coordinator.wait_until_ready()
    wait_for("another server", lambda: client.ask("server") in set(trial.addresses) - {server})

    trial.step("a change of each node reaches the cache")
    with neighbour(trial):
        client.ask("set second")
        wait_for("all changes", lambda: client.ask("count second") == NODES)
