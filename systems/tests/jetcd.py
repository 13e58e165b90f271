"""Two Java applications use the coordinator by jetcd: one holds a lock and leads an election, and the other watches its transactions."""

from runner import CLIENTS, System, java, maven, start, wait_for

JARS = maven("io.etcd:jetcd-core:0.8.5")
SYSTEM = System("jetcd", "0.8.5", "etcd", [JARS])


def run(trial):
    def check_events(count):
        wait_for(f"{count} events", lambda: f"value{count - 1}" in second.ask("events"))
        assert second.ask("events").split() == [f"value{number}" for number in range(count)]

    trial.step("transactions, a watch, a lock and an election work")
    command = java(JARS.class_path(), CLIENTS / "JetcdClient.java", ",".join(f"http://{address}" for address in trial.addresses))
    first, second = (start(name, *command, name) for name in ("first", "second"))
    second.ask("watch")
    lock = first.ask("lead")
    assert first.ask("create 0 50") == "50"
    assert second.ask("create 0 50") == "0"
    check_events(50)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    assert first.ask("create 50 100") == "50"
    check_events(100)
    renewals = first.ask("renewals")
    wait_for("a renewal of the lease", lambda: first.ask("renewals") != renewals)
    assert second.ask("leader") == "first"
    assert second.ask("locks") == lock

    trial.step("the lock's holder is killed")
    first.kill()
    lock = second.ask("lead")
    assert second.ask("leader") == "second"
    assert second.ask("locks") == lock
    assert second.ask("create 100 150") == "50"

    trial.step("all keys and events are intact")
    check_events(150)
    assert second.ask("values") == second.ask("events")
