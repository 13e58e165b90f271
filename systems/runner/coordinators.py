"""Three members of Conclave, or three servers of the original, on the same ports."""

import json
import os
import socket
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any, ClassVar

from .packages import Package, conda, go, maven
from .processes import Process, call, http, is_listening, java, start, wait_for, write

SERVERS = range(3)

# The ports of the first server. Each further one adds 1.
PORTS = {"peer": 7271, "admin": 7281, "etcd": 2379, "zookeeper": 2181, "kafka": 9093, "nacos": 8848, "sentinel": 26379}

REDIS = conda("redis-server=8.8.0")


def address(protocol: str, server: int) -> str:
    return f"127.0.0.1:{PORTS[protocol] + server}"


class Coordinator(ABC):
    title: ClassVar[str]
    packages: ClassVar[tuple[Package, ...]] = ()

    def __init__(self, settings: Mapping[str, object]) -> None:
        self.settings = settings
        self.servers = [self.start_server(server) for server in SERVERS]
        self.wait_until_ready()

    @abstractmethod
    def start_server(self, server: int) -> Process: ...

    @abstractmethod
    def is_leader(self, server: int) -> bool: ...

    @abstractmethod
    def is_ready(self, server: int) -> bool: ...

    def running(self) -> list[int]:
        return [server for server in SERVERS if self.servers[server].is_running()]

    def wait_until_ready(self) -> None:
        wait_for(f"the servers of {self.title}", lambda: all(map(self.is_ready, self.running())))
        self.leader()

    def leader(self) -> int:
        return wait_for(f"a leader of {self.title}", lambda: list(filter(self.is_leader, self.running())))[0]


class Conclave(Coordinator):
    title = "Conclave"

    def start_server(self, server: int) -> Process:
        name = f"m{server + 1}"
        keys = {"ensemble": "systems", "member": name, "data": name, **self.settings}
        lines = [f"{key} = {json.dumps(value)}" for key, value in keys.items()]
        for member in SERVERS:
            lines += ["[[members]]", f"id = {member + 1}", f'name = "m{member + 1}"']
            lines += [f'{protocol} = "{address(protocol, member)}"' for protocol in PORTS]
        return start(name, os.environ["CONCLAVE_BINARY"], "serve", "--config", write(f"{name}.toml", "\n".join(lines)))

    def status(self, server: int) -> Any:
        return json.loads(http(f"http://{address('admin', server)}/status"))

    def is_leader(self, server: int) -> bool:
        return bool(self.status(server)["role"] == "leader")

    def is_ready(self, server: int) -> bool:
        http(f"http://{address('admin', server)}/health")
        return all(is_listening(PORTS[protocol] + server) for protocol in PORTS if protocol != "peer")


class Etcd(Coordinator):
    title = "etcd 3.7.5"
    packages = (go("go.etcd.io/etcd/server/v3@v3.7.5", "go.etcd.io/etcd/server/v3"),)

    def start_server(self, server: int) -> Process:
        flags = {
            "name": f"etcd{server}",
            "listen-client-urls": f"http://{address('etcd', server)}",
            "advertise-client-urls": f"http://{address('etcd', server)}",
            "listen-peer-urls": f"http://{address('peer', server)}",
            "initial-advertise-peer-urls": f"http://{address('peer', server)}",
            "initial-cluster": ",".join(f"etcd{peer}=http://{address('peer', peer)}" for peer in SERVERS),
            **self.settings,
        }
        return start(f"etcd{server}", self.packages[0] / "server", *(f"--{flag}={value}" for flag, value in flags.items()))

    def is_leader(self, server: int) -> bool:
        return "\netcd_server_is_leader 1" in http(f"http://{address('etcd', server)}/metrics")

    def is_ready(self, server: int) -> bool:
        return bool(http(f"http://{address('etcd', server)}/readyz"))


class ZooKeeper(Coordinator):
    title = "ZooKeeper 3.9.6"
    packages = (
        maven("org.apache.zookeeper:zookeeper:3.9.6", "io.dropwizard.metrics:metrics-core:4.1.12.1", "org.xerial.snappy:snappy-java:1.1.10.5"),
    )

    def start_server(self, server: int) -> Process:
        name = f"zookeeper{server}"
        keys = {
            "tickTime": 2000,
            "initLimit": 10,
            "syncLimit": 5,
            "dataDir": write(f"{name}/myid", str(server + 1)).parent,
            "clientPort": PORTS["zookeeper"] + server,
            "admin.enableServer": "false",
            **{f"server.{peer + 1}": f"{address('peer', peer)}:{PORTS['admin'] + peer}" for peer in SERVERS},
            **self.settings,
        }
        file = write(f"{name}.cfg", "\n".join(f"{key}={value}" for key, value in keys.items()))
        # Without a configuration, Logback writes each request.
        class_path = self.packages[0].class_path("logback-*")
        return start(name, *java(class_path, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file, heap="1000m"))

    def summary(self, server: int) -> str:
        with socket.create_connection(("127.0.0.1", PORTS["zookeeper"] + server), timeout=10) as connection:
            connection.sendall(b"srvr")
            return connection.makefile().read()

    def is_leader(self, server: int) -> bool:
        return "Mode: leader" in self.summary(server)

    def is_ready(self, server: int) -> bool:
        return "Mode: " in self.summary(server)


class Sentinel(Coordinator):
    title = "Redis Sentinel 8.8.0"
    packages = (REDIS,)

    def start_server(self, server: int) -> Process:
        file = write(f"sentinel{server}.conf", f"port {PORTS['sentinel'] + server}\n")
        return start(f"sentinel{server}", REDIS / "redis-server", file, "--sentinel")

    def is_leader(self, server: int) -> bool:
        """Sentinels have no standing leader. Clients ask the first one."""
        return True

    def is_ready(self, server: int) -> bool:
        return "PONG" in call(REDIS / "redis-cli", "-p", PORTS["sentinel"] + server, "PING")


# None of our registries has the server of Nacos.
ORIGINALS: dict[str, type[Coordinator]] = {"etcd": Etcd, "zookeeper": ZooKeeper, "sentinel": Sentinel}
