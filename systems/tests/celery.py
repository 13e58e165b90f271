"""A producer and workers of Celery ask the coordinator for the Redis master that holds their queues and results."""

import json

from runner import CLIENTS, System, pip, start, wait_for
from runner.coordinators import REDIS
from runner.replica_set import ReplicaSet

PYTHON = pip("celery[redis]==5.7.0", "redis==8.2.0")
SYSTEM = System("Celery", "5.7.0", "sentinel", [PYTHON, REDIS])


def run(trial):
    def start_client(name, *arguments):
        return start(name, PYTHON / "python", CLIENTS / "celery_tasks.py", *arguments, env=redis.env)

    def start_worker(queue):
        return start_client(f"worker-{queue}", "worker", "--concurrency=1", "--loglevel=info", f"--queues={queue}", f"--hostname={queue}")

    def check_results(count):
        wait_for(f"{count} results", lambda: None not in json.loads(producer.ask(f"results {count}")))
        assert json.loads(producer.ask(f"results {count}")) == [number**2 for number in range(count)]

    trial.step("a worker runs tasks")
    redis = ReplicaSet(trial)
    producer, worker = start_client("producer"), start_worker("now")
    producer.ask("add now 0 50")
    check_results(50)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("a restarted worker finds the Redis master")
    worker.kill()
    worker.start()
    worker.expect(" ready.")
    producer.ask("add now 50 100")
    check_results(100)

    trial.step("the Redis master is killed while tasks wait")
    producer.ask("add later 100 150")
    redis.kill_master()
    start_worker("later")
    producer.ask("add now 150 200")

    trial.step("all tasks have their results")
    check_results(200)
