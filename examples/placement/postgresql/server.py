"""One PostgreSQL server and its data folder. This module knows nothing of Conclave."""
import math
import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic

PROGRAMS = Path(os.environ.get("PGBIN", "/usr/lib/postgresql/15/bin"))

# Each program ends with the thread that has started it. SIGQUIT is PostgreSQL's immediate shutdown.
BOUND_TO_THREAD = ["setpriv", "--pdeathsig", "QUIT"]

SETTINGS = {
    "unix_socket_directories": "",
    "hot_standby": "off",  # A server that takes connections is a primary.
    "wal_keep_size": "1GB",  # A mirror that lags more needs a full copy.
    "wal_sender_timeout": "10s",  # Commits wait this long for a silent mirror.
    "wal_receiver_status_interval": "1s",
}

QUERY_SECONDS = 3

# A server on a disk with less room fails its clients' writes, and still answers.
MIN_FREE_BYTES = 1 << 20

# It is called while a program runs. An exception from it ends the program.
Heartbeat = Callable[[], None]


def kill_with_children(parent: int) -> None:
    """It also ends stopped processes. Each child of a postmaster has its own process group."""
    family = [parent]
    for status in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, IndexError):
            if int((status / "stat").read_bytes().rpartition(b")")[2].split()[1]) == parent:
                family.append(int(status.name))
    for number in family:
        with suppress(ProcessLookupError):
            os.kill(number, signal.SIGKILL)


def kill(process: "subprocess.Popen[str]") -> None:
    if process.poll() is None:
        kill_with_children(process.pid)
        process.wait()


def run(program: str, *arguments: str | Path, heartbeat: Heartbeat, seconds: float = math.inf, good: tuple[int, ...] = (0,)) -> str:
    """Runs a program of PostgreSQL and returns its output. Raises OSError if it fails or takes longer than `seconds`."""
    command, deadline = [*BOUND_TO_THREAD, PROGRAMS / program, *arguments], monotonic() + seconds
    english = os.environ | {"LC_ALL": "C"}
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=english) as process:
        try:
            while monotonic() < deadline:
                with suppress(subprocess.TimeoutExpired):
                    output, errors = process.communicate(timeout=0.1)
                    if process.returncode not in good:
                        raise OSError(f"{program} failed: {' '.join(errors.split())}")
                    return output
                heartbeat()
            raise TimeoutError(f"{program} timed out after {seconds} s")
        finally:
            kill(process)


def connection(address: tuple[str, int]) -> str:
    timeouts = "connect_timeout=3 keepalives_idle=10 tcp_user_timeout=30000"
    return f"host={address[0]} port={address[1]} user=postgres dbname=postgres {timeouts}"


def query(address: tuple[str, int], sql: str, heartbeat: Heartbeat, seconds: float = QUERY_SECONDS) -> list[list[str]]:
    output = run("psql", "-XAtqw", connection(address), "-c", sql, heartbeat=heartbeat, seconds=seconds)
    return [line.split("|") for line in output.splitlines()]


def wal_position(text: str) -> int:
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def timelines(primary: tuple[str, int], heartbeat: Heartbeat) -> dict[int, float]:
    """The timelines in the history of a primary, each with the WAL position at which it ends."""
    name = query(primary, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)", heartbeat)[0][0]
    history = query(primary, f"select pg_read_file('pg_wal/{name}.history', 0, 1048576, true)", heartbeat)
    switches = [fields for row in history if len(fields := row[0].split()) > 1]
    return {int(name, 16): math.inf} | {int(fields[0]): wal_position(fields[1]) for fields in switches}


def rename_durably(old: Path, new: Path) -> None:
    old.rename(new)
    descriptor = os.open(new.parent, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


class Server:
    """The data are in the subfolder with the highest number, so one rename replaces them."""

    def __init__(self, folder: Path, address: tuple[str, int]) -> None:
        self.folder = folder
        self.address = address
        self.process: subprocess.Popen[str] | None = None
        # It exists while a promoted server has a timeline that its mirrors lack. One of them could choose the same number.
        self.fork_mark = folder / "forked"

    def generation(self) -> int:
        """The number of the data folder, or 0 without data."""
        return max((int(path.name) for path in self.folder.glob("[0-9]*")), default=0)

    def data(self) -> Path:
        return self.folder / str(self.generation())

    def size(self, heartbeat: Heartbeat) -> int:
        """The bytes of the data, with the WAL."""
        total = 0
        for folder, _, names in os.walk(self.data()):
            for name in names:
                heartbeat()
                with suppress(FileNotFoundError):
                    total += Path(folder, name).lstat().st_size
        return total

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def check(self) -> None:
        """Raises OSError if the server has ended, or its disk is full."""
        if not self.is_running():
            raise OSError(f"the server has ended: see {self.folder / 'log'}")
        if (free := shutil.disk_usage(self.folder).free) < MIN_FREE_BYTES:
            raise OSError(f"the disk of {self.folder} has {free} free bytes, and needs {MIN_FREE_BYTES}")

    def answers(self, heartbeat: Heartbeat) -> bool:
        """A mirror or a server in recovery answers by refusing the connection."""
        try:
            run("pg_isready", "-d", connection(self.address), heartbeat=heartbeat, seconds=QUERY_SECONDS, good=(0, 1))
        except OSError:
            return False
        return True

    def create(self, heartbeat: Heartbeat) -> None:
        """Makes an empty database. Every client needs the password."""
        new = self.empty_folder()
        password = self.folder / "password"
        password.write_text(os.environ["PGPASSWORD"])
        run("initdb", "-D", new, "-U", "postgres", "-E", "UTF8", "--locale=C", "-A", "scram-sha-256", "--pwfile", password, heartbeat=heartbeat)
        password.unlink()
        (new / "pg_hba.conf").write_text("host all,replication all all scram-sha-256\n")
        with (new / "postgresql.conf").open("a") as settings:
            settings.write("include 'placement.conf'\n")
        self.replace_data(new)

    def copy(self, primary: tuple[str, int], heartbeat: Heartbeat) -> None:
        """Copies the primary's data. The old data stay until the copy is complete. Those of another database stay for good."""
        if self.generation():
            identifier = query(primary, "select system_identifier from pg_control_system()", heartbeat)[0][0]
            if identifier not in run("pg_controldata", "-D", self.data(), heartbeat=heartbeat).split():
                raise OSError(f"{self.folder} holds another database than the primary: move it away to get a copy")
        new = self.empty_folder()
        source = f"{connection(primary)} options='-c wal_sender_timeout=1min'"  # No commit waits for a copy.
        run("pg_basebackup", "-w", "-D", new, "-d", source, "--checkpoint=fast", heartbeat=heartbeat)
        self.replace_data(new)

    def has_diverged(self, primary: tuple[str, int], heartbeat: Heartbeat) -> bool:
        """Whether the stopped server may have WAL that the primary lacks. As a mirror it would confirm commits that it does not have."""
        lines = run("pg_controldata", "-D", self.data(), heartbeat=heartbeat).splitlines()
        control = {key: value.strip() for key, _, value in (line.partition(":") for line in lines)}
        ends, timeline = timelines(primary, heartbeat), int(control["Min recovery ending loc's timeline"])
        if (self.data() / "standby.signal").exists():
            position = wal_position(control["Minimum recovery ending location"])
            return timeline != 0 and position > ends.get(timeline, 0)
        # The last record of a primary that has shut down is its checkpoint. After a crash, the end of its WAL is unknown.
        end = ends.get(int(control["Latest checkpoint's TimeLineID"]), 0)
        return control["Database cluster state"] != "shut down" or wal_position(control["Latest checkpoint location"]) >= end

    def empty_folder(self) -> Path:
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        shutil.rmtree(self.folder / "new", ignore_errors=True)
        return self.folder / "new"

    def replace_data(self, new: Path) -> None:
        old = list(self.folder.glob("[0-9]*"))
        rename_durably(new, self.folder / str(self.generation() + 1))
        self.fork_mark.unlink(missing_ok=True)
        for path in old:
            shutil.rmtree(path)

    def delete(self) -> None:
        """The rename comes first, so a crash leaves no half of the data that could pass for a replica."""
        deleted = self.folder.with_name(f"{self.folder.name}.deleted")
        shutil.rmtree(deleted, ignore_errors=True)
        if self.folder.exists():
            rename_durably(self.folder, deleted)
            shutil.rmtree(deleted)

    def configure(self, **settings: str) -> None:
        """Replaces the settings of the role. A running server reads them at once."""
        settings |= SETTINGS | {"listen_addresses": self.address[0], "port": str(self.address[1])}
        new = self.data() / "placement.conf.new"
        new.write_text("".join(f"{key} = '{value}'\n" for key, value in settings.items()))
        new.rename(self.data() / "placement.conf")
        if self.process is not None:
            self.process.send_signal(signal.SIGHUP)

    def configure_primary(self, mirrors: frozenset[str]) -> None:
        names = ", ".join(f'"{name}"' for name in sorted(mirrors))
        self.configure(synchronous_standby_names=f"FIRST {len(mirrors)} ({names})" if mirrors else "")

    def start(self) -> None:
        # `kill` has ended any server on these data. After a power cut, the number in the lock file can belong to another process.
        environment = dict(os.environ)
        with suppress(OSError):
            environment["PG_GRANDPARENT_PID"] = (self.data() / "postmaster.pid").read_text().partition("\n")[0]
        with (self.folder / "log").open("a") as log:
            command = [*BOUND_TO_THREAD, str(PROGRAMS / "postgres"), "-D", str(self.data())]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, text=True, env=environment)

    def start_as_mirror(self, primary: tuple[str, int], name: str) -> None:
        self.configure(primary_conninfo=f"{connection(primary)} application_name={name}")
        (self.data() / "standby.signal").touch()
        self.start()

    def start_as_primary(self, mirrors: frozenset[str]) -> None:
        """Commits wait for these mirrors from the start. A former mirror also needs `promote`."""
        self.configure_primary(mirrors)
        if (self.data() / "standby.signal").exists():
            new = self.fork_mark.with_suffix(".new")
            new.touch()
            rename_durably(new, self.fork_mark)
        self.start()

    def promote(self, heartbeat: Heartbeat) -> None:
        """Makes a former mirror replay all WAL that it has received, and then take connections."""
        if (self.data() / "standby.signal").exists():
            run("pg_ctl", "promote", "-D", self.data(), heartbeat=heartbeat, seconds=QUERY_SECONDS)

    def stop(self, has_time: Callable[[], bool]) -> None:
        """A fast shutdown: a primary ends its sessions, and sends the rest of its WAL to the mirrors. A late one is killed."""
        if self.process is not None:
            self.process.send_signal(signal.SIGINT)
            while self.is_running() and has_time():
                with suppress(subprocess.TimeoutExpired):
                    self.process.wait(0.1)
        self.kill()

    def kill(self) -> None:
        if self.process is not None:
            kill(self.process)
            self.process = None
        # A server that hangs outlives its host's process, and keeps the data folder locked.
        with suppress(OSError, ValueError):
            status = Path("/proc", (self.data() / "postmaster.pid").read_text().partition("\n")[0])
            if (status / "cwd").samefile(self.data()) and (status / "cmdline").read_bytes().startswith(bytes(PROGRAMS / "postgres")):
                kill_with_children(int(status.name))
