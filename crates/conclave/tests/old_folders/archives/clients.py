"""The writes of each protocol, on plain sockets. Each function names its data by `part`: `snapshot` or `log`."""

import base64
import hashlib
import json
import socket
import struct
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import Any

Address = tuple[str, int]

PASSWORD = "secret"
HOUR_MILLISECONDS = 3_600_000
CENTURY_SECONDS = 100 * 365 * 86_400
KAFKA_CLUSTER_ID = "b2xkLWRhdGEtZm9sZGVycw"

# Sessions and routes end with their connections, so these stay open until the members have stopped.
connections: list[socket.socket] = []


def wait(event: str, check: Callable[[], Any]) -> Any:
    """Repeats `check` until it returns something, for at most a minute."""
    deadline = time.monotonic() + 60
    last = None
    while time.monotonic() < deadline:
        try:
            if result := check():
                return result
        except OSError as error:
            last = error
        time.sleep(0.05)
    raise TimeoutError(f"{event}: {last}")


def http(address: Address, method: str, path: str, body: Any = None, headers: dict[str, str] | None = None) -> str:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", **(headers or {})}
    request = urllib.request.Request(f"http://{address[0]}:{address[1]}{path}", data, headers, method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
            return str(answer.read().decode())
    except urllib.error.HTTPError as error:
        raise OSError(f"{method} {path}: {error.code} {error.read().decode()}") from error


def connect(address: Address) -> socket.socket:
    connections.append(socket.create_connection(address, timeout=60))
    return connections[-1]


def sized(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def exchange(connection: socket.socket, request: bytes) -> bytes:
    """A request and its response, each behind its length: the frames of ZooKeeper, Kafka and RocketMQ."""
    connection.sendall(sized(request))
    with connection.makefile("rb") as reader:
        return reader.read(int.from_bytes(reader.read(4)))


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Etcd:
    """A client of the JSON gateway. It turns authentication on, and is the user `root`."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self.headers: dict[str, str] = {}
        self.add_user("root")
        self.call("auth/enable")
        self.headers = {"Authorization": self.call("auth/authenticate", name="root", password=PASSWORD)["token"]}

    def call(self, path: str, **request: Any) -> Any:
        return json.loads(http(self.address, "POST", f"/v3/{path}", request, self.headers))

    def put(self, key: str, value: str, lease: int = 0) -> int:
        return int(self.call("kv/put", key=encoded(key), value=encoded(value), lease=lease)["header"]["revision"])

    def add_user(self, name: str) -> None:
        self.call("auth/role/add", name=name)
        self.call("auth/user/add", name=name, password=PASSWORD)
        self.call("auth/user/grant", user=name, role=name)

    def grant(self) -> int:
        return int(self.call("lease/grant", TTL=1_000_000)["ID"])


def etcd(client: Etcd, part: str) -> dict[str, Any]:
    client.add_user(part)
    readable = {"permType": "READ", "key": encoded(f"{part}/"), "range_end": encoded(f"{part}0")}
    client.call("auth/role/grant", name=part, perm=readable)

    client.put(f"{part}/key", "first")
    revision = client.put(f"{part}/deleted", "gone")
    client.put(f"{part}/key", "second")
    client.call("kv/deleterange", key=encoded(f"{part}/deleted"))
    lease = client.grant()
    client.put(f"{part}/leased", "held", lease)
    return {"revision": revision, "lease": str(lease)}


def placement(client: Etcd, part: str) -> dict[str, Any]:
    group = f"/conclave/placement/{part}"
    client.put(f"{group}/workers/a", "{}", client.grant())
    client.put(f"{group}/spec", json.dumps({"shards": {"item": 1}, "stateful": False, "rebalance": "none"}))
    key = encoded(f"{group}/assignments/a/item-0")
    assignment = wait("an assignment", lambda: client.call("kv/range", key=key).get("kvs"))[0]["value"]

    # An assignment that its worker has reported stays as it is.
    assigned = json.loads(base64.b64decode(assignment))
    client.put(
        f"{group}/reports/a/item-0", json.dumps({"role": "primary", "epoch": assigned["epoch"], "in_sync": ["a"]})
    )
    return {"epoch": assigned["epoch"]}


def zookeeper(address: Address, part: str) -> dict[str, Any]:
    connection = connect(address)
    session = exchange(connection, struct.pack(">iqiq", 0, 0, HOUR_MILLISECONDS, 0) + sized(bytes(16)) + b"\0")

    def ask(operation: int, record: bytes) -> None:
        code = exchange(connection, struct.pack(">ii", 1, operation) + record)[12:16]
        assert code == bytes(4), f"ZooKeeper's operation {operation}: {code!r}"

    def create(path: str, data: bytes, flags: int = 0, scheme: bytes = b"world", user: bytes = b"anyone") -> None:
        acl = struct.pack(">ii", 1, 31) + sized(scheme) + sized(user)
        ask(1, sized(path.encode()) + sized(data) + acl + struct.pack(">i", flags))

    create(f"/{part}", b"first")
    ask(5, sized(f"/{part}".encode()) + sized(b"second") + struct.pack(">i", 0))
    create(f"/{part}/ephemeral", b"held", flags=1)
    digest = base64.b64encode(hashlib.sha1(f"{part}:{PASSWORD}".encode()).digest())
    create(f"/{part}/private", b"hidden", scheme=b"digest", user=part.encode() + b":" + digest)
    return {"session": int.from_bytes(session[8:16], signed=True), "session_password": list(session[20:36])}


def kafka(address: Address, part: str, server: Address) -> None:
    connection = connect(address)

    def ask(key: int, version: int, record: bytes) -> bytes:
        return exchange(connection, struct.pack(">hhihb", key, version, 1, -1, 0) + record + b"\0")[5:]

    def text(content: str | bytes) -> bytes:
        content = content.encode() if isinstance(content, str) else content
        return bytes([len(content) + 1]) + content

    def items(*records: bytes) -> bytes:
        return bytes([len(records) + 1]) + b"".join(record + b"\0" for record in records)

    def succeeds(answer: bytes, offset: int) -> bytes | None:
        return answer if answer[offset : offset + 2] == bytes(2) else None

    # The first fetch begins the metadata log.
    ask(1, 17, struct.pack(">iiibii", 0, 0, 0, 0, 0, -1) + items() + items() + text(""))

    broker = struct.pack(">i", len(part))
    identity = part.encode().ljust(16, b"-")
    listener = text("PLAINTEXT") + text(server[0]) + struct.pack(">Hh", server[1], 0)
    names = ["kraft", "group", "transaction", "eligible.leader.replicas", "share", "streams", "metadata"]
    features = items(*(text(f"{name}.version") + struct.pack(">hh", 0, 32767) for name in names))
    registration = broker + text(KAFKA_CLUSTER_ID) + identity + items(listener) + features
    registration += b"\0\0\2" + identity + struct.pack(">q", -1)
    epoch = wait("a registration", lambda: succeeds(ask(62, 4, registration), 4))[6:14]
    assert succeeds(ask(63, 1, broker + epoch + struct.pack(">q??", 2**63 - 1, False, False)), 4)

    topic = text(part) + struct.pack(">ih", 2, 1) + items() + items(text("retention.ms") + text("1234567"))
    assert succeeds(ask(19, 7, items(topic) + struct.pack(">i?", 60_000, False)), 22 + len(part))
    acl = b"\2" + text(part) + b"\3" + text(f"User:{part}") + text("*") + b"\3\3"
    assert succeeds(ask(30, 3, items(acl)), 5)
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), b"salt", 4096)
    user = text(part) + struct.pack(">bi", 1, 4096) + text("salt") + text(salted)
    assert succeeds(ask(51, 0, items() + items(user)), 6 + len(part))


def rocketmq(address: Address, part: str, server: Address) -> None:
    connection = connect(address)

    def ask(code: int, body: Any = None, **fields: str) -> None:
        header = json.dumps({"code": code, "opaque": 1, "version": 513, "extFields": fields})
        answer = exchange(connection, sized(header.encode()) + (json.dumps(body).encode() if body else b""))
        assert json.loads(answer[4 : 4 + int.from_bytes(answer[:4])])["code"] == 0, answer

    ask(100, namespace="settings", key=part, value=f"value-of-{part}")
    broker = {"clusterName": "old", "brokerName": part}
    broker_address = f"{server[0]}:{server[1]}"
    ask(1013, appliedBrokerId="1", registerCheckCode=f"{broker_address};1", **broker)
    ask(1003, brokerId="1", brokerAddress=broker_address, **broker)
    topics = {name: {"readQueueNums": 8, "writeQueueNums": 8, "perm": 6} for name in [part, "other"]}
    ask(
        103,
        {"topicConfigSerializeWrapper": {"topicConfigTable": topics}},
        brokerId="0",
        brokerAddr=broker_address,
        **broker,
    )


def nacos(address: Address, part: str, server: Address) -> None:
    def call(path: str, **parameters: Any) -> str:
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        return http(address, "POST", f"/nacos/v1/{path}?{urllib.parse.urlencode(parameters)}", None, form)

    token = json.loads(wait("a login", lambda: call("auth/login", username="nacos", password=PASSWORD)))["accessToken"]
    call("console/namespaces", customNamespaceId=part, namespaceName=part, accessToken=token)
    call("auth/users", username=part, password=PASSWORD, accessToken=token)
    call("auth/roles", role=part, username=part, accessToken=token)
    call("auth/permissions", role=part, resource=f"{part}:*:*", action="r", accessToken=token)

    for content in ["first", "second"]:
        call("cs/configs", tenant=part, group="group", dataId="key", content=content, accessToken=token)
    instance = {"ip": server[0], "port": server[1], "ephemeral": "false"}
    call("ns/instance", namespaceId=part, serviceName="service", accessToken=token, **instance)


def eureka(address: Address, part: str, server: Address) -> None:
    instance = {
        "instanceId": f"instance-of-{part}",
        "app": part.upper(),
        "hostName": server[0],
        "ipAddr": server[0],
        "status": "UP",
        "port": {"$": server[1], "@enabled": "true"},
        "dataCenterInfo": {"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"},
        "leaseInfo": {"renewalIntervalInSecs": 30, "durationInSecs": 86_400},
    }
    login = {"Authorization": "Basic " + encoded(f"eureka:{PASSWORD}")}
    http(address, "POST", f"/eureka/apps/{part}", {"instance": instance}, login)
    http(address, "PUT", f"/eureka/apps/{part}/instance-of-{part}/status?value=OUT_OF_SERVICE", None, login)


def command(address: Address, line: str) -> None:
    connection = connect(address)
    connection.sendall(f"{line}\r\n".encode())
    reply = connection.recv(1000)
    assert reply == b"+OK\r\n", f"{line}: {reply!r}"


def sentinel(address: Address, part: str, server: Address) -> None:
    # Two sets cannot have the same master.
    command(address, f"SENTINEL MONITOR {part} {server[0]} {server[1] + (part == 'log')} 2")
    command(address, f"SENTINEL SET {part} down-after-milliseconds {HOUR_MILLISECONDS}")


def redis(address: Address, part: str) -> None:
    command(address, f"SET {part} held NX EX {CENTURY_SECONDS}")
