"""Two nodes of SolrCloud: ZooKeeper holds config sets and collections below a chroot, and elects the overseer and the shards' leaders."""

import json
import shutil
from pathlib import Path

from runner import CLIENTS, System, http, java, maven, start, wait_for, write

JARS = maven("org.apache.solr:solr-core:9.10.1", "org.apache.solr:solr-test-framework:9.10.1")
SYSTEM = System("Solr", "9.10.1", "zookeeper", [JARS])
PORTS = (8983, 8984)


def start_node(trial, port):
    home = write(f"node{port}/solr.xml", f"""
        <solr><metrics enabled="false"/><solrcloud>
          <str name="host">127.0.0.1</str><int name="hostPort">{port}</int><str name="hostContext">solr</str>
          <int name="zkClientTimeout">20000</int>
        </solrcloud></solr>
    """).parent
    options = [f"-DzkHost={','.join(trial.addresses)}/solr", "-DcreateZkChroot=true", f"-Dsolr.install.dir={home}", "-Dlog4j2.level=INFO"]
    node = start(f"node{port}", *java(JARS.class_path(), *options, CLIENTS / "SolrNode.java", home, port, heap="384m"))
    node.expect("the node is ready")
    return node


def solr(port, path, body=None, content_type="application/json"):
    reply = json.loads(http(f"http://127.0.0.1:{port}/solr/{path}", body, headers={"Content-Type": content_type}))
    assert reply["responseHeader"]["status"] == 0 and "failure" not in reply, reply
    return reply


def upload_config_set(port):
    write("books/solrconfig.xml", """
        <config>
          <luceneMatchVersion>9.12</luceneMatchVersion>
          <updateHandler class="solr.DirectUpdateHandler2"><updateLog/></updateHandler>
          <requestHandler name="/select" class="solr.SearchHandler"/>
        </config>
    """)
    write("books/managed-schema.xml", """
        <schema name="books" version="1.7">
          <fieldType name="string" class="solr.StrField"/><fieldType name="long" class="solr.LongPointField"/>
          <field name="id" type="string"/><field name="title" type="string"/><field name="_version_" type="long"/>
          <uniqueKey>id</uniqueKey>
        </schema>
    """)
    archive = Path(shutil.make_archive("books", "zip", "books"))
    solr(port, "admin/configs?action=UPLOAD&name=books", archive.read_bytes(), "application/octet-stream")


def is_served_by(ports, collection):
    """Whether each shard has active replicas on exactly these nodes, and a leader among them."""
    cluster = solr(ports[0], "admin/collections?action=CLUSTERSTATUS")["cluster"]
    for shard in cluster["collections"][collection]["shards"].values():
        active = [replica for replica in shard["replicas"].values() if replica["state"] == "active"]
        if {replica["node_name"] for replica in active} != {f"127.0.0.1:{port}_solr" for port in ports}:
            return False
        if not any(replica.get("leader") == "true" for replica in active):
            return False
    return True


def run(trial):
    books = {}

    def check(port, collection):
        assert solr(port, f"{collection}/select?q=*:*&fl=id,title&sort=id+asc&rows=1000")["response"]["docs"] == books[collection]

    def index(ports, collection):
        wait_for(f"the replicas of {collection}", lambda: is_served_by(ports, collection))
        count = len(books[collection])
        batch = [{"id": f"{number:03}", "title": f"{collection} {number}"} for number in range(count, count + 100)]
        solr(ports[0], f"{collection}/update?commit=true", json.dumps(batch))
        books[collection] += batch
        check(ports[-1], collection)

    def create(ports, collection):
        solr(ports[0], f"admin/collections?action=CREATE&name={collection}&collection.configName=books&numShards=2&replicationFactor={len(ports)}")
        books[collection] = []
        index(ports, collection)

    trial.step("documents are indexed and found")
    nodes = {port: start_node(trial, port) for port in PORTS}
    overseer, survivor = PORTS
    upload_config_set(overseer)
    create(PORTS, "first")

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()
    # This request reads from ZooKeeper, so it shows that a node has a connection again.
    wait_for("the nodes' connections", lambda: all(solr(port, "admin/configs?action=LIST") for port in PORTS))
    create(PORTS, "second")

    trial.step("the overseer is killed")
    assert solr(survivor, "admin/collections?action=OVERSEERSTATUS")["leader"] == f"127.0.0.1:{overseer}_solr"
    nodes[overseer].kill()
    for collection in books:
        index([survivor], collection)
    create([survivor], "third")

    trial.step("all documents are intact")
    for collection in books:
        check(survivor, collection)
