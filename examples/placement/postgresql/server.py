"""One PostgreSQL server and its data folder. This module knows nothing of Conclave."""
import os
import shutil
import signal
import subprocess
from pathlib import Path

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


def run(program: str, *arguments: str | Path, stdin: str = "") -> str:
    """Runs a program of PostgreSQL and returns its output. Raises OSError if it fails."""
    command = [*BOUND_TO_THREAD, PROGRAMS / program, *arguments]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise OSError(f"{program} failed: {' '.join(result.stderr.split())}")
    return result.stdout


def connection(address: tuple[str, int]) -> str:
    return f"host={address[0]} port={address[1]} user=postgres dbname=postgres connect_timeout=3"


def query(address: tuple[str, int], sql: str) -> list[list[str]]:
    return [line.split("|") for line in run("psql", "-XAtqw", connection(address), "-c", sql).splitlines()]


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
        self.process: subprocess.Popen[bytes] | None = None

    def generation(self) -> int:
        """The number of the data folder, or 0 without data."""
        return max((int(path.name) for path in self.folder.glob("[0-9]*")), default=0)

    def data(self) -> Path:
        return self.folder / str(self.generation())

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def create(self) -> None:
        """Makes an empty database. Every client needs the password."""
        new = self.empty_folder()
        password = self.folder / "password"
        password.write_text(os.environ["PGPASSWORD"])
        run("initdb", "-D", new, "-U", "postgres", "-E", "UTF8", "--locale=C", "-A", "scram-sha-256", "--pwfile", password)
        password.unlink()
        (new / "pg_hba.conf").write_text("host all,replication all all scram-sha-256\n")
        with (new / "postgresql.conf").open("a") as settings:
            settings.write("include 'placement.conf'\n")
        self.replace_data(new)

    def copy(self, primary: tuple[str, int]) -> None:
        """Copies the primary's data. The old data stay until the copy is complete. Those of another database stay for good."""
        self.stop()
        if self.generation():
            identifier = query(primary, "select system_identifier from pg_control_system()")[0][0]
            if identifier not in run("pg_controldata", "-D", self.data()).split():
                raise OSError(f"{self.folder} holds another database than the primary: move it away to get a copy")
        new = self.empty_folder()
        source = f"{connection(primary)} options='-c wal_sender_timeout=1min'"  # No commit waits for a copy.
        run("pg_basebackup", "-w", "-D", new, "-d", source, "--checkpoint=fast")
        self.replace_data(new)

    def empty_folder(self) -> Path:
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        shutil.rmtree(self.folder / "new", ignore_errors=True)
        return self.folder / "new"

    def replace_data(self, new: Path) -> None:
        old = list(self.folder.glob("[0-9]*"))
        rename_durably(new, self.folder / str(self.generation() + 1))
        for path in old:
            shutil.rmtree(path)

    def delete(self) -> None:
        """The rename comes first, so a crash leaves no half of the data that could pass for a replica."""
        self.stop()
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

    def start(self) -> None:
        with (self.folder / "log").open("a") as log:
            command = [*BOUND_TO_THREAD, str(PROGRAMS / "postgres"), "-D", str(self.data())]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start_as_mirror(self, primary: tuple[str, int], name: str) -> None:
        self.stop()
        self.configure(primary_conninfo=f"{connection(primary)} application_name={name}")
        (self.data() / "standby.signal").touch()
        self.start()

    def start_as_primary(self) -> None:
        """A former mirror also needs `promote`."""
        self.stop()
        self.configure()
        self.start()

    def promote(self) -> None:
        """Makes a former mirror replay all WAL that it has received, and then take connections."""
        if (self.data() / "standby.signal").exists():
            run("pg_ctl", "promote", "-D", self.data())

    def stop(self) -> None:
        """A fast shutdown: a primary ends its sessions, and sends the rest of its WAL to the mirrors."""
        if self.process is not None:
            self.process.send_signal(signal.SIGINT)
            self.process.wait()
            self.process = None
