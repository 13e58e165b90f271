"""Writes the archive of one release: `python3 make.py PROGRAM COMMIT PEER_PROTOCOL`. README.md describes its content."""

import json
import socket
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

import clients
from clients import Address, wait

PROGRAM = Path(sys.argv[1]).resolve()
COMMIT = sys.argv[2]
NETWORK = f"127.77.{int(sys.argv[3])}"

MEMBERS = [1, 2, 3]
# Nacos also listens 1000 above its port.
PORTS = {"peer": 11701, "admin": 11702, "etcd": 11703, "zookeeper": 11704, "kafka": 11705, "rocketmq": 11706}
PORTS |= {"nacos": 10707, "eureka": 11708, "sentinel": 11709, "redis": 11710}
# The address of brokers, instances and Redis servers.
SERVER = (f"{NETWORK}.4", 11700)

# No data may end with the years, or during a test.
SETTINGS = {
    # The smallest segments need the smallest entries.
    "limits.segment_bytes": "1MiB",
    "limits.request_bytes": "64KiB",
    "limits.change_bytes": "64KiB",
    "limits.entry_bytes": "64KiB",
    "limits.snapshot_log_bytes": "1MiB",
    "backup.keep": "0ms",
    "etcd.bcrypt_cost": 4,
    "zookeeper.session_timeout_max": "1h",
    "kafka.cluster_id": clients.KAFKA_CLUSTER_ID,
    "kafka.authorization": True,
    "kafka.super_users": "User:ANONYMOUS",
    "kafka.session_timeout": "10m",
    "nacos.admin_password_file": "password",
    "nacos.password_cost": 4,
    "nacos.history_days": 36_500,
    "eureka.user": "eureka",
    "eureka.password_file": "password",
}

KEYS = subprocess.run([PROGRAM, "config", "keys"], check=True, capture_output=True, text=True).stdout
SERVED = [port for port in PORTS if f"members.{port}" in KEYS]


def address(port: str, member: int = 1) -> Address:
    return f"{NETWORK}.{member}", PORTS[port]


def status(member: int) -> Any:
    return json.loads(clients.http(address("admin", member), "GET", "/status"))


def configuration(own: int) -> str:
    lines = [f'ensemble = "{COMMIT}"', f'member = "m{own}"', f'data = "m{own}"']
    lines += [f"{key} = {json.dumps(value)}" for key, value in SETTINGS.items() if key in KEYS]
    if own == 1:
        lines.append('backup.folder = "continuous"')
    for member in MEMBERS:
        lines += ["", "[[members]]", f"id = {member}", f'name = "m{member}"']
        lines += ['{} = "{}:{}"'.format(port, *address(port, member)) for port in SERVED]
    return "\n".join(lines) + "\n"


def leader() -> int:
    return int(wait("a leader", lambda: (report := status(1))["can_commit"] and report["leader"])[1:])


def write(etcd: clients.Etcd, part: str) -> dict[str, Any]:
    """Writes through each protocol, and returns the numbers that the members have chosen."""
    facts = clients.etcd(etcd, part) | clients.zookeeper(address("zookeeper"), part)
    if "kafka" in SERVED:
        clients.kafka(address("kafka", leader()), part, SERVER)
        clients.rocketmq(address("rocketmq", leader()), part, SERVER)
    if "nacos" in SERVED:
        clients.nacos(address("nacos"), part, SERVER)
        clients.eureka(address("eureka"), part, SERVER)
        clients.sentinel(address("sentinel"), part, SERVER)
        clients.redis(address("redis"), part)
        facts |= clients.placement(etcd, part)
    return facts


def newest_snapshot(folder: Path, member: int) -> int:
    names = (file.name.removeprefix("snapshot-") for file in (folder / f"m{member}/snapshots").iterdir())
    return max((int(name) for name in names if name.isdigit()), default=0)


def newest_backed_up(folder: Path) -> int:
    return max((int(file.stem.split("-")[-1]) for file in folder.glob("continuous/*.entries")), default=0)


def force_snapshots(folder: Path, etcd: clients.Etcd) -> int:
    """Fills the log until each member has a snapshot of all writes so far. Returns the revision."""
    applied = status(leader())["applied"]
    revision = max(etcd.put("filler", "0" * 22_000) for _ in range(50))
    wait("snapshots", lambda: all(newest_snapshot(folder, member) > applied for member in MEMBERS))
    return revision


def run(folder: Path, processes: dict[int, subprocess.Popen[bytes]]) -> dict[str, Any]:
    def stop(member: int) -> None:
        processes[member].terminate()
        assert processes[member].wait() == 0

    leader()
    etcd = clients.Etcd(address("etcd"))
    compacted = force_snapshots(folder, etcd)
    etcd.call("kv/compaction", revision=compacted)
    facts = {"compacted": compacted, "snapshot": write(etcd, "snapshot")}
    # After two snapshots, a member purges its log up to the first one.
    force_snapshots(folder, etcd)
    force_snapshots(folder, etcd)

    before_log = status(leader())["applied"]
    facts["log"] = write(etcd, "log")
    applied = status(leader())["applied"]
    wait("the writes at m3", lambda: status(3)["applied"] >= applied)
    stop(3)
    etcd.put("last", "missed by m3")

    admin = "{}:{}".format(*address("admin"))
    subprocess.run([PROGRAM, "snapshot", "save", "--admin", admin, "single.snapshot"], check=True, cwd=folder)
    applied = status(leader())["applied"]
    wait("the continuous backup", lambda: newest_backed_up(folder) >= applied)

    processes[2].kill()
    stop(1)
    assert all(newest_snapshot(folder, member) <= before_log for member in MEMBERS), "a snapshot covers the log"
    return facts


def without_owner(file: tarfile.TarInfo) -> tarfile.TarInfo:
    file.uid = file.gid = 0
    file.uname = file.gname = ""
    return file


def main() -> None:
    # They accept the members' probes, and never answer.
    clients.connections += [socket.create_server((SERVER[0], SERVER[1] + offset)) for offset in [0, 1]]

    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "continuous").mkdir()
        (folder / "password").write_text(clients.PASSWORD)
        processes = {}
        try:
            for member in MEMBERS:
                (folder / f"m{member}.toml").write_text(configuration(member))
                processes[member] = subprocess.Popen([PROGRAM, "serve", "--config", f"m{member}.toml"], cwd=folder)
            (folder / "facts.json").write_text(json.dumps(run(folder, processes)))
        finally:
            for process in processes.values():
                process.kill()
                process.wait()

        with tarfile.open(Path(__file__).with_name(f"{COMMIT}.tar.xz"), "w:xz", preset=9) as archive:
            archive.add(folder, ".", filter=without_owner)


main()
