"""Pinned packages. `xtask install` puts each into `target/tools`, before a trial loses its network."""

import os
import subprocess
from dataclasses import dataclass
from fnmatch import fnmatch
from functools import cached_property
from pathlib import Path


@dataclass
class Package:
    """Packages of one registry that share a folder."""

    registry: str
    pins: tuple[str, ...]

    def install(self) -> Path:
        command = [os.environ["CONCLAVE_XTASK"], "install", self.registry, "--", *self.pins]
        result = subprocess.run(command, check=False, stdout=subprocess.PIPE, text=True)
        if result.returncode != 0:
            raise RuntimeError(f"cannot install {' '.join(self.pins)}:\n{result.stdout}")
        return Path(result.stdout.splitlines()[-1])

    @cached_property
    def folder(self) -> Path:
        return self.install()

    def __truediv__(self, name: str) -> Path:
        return self.folder / name

    def class_path(self, *without: str) -> str:
        """All jars, except those whose names match one of these patterns."""
        jars = sorted(self.folder.glob("*.jar"))
        return ":".join(str(jar) for jar in jars if not any(fnmatch(jar.name, pattern) for pattern in without))


def maven(*pins: str) -> Package:
    """A folder of jars with their dependencies. A pin is `GROUP:NAME[:CLASSIFIER]:VERSION`, and may go on with ` !GROUP:NAME` to exclude one."""
    return Package("maven", pins)


def conda(*pins: str) -> Package:
    """A folder of programs from conda-forge. A pin is `NAME=VERSION`."""
    return Package("conda", pins)


def pip(*pins: str) -> Package:
    """The folder with `python` of a virtual environment. A pin is `NAME==VERSION`."""
    return Package("pip", pins)


def npm(*pins: str) -> Package:
    """The folder with `node_modules`. A pin is `NAME@VERSION`."""
    return Package("npm", pins)


def debian(*pins: str) -> Package:
    """The root of unpacked Debian packages, with the dependencies that the machine lacks. A pin is `NAME=PATTERN`."""
    return Package("debian", pins)


def go(module: str, *arguments: str) -> Package:
    """The folder with the programs that `go build ARGUMENTS` makes in `MODULE@VERSION`. Its link `source` leads to the module."""
    return Package("go", (module, "build", *arguments))


def go_test(module: str, *packages: str) -> Package:
    """The same with the test programs of these packages."""
    return Package("go", (module, "test", "-c", "-vet=off", *packages))
