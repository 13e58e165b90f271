"""A broker of ActiveMQ Artemis replicates to a backup. A lock and a counter in the coordinator decide which one is active."""

from runner import CLIENTS, System, java, maven, start, wait_for, write

JARS = maven("org.apache.activemq:artemis-server:2.40.0", "org.apache.activemq:artemis-lockmanager-ri:2.40.0", "org.slf4j:slf4j-simple:2.0.17")
SYSTEM = System("ActiveMQ Artemis", "2.40.0", "zookeeper", [JARS])


def start_broker(trial, role, port, other_port):
    file = write(
        f"{role}/broker.xml",
        f"""
        <configuration xmlns="urn:activemq"><core xmlns="urn:activemq:core">
          <security-enabled>false</security-enabled>
          <journal-type>NIO</journal-type>
          <journal-file-size>1M</journal-file-size>
          <max-disk-usage>-1</max-disk-usage>
          <acceptors><acceptor name="own">tcp://127.0.0.1:{port}</acceptor></acceptors>
          <connectors>
            <connector name="own">tcp://127.0.0.1:{port}</connector>
            <connector name="other">tcp://127.0.0.1:{other_port}</connector>
          </connectors>
          <cluster-connections><cluster-connection name="pair">
            <connector-ref>own</connector-ref>
            <static-connectors><connector-ref>other</connector-ref></static-connectors>
          </cluster-connection></cluster-connections>
          <ha-policy><replication><{role}><manager><properties>
            <property key="connect-string" value="{",".join(trial.addresses)}"/>
            <property key="session-ms" value="20000"/>
            <property key="session-percent" value="75"/>
          </properties></manager></{role}></replication></ha-policy>
          <addresses><address name="orders"><anycast><queue name="orders"/></anycast></address></addresses>
        </core></configuration>
        """,
    )
    flags = [f"-Dartemis.instance={file.parent}", "-Dorg.slf4j.simpleLogger.log.org.apache.activemq.audit=off"]
    return start(role, *java(JARS.class_path("logback-*"), *flags, CLIENTS / "ArtemisBroker.java", file.as_uri(), port))


def wait_for_state(broker, state):
    wait_for(f"the {broker.name} broker to be {state}", lambda: broker.ask("state") == state)


def run(trial):
    trial.step("messages are sent and replicated")
    primary = start_broker(trial, "primary", 61616, 61617)
    backup = start_broker(trial, "backup", 61617, 61616)
    wait_for_state(primary, "active")
    wait_for_state(backup, "replicating")
    assert primary.ask("send 0 100") == "sent"

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    assert primary.ask("send 100 200") == "sent"
    assert backup.ask("state") == "replicating"

    trial.step("the active broker is killed")
    primary.kill()
    wait_for_state(backup, "active")
    assert backup.ask("send 200 300") == "sent"

    trial.step("all messages arrive once and in order")
    assert backup.ask("receive") == str(list(range(300)))
