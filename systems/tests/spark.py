"""Two standalone masters of Spark elect the active one through the coordinator, and store their worker and application there."""

import json
from pathlib import Path

from runner import CLIENTS, System, http, java, maven, start, wait_for

JARS = maven("org.apache.spark:spark-core_2.13:4.0.1")
SYSTEM = System("Spark", "4.0.1", "zookeeper", [JARS])

MASTERS = "spark://127.0.0.1:7077,127.0.0.1:7078"


def start_spark(trial, name, *arguments):
    settings = {
        "deploy.recoveryMode": "ZOOKEEPER",
        "deploy.zookeeper.url": ",".join(trial.addresses),
        "master.rest.enabled": "false",
        "executor.memory": "512m",
        "executor.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData",
    }
    flags = [f"-Dspark.{key}={value}" for key, value in settings.items()]
    flags += [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.lang.invoke", "java.nio", "java.util", "sun.nio.ch")]
    env = {"SPARK_HOME": str(Path.cwd()), "SPARK_SCALA_VERSION": "2.13", "SPARK_LOCAL_IP": "127.0.0.1"}
    return start(name, *java(JARS.class_path(), *flags, *arguments, heap="512m"), env=env)


def start_master(trial, number):
    flags = ["--host", "127.0.0.1", "--port", 7077 + number, "--webui-port", 8080 + number]
    return start_spark(trial, f"master{number}", "org.apache.spark.deploy.master.Master", *flags)


def state(master):
    return json.loads(http(f"http://127.0.0.1:{8080 + master}/json/"))


def active_of(masters):
    """The active master, once the other stands by. A master exits when its connection breaks, and expects a supervisor to start it again."""
    for master in masters:
        if not master.is_running():
            master.expect("Leadership has been revoked")
            master.start()
    by_status = {state(number)["status"]: master for number, master in enumerate(masters)}
    return by_status.get("ALIVE") if "STANDBY" in by_status else None


def run(trial):
    sums = str([sum(range(remainder, 1000, 4)) for remainder in range(4)])

    trial.step("an application runs a job on a worker")
    # The worker starts executors with the jars of SPARK_HOME.
    Path("jars").symlink_to(JARS.folder)
    masters = [start_master(trial, 0)]
    wait_for("an active master", lambda: state(0)["status"] == "ALIVE")
    start_spark(trial, "worker", "org.apache.spark.deploy.worker.Worker", "--cores", 1, "--memory", "1g", "--webui-port", 8090, MASTERS)
    application = start_spark(trial, "application", CLIENTS / "SparkJob.java", MASTERS)
    assert application.ask("sum") == sums
    before = state(0)

    trial.step("the coordinator's leader is killed, and a second master joins")
    trial.kill_leader()
    masters.append(start_master(trial, 1))
    active = wait_for("an active master and a standby", lambda: active_of(masters))
    assert application.ask("sum") == sums

    trial.step("the active master is killed")
    active.kill()
    other = 1 - masters.index(active)
    wait_for("the other master to recover", lambda: state(other)["status"] == "ALIVE")

    trial.step("the worker and the application are recovered, and the job's result is the same")
    after = state(other)
    assert [(worker["id"], worker["state"]) for worker in after["workers"]] == [(before["workers"][0]["id"], "ALIVE")], after
    assert [(entry["id"], entry["state"]) for entry in after["activeapps"]] == [(before["activeapps"][0]["id"], "RUNNING")], after
    assert application.ask("sum") == sums
