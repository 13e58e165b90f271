"""What Python programs do with etcd, by the client that most of them use: python etcd_everyday.py HOST:PORT HOST:PORT ...

Every part goes through each member in turn. Prints "all well" when everything went as it should.
"""

import io
import sys
import threading

import etcd3
import grpc
from etcd3 import exceptions

PATIENCE = 20


def check(found, wanted):
    assert found == wanted, f"{found!r} instead of {wanted!r}"


def refused(kind, call, *arguments, **more):
    try:
        call(*arguments, **more)
    except kind as error:
        return error
    raise AssertionError(f"{call.__name__} was not refused")


def keys_and_values(client, root):
    a, b = f"{root}/a", f"{root}/b"
    client.put(a, "1")
    value, told = client.get(a)
    check((value, told.key, told.version), (b"1", a.encode(), 1))
    check(client.get(f"{root}/missing"), (None, None))
    check(client.put(a, "2", prev_kv=True).prev_kv.value, b"1")
    client.put(b, "3")
    pairs = [(told.key.decode(), value) for value, told in client.get_prefix(f"{root}/", sort_order="descend")]
    check(pairs, [(b, b"3"), (a, b"2")])
    check([value for value, _ in client.get_range(a, b)], [b"2"])
    check(client.get_prefix_response(f"{root}/", keys_only=True).count, 2)
    assert client.replace(a, "2", "4") and not client.replace(a, "2", "5")
    assert client.put_if_not_exists(f"{root}/c", "new") and not client.put_if_not_exists(f"{root}/c", "newer")
    assert client.delete(b) and not client.delete(b)
    check(client.delete_prefix(f"{root}/").deleted, 2)


def transactions(client, root):
    key, other = f"{root}/key", f"{root}/other"
    client.put(key, "x")
    compare, perform = client.transactions, client.transactions
    conditions = [
        compare.value(key) == "x",
        compare.version(key) > 0,
        compare.mod(key) != 0,
        compare.create(other) == 0,
    ]
    succeeded, answers = client.transaction(
        compare=conditions,
        success=[perform.put(other, "y"), perform.get(key), perform.delete(key)],
        failure=[perform.put(other, "never")],
    )
    check((succeeded, answers[1][0][0]), (True, b"x"))
    succeeded, answers = client.transaction(
        compare=[compare.version(key) == 1],
        success=[],
        failure=[perform.txn([compare.value(other) == "y"], [perform.get(other)], [])],
    )
    check(succeeded, False)
    check(client.get(key)[0], None)


def leases(client, root):
    lease = client.lease(60)
    client.put(f"{root}/leased", "here", lease=lease)
    told = client.get_lease_info(lease.id)
    check((told.grantedTTL, list(told.keys)), (60, [f"{root}/leased".encode()]))
    check(lease.refresh()[0].TTL, 60)
    assert 0 < lease.remaining_ttl <= 60
    lease.revoke()
    check(client.get(f"{root}/leased")[0], None)
    check(client.get_lease_info(lease.id).TTL, -1)
    check(lease.refresh()[0].TTL, 0)


def watches(client, other, root):
    """What is written through another member is told, in order; a watch of the past is told what was."""
    events, cancel = client.watch_prefix(f"{root}/", prev_kv=True)
    for number in range(20):
        other.put(f"{root}/{number % 2}", str(number))
    other.delete(f"{root}/0")
    told = [next(events) for _ in range(21)]
    cancel()
    check([event.value for event in told[:20]], [str(number).encode() for number in range(20)])
    check([type(event).__name__ for event in told[19:]], ["PutEvent", "DeleteEvent"])
    check(told[20].prev_value, b"18")
    revisions = [event.mod_revision for event in told]
    assert all(one < later for one, later in zip(revisions, revisions[1:])), revisions

    past, cancel = client.watch_prefix(f"{root}/", start_revision=revisions[5])
    check([next(past).mod_revision for _ in range(16)], revisions[5:])
    cancel()

    called = threading.Event()
    number = client.add_watch_callback(f"{root}/called", lambda _: called.set())
    other.put(f"{root}/called", "now")
    assert called.wait(PATIENCE), "the callback was not called"
    client.cancel_watch(number)

    client.compact(revisions[-1])
    refused(exceptions.RevisionCompactedError, lambda: next(client.watch(f"{root}/1", start_revision=revisions[0])[0]))


def locks(client, other, root):
    """A lock that is held is not given to another client; one that is left is."""
    with client.lock(f"{root}/lock", ttl=60) as lock:
        assert lock.is_acquired()
        rival = other.lock(f"{root}/lock", ttl=60)
        assert not rival.acquire(timeout=0.3), "a lock that is held was given away"
    assert rival.acquire(timeout=PATIENCE) and not lock.is_acquired()
    rival.release()


def operations(client, count):
    members = list(client.members)
    check(len(members), count)
    assert all(member.peer_urls and member.client_urls for member in members)
    status = client.status()
    assert status.leader.id in [member.id for member in members], status.leader
    assert status.version and status.raft_term > 0
    check(list(client.list_alarms()), [])
    assert client.hash() is not None
    client.defragment()
    backup = io.BytesIO()
    client.snapshot(backup)
    check(len(backup.getvalue()) % 512, 32)


def accounts(addresses, clients):
    """Users and roles by the plain stubs, since this client offers the log-in only; then a log-in at each member."""
    rpc = etcd3.etcdrpc
    stub = rpc.AuthStub(clients[0].channel)
    stub.UserAdd(rpc.AuthUserAddRequest(name="root", password="r"))
    stub.RoleAdd(rpc.AuthRoleAddRequest(name="root"))
    stub.UserGrantRole(rpc.AuthUserGrantRoleRequest(user="root", role="root"))
    stub.AuthEnable(rpc.AuthEnableRequest())
    for (host, port), stranger in zip(addresses, clients):
        refused(grpc.RpcError, stranger.get, "key")
        log_in = {"host": host, "port": port, "user": "root", "timeout": PATIENCE}
        error = refused(grpc.RpcError, etcd3.client, password="wrong", **log_in)
        check(error.details(), "etcdserver: authentication failed, invalid user ID or password")
        root = etcd3.client(password="r", **log_in)
        # The client shows its token twice, and grpcio refuses one of the ways where there is no TLS.
        root.call_credentials = None
        root.put("key", str(port))
        check(root.get("key")[0], str(port).encode())
    rpc.AuthStub(root.channel).AuthDisable(rpc.AuthDisableRequest(), metadata=root.metadata)
    check(clients[0].get("key")[0], str(port).encode())


def main():
    pairs = [address.rsplit(":", 1) for address in sys.argv[1:]]
    addresses = [(host, int(port)) for host, port in pairs]
    clients = [etcd3.client(host=host, port=port, timeout=PATIENCE) for host, port in addresses]
    for number, client in enumerate(clients):
        other = clients[(number + 1) % len(clients)]
        keys_and_values(client, f"{number}/kv")
        transactions(client, f"{number}/txn")
        leases(client, f"{number}/lease")
        watches(client, other, f"{number}/watch")
        locks(client, other, f"{number}/lock")
        operations(client, len(clients))
    accounts(addresses, clients)
    print("all well", flush=True)


main()
