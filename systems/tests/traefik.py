"""Traefik stands before a web server, and watches its routes in the coordinator."""

import json
import sys

from runner import System, call, conda, debian, http, start, wait_for, write

TRAEFIK = conda("traefik=3.7.1")
ETCDCTL = debian("etcd-client=3.4.23-*")
SYSTEM = System("Traefik", "3.7.1", "etcd", [TRAEFIK, ETCDCTL])


def check_routes(numbers):
    def routers():
        return {router["name"] for router in json.loads(http("http://127.0.0.1:8080/api/http/routers")) if router["provider"] == "etcd"}

    def pages():
        return [http("http://127.0.0.1:8000/page", headers={"Host": f"site{number}.test"}) for number in numbers]

    wait_for(f"the routers of {numbers}", lambda: routers() == {f"site{number}@etcd" for number in numbers})
    # Traefik switches its entry points one after the other, so the API can be ahead.
    assert wait_for("the pages", pages) == [f"page of site{number}" for number in numbers]


def run(trial):
    endpoints = ",".join(trial.addresses)

    def commit(requests):
        etcdctl = [ETCDCTL / "usr/bin/etcdctl", "--endpoints", endpoints, "--dial-timeout=60s", "--command-timeout=60s"]
        call(*etcdctl, "txn", stdin="\n" + "\n".join(requests) + "\n\n\n")

    def add_routes(numbers):
        keys = {}
        for site in (f"site{number}" for number in numbers):
            write(f"sites/{site}/page", f"page of {site}")
            keys[f"routers/{site}/rule"] = f"Host(`{site}.test`)"
            keys[f"routers/{site}/service"] = "web"
            keys[f"routers/{site}/middlewares/0"] = site
            keys[f"middlewares/{site}/addPrefix/prefix"] = f"/{site}"
        commit(f"put traefik/http/{key} {value}" for key, value in keys.items())

    trial.step("requests follow the stored routes")
    start("web", sys.executable, "-m", "http.server", "--bind=127.0.0.1", "--directory=sites", 8001)
    commit(["put traefik/http/services/web/loadBalancer/servers/0/url http://127.0.0.1:8001"])
    add_routes(range(10))
    flags = ["--global.checknewversion=false", "--api.insecure", "--entrypoints.web.address=127.0.0.1:8000"]
    proxy = start("traefik", TRAEFIK / "traefik", *flags, f"--providers.etcd.endpoints={endpoints}")
    check_routes(range(10))

    trial.step("the coordinator's leader is killed")
    trial.kill_leader()

    trial.step("routes are added and deleted")
    add_routes(range(10, 30))
    check_routes(range(30))
    commit(f"del traefik/http/routers/site{number}/ --prefix" for number in range(5))
    check_routes(range(5, 30))

    trial.step("Traefik is killed and starts again")
    proxy.kill()
    proxy.start()

    trial.step("all routes are intact")
    check_routes(range(5, 30))
