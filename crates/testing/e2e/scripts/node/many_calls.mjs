// Node's etcd3 against the member whose address is the argument. Prints a line for each step that succeeds.
// The puts together exceed the window of the connection, and this gRPC ends a request only while it has a window.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { argv, stdout } from "node:process";

import { Etcd3 } from "etcd3";

const requireOfClient = createRequire(createRequire(import.meta.url).resolve("etcd3"));
assert.equal(requireOfClient("@grpc/grpc-js/package.json").version, "1.12.6");

const client = new Etcd3({ hosts: argv[2] });
const keys = Array.from({ length: 300 }, (_, number) => `key/${number}`);
const valueOf = (key) => key.padEnd(4000, ".");

await Promise.all(keys.map((key) => client.put(key).value(valueOf(key)).exec()));
stdout.write("puts\n");

assert.deepEqual(await Promise.all(keys.map((key) => client.get(key).string())), keys.map(valueOf));
stdout.write("gets\n");

const watcher = await client.watch().prefix("watched/").create();
const [[put]] = await Promise.all([once(watcher, "put"), client.put("watched/a").value("1").exec()]);
assert.deepEqual([put.key.toString(), put.value.toString()], ["watched/a", "1"]);
stdout.write("watch\n");

const lease = client.lease(300);
await lease.put("watched/leased").value("2").exec();
assert.equal((await lease.keepaliveOnce()).TTL, "300");
const [[deleted]] = await Promise.all([once(watcher, "delete"), lease.revoke()]);
assert.equal(deleted.key.toString(), "watched/leased");
stdout.write("lease\n");

await watcher.cancel();
client.close();
