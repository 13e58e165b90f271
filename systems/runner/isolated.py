"""The process of one trial, in namespaces of its own. All ports are free, no other host can be reached, and no process outlives it."""

import json
import runpy
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TypedDict

from .coordinators import ORIGINALS, Conclave
from .processes import call
from .trial import System, Trial

TESTS = Path(__file__).resolve().parent.parent / "tests"

# A variant is one of these, or a value of `limits.memory_bytes`.
DEFAULT = "default"
ORIGINAL = "original"

TRIAL_SECONDS_MAX = 1800

LAST_STEP = "the coordinator is healthy"


class Result(TypedDict):
    version: str
    # The version of Conclave. A run on the original has none.
    conclave: str | None
    has_passed: bool
    # The steps that the trial began.
    steps: list[str]


def names() -> list[str]:
    return sorted(file.stem for file in TESTS.glob("*.py"))


def load(name: str) -> tuple[System, Callable[[Trial], None]]:
    module = runpy.run_path(str(TESTS / f"{name}.py"))
    return module["SYSTEM"], module["run"]


def run(name: str, variant: str, folder: Path) -> tuple[bool, list[str]]:
    """Returns whether the trial passed, and the steps that it began."""
    namespaces = ["unshare", "--map-root-user", "--net", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]
    variables = ["env", f"PYTHONPATH={TESTS.parent}", f"HOME={folder}", f"TMPDIR={folder}"]
    command = [*variables, *namespaces, sys.executable, "-m", __name__, name, variant]
    try:
        has_passed = subprocess.run(command, check=False, cwd=folder, timeout=TRIAL_SECONDS_MAX).returncode == 0
    except subprocess.TimeoutExpired:
        print(f"  the trial timed out after {TRIAL_SECONDS_MAX} s")
        has_passed = False
    steps = folder / "steps.json"
    return has_passed, json.loads(steps.read_text()) if steps.exists() else []


def main(name: str, variant: str) -> None:
    call("ip", "link", "set", "lo", "up")
    # Servers announce their host's name, which must resolve here.
    socket.sethostname("localhost")
    system, steps = load(name)
    if variant == ORIGINAL:
        trial = Trial(system, ORIGINALS[system.protocol](system.original_settings))
    else:
        memory = {} if variant == DEFAULT else {"limits.memory_bytes": variant}
        trial = Trial(system, Conclave({**system.settings, **memory}))
    steps(trial)
    trial.step(LAST_STEP)
    trial.check_coordinator()
    print(f"          a server of {trial.coordinator.title} used at most {trial.peak_bytes >> 20} MiB")


if __name__ == "__main__":
    main(*sys.argv[1:])
