// Nacos's Node.js client behind the lines that src/nacos/failover.rs describes. Arguments: SERVERS PORT.
import process from "node:process";
import { createInterface } from "node:readline";
import nacos from "nacos";

const GROUP = "DEFAULT_GROUP";
const servers = process.argv[2].split(",");
const say = (line) => process.stdout.write(`${line}\n`);
const note = (error) => say(`note ${error}`);
const logger = { debug() {}, info() {}, warn: note, error: note };

const config = new nacos.NacosConfigClient({ serverAddr: servers, cacheDir: "cache" });
const naming = new nacos.NacosNamingClient({ serverList: servers, namespace: "public", logger });
config.on("error", note);
naming.on("error", note);
await naming.ready();
config.subscribe({ dataId: "shared", group: GROUP }, (content) => say(`config ${content ?? ""}`));
naming.subscribe("orders", (hosts) => say(`instances ${hosts.filter((host) => host.healthy).map((host) => host.port)}`));
await naming.registerInstance("orders", { ip: "127.0.0.1", port: Number(process.argv[3]) });
say("ready");
for await (const line of createInterface({ input: process.stdin })) {
  const [, dataId, content] = line.split(" ");
  try {
    say((await config.publishSingle(dataId, GROUP, content)) ? "published" : "refused without a reason");
  } catch (error) {
    say(`refused ${error}`);
  }
}
process.exit(0);
