"""Prometheus evaluates the alerts and the dashboard of etcd's mixin. Their thresholds are unchanged, and their times are cut to seconds."""

import json
import re
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError

from runner import System, call, debian, go, http, pip, start, wait_for
from runner.delays import STRACE, SYNCS, pauses, slow_calls
from runner.neighbour import neighbour
from runner.prometheus import PROMETHEUS, Prometheus

# Only the source is used. The runner must build a program of the module, and this one has no dependencies.
ETCD = go("go.etcd.io/etcd/v3@v3.7.3", "go.etcd.io/etcd/v3/contrib/lock/storage")
JSONNET = pip("rjsonnet==0.5.6")
ETCDCTL = debian("etcd-client=3.4.23-*")
SYSTEM = System(
    "The alerts and the dashboard of etcd's mixin",
    "3.7.3",
    "etcd",
    [PROMETHEUS, STRACE, ETCD, JSONNET, ETCDCTL],
    settings={"etcd.quota_bytes": "4MiB"},
    original_settings={"quota-backend-bytes": 4 << 20, "metrics": "extensive"},
)

SHORTER = {"[120s]": "[8s]", "[5m]": "[12s]", "[15m]": "[16s]", "[15m:1m]": "[24s:2s]", "[4h], 4*60*60": "[24s], 24"}
VARIABLES = {"$cluster": "etcd", "$__rate_interval": "1m"}
ELECTIONS = "etcdHighNumberOfLeaderChanges"
FAILED_CALLS = "etcdHighNumberOfFailedGRPCRequests"
RAISED_BY_LOAD = {"etcdGRPCRequestsSlow", "etcdMemberCommunicationSlow", "etcdHighFsyncDurations", "etcdHighCommitDurations", ELECTIONS}


def mixin():
    """Returns the rules and the dashboard's queries. The dashboard for Grafana 7 has all queries of the newer one, and needs no library."""
    files = " + ".join(f"(import '{name}.libsonnet')" for name in ["config", "alerts/alerts", "dashboards/etcd-grafana7x"])
    source = f"local all = {files} + {{_config+: {{grafana7x: true}}}}; [all.prometheusAlerts, all.grafanaDashboards['etcd.json']]"
    program = "import rjsonnet; print(rjsonnet.evaluate_snippet('main', input(), jpathdir='.'))"
    text = call(JSONNET / "python", "-c", program, stdin=source, cwd=ETCD / "source/contrib/mixin")
    for old, new in (SHORTER | VARIABLES).items():
        assert old in text, f"the mixin has no {old}"
        text = text.replace(old, new)
    alerts, dashboard = json.loads(text)
    queries = [target["expr"] for row in dashboard["rows"] for panel in row["panels"] for target in panel["targets"]]
    return [rule | {"for": "4s"} for rule in alerts["groups"][0]["rules"]], queries


def post(address, path, **request):
    return json.loads(http(f"http://{address}/v3/{path}", json.dumps(request, default=lambda data: b64encode(data).decode())))


def put(address, key=b"key", value=b"value"):
    """Returns the text of the error, if there is one."""
    try:
        post(address, "kv/put", key=key, value=value)
    except HTTPError as error:
        return error.read().decode()


def wait_for_lock(address):
    """Calls `Lock` over gRPC, for the name "lock" and the lease 7. etcdctl never makes that call."""
    post(address, "lease/grant", ID=7, TTL=60)
    options = ["--http2-prior-knowledge", "--noproxy", "*", "-H", "content-type: application/grpc", "--data-binary", "@-", "-D", "-", "-o", "/dev/null"]
    assert "grpc-status: 0" in call("curl", *options, f"http://{address}/v3lockpb.Lock/Lock", stdin="\0\0\0\0\x08\x0a\x04lock\x10\x07")
    post(address, "lease/revoke", ID=7)


def usual_work(trial):
    for address in trial.addresses:
        assert put(address) is None
        assert post(address, "kv/range", key=b"key")["count"] == "1"
    etcdctl = [ETCDCTL / "usr/bin/etcdctl", "--endpoints", trial.addresses[0], "--dial-timeout=60s"]
    watcher = start("watcher", *etcdctl, "watch", "--rev=1", "key")
    watcher.expect("value")
    watcher.kill()
    # etcd has the histogram of calls only on demand, and then counts the wait for a lock as a slow call.
    if not trial.is_original:
        holder = start("holder", *etcdctl, "lock", "--ttl=60", "lock", "--", "sh", "-c", "echo locked; sleep 1")
        holder.expect("locked")
        wait_for_lock(trial.addresses[0])


def no_fault(trial, prometheus, queries):
    trial.step("calls, waits for a lock, cancelled watches and a handover raise no lasting alert")
    leader = trial.coordinator.leader()
    successor = post(trial.addresses[leader - 1], "maintenance/status")["header"]["member_id"]
    post(trial.addresses[leader], "maintenance/transfer-leadership", targetID=successor)
    trial.coordinator.wait_until_ready()

    def work():
        usual_work(trial)
        assert not prometheus.has_ever_fired("etcdGRPCRequestsSlow", grpc_method="Lock"), "the wait for a lock counts as a slow call"

    with neighbour(trial):
        prometheus.expect_quiet(work, scrapes=8)
    assert not prometheus.has_ever_fired(ELECTIONS) or int(post(trial.addresses[0], "maintenance/status")["raftTerm"]) > 3

    trial.step(f"all {len(queries)} queries of the dashboard have data")
    assert prometheus.values('max_over_time(grpc_server_handled_total{grpc_method="Put"}[1m]) > 0'), "calls of the gateway are not counted"
    for query in queries:
        may_be_zero = re.search("grpc_code|bidi_stream|failed|pending", query)
        wait_for(query, lambda shown=query if may_be_zero else f"{query} > 0": prometheus.values(shown))


def slow_servers(trial, prometheus):
    leader = trial.coordinator.leader()
    followers = [trial.coordinator.servers[leader - distance] for distance in (1, 2)]

    def expect(alert, server):
        prometheus.expect(alert, work=lambda: put(trial.addresses[leader]), instance=trial.addresses[server])

    trial.step("alerts fire for a slow disk and slow members")
    prometheus.tolerate("etcdNoLeader", "etcdMembersDown", "etcdInsufficientMembers", FAILED_CALLS)
    with slow_calls(followers[:1], SYNCS, 1100):
        expect("etcdHighFsyncDurations", leader - 1)
    # Conclave has no backend file. It measures the turns in which a member applies changes and writes to its peers.
    with slow_calls(followers[:1], SYNCS if trial.is_original else "writev,sendmsg", 300):
        expect("etcdHighCommitDurations", leader - 1)
    with pauses(followers, 450):
        expect("etcdMemberCommunicationSlow", leader)
        expect("etcdGRPCRequestsSlow", leader)
    prometheus.expect_quiet()


def dead_servers(trial, prometheus):
    trial.step("alerts fire for a killed leader")
    trial.kill_leader()
    prometheus.expect("etcdMembersDown")

    trial.step("alerts fire for a lost quorum and failed writes")
    trial.kill_server(trial.coordinator.leader())
    prometheus.expect("etcdInsufficientMembers", "etcdNoLeader")
    survivor = trial.addresses[trial.coordinator.running()[0]]
    with ThreadPoolExecutor(100) as pool:
        prometheus.expect("etcdHighNumberOfFailedProposals", FAILED_CALLS, work=lambda: list(pool.map(put, [survivor] * 100)))

    trial.step("alerts fire for repeated elections")
    prometheus.expect(ELECTIONS, work=trial.kill_leader)
    trial.restart_servers()
    prometheus.expect_quiet()


def full_quota(trial, prometheus):
    trial.step("alerts fire for a full quota, which is small for this purpose")
    trial.expected_limits.add("etcd.quota_bytes")
    prometheus.tolerate(FAILED_CALLS)
    errors = (put(trial.addresses[0], b"large%d" % number, bytes(40_000)) for number in range(1000))
    assert "database space exceeded" in next(filter(None, errors))
    prometheus.expect("etcdExcessiveDatabaseGrowth", "etcdDatabaseQuotaLowSpace")


def run(trial):
    rules, queries = mixin()
    prometheus = Prometheus("etcd", trial.addresses, "/metrics", rules, RAISED_BY_LOAD)
    no_fault(trial, prometheus, queries)
    slow_servers(trial, prometheus)
    dead_servers(trial, prometheus)
    full_quota(trial, prometheus)
    # Conclave has no database file, so this alert cannot fire.
    assert prometheus.untested == {"etcdDatabaseHighFragmentationRatio"}
