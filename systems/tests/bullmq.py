"""A producer and a worker of BullMQ ask the coordinator for the Redis master that holds their queue."""

import json

from runner import CLIENTS, System, npm, start, wait_for
from runner.coordinators import REDIS
from runner.replica_set import ReplicaSet

MODULES = npm("bullmq@6.9.0", "ioredis@6.2.0")
SYSTEM = System("BullMQ", "6.9.0", "sentinel", [MODULES, REDIS])


def run(trial):
    def check_results(count):
        wait_for(f"{count} results", lambda: len(json.loads(producer.ask("results"))) >= count)
        assert json.loads(producer.ask("results")) == {str(number): number**2 for number in range(count)}

    trial.step("a worker runs jobs")
    redis = ReplicaSet(trial)
    env = {**redis.env, "NODE_PATH": str(MODULES / "node_modules")}
    producer, worker = (start(role, "node", CLIENTS / "bullmq_jobs.mjs", role, env=env) for role in ("producer", "worker"))
    producer.ask("add 0 50")
    check_results(50)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("a restarted worker finds the Redis master")
    worker.kill()
    worker.start()
    producer.ask("add 50 100")
    check_results(100)

    trial.step("the Redis master is killed while jobs wait")
    producer.ask("delay 100 150")
    redis.kill_master()
    producer.ask("promote")
    producer.ask("add 150 200")

    trial.step("all jobs have their results")
    check_results(200)
