"""Two brokers and a bookie: ZooKeeper holds the metadata of topics and ledgers, each topic's owner, and the election of the leading broker."""

import json

from runner import CLIENTS, System, call, http, java, maven, start, wait_for, write

JARS = maven("org.apache.pulsar:pulsar-broker:4.0.7")
SYSTEM = System("Pulsar", "4.0.7", "zookeeper", [JARS])
SERVICE = "pulsar://127.0.0.1:6650,127.0.0.1:6651"
TOPIC = "public/default/numbers"


def pulsar(*arguments):
    packages = ("java.io", "java.lang", "java.nio", "java.util.zip", "sun.net", "sun.nio.ch", "jdk.internal.misc", "jdk.internal.platform")
    opens = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in packages]
    return java(JARS.class_path(), *opens, *arguments, heap="384m")


def start_bookie(trial):
    file = write("bookie.conf", f"""
        metadataServiceUri=zk+hierarchical://{";".join(trial.addresses)}/ledgers
        zkTimeout=20000
        advertisedAddress=127.0.0.1
        allowLoopback=true
        journalDirectories=bookie/journal
        ledgerDirectories=bookie/ledgers
        diskUsageThreshold=0.999
    """)
    return start("bookie", *pulsar("org.apache.bookkeeper.server.Main", "--conf", file))


def start_broker(store, broker):
    file = write(f"broker{broker}.conf", f"""
        clusterName=trial
        metadataStoreUrl={store}
        metadataStoreSessionTimeoutMillis=20000
        advertisedAddress=127.0.0.1
        brokerServicePort={6650 + broker}
        webServicePort={8080 + broker}
        brokerDeduplicationEnabled=true
        loadBalancerSheddingEnabled=false
        loadBalancerOverrideBrokerNicSpeedGbps=1
        managedLedgerDefaultEnsembleSize=1
        managedLedgerDefaultWriteQuorum=1
        managedLedgerDefaultAckQuorum=1
        # Each new ledger needs ZooKeeper.
        managedLedgerMaxEntriesPerLedger=20
        managedLedgerMinLedgerRolloverTimeMinutes=0
    """)
    process = start(f"broker{broker}", *pulsar("org.apache.pulsar.PulsarBrokerStarter", "--broker-conf", file))
    process.expect("PulsarService started")
    return process


def admin(broker, path):
    return json.loads(http(f"http://127.0.0.1:{8080 + broker}/admin/v2/{path}"))


def is_leading(broker):
    return admin(broker, "brokers/leaderBroker")["brokerId"] == f"127.0.0.1:{8080 + broker}"


def run(trial):
    def receive(count):
        return json.loads(client.ask(f"receive {count}"))

    def ledgers():
        return {ledger["ledgerId"] for ledger in admin(0, f"persistent/{TOPIC}/internalStats")["ledgers"]}

    trial.step("messages are sent and received")
    store = f"zk:{','.join(trial.addresses)}"
    options = ["--cluster", "trial", "--metadata-store", store, "--configuration-metadata-store", store, "--web-service-url", "http://127.0.0.1:8080"]
    call(*pulsar("org.apache.pulsar.PulsarClusterMetadataSetup", *options, "--broker-service-url", SERVICE))
    start_bookie(trial).expect("Started component bookie-server")
    # The first broker is alone, so it becomes the leader and the topic's owner.
    leader = start_broker(store, 0)
    client = start("client", *pulsar(CLIENTS / "PulsarMessages.java", SERVICE, TOPIC))
    client.ask("send 100")
    assert receive(100) == list(range(100))
    start_broker(store, 1)

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    earlier = ledgers()
    client.ask("send 100")
    assert ledgers() - earlier

    trial.step("the leading broker, which owns the topic, is killed")
    assert is_leading(0)
    leader.kill()
    wait_for("a new leading broker", lambda: is_leading(1))
    client.ask("send 100")

    trial.step("all messages arrive once and in order")
    assert receive(300) == list(range(300))
