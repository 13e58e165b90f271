"""Cilium's own tests of `pkg/kvstore` and `pkg/kvstore/store` use the coordinator's first server for keys, leases, locks and watches."""

import re

from runner import System, call, go_test
from runner.coordinators import address

MODULE = "github.com/cilium/cilium"
TEST_COUNTS = {"pkg/kvstore": 29, "pkg/kvstore/store": 19}
LINKER_FLAGS = f"-ldflags=-s -X {MODULE}/pkg/kvstore.etcdDummyAddress=http://{address('etcd', 0)}"
TESTS = go_test(f"{MODULE}@v1.20.6", LINKER_FLAGS, *(f"{MODULE}/{package}" for package in TEST_COUNTS))
SYSTEM = System("Cilium", "1.20.6", "etcd", [TESTS])


def run_tests():
    for package, count in TEST_COUNTS.items():
        source = TESTS / "source" / package
        output = call(TESTS / f"{source.name}.test", "-test.v", env={"INTEGRATION_TESTS": "true"}, cwd=source)
        assert "--- SKIP" not in output, f"{package} skips tests"
        passed = re.findall(r"^--- PASS: (\w+)", output, re.MULTILINE)
        assert len(passed) == count, passed


def run(trial):
    trial.step(f"its own {sum(TEST_COUNTS.values())} tests of the key-value store pass")
    run_tests()

    # The tests know only one server and repeat no request, so the fault lies between two runs.
    trial.step("the coordinator's leader is killed and starts again")
    trial.kill_leader()
    trial.restart_servers()

    trial.step("the tests pass again")
    run_tests()
