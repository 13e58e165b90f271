"""A real Prometheus that scrapes the servers, and checks which of its alerts fire. It knows no rule and no fault."""

import json
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any
from urllib.parse import urlencode

from .packages import conda
from .processes import http, start, wait_for, write

PROMETHEUS = conda("prometheus=2.34.0")

ADDRESS = "127.0.0.1:9090"

# The interval of scrapes and of evaluations.
INTERVAL_SECONDS = 2

Work = Callable[[], object]


class Prometheus:
    """Each wait fails if an alert has fired that was neither expected nor tolerated since the last `expect_quiet`.

    An overloaded machine can truly raise the alerts in `raised_by_load`. They may fire at any time, but must not last.
    """

    def __init__(self, job: str, targets: list[str], path: str, rules: Sequence[Mapping[str, Any]], raised_by_load: Collection[str]) -> None:
        self._rules = rules
        self._raised_by_load = set(raised_by_load)
        self._allowed: set[str] = set()
        self._quiet_at = time.time()
        # The alerts that no `expect` has seen yet.
        self.untested: set[str] = {rule["alert"] for rule in rules}
        configuration = {
            "global": {"scrape_interval": f"{INTERVAL_SECONDS}s", "evaluation_interval": f"{INTERVAL_SECONDS}s"},
            "rule_files": [str(write("rules.json", json.dumps({"groups": [{"name": job, "rules": rules}]}, indent=2)))],
            "scrape_configs": [{"job_name": job, "metrics_path": path, "static_configs": [{"targets": targets}]}],
        }
        file = write("prometheus.json", json.dumps(configuration))
        start("prometheus", PROMETHEUS / "prometheus", f"--config.file={file}", f"--web.listen-address={ADDRESS}").expect("Server is ready")
        wait_for("a scrape of each server", lambda: self.values("sum(up)") == [len(targets)])

    def values(self, query: str) -> list[float]:
        """The present values of the query's series, without NaN."""
        return [float(series["value"][1]) for series in get("query", query=query)["result"] if series["value"][1] != "NaN"]

    def has_ever_fired(self, alert: str, **labels: str) -> bool:
        return includes(fired_since(0), {"alertname": alert, **labels})

    def tolerate(self, *alerts: str) -> None:
        """Allows possible side effects of the next fault."""
        self._allowed.update(alerts)

    def expect(self, *alerts: str, work: Work = lambda: None, **labels: str) -> None:
        """Repeats the work until these alerts have fired with these labels, in each of their severities."""
        self.tolerate(*alerts)
        wanted = [{"alertname": rule["alert"], **rule.get("labels", {}), **labels} for rule in self._rules if rule["alert"] in alerts]
        assert {alert["alertname"] for alert in wanted} == set(alerts), f"one of {alerts} has no rule"
        since = time.time() if self._raised_by_load.intersection(alerts) else self._quiet_at

        def has_fired() -> bool:
            work()
            self._check()
            fired = fired_since(since)
            return all(includes(fired, alert) for alert in wanted)

        wait_for(" and ".join(alerts), has_fired)
        self.untested.difference_update(alerts)

    def expect_quiet(self, work: Work = lambda: None, scrapes: int = 2) -> None:
        """Repeats the work for this number of scrapes, and then until no alert is pending or fires."""
        began = time.time()

        def has_scraped() -> bool:
            work()
            return bool(self.values(f"sum_over_time(up[{window_since(began)}]) >= {scrapes}"))

        wait_for(f"{scrapes} scrapes", has_scraped)
        lasting = active()

        def is_quiet() -> bool:
            nonlocal lasting
            work()
            lasting = [alert for alert in active() if alert in lasting or alert["alertname"] not in self._raised_by_load]
            self._check()
            return not lasting

        wait_for(f"the end of {sorted({alert['alertname'] for alert in lasting})}", is_quiet)
        errors = [rule["lastError"] for rule in get("rules")["groups"][0]["rules"] if rule["health"] == "err"]
        assert not errors, errors
        self._allowed.clear()
        self._quiet_at = time.time()

    def _check(self) -> None:
        false = [alert for alert in fired_since(self._quiet_at) if alert["alertname"] not in self._allowed | self._raised_by_load]
        assert not false, f"alerts have fired without their fault: {false}"


def get(path: str, **parameters: str) -> Any:
    return json.loads(http(f"http://{ADDRESS}/api/v1/{path}?{urlencode(parameters)}"))["data"]


def window_since(unix_seconds: float) -> str:
    return f"{int(1000 * (time.time() - unix_seconds)) + 1}ms"


def active() -> list[dict[str, str]]:
    return [alert["labels"] for alert in get("alerts")["alerts"]]


def fired_since(unix_seconds: float) -> list[dict[str, str]]:
    query = f'last_over_time(ALERTS{{alertstate="firing"}}[{window_since(unix_seconds)}])'
    return [series["metric"] for series in get("query", query=query, time=str(time.time()))["result"]]


def includes(alerts: list[dict[str, str]], labels: dict[str, str]) -> bool:
    return any(labels.items() <= alert.items() for alert in alerts)
