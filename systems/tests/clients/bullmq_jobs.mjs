// A worker of BullMQ that squares numbers, or a producer that takes one request from each line of its input.
import console from "node:console";
import { createRequire } from "node:module";
import { argv, env, stdin } from "node:process";
import { createInterface } from "node:readline";

// `import` ignores NODE_PATH.
const { Queue, Worker } = createRequire(import.meta.url)("bullmq");
const HOUR_MILLISECONDS = 3_600_000;
const sentinels = env.SENTINELS.split(",").map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
const connection = { sentinels, name: env.SET_NAME };
const report = (error) => console.error(error.message);

if (argv[2] === "worker") {
  new Worker("squares", async (job) => job.data.number ** 2, { connection }).on("error", report);
} else {
  const queue = new Queue("squares", { connection }).on("error", report);
  const add = async (first, end, delay = 0) => {
    for (let number = first; number < end; number++) await queue.add("square", { number }, { delay });
  };
  const requests = {
    add,
    delay: (first, end) => add(first, end, HOUR_MILLISECONDS),
    promote: () => queue.promoteJobs(),
    results: async () => Object.fromEntries((await queue.getCompleted()).map((job) => [job.data.number, job.returnvalue])),
  };
  for await (const line of createInterface({ input: stdin })) {
    const [name, ...numbers] = line.split(" ");
    console.log("=>", JSON.stringify((await requests[name](...numbers.map(Number))) ?? null));
  }
}
