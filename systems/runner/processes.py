"""Processes, files and waits of a trial. Paths are relative to the trial's folder, and all processes end with its namespace."""

import os
import shlex
import signal
import socket
import subprocess
import textwrap
import time
import urllib.request
from collections.abc import Callable, Mapping
from http.client import HTTPException
from pathlib import Path
from typing import TypeVar

# Our own programs that use the systems' client libraries.
CLIENTS = Path(__file__).resolve().parent.parent / "tests/clients"

# Only a failing trial waits this long.
TIMEOUT_SECONDS = 300

T = TypeVar("T")


class CommandError(Exception):
    """A command exited with an error."""


class Process:
    """A server or client in the background. Its output goes to `NAME.log`."""

    def __init__(self, name: str, command: list[str], env: Mapping[str, str]) -> None:
        self.name = name
        self._command = command
        self._env = {**os.environ, **env}
        self._log = Path(f"{name}.log")
        self.start()

    def start(self) -> None:
        """Starts it, also again after its end."""
        with self._log.open("ab") as log:
            self._start_offset = log.tell()
            self._child = subprocess.Popen(
                self._command, env=self._env, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
            )

    @property
    def pid(self) -> int:
        return self._child.pid

    def is_running(self) -> bool:
        return self._child.poll() is None

    def peak_bytes(self) -> int:
        """Its largest resident memory since its last start."""
        return 1024 * int(Path(f"/proc/{self.pid}/status").read_text().partition("VmHWM:")[2].split()[0])

    def kill(self) -> None:
        """Sends SIGKILL to it and its children."""
        assert self.is_running(), f"{self.name} has already exited:\n{self.output()[-2000:]}"
        os.killpg(self.pid, signal.SIGKILL)
        self._child.wait()

    def output(self) -> str:
        """Its output since its last start."""
        return self._read_from(self._start_offset)

    def expect(self, text: str) -> str:
        """Waits for a line with this text since its last start, and returns the line."""
        return self._wait_for_line(self._start_offset, lambda line: text in line, repr(text))

    def ask(self, request: str) -> str:
        """Sends a line to one of our clients, and returns its reply: the rest of its next line that begins with `=> `."""
        assert self._child.stdin is not None
        offset = self._log.stat().st_size
        self._child.stdin.write(f"{request}\n".encode())
        self._child.stdin.flush()
        return self._wait_for_line(offset, lambda line: line.startswith("=> "), f"the reply to {request!r}")[3:]

    def _read_from(self, offset: int) -> str:
        with self._log.open("rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    def _wait_for_line(self, offset: int, matches: Callable[[str], bool], description: str) -> str:
        def find() -> str | None:
            was_running = self.is_running()
            output = self._read_from(offset)
            line = next(filter(matches, output.split("\n")[:-1]), None)
            assert line or was_running, f"{self.name} exited before {description}:\n{output[-2000:]}"
            return line

        return wait_for(f"{description} from {self.name}", find)


def start(name: str, *command: object, env: Mapping[str, str] | None = None) -> Process:
    return Process(name, [str(word) for word in command], env or {})


def call(*command: object, env: Mapping[str, str] | None = None, stdin: str = "", cwd: Path | None = None) -> str:
    """Runs a command to its end, and returns its standard output. All its output is also in `commands.log`."""
    words = [str(word) for word in command]
    variables = {**os.environ, **(env or {})}
    result = subprocess.run(
        words, check=False, env=variables, cwd=cwd, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS
    )
    shown = shlex.join(word[:200] for word in words)
    with open("commands.log", "a") as log:
        log.write(f"$ {shown}\n{result.stdout}{result.stderr}")
    if result.returncode != 0:
        raise CommandError(f"{shown} exited with {result.returncode}:\n{result.stdout[-2000:]}{result.stderr[-2000:]}")
    return result.stdout


def java(class_path: str, *arguments: object, heap: str = "256m") -> list[object]:
    """The command of a JVM that starts quickly on two cores. The main class may be a source file of `CLIENTS`."""
    quick = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
    folders = [f"-Djava.io.tmpdir={Path.cwd()}", f"-Duser.home={Path.cwd()}"]
    return ["java", f"-Xmx{heap}", *quick, *folders, "-cp", class_path, *arguments]


def write(name: str, text: str) -> Path:
    """Writes a file without the common indentation of the text, and returns its absolute path."""
    path = Path(name).absolute()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(textwrap.dedent(text).lstrip("\n"))
    return path


def http(url: str, body: str | bytes | None = None, method: str | None = None, headers: Mapping[str, str] | None = None) -> str:
    """Returns the body of the response. An error status raises `urllib.error.HTTPError`."""
    data = body.encode() if isinstance(body, str) else body
    request = urllib.request.Request(url, data, dict(headers or {}), method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_SECONDS) as response:
        return str(response.read(), errors="replace")


def is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


def wait_for(description: str, probe: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
    """Returns the first true result of the probe. An error of a connection or a command counts as "not yet"."""
    deadline = time.monotonic() + seconds
    pause = 0.02
    last: object = None
    while time.monotonic() < deadline:
        try:
            last = result = probe()
            if result:
                return result
        except (OSError, HTTPException, CommandError) as error:
            last = error
        time.sleep(pause)
        pause = min(2 * pause, 0.5)
    raise AssertionError(f"waited {seconds} s for {description}; the last result was {last!r}")
