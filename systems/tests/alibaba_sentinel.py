"""An application with Alibaba's Sentinel takes its flow rules from a configuration, and listens for changes."""

import json
from urllib.parse import urlencode

from runner import CLIENTS, System, http, java, maven, start, wait_for

JARS = maven("com.alibaba.csp:sentinel-datasource-nacos:1.8.8")
SYSTEM = System("Alibaba Sentinel", "1.8.8", "nacos", [JARS])

RESOURCES = 500
CALLS = 6


def rules_url(trial):
    return f"http://{trial.addresses[trial.coordinator.leader()]}/nacos/v1/cs/configs?dataId=flow-rules&group=SENTINEL_GROUP"


def publish(trial, version):
    """Limits the concurrent calls of each resource, and returns the limits."""
    limits = [(resource + version) % CALLS for resource in range(RESOURCES)]
    rules = [{"resource": f"resource-{resource}", "grade": 0, "count": limit} for resource, limit in enumerate(limits)]
    assert http(rules_url(trial), urlencode({"content": json.dumps(rules)})) == "true"
    return limits


def run(trial):
    def wait_for_limits(limits):
        wait_for("the limits", lambda: json.loads(application.ask(f"{RESOURCES} {CALLS}")) == limits)

    trial.step("500 rules limit calls, and change")
    limits = publish(trial, 1)
    application = start("application", *java(JARS.class_path(), CLIENTS / "AlibabaSentinel.java", ",".join(trial.addresses)))
    wait_for_limits(limits)
    wait_for_limits(publish(trial, 2))

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    wait_for_limits(publish(trial, 3))

    trial.step("the application is killed")
    application.kill()
    # The client's copy on disk is now out of date.
    limits = publish(trial, 4)
    application.start()

    trial.step("all rules apply until they are deleted")
    wait_for_limits(limits)
    assert http(rules_url(trial), method="DELETE") == "true"
    wait_for_limits([CALLS] * RESOURCES)
