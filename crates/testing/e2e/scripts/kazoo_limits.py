"""kazoo where programs came upon limits of the server: python kazoo_limits.py HOST:PORT,HOST:PORT,... FOLDER

A list of children above 1 MiB, an access list that names no user, and the server's own limit of bytes, which has to be
far smaller than a gigabyte. Prints the version of kazoo, then "all well" when everything went as it should.
"""

import sys
import time

import kazoo.version
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError, ZookeeperError
from kazoo.security import CREATOR_ALL_ACL

PATIENCE_SECONDS = 60
LIST_BYTES = 1 << 20
CHILDREN_IN_A_TRANSACTION = 2000
LARGE = b"x" * 900_000
MOST_LARGE_NODES = 1000


def connected(hosts: str) -> KazooClient:
    client = KazooClient(hosts=hosts, timeout=30)
    client.start(timeout=PATIENCE_SECONDS)
    return client


def own_node(hosts: str, folder: str) -> None:
    """The list is for the user who creates the node, whose name stands nowhere in it."""
    owner, stranger = connected(hosts), connected(hosts)
    owner.add_auth("digest", "alice:secret")
    path = f"{folder}/own"
    owner.create(path, b"secret", acl=CREATOR_ALL_ACL)
    assert owner.get(path)[0] == b"secret"
    users = [entry.id for entry in owner.get_acls(path)[0]]
    assert [user.scheme for user in users] == ["digest"] and users[0].id.startswith("alice:"), users
    stranger.sync(path)
    try:
        stranger.get(path)
    except NoAuthError:
        pass
    else:
        raise AssertionError("a stranger may read the node")
    for client in (owner, stranger):
        client.stop()
        client.close()


def long_list(client: KazooClient, folder: str) -> None:
    """An overgrown queue can be read, and cleaned up."""
    queue = f"{folder}/queue"
    client.create(queue)
    names = [f"lock-{number:041d}" for number in range(LIST_BYTES // 46 + 1000)]
    pieces = [names[at : at + CHILDREN_IN_A_TRANSACTION] for at in range(0, len(names), CHILDREN_IN_A_TRANSACTION)]
    for piece in pieces:
        transaction = client.transaction()
        for name in piece:
            transaction.create(f"{queue}/{name}")
        results = transaction.commit()
        assert results == [f"{queue}/{name}" for name in piece], results[:1]
    assert sorted(client.get_children(queue)) == names, "the list is not what was created"
    for piece in pieces:
        transaction = client.transaction()
        for name in piece:
            transaction.delete(f"{queue}/{name}")
        assert all(result is True for result in transaction.commit())
    client.delete(queue)


def full(client: KazooClient, folder: str) -> None:
    """Whatever error a full server answers with, the client knows it: it raises it and goes on."""
    written: list[str] = []
    while True:
        path = f"{folder}/large-{len(written)}"
        try:
            client.create_async(path, LARGE).get(timeout=PATIENCE_SECONDS)
        except ZookeeperError as error:
            print(f"refused after {len(written)} large nodes: {error!r}")
            break
        written.append(path)
        assert len(written) < MOST_LARGE_NODES, "the server has no limit"
    assert client.get(written[0])[0] == LARGE, "a full server can be read"
    for path in written:
        client.delete(path)
    end = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            client.create_async(f"{folder}/after", LARGE).get(timeout=PATIENCE_SECONDS)
            return
        except ZookeeperError:
            if time.monotonic() > end:
                raise
            time.sleep(0.05)


def main(hosts: str, folder: str) -> None:
    print(f"kazoo {kazoo.version.__version__}")
    client = connected(hosts)
    client.create(folder)
    own_node(hosts, folder)
    long_list(client, folder)
    full(client, folder)
    client.stop()
    client.close()
    print("all well")


main(*sys.argv[1:])
