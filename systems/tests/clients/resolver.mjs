// A client of one DNS server. It answers each line `TYPE NAME` with the records, or with the code of the error.
import console from "node:console";
import { Resolver } from "node:dns/promises";
import { argv, stdin } from "node:process";
import { createInterface } from "node:readline";

for await (const line of createInterface({ input: stdin })) {
  const [type, name] = line.split(" ");
  // A new resolver has no cached answers.
  const resolver = new Resolver({ timeout: 20_000, tries: 1 });
  resolver.setServers([argv[2]]);
  console.log("=>", JSON.stringify(await resolver.resolve(name, type).catch((error) => error.code)));
}
