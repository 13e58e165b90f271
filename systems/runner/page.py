"""The generated parts of `docs/systems.md` and of its reference, from the results of trials and from the pins of the other suites."""

import json
import re
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

from .coordinators import ORIGINALS
from .isolated import DEFAULT, LAST_STEP, ORIGINAL, TESTS, Result, load, names
from .trial import System

SYSTEMS = TESTS.parent
ROOT = SYSTEMS.parent
PAGE = ROOT / "docs/systems.md"
REFERENCE = ROOT / "systems/TRIALS.md"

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
    """Takes the results of the last runs, and writes both pages."""
    earlier = json.loads(RESULTS.read_text())
    results: dict[str, dict[str, Result]] = {name: earlier.get(name, {}) for name in names()}
    for name, variants in results.items():
        for variant in VARIANTS:
            file = runs / f"{name}-{variant}/result.json"
            if file.exists():
                variants[variant] = json.loads(file.read_text())
    RESULTS.write_text(json.dumps(results, indent=2, sort_keys=True) + "\n")
    suites = tomllib.loads((SYSTEMS / "suites.toml").read_text())
    tables = [verdicts(protocol, results) for protocol in HEADINGS]
    page = with_part(PAGE.read_text(), "trials", "\n\n".join([origin(results), *tables]))
    PAGE.write_text(with_part(page, "suites", suite_results(suites)))
    reference = with_part(REFERENCE.read_text(), "steps", "\n\n".join(steps(protocol, results) for protocol in HEADINGS))
    REFERENCE.write_text(with_part(reference, "commands", suite_commands(suites)))


def with_part(page: str, name: str, text: str) -> str:
    begin = f"<!-- {name}: written by `cargo xtask systems --page` -->"
    end = f"<!-- end of {name} -->"
    return f"{page[: page.index(begin)]}{begin}\n\n{text}\n\n{page[page.index(end) :]}"


def table(head: list[str], rows: Iterable[list[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [head, ["---"] * len(head), *rows])


def systems_of(protocol: str, results: dict[str, dict[str, Result]]) -> Iterator[tuple[str, System, dict[str, Result]]]:
    """Yields the name of each system, its description, and the results of its present version."""
    for name, of_system in results.items():
        system, _ = load(name)
        if system.protocol == protocol:
            yield name, system, {variant: result for variant, result in of_system.items() if result["version"] == system.version}


def origin(results: dict[str, dict[str, Result]]) -> str:
    """Names each version of Conclave that has a result on the page."""
    versions = {result["conclave"] for variants in results.values() for result in variants.values()}
    return f"Measured with Conclave {' and '.join(sorted(version for version in versions if version))}."


def verdicts(protocol: str, results: dict[str, dict[str, Result]]) -> str:
    original = ORIGINALS.get(protocol)
    variants = [variant for variant in VARIANTS if original or variant != ORIGINAL]
    rows = []
    for _, system, current in systems_of(protocol, results):
        link = f"[{system.title}](../systems/TRIALS.md#{anchor(system.title)})"
        rows.append([link, system.version, *(verdict(current.get(variant)) for variant in variants)])
    head = ["system", "version", "Conclave", "with 1 GiB", *([original.title] if original else [])]
    return f"## {HEADINGS[protocol]}\n\n{table(head, rows)}"


def steps(protocol: str, results: dict[str, dict[str, Result]]) -> str:
    parts = [f"## {HEADINGS[protocol]}"]
    for name, system, current in systems_of(protocol, results):
        settings = ", ".join(f"`{key} = {json.dumps(value)}`" for key, value in system.settings.items())
        source = f"Source: [`{name}.py`](tests/{name}.py)."
        parts += [f"### {system.title}", f"{source} The run sets {settings}." if settings else source]
        if DEFAULT in current:
            done = [step for step in current[DEFAULT]["steps"] if step != LAST_STEP]
            parts.append("\n".join(f"{number}. {step}" for number, step in enumerate(done, 1)))
    return "\n\n".join(parts)


def anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")


def verdict(result: Result | None) -> str:
    if result is None:
        return "not run"
    if result["has_passed"]:
        return "passes"
    return f"**fails** at: {result['steps'][-1]}" if result["steps"] else "**fails** to start"


def suite_results(suites: dict[str, dict[str, str]]) -> str:
    pins = "".join(file.read_text() for file in sorted((ROOT / "xtask/src/pinned").glob("*.rs")))
    rows = []
    for system, suite in suites.items():
        versions = set(re.findall(rf'(?:{suite["pin"]})[=@",( ]+v?(\d+(?:\.\d+)*)', pins))
        if not versions:
            raise ValueError(f"suites.toml: xtask/src/pinned has no version behind {suite['pin']}")
        rows.append([system, ", ".join(sorted(versions)), suite["tried"]])
    return table(["system", "versions", "result"], rows)


def suite_commands(suites: dict[str, dict[str, str]]) -> str:
    return table(["system", "command"], ([system, f"`cargo xtask {suite['command']}`"] for system, suite in suites.items()))
