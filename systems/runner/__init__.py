"""The runner of `cargo xtask systems`. Each file of `../tests` describes one system with the names below; see `../README.md`."""

from .packages import Package, conda, debian, go, go_test, maven, npm, pip
from .processes import (
    CLIENTS,
    Process,
    call,
    http,
    is_listening,
    java,
    start,
    wait_for,
    write,
)
from .trial import System, Trial

__all__ = [
    "CLIENTS",
    "Package",
    "Process",
    "System",
    "Trial",
    "call",
    "conda",
    "debian",
    "go",
    "go_test",
    "http",
    "is_listening",
    "java",
    "maven",
    "npm",
    "pip",
    "start",
    "wait_for",
    "write",
]
