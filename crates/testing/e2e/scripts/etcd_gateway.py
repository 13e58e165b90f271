"""What Python programs do with etcd's JSON gateway, by the client etcd3gw: python etcd_gateway.py HOST:PORT HOST:PORT ...

Every part goes through each member in turn. Prints "all well" when everything went as it should.
"""

import sys

import etcd3gw

PATIENCE = 20


def check(found, wanted):
    assert found == wanted, f"{found!r} instead of {wanted!r}"


def keys_and_values(client, other, root):
    a, b = f"{root}/a", f"{root}/b"
    assert client.put(a, "1")
    check(other.get(a), [b"1"])
    check(client.get(f"{root}/missing"), [])
    [(value, told)] = client.get(a, metadata=True)
    check((value, told["key"], told["version"]), (b"1", a.encode(), "1"))
    # Bytes that are no text, and empty values.
    client.put(b, bytes(range(256)))
    check(client.get(b), [bytes(range(256))])
    client.put(b, "")
    check([value for value, _ in client.get_prefix(f"{root}/", sort_order="descend", sort_target="key")], [b"", b"1"])
    assert client.create(f"{root}/c", "new") and not other.create(f"{root}/c", "newer")
    assert client.replace(a, "1", "2") and not client.replace(a, "1", "3")
    check(other.get(a), [b"2"])
    assert client.delete(b) and not client.delete(b)
    client.delete_prefix(f"{root}/")
    check(other.get_prefix(f"{root}/"), [])


def leases(client, other, root):
    lease = client.lease(60)
    client.put(f"{root}/leased", "here", lease=lease)
    check(lease.keys(), [f"{root}/leased".encode()])
    check(lease.refresh(), 60)
    assert 0 < lease.ttl() <= 60
    check(other.get(f"{root}/leased"), [b"here"])
    lease.revoke()
    check(other.get(f"{root}/leased"), [])
    check((lease.ttl(), lease.refresh()), (-1, -1))


def locks(client, other, root):
    """A lock that is held is not given to another client; one that is left is."""
    lock, rival = client.lock(f"{root}/lock", ttl=60), other.lock(f"{root}/lock", ttl=60)
    assert lock.acquire() and lock.is_acquired()
    assert not rival.acquire() and not rival.is_acquired()
    check(lock.refresh(), 60)
    assert not rival.release() and lock.release()
    with rival:
        assert rival.is_acquired() and not lock.is_acquired()
    assert lock.acquire()
    # Whoever goes without releasing is let go by the end of his lease.
    lock.lease.revoke()
    assert rival.acquire() and rival.release()


def watches(client, other, root):
    """What is written through another member is told, in order; a watch of the past is told what was."""
    # The client does not say when its watch has begun, so it begins behind a revision that is known.
    client.put(f"{root} begins", "")
    [(_, begin)] = client.get(f"{root} begins", metadata=True)
    events, cancel = client.watch_prefix(f"{root}/", start_revision=int(begin["mod_revision"]) + 1)
    for number in range(20):
        other.put(f"{root}/{number % 2}", str(number))
    other.delete(f"{root}/0")
    told = [next(events) for _ in range(21)]
    cancel()
    check([event["kv"]["value"] for event in told[:20]], [str(number).encode() for number in range(20)])
    check((told[20]["type"], told[20]["kv"]["key"]), ("DELETE", f"{root}/0".encode()))
    revisions = [int(event["kv"]["mod_revision"]) for event in told]
    assert all(one < later for one, later in zip(revisions, revisions[1:])), revisions

    past, cancel = client.watch_prefix(f"{root}/", start_revision=revisions[5])
    check([int(next(past)["kv"]["mod_revision"]) for _ in range(16)], revisions[5:])
    cancel()
    once = client.watch_once(f"{root}/1", timeout=PATIENCE, start_revision=revisions[1], filters=["NODELETE"])
    check(once["kv"]["value"], b"1")


def operations(client, count):
    check(len(client.members()), count)
    status = client.status()
    assert status["version"] and int(status["raftTerm"]) > 0, status


def main():
    pairs = [address.rsplit(":", 1) for address in sys.argv[1:]]
    clients = [etcd3gw.client(host=host, port=int(port), timeout=PATIENCE) for host, port in pairs]
    for number, client in enumerate(clients):
        other = clients[(number + 1) % len(clients)]
        keys_and_values(client, other, f"{number}/kv")
        leases(client, other, f"{number}/lease")
        locks(client, other, f"{number}/lock")
        watches(client, other, f"{number}/watch")
        operations(client, len(clients))
    print("all well", flush=True)


main()
