"""Two Seata servers register as a service, an application finds them there, and all three read their settings from a configuration."""

from pathlib import Path
from urllib.parse import urlencode

from runner import CLIENTS, System, http, java, maven, start, wait_for

JARS = maven("io.seata:seata-server:1.8.0 !org.slf4j:slf4j-log4j12", "io.seata:seata-tm:1.8.0", "io.seata:seata-rm:1.8.0", "org.slf4j:slf4j-api:1.7.36")
SYSTEM = System("Seata", "1.8.0", "nacos", [JARS])

# Seata refuses to announce 127.0.0.1.
HOST = "127.0.0.2"
FIRST, SECOND = f"{HOST}:8091", f"{HOST}:8092"


def publish(trial, cluster):
    """Sends the application's transactions to this cluster of Seata, and names the folder of the next server."""
    content = f"service.vgroupMapping.orders={cluster}\nstore.file.dir=store-{cluster}\n"
    form = urlencode({"dataId": "seata.properties", "group": "SEATA_GROUP", "content": content})
    assert http(f"http://{trial.addresses[trial.coordinator.leader()]}/nacos/v1/cs/configs", form) == "true"


def properties(trial, prefix):
    keys = {"type": "nacos", "nacos.serverAddr": ",".join(trial.addresses), "nacos.group": "SEATA_GROUP"}
    return [f"-D{prefix}{use}.{key}={value}" for use in ("registry", "config") for key, value in keys.items()]


def start_server(trial, number, cluster):
    flags = [*properties(trial, "seata."), f"-Dseata.registry.nacos.cluster={cluster}", f"-Dserver.port={7090 + number}"]
    flags += ["--add-opens=java.base/java.lang=ALL-UNNAMED"]
    class_path = JARS.class_path("servlet-api-*")
    server = start(f"seata{number}", *java(class_path, *flags, "io.seata.server.ServerApplication", "-h", HOST, "-p", 8090 + number, "-n", number))
    server.expect("seata server started")
    assert Path(f"store-{cluster}").is_dir(), "the server has not read its settings"
    return server


def run(trial):
    def work_on(server):
        """Ends ten transactions on this server, and returns ten open ones."""
        wait_for(f"the application to find {server}", lambda: application.ask("servers") == f"[{server}]")
        transactions = [application.ask("begin") for _ in range(20)]
        assert all(transaction.startswith(server) for transaction in transactions), transactions
        finish(transactions[:10])
        return transactions[10:]

    def finish(transactions):
        for transaction in transactions[0::2]:
            assert application.ask(f"commit {transaction}") == "Committed"
        for transaction in transactions[1::2]:
            assert application.ask(f"rollback {transaction}") == "Rollbacked"

    trial.step("transactions commit and roll back")
    publish(trial, "east")
    first = start_server(trial, 1, "east")
    class_path = JARS.class_path("seata-spring*", "seata-server*", "logback-*")
    application = start("application", *java(class_path, *properties(trial, ""), CLIENTS / "Seata.java"))
    before = work_on(FIRST)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    finish(before)

    trial.step("a changed setting moves the application to a new server")
    publish(trial, "west")
    second = start_server(trial, 2, "west")
    after = work_on(SECOND)
    first.kill()

    trial.step("the Seata server is killed, and leaves the registry")
    instances = f"http://{trial.addresses[trial.coordinator.leader()]}/nacos/v1/ns/instance/list?serviceName=SEATA_GROUP@@seata-server"
    assert HOST in http(instances)
    second.kill()
    wait_for("the instances to expire", lambda: HOST not in http(instances))
    second.start()
    second.expect("seata server started")
    wait_for("the new instance", lambda: HOST in http(instances))

    trial.step("all open transactions finish after its restart")
    finish(work_on(SECOND) + after)
