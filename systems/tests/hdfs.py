"""Two NameNodes and a DataNode: a failover controller beside each NameNode elects the active one through ZooKeeper, with digest ACLs."""

import json
import shutil
from pathlib import Path

from runner import System, call, http, java, maven, start, wait_for, write

JARS = maven("org.apache.hadoop:hadoop-common:3.4.2", "org.apache.hadoop:hadoop-hdfs:3.4.2", "org.apache.hadoop:hadoop-hdfs-client:3.4.2")
SYSTEM = System("HDFS", "3.4.2", "zookeeper", [JARS])
NODES = range(2)


def configure(trial):
    settings = {
        "ha.zookeeper.quorum": ",".join(trial.addresses),
        "ha.zookeeper.session-timeout.ms": 20000,
        "ha.zookeeper.auth": "digest:hdfs:secret",
        "ha.zookeeper.acl": "digest:hdfs:Rqc/eU/YLg4bkzNvY5214ox3UMs=:rwcda",
        "ha.failover-controller.graceful-fence.rpc-timeout.ms": 60000,
        "fs.defaultFS": "hdfs://trial",
        "hadoop.tmp.dir": "${user.dir}/${node}",
        "dfs.nameservices": "trial",
        "dfs.ha.namenodes.trial": "node0,node1",
        "dfs.ha.namenode.id": "${node}",
        "dfs.ha.automatic-failover.enabled": "true",
        "dfs.ha.fencing.methods": "shell(true)",
        "dfs.namenode.shared.edits.dir": "file://${user.dir}/edits",
        "dfs.client.failover.proxy.provider.trial": "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider",
        "dfs.replication": 1,
    }
    for node in NODES:
        settings[f"dfs.namenode.rpc-address.trial.node{node}"] = f"127.0.0.1:{8020 + node}"
        settings[f"dfs.namenode.http-address.trial.node{node}"] = f"127.0.0.1:{9870 + node}"
        settings[f"dfs.ha.zkfc.port.trial.node{node}"] = 8030 + node
    properties = "".join(f"<property><name>{name}</name><value>{value}</value></property>\n" for name, value in settings.items())
    for file in ("core-site.xml", "hdfs-site.xml"):
        write(f"conf/{file}", f"<configuration>\n{properties}</configuration>")
    write("conf/log4j.properties", """
        log4j.rootLogger=INFO,console
        log4j.appender.console=org.apache.log4j.ConsoleAppender
        log4j.appender.console.layout=org.apache.log4j.TTCCLayout
    """)
    # The web servers need these folders, which the jars lack.
    for name in ("hdfs", "datanode", "static"):
        Path("conf/webapps", name).mkdir(parents=True)


def hdfs(node, main, *arguments):
    options = [f"-Dnode=node{node}", "--add-opens=java.base/java.lang=ALL-UNNAMED"]
    return java(f"conf:{JARS.class_path()}", *options, f"org.apache.hadoop.hdfs.{main}", *arguments)


def metric(node, bean, name):
    beans = json.loads(http(f"http://127.0.0.1:{9870 + node}/jmx?qry=Hadoop:service=NameNode,name={bean}"))["beans"]
    return beans and beans[0].get(name)


def active(nodes):
    return wait_for("an active NameNode", lambda: [node for node in nodes if metric(node, "NameNodeStatus", "State") == "active"])[0]


def url(node, name, operation):
    return f"http://127.0.0.1:{9870 + node}/webhdfs/v1/{name}?user.name=root&op={operation}"


def write_files(node, prefix):
    files = {f"{prefix}{number}": f"{prefix} {number}\n" * 1000 for number in range(5)}
    for name, text in files.items():
        location = json.loads(http(url(node, name, "CREATE&noredirect=true"), method="PUT"))["Location"]
        http(location, text, "PUT")
        assert http(url(node, name, "OPEN")) == text
    return files


def run(trial):
    trial.step("files are written and read")
    configure(trial)
    call(*hdfs(0, "tools.DFSZKFailoverController", "-formatZK", "-nonInteractive"))
    call(*hdfs(0, "server.namenode.NameNode", "-format", "-nonInteractive"))
    shutil.copytree("node0", "node1")
    name_nodes = [start(f"namenode{node}", *hdfs(node, "server.namenode.NameNode")) for node in NODES]
    controllers = [start(f"controller{node}", *hdfs(node, "tools.DFSZKFailoverController")) for node in NODES]
    start("datanode", *hdfs(0, "server.datanode.DataNode"))
    for node in NODES:
        name_nodes[node].expect("Processing first storage report")
        controllers[node].expect("Successfully transitioned")
    first = active(NODES)
    second = 1 - first
    files = write_files(first, "first")

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("the NameNodes swap their roles")
    call(*hdfs(0, "tools.DFSHAAdmin", "-failover", f"node{first}", f"node{second}"))
    assert active([first, second]) == second
    files |= write_files(second, "second")

    trial.step("the active NameNode and its controller are killed")
    controllers[second].kill()
    name_nodes[second].kill()
    files |= write_files(active([first]), "third")

    trial.step("all files are intact")
    names = [file["pathSuffix"] for file in json.loads(http(url(first, "", "LISTSTATUS")))["FileStatuses"]["FileStatus"]]
    assert {name: http(url(first, name, "OPEN")) for name in names} == files
