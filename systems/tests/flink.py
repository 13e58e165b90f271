"""Two JobManagers and a TaskManager: ZooKeeper elects the leading JobManager, and holds the pointers to the job and its checkpoints."""

import json
from pathlib import Path

from runner import CLIENTS, System, call, http, java, maven, start, wait_for, write

JARS = maven("org.apache.flink:flink-clients:1.20.3", "org.slf4j:slf4j-simple:1.7.36")
SYSTEM = System("Flink", "1.20.3", "zookeeper", [JARS])
ELECTED = "was granted leadership"


def configure(trial):
    write("conf/config.yaml", f"""
        high-availability.type: zookeeper
        high-availability.storageDir: file://{Path.cwd()}/storage
        high-availability.zookeeper.quorum: {",".join(trial.addresses)}
        high-availability.zookeeper.client.session-timeout: 20 s
        # By default, Flink restarts the job whenever a connection to any ZooKeeper breaks.
        high-availability.zookeeper.client.tolerate-suspended-connections: true
        execution.target: remote
        execution.checkpointing.dir: file://{Path.cwd()}/checkpoints
        execution.checkpointing.interval: 1 s
        pekko.ask.timeout: 120 s
        jobmanager.rpc.address: localhost
        rest.address: localhost
        taskmanager.host: localhost
        # The start scripts compute these values, but are not among the jars.
        taskmanager.cpu.cores: 1
        taskmanager.memory.framework.heap.size: 128m
        taskmanager.memory.framework.off-heap.size: 128m
        taskmanager.memory.task.heap.size: 128m
        taskmanager.memory.task.off-heap.size: 0m
        taskmanager.memory.managed.size: 16m
        taskmanager.memory.network.min: 16m
        taskmanager.memory.network.max: 16m
        taskmanager.memory.jvm-metaspace.size: 256m
        taskmanager.memory.jvm-overhead.min: 192m
        taskmanager.memory.jvm-overhead.max: 192m
        taskmanager.numberOfTaskSlots: 1
    """)


def flink(*arguments):
    opens = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
    return java(f"classes:{JARS.class_path()}", *opens, *arguments)


def start_server(name, main, *arguments):
    return start(name, *flink(f"org.apache.flink.runtime.{main}", "--configDir", "conf", *arguments))


def committed():
    """A file loses the dot before its name when a checkpoint completes."""
    return sorted(int(line) for file in Path("output").glob("*/part-*") for line in file.read_text().split())


def wait_for_checkpoints(job_url):
    """Waits for three more checkpoints and more output, and returns the job's latest checkpoints."""
    def statistics():
        return json.loads(http(f"{job_url}/checkpoints"))

    checkpoints = wait_for("the job", statistics)["counts"]["completed"]
    wait_for("three more checkpoints", lambda: statistics()["counts"]["completed"] >= checkpoints + 3)
    records = len(committed())
    wait_for("more output", lambda: len(committed()) > records)
    return statistics()["latest"]


def run(trial):
    trial.step("a streaming job writes files and checkpoints")
    configure(trial)
    call("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", JARS.class_path(), "-d", "classes", CLIENTS / "FlinkJob.java")
    managers = {port: start_server(f"jobmanager{port}", "entrypoint.StandaloneSessionClusterEntrypoint", f"-Drest.port={port}") for port in (8081, 8082)}
    start_server("taskmanager", "taskexecutor.TaskManagerRunner")
    [leader] = wait_for("a leading JobManager", lambda: [port for port, manager in managers.items() if ELECTED in manager.output()])
    [standby] = managers.keys() - {leader}
    managers[standby].expect("Starting resource manager service")
    job = call(*flink("FlinkJob", "conf", Path("output").absolute())).split()[-1]
    urls = {port: f"http://127.0.0.1:{port}/jobs/{job}" for port in managers}
    wait_for_checkpoints(urls[leader])

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    checkpoint = wait_for_checkpoints(urls[leader])["completed"]["id"]
    assert ELECTED not in managers[standby].output()

    trial.step("the leading JobManager is killed")
    managers[leader].kill()
    managers[standby].expect("Restoring job")
    assert wait_for_checkpoints(urls[standby])["restored"]["id"] >= checkpoint

    trial.step("each record is written exactly once")
    http(urls[standby], method="PATCH")
    wait_for("the job's end", lambda: json.loads(http(urls[standby]))["state"] == "CANCELED")
    numbers = committed()
    assert numbers == list(range(numbers[-1] + 1)), numbers
