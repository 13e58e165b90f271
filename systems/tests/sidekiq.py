"""A producer and a worker of Sidekiq ask the coordinator for the Redis master that holds their queue."""

import json
from pathlib import Path

from runner import CLIENTS, System, debian, start, wait_for
from runner.coordinators import REDIS
from runner.replica_set import ReplicaSet

RUBY = debian("ruby-sidekiq=6.4.1*", "ruby3.1=3.1.*", "libruby3.1=3.1.*")
SYSTEM = System("Sidekiq", "6.4.1", "sentinel", [RUBY, REDIS])


def folders(*patterns):
    """The machine's folders follow the unpacked ones, because a dependency that the machine has is not unpacked."""
    return ":".join(str(folder) for root in (RUBY.folder, Path("/")) for pattern in patterns for folder in root.glob(pattern))


def run(trial):
    def check_results(count):
        wait_for(f"{count} results", lambda: len(json.loads(producer.ask("results"))) >= count)
        assert json.loads(producer.ask("results")) == {str(number): number**2 for number in range(count)}

    trial.step("a worker runs jobs")
    redis = ReplicaSet(trial)
    env = {
        **redis.env,
        "LD_LIBRARY_PATH": folders("usr/lib/*-linux-gnu"),
        "RUBYLIB": folders("usr/lib/ruby/vendor_ruby", "usr/lib/ruby/3.1.0", "usr/lib/*/ruby/3.1.0"),
        "GEM_PATH": folders("usr/share/rubygems-integration/*", "usr/lib/ruby/gems/3.1.0"),
    }
    ruby = RUBY / "usr/bin/ruby3.1"
    jobs = CLIENTS / "sidekiq_jobs.rb"
    producer = start("producer", ruby, jobs, env=env)
    worker = start("worker", ruby, RUBY / "usr/bin/sidekiq", "--require", jobs, "--concurrency", 2, env=env)
    producer.ask("add 0 50")
    check_results(50)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("a restarted worker finds the Redis master")
    worker.kill()
    worker.start()
    worker.expect("Running in ruby")
    producer.ask("add 50 100")
    check_results(100)

    trial.step("the Redis master is killed while jobs wait")
    producer.ask("delay 100 150")
    redis.kill_master()
    producer.ask("promote")
    producer.ask("add 150 200")

    trial.step("all jobs have their results")
    check_results(200)
