// eureka-js-client behind the lines that long-runs/src/clients/eureka/program.rs describes. It fetches deltas if USE_DELTA is `true`.
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import process from "node:process";
import { setInterval } from "node:timers";
import { Eureka } from "eureka-js-client";

const [urls, port, leaseSeconds] = process.argv.slice(2);
const say = (line) => process.stdout.write(`${line}\n`);
const note = (...parts) => say(`note ${parts.join(" ")}`);
const exit = (error) => process.exit(error ? 1 : 0);

const client = new Eureka({
  logger: { debug() {}, info() {}, warn: note, error: note },
  shouldUseDelta: process.env.USE_DELTA === "true",
  instance: {
    instanceId: `orders:${port}`,
    app: "orders",
    vipAddress: "orders",
    hostName: "127.0.0.1",
    ipAddr: "127.0.0.1",
    port: { $: Number(port), "@enabled": true },
    dataCenterInfo: { "@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", name: "MyOwn" },
    leaseInfo: { renewalIntervalInSecs: 1, durationInSecs: Number(leaseSeconds) },
    metadata: { note: readFileSync("note", "utf8") },
  },
  eureka: {
    serviceUrls: { default: urls.split(",").map((url) => `${url}v2/apps/`) },
    heartbeatInterval: 1000,
    registryFetchInterval: 1000,
  },
});

let last;
// The client has no event for a delta. After a delta, its cache also holds instances that are no longer UP.
function report() {
  const instances = client.getInstancesByVipAddress("orders").filter(({ status }) => status === "UP");
  const line = instances.map(({ port, metadata }) => `${port.$}=${Buffer.from(metadata?.note ?? "").toString("hex")}`).join();
  if (line !== last) say(`instances ${line}`);
  last = line;
}

client.start((error) => (error ? exit(error) : setInterval(report, 100)));
process.stdin.on("end", () => client.stop(exit)).resume();
