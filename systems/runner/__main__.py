"""Runs real systems on three members. Each does its usual work, loses Conclave's leader, loses its own master, and checks its data."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time

from . import isolated, page
from .coordinators import ORIGINALS
from .isolated import DEFAULT, ORIGINAL, Result

RUNS = page.ROOT / "target/systems"
PARTS = ["1/3", "2/3", "3/3"]


def conclave_version() -> str:
    return subprocess.check_output([os.environ["CONCLAVE_BINARY"], "--version"], text=True).split()[1]


def run(name: str, variant: str) -> str:
    """Returns the outcome: "passed", "failed" or "not run"."""
    system, _ = isolated.load(name)
    print(f"{name}: {system.title} {system.version}, {variant}", flush=True)
    packages = list(system.packages)
    if variant == ORIGINAL:
        if system.protocol not in ORIGINALS:
            print(f"  not run: the runner has no original server of {system.protocol}")
            return "not run"
        packages += ORIGINALS[system.protocol].packages
    folder = RUNS / f"{name}-{variant}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    result = folder / "result.json"
    conclave = None if variant == ORIGINAL else conclave_version()
    # A failed installation or an interruption must not leave an earlier pass on the page.
    result.write_text(json.dumps(Result(version=system.version, conclave=conclave, has_passed=False, steps=[])))
    try:
        for package in packages:
            package.install()
    except RuntimeError as error:
        print(f"  {error}")
        return "failed"
    began = time.monotonic()
    has_passed, steps = isolated.run(name, variant, folder)
    result.write_text(json.dumps(Result(version=system.version, conclave=conclave, has_passed=has_passed, steps=steps)))
    seconds = time.monotonic() - began
    if not has_passed:
        print(f"  {seconds:4.0f} s  FAILED, the logs are in {folder}", flush=True)
        return "failed"
    print(f"  {seconds:4.0f} s  passed", flush=True)
    for data in folder.iterdir():
        if data.is_dir() and not data.is_symlink():
            shutil.rmtree(data, ignore_errors=True)
    return "passed"


def main() -> int:
    names = isolated.names()
    parser = argparse.ArgumentParser(prog="cargo xtask systems", description=__doc__, allow_abbrev=False)
    parser.add_argument("names", nargs="*", type=str.lower, metavar="NAME", help=f"by default all: {', '.join(names)}")
    parser.add_argument("--part", choices=PARTS, help="run only a third of the systems")
    modes = parser.add_mutually_exclusive_group()
    modes.add_argument("--original", action="store_true", help="run on the server that Conclave replaces")
    modes.add_argument("--memory", metavar="SIZE", help="set limits.memory_bytes, for example to 1GiB")
    modes.add_argument("--page", action="store_true", help="run nothing, and write the last results to docs/systems.md and its reference")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in names]:
        parser.error(f"unknown system {unknown[0]}: choose from {', '.join(names)}")
    if arguments.memory is not None and not arguments.memory.isalnum():
        parser.error(f"--memory takes a size such as 1GiB, not {arguments.memory!r}")
    if arguments.page:
        page.update(RUNS)
        return 0
    variant = ORIGINAL if arguments.original else arguments.memory or DEFAULT
    outcomes: dict[str, list[str]] = {}
    chosen = arguments.names or names
    if arguments.part:
        chosen = chosen[PARTS.index(arguments.part) :: len(PARTS)]
    for name in chosen:
        outcomes.setdefault(run(name, variant), []).append(name)
    for outcome, systems in outcomes.items():
        print(f"{len(systems)} {outcome}: {', '.join(systems)}")
    return 1 if "failed" in outcomes else 0


if __name__ == "__main__":
    sys.exit(main())
