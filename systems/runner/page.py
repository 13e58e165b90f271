"""The generated tables of `docs/systems.md`, from the results of trials and from the pins of the other suites."""

import json
import re
import tomllib
from collections.abc import Iterable
from pathlib import Path

from .coordinators import ORIGINALS
from .isolated import DEFAULT, LAST_STEP, ORIGINAL, TESTS, Result, load, names

SYSTEMS = TESTS.parent
ROOT = SYSTEMS.parent
PAGE = ROOT / "docs/systems.md"

# The results on the page, by system and variant. A new system so needs no run of the others.
RESULTS = SYSTEMS / "results.json"

VARIANTS = [DEFAULT, "1GiB", ORIGINAL]

HEADINGS = {
    "zookeeper": "In place of ZooKeeper",
    "etcd": "In place of etcd",
    "nacos": "In place of Nacos",
    "sentinel": "In place of Redis Sentinel",
    "kafka": "In place of Kafka's controllers",
}


def update(runs: Path) -> None:
    """Takes the results of the last runs, and writes the page."""
    earlier = json.loads(RESULTS.read_text())
    results: dict[str, dict[str, Result]] = {name: earlier.get(name, {}) for name in names()}
    for name, variants in results.items():
        for variant in VARIANTS:
            file = runs / f"{name}-{variant}/result.json"
            if file.exists():
                variants[variant] = json.loads(file.read_text())
    RESULTS.write_text(json.dumps(results, indent=2, sort_keys=True) + "\n")
    page = with_part(PAGE.read_text(), "trials", "\n\n".join(trials(protocol, results) for protocol in HEADINGS))
    PAGE.write_text(with_part(page, "suites", suites()))


def with_part(page: str, name: str, text: str) -> str:
    begin = f"<!-- {name}: written by `cargo xtask systems --page` -->"
    end = f"<!-- end of {name} -->"
    return f"{page[: page.index(begin)]}{begin}\n\n{text}\n\n{page[page.index(end) :]}"


def table(head: list[str], rows: Iterable[list[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [head, ["---"] * len(head), *rows])


def trials(protocol: str, results: dict[str, dict[str, Result]]) -> str:
    original = ORIGINALS.get(protocol)
    variants = [variant for variant in VARIANTS if original or variant != ORIGINAL]
    rows = []
    for name, of_system in results.items():
        system, _ = load(name)
        if system.protocol != protocol:
            continue
        current = {variant: result for variant, result in of_system.items() if result["version"] == system.version}
        steps = [step for step in current[DEFAULT]["steps"] if step != LAST_STEP] if DEFAULT in current else []
        verdicts = [verdict(current.get(variant)) for variant in variants]
        settings = ", ".join(f"`{key} = {json.dumps(value)}`" for key, value in system.settings.items())
        rows.append([f"[{system.title}](../systems/tests/{name}.py)", system.version, "; ".join(steps), *verdicts, settings or "none"])
    head = ["system", "version", "steps", "Conclave", "with 1 GiB", *([original.title] if original else []), "settings"]
    return f"## {HEADINGS[protocol]}\n\n{table(head, rows)}"


def verdict(result: Result | None) -> str:
    if result is None:
        return "not run"
    if result["has_passed"]:
        return "passes"
    return f"**fails** at: {result['steps'][-1]}" if result["steps"] else "**fails** to start"


def suites() -> str:
    pins = "".join(file.read_text() for file in sorted((ROOT / "xtask/src/pinned").glob("*.rs")))
    rows = []
    for system, suite in tomllib.loads((SYSTEMS / "suites.toml").read_text()).items():
        versions = set(re.findall(rf'(?:{suite["pin"]})[=@",( ]+(\d+(?:\.\d+)*)', pins))
        if not versions:
            raise ValueError(f"suites.toml: xtask/src/pinned has no version behind {suite['pin']}")
        rows.append([system, ", ".join(sorted(versions)), suite["tried"], f"`cargo xtask {suite['command']}`"])
    return table(["system", "versions", "tried", "command"], rows)
