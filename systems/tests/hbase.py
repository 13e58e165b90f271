"""Two masters and two region servers: ZooKeeper elects the active master, reports dead servers, and tells clients where `hbase:meta` is."""

from runner import CLIENTS, System, java, maven, start, wait_for, write

JARS = maven("org.apache.hbase:hbase-server:2.6.4-hadoop3", "commons-cli:commons-cli:1.5.0")
SYSTEM = System("HBase", "2.6.4", "zookeeper", [JARS])
ACTIVE = "Master has completed initialization"


def configure(trial):
    settings = {
        "hbase.zookeeper.quorum": ",".join(trial.addresses),
        "zookeeper.session.timeout": 20000,
        "hbase.cluster.distributed": "true",
        "hbase.master.info.port": -1,
        "hbase.regionserver.info.port": -1,
        "hbase.client.retries.number": 40,
        # Local files take the place of HDFS.
        "hbase.rootdir": "file://${user.dir}/data",
        "hbase.unsafe.stream.capability.enforce": "false",
        "hbase.wal.provider": "filesystem",
    }
    properties = "".join(f"<property><name>{name}</name><value>{value}</value></property>\n" for name, value in settings.items())
    write("conf/hbase-site.xml", f"<configuration>\n{properties}</configuration>")
    write("conf/log4j.properties", """
        log4j.rootLogger=INFO,console
        log4j.appender.console=org.apache.log4j.ConsoleAppender
        log4j.appender.console.layout=org.apache.log4j.TTCCLayout
    """)


def hbase(*arguments):
    packages = ("java.lang", "java.lang.reflect", "java.nio", "sun.nio.ch", "jdk.internal.misc")
    opens = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in packages]
    return java(f"conf:{JARS.class_path()}", *opens, *arguments, heap="384m")


def start_server(role, main, port):
    return start(f"{role}{port}", *hbase(f"org.apache.hadoop.hbase.{role}.{main}", f"-Dhbase.{role}.port={port}", "start"))


def run(trial):
    rows = [f"{number:02}={number * number}" for number in range(100)]

    def check(table):
        assert client.ask(f"scan {table}").split() == rows

    def fill(table):
        client.ask(f"fill {table} {' '.join(rows)}")
        check(table)

    trial.step("a table is written and read")
    configure(trial)
    masters = [start_server("master", "HMaster", port) for port in (16000, 16001)]
    region_servers = {port: start_server("regionserver", "HRegionServer", port) for port in (16020, 16021)}
    for server in region_servers.values():
        server.expect("Serving as")
    [active] = wait_for("an active master", lambda: [master for master in masters if ACTIVE in master.output()])
    [backup] = set(masters) - {active}
    backup.expect("Another master is the active master")
    client = start("client", *hbase(CLIENTS / "HBaseClient.java"))
    fill("first")

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("the region server of `hbase:meta` is killed")
    region_servers[int(client.ask("locate hbase:meta"))].kill()
    check("first")
    fill("second")

    trial.step("the active master is killed")
    active.kill()
    backup.expect(ACTIVE)
    fill("third")

    trial.step("all rows are intact")
    for table in ("first", "second", "third"):
        check(table)
