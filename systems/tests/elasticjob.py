"""Three workers of ElasticJob share a scheduled job. They elect a leader through the coordinator, and it assigns the shards there."""

import re
from pathlib import Path

from runner import CLIENTS, System, call, java, maven, start, wait_for, write

JARS = maven("org.apache.shardingsphere.elasticjob:elasticjob-lite-core:3.0.4", "org.slf4j:slf4j-simple:1.7.36")
SYSTEM = System("ElasticJob", "3.0.4", "zookeeper", [JARS])
SHARDS = 6
HOST = "192.0.2.1"


def start_worker(trial, number):
    return start(f"worker{number}", *java(JARS.class_path("logback-*"), CLIENTS / "ElasticJobWorker.java", ",".join(trial.addresses), SHARDS))


def instance(worker):
    return f"{HOST}@-@{worker.pid}"


def handled(worker):
    return [int(number) for number in re.findall(r"^handled (\d+)$", worker.output(), re.MULTILINE)]


def add_orders(numbers):
    for number in numbers:
        write(f"orders/{number % SHARDS}/{number}", "")


def wait_for_orders():
    wait_for("the end of all orders", lambda: not any(Path("orders").glob("*/*")))


def wait_for_equal_shares(workers):
    owners = sorted(map(instance, workers * (SHARDS // len(workers))))
    wait_for("equal shares", lambda: sorted(workers[0].ask(f"sharding/{shard}/instance") for shard in range(SHARDS)) == owners)


def add_worker(trial, workers):
    """The leader must be held in its job, because ElasticJob overlooks a worker that joins while it assigns shards."""
    leader = workers[0]
    workers.append(start_worker(trial, len(workers)))
    wait_for("all workers", lambda: all(leader.ask(f"instances/{instance(worker)}") != "null" for worker in workers))
    wait_for("the leader to notice the change", lambda: leader.ask("leader/sharding/necessary") != "null")
    leader.ask("release")
    wait_for_equal_shares(workers)


def run(trial):
    trial.step("two workers share a job")
    # ElasticJob names a worker by its address, and ignores the loopback interface.
    call("ip", "-batch", "-", stdin=f"link add near type veth peer name far\naddress add {HOST} dev near\nlink set near up\nlink set far up\n")
    for shard in range(SHARDS):
        Path(f"orders/{shard}").mkdir(parents=True)
    leader = start_worker(trial, 0)
    workers = [leader]
    leader.ask("hold")
    add_worker(trial, workers)
    add_orders(range(60))
    wait_for_orders()
    assert [len(handled(worker)) for worker in workers] == [30, 30]

    trial.step("the coordinator's leader is killed")
    leader.ask("hold")
    trial.kill_leader()

    trial.step("a third worker gets its share")
    add_worker(trial, workers)
    add_orders(range(60, 120))
    wait_for_orders()
    assert handled(workers[2])

    trial.step("the leading worker is killed while its job runs")
    survivors = workers[1:]
    assert leader.ask("leader/election/instance") == instance(leader)
    leader.ask("hold")
    leader.kill()
    add_orders(range(120, 180))
    wait_for_orders()
    wait_for_equal_shares(survivors)
    assert survivors[0].ask("leader/election/instance") in map(instance, survivors)

    trial.step("all orders are handled")
    # A failover may run a shard twice.
    assert {number for worker in workers for number in handled(worker)} == set(range(180))
