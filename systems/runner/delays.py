"""Faults that slow down processes of a trial, and leave them alive."""

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from .packages import debian
from .processes import Process, start, wait_for

STRACE = debian("strace=6.1-*")

SYNCS = "fsync,fdatasync"


@contextmanager
def slow_calls(processes: list[Process], system_calls: str, milliseconds: int) -> Iterator[None]:
    """Delays each of these system calls meanwhile. The trial needs the package `STRACE`."""
    options = ["--follow-forks", "--output=/dev/null", f"--trace={system_calls}", f"--inject={system_calls}:delay_exit={milliseconds}ms"]
    libraries = {"LD_LIBRARY_PATH": ":".join(map(str, STRACE.folder.glob("usr/lib/*-linux-gnu")))}
    tracer = start("strace", STRACE / "usr/bin/strace", *options, *(f"--attach={process.pid}" for process in processes), env=libraries)
    for process in processes:
        tracer.expect(f"Process {process.pid} attached")
    try:
        yield
    finally:
        os.kill(tracer.pid, signal.SIGTERM)
        wait_for("the end of strace", lambda: not tracer.is_running())


@contextmanager
def pauses(processes: list[Process], milliseconds: int) -> Iterator[None]:
    """Stops the processes again and again meanwhile. They run for a fifth of the time."""
    is_done = threading.Event()

    def repeat() -> None:
        while not is_done.is_set():
            for order, seconds in (signal.SIGSTOP, milliseconds / 1000), (signal.SIGCONT, milliseconds / 4000):
                for process in processes:
                    os.kill(process.pid, order)
                is_done.wait(seconds)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()
