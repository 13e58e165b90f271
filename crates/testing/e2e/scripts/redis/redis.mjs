// ioredis and node-redlock behind the lines that long-runs/src/clients/redis/program.rs describes. REDLOCK is its major version, 4 or 5.
import process from "node:process";
import { createInterface } from "node:readline";
import { Redis } from "ioredis";
import Redlock4 from "redlock-4";
import Redlock5 from "redlock-5";

const [addresses, set] = process.argv.slice(2);
const password = process.env.PASSWORD;
const sentinels = addresses.split(",").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const say = (line) => process.stdout.write(`${line}\n`);

// Without a timeout the client would wait for a paused Sentinel until it resumes.
const discovery = { sentinels, name: set, sentinelPassword: password, sentinelCommandTimeout: 1000 };
const client = new Redis({ ...(set ? discovery : sentinels[0]), password });
client.on("error", (error) => say(`note ${error}`));

const isOld = process.env.REDLOCK === "4";
const RETRY_MILLISECONDS = 20;
const locks = new Map();

/** Resolves to undefined if the lock has another holder. The library reports that in the same way as a broken connection. */
async function acquire(name, milliseconds, waitMilliseconds) {
  const retries = { retryCount: Math.ceil(waitMilliseconds / RETRY_MILLISECONDS), retryDelay: RETRY_MILLISECONDS, retryJitter: 0 };
  // One client: the members are one store, so a lock would never win a majority of them.
  const redlock = new (isOld ? Redlock4 : Redlock5)([client], { ...retries, driftFactor: 0 });
  let failure;
  redlock.on(isOld ? "clientError" : "error", (error) => (failure = error.name === "ResourceLockedError" ? undefined : error));
  try {
    return await redlock.acquire([name], milliseconds);
  } catch (error) {
    if (failure || !["LockError", "ExecutionError"].includes(error.name)) throw failure ?? error;
    return undefined;
  }
}

const commands = {
  write: (number) => client.sadd("written", number).then(() => true),
  acquire: async (name, seconds, wait) => locks.set(name, await acquire(name, seconds * 1000, Number(wait))).get(name),
  extend: async (name, seconds) => locks.set(name, await locks.get(name).extend(seconds * 1000)),
  release: (name) => (isOld ? locks.get(name).unlock() : locks.get(name).release()).then(() => true),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...words] = line.split(" ");
  say(await commands[command](...words).then((done) => (done ? "= ok" : "= busy"), (error) => `= failed ${error}`));
}
process.exit(0);
