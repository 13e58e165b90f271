"""APISIX reads all its routes by one range of the JSON gateway, and confd by one transaction. This sends their requests, for 100 MB."""

import json
from base64 import b64encode

from runner import System, http
from runner.neighbour import neighbour

SYSTEM = System("Large reads like those of APISIX and confd", "–", "etcd", [])

ROUTES = 10_000
ROUTE_BYTES = 10_000
BATCH = 50


def encoded(text):
    return b64encode(text.encode()).decode()


ALL = {"key": encoded("/apisix/routes/"), "range_end": encoded("/apisix/routes0")}


def route(number):
    return {"key": encoded(f"/apisix/routes/{number:05}"), "value": encoded(f"{number:05}" * (ROUTE_BYTES // 5))}


def post(address, call, request):
    return http(f"http://{address}/v3/kv/{call}", json.dumps(request))


def read(trial, call, request):
    with neighbour(trial):
        body = post(trial.addresses[trial.coordinator.leader()], call, request)
    return json.loads(body)


def check(response):
    assert int(response["count"]) == len(response["kvs"]) == ROUTES and not response.get("more")
    for number, pair in enumerate(response["kvs"]):
        assert {"key": pair["key"], "value": pair["value"]} == route(number), f"route {number} differs"


def run(trial):
    trial.step("100 MB of routes are stored")
    for first in range(0, ROUTES, BATCH):
        post(trial.addresses[0], "txn", {"success": [{"request_put": route(number)} for number in range(first, first + BATCH)]})

    trial.step("one range of the JSON gateway returns all")
    check(read(trial, "range", ALL))

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("one transaction returns all")
    check(read(trial, "txn", {"success": [{"request_range": ALL}]})["responses"][0]["response_range"])
