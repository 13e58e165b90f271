"""Runs real systems on three members. Each does its usual work, loses Conclave's leader, loses its own master, and checks its data."""

import argparse
import shutil
import sys
import time

from . import isolated
from .coordinators import ORIGINALS
from .isolated import DEFAULT, ORIGINAL, TESTS

LOGS = TESTS.parent.parent / "target/systems"


def run(name: str, variant: str) -> bool:
    system, _ = isolated.load(name)
    print(f"{name}: {system.title} {system.version}, {variant}", flush=True)
    packages = list(system.packages)
    if variant == ORIGINAL:
        if system.protocol not in ORIGINALS:
            print(f"  not run: the runner has no original server of {system.protocol}")
            return True
        packages += ORIGINALS[system.protocol].packages
    for package in packages:
        package.install()
    folder = LOGS / f"{name}-{variant}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    began = time.monotonic()
    has_passed, steps = isolated.run(name, variant, folder)
    print(f"  {time.monotonic() - began:4.0f} s  " + ("passed" if has_passed else f"FAILED, the logs are in {folder}"), flush=True)
    return has_passed


def main() -> int:
    names = sorted(file.stem for file in TESTS.glob("*.py"))
    parser = argparse.ArgumentParser(prog="cargo xtask systems", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"by default all: {', '.join(names)}")
    variants = parser.add_mutually_exclusive_group()
    variants.add_argument("--original", action="store_true", help="run on the server that Conclave replaces")
    variants.add_argument("--memory", metavar="SIZE", help="set limits.memory_bytes, for example to 1GiB")
    arguments = parser.parse_args()
    variant = ORIGINAL if arguments.original else arguments.memory or DEFAULT
    failed = [name for name in arguments.names or names if not run(name, variant)]
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
