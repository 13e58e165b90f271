"""C-core gRPC clients with one address and with all: python etcd_addresses.py HOST:PORT HOST:PORT ...

The library is the one below most clients that are written in neither Go, Java nor Rust. With several addresses it sends
all of them as the name of the server. Each client calls uncompressed, then with gzip, the compression that etcd knows.
Prints "all well" when everything went as it should.
"""

import sys

import grpc
from etcd3.etcdrpc import rpc_pb2, rpc_pb2_grpc

PATIENCE_SECONDS = 60
LONG = b"long enough to be worth compressing " * 1000


def calls(target: str, compression: grpc.Compression) -> None:
    """A write, a read and a watch: a large answer, a large request, and a stream."""
    with grpc.insecure_channel(target, compression=compression) as channel:
        keys = rpc_pb2_grpc.KVStub(channel)
        put = rpc_pb2.PutRequest(key=b"key", value=LONG)
        revision = keys.Put(put, timeout=PATIENCE_SECONDS, wait_for_ready=True).header.revision
        found = keys.Range(rpc_pb2.RangeRequest(key=b"key"), timeout=PATIENCE_SECONDS).kvs
        assert [pair.value for pair in found] == [LONG], "a read does not find what was written"
        create = rpc_pb2.WatchCreateRequest(key=b"key", start_revision=revision)
        asked = iter([rpc_pb2.WatchRequest(create_request=create)])
        for response in rpc_pb2_grpc.WatchStub(channel).Watch(asked, timeout=PATIENCE_SECONDS):
            if response.events:
                assert response.events[0].kv.value == LONG, "a watch does not see what was written"
                return
        raise AssertionError("the watch ended without the event")


def main(addresses: list[str]) -> None:
    for target in [*addresses, "ipv4:" + ",".join(addresses)]:
        for compression in (grpc.Compression.NoCompression, grpc.Compression.Gzip):
            try:
                calls(target, compression)
            except grpc.RpcError as error:
                raise AssertionError(f"{target} with {compression}: {error.code()}, {error.details()}") from error
    print("all well")


main(sys.argv[1:])
