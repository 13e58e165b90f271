"""A real ClickHouse, embedded in Python (chdb), on an ensemble as its Keeper: python clickhouse.py CONFIG

Tables and counters in Keeper, and what replicated tables keep there. Prints "quiet" when all of it went well once, then
goes on writing until a line on standard input says "enough", and prints "all well" if nothing that was acknowledged is
missing.
"""

import sys
import threading

from chdb import _chdb

enough = threading.Event()


class ClickHouse:
    def __init__(self, config):
        self.connection = _chdb.connect(f":memory:?config-file={config}")

    def ask(self, statement):
        """The rows of the answer, each a tuple of text."""
        answer = str(self.connection.query(statement, "TSV"))
        return [tuple(line.split("\t")) for line in answer.splitlines() if line]


def quiet(clickhouse):
    ask = clickhouse.ask
    ask("create table kept (k UInt32, v String) engine = KeeperMap('/kept') primary key k")
    ask("insert into kept select number, toString(number) from numbers(500)")
    assert ask("select count(), sum(k) from kept") == [("500", "124750")]
    ask("delete from kept where k % 2 = 0")
    ask("alter table kept update v = concat('x', v) where k < 100")
    assert ask("select count(), countIf(v like 'x%') from kept") == [("250", "50")]
    assert ask("select * from kept where k in (1, 2, 3) order by k") == [("1", "x1"), ("3", "x3")]
    assert [ask("select generateSerialID('counter')") for _ in range(3)] == [[("0",)], [("1",)], [("2",)]]

    # One insert is one request. This one exceeds ZooKeeper's 1 MiB, and the next one the announced limit.
    ask("create table many (k UInt32, v String) engine = KeeperMap('/many') primary key k")
    ask("insert into many select number, toString(number) from numbers(20000)")
    try:
        ask("insert into many select number + 20000, repeat('v', 1000) from numbers(5000) settings insert_keeper_max_retries = 0")
    except RuntimeError as error:
        assert "exceeds limit 4194304" in str(error), error
    assert ask("select count() from many") == [("20000",)]

    replicated = "engine = ReplicatedMergeTree('/clickhouse/tables/t', '{}') order by a"
    for replica in ("one", "two"):
        ask(f"create table {replica} (a UInt64) " + replicated.format(replica))
    for replica in ("one", "two"):
        ask(f"drop table {replica} sync")


def go_on(clickhouse):
    """Writes while members are killed. A statement that fails may have been carried out or not; it is said again."""
    clickhouse.ask("create table lasting (k UInt32, v String) engine = KeeperMap('/lasting') primary key k")
    number = 0
    while not enough.is_set():
        try:
            clickhouse.ask(f"insert into lasting values ({number}, 'v')")
        except RuntimeError as error:
            assert "KEEPER" in str(error) or "keeper" in str(error).lower(), error
            continue
        number += 1
        print(f"kept {number}", flush=True)
    assert clickhouse.ask("select count(), max(k) from lasting") == [(str(number), str(number - 1))]


def main():
    clickhouse = ClickHouse(sys.argv[1])
    quiet(clickhouse)
    print("quiet", flush=True)

    def listen():
        for line in sys.stdin:
            if line.strip() == "enough":
                enough.set()

    threading.Thread(target=listen, daemon=True).start()
    go_on(clickhouse)
    print("all well", flush=True)


main()
